/* Peers: processes with an agent. All peers are equal: an application that opens one can be asked for slots and works
 * for others. Without other peers, everything runs in the application. */
#ifndef PEEREXEC_PEER_H
#define PEEREXEC_PEER_H

#include <peerexec/branch.h>
#include <peerexec/module.h>
#include <peerexec/stats.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct px_peer px_peer;

#define PX_FOREVER UINT64_MAX
#define PX_NAME_SIZE_MAX 31 /* bytes, without the NUL, of the name of a peer, module or task */
#define PX_USER_SIZE 33     /* bytes, with the NUL, of the name of a user */

typedef enum px_log_level {
    PX_LOG_ERROR = 0,
    PX_LOG_WARNING = 1,
    PX_LOG_NOTICE = 2,
    PX_LOG_INFO = 3,
    PX_LOG_DEBUG = 4
} px_log_level;

/** Receives the library's log lines, one at a time, from threads of the library.
 *  `scope` is the part of the library that writes, e.g. "view"; `text` has no newline at its end.
 *  A slow function delays neither the peer nor tasks: up to 1,024 lines are queued, and further lines are dropped and
 *  counted in a line of their own. px_peer_close () waits up to a second for queued lines, and then for a call in
 *  progress. */
typedef void px_log_fn (void *context, px_log_level level, const char *scope, const char *text);

/* Programs whose tasks a peer runs for others. A program that it has not got comes from the peer that asks, over the
 * network: with `key` from any peer of the cluster, without one only from peers of the same user on the same host. */
typedef enum px_programs {
    PX_PROGRAMS_LOADED = 0, /* its own modules */
    PX_PROGRAMS_ANY = 1,    /* those that others bring, too */
    PX_PROGRAMS_NONE = 2    /* none: this peer only submits jobs */
} px_programs;

