/* The protocol: one deterministic state machine per peer. No I/O, no clock, no threads.
 *
 *     pxi_core *core = pxi_core_new (&config);
 *     for (;;) {
 *         event.now_ns = now;
 *         pxi_core_step (core, &event, &actions);
 *         ... carry out actions.items[0..n) ...
 *         ... PXI_EV_FLUSH as soon as nothing more is at hand, if pxi_core_gathers (core) ...
 *         ... wait for input, at most until pxi_core_wake_ns (core), then PXI_EV_TICK ...
 *     }
 *
 * Process what has arrived before a tick: a peer that was paused must read its mail before it judges others by the
 * clock. */
#ifndef PXI_CORE_CORE_H
#define PXI_CORE_CORE_H

#include "core/action.h"
#include "core/event.h"

typedef struct pxi_core pxi_core;

typedef struct pxi_weight {
    uint32_t user;   /* as in pxi_job_owner */
    uint32_t weight; /* at least 1; others have PXI_WEIGHT_ONE */
} pxi_weight;

typedef struct pxi_core_config {
    pxi_peer_record self; /* slots, modules, name, address; flags 0 */
    uint64_t seed;
    uint64_t now_ns;
    uint64_t detect_ns; /* silence that ends a relation, unless the other peer states more */
    /* the same, if no other peer could run the attempts; 0 = detect_ns, at most PXI_PATIENCE_NS */
    uint64_t patience_ns;
    uint64_t gossip_ns; /* mean interval of view exchange; default 1 s */
    /* the same, while peers of a small cluster have not met yet; default 20 ms */
    uint64_t introduce_ns;
    /* of slot sharing between jobs when there are more than slots; default 50 ms */
    uint64_t quantum_ns;
    /* for which a user waits for a fair share before another user's task is suspended; 0 = for ever */
    uint64_t preempt_ns;
    const pxi_weight *weights; /* the driver's */
    uint32_t n_weights;
    uint32_t memory_mib, n_gpus; /* that subtasks can reserve; n_gpus <= PXI_GPUS_MAX */
    uint32_t job_memory_mib;     /* that the subtasks of one job can reserve together; 0 = all */
    uint32_t view_max;           /* <= PXI_VIEW_MAX */
    uint32_t attempts_max;       /* <= PXI_ATTEMPTS_MAX */
    uint32_t redo_percent; /* budget of speculation: extra attempts per running ones; default 10 */
    /* of this host, see core/need.h; NULL = none. The driver may change the text between steps */
    const char *facts;
    /* of the results that are kept for later requests; default PXI_KNOWN_BYTES */
    uint64_t known_bytes_max;
    /* time for which outcomes of jobs with copies are kept; default PXI_OUTCOME_NS */
    uint64_t outcome_ns;
    uint64_t outcomes_bytes_max; /* quota of the large ones; default PXI_OUTCOMES_BYTES */
    uint64_t
        data_bytes_max; /* of results that stay in this peer's memory; default PXI_DATA_BYTES */
    uint64_t shared_size_max; /* of a shared input that this peer fetches, in bytes */
    /* of a program that travels: the same at all peers; default PXI_PART_BYTES */
    uint64_t part_bytes;
    /* task code runs in processes of its own here: a subtask that crashed elsewhere may be tried here */
    bool isolated;
    /* self.incarnation is the reading of a clock, which may have been set back: see core/members/view.c */
    bool clocked;
    bool has_key; /* only holders of the key get in, so peers are trusted before they have spoken */
    bool inherits;        /* the driver can go on with the jobs of other peers */
    uint16_t protocol;    /* version of the protocol that the driver speaks */
    bool has_fixed_port;  /* peers of the former process at this address will call it */
    bool has_journal;     /* the driver carries out PXI_DO_RECORD */
    bool spills_outcomes; /* the driver moves large outcomes to disk */
    bool speculation, inlining, reservations, volunteers, backoff,
        adaptation; /* default true; off for comparison */
    uint64_t
        relay_bytes_max; /* of pieces that it keeps, if that is less than data_bytes_max allows; default no limit */
    bool ignores_costs; /* no estimate keeps a subtask here */
    bool relays; /* it fetches pieces from other peers than their source (core/data/relay.h) */
} pxi_core_config;

