/* The state of a world, and the functions that its files call in each other. */
#ifndef PXI_SIM_STATE_H
#define PXI_SIM_STATE_H

#include "base/list.h"
#include "base/map.h"
#include "base/number.h"
#include "base/prng.h"
#include "sim/memory.h"
#include "sim/virtual/virtual.h"
#include "sim/world.h"

typedef unsigned long long ull; /* as "%llu" wants it */
typedef struct pxi_sim_peer pxi_sim_peer;
typedef struct pxi_sim_job pxi_sim_job;

typedef struct pxi_sim_executor {
    pxi_list in_peer;
    pxi_sim_peer *peer;
    pxi_sim_job *job;
    pxi_virtual *virtual;
    pxi_virtual_port port;
    pxi_list bursts; /* the youngest first */
    uint32_t n_suspended;
    uint32_t heard_active; /* check: threads executing, as the core was told last */
    uint64_t root;         /* check: the run of the job's root; 0 = it is elsewhere */
    bool has_raced;        /* check: a thread has taken a slot that the core was just withdrawing */
} pxi_sim_executor;

/* A lease that the checker saw being offered. */
typedef struct pxi_sim_lease {
    pxi_list in_peer;
    uint64_t lease, given_ns, until_ns;
    uint64_t master;
    uint32_t n_slots, device;
} pxi_sim_lease;

enum { SIM_LOOKS_MAX = 4096 }; /* attempts or runs: a peer with more is not looked at */

/* Promises remembered of a peer, of which it keeps PXI_RESERVATIONS_MAX: more only make the check unsure. */
enum { SIM_RESERVED_MAX = PXI_RESERVATIONS_MAX + 56, SIM_KEPT_MAX = 16 };

/* A reservation that the checker saw being promised. */
typedef struct pxi_sim_reserved {
    uint64_t master, probe, until_ns; /* 0 = none */
    pxi_job_id job;
} pxi_sim_reserved;

/* Entries that a peer has on disk, and those on their way there (sim/journal.c). */
typedef struct pxi_sim_journal {
    pxi_list entries;
    uint64_t n_synced, n_fresh; /* entries; the fresh ones are the last */
    uint64_t n_syncing;         /* of the fresh ones: on disk when the alarm fires */
    pxi_alarm alarm;
    pxi_list held; /* messages that wait for that */
} pxi_sim_journal;

/* The resources of a run, until the core hears of its end. */
typedef struct pxi_sim_holding {
    pxi_list in_peer;
    const pxi_sim_job *job;
    uint64_t run, gpus, since_ns;
    uint64_t lapse_ns; /* of an estimate; else UINT64_MAX */
    uint32_t cpus, memory_mib;
    bool may_lend, may_borrow;
} pxi_sim_holding;

/* A period in which a peer has had room for a waiting task at each sweep (sim/idle.c). */
typedef struct pxi_sim_stall {
    uint64_t since_ns;        /* 0 = there is none */
    uint64_t drained_ns;      /* last time when a drain could explain it */
    pxi_resources least_free; /* at any of these sweeps */
} pxi_sim_stall;

