/* A virtual cluster: peers that run the core which ships, on a network, a clock and executors that are
 * made up. Everything follows from the configuration and its seed; the same one gives the same trace,
 * byte for byte. One thread.
 *
 * A world runs until an invariant breaks (sim/check) or it is told to stop. pxi_world_play () is the
 * whole story: faults until calm_ns, then everything is healed and the jobs must finish within a bound,
 * then nothing may be left over. */
#ifndef PXI_SIM_WORLD_H
#define PXI_SIM_WORLD_H

#include <peerexec/peer.h>

#include "core/core.h"
#include "sim/faults.h"
#include "sim/network.h"
#include "sim/workload.h"

/* of virtual tasks; those of program N have it + N */
#define PXI_SIM_MODULE UINT64_C (0x73696d756c617465)

/* How a peer lies (sim/liar). */
typedef enum pxi_liar {
    PXI_LIAR_NONE,
    PXI_LIAR_FREE,   /* is never busy: promises what it does not have */
    PXI_LIAR_MUTE,   /* takes work and never gives a result */
    PXI_LIAR_WRONG,  /* falsifies results */
    PXI_LIAR_REPLAY, /* says again what it has said before */
    PXI_LIAR_FORGE,  /* invents results of attempts that others have */
    PXI_LIARS
} pxi_liar;

/* A device of a peer. Times are of C's items at speed 1: the speed of its peer changes nothing. */
typedef struct pxi_world_device {
    uint32_t slots, processor;     /* as in pxi_device_look */
    uint64_t fixed_ns, compile_ns; /* of each chunk; of the first one besides */
    uint64_t item_ps, way_ps;      /* 10^-12 s: an item computed; on its way there and back */
    uint32_t units, wave; /* of a GPU: compute units, and items that take as long as one; else 0 */
    uint64_t stalls_ns;   /* time after which it takes a second longer for one chunk; 0 = never */
    uint64_t hangs_ns;    /* time from which it begins no chunk for a minute; 0 = never */
    uint32_t fails_ppm;   /* chunks that it does not do, until all is calm */
    uint32_t disturbed_ppm; /* chunks that take it up to four times as long */
    bool bans;              /* and will never do then */
    bool refuses;           /* fails every chunk, as a device too small for a launch does */
    bool wrong;             /* computes what C does not */
} pxi_world_device;

enum { PXI_WORLD_DEVICES_MAX = 2 };

typedef struct pxi_world_peer {
    uint32_t slots;
    uint32_t speed_permille; /* 1000 = a task takes its time */
    bool no_module;          /* answers CANNOT */
    bool takes, unfit;       /* it takes programs that it lacks; it can run none of them */
    bool is_untrusted;       /* as a peer on another host in a cluster without a key */
    bool guest;              /* is there for jobs of its own only */
    /* belongs to another user of the submitting host: it accepts subtasks, which then say that they cannot run */
    bool other_user;
    uint32_t anchor; /* the only peer that it joins, from 1, or PXI_ANCHOR_NONE; 0 = it joins any */
    bool absent;     /* until a fault of kind START or MASS_JOIN */
    /* takes no connections: others reach it once it has called them */
    bool hidden;
    bool has_one_worker; /* its executors keep their subtasks for the first peer that takes one */
    bool corrupts;       /* the pieces that it passes on */
    bool left_behind;    /* gone for good when all is calm */
    pxi_liar liar;       /* until all is calm */
    int32_t clock_ppm;   /* its clock runs so much too fast */
    /* and so far ahead is its wall clock, which a fault of kind CLOCK sets */
    int64_t wall_ahead_ns;
    uint32_t n_devices;
    pxi_world_device devices[PXI_WORLD_DEVICES_MAX];
    const char *facts;   /* as in pxi_core_config */
    uint32_t processor;  /* its kind, up to 31; others may give other results */
    uint64_t disk_bytes; /* for data that does not fit its memory */
    /* its detection time, at most that of the world, by which the checks go; 0 = the same */
    uint64_t detect_ns;
    uint32_t memory_mib, n_gpus; /* that subtasks can reserve; fewer than 64 GPUs */
} pxi_world_peer;

typedef struct pxi_world_job {
    uint32_t peer; /* of the root */
    uint64_t at_ns;
    pxi_tree tree;
    /* so often one of its tasks takes its executor with it; UINT32_MAX = always */
    uint32_t crash_times;
    uint64_t crash_pick; /* which task: its number in serial order */
    /* 0 = every peer has it; another one is at first only where its jobs start. Up to 63 */
    uint32_t program;
    uint32_t program_bytes;
    const char *need;    /* of hosts; NULL = none */
    uint32_t verify_ppm; /* share of its subtasks that is repeated to compare results */
    uint32_t copies;     /* peers that can go on with it */
    uint64_t start_ns;   /* it waits until the wall clock of its root's peer says so; 0 = at once */
    /* for so long it does not begin where it was submitted, as its application leaves it alone */
    uint64_t leave_ns;
    pxi_job_owner owner;
    uint32_t all_loops; /* limit on the attempts that its root's peer has at others; 0 = none */
    bool recurs;        /* it is not submitted, but is the next occurrence of the job before it */
} pxi_world_job;