/* All defaults; the caller fills self, seed, now_ns. */
pxi_core_config pxi_core_config_default (void);

/* NULL when out of memory or the configuration is not valid. */
pxi_core *pxi_core_new (const pxi_core_config *config);
void pxi_core_free (pxi_core **core_p);

void pxi_core_step (pxi_core *core, const pxi_event *event, pxi_actions *actions);

/* When the next PXI_EV_TICK is due; UINT64_MAX = never. */
uint64_t pxi_core_wake_ns (const pxi_core *core);
/* Results wait for more of them: PXI_EV_FLUSH is due as soon as the driver has nothing more at hand. */
bool pxi_core_gathers (const pxi_core *core);

/* Return how many slots this peer uses or has promised. */
uint32_t pxi_core_slots_held (const pxi_core *core);
/* Return what the other peers of this host have to know. After it has risen, the driver publishes it and then reads
 * theirs, before the next message or tick. */
pxi_host_use pxi_core_host_use (const pxi_core *core);

/* Return whether a subtask, a repeat or a run still needs the shared input of this name. */
bool pxi_core_uses_shared (const pxi_core *core, const pxi_shared_name *name);
/* Return whether the core waits for a shared input of this name. If not, the driver need not look at its bytes. */
bool pxi_core_awaits (const pxi_core *core, const pxi_shared_name *name);

/* Return whether the core waits for this part of a program. If not, the driver need not look at its bytes. */
bool pxi_core_awaits_part (const pxi_core *core, const pxi_part_message *program);

/* Return whether the result of this subtask stays. If its bytes come, the driver then makes a receipt of them. */
bool pxi_core_stays (const pxi_core *core, uint64_t subtask);
/* Return whether a file can be published under this reference. */
bool pxi_core_may_publish (const pxi_core *core, const px_data *data);
/* Name the piece that a request to `source` asks for, or that its reply has. False: the message is neither. */
bool pxi_core_name_piece (uint64_t source, const pxi_message *message, pxi_piece_name *name);
bool pxi_core_wants_piece (const pxi_core *core, pxi_piece_name name);
/* Return the size of the pieces that this peer keeps for others. */
uint64_t pxi_core_kept_piece_bytes (const pxi_core *core);
/* Return whether other peers want this peer's piece, whose checksum is not known yet. */
bool pxi_core_lacks_checksum (const pxi_core *core, pxi_piece_name name);
/* Return whether a result that stays fits into this peer's memory. */
bool pxi_core_has_room (const pxi_core *core, uint64_t size_bytes);

/* A run of this job has crashed here: its attempts are wanted with digests. */
bool pxi_core_remembers (const pxi_core *core, pxi_job_id job);

/* True if parts of this file have not come in time, and none has come since. */
bool pxi_core_asks_again (const pxi_core *core, uint64_t module);
/* Return whether the peer is known, and may exchange programs and files with this one. */
bool pxi_core_trusts (const pxi_core *core, uint64_t peer);
/* List the peers whose devices could run steps of the job, this one first, and return their number. */
uint32_t pxi_core_device_peers (pxi_core *core, pxi_job_id id, pxi_device_host *hosts,
                                uint32_t n_max);
/* True if the peer has said that it leaves, until it is gone. Then it may have been started again. */
bool pxi_core_leaves (const pxi_core *core, uint64_t peer);
/* True if the peer is known, answers, and has not said that it leaves. */
bool pxi_core_answers (const pxi_core *core, uint64_t peer);
/* Return whether some peer cannot connect to this one, and so needs the links that this one has made. */
bool pxi_core_is_hidden (const pxi_core *core);
/* Return whether the sender of a message means this peer, and not one that was moved to another cluster since. */
bool pxi_core_is_meant (const pxi_core *core, const pxi_message *message);
/* Return whether the sender of a message is a removed daemon. */
bool pxi_core_bars_sender (const pxi_core *core, const pxi_message *message);
/* Return whether this peer can leave its cluster without harm: it shares neither work nor replicas with others. */
bool pxi_core_may_move (const pxi_core *core);
/* Return the name of this peer as it lives in the core; "" = not known yet. */
const char *pxi_core_name_of (const pxi_core *core, uint64_t peer);