struct pxi_sim_peer {
    pxi_world *world;
    const pxi_world_peer *config;
    uint32_t index, speed_permille;
    uint64_t worked_ns; /* slot time of all its tasks, in worlds that count work */
    uint64_t id, incarnation;
    char name[PXI_NAME_SIZE];
    bool up, leaving, drained;
    bool unable;  /* starts no executors, but for roots */
    bool returns; /* it is down or leaves, and starts again unless all is calm before */
    bool refuses; /* only its process has ended */
    uint16_t n_upgrades;
    pxi_sim_journal journal;
    uint32_t n_roots;            /* jobs of it that run */
    uint64_t own_programs;       /* of the jobs that start here; a bit each */
    uint64_t programs, on_trial; /* that it has, and that it is trying; a bit each */
    /* check: what has come of programs (sim/program.c); NULL = nothing */
    struct pxi_sim_file *files;
    pxi_list transfers;          /* large messages that it sends */
    uint64_t waiting;            /* check: programs of the subtasks that wait there */
    uint64_t moved_ns;           /* time when its host last got another address; 0 = never */
    uint16_t n_moves, n_noticed; /* of the host; of these, those that the core has heard of */
    pxi_core *core;
    pxi_prng prng;
    pxi_alarm wake, resume, notice_alarm;
    pxi_list held; /* parcels that came during a pause */
    uint32_t n_held;
    pxi_list notices; /* for the core, in order */
    bool flush_queued;
    uint64_t last_notice_ns;
    pxi_list executors;
    pxi_list starts; /* roots that wait for the start times of their jobs (sim/starts) */
    int64_t wall_ahead_ns;
    pxi_list chunks; /* on its devices (sim/device) */
    uint64_t warm;   /* a bit for each device */
    uint64_t device_free_ns[PXI_WORLD_DEVICES_MAX];
    pxi_map blobs; /* -> pxi_payload */
    uint64_t next_blob, next_id;
    uint64_t data_bytes, disk_bytes; /* check: of data, in memory for other peers, and on disk */
    uint64_t resumed_own_ns;         /* check: its own time when it last resumed */
    uint64_t paused_until_ns, frozen_ns; /* 0 = not paused; sum of all pauses */
    pxi_list holdings;                   /* check: resources of its runs */
    pxi_sim_stall stall;                 /* check */
    pxi_list leases;                     /* check */
    /* check: leases that should have lapsed, less those that have */
    uint32_t n_leases_due;
    /* check: peer -> when bytes of a large message last came */
    pxi_map arrived;
    pxi_sim_reserved *reserved; /* check: SIM_RESERVED_MAX of them, from the first promise on */
    bool reserved_unsure;
    pxi_map came;     /* check: digest of a shared input that came -> its blob */
    pxi_map crashed;  /* check: what crashed an executor here -> how often, as the core has heard */
    pxi_map unwanted; /* check: run -> own time when it was first seen to be unwanted */
    pxi_map nowhere;  /* check: attempt -> own time when it was first seen to be at no worker */
    uint64_t n_runs, n_runs_seen; /* started; and when it was last swept */
    pxi_map idle_there; /* check: peer -> own time since when it is idle while our subtasks wait */
    bool idle, waits;   /* check: at the last sweep */
    struct pxi_parcel *kept[SIM_KEPT_MAX]; /* by a liar that replays */
};

typedef enum pxi_sim_job_state {
    PXI_JOB_WAITING,
    PXI_JOB_RUNS,
    PXI_JOB_DONE,
    PXI_JOB_ENDED
} pxi_sim_job_state;

/* The peers that have the root of a job. */
typedef struct pxi_sim_holders {
    uint32_t n_running, runner, n_others;
    uint32_t n_finished, n_inherited; /* results at the runner, and the most at any other peer */
} pxi_sim_holders;

struct pxi_sim_job {
    pxi_world *world;
    uint32_t index;
    const pxi_world_job *config;
    pxi_job_id id;
    pxi_serial serial;
    pxi_sim_job_state state;
    bool cancelled;
    uint32_t crashes_left;
    uint64_t looked_ns; /* check: time of the last look at who has the root; 0 = none */
    pxi_sim_holders seen;
    uint32_t n_informed; /* applications that have heard its outcome, if it has copies */
    uint32_t n_begun;    /* times that its root has begun, if it has a start time */
    uint64_t done_ns;
    pxi_verified verified;
    pxi_names names;
    uint64_t waiting, served, starving; /* check: sets of sizes (sim/resources.c) */
    pxi_alarm alarm;
};

