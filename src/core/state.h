/* The structs of one core that nearly all of its files use. All objects are reached from struct pxi_core and found by
 * id. Every list is in order of creation, so that no decision depends on an address or a hash. One thread, the
 * driver's.
 *
 * A pointer to a struct that is not defined here leads to the part of one module, whose header defines it. */
#ifndef PXI_CORE_STATE_H
#define PXI_CORE_STATE_H

#include <peerexec/error.h>
#include <peerexec/peer.h>

#include "base/assert.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "base/number.h"
#include "base/prng.h"
#include "core/core.h"
#include "core/job.h"
#include "core/timer.h"

/* Protections of the protocol. tests/mutants removes them one at a time, to prove that simulated worlds notice. */
#ifndef PXI_MUTANT
#define PXI_MUTANT(name) 0
#endif

typedef struct pxi_peer {
    /* First the fields that are read for many peers when one is chosen. */
    bool in_view : 1, unresponsive : 1, leaving : 1;
    bool gone : 1;       /* evicted from the view; kept so that hearsay does not bring it back */
    bool needs_more : 1; /* its last probe was for hosts that this one does not fit */
    /* It may exchange programs, files, questions of tasks and relayed pieces with this peer. With a key, all peers may.
     * Without one, the link of its last message decides: only peers of this user on this host may. */
    bool is_trusted : 1;
    bool unreached : 1;    /* nobody takes connections at the address of its record */
    uint16_t missed;       /* rounds of gossip without an answer */
    uint32_t passed_offer; /* place.offer of a job that keeps its subtasks for others; 0 = none */
    uint64_t holds_ns;     /* time when it last said that it holds results of ours */
    uint64_t silent_ns;    /* time when it had left several questions unanswered; 0 = it answers */
    uint64_t leaves_ns;    /* time when it was first heard that it leaves */
    uint64_t heard_ns;     /* time of its last message; 0 = known from others only */
    uint64_t arriving_ns;  /* time when bytes of a large message from it last came */
    uint64_t shared_key, shared_ns; /* shared input that was last sent to it, and when */
    uint64_t missing_module;        /* module of its last probe, if this peer did not have it */
    uint64_t asked_ns;              /* time of the last gossip sent to it */
    uint64_t viewed_ns;             /* time when it entered the view */
    uint64_t busy_until_ns;
    pxi_peer_record record;
    /* time when its host said that it is `unreached`, if the peer has not been heard since; 0 = it has */
    uint64_t refused_ns;
    pxi_address answered_at;     /* another address, at which it has answered us; kind 0 = none */
    uint8_t n_returned;          /* pauses in a row that ended at `returned_until_ns` */
    uint8_t n_lapsed;            /* leases that it let lapse, less those that it used since */
    uint64_t lost_ns;            /* time when it became unresponsive or gone */
    uint64_t rtt_ns, rtt_var_ns; /* round trip and its deviation (RFC 6298); 0 = not measured */
    uint64_t cannot_until_ns;    /* end of its last CANNOT, which was for cannot_module */
    uint64_t cannot_module;
    /* End of the pause after it handed back a subtask that it had offered a slot for. */
    uint64_t returned_until_ns;
    uint64_t lapsed_ns; /* time when the last lapsed lease was given */
    /* The relations with this peer: attempts of ours there, runs here for it, questions to it, leases and reservations
     * for it. Any of them keeps it from being freed. */
    uint32_t n_away, n_runs, n_questions, n_leases, n_reservations;
    uint32_t n_requests; /* requests of ours whose home it is; they keep it, too */
    uint32_t n_data; /* results of ours that it holds, and one if we hold any of its; the same */
    uint32_t n_overtaken;  /* of n_away: late attempts that are being repeated elsewhere */
    bool beaten;           /* it lost such a race, and has delivered nothing in time since */
    uint16_t reserved_at;  /* a hint: the index that our last reservation there got in its job */
    uint32_t pins;         /* held by the present step */
    uint64_t mastered_ns;  /* time of its last handshake as a master, or of its first run here */
    uint64_t relation_ns;  /* time when the present relation began */
    uint64_t sequence;     /* number of the last handshake sent to it */
    uint32_t n_unanswered; /* handshakes sent since its last answer to one */
    /* Waiting for it during a network pause (core/members/patience.c). */
    struct {
        uint8_t limit_s;         /* silence at which this master stops waiting; 0 = not decided */
        uint8_t offered_s;       /* time for which it would wait for us, as our master */
        bool is_only_choice : 1; /* as our master, it has no other worker for our runs */
        bool is_awaited : 1;     /* it is silent past the limit, and the relation goes on */
    } patience;
    uint8_t n_hurried;   /* handshakes sent out of turn since it was last heard */
    uint64_t hurried_ns; /* time of the last of these */
    uint64_t free_ns;    /* time when it last said that it has a free slot; 0 = it was busy since */
    /* Gossip with it, and news of it (core/members/). */
    struct {
        bool
            is_dead; /* as all peers know or will know it; `unresponsive` is this peer's own opinion */
        bool is_back;        /* it was dead until its present message */
        bool differs;        /* its checksum differed from ours last time */
        bool has_welcomed;   /* it answered at an address that this peer joined */
        bool has_joined;     /* it has joined this peer */
        bool is_outside;     /* it is no longer of this cluster, and is not remembered */
        bool has_own_word;   /* its record came from itself */
        uint64_t linked_ns;  /* time when it became a partner; 0 = it is none */
        uint64_t talked_ns;  /* time of the last gossip with it */
        uint64_t doubted_ns; /* time of the first question that it has not answered; 0 = none */
        uint64_t doomed_ns;  /* time when the news of its death takes effect; 0 = none waits */
        uint64_t term;       /* its part of the checksum */
        pxi_list in_list, in_news;
    } watch;
    /* Subtasks that are sent early (core/feed.c). */
    struct {
        uint32_t n_probes; /* in flight; they are not among n_questions */
        bool taking;       /* the executor is asked for the next ones */
        bool refused;      /* it has answered busy, and not offered a slot since */
        pxi_timer timer;
        uint64_t stocked_ns; /* until this time it gets a stock, even if we do not fill its slots */
    } feed;
    pxi_list in_core;
    pxi_list away, runs;               /* members: attempt.at_peer, run.at_master */
    uint64_t last_subtask;             /* the highest id in `runs` so far, which saves searches */
    struct pxi_cost_link *link;        /* bandwidth of the link, and speed of the peer */
    struct pxi_walk *walk;             /* its forecast */
    pxi_timer timer;                   /* next handshake, and silence past the limit */
    struct pxi_device_peer *devices;   /* NULL = never asked for a device */
    struct pxi_program_peer *programs; /* NULL = it has refused none, and got none from here */
} pxi_peer;

