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
    pxi_list_init (&ticker->ticks);
}

static void *run (void *argument)
{
    pxi_ticker *ticker = argument;
    pxi_affinity_widen ();
    pthread_mutex_lock (&ticker->lock);
    for (;;) {
        ticker->is_asleep = pxi_list_is_empty (&ticker->ticks) && !ticker->was_used;
        while (ticker->is_asleep)
            pthread_cond_wait (&ticker->changed, &ticker->lock);
        ticker->was_used = false;
        pxi_wait (&ticker->lock, &ticker->changed, pxi_clock_ns () + TICK_NS);
        PXI_LIST_EACH_OF (const pxi_tick, tick, in_ticker, &ticker->ticks) {
            ticker->running = tick;
            pthread_mutex_unlock (&ticker->lock);
            tick->function (tick->context);
            pthread_mutex_lock (&ticker->lock);
            ticker->running = NULL;
            pthread_cond_broadcast (&ticker->changed);
        }
    }
    return NULL;
}

void pxi_ticker_add (pxi_ticker *ticker, pxi_tick *tick)
{
    pthread_mutex_lock (&ticker->lock);
    pxi_list_add_last (&ticker->ticks, &tick->in_ticker);
    ticker->was_used = true;
    if (!ticker->has_thread)
        ticker->has_thread = pxi_background_start (NULL, run, ticker) == 0;
    if (ticker->is_asleep) {
        ticker->is_asleep = false;
        pthread_cond_broadcast (&ticker->changed);
    }
    pthread_mutex_unlock (&ticker->lock);
}

void pxi_ticker_remove (pxi_ticker *ticker, pxi_tick *tick)
{
    pthread_mutex_lock (&ticker->lock);
    while (ticker->running == tick)
        pthread_cond_wait (&ticker->changed, &ticker->lock);
    pxi_list_remove (&tick->in_ticker);
    pthread_mutex_unlock (&ticker->lock);
}