typedef struct pxi_parcel { /* a message on its way, with its payloads */
    pxi_alarm alarm;
    pxi_world *world;
    pxi_list in_held;
    uint32_t from, to;
    pxi_message message;
    uint32_t n_payloads;
    pxi_payload *payloads; /* of attempts, or of results */
    pxi_attempt *attempts;
    pxi_returned *results; /* blob 1: it has a payload */
    /* If it travels in parts: bytes that have not arrived, those of the part on its way, and those left when its
       link breaks (0 = it does not). Times when it began, also by the sender's clock, moved last, and was reported
       last. */
    pxi_list in_transfers, in_sender;
    uint64_t size_bytes, left_bytes, part_bytes, lost_at_bytes;
    uint64_t begun_ns, sent_ns, moved_ns, reported_ns;
    uint64_t from_incarnation, to_incarnation;
    const pxi_sim_job *best_job;
    uint64_t best; /* of that job; UINT64_MAX = none is known */
} pxi_parcel;

/* Attempts of the peer that steps, before and after: scratch of sim/custody. */
typedef struct pxi_custody {
    pxi_away_look before[SIM_LOOKS_MAX], after[SIM_LOOKS_MAX];
    pxi_run_look runs[SIM_LOOKS_MAX];
    uint32_t n_before, n_runs;
    bool looked, new_self;
} pxi_custody;

struct pxi_world {
    pxi_world_config config;
    pxi_world_report report; /* what is counted as it happens; stats: of former selves */
    pxi_time time;
    pxi_network network;
    pxi_prng prng; /* what is not the network's, a fault's or the workload's */
    pxi_sim_peer *peers;
    pxi_sim_job *jobs;
    pxi_alarm fault_alarm, sweep_alarm;
    pxi_alarm refusals; /* sim/versions.c */
    uint32_t next_fault;
    uint64_t last_arrival_ns; /* of what was sent before all was calm */
    uint64_t computed_ns;     /* when a burst or a chunk last ended */
    uint64_t slowest_ns;      /* the longest way of a message so far */
    pxi_list transfers;       /* parcels that travel in parts, in the order in which they began */
    uint64_t calm_since_ns;
    uint64_t faulty_until_ns; /* check: end of the last fault that has begun */
    uint64_t longest_ns,
        period_ns; /* check: the longest burst; start of the period of starvation */
    pxi_prng damage_prng;
    uint32_t n_jobs_over;
    struct pxi_sim_wish *wishes; /* one for each large file */
    bool calm, gone_wrong;
    bool falsified; /* a liar changed a result */
    /* check: requests, in order of their first evaluation (sim/requests.c) */
    struct pxi_evaluated *evaluated;
    pxi_map evaluated_by_name; /* check: -> number in these, from 1 */
    pxi_map connections;       /* pair of peers -> time of its last message */
    pxi_map calls; /* hidden peer and another one -> how far they have got (sim/connections.c) */
    pxi_map done;  /* work that was done, where it is told */
    pxi_map begun_once;   /* check: tasks that have begun and must never begin again */
    pxi_map wanted, held; /* check: scratch of a sweep */
    pxi_away_look away_looks[SIM_LOOKS_MAX]; /* check: scratch, as are these */
    pxi_run_look run_looks[SIM_LOOKS_MAX];
    pxi_peer_look peer_looks[PXI_VIEW_MAX];
    pxi_custody custody;
    struct {                        /* work.c */
        uint64_t n_losses, lost_ns; /* and what the lost hosts had computed */
        bool is_unbounded;          /* there was a fault of another kind */
    } work;
};

static inline uint32_t pxi_sim_count (const pxi_list *list)
{
    uint32_t n = 0;
    for (const pxi_list *link = list->next; link != list; link = link->next)
        n++;
    return n;
}

/* ---- world.c ---------------------------------------------------------------------------------- */

void pxi_world_say (pxi_world *world, const char *who, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));
pxi_sim_job *pxi_world_job_find (pxi_world *world, pxi_job_id id);
void pxi_world_add_stats (px_stats *sum, const px_stats *stats);
void pxi_world_job_over (pxi_world *world, pxi_sim_job *job, pxi_sim_job_state state);

/* ---- mail.c ----------------------------------------------------------------------------------- */