/* The key of an estimate. */
typedef struct pxi_estimate_key {
    bool known;
    uint32_t task, size_bytes;
    pxi_cost_declared declared;
} pxi_estimate_key;

/* A peer that a job has asked, and the time until which the answer counts. */
typedef struct pxi_asked_peer {
    uint64_t peer, probe, until_ns;
} pxi_asked_peer;

typedef struct pxi_job {
    union {
        pxi_job_id id;       /* the first field of by_id */
        pxi_job_entry by_id; /* in core->jobs */
    };
    uint64_t module;
    uint64_t opened_ns;
    pxi_list in_core;
    bool heard_of;         /* a worker has reported on an attempt of this job */
    bool nests;            /* attempts have subtasks of their own: the job is a tree */
    struct pxi_need *need; /* NULL = any host will do */
    bool unfit_here;       /* this peer does not fit: here runs the root at most */
    struct pxi_adapt
        *adapts; /* branch numbers in force that have changed (core/adapt.c); NULL = none */
    /* Runs at this peer (core/worker.c). */
    struct {
        uint32_t n, n_waiting;      /* n_waiting: of n, those that wait for their shared input */
        uint64_t came_ns, ended_ns; /* times when the last run came, and when one ended last */
        uint64_t root;              /* run of the root if it was submitted here, else 0 */
    } runs;
    /* Slots of this peer (core/slots.c). */
    struct {
        uint32_t active;       /* threads that execute now */
        uint32_t suspended;    /* further threads whose tasks stand still */
        uint32_t wanted;       /* further threads that could execute, including these */
        uint32_t allowed;      /* slots that the job may use */
        uint64_t extra_for;    /* root for which `allowed` is a permit; 0 = none */
        uint64_t sent, taken;  /* runs given to the executor, and taken up by a thread */
        uint64_t suspended_ns; /* time in which any task was suspended */
        bool is_narrow;        /* the job has at most one thread for each of its runs */
    } slots;
    /* The permit of its root (core/permit.c). */
    struct {
        bool is_held, is_timed, is_paused;
        uint32_t n_pauses;
        pxi_timer timer;
    } permit;
    struct pxi_account *account; /* core/shares.c */
    /* Subtasks away, and their attempts (core/branch.c). */
    struct {
        pxi_list subtasks, branches;
        pxi_list retry; /* subtasks that have crashed or have orphans (core/retry.c) */
        uint32_t n_attempts, n_extra; /* in flight: all attempts, and speculative ones */
        uint32_t extra_started;       /* speculative attempts so far */
        uint32_t held, held_max;      /* attempts at other peers, and their limit; 0 = none */
        /* time of attempts whose result was used, and of others */
        uint64_t work_ns, extra_ns;
        uint64_t n_lost; /* attempts */
        /* time for which attempts with a result held a remote slot, and their run time there */
        uint64_t held_ns, ran_ns;
    } away;
    /* Expectations about its subtasks (core/estimate.c). */
    struct {
        uint64_t waits_ns;      /* time since which subtasks wait here; 0 = none waits */
        uint64_t ran_ns;        /* time when a subtask was last seen to end here */
        uint64_t saved_ns;      /* run time of results that came from other peers since waits_ns */
        uint64_t home_until_ns; /* subtasks stay here until then */
        /* of the last subtask handed over: waiting ones are assumed alike */
        pxi_estimate_key usual;
    } estimate;
    /* Where its waiting subtasks go (core/place.c). */
    struct {
        uint32_t surplus; /* subtasks that wait in the executor, as last reported */
        uint32_t offer;   /* number of that report among those of all jobs; never 0 */
        bool dry;         /* the executor has since reported that none waits */
        bool refused;     /* a peer was busy since all subtasks were last placed */
        uint32_t large;   /* size of the last input that did not fit a probe; 0 = all did */
        /* Questions in flight: takes from the executor, and probes. */
        uint32_t n_seeking;  /* all of them */
        uint32_t n_taking;   /* takes */
        uint32_t n_asked;    /* subtasks that these takes ask for */
        uint32_t n_carried;  /* probes that carry subtasks */
        uint32_t n_hedged;   /* probes sent beside these, in case they find busy peers */
        uint32_t n_reserved; /* reservations at other peers */
        uint32_t n_busy;     /* busy answers to probes that asked for a reservation */
        uint32_t backoff;    /* rounds in a row that found no peer */
        uint64_t backoff_until_ns;
        uint64_t short_until_ns; /* end of the pause after memory ran out */
        pxi_timer seek;
        pxi_asked_peer reserved[PXI_RESERVE_MAX];
    } place;
    /* Parts of other modules, which end with the job. */
    struct pxi_job_spread *spread;
    struct pxi_job_bystanders *bystanders;
    struct pxi_job_verify *verify;
    struct pxi_job_range *range;
    struct pxi_job_straggler *straggler;
    struct pxi_job_data *data;
    struct pxi_job_sized *sized;
} pxi_job;

