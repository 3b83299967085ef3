/* A pool that can have no further stack: the kernel's limit of mappings is reached, or another limit, or memory ends.
 * New tasks then wait until a stack comes free. The pool tries again after RETRY_NS, since others may have freed
 * something.
 *
 * If all stacks belong to tasks that wait for subtasks which have not started, no stack would ever come free. Then
 * such a subtask goes back to its parent, which runs it as a plain call on its own stack. No circle can arise: a task
 * waits only for tasks that began after it, so the task that began last waits for none that has begun.
 *
 * Threads: those of the pool, with pool->lock except where state.h says otherwise. */
#include "base/clock.h"
#include "exec/away.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/watch.h"

#define RETRY_NS (10 * PXI_MS)
#define PROMISED_PART 8 /* of its stack, that a plain call gets in such a pool */

/* Threads that sleep may keep stacks: they run the work, or share the stack (pxi_starved_share ()). */
void pxi_starved_begin (pxi_pool *pool)
{
    pthread_mutex_lock (&pool->lock);
    atomic_store (&pool->starved_until_ns, pxi_clock_ns () + RETRY_NS);
    pxi_watch_wake_all (pool);
    pxi_pool_tell_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
}

bool pxi_starved_share (pxi_pool *pool, pxi_thread *thread)
{
    if (!thread->fiber || !atomic_load (&pool->starved_until_ns))
        return false;
    pxi_fiber_share_kept (thread);
    atomic_store (&pool->starved_until_ns, 0);
    pxi_watch_wake_all (pool);
    return true;
}

/* Take a subtask whose parent waits for nothing else. NULL = there is none. */
static pxi_item *take_awaited (pxi_pool *pool)
{
    pxi_item *item = pool->side.first;
    while (item && atomic_load (item->typed ? &item->done : &item->branch->done) != WAITING)
        item = item->next;
    return item && pxi_item_remove (&pool->side, item) ? item : NULL;
}

void pxi_fiber_squeeze (pxi_fiber *fiber)
{
    fiber->low = fiber->floor = fiber->stack->low + fiber->stack->size / PROMISED_PART;
    fiber->squeezed = true;
}

bool pxi_starved_help (pxi_pool *pool)
{
    if (pool->elsewhere || !atomic_load (&pool->starved_until_ns) || pool->active ||
        !pool->allowed || pxi_pool_over (pool) || atomic_load (&pool->n_ready) ||
        pxi_heap_first (&pool->sleepers))
        return false;
    pxi_elsewhere_sort (pool, UINT32_MAX); /* to where they can be looked at */
    pxi_item *item = take_awaited (pool);
    if (!item)
        return pxi_reuse_pass (pool) || pxi_ranges_help (pool);
    pxi_fiber *parent = item->owner->fiber;
    pxi_fiber_squeeze (parent);
    item->returned = true;
    uintptr_t old = item->typed ? atomic_exchange (&item->done, SPAWNED_BACK)
                                : pxi_item_push_done (&item->branch->done, item);
    if (old & WAITING) /* else an outcome from elsewhere has just woken it */
        pxi_pool_make_ready (pool, parent);
    return true;
}