void pxi_world_send (pxi_world *world, pxi_sim_peer *from, const pxi_action *action);
/* NULL: it does not survive its way. */
pxi_parcel *pxi_mail_wrap (pxi_sim_peer *from, const pxi_sim_peer *to, const pxi_message *message);
/* Make a parcel of `message`, with the payloads that the blobs of `sent` have at `from`. */
pxi_parcel *pxi_mail_parcel (pxi_sim_peer *from, uint32_t to, const pxi_message *message,
                             const pxi_message *sent);
pxi_parcel *pxi_mail_copy (const pxi_parcel *parcel);
void pxi_mail_post (pxi_world *world, pxi_parcel *parcel); /* takes it; NULL is fine */

/* ---- connections.c ---------------------------------------------------------------------------- */

/* Use or open a connection for a message. False: the receiver is no longer at the address. */
bool pxi_sim_connect (const pxi_sim_peer *from, const pxi_sim_peer *to, const pxi_action *send);
/* Return false if the receiver is hidden, and has not called the sender. */
bool pxi_sim_is_reached (pxi_sim_peer *from, const pxi_sim_peer *to);

/* ---- transfer.c ------------------------------------------------------------------------------- */

/* Return whether the parcel, which has this size on the wire, travels in parts. */
bool pxi_transfer_is_one (const pxi_world *world, uint64_t size_bytes);
/* takes the parcel */
void pxi_transfer_begin (pxi_world *world, pxi_parcel *parcel, uint64_t size_bytes);
/* Return when the oldest transfer that is still on its way began, by the sender's clock; 0 = there is none. */
uint64_t pxi_transfer_since_ns (const pxi_world *world, uint32_t from, uint32_t to);
/* End the transfers of what a CANCEL names: of results, or of inputs. */
void pxi_transfer_cancel (pxi_world *world, uint32_t from, uint32_t to,
                          const pxi_cancel_message *cancel, bool result);

/* ---- liar.c ----------------------------------------------------------------------------------- */

void pxi_liar_send (pxi_sim_peer *from, pxi_sim_peer *to, const pxi_message *message);
void pxi_liar_forget (pxi_sim_peer *peer);

/* ---- peer.c ----------------------------------------------------------------------------------- */

void pxi_sim_peer_init (pxi_world *world, pxi_sim_peer *peer, uint32_t index);
pxi_address pxi_sim_peer_address (const pxi_sim_peer *peer);
void pxi_sim_peer_start (pxi_sim_peer *peer); /* a new incarnation, which joins somebody */
void pxi_sim_peer_stop (pxi_sim_peer *peer);  /* all is lost */
void pxi_sim_peer_event (pxi_sim_peer *peer, const pxi_event *event);
void pxi_sim_peer_deliver (void *parcel);   /* its alarm fired: takes the parcel */
void pxi_sim_peer_notices_due (void *peer); /* as an alarm calls it */
void pxi_sim_peer_pause (pxi_sim_peer *peer, uint64_t until_ns);
/* In an executor: a run that neither a device nor a start time keeps from it. */
void pxi_sim_peer_run (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action);
void pxi_sim_peer_die (pxi_sim_peer *peer); /* its executors do */
pxi_sim_executor *pxi_sim_peer_executor (const pxi_sim_peer *peer, pxi_job_id job);
/* Read whom the peer knows into world->peer_looks, and return how many they are. */
uint32_t pxi_sim_peer_view (const pxi_sim_peer *peer);
/* NULL: the peer does not know the other one. */
const pxi_peer_look *pxi_sim_peer_find (const pxi_sim_peer *peer, uint64_t other);
/* Time that has passed for it: the clock less its pauses. */
uint64_t pxi_sim_peer_own_ns (const pxi_sim_peer *peer);
/* The same by the clock of the peer, which may run fast or slow. */
uint64_t pxi_sim_peer_now_ns (const pxi_sim_peer *peer);
void pxi_sim_peer_unreachable (pxi_sim_peer *peer, const pxi_sim_peer *other); /* a full queue */
/* The host of the other peer says that it takes no connections. */
void pxi_sim_peer_refused (pxi_sim_peer *peer, const pxi_sim_peer *other);
uint64_t pxi_sim_peer_blob (pxi_sim_peer *peer, const pxi_payload *payload);
/* To its core, after what was told before. */
void pxi_sim_peer_tell (pxi_sim_peer *peer, const pxi_event *event);