typedef struct pxi_branch {
    uint64_t id;
    pxi_job *job;
    pxi_list in_job;
    pxi_list subtasks;
    uint64_t point;    /* branch point; 0 = its number does not adapt */
    uint32_t given;    /* branch number as it was set */
    uint32_t most;     /* highest value that the number in force may reach */
    uint32_t number;   /* number in force */
    uint32_t reported; /* number in force as the driver knows it */
    uint32_t held;     /* attempts at other peers now */
    bool capped;       /* the driver hands over no more subtasks of it */
    uint64_t full_ns;  /* when a result last came while all that the number allows was away */
} pxi_branch;

typedef enum subtask_state {
    SUBTASK_PLACING,  /* its first attempt travels in a probe that is not answered yet */
    SUBTASK_AWAY,     /* at least one attempt is in hand somewhere */
    SUBTASK_RETRY,    /* it waits for another peer: see core/retry.c */
    SUBTASK_REPEATED, /* it has its outcome, and is repeated or waits for that */
    SUBTASK_QUEUED,   /* it has data or resources, and waits in the core */
} subtask_state;

typedef struct pxi_subtask {
    uint64_t id;
    uint64_t run; /* that it is below */
    pxi_branch *branch;
    pxi_job *job;
    pxi_list in_branch, in_job, in_retry;
    subtask_state state;
    pxi_attempt spec; /* key.attempt = number of the latest attempt */
    uint32_t crashes;
    uint64_t crashed_at;       /* peer where it crashed last; 0 = it has not */
    bool may_return;           /* it may be sent to that peer again */
    pxi_returned crash;        /* its chain of failures there */
    uint64_t retry_until_ns;   /* end of the wait for another peer */
    uint64_t expect_ns;        /* of a chunk: see pxi_taken */
    struct pxi_shared *shared; /* NULL = none */
    pxi_cost_declared declared;
    uint64_t limit_ns; /* longest time it may run; 0 = no limit */
    bool over_limit;
    uint8_t range_flags; /* of its range, if it was cut for a device */
    pxi_list attempts;
    uint32_t n_attempts;
    bool sampled;                 /* its result will be compared with that of a repeat */
    struct pxi_first *first;      /* NULL = it has no outcome yet */
    struct pxi_recipe *recipe;    /* NULL = it has neither data nor resources */
    bool is_anchored;             /* it names a px_data_anchor () */
    bool is_redone;               /* it computes a lost result again */
    struct pxi_size_queue *queue; /* in which it waits for resources; NULL = none */
    pxi_list in_sized;
    pxi_list searches;  /* for the orphans of its attempts, the newest first */
    uint64_t serial_ns; /* that of the run above it, if both are of one task */
    const char *unfit;  /* why it fails: no host has its resources */
} pxi_subtask;

