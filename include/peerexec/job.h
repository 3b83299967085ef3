/* Jobs, through which an application runs tasks. A job is one run of a root task and all its subtasks. The application
 * submits the job to its own peer (see peer.h), and can then wait for it, monitor it or cancel it. To submit and wait
 * in one call:
 *
 *     double x = 3, y;
 *     PX_TRY (px_job_run (peer, "demo.square", &x, sizeof x, &y, sizeof y, NULL)); */
#ifndef PEEREXEC_JOB_H
#define PEEREXEC_JOB_H

#include <peerexec/main.h>
#include <peerexec/peer.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct px_job px_job;

typedef struct px_point_number {
    const char *point; /* name of a branch point, such as "uts.children" */
    int32_t number;
} px_point_number;

/* A piece of text that a task of the job has printed. */
typedef struct px_output {
    size_t size;      /* size of this struct in bytes */
    const char *peer; /* name of the peer on which the text was printed */
    /* Name of the task, as "module.task". "" = unknown, for example if a child process of a task printed the text. */
    const char *task;
    int stream; /* 1 = standard output, 2 = standard error */
    /* The printed bytes, without a final NUL. The text consists of whole lines, unless a line exceeds 4,096 bytes. */
    const char *text;
    size_t text_size;
    /* Number of bytes before this text that were dropped for lack of buffer space, from this or any other peer. */
    uint64_t left_out;
} px_output;

/** The type of a callback that receives the output of a job's tasks from executor processes on all peers.
 *  px_job_wait () calls it with one piece of text at a time. The callback must not wait for the job. */
typedef void px_output_fn (void *context, const px_output *output);

#define PX_JOB_NAME_SIZE 56 /* size of the longest name of a job, in bytes including the NUL */

typedef struct px_job_options {
    size_t size; /* size of this struct in bytes, set by PX_JOB_OPTIONS_INIT */
    /* Branch numbers for branch points, and values for the names of px_tunable (). NULL = none. */
    const px_point_number *numbers;
    size_t n_numbers;
    /* Time limit in nanoseconds, after which the job is cancelled with PX_ETIMEOUT. 0 = none. */
    uint64_t timeout_ns;
    int trace; /* 1 = record a trace of all attempts, for px_job_trace () */
    /* Tuning profile from peer-tune, or a directory from which the best profile for this program and cluster is chosen.
     * `numbers` overrides it. The log reports what was ignored or has changed. NULL = none. */
    const char *profile;
    /* 1 = keep the branch numbers as they are set. 0 = lower a branch number when workers are lost, and raise it again
     * later. A default branch number may then also rise above its initial value. */
    int fixed_numbers;
    /* Buffer of PX_WHY_SIZE bytes for an error message if px_job_submit () fails. NULL = none. */
    char *why;
    /* Callback for the output of tasks. NULL = use this peer's log, or standard error in a program of px_main (). */
    px_output_fn *output;
    void *output_context;
    /* Largest number of bytes that `output` receives. Further output is only counted. 0 = 64 MiB. */
    uint64_t output_size_max;
    /* Number of other peers that must be able to run the program. The job fails with PX_ENOBODY as soon as it is clear
     * that there are fewer, so call px_peer_wait () before you submit. 0 = no minimum. */
    uint32_t want;
    /* Constraints, all of which a host must match to run subtasks at any depth, such as "memory>=4G gpu=a100" (see
     * docs/guides/hosts.md). If no reachable host matches, the job fails with PX_ENOBODY. The root task runs on this
     * peer regardless. NULL = any host. */
    const char *need;
    /* 1 = recompute and replace the memoized results that earlier jobs have left */
    int compute_again;
    /* Fraction (0 to 1) of the remote subtasks that are run again in an idle slot of another peer, to find impure tasks
     * (see verify.h). The job waits for these runs, but ends after at most twice its own time. 0 = none. */
    double verify;
    /* Number of replicas on other peers for failover, at most 8 (see attach.h). If this peer is lost, one of them
     * restarts the root task and reuses the results of its finished subtasks. 0 = the job ends with this peer. */
    uint32_t copies;
    /* Start time, as Unix time (UTC) in nanoseconds by the clock of the host that runs the job. `timeout_ns` counts
     * from then, but `want` and `need` are checked at once. 0 or a time in the past = start at once. */
    uint64_t start_ns;
    /* 1 = the root task exchanges messages with the application (see talk.h) */
    int talks;
    /* Time in nanoseconds within which you will call px_job_detach () and px_peer_close (). Requires `copies`. The root
     * task then starts on the peer that takes the job over, or on this peer if it is still open after that time.
     * 0 = the root task starts on this peer at once. */
    uint64_t leave_ns;
    /* Pointer that is passed with each question from the job's tasks (see ask.h). NULL = tasks cannot ask. */
    void *question_context;
    /* Priority from -1000 to 1000. Among one user's jobs, those with the highest priority get free slots first. Other
     * users are not affected. Since 0.4 */
    int32_t priority;
    /* Interval in nanoseconds (whole seconds only) at which the job repeats from `start_ns` until it is cancelled.
     * Requires `copies`. Intervals of whole days follow this process's local time (see docs/guides/long-jobs.md).
     * px_job_submit () returns the handle of the first occurrence. 0 = run once. Since 0.4 */
    uint64_t every_ns;
    /* Name under which monitors list the job, which everybody can read. Longer names than PX_JOB_NAME_SIZE allows are
     * truncated. NULL = the name of the program of px_main (), or else of the root task. Since 0.5 */
    const char *name;
    /* Number of subtasks that the job will have, or of the units that it reports (report.h). 0 = unknown. Since 0.5 */
    uint64_t total;
    /* Another job of this peer whose reports include this job's work. Monitors list only that job. Since 0.5 */
    px_job *part_of;
} px_job_options;

