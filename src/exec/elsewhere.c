/* A pool whose host does not fit what its job needs (core/fit.c). It runs the job's root, and of the subtasks below it
 * only those that may not leave, or that nobody wants any more. All others wait until a TAKE hands them over.
 *
 * No task of such a pool runs a subtask as a plain call: its fiber's stack counts as full (pxi_fiber_new ()). Threads
 * without work sort what waits in the deques, each subtask once. It goes to pool->stay, where threads take it, or to
 * the side list, where a TAKE finds it first. After a cancellation the side list is sorted again.
 *
 * Threads: those of the pool and the agent's, with pool->lock. */
#include "exec/away.h"
#include "exec/order.h"
#include "exec/pool.h"
#include "exec/row.h"
#include "exec/run.h"

enum { SORTED_AT_ONCE = 256 }; /* so that the lock is never held for long */

void pxi_elsewhere_aside (pxi_pool *pool, pxi_item *item)
{
    if (pool->elsewhere && pxi_away_must_stay (pool, item)) {
        pxi_item_append (&pool->stay, item);
        pxi_pool_wake (pool);
        return;
    }
    pxi_order_aside (item);
    pxi_item_append (&pool->side, item);
}

void pxi_elsewhere_cancelled (pxi_pool *pool)
{
    for (uint32_t n = pool->elsewhere ? atomic_load (&pool->side.n) : 0; n; n--)
        pxi_elsewhere_aside (pool, pxi_item_pop (&pool->side));
}

void pxi_elsewhere_sort (pxi_pool *pool, uint32_t most)
{
    uint32_t n = atomic_load (&pool->n_threads);
    for (uint32_t i = 0; i < n; i++) {
        bool lost;
        pxi_item *item;
        while (most && (item = pxi_thread_steal (&pool->threads[i], true, &lost))) {
            pxi_elsewhere_aside (pool, item);
            most--;
        }
    }
}

pxi_item *pxi_elsewhere_find (pxi_pool *pool)
{
    pthread_mutex_lock (&pool->lock);
    if (!pool->stay.first)
        pxi_elsewhere_sort (pool, SORTED_AT_ONCE);
    pxi_item *item = pxi_item_pop (&pool->stay);
    item = item ? item : pxi_run_next (pool);
    pthread_mutex_unlock (&pool->lock);
    return item;
}
