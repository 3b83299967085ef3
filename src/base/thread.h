/* Threads of the library's own, beside those of the host program, and waiting until a time of pxi_clock_ns (). */
#ifndef PXI_BASE_THREAD_H
#define PXI_BASE_THREAD_H

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>

#include <peerexec/peer.h>

#include "base/clock.h"

/* Enlarge the stacks of later threads if the program's thread-local variables, which the C library takes out of each
 * stack, would fill much of them. */
void pxi_threads_fit_locals (void);

/* Start a thread that takes no signal but those that it causes itself: all others are for the host program's
 * threads. Returns 0, or the error of pthread_create (). If `thread` is NULL, the thread starts detached. Do not use
 * pthread_detach () instead: in glibc, it can crash if the thread ends during the call. */
int pxi_background_start (pthread_t *thread, void *(*run) (void *), void *argument);
/* The same with this many inaccessible bytes below its stack; 0 = as usual. */
int pxi_background_start_guarded (pthread_t *thread, size_t guard_bytes, void *(*run) (void *),
                                  void *argument);

/* Move a thread that runs, or waits for its turn, from this processor to another one that it may use. Return false if
 * there is none, or `processor` is -1. */
bool pxi_thread_move_off (pthread_t thread, int processor);

static inline void pxi_wait_init_condition (pthread_cond_t *changed)
{
    pthread_condattr_t attributes;
    pthread_condattr_init (&attributes);
    pthread_condattr_setclock (&attributes, CLOCK_MONOTONIC);
    pthread_cond_init (changed, &attributes);
    pthread_condattr_destroy (&attributes);
}

static inline void pxi_wait_init (pthread_mutex_t *lock, pthread_cond_t *changed)
{
    pxi_wait_init_condition (changed);
    pthread_mutex_init (lock, NULL);
}

/* Wait until `changed` is signalled. Return false if the deadline has passed; PX_FOREVER = there is none. */
static inline bool pxi_wait (pthread_mutex_t *lock, pthread_cond_t *changed, uint64_t deadline_ns)
{
    if (deadline_ns == PX_FOREVER)
        return pthread_cond_wait (changed, lock) == 0;
    const struct timespec until = pxi_clock_timespec (deadline_ns);
    return pthread_cond_timedwait (changed, lock, &until) != ETIMEDOUT;
}

#endif
