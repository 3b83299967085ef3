/* Peers, the processes that form a cluster. An application opens a peer in order to submit jobs (see job.h). All peers
 * are equal, so the application's peer also runs tasks for others. If there are no other peers, all tasks run in the
 * application. px_main () opens a peer for you; use this header to embed one in your own main ():
 *
 *     px_peer *peer;
 *     px_peer_options options = PX_PEER_OPTIONS_INIT;
 *     options.module = &px_module_v1;
 *     options.cluster = "";    // join the user's default cluster, if there is one
 *     PX_TRY (px_peer_open (&options, &peer, NULL));
 *     // submit jobs, and wait for them
 *     px_peer_close (&peer, 0); */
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
#define PX_NAME_SIZE_MAX 31 /* longest name of a peer, module or task, in bytes without NUL */
#define PX_USER_SIZE 33     /* size of a buffer for a user name, in bytes including the NUL */

typedef enum px_log_level {
    PX_LOG_ERROR = 0,
    PX_LOG_WARNING = 1,
    PX_LOG_NOTICE = 2,
    PX_LOG_INFO = 3,
    PX_LOG_DEBUG = 4
} px_log_level;

/** The type of a callback that receives the library's log. The library's threads call it with one line at a time.
 *  `scope` names the part of the library that wrote the line, such as "view". `text` has no final newline.
 *
 *  A slow callback delays neither the peer nor its tasks. Up to 1,024 lines are queued. Further lines are dropped, and
 *  a log line reports their number. px_peer_close () waits up to one second for the queue to drain, and then for any
 *  call that is still in progress. */
typedef void px_log_fn (void *context, px_log_level level, const char *scope, const char *text);

/* The programs whose tasks a peer runs for other peers. A peer fetches a missing program from the peer that sends the
 * task. With a key, it accepts programs from the whole cluster. Without one, it accepts them only from peers of the
 * same user on the same host. */
typedef enum px_programs {
    PX_PROGRAMS_LOADED = 0, /* only the modules that this peer has loaded */
    PX_PROGRAMS_ANY = 1,    /* also programs that other peers ship */
    PX_PROGRAMS_NONE = 2    /* none; this peer only submits jobs */
} px_programs;