typedef struct px_peer_options {
    size_t size;      /* of this struct: PX_PEER_OPTIONS_INIT sets it */
    const char *name; /* NULL = composed of host name and process id */
    /* address; NULL = "tcp://127.0.0.1:*", on a free port. "" = do not listen: other peers cannot
     * join this one or ask it first */
    const char *listen;
    const char *const *join; /* up to 4,096 addresses of peers, NULL-ended; NULL = none */
    /* tasks that run at once; 0 = processors that this process may use, by its affinity and its cgroup's quota */
    uint32_t slots;
    /* shared objects to load and, with `executor`, programs of px_main (), NULL-ended; NULL = none */
    const char *const *modules;
    const px_module_def *module; /* the application's own, &px_module_v1; NULL = none */
    /* program that runs tasks in processes of their own: px_exec of this installation. NULL = in this process */
    const char *executor;
    px_log_fn *log; /* NULL = silent */
    void *log_context;
    px_log_level log_level;
    uint64_t detect_ns;       /* silence after which a peer is taken for lost; 0 = 2.5 s */
    uint64_t join_timeout_ns; /* longest wait of px_peer_open () for a first answer; 0 = 3 s */
    /* bytes of a task's stack, of which it costs what it touches; 0 = 8 MiB, or less if a limit on
     * this process or its host demands it */
    size_t stack_size;
    size_t input_size_max;  /* bytes; 0 = 64 MiB */
    size_t result_size_max; /* bytes; 0 = 64 MiB */
    /* refuse new tasks while other programs keep the load average above this; 0 = never */
    double load_max;
    const char *busy_file; /* refuse new tasks while this file exists; NULL = none */
    uint64_t seed;         /* of random choices; 0 = from the system */
    /* default for every branch point; PX_NUMBER_DEFAULT = 64, rising while more workers pay (see
     * px_job_options.fixed_numbers) */
    int32_t branch_number;
    int speculation; /* 1 = repeat late subtasks too (default); 0 = only lost ones */
    /* key file of the cluster, see px_key_make (); NULL = no key: traffic is not encrypted, and
     * this peer cannot talk to peers that use one */
    const char *key;
    int tcp_only; /* 1 = use TCP even between peers of this host, which is slower */
    /* OpenCL devices for data-parallel tasks (device.h): "all", or a list such as "0,geforce" of
     * indices, as px_device lists them, and parts of names; NULL or "none" = none */
    const char *devices;
    /* program that opens each device in a process of its own: px_device of this installation.
     * Required if `devices` names any */
    const char *device_helper;
    /* 1 = entries of `join` may be unreachable: this peer keeps trying them, with growing pauses,
     * and resolves names anew each time. 0 = px_peer_open () fails if a name cannot be resolved or
     * no entry answers */
    int keep_joining;
    /* address at which others reach this peer, e.g. "203.0.113.5:7000", if it is not one at which
     * the peer listens: a published port of a container, a forwarded port. NULL = an address at
     * which it listens */
    const char *announce;
    /* 1 = what tasks print in processes of their own goes to the submitter of their job
     * (px_job_options.output). 0 = it goes where this process prints */
    int return_output;
    /* how users of your program set stack_size, e.g. "--stack-kib": named when a task overflows its
     * stack; NULL = "stack_size" */
    const char *stack_option;
    /* Limits for the jobs that this host works for; 0 = none. They need `executor`. A job that breaks one of them ends
     * here, as if it had crashed; opening more than task_files fails in the task instead. */
    uint64_t job_memory;    /* bytes, in all processes of a job */
    uint32_t job_processes; /* of a job at once, at most 4,000 */
    uint32_t task_files;    /* open in a process that runs tasks, at least 32 */
    uint64_t task_ns;       /* for a task to run without a pause */
    /* Rights of tasks. Both need `executor`. Tasks of a user of their own can neither read the key file nor signal this
     * process. Confined tasks can signal only processes of their job, and get no further rights (by sudo, say). */
    const char *task_user; /* name; needs the rights of root. NULL = the user of this process */
    int confine;           /* 1 = confine tasks */
    /* cluster file (see px_cluster_make ()) for what `key`, `join` and `listen` leave open: a name, a path with a '/',
     * or "" = the usual one, if any. NULL = none. If none of its peers answers, this one logs that and goes on alone */
    const char *cluster;
    /* whose tasks run here for other peers. PX_PROGRAMS_ANY needs `executor` */
    px_programs programs;
    /* 1 = this peer is there for jobs of its own: its slots run no jobs of other peers */
    int guest;
    /* paths of files that travel with each module to other hosts, where tasks open them by
     * px_task_file () and libraries among them are found; ends with NULL. NULL = none */
    const char *const *with;
    /* paths of further builds of the one module, each for another kind of processor: every host
     * takes the build that fits; ends with NULL. NULL = none */
    const char *const *also;
    /* what the owner says of this host, for jobs with a need (job.h): "gpu=a100", NULL-ended; NULL = nothing */
    const char *const *attributes;
    /* bytes of results of shared tasks (module.h) that are kept in memory; 0 = none */
    uint64_t results_size;
    const char *keep_results;   /* directory that keeps them for later runs; NULL = none */
    uint64_t keep_results_size; /* bytes there; 0 = 1 GiB */
    /* time for which outcomes of jobs with copies (job.h) are kept; 0 = a day */
    uint64_t outcomes_ns;
    /* directory of its own: jobs with copies (job.h) go on after a power cut; NULL = none */
    const char *journal;
    /* module that other peers may not bring: "command" is that of peer-run -- COMMAND */
    const char *refuse;
    /* bytes of results that stay (data.h) in memory; further ones go to disk. 0 = 1 GiB. Since 0.3 */
    uint64_t data_size;
    /* name of a peer: this peer is a guest that runs its jobs (one such guest per peer); NULL = none. Since 0.4 */
    const char *guest_of;
    uint64_t keep_outcomes_size; /* disk quota of outcomes, in bytes; 0 = 4 GiB. Since 0.4 */
    /* tuning profile for all jobs without px_job_options.profile: a file, a directory of profiles, or "" = the user's
     * directory, where peer-tune writes. A damaged profile is logged and skipped. NULL = none. Since 0.4 */
    const char *profile;
    /* 1 = self-tuning: this run tries other branch numbers, and updates `profile`, which must be set. -1 = never;
     * 0 = as the cluster file says. Since 0.4 */
    int tune;
    /* weights of users in the fair share of this peer's slots, as "alice=2", NULL-ended; others have 1. Since 0.4 */
    const char *const *shares;
    /* time for which a user waits for a fair share before a task of another user is suspended; 0 = 5 s, PX_FOREVER =
     * never. Needs `executor`. Since 0.4 */
    uint64_t preempt_ns;
    /* not 0 = desktop mode: tasks run at idle priority, and are suspended while somebody uses the host. After this time
     * they are handed back. Needs `executor`. Since 0.4 */
    uint64_t desktop_ns;
    /* group of Unix accounts: the tasks of each user run under one of them, in place of `task_user`. Since 0.4 */
    const char *task_group;
} px_peer_options;