#define PX_JOB_OPTIONS_INIT                                                                        \
    {                                                                                              \
        sizeof (px_job_options), NULL, 0, 0, 0, NULL, 0, NULL, NULL, NULL, 0, 0, NULL, 0, 0, 0, 0, \
            0, 0, NULL, 0, 0, NULL, 0, NULL                                                        \
    }

/** Submit a job, and store its handle in *job. `task` is the full name of the root task, "module.task". The call does
 *  not block, except to read a tuning profile. If it fails, the log and px_job_options.why give the reason.
 *  Ownership: The library copies the input and the options. The caller must free *job with px_job_free ().
 *  Errors:    PX_ESTATE if the peer is closing. PX_ECONFIG or PX_ESYSTEM if the profile cannot be used.
 *             Also PX_ENOMODULE, PX_ENOTASK, PX_ETOOBIG, PX_EFULL and PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_job_submit (px_peer *peer, const char *task, const void *input, size_t input_size,
                             const px_job_options *options, px_job **job);

/** Wait for a job to end, and get its outcome. PX_OK means only that the job has ended, so check outcome->code too.
 *  While it waits, the call passes task output to px_job_options.output. Up to 64 MiB of output are buffered for it.
 *  Units:     `deadline_ns` is a time of px_now_ns (). With 0 the call only polls, and PX_FOREVER means no limit.
 *  Ownership: The job owns the outcome, which is valid until px_job_free ().
 *  Errors:    PX_ETIMEOUT if the job has not ended by the deadline.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_API px_err px_job_wait (px_job *job, uint64_t deadline_ns, px_outcome *outcome);

/** Get a file descriptor with which an event loop (poll (), epoll, libuv, GLib, Qt) can watch a job. The descriptor is
 *  readable when px_job_wait () has an outcome or task output, when px_job_hear () has a message, or when
 *  px_job_tell () has room for a message that it refused. Call these functions with deadline 0. After the job has
 *  ended, the descriptor stays readable.
 *  Ownership: The job owns the descriptor until px_job_free (). Do not read from it or close it.
 *  Errors:    PX_ESYSTEM, with the reason in errno.
 *  Threads:   Call it from any thread.
 *  Since:     0.3 */
PX_API px_err px_job_fd (px_job *job, int *fd);

/** Submit a job, wait for it, and copy its result to `result`. The result must have exactly `result_size` bytes. If
 *  anything fails, the log and px_job_options.why give the reason, including the chain of failures.
 *  Ownership: The library copies the input and the options. The caller's buffer `result` is undefined after an error.
 *  Errors:    PX_EMALFORMED for a result of the wrong size. Also a failed job's code, and errors of px_job_submit ().
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.2 */
PX_API px_err px_job_run (px_peer *peer, const char *task, const void *input, size_t input_size,
                          void *result, size_t result_size, const px_job_options *options);