/* Return the kind of processor that the peer's record names; the peer may be this one. 0 = not known. */
uint32_t pxi_core_processor (const pxi_core *core, uint64_t peer);

/* Return whether the result of this request was here, and had to go for lack of room. */
bool pxi_core_dropped (const pxi_core *core, const pxi_request_name *name);
/* Return the result of this request, if it is here; 0 = it is not. */
uint64_t pxi_core_knows (const pxi_core *core, const pxi_request_name *name);

/* The root of a job, as far as a peer knows it. */
typedef struct pxi_root_look {
    bool there; /* the root runs here, or this peer can take it over */
    bool runs;
    bool tells_outcome;  /* it runs here, and other peers may wait for its outcome */
    bool is_unknown;     /* its outcome is wanted here, and a home knows neither it nor a run */
    bool is_postponed;   /* it is not taken over yet, since hosts of another version may run it */
    uint32_t n_finished; /* results of its subtasks that are kept */
    uint32_t n_heirs;    /* peers that have confirmed that they have the root */
} pxi_root_look;

pxi_root_look pxi_core_root (const pxi_core *core, pxi_job_id job);
/* Return the blob of a root that this peer runs or keeps for an occurrence of the series; 0 = there is none. */
uint64_t pxi_core_series_root (const pxi_core *core, pxi_job_id series);
/* Return whether a root that is held back should stay so: more urgent jobs of its user have begun and get no slot. */
bool pxi_core_is_queued (const pxi_core *core, pxi_job_id job);
/* Return how many tasks of a job execute here, or have been sent from here and have a slot. */
uint32_t pxi_core_running (const pxi_core *core, pxi_job_id job);
/* Return how many of its subtasks wait here for a slot. */
uint32_t pxi_core_waiting (const pxi_core *core, pxi_job_id job);
/* Return whether this peer has a tombstone of the job or of its series. */
bool pxi_core_is_cancelled (const pxi_core *core, pxi_job_id job);

/* Whether a journal has a root that runs here. The highest value that is true of any peer counts. */
typedef enum pxi_durability {
    PXI_JOURNALS_NONE,
    PXI_JOURNALS_UNFIT,   /* a peer has one, but does not fit the job */
    PXI_JOURNALS_PENDING, /* a peer has one, and has not confirmed the root */
    PXI_JOURNALS_FAILING, /* an heir cannot write to its journal */
    PXI_JOURNALS_WRITTEN,
} pxi_durability;

pxi_durability pxi_core_durability (const pxi_core *core, pxi_job_id job);
/* Return the outcome of a job with copies, if it is here; 0 = it is not. */
uint64_t pxi_core_outcome (const pxi_core *core, pxi_job_id job);

/* Counters: the same X-list as px_stats has, filled as far as the core knows them. */
struct px_stats;
void pxi_core_stats (const pxi_core *core, struct px_stats *stats);

/* ---- for checkers, tests and peer-top: read only -------------------------------------------- */

typedef struct pxi_peer_look {
    pxi_peer_record record;
    uint64_t heard_ns_ago;
    uint64_t rtt_ns;
    uint64_t bytes_per_s;       /* of the link to it; 0 = not known */
    uint64_t slowness_permille; /* run times there, of those here; 0 = not known */
    bool slowness_sure;         /* they agree, and are not as far apart as is ever believed */
    bool unresponsive, leaving;
    bool left;           /* said that it leaves, and is gone: of no account */
    bool master, worker; /* relations now */
} pxi_peer_look;

uint32_t pxi_core_peers (const pxi_core *core, uint64_t now_ns, pxi_peer_look *looks, uint32_t max);

typedef struct pxi_user_look {
    uint32_t user, weight;
    uint32_t n_active, n_suspended; /* tasks */
    uint64_t used_ns;               /* slot time since the peer started */
} pxi_user_look;