/* One attempt at a subtask of ours: at another peer, on a device, or (local != 0) repeated here. */
typedef struct pxi_attempt_state {
    pxi_subtask *subtask;
    pxi_list in_subtask, at_peer;
    uint32_t number;
    pxi_peer *peer; /* NULL = this peer */
    uint64_t local; /* run that repeats it here; 0 = none */
    uint64_t sent_ns;
    /* Estimates made when it was sent (core/estimate.c); 0 = none. */
    uint64_t expected_ns, expected_bytes; /* run time there, and size of the result */
    uint64_t moves_ns;                    /* time on its way there and back */
    uint32_t n_before;                    /* attempts of ours that its peer had already */
    /* The forecast (core/forecast.c). */
    uint64_t left_ns; /* time when its input has left; measured if `received` */
    uint64_t slot_ns; /* time when the attempt before it in its slot ended; 0 = not known */
    uint64_t turn_ns; /* time when the result of that attempt arrived; 0 = it waited for none */
    uint64_t ends_ns, back_ns; /* as of the last forecast */
    bool carried;              /* it travels in a probe */
    bool received;             /* its worker has reported the arrival at once */
    /* number of the first handshake whose answer should list it; 0 = none yet */
    uint64_t handshake;
    uint32_t missing; /* answers to handshakes that should have listed it and did not */
    bool speculative;
    bool lacks_data; /* as of PXI_EV_FETCHING */
    uint8_t stall;   /* px_idle_cause for which it only waits in its slot, until stalled_ns */
    bool fetched;    /* its worker has asked for its shared input */
    bool confirmed;  /* its worker has reported that it has it */
    /* its worker has reported that it has ended: its result is on its way */
    bool returns;
    uint64_t stalled_ns;
    uint64_t runs_ns;          /* time when its worker last reported that it runs; 0 = never */
    uint64_t travels_ns;       /* time when its input was last known to be on its way; 0 = never */
    bool overtaken;            /* it was late, and another attempt was started */
    bool late;                 /* it may have arrived after its lease lapsed */
    uint64_t progress;         /* finished subtasks below it, as last reported */
    uint64_t progressed_ns;    /* time when it was sent, or was last seen to get on or to wait */
    uint32_t device;           /* device of its worker or of this peer; 0 = a slot */
    bool adopts;               /* it was an orphan there already */
    bool waits;                /* for other peers, as last reported */
    uint64_t spent_ns, family; /* as last reported */
    struct pxi_run *above;     /* run that its time is charged to; NULL = none */
    pxi_list in_run;
} pxi_attempt_state;