/* ---- device.c --------------------------------------------------------------------------------- */

void pxi_sim_device_tell (pxi_sim_peer *peer); /* its core, of all of them */
void pxi_sim_device_run (pxi_sim_peer *peer, const pxi_action *action, const pxi_node *node);
bool pxi_sim_device_stop (pxi_sim_peer *peer, uint64_t run); /* false: no such run */
void pxi_sim_device_forget (pxi_sim_peer *peer);

/* ---- program.c -------------------------------------------------------------------------------- */

uint64_t pxi_sim_program_module (const pxi_world_job *job);
/* Return the bit of a program in a set of them; 0 = there is no such program. */
uint64_t pxi_sim_program_bit (uint64_t module);
/* a task of it begins there */
void pxi_sim_program_runs (const pxi_sim_peer *peer, uint64_t module);
/* Return whether the peer has a program of which subtasks wait at the owner, or can get it from there. */
bool pxi_sim_program_helps (const pxi_sim_peer *peer, const pxi_sim_peer *owner);
void pxi_sim_program_start (pxi_sim_peer *peer); /* a new incarnation */
void pxi_sim_program_record (const pxi_sim_peer *peer, pxi_peer_record *record);
uint64_t pxi_sim_program_bytes (const pxi_world *world, uint64_t module);
/* The bytes of the part that a PROGRAM names. */
pxi_payload pxi_sim_program_part (const pxi_world *world, const pxi_part_message *message);
/* files.c: large files. */
void pxi_sim_relay_send (pxi_sim_peer *from, pxi_parcel *parcel, const pxi_message *sent);
void pxi_sim_relay_receive (pxi_sim_peer *peer, pxi_parcel *parcel);
void pxi_sim_relay_apply (pxi_sim_peer *peer, const pxi_action *action);

bool pxi_sim_files_begin (pxi_world *world); /* false = out of memory */
bool pxi_sim_files_over (const pxi_world *world);
uint64_t pxi_sim_files_left_ns (const pxi_world *world);
uint64_t pxi_sim_file_bytes (const pxi_world *world, uint64_t key); /* 0 = it is no file */
bool pxi_sim_file_is_offered (const pxi_sim_peer *peer, uint64_t key);
/* PXI_DO_PROGRAM. False: it is of no file. */
bool pxi_sim_file_take (pxi_sim_peer *peer, const pxi_action *action, const pxi_payload *part);

/* PXI_DO_PROGRAM. `part` NULL: no more will come. */
void pxi_sim_program_take (pxi_sim_peer *peer, const pxi_action *action, const pxi_payload *part);
/* Return whether the peer knows the present record of the other one. */
bool pxi_sim_program_knows (const pxi_sim_peer *peer, const pxi_sim_peer *other);
void pxi_sim_program_check (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions,
                            bool undisturbed);

/* ---- data.c ----------------------------------------------------------------------------------- */

/* Keep the bytes of a result that stays, and make the result its receipt. */
pxi_stayed pxi_sim_data_keep (pxi_sim_peer *peer, pxi_payload *result);
/* Give a FINISHED with `flag`, whose result stays, its receipt. Count the bytes that an event brings. */
void pxi_sim_data_before_step (pxi_sim_peer *peer, pxi_event *event);
void pxi_sim_data_spill (pxi_sim_peer *peer, uint64_t blob);
void pxi_sim_data_forget (pxi_sim_peer *peer, uint64_t blob);
/* Return a part of some bytes; its hash is 0 if they do not have it. */
pxi_payload pxi_sim_data_part (const pxi_payload *bytes, uint64_t offset, uint64_t size);
void pxi_sim_data_check (const pxi_sim_peer *peer);

/* ---- need.c ----------------------------------------------------------------------------------- */