/* A fault of an executor, which happens once, so that the checks are seen to fail. */
typedef enum pxi_wrong {
    PXI_WRONG_NOTHING,
    PXI_WRONG_RESULT, /* is falsified */
    PXI_WRONG_HANG,   /* a task never ends */
    /* no executor, but their peer: it adds up intervals to know when a job starts; always */
    PXI_WRONG_START,
} pxi_wrong;

/* Every line, as it happens: of peers ("w1"), of the network and of faults ("net", "fault"). */
typedef void pxi_world_sink (void *context, uint64_t now_ns, const char *who, const char *line);
pxi_world_sink pxi_world_write; /* to a FILE */

/* Change a message as its way does. A test or a tool has the wire's codec do it, as sim stands beside wire. `damage`
 * 0: none; otherwise a seed of it. What is returned lives until the next call; NULL = it does not survive, which
 * breaks the world where nothing was damaged. */
typedef const pxi_message *pxi_world_carry (void *context, const pxi_message *message,
                                            uint32_t n_payloads, uint64_t damage);

/* How far it is, now and then. */
typedef struct pxi_world_progress {
    uint64_t now_ns, n_events;
    uint32_t n_jobs_over;
} pxi_world_progress;

typedef void pxi_world_on_progress (void *context, const pxi_world_progress *progress);

/* A large file that one peer offers, and that a task of another one wants. */
typedef struct pxi_world_file {
    uint32_t from, to;
    uint64_t at_ns, size_bytes;
    bool is_first_again; /* it is the same file as the world's first one */
} pxi_world_file;

typedef struct pxi_world_config {
    uint64_t seed;
    uint32_t n_peers, n_jobs, n_faults;
    const pxi_world_peer *peers; /* arrays are the caller's, and stay while the world lives */
    const pxi_world_job *jobs;
    const pxi_fault *faults; /* sorted by time */
    const pxi_world_file *files;
    uint32_t n_files;
    bool join_first; /* everybody has the first peer's address, besides that of one who is up */
    pxi_network_config network;
    pxi_core_config core; /* self, seed and now_ns are filled in for each peer */
    uint64_t notice_ns;   /* an executor's notices reach the core late by up to this; 0 = at once */
    uint64_t trial_ns;    /* until a peer knows whether it can run a program that came */
    /* until what a peer writes to its journal is on disk; 0 = peers have no journals */
    uint64_t sync_ns;
    uint64_t calm_ns;     /* faults stop: everything is healed */
    uint64_t nodes_max;   /* of one tree */
    uint32_t known;       /* peers that each knows before it joins: a cluster that has been up */
    uint64_t sweep_ns;    /* interval of the checks that look at all peers; 0 = 100 ms */
    bool short_of_memory; /* a test lets allocations of the cores fail */
    bool unchecked;       /* of one's own figures only: leaves the checks out */
    pxi_wrong wrong;      /* for the test of the checks */
    /* How long a stretch of work takes this time, at speed 1: the noise of machines, which a second attempt
       does not repeat. NULL = as long as the tree says. */
    uint64_t (*takes_ns) (void *context, uint64_t length_ns);
    void *takes_context;
    uint64_t look_ns;   /* a cancelled task looks after so long at most, and ends; 0 = never */
    bool counts_work;   /* done_ns and wasted_ns of the report: keeps in mind all that was done */
    bool connections;   /* messages need them: for n_control_packets, and faults of kind MOVE */
    bool network_lines; /* trace every message too */
    pxi_world_carry *carry; /* NULL = as it is */
    uint32_t damage_ppm;    /* messages damaged on their way; needs carry */
    /* messages kept for a peer that stands still, more are lost; 0 = any number */
    uint32_t held_max;
    void *carry_context;
    pxi_world_sink *sink; /* NULL = no trace, and trace_hash is 0 */
    void *sink_context;
    pxi_world_on_progress *progress; /* NULL = nobody wants to know */
    void *progress_context;
} pxi_world_config;

/* Calm, on 4 peers of 2 slots without a job; the caller fills what it wants. */
pxi_world_config pxi_world_config_default (void);
/* The same with these peers and one job, which the caller keeps. */
pxi_world_config pxi_world_config_one_job (uint64_t seed, const pxi_world_peer *peers,
                                           uint32_t n_peers, const pxi_world_job *job);

/* Switch a feature of the core off. False: it has none of this name. */
bool pxi_world_without (pxi_core_config *core, const char *feature);

typedef struct pxi_world pxi_world;

typedef enum pxi_verdict {
    PXI_VERDICT_FINE,
    PXI_VERDICT_BROKEN, /* an invariant */
    PXI_VERDICT_STUCK,  /* not done in time after all faults stopped */
} pxi_verdict;