/** Cancel a job on every peer that works for it. The job's outcome becomes PX_ECANCELLED.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API void px_job_cancel (px_job *job);

/* The progress of a job, as far as this peer knows it. Subtasks that were created on other peers are counted only when
 * their results arrive, as both known and done. Neither count ever decreases. */
typedef struct px_job_progress {
    size_t size; /* size of this struct in bytes, set by the caller */
    /* Subtasks created so far, on this peer or by finished subtasks. px_map () and px_for () add their total first. */
    uint64_t subtasks_known;
    uint64_t subtasks_done;
    uint64_t attempts_away; /* subtasks that this peer has sent out and is waiting for now */
    uint64_t peers_working; /* peers that hold at least one of those subtasks now */
    uint64_t redone;        /* attempts that were repeated, for any reason */
    /* Other peers that were reachable when the job ended. 0 before that, or if it needed none
     * (px_job_bystanders ()). */
    uint64_t peers_there;
    /* Slot time summed over all peers, in nanoseconds. 0 until the job has ended. Since 0.4 */
    uint64_t work_ns;       /* time of the subtasks whose results were used */
    uint64_t scheduling_ns; /* time that remote slots waited for scheduling and transfers */
    uint64_t
        duplicate_ns; /* time that no used result contains: lost, cancelled or beaten attempts */
} px_job_progress;

/** Read the current progress of a job. Set progress->size before the call.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API px_err px_job_progress_read (px_job *job, px_job_progress *progress);

/* The contribution of one peer to a job. Only subtasks whose results were used are counted. */
typedef struct px_job_share {
    uint64_t peer_id;
    char peer_name[PX_NAME_SIZE_MAX + 1];
    uint64_t subtasks; /* number of subtasks that the peer ran */
    uint64_t work_ns;  /* slot time of those subtasks, in nanoseconds */
} px_job_share;

/** List the peers that worked for a finished job, starting with the one that did the most work.
 *  Units:     Returns the number of peers, or 0 until the job has ended. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API size_t px_job_shares (px_job *job, px_job_share *shares, size_t n_max);

/* The reason why a job did not use a known peer. The interface calls an unused peer a bystander. */
typedef enum px_bystander_cause {
    PX_BYSTANDER_UNABLE = 1,  /* the peer cannot run the program; `why` has the details */
    PX_BYSTANDER_REFUSES = 2, /* the peer is configured not to accept shipped programs */
    PX_BYSTANDER_RELEASE = 3, /* never reported */
    /* There is no cluster key, so the peer accepts programs only from its own user and host. */
    PX_BYSTANDER_NO_KEY = 4,
    PX_BYSTANDER_TOO_LARGE = 5, /* inputs or results exceed the peer's size limit */
    PX_BYSTANDER_BUSY = 6,      /* the peer was busy whenever it was probed */
    PX_BYSTANDER_LATE = 7,      /* the peer was still fetching the program */
    PX_BYSTANDER_SILENT = 8,    /* the peer did not respond */
    /* The peer is known only through gossip so far. Without a key, that is not enough to trust it. */
    PX_BYSTANDER_UNMET = 9,
    /* The peer's host does not match px_job_options.need. `why` says what the host has instead. */
    PX_BYSTANDER_UNFIT = 10,
    /* The host speaks another protocol version, older or newer. `why` names both hosts and their releases. Up to
     * release 0.7.0, such a host has the id 0, and its address as its name. */
    PX_BYSTANDER_OLDER = 11
} px_bystander_cause;

#define PX_BYSTANDER_WHY_SIZE 200

typedef struct px_bystander {
    uint64_t peer_id;
    char peer_name[PX_NAME_SIZE_MAX + 1];
    px_bystander_cause cause;
    char why[PX_BYSTANDER_WHY_SIZE]; /* message from the peer's executor; "" = none */
} px_bystander;

