/* The thread goes on ticking between loops that follow each other closely, so that short loops need no system call. */
#include "snapshot/ticker.h"

#include "base/affinity.h"
#include "base/thread.h"
#include "core/limits.h"

#define TICK_NS (10 * PXI_MS) /* a shorter loop is not worth a snapshot */

void pxi_ticker_init (pxi_ticker *ticker)
{
    *ticker = (pxi_ticker){0};
    pxi_wait_init (&ticker->lock, &ticker->changed);
}

static void *tick (void *argument)
{
    pxi_ticker *ticker = argument;
    pxi_affinity_widen ();
    pthread_mutex_lock (&ticker->lock);
    for (;;) {
        ticker->is_asleep = !ticker->function && !ticker->was_used;
        while (ticker->is_asleep)
            pthread_cond_wait (&ticker->changed, &ticker->lock);
        ticker->was_used = false;
        pxi_wait (&ticker->lock, &ticker->changed, pxi_clock_ns () + TICK_NS);
        if (ticker->function)
            ticker->function (ticker->context);
    }
    return NULL;
}

void pxi_ticker_set (pxi_ticker *ticker, pxi_tick_fn *function, void *context)
{
    pthread_t thread;
    pthread_mutex_lock (&ticker->lock);
    ticker->function = function;
    ticker->context = context;
    ticker->was_used = true;
    if (!ticker->has_thread && pxi_background_start (&thread, tick, ticker) == 0)
        ticker->has_thread = pthread_detach (thread) == 0;
    if (ticker->is_asleep) {
        ticker->is_asleep = false;
        pthread_cond_signal (&ticker->changed);
    }
    pthread_mutex_unlock (&ticker->lock);
}