#define PX_PEER_OPTIONS_INIT                                                                       \
    {                                                                                              \
        sizeof (px_peer_options), NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL,               \
            PX_LOG_NOTICE, 0, 0, 0, 0, 0, 0.0, NULL, 0, PX_NUMBER_DEFAULT, 1, NULL, 0, NULL, NULL, \
            0, NULL, 0, NULL, 0, 0, 0, 0, NULL, 0, NULL, PX_PROGRAMS_LOADED, 0, NULL, NULL, NULL,  \
            UINT64_C (64) << 20, NULL, 0, 0, NULL, NULL, 0, NULL, 0, NULL, 0, NULL, 0, 0, NULL     \
    }

/** Open a peer: start its agent, listen, and join a cluster.
 *  Returns when the peer listens and, if there are addresses to join, one of them has answered.
 *  A list of `devices` is searched for first, which takes seconds with some drivers. "all" devices are searched for
 *  while the peer works; if there are none, the log says why.
 *  `why` (may be NULL) receives a sentence that explains an error to the user.
 *  Ownership: options are copied; *peer is the caller's until px_peer_close ()
 *  Errors:    PX_EINVAL, PX_EADDRESS, PX_EINUSE, PX_ESELF, PX_ENOPEER (none of the addresses answered),
 *             PX_EVERSION (they speak another version), PX_EDUPLICATE, PX_ENOMODULE, PX_EABI,
 *             PX_ETOOBIG (the files that travel with the module have more than 1 GiB),
 *             PX_ECONFIG (the key file), PX_ESYSTEM, PX_ENOMEM
 *  Threads:   any
 *  Since:     0.1 */
#define PX_WHY_SIZE 512
PX_API px_err px_peer_open (const px_peer_options *options, px_peer **peer, char why[PX_WHY_SIZE]);

/** Create the key file of a new cluster, which only its owner can read. Copy it to every host and name it in
 *  px_peer_options.key. Peers without the key cannot join, and TCP between peers is encrypted (CURVE).
 *  The file is a ZeroMQ CURVE certificate with both halves, in the format of CZMQ's zcert.
 *  `why` (may be NULL) receives a sentence that explains an error to the user.
 *  Errors:    PX_EINVAL, PX_ESYSTEM (the file exists or cannot be written, or libzmq has no CURVE)
 *  Threads:   any
 *  Since:     0.1 */
PX_API px_err px_key_make (const char *path, char why[PX_WHY_SIZE]);

/** Create the file of a new cluster, which only its owner can read: a key, and where the cluster's first peer can be
 *  reached. Copy it to each host of the cluster, to the same place. A peer uses it with px_peer_options.cluster.
 *  `cluster` as in px_peer_options; NULL = the usual one, ~/.config/peerexec/cluster.conf.
 *  `listen` is the address at which the peer of this host will listen; NULL = a free port at all addresses.
 *  `path` receives the file's path. `why` (may be NULL) receives a sentence that explains an error to the user.
 *  Errors:    PX_EINVAL, PX_EADDRESS, PX_ESYSTEM (the file exists or cannot be written, or libzmq has no CURVE)
 *  Threads:   any
 *  Since:     0.2 */
#define PX_PATH_SIZE 4096
PX_API px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                               char why[PX_WHY_SIZE]);

/** Leave the cluster and close the peer. Subtasks of other peers that have not started are handed back; the others may
 *  finish until the deadline. Jobs of this peer that still run are cancelled. Waits for a task in this process that
 *  does not check whether it is cancelled, because nothing can end it.
 *  A child of fork () has no part in the peer of its parent. There this call only closes the child's copies of the
 *  sockets at which the peer listens, and all other calls for the peer or its jobs fail with PX_ESTATE.
 *  Units:     deadline_ns absolute, px_now_ns (); 0 = at once
 *  Ownership: *peer is taken and nulled; NULL is fine
 *  Threads:   any but a task's
 *  Since:     0.1 */
PX_API void px_peer_close (px_peer **peer, uint64_t deadline_ns);

/** Return the address at which others can join this peer, e.g. "tcp://127.0.0.1:40123"; "" if it does not listen.
 *  Ownership: the text is the peer's
 *  Threads:   any
 *  Since:     0.1 */