bool pxi_sim_need_fits (const pxi_world *world, uint32_t peer, const pxi_world_job *job);
void pxi_sim_need_runs (const pxi_sim_peer *peer, const pxi_sim_job *job, const pxi_action *run);
void pxi_sim_need_given_back (const pxi_sim_peer *peer, const pxi_sim_job *job,
                              const pxi_action *back);
void pxi_sim_need_sent (const pxi_sim_peer *from, const pxi_message *message);

/* ---- resources.c ------------------------------------------------------------------------------ */

void pxi_sim_resources_run (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *run);
void pxi_sim_resources_release (pxi_sim_peer *peer, uint64_t run); /* 0 = all */
void pxi_sim_resources_slots (pxi_sim_executor *executor, uint32_t allowed);
void pxi_sim_resources_check (const pxi_sim_peer *peer, uint32_t n_roots);
void pxi_sim_resources_sweep (pxi_world *world);

/* ---- idle.c ----------------------------------------------------------------------------------- */

/* A task of this size starts or resumes at the peer. */
void pxi_sim_idle_starts (pxi_sim_peer *peer, const pxi_resources *size);
void pxi_sim_idle_sweep (pxi_world *world);

/* ---- best.c ----------------------------------------------------------------------------------- */

void pxi_sim_best_tell (const pxi_sim_peer *from, pxi_parcel *parcel);
void pxi_sim_best_hear (const pxi_sim_peer *to, const pxi_parcel *parcel);

/* ---- requests.c ------------------------------------------------------------------------------- */

void pxi_sim_request_evaluated (pxi_sim_peer *peer, const pxi_request_name *name,
                                pxi_evaluation what);
/* The peer crashes or stands still: count what is lost with it. */
void pxi_sim_request_peer_lost (pxi_sim_peer *peer);

/* ---- verify.c --------------------------------------------------------------------------------- */

/* PXI_DO_COMPARE and PXI_DO_VERIFIED. */
void pxi_sim_verify_compare (pxi_sim_peer *peer, const pxi_action *action);
void pxi_sim_verify_told (const pxi_sim_peer *peer, const pxi_action *action);

/* ---- heirs.c ---------------------------------------------------------------------------------- */

uint64_t pxi_sim_heir_blob (pxi_sim_peer *peer, pxi_event *finished);
/* The root of a job with copies has ended at this peer. `payload` NULL: without an answer. */
void pxi_sim_heir_complete (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action,
                            const pxi_payload *payload);
/* An application at this peer hears the outcome of a job with copies. */
void pxi_sim_heir_outcome (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_payload *payload);
void pxi_sim_heir_sweep (pxi_world *world);
/* A peer is gone: jobs whose root no other one has end. */
void pxi_sim_heir_peer_lost (pxi_world *world);

/* ---- journal.c -------------------------------------------------------------------------------- */

void pxi_sim_journal_fini (pxi_sim_peer *peer);
void pxi_sim_journal_write (pxi_sim_peer *peer, const pxi_entry *entry);
/* PXI_DO_SEND: return whether the message leaves later, once what it confirms is on disk. */
bool pxi_sim_journal_holds (pxi_sim_peer *peer, const pxi_action *send);
void pxi_sim_journal_crash (pxi_sim_peer *peer); /* what was not synced is lost */
/* Tell the new core of a peer what its journal has. */
void pxi_sim_journal_restore (pxi_sim_peer *peer);
/* Return whether the peer would go on with the job after a restart. */
bool pxi_sim_journal_has_root (const pxi_sim_peer *peer, pxi_job_id job);

/* ---- starts.c --------------------------------------------------------------------------------- */

/* PXI_DO_RUN of a root: return whether it is held back until the start time of its job. */
bool pxi_sim_start_holds (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action);
/* PXI_DO_SLOTS, for a later executor */
void pxi_sim_start_slots (pxi_sim_peer *peer, const pxi_action *action);
/* gets what was kept for it */
void pxi_sim_start_executor (pxi_sim_peer *peer, pxi_sim_executor *executor);
bool pxi_sim_start_stop (pxi_sim_peer *peer, uint64_t run); /* false: it is not held back */
/* Return how long it may take until all jobs can begin, wherever their roots are. */
uint64_t pxi_sim_start_left_ns (const pxi_world *world);
void pxi_sim_start_forget (pxi_sim_peer *peer);