/* A question in flight. */
typedef struct pxi_probe {
    uint64_t id;
    pxi_job_id job;
    pxi_peer *peer;
    pxi_key inlined[PXI_CARRIED_MAX]; /* attempts that travel in it */
    uint32_t n_inlined;
    uint64_t sent_ns;
    bool reserve;   /* asks a busy peer to keep a reservation */
    uint64_t bytes; /* of the inputs that travel in it */
    bool early; /* feeds a peer that still works (core/feed.c); counted in its feed.n_probes only */
    bool spreads; /* asks a peer that lacks the program; not counted in the job's questions */
    /* asks for an idle slot in which a subtask is repeated; not counted there either */
    bool repeats;
    bool claims; /* carries demands; not counted there either */
    /* its answer may still say that subtasks did not start that start at most once; nor is it counted */
    bool overdue;
    uint64_t device_key; /* task that it asks a device for; 0 = it asks for slots */
    pxi_timer timer;
    pxi_list in_core;
} pxi_probe;

/* A PXI_DO_TAKE in flight: subtasks asked from the executor of a job, and where they will go. */
typedef struct pxi_take {
    uint64_t token;
    pxi_job_id job;
    uint64_t lease; /* lease to dispatch them under; 0 = they will travel in a probe */
    pxi_peer *peer; /* kept by its n_questions; NULL = a device of this peer */
    uint64_t incarnation;
    uint32_t n_slots;
    uint32_t device;     /* 0 = slots */
    uint64_t device_key; /* task that a device of this peer is held for */
    uint32_t n_reports;  /* of the job's range, when this take was made */
    uint8_t range_flags; /* of that range */
    bool early;          /* made by pxi_place_send_early () */
    uint64_t until_ns;   /* a dispatch sent before this arrives while the lease lasts */
    pxi_list in_core;
} pxi_take;

/* The master from which a run was adopted. */
typedef struct pxi_former {
    uint64_t peer, incarnation; /* peer 0 = there is none */
    pxi_key key;
    uint64_t family, told_ns;
} pxi_former;