enum { PXI_WORLD_WHY_SIZE = 4096, PXI_WORLD_JOBS_REPORTED = 8 };

typedef struct pxi_world_report {
    pxi_verdict verdict;
    char why[PXI_WORLD_WHY_SIZE]; /* time, peer, invariant; or why each peer waits */
    uint64_t trace_hash;
    uint64_t now_ns, makespan_ns, work_ns, critical_ns;
    uint64_t n_tasks, n_tasks_run; /* of the serial run; executed, repeats included */
    /* where it is told: time that tasks took the first time they were done; and all other time of
     * tasks: again, cancelled, lost */
    uint64_t done_ns, wasted_ns;
    uint64_t reported_ns; /* slot time of the job that ended last, as its root's peer knew it */
    uint64_t slots_speed_permille;      /* sum over peers of slots x speed */
    uint32_t n_jobs_done, n_jobs_ended; /* ended: cancelled, or their root's peer crashed */
    uint32_t n_crashes;
    uint64_t n_events, n_messages[PXI_MESSAGE_LAST + 1], n_lost, n_duplicated, n_damaged;
    uint64_t
        n_control_packets; /* of messages about members and of handshakes, with those of the transport */
    /* a damaged message was taken for a whole one: nothing was checked from then on */
    bool corrupted;
    /* from submission to end, of the first ones; 0 = not over */
    uint64_t jobs_ns[PXI_WORLD_JOBS_REPORTED];
    uint64_t calm_took_ns; /* from the calm to the end of the last job */
    uint64_t patience_ns;  /* that was allowed for it */
    uint64_t memory_bytes; /* of all cores, now */
    uint64_t n_requests;   /* different ones of all jobs */
    /* of requests; lost: cancelled, failed, or gone with their peer before another one knew */
    uint64_t n_evaluations;
    uint64_t n_evaluations_lost;
    uint64_t n_repeated;   /* of requests that were being computed or known somewhere */
    pxi_verified verified; /* of all jobs, as the peers of their roots have heard */
    /* of large messages that travelled in parts, also of those that did not arrive */
    uint64_t moved_bytes;
    uint64_t files_ns; /* when the last large file arrived */
    uint32_t n_files_done;
    px_stats stats; /* sums over all peers and their former selves */
} pxi_world_report;

/* NULL: out of memory, or a tree is larger than nodes_max. */
pxi_world *pxi_world_new (const pxi_world_config *config);
void pxi_world_free (pxi_world **world_p);

/* False: something broke; pxi_world_read () says what. */
bool pxi_world_run_until (pxi_world *world, uint64_t ns);
bool pxi_world_run_jobs (pxi_world *world, uint64_t until_ns); /* or until every job is over */
bool pxi_world_jobs_over (const pxi_world *world);
/* From submission to end; 0 = not over. */
uint64_t pxi_world_job_ns (const pxi_world *world, uint32_t job);
void pxi_world_fault (pxi_world *world, const pxi_fault *fault); /* now */
/* Tell a job's peer now whether a worker is fetching the job's data, as PXI_EV_FETCHING. */
void pxi_world_fetching (pxi_world *world, uint32_t job, uint32_t worker, bool is_fetching);
/* Give the core of a peer, which is up, an event of its operator now. */
void pxi_world_operate (pxi_world *world, uint32_t peer, const pxi_event *event);
pxi_address pxi_world_address (const pxi_world *world, uint32_t peer);
void pxi_world_calm (pxi_world *world); /* now: heal everything */
/* To look at only; NULL = it is down. Its id is `peer` + 1. */
const pxi_core *pxi_world_core (const pxi_world *world, uint32_t peer);
/* An application at this peer, which is up, wants the outcome of a job with copies. */
void pxi_world_want_outcome (pxi_world *world, uint32_t peer, uint32_t job);
/* Return how many applications have heard the outcome of a job with copies, with those at the peers of its roots. */
uint32_t pxi_world_n_informed (const pxi_world *world, uint32_t job);
/* Return how often the root of a job with a start time has begun, at any peer. */
uint32_t pxi_world_n_begun (const pxi_world *world, uint32_t job);
/* Return how many tasks of a job compute now, on all peers. */
uint32_t pxi_world_n_running (const pxi_world *world, uint32_t job);
/* How long the jobs may take once all is calm. */
uint64_t pxi_world_patience_ns (const pxi_world *world);
/* After a pause for everything to lapse: nothing may be left. */
bool pxi_world_settle (pxi_world *world);
void pxi_world_read (const pxi_world *world, pxi_world_report *report);
/* Messages about work, of those about who is still at it, and about who is there. */
uint64_t pxi_world_n_work (const pxi_world_report *report);
uint64_t pxi_world_n_handshakes (const pxi_world_report *report);
uint64_t pxi_world_n_members (const pxi_world_report *report);

/* All of it. Returns when it is over, broken, or `stop` (may be NULL) was set. */
void pxi_world_play (pxi_world *world, const volatile int *stop, pxi_world_report *report);

#endif