typedef struct px_peer_options {
    size_t size;      /* size of this struct in bytes, set by PX_PEER_OPTIONS_INIT */
    const char *name; /* name of the peer; NULL = made from the host name and process id */
    /* Address to listen at. NULL = "tcp://127.0.0.1:*", a free port on the loopback interface. "" = do not listen, so
     * that other peers can neither join this peer nor contact it first. */
    const char *listen;
    /* NULL-terminated list of up to 4,096 addresses of peers to join. NULL = none. */
    const char *const *join;
    /* Number of tasks that run at once. 0 = the CPUs that the process's initial affinity and cgroup quota allow. */
    uint32_t slots;
    /* NULL-terminated list of shared objects to load, or, with `executor`, also of px_main () programs. NULL = none. */
    const char *const *modules;
    const px_module_def *module; /* the application's own module, &px_module_v1; NULL = none */
    /* Path of this installation's px_exec, which runs tasks in executor processes. NULL = run tasks in this process. */
    const char *executor;
    px_log_fn *log; /* callback for log lines; NULL = no log */
    void *log_context;
    px_log_level log_level;
    uint64_t detect_ns; /* nanoseconds until an unresponsive peer is declared dead; 0 = 2.5 s */
    uint64_t join_timeout_ns; /* nanoseconds that px_peer_open () waits to join; 0 = 3 s */
    /* Stack size of a task in bytes. Only the pages that a task touches use memory. 0 = 8 MiB, or less if a limit of
     * this process or its host requires it. */
    size_t stack_size;
    size_t input_size_max;  /* largest input, in bytes; 0 = 64 MiB, but any broadcast data */
    size_t result_size_max; /* largest result of a task, in bytes; 0 = 64 MiB */
    /* Load average, caused by other programs, above which the peer refuses new tasks. 0 = no limit. */
    double load_max;
    const char *busy_file; /* path of a file whose existence stops new tasks; NULL = none */
    uint64_t seed;         /* seed for random choices; 0 = a random seed */
    /* Default branch number of all branch points. PX_NUMBER_DEFAULT = start at 64, and raise the number while more
     * workers speed the branch up (see px_job_options.fixed_numbers). */
    int32_t branch_number;
    int speculation; /* 1 = also rerun stragglers (default); 0 = retry only lost subtasks */
    /* Path of the cluster's key file (see px_key_make ()). NULL = no key, so that traffic is not encrypted and this
     * peer cannot talk to peers that use a key. */
    const char *key;
    int tcp_only; /* 1 = use TCP even between peers on this host, which is slower */
    /* OpenCL devices for data-parallel tasks (see device.h). Either "all", or a list of parts of names and of the
     * indices that px_device prints, such as "0,geforce". NULL or "none" = no devices. */
    const char *devices;
    /* Path of this installation's px_device, which opens each device in a separate process. Required with `devices`. */
    const char *device_helper;
    /* 1 = keep trying unreachable entries of `join`, with growing pauses, and resolve their names again each time.
     * 0 = px_peer_open () fails if a name cannot be resolved or no entry answers. */
    int keep_joining;
    /* Public address of this peer, such as "203.0.113.5:7000", if other peers reach it through a forwarded port or a
     * container's published port. NULL = an address at which the peer listens. */
    const char *announce;
    /* Destination of what tasks print in executor processes. 1 = the submitter of their job (px_job_options.output).
     * 0 = this process's own output. */
    int return_output;
    /* Name of your program's option for stack_size, such as "--stack-kib". The message about a stack overflow mentions
     * it. NULL = "stack_size". */
    const char *stack_option;
    /* Resource limits for the jobs that this host works on. They require `executor`, and 0 = no limit. A job that
     * exceeds a limit is stopped on this host as if it had crashed, except that task_files only makes the open fail. */
    uint64_t job_memory;    /* memory of all processes of a job together, in bytes */
    uint32_t job_processes; /* number of simultaneous processes of a job, at most 4,000 */
    uint32_t task_files;    /* number of open files in an executor process, at least 32 */
    uint64_t task_ns;       /* time that a task may run without waiting, in nanoseconds */
    /* Privileges of tasks. Both options require `executor`. Tasks that run as a separate user can neither read the key
     * file nor signal this process. Confined tasks can signal only their job's processes, and cannot gain privileges,
     * for example through sudo. */
    const char *task_user; /* user that runs tasks (requires root); NULL = this process's user */
    int confine;           /* 1 = confine tasks */
    /* Cluster file (see px_cluster_make ()), which supplies `key`, `join` and `listen` where they are not set. The
     * value is a cluster name, a path that contains a '/', or "" for the default cluster if there is one. If no peer of
     * the cluster answers, this peer logs that and continues alone. NULL = none. */
    const char *cluster;
    /* Programs whose tasks this peer runs for other peers. PX_PROGRAMS_ANY requires `executor`. */
    px_programs programs;
    /* 1 = this peer is a guest: its slots run only its own jobs, not those of other peers */
    int guest;
    /* NULL-terminated list of files to ship with each module. Remote tasks locate them with px_task_file (), and shared
     * libraries among them are found automatically. NULL = none. */
    const char *const *with;
    /* NULL-terminated list of builds of the peer's only module for other CPU architectures. Each host uses the build
     * that matches it. NULL = none. */
    const char *const *also;
    /* NULL-terminated list of this host's attributes for px_job_options.need, such as "gpu=a100". NULL = none. */
    const char *const *attributes;
    /* Size of the in-memory cache of memoized results (see module.h), in bytes. 0 = no cache. */
    uint64_t results_size;
    const char *keep_results;   /* directory that stores them for later runs; NULL = none */
    uint64_t keep_results_size; /* size limit of that directory, in bytes; 0 = 1 GiB */
    /* Time for which the outcomes of replicated jobs (px_job_options.copies) are kept, in nanoseconds. 0 = one day. */
    uint64_t outcomes_ns;
    /* Directory for this peer's journal alone. With a journal, replicated jobs survive a power cut. NULL = none. */
    const char *journal;
    /* Name of a module that other peers may not ship to this peer. "command" is the module of peer-run -- COMMAND. */
    const char *refuse;
    /* Memory for resident results (see data.h), in bytes. Further results spill to disk. 0 = 1 GiB. Since 0.3 */
    uint64_t data_size;
    /* Name of a peer whose jobs this peer runs as a guest. Each peer can have one such guest. NULL = none. Since 0.4 */
    const char *guest_of;
    uint64_t keep_outcomes_size; /* disk quota for outcomes, in bytes; 0 = 4 GiB. Since 0.4 */
    /* Tuning profile for jobs without px_job_options.profile. The value is a file, a directory of profiles, or "" for
     * the directory that peer-tune writes to. A damaged profile is logged and skipped. NULL = none. Since 0.4 */
    const char *profile;
    /* Self-tuning. 1 = try other branch numbers in this run and update `profile`, which must be set. -1 = never.
     * 0 = follow the cluster file. Since 0.4 */
    int tune;
    /* NULL-terminated list of users' fair-share weights on this peer, such as "alice=2". The default is 1. Since 0.4 */
    const char *const *shares;
    /* Time in nanoseconds that a user waits for a fair share before another user's task is suspended. Requires
     * `executor`. 0 = 5 s, PX_FOREVER = never. Since 0.4 */
    uint64_t preempt_ns;
    /* Desktop mode, if not 0. Tasks run at idle priority and are suspended while somebody uses the host. After this
     * many nanoseconds, suspended tasks are handed back to their senders. Requires `executor`. Since 0.4 */
    uint64_t desktop_ns;
    /* Unix group whose accounts run tasks, one account for each user. It replaces `task_user`. Since 0.4 */
    const char *task_group;
    /* Transport of this peer's connections. NULL or "streams" = TLS or Unix sockets wherever the other peer accepts
     * them. "zeromq" = ZeroMQ over TCP for all messages, which is slower and implies `tcp_only`. Since 0.5 */
    const char *transport;
} px_peer_options;

