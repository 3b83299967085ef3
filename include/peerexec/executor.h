/* The interface from which the executor program px_exec is built. An executor is a child process in which a peer runs
 * tasks, so that a crash does not take the peer down. Applications do not need this header. They set
 * px_peer_options.executor to the path of px_exec, and the peer starts it for the modules that it loads.
 *
 * In essence, an executor's main () does this with the module's path and key, which it gets from the peer:
 *
 *     const px_executor_host host = {sizeof host};
 *     _exit (px_executor_serve_host (path, key, &host) == PX_OK ? 0 : 1);
 *
 * A module calls the copy of the library that its process has loaded, and only the copy that runs a task can serve that
 * task's calls. px_exec therefore links to the shared library, and contains no copy of its own. */
#ifndef PEEREXEC_EXECUTOR_H
#define PEEREXEC_EXECUTOR_H

#include <peerexec/peer.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The file descriptors that a peer passes to its executor process, in addition to standard output and error. */
enum { PX_EXECUTOR_FD_PIPE = 3, PX_EXECUTOR_FD_PAGE = 4 };

/* Memory that an executor process shares with its peer. The crash handler records in it which task crashed, and the
 * peer reads the record after the process has died. */
typedef struct px_executor_page {
    uint32_t claimed; /* flag that the first crashing thread sets atomically */
    uint32_t known;   /* 1 = `task` and `run` are valid */
    uint32_t task;
    /* Size of the stack that the task overflowed, in KiB. 0 = the task crashed for another reason. */
    uint32_t reserved;
    uint64_t run;
} px_executor_page;

/* The header that `px_exec --marks` puts before each piece of text that a task prints through stdio. The header and its
 * text are written in one call. All pieces go to the pipe that was standard output when px_exec started, so that they
 * stay in order. */
typedef struct px_executor_mark {
    char begins[8]; /* the bytes of PX_EXECUTOR_MARK */
    uint64_t run;   /* the run, as px_executor_current () reports it */
    /* Number that is the same in all marks of one execution of a task, and unique among the running executions. */
    uint64_t owner;
    uint32_t task;   /* index of the task in its module */
    uint16_t stream; /* 1 = standard output, 2 = standard error */
    uint16_t size;   /* size of the text in bytes */
} px_executor_mark;

#define PX_EXECUTOR_MARK "\0\33peer\33\0" /* 8 bytes that do not occur in normal output */
/* The largest size of a mark and its text together, in bytes. A pipe writes this many bytes atomically. */
enum { PX_EXECUTOR_PIECE_MAX = 4096 };

/** Fill in the mark for text that the calling thread is about to print. The caller sets `stream` and `size`.
 *  Units:     Returns 1 if the thread is running a task, otherwise 0.
 *  Threads:   Call it from any thread.
 *  Since:     0.2 */
PX_API int px_executor_printing (px_executor_mark *mark);

/** Let a program that has not begun to serve find the files that were shipped with it: if it opens a missing file, it
 *  gets the one of the same name in `directory`.
 *  Threads:   Call it before the program's own code runs.
 *  Since:     0.8 */
PX_API void px_executor_offer_files (const char *directory);

/* The callbacks and settings of a program that acts as an executor. */
typedef struct px_executor_host {
    size_t size; /* size of this struct in bytes */
    /* Callbacks that each task thread calls before its first task and after its last. Both may be NULL. */
    void (*thread_begin) (void);
    void (*thread_end) (void);
    /* Callback after each job. It returns 1 if the process is ready for another job, or 0 if the peer should terminate
     * the process. NULL = always ready. */
    int (*job_end) (void);
    /* Longest time that a task may run without waiting, in nanoseconds. After that time, the task's thread receives
     * `task_signal` repeatedly. 0 = no limit. */
    uint64_t task_ns;
    int task_signal;
    /* Module that is linked into this program, in which case `path` is NULL. NULL = load the module from `path`. */
    const px_module_def *module;
    /* Text that the program printed before it began to serve, for the peer's log. NULL = none. */
    const char *printed;
    /* Shared mapping of all the memory at PX_EXECUTOR_FD_PAGE. NULL = none, so that px_best () neither sends values to
     * other processes nor receives any. */
    px_executor_page *page;
    /* Path of the module or program. px_task_file () finds shipped files in the same directory. NULL = no files were
     * shipped. */
    const char *files;
    /* Size of the mapping at `page` in bytes. 0 = 4096, which leaves no room to record the recent activity of the task
     * threads. */
    size_t page_size;
    /* Directory for the temporary files of jobs, which tasks may use freely. NULL = none. */
    const char *temporary;
} px_executor_host;

/** Load a module, and run its tasks for the peer at PX_EXECUTOR_FD_PIPE until the peer closes that pipe. `path` is the
 *  module's file, and `key` is the beginning of its digest. Tasks may still be running when the call returns, so exit
 *  the process at once.
 *  Errors:    PX_EINVAL if host->size is not a valid size of the struct.
 *             PX_ESYSTEM or PX_ENOMEM, in which case no task has run. If the module cannot be loaded, the function
 *             notifies the peer and returns PX_OK.
 *  Threads:   Call it once, from the program's main thread.
 *  Since:     0.2 */
PX_API px_err px_executor_serve_host (const char *path, uint64_t key, const px_executor_host *host);

/** Get the run and the task that the calling thread is executing, for px_executor_page. The function is
 *  async-signal-safe.
 *  Units:     Returns 1 if the thread is running a task, otherwise 0.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API int px_executor_current (uint64_t *run, uint32_t *task);

/** Return the position of the loop item that the calling thread's run is computing (see px_call_item ()). The function
 *  is async-signal-safe.
 *  Units:     The first item is 1. 0 = the thread runs no task, or its run is not a part of such a loop.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API uint64_t px_executor_item (void);

#ifdef __cplusplus
}
#endif
#endif