/* Returns how many were filled in. */
uint32_t pxi_core_users (const pxi_core *core, uint64_t now_ns, pxi_user_look *looks, uint32_t max);

typedef struct pxi_resources_look {
    pxi_resources capacity, reserved;
    pxi_resources drain; /* kept free for subtasks that wait, here or at other peers */
    uint32_t n_waiting;  /* subtasks of this peer that wait for resources */
} pxi_resources_look;

pxi_resources_look pxi_core_resources (const pxi_core *core);

typedef struct pxi_run_look {
    uint64_t run;
    uint64_t master; /* 0 = local root or redo */
    pxi_key key;
    pxi_job_id job;
    uint64_t started_ns;
    bool waits;      /* for its shared input: no executor has it */
    uint32_t device; /* 0 = in a slot */
    bool is_orphan;  /* its master is lost, and it waits to be adopted */
} pxi_run_look;

uint32_t pxi_core_runs (const pxi_core *core, pxi_run_look *looks, uint32_t max);

typedef struct pxi_away_look { /* one attempt of ours elsewhere (or a redo here: peer = self) */
    pxi_key key;
    uint64_t branch, peer, run;
    pxi_job_id job;
    uint64_t sent_ns, started_ns; /* the latter is an estimate; 0 = it waits for a slot */
    uint64_t blob;                /* of its input */
    bool adopts;                  /* it was an orphan there already */
} pxi_away_look;

uint32_t pxi_core_away (const pxi_core *core, pxi_away_look *looks, uint32_t max);

/* Slot time of the attempts of a job, in ns. */
typedef struct pxi_overhead {
    uint64_t scheduling_ns; /* remote slots that waited for an input, or for a result to be sent */
    uint64_t below_ns; /* all attempts below its root, used or not; 0 = the root is elsewhere */
    uint64_t n_lost;   /* number of attempts that were lost */
} pxi_overhead;

/* Return the overhead of the attempts that this peer has sent for the job so far. */
pxi_overhead pxi_core_overhead (const pxi_core *core, pxi_job_id job);

typedef struct pxi_bystander_look { /* a peer that does not help with a job of ours */
    uint64_t peer;
    uint32_t cause; /* px_bystander_cause */
} pxi_bystander_look;

/* Count the peers that can run the program of a job of ours. Returns false if those that may yet turn out to be able
 * cannot make up for what the job wants (PXI_EV_SUBMIT). */
bool pxi_core_has_wanted (const pxi_core *core, uint64_t now_ns, pxi_job_id job, uint32_t *n_able);

/* Return whether this host fits what a job of ours needs. *nearest: the peer that lacks least of those that do not; 0 =
 * none of them has answered. */
bool pxi_core_fits (const pxi_core *core, pxi_job_id job, uint64_t *nearest);

/* Returns how many were filled in. *n_there: peers in reach, with those that help; 0 if the job needs no help. */
uint32_t pxi_core_bystanders (const pxi_core *core, uint64_t now_ns, pxi_job_id job,
                              pxi_bystander_look *looks, uint32_t max, uint32_t *n_there);

/* Expected and real figures of a task: sums over all that ended here or was sent away. */
typedef struct pxi_cost_look {
    uint64_t module;
    uint32_t task;
    uint64_t n;                                  /* told */
    uint64_t expected_ns, real_ns;               /* sums: run time, */
    uint64_t expected_bytes, real_bytes;         /* size of results */
    uint64_t quality_permille;                   /* median of real over expected run time */
    uint64_t n_known, low_ns, usual_ns, high_ns; /* of the size met last: how long it takes here */
} pxi_cost_look;

uint32_t pxi_core_costs (const pxi_core *core, pxi_cost_look *looks, uint32_t max);

enum { PXI_SAVED_COSTS_MAX = 1024 };

/* The costs of a task for one class of input sizes, as they outlast a run of the program. */
typedef struct pxi_saved_cost {
    uint64_t module;
    uint32_t task, n;
    bool is_new; /* this peer has measured the task */
    uint64_t size_bytes, run_ns, deviation_ns, result_bytes;
} pxi_saved_cost;