#define PX_PEER_OPTIONS_INIT                                                                       \
    {                                                                                              \
        sizeof (px_peer_options), NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL,               \
            PX_LOG_NOTICE, 0, 0, 0, 0, 0, 0.0, NULL, 0, PX_NUMBER_DEFAULT, 1, NULL, 0, NULL, NULL, \
            0, NULL, 0, NULL, 0, 0, 0, 0, NULL, 0, NULL, PX_PROGRAMS_LOADED, 0, NULL, NULL, NULL,  \
            UINT64_C (64) << 20, NULL, 0, 0, NULL, NULL, 0, NULL, 0, NULL, 0, NULL, 0, 0, NULL,    \
            NULL                                                                                   \
    }

/** Open a peer, which starts listening and joins a cluster. The call returns when the peer is listening and, if there
 *  are addresses to join, one of them has answered. `why` receives an error message for the user, and may be NULL.
 *
 *  If `devices` is a list, the call first searches for those devices, which takes seconds with some drivers. With
 *  "all", the search runs in the background, and the log gives the reason if it finds no device.
 *  Ownership: The library copies the options. The caller must close *peer with px_peer_close ().
 *  Errors:    PX_ENOPEER if no address answered. PX_EVERSION if the peers there use another protocol version.
 *             PX_ETOOBIG if the files to ship with the module exceed 1 GiB. PX_ECONFIG if the key file is invalid.
 *             Also PX_EINVAL, PX_EADDRESS, PX_EINUSE, PX_ESELF, PX_EDUPLICATE, PX_ENOMODULE, PX_EABI, PX_ESYSTEM and
 *             PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
#define PX_WHY_SIZE 512
PX_API px_err px_peer_open (const px_peer_options *options, px_peer **peer, char why[PX_WHY_SIZE]);

/** Create the key file for a new cluster, readable only by its owner. Copy the file to every host, and set
 *  px_peer_options.key to its path. Peers without the key cannot join, and TCP traffic between peers is encrypted. The
 *  file is a ZeroMQ CURVE certificate with the public and the secret key, in the format of CZMQ's zcert. `why` receives
 *  an error message for the user, and may be NULL.
 *  Errors:    PX_ESYSTEM if the file exists or cannot be written, or if libzmq lacks CURVE. Also PX_EINVAL.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_key_make (const char *path, char why[PX_WHY_SIZE]);

/** Create the cluster file for a new cluster, readable only by its owner. The file contains a key and the address of
 *  the first peer. Copy it to the same path on every host, and select it with px_peer_options.cluster.
 *
 *  `cluster` is a name or path as in px_peer_options, or NULL for the default, ~/.config/peerexec/cluster.conf.
 *  `listen` is the address at which this host's peer will listen, or NULL for a free port on all interfaces. `path`
 *  receives the path of the file. `why` receives an error message for the user, and may be NULL.
 *  Errors:    PX_ESYSTEM if the file exists or cannot be written, or libzmq lacks CURVE. Also PX_EINVAL, PX_EADDRESS.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
#define PX_PATH_SIZE 4096
PX_API px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                               char why[PX_WHY_SIZE]);

/** Leave the cluster and close the peer. The peer cancels its own running jobs. It hands back the subtasks of other
 *  peers that have not started, and lets the running ones continue until the deadline. A task in this process cannot be
 *  killed, so the call waits for a task that does not check px_task_cancelled ().
 *
 *  A child of fork () cannot use its parent's peer. In the child, this call only closes the inherited listening
 *  sockets, and all other calls for the peer or its jobs fail with PX_ESTATE.
 *  Units:     `deadline_ns` is a time of px_now_ns (). With 0, the peer closes at once.
 *  Ownership: The call frees *peer and sets it to NULL. It does nothing if *peer is already NULL.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_API void px_peer_close (px_peer **peer, uint64_t deadline_ns);

/** Return the address at which other peers can join this peer, such as "tcp://127.0.0.1:40123". The function returns ""
 *  if the peer does not listen.
 *  Ownership: The peer owns the string.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_peer_address (const px_peer *peer);

/** Return the name of this peer.
 *  Ownership: The peer owns the string.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_peer_name (const px_peer *peer);

/** Look up a task, and write its full name, "module.task", to `name`. You may omit "module." from `task` if only one of
 *  the peer's modules has a task of that name. `why` receives an error message for the user, and may be NULL.
 *  Errors:    PX_ENOTASK if no module or several modules have the task. PX_EINVAL if `task` begins or ends with the
 *             dot. Also PX_ENOMODULE.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API px_err px_peer_task_name (const px_peer *peer, const char *task,
                                 char name[PX_TASK_NAME_SIZE], char why[PX_WHY_SIZE]);

/** Wait until this peer knows at least `n_peers` other peers.
 *  Units:     `deadline_ns` is a time of px_now_ns ().
 *  Errors:    PX_ETIMEOUT if the deadline passes first.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns);

/** Connect an open peer to the peer at `address`.
 *  Errors:    PX_EADDRESS if the address is not valid.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_join (px_peer *peer, const char *address);

/** Read the peer's counters (see stats.h). Set stats->size before the call.
 *  Errors:    PX_EINVAL if an argument is not valid.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_peer_stats (px_peer *peer, px_stats *stats);

/* The use of this peer's slots by one user or one job. */
typedef struct px_usage {
    size_t size;        /* size of this struct in bytes */
    const char *user;   /* name of the user; "" = the submitter's release sends no name */
    const char *job;    /* job id as in px_job_info; NULL = these are the user's totals */
    uint32_t running;   /* number of tasks that are running now */
    uint32_t suspended; /* number of tasks that are suspended now */
    uint64_t slot_ns;   /* a user's slot time since this peer was opened, in nanoseconds */
} px_usage;

