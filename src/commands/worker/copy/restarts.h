/* Restarting the system calls that a signal has interrupted. The process of tracer.c calls these functions for a thread
 * that it traces and that is stopped. */
#ifndef PXI_COMMANDS_WORKER_COPY_RESTARTS_H
#define PXI_COMMANDS_WORKER_COPY_RESTARTS_H

#include <stdbool.h>
#include <sys/types.h>

typedef enum interruption {
    NOT_INTERRUPTED,
    INTERRUPTED,            /* a handler without SA_RESTART would make the call fail */
    INTERRUPTED_WITH_EINTR, /* the call has failed, even if no handler runs */
    INTERRUPTED_WRITE,      /* a write () has transferred only a part of its bytes */
} interruption;

typedef struct stopped_call {
    interruption how;
    int number;
} stopped_call;

/* Return the call from which a thread is returning at the delivery of a signal. */
stopped_call restarts_examine (pid_t thread);
/* True if restarts_repeat () may be called only for a signal that has a handler. */
extern const bool restarts_need_handler;
/* Make the thread repeat an INTERRUPTED call after its handler. Return the signal with which the thread is to be
 * resumed; -1 = the thread has stopped for another reason or has ended, and `*status` says how. */
int restarts_repeat (pid_t thread, int signal, int *status);
/* Let a call go on that an ignored signal has ended. False: the call stays ended. */
bool restarts_continue (pid_t thread, interruption how);
/* Return true if the thread is in a continued write (), and so has to stop at the entry and the end of that call. */
bool restarts_is_writing (pid_t thread);
/* Complete the result of a continued write (). Call this first at a thread's end, and at each of its stops but the
 * entry of a call. */
void restarts_update (pid_t thread);

#endif