/* List the costs of a module's tasks that have no subtasks, and return how many there are. */
uint32_t pxi_core_save_costs (const pxi_core *core, uint64_t module,
                              pxi_saved_cost saved[PXI_SAVED_COSTS_MAX]);
void pxi_core_restore_cost (pxi_core *core, const pxi_saved_cost *saved);

/* Sizes that must return to zero when nothing is going on. */
typedef struct pxi_core_sizes {
    uint32_t runs, subtasks, attempts, branches, leases, reservations, probes, jobs, takes;
    uint32_t slots_used, slots_leased, roots, timers;
    uint32_t runs_waiting; /* of runs: for their shared input */
    uint32_t shared;       /* shared inputs that are here or on their way */
    uint32_t programs;     /* programs that are being brought */
    uint32_t requests;     /* requests that subtasks here wait for or compute */
    uint32_t needs;        /* requests that are known to wait for others, here or at their homes */
    uint32_t claims;       /* requests that this peer is the home of, and that somebody computes */
    /* subtasks that have their outcome, and wait for another result to compare */
    uint32_t repeats;
    uint32_t orphans; /* results kept for lost masters, and entries about them */
    uint32_t known;   /* results kept: these do not return to zero */
    /* jobs whose root other peers have, too, or whose outcome is wanted here */
    uint32_t kept_roots;
    uint32_t finished;                     /* results that are kept for these */
    uint32_t recipes, held, reads, copies; /* of data */
    uint32_t named;                        /* by these recipes */
    uint32_t device_runs;                  /* of runs: on this peer's devices */
    uint32_t device_slots_held, device_slots_leased,
        device_slots_taking; /* held: by leases, takes and device_runs */
    uint64_t memory_bytes;
    uint64_t n_speculative; /* attempts beside a straggler, so far: a count, no size */
} pxi_core_sizes;

void pxi_core_sizes_read (const pxi_core *core, pxi_core_sizes *sizes);

/* Write one sentence that says why waiting work does not move (or "nothing waits"). Liveness reports, peer-top and
 * peer-run print it. */
void pxi_core_why (const pxi_core *core, uint64_t now_ns, char *text, uint32_t text_size);

/* Trace records: every decision as one line "fact -> action". `sink` is called inside a step with text that lives for
 * the call; off when NULL. The text has no addresses, no clock readings. */
typedef void pxi_trace_sink (void *context, uint64_t now_ns, const char *line);
/* The facts of this host have changed: the text takes the place of config.facts. */
void pxi_core_use_facts (pxi_core *core, const char *facts);
void pxi_core_use_weights (pxi_core *core, const pxi_weight *weights, uint32_t n);
/* While hosts are starting, subtasks whose resources fit no known host keep waiting. */
void pxi_core_expect_hosts (pxi_core *core, bool are_starting);
/* Forget the run times of a module's tasks, because its next subtasks are unlike the earlier ones. */
void pxi_core_forget_costs (pxi_core *core, uint64_t module);
/* From now on, do not ask a peer whose name shows that it does not fit a job (pxi_need_excludes ()). This saves a probe
 * of every peer for each job, but the peer's own explanation is then missing. */
void pxi_core_screen_peers (pxi_core *core);
/* Return the longest detection time of this peer and the peers that it knows. */
uint64_t pxi_core_longest_detection_ns (const pxi_core *core);
/* Return by how much the detection time of this peer and another one exceeds the default. Add this to a time-out that
 * gives up on that peer. */
uint64_t pxi_core_detection_excess_ns (const pxi_core *core, uint64_t peer);
/* Change config.patience_ns. */
void pxi_core_set_patience (pxi_core *core, uint64_t patience_ns);
/* Return whether the peer is silent, and this one waits for the network to return. */
bool pxi_core_waits_for_peer (const pxi_core *core, uint64_t id);
/* Raise pxi_core_config.n_gpus. */
void pxi_core_set_gpus (pxi_core *core, uint32_t n_gpus);
/* Replace pxi_core_config.job_memory_mib. */
void pxi_core_limit_jobs (pxi_core *core, uint32_t memory_mib);
void pxi_core_trace (pxi_core *core, pxi_trace_sink *sink, void *context);

#endif