/** List the known peers that a finished job did not use, each with the reason. If the job needed no other peers,
 *  because its subtasks waited less than 0.1 s in total for a free slot, only hosts of another version are listed.
 *  Units:     Returns the number of such peers, or 0 until the job has ended. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API size_t px_job_bystanders (px_job *job, px_bystander *bystanders, size_t n_max);

/** Summarise the result of px_job_bystanders () in one line of text. The line counts the unused peers by reason, such
 *  as a missing library or being busy.
 *  Units:     Returns the full length of the line, even if it was truncated, or 0 if there is nothing to report.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API size_t px_job_bystanders_print (px_job *job, char *text, size_t size);

/* How a call of a memoized task got its result. The first three values are cache hits, and the others are misses. */
typedef enum px_answer {
    PX_ANSWER_MEMORY = 1, /* this peer had the result in memory, or was already computing it */
    PX_ANSWER_DISK = 2,   /* the result was on disk (px_peer_options.keep_results) */
    PX_ANSWER_PEER = 3,   /* another peer had the result */
    /* the task had never been requested on this peer before */
    PX_ANSWER_FIRST = 4,
    /* The program file, a file that is shipped with it, or the task's version has changed since the last run. */
    PX_ANSWER_PROGRAM = 5,
    PX_ANSWER_SHARED = 6, /* the branch's broadcast data has changed since the last run */
    PX_ANSWER_INPUT = 7,  /* the input is new */
    PX_ANSWER_ROOM = 8,   /* the result had been evicted for lack of space */
    PX_ANSWER_QUICK = 9,  /* the task is too quick for its results to be stored on disk */
    /* The task's results depend on their job, because it calls px_tunable () or px_best (). */
    PX_ANSWER_BOUND = 10,
    PX_ANSWER_AGAIN = 11, /* px_job_options.compute_again was set */
    PX_ANSWERS_MAX = 16
} px_answer;

typedef struct px_job_request {
    char task[PX_TASK_NAME_SIZE];
    uint64_t n[PX_ANSWERS_MAX]; /* number of subtasks for each value of px_answer */
} px_job_request;

/** List the memoized tasks of a finished job, with their cache hits and misses on all peers.
 *  Units:     Returns the number of such tasks, or 0 until the job has ended. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API size_t px_job_requests (px_job *job, px_job_request *requests, size_t n_max);

/* The longest name of a branch point that can be given a branch number, in bytes without the NUL. */
#define PX_POINT_SIZE_MAX 63

/* Statistics of a branch point that offered subtasks to other peers. Branch numbers affect only such points. */
typedef struct px_job_point {
    char point[PX_POINT_SIZE_MAX + 1];
    int32_t number;     /* initial branch number; the largest one if peers differ */
    int fixed;          /* 1 = the program fixed the number, so settings cannot change it */
    uint64_t branches;  /* number of branches that offered subtasks */
    uint64_t offered;   /* number of offers; a subtask counts each time it is offered */
    uint64_t elsewhere; /* number of subtasks whose outcome came from another peer */
    /* Lowest, highest and most recent branch number that was in effect on any peer. */
    int32_t least, most, last;
    int tunable; /* 1 = the entry is a name of px_tunable (), not a branch point */
} px_job_point;

/** List the branch points of a finished job that offered subtasks to other peers, with the most offers first.
 *  Units:     Returns the number of such points, or 0 until the job has ended. At most `n_max` of them are stored.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API size_t px_job_points (px_job *job, px_job_point *points, size_t n_max);

/** Write a timeline of the job to the file `path`, as Chrome trace events (JSON) for Perfetto. Each peer appears as a
 *  process, with lanes for the attempts that it ran and those that it sent. An arrow leads from each sending to its
 *  run. The call waits up to two seconds for the records of attempts that have just been cancelled. Workers send their
 *  records with their results, so the records of a lost peer are missing. At most 65,536 records are kept. The file
 *  states how many were omitted, and for how many attempts only the sender's or the worker's record is known. The
 *  clocks of the hosts are aligned through their messages, to within half the shortest round trip.
 *  Errors:    PX_ESTATE if px_job_options.trace was not set. PX_ESYSTEM, with the reason in errno. Also PX_ENOMEM.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_API px_err px_job_trace (px_job *job, const char *path);

/** Free a job. If the job is still running, it is cancelled first.
 *  Ownership: The call frees *job and sets it to NULL. It does nothing if *job is already NULL.
 *  Threads:   Call it from any thread, but not from a task.
 *  Since:     0.1 */
PX_API void px_job_free (px_job **job);

#ifdef __cplusplus
}
#endif
#endif
