/* The options of px_peer_open (), which peer.h declares. Begin with PX_PEER_OPTIONS_INIT, and set the fields that you
 * need:
 *
 *     px_peer_options options = PX_PEER_OPTIONS_INIT;
 *     options.slots = 4; */
#ifndef PEEREXEC_PEER_OPTIONS_H
#define PEEREXEC_PEER_OPTIONS_H

#include <peerexec/branch.h>
#include <peerexec/module.h>

#ifdef __cplusplus
extern "C" {
#endif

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
    /* Nanoseconds until an unresponsive peer is declared dead. Of two peers, the longer time counts. 0 = that of the
     * cluster file, or 2.5 s. */
    uint64_t detect_ns;
    /* Nanoseconds that px_peer_open () waits to join. 0 = 3 s, or up to 30 s while an address accepts connections. */
    uint64_t join_timeout_ns;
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
    /* 1 = do not keep the costs of tasks from one run to the next, as a peer with `profile` does. Since 0.6 */
    uint64_t no_learning;
} px_peer_options;

#define PX_PEER_OPTIONS_INIT                                                                       \
    {                                                                                              \
        sizeof (px_peer_options), NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL,               \
            PX_LOG_NOTICE, 0, 0, 0, 0, 0, 0.0, NULL, 0, PX_NUMBER_DEFAULT, 1, NULL, 0, NULL, NULL, \
            0, NULL, 0, NULL, 0, 0, 0, 0, NULL, 0, NULL, PX_PROGRAMS_LOADED, 0, NULL, NULL, NULL,  \
            UINT64_C (64) << 20, NULL, 0, 0, NULL, NULL, 0, NULL, 0, NULL, 0, NULL, 0, 0, NULL,    \
            NULL, 0                                                                                \
    }

#ifdef __cplusplus
}
#endif

#endif
