/* Ctrl-C and SIGTERM: the first one cancels the job that runs, the second one ends the program. */
#ifndef PXI_CLI_WATCH_H
#define PXI_CLI_WATCH_H

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <peerexec/job.h>

typedef struct watch {
    const char *says; /* the line of the first one */
    sigset_t set;
    pthread_mutex_t lock;
    px_job *job; /* that runs now; under lock */
    _Atomic bool stopped, over;
    int stopped_fd; /* readable once `stopped` is set */
    pthread_t thread;
} watch_t;

/* Before the program's first thread: all inherit that the signals are the watch's. */
void watch_block (watch_t *watch, const char *says);
/* False: no thread or descriptor can be had; errno says why. */
bool watch_begin (watch_t *watch);
/* The job that runs from now on; NULL = none. Cancelled at once where a signal has come already. */
void watch_job (watch_t *watch, px_job *job);
void watch_end (watch_t *watch);

/* Wait as px_job_wait () does. If `shown`, a line on standard error tells meanwhile how far the job is. */
px_err progress_wait (px_job *job, uint64_t deadline_ns, bool shown, px_outcome *outcome);

#endif