/* An execution at this peer: for a master, of a root, or to repeat a subtask of ours. */
typedef struct pxi_run {
    uint64_t id;
    pxi_job *job;
    pxi_peer *master;        /* NULL = this peer */
    pxi_attempt_state *redo; /* attempt that it repeats; NULL = none */
    pxi_attempt spec;
    pxi_list at_master, in_core;
    uint64_t started_ns, progress;
    uint64_t attached_ns;  /* time when it got its present master */
    uint64_t suspended_ns; /* that of its job when it started */
    uint32_t crashes;      /* of a root: earlier runs of it that crashed */
    bool stopped;
    bool ours;       /* it repeats a subtask of ours, or did before it was stopped */
    bool repeats;    /* that one has its outcome: results are compared */
    bool owns_input; /* false for a repeated subtask, which owns its input itself */
    bool waits;      /* for its shared input; the driver does not know the run yet */
    bool held;       /* a root that waits for the start time of its job, and takes no slot */
    bool is_stock;   /* its master takes it for short, so it goes back if it has to wait long */
    bool awaits;     /* it has had subtasks outside its executor, or asked for results */
    struct pxi_shared *shared;
    pxi_list in_shared;
    pxi_list in_sized; /* if it has resources, as is the next field */
    uint64_t gpus;
    /* All below it (core/subtree.c). */
    struct {
        pxi_list attempts; /* in flight */
        uint64_t own_ns,
            ended_ns;        /* slot time of the run so far, and of attempts that have ended */
        uint64_t hidden_ns;  /* of these, what other masters have counted; may wrap below 0 */
        uint64_t told_ns[2]; /* in its last reports, the latest first */
        uint64_t moved_ns;   /* time when it began, or when a subtask was last seen to end */
        uint64_t serial_ns;  /* longest time without either, before a subtask was handed over */
        uint64_t family;     /* of its subtasks; 0 = they cannot be adopted */
        bool is_duplicate;   /* as its master said last */
        bool is_lost;        /* it was handed back, so its master repeats it */
    } tree;
    /* For core/orphans/orphans.h. */
    struct {
        pxi_orphan_list adoptable; /* by its subtasks; holder 0 = adopted */
        uint64_t since_ns;         /* time since which it is an orphan; 0 = it is none */
        bool is_adopted;
        pxi_former former;
    } orphan;
} pxi_run;

enum { PXI_RATIO_ONE = 1024 }; /* 100 %, of all ratios below */

/* Fields that nearly every step reads come first. */
struct pxi_core {
    uint64_t now_ns, started_ns, resumed_ns;
    uint64_t handshake_ns;      /* interval between handshakes */
    uint64_t longest_detect_ns; /* of this peer and all that it knows */
    uint64_t sending_ns;        /* of the message in hand: see pxi_event */
    pxi_heap timers;
    uint64_t timer_sequence, next_id, n_steps;

    pxi_action *actions; /* result of this step */
    uint32_t n_actions, actions_capacity;
    uint64_t *unneeded; /* blobs whose PXI_DO_FORGET waits for a later step */
    uint32_t n_unneeded, unneeded_capacity;
    void **scratch; /* memory for arrays in this step's messages */
    uint32_t n_scratch, scratch_capacity;
    pxi_trace_sink *trace;
    void *trace_context;

    /* Work that is done once, at the end of a step. */
    bool seek_pending, slots_pending, close_pending;
    bool searches_devices;
    bool host_busy, host_suspends, draining, drained;
    bool was_full, had_root, quantum_due;
    uint32_t n_wasted_looks;
    uint32_t n_ring;
    uint32_t slots_leased;
    uint32_t n_beside;      /* slots whose processors other peers of this host use */
    uint64_t neighbours[2]; /* peers of this host that are asked last, the newest first; 0 = none */
    uint64_t full_ns;
    int32_t busy_ratio;       /* busy answers, over recent probes */
    int32_t full_ratio;       /* recent time in which all slots here were taken, over all of it */
    uint32_t volunteer_tries; /* offers left until there is new evidence of work */
    uint32_t n_jobs, n_attempts, n_sent, n_returning, n_waiting, n_kept;
    uint64_t kept_bytes;
    uint32_t n_repeats;    /* subtasks that have their outcome */
    uint64_t n_opened;     /* jobs so far */
    uint64_t verify_bytes; /* that are kept for comparing */
    bool verify_pending;
    bool screens_peers;    /* see pxi_core_screen_peers () */
    uint64_t volunteer_to; /* peer known to have waiting subtasks; 0 = none */
    uint64_t memory_bytes;

    pxi_prng prng;
    pxi_map peers; /* by id */
    pxi_peer **view;
    uint32_t n_view, n_responsive, reported_responsive;
    uint32_t last_offer; /* as in pxi_job.place.offer */
    pxi_list all_jobs, all_peers, all_runs, all_probes, all_takes, leases, sent;
    pxi_list all_shared, kept; /* kept: shared inputs without a user, oldest first */
    pxi_timer quantum, volunteer, reservation_timer, sent_timer, kept_timer, better_timer;
    pxi_timer stock_timer;
    pxi_job_id better; /* the job whose values are told next */
    uint64_t better_ns;
    px_stats stats;

