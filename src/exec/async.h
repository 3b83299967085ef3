/* Calls that any thread starts and waits for (peerexec/call_control.h). api/async.c has their entry points. */
#ifndef PXI_EXEC_ASYNC_H
#define PXI_EXEC_ASYNC_H

#include <peerexec/call_control.h>

#include "exec/state.h"

struct px_async {
    pxi_item item;
    const px_call_def *def;
    struct pxi_async_job *_Atomic job; /* of api/async.c; NULL = none, or it has been released */
    pthread_mutex_t lock;              /* taken before pool->lock */
    pthread_cond_t ended;
    bool has_ended;         /* under lock. Until then, its task and its pool exist */
    bool waiter_is_timed;   /* under lock */
    px_task *waiter;        /* under lock; NULL = none */
    _Atomic uintptr_t done; /* the word that a waiter without a deadline waits for */
};

/* Let the calling task own calls. False: out of memory. */
bool pxi_async_prepare (px_task *task);
/* Start a call of a prepared task. The caller is options->task, or any thread if that is NULL. */
px_err pxi_async_start (px_task *task, const px_async_options *options, px_async **call_p,
                        char *why);
px_err pxi_async_wait (px_async *call, uint64_t deadline_ns);
/* Take the outcome of a call that has ended. */
px_err pxi_async_collect (const px_async *call);
void pxi_async_free (px_async *call);
/* The item of a call has its outcome. Without the lock. */
void pxi_async_complete (pxi_item *item);
/* Cancel the calls of a prepared task that ends, and wait for them. */
void pxi_async_end_task (px_task *task);

#endif