/* ---- check.c ---------------------------------------------------------------------------------- */

/* End the world: an invariant is broken, as this peer shows. Only the first one counts. */
void pxi_check_broken (const pxi_sim_peer *peer, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

typedef struct pxi_check_before { /* what a step is compared with */
    pxi_core_sizes sizes;
    bool stale, gathers;
} pxi_check_before;

void pxi_check_before_step (pxi_sim_peer *peer, const pxi_event *event, pxi_check_before *before);
void pxi_check_after_step (pxi_sim_peer *peer, const pxi_event *event,
                           const pxi_check_before *before, const pxi_actions *actions);
/* After a step's actions were carried out and every notice was heard. */
void pxi_check_turn (pxi_sim_peer *peer);
void pxi_check_root (pxi_world *world, pxi_sim_job *job, const pxi_action *action,
                     const pxi_payload *payload);
/* Return whether each message arrives soon, and no memory is short. */
bool pxi_check_is_undisturbed (const pxi_world *world);
void pxi_check_quiet (pxi_world *world);
void pxi_check_stuck (pxi_world *world);
void pxi_check_forget (pxi_sim_peer *peer); /* its former self's state */

/* ---- sweep.c ---------------------------------------------------------------------------------- */

void pxi_sweep_all (pxi_world *world);
/* Return whether masters must find each idle peer, and how long that may take. */
bool pxi_sweep_must_find_idle (const pxi_world *world);
uint64_t pxi_sweep_find_ns (const pxi_world *world);
/* All has been calm for a while: whoever is up has found the others again. */
void pxi_sweep_views (pxi_world *world);

/* ---- thrift.c --------------------------------------------------------------------------------- */

/* Return whether this is a world of large payloads in which nothing goes wrong. */
bool pxi_thrift_applies (const pxi_world *world);
/* one was begun */
void pxi_thrift_extra (pxi_sim_peer *peer, const pxi_away_look *looks, uint32_t n);
void pxi_thrift_input (pxi_world *world, const pxi_parcel *parcel); /* it begins */
void pxi_thrift_quiet (const pxi_sim_peer *peer);

/* ---- work.c ----------------------------------------------------------------------------------- */

void pxi_sim_work_fault (pxi_world *world, const pxi_fault *fault); /* it begins */
void pxi_sim_work_before_step (pxi_sim_peer *peer, const pxi_event *event);
void pxi_sim_work_check (pxi_world *world); /* when nothing computes any more */

/* ---- custody.c -------------------------------------------------------------------------------- */

void pxi_custody_before_step (pxi_sim_peer *peer, const pxi_event *event);
void pxi_custody_after_step (pxi_sim_peer *peer, const pxi_event *event,
                             const pxi_actions *actions);
/* Between steps: nothing runs for nobody. */
void pxi_custody_sweep (pxi_sim_peer *peer, const pxi_run_look *runs, uint32_t n_runs);

void pxi_sim_peer_set_burst (pxi_sim_peer *peer, pxi_burst *burst, uint64_t at_ns);
/* suspension.c: stop and continue bursts, so that `n_suspended` of them stand still. */
void pxi_sim_suspension_apply (pxi_sim_executor *executor);
/* periodic.c: PXI_DO_RECUR */
void pxi_sim_periodic_recur (pxi_sim_peer *peer, const pxi_action *action);

/* Return the version of the protocol that the peer speaks. */
uint16_t pxi_sim_version (const pxi_sim_peer *peer);
/* Give a peer that is down the next version. */
void pxi_sim_upgrade (pxi_sim_peer *peer);

/* Return whether the two peers may exchange programs and files. */
static inline bool pxi_sim_trust (const pxi_sim_peer *one, const pxi_sim_peer *other)
{
    return !one->config->is_untrusted && !other->config->is_untrusted;
}

#endif