    pxi_map jobs, subtasks, branches, runs, probes, leases_by_id, takes;
    pxi_map shared;      /* by a hash of the name */
    pxi_map sent_by_key; /* by a hash of master and key; of two with one hash, the later */
    pxi_core_config config;
    pxi_peer_record self;
    pxi_peer *returning_to;   /* master whose results are being gathered, pinned; NULL = none */
    uint32_t returning_slots; /* slots that will be free soon, as that message will say */
    pxi_returned returning[PXI_RESULTS_MAX];
    pxi_address called;           /* of the message in hand: see pxi_event */
    struct pxi_cost_task **costs; /* room for PXI_COSTS_MAX; NULL = no task seen yet */
    uint32_t n_costs;
    uint64_t cost_uses;
    struct pxi_crasher *crashers; /* NULL = nothing has crashed here */
    uint32_t n_crashers;
    struct pxi_need *former_needs; /* until the next step */

    /* Parts of other modules, allocated with the core. */
    struct pxi_members *members;
    struct pxi_reservation *ring;
    struct pxi_shares *shares;
    struct pxi_unable *unable;
    struct pxi_programs *programs;
    struct pxi_requests *requests;
    struct pxi_lasting *lasting;
    struct pxi_core_data *data;
    struct pxi_admission *admission;
    struct pxi_orphans *orphans;

    struct pxi_devices *devices; /* NULL = none reported yet */
    pxi_timer device_timer;
};

uint64_t pxi_core_new_id (pxi_core *core);
void *pxi_core_alloc (pxi_core *core, size_t size); /* zeroed; NULL = out of memory */
void pxi_core_release (pxi_core *core, void *memory, size_t size);
/* Allocate an object, zeroed, which the map then finds by this key. NULL = no room. */
void *pxi_core_alloc_in (pxi_core *core, pxi_map *map, uint64_t key, size_t size);
/* Add an action with these fields: ACT (core, PXI_DO_STOP, .run = run->id). */
#define ACT(core, ...) pxi_core_act (core, &(pxi_action){.kind = __VA_ARGS__})
pxi_action *pxi_core_act (pxi_core *core, const pxi_action *what);
/* Add an action that sends such a message to a known peer: SEND (core, peer, PXI_BUSY, .busy = {.probe = id}). */
#define SEND(core, to, ...) pxi_core_send (core, to, &(pxi_message){.kind = __VA_ARGS__})
pxi_message *pxi_core_send (pxi_core *core, const pxi_peer *to, const pxi_message *what);
/* Allocate an array that lives until the next step. NULL = out of memory. */
void *pxi_core_scratch (pxi_core *core, size_t size);
/* Free all members of a list when the core ends. */
#define PXI_CORE_FREE_ALL(list, type, member) pxi_core_free_list (list, offsetof (type, member))
void pxi_core_free_list (pxi_list *list, size_t offset);
void pxi_core_forget (pxi_core *core, uint64_t blob);
void pxi_core_say (pxi_core *core, const char *format, ...) PX_PRINTF (2, 3);
#define SAY(core, ...)                                                                             \
    do {                                                                                           \
        if ((core)->trace)                                                                         \
            pxi_core_say ((core), __VA_ARGS__);                                                    \
    } while (0)
#define SAY_ID(id) ((unsigned long long)(id))                         /* as in "p%llu" */
#define SAY_KEY(key) (unsigned long long)(key).subtask, (key).attempt /* as in "s%llu.%u" */
/* Return the short name of a peer, for the trace. */
const char *pxi_core_name (const pxi_peer *peer);
/* Have subtasks placed at the end of this step. */
void pxi_core_seek (pxi_core *core, void *job);

pxi_job *pxi_job_find (pxi_core *core, pxi_job_id id);
/* Return the job of an attempt, or create it with its need (NULL = none). NULL = no room. */
pxi_job *pxi_job_open (pxi_core *core, const pxi_attempt *spec, const char *need);
/* Close all jobs without a run, at the end of a step. */
void pxi_job_close_unused (pxi_core *core);

#endif