/** The type of the callback of px_peer_usage (). `usage` is valid only during the call. */
typedef void px_usage_fn (void *context, const px_usage *usage);

/** Report who uses this peer's slots. The function calls `told` for each user who has had slot time on this peer,
 *  starting with the heaviest user. It then calls `told` for each job that is on this peer now.
 *  Errors:    PX_ESTATE if the peer is closed. Also PX_EINVAL and PX_ENOMEM.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.4 */
PX_API px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context);

/* The information that this peer has about another peer. */
typedef struct px_peer_other {
    uint64_t id, incarnation; /* the incarnation changes each time the peer restarts */
    char name[PX_NAME_SIZE_MAX + 1];
    uint32_t slots;
    int unresponsive; /* 1 = the peer has stopped responding, or is leaving */
    int same_host;    /* 1 = the peer's address belongs to this host */
    uint64_t rtt_ns;  /* smoothed round-trip time in nanoseconds; 0 = not measured yet */
    int devices;      /* 1 = the peer has OpenCL devices in addition to its slots */
    /* Speed of the peer's slots in percent of this peer's, measured on tasks that both have run. 0 = unknown, or the
     * run times vary too much. */
    uint32_t speed_percent;
    int foreign_guest; /* 1 = the peer is a guest that runs no jobs of this peer. Since 0.4 */
} px_peer_other;

/** List the known peers in structs of `other_size` bytes. Programs use px_peer_others (), which calls this function.
 *  Units:     `other_size` is the caller's sizeof (px_peer_other). The return value is as for px_peer_others ().
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max);

/** List the other peers that this peer knows now. In a cluster of up to 1,024 peers, it knows all of them.
 *  Units:     Returns the number of peers, or 0 if memory runs out. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_INLINE size_t px_peer_others (px_peer *peer, px_peer_other *others, size_t n_max)
{
    return px_peer_others_sized (peer, others, sizeof (px_peer_other), n_max);
}

/** Return the current time of the monotonic clock that all deadlines refer to.
 *  Units:     The time is in nanoseconds.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API uint64_t px_now_ns (void);

/** Return the deadline that lies `duration_ns` nanoseconds from now. For PX_FOREVER, it returns PX_FOREVER.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API uint64_t px_deadline_ns (uint64_t duration_ns);

#ifdef __cplusplus
}
#endif
#endif