PX_API const char *px_peer_address (const px_peer *peer);

/** Return the name of this peer.
 *  Ownership: the text is the peer's
 *  Threads:   any
 *  Since:     0.1 */
PX_API const char *px_peer_name (const px_peer *peer);

/** Write the full name of a task, "module.task". `task` may lack "module." if only one module of this peer has such a
 *  task. `why` (may be NULL) receives a sentence that explains an error to the user.
 *  Errors:    PX_ENOMODULE, PX_ENOTASK (no module has it, or several have), PX_EINVAL (a name that begins or ends
 *             with the dot)
 *  Threads:   any
 *  Since:     0.2 */
PX_API px_err px_peer_task_name (const px_peer *peer, const char *task,
                                 char name[PX_TASK_NAME_SIZE], char why[PX_WHY_SIZE]);

/** Wait until this peer knows at least `n_peers` others.
 *  Units:     deadline_ns absolute, px_now_ns ()
 *  Errors:    PX_ETIMEOUT
 *  Threads:   any
 *  Since:     0.1 */
PX_API px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns);

/** Join further peers by address.
 *  Errors:    PX_EADDRESS
 *  Threads:   any
 *  Since:     0.1 */
PX_API px_err px_peer_join (px_peer *peer, const char *address);

/** Read the counters.
 *  Errors:    PX_EINVAL
 *  Threads:   any
 *  Since:     0.1 */
PX_API px_err px_peer_stats (px_peer *peer, px_stats *stats);

/* The use of this peer's slots by a user, or by one job. */
typedef struct px_usage {
    size_t size;        /* of this struct */
    const char *user;   /* "" = the submitter's release names none */
    const char *job;    /* id, as in px_job_info; NULL = the sums of the user */
    uint32_t running;   /* tasks that execute now */
    uint32_t suspended; /* tasks that stand still */
    uint64_t slot_ns;   /* of a user: slot time since this peer was opened */
} px_usage;

/** Receives one user or job. The struct lives for the call. */
typedef void px_usage_fn (void *context, const px_usage *usage);

/** Call `told` for each user who has had slot time here, the heaviest first, and then for each job that is here now.
 *  Errors:    PX_EINVAL, PX_ENOMEM, PX_ESTATE (peer is closed)
 *  Threads:   any but a task's
 *  Since:     0.4 */
PX_API px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context);

/* Another peer, as far as this one knows it. */
typedef struct px_peer_other {
    uint64_t id, incarnation; /* incarnation: changes with each start of the same peer */
    char name[PX_NAME_SIZE_MAX + 1];
    uint32_t slots;
    int unresponsive; /* 1 = silent past the limit, or leaving */
    int same_host;    /* 1 = its address belongs to this host */
    uint64_t rtt_ns;  /* smoothed round-trip time; 0 = not measured yet */
    int devices;      /* 1 = it has OpenCL devices besides its slots */
    /* speed of its slots, from tasks that ran here and there: 100 = as fast as ours; 0 = not known,
     * or run times vary too widely */
    uint32_t speed_percent;
    int foreign_guest; /* 1 = it is a guest, and runs no jobs of this peer. Since 0.4 */
} px_peer_other;

/** Fill up to `n_max` structs of `other_size` bytes each. Use px_peer_others (), which calls this with the right size.
 *  Units:     other_size = sizeof (px_peer_other), as the caller was compiled; returns what px_peer_others () does
 *  Threads:   any but a task's
 *  Since:     0.2 */
PX_API size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max);

/** List the peers that this one knows now (all, in a cluster of up to 1,024): fills up to `n_max`.
 *  Units:     returns the number of peers, which may exceed n_max; 0 also if out of memory
 *  Threads:   any but a task's
 *  Since:     0.1 */
PX_INLINE size_t px_peer_others (px_peer *peer, px_peer_other *others, size_t n_max)
{
    return px_peer_others_sized (peer, others, sizeof (px_peer_other), n_max);
}

/** Return the present time of the monotonic clock that all deadlines use.
 *  Units:     nanoseconds
 *  Threads:   any
 *  Since:     0.1 */
PX_API uint64_t px_now_ns (void);

/** Return the deadline that is `duration_ns` from now. PX_FOREVER stays PX_FOREVER.
 *  Threads:   any
 *  Since:     0.1 */
PX_API uint64_t px_deadline_ns (uint64_t duration_ns);

#ifdef __cplusplus
}
#endif
#endif
