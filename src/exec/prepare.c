/* The preparing thread holds one subtask, as a thief would. Its owner cannot end before it does, so the data and the
 * pool stay alive. If the subtask cannot be prepared, it runs on this host, and the job warns. */
#include "exec/prepare.h"

#include "base/thread.h"
#include "exec/away.h"
#include "exec/broadcast.h"
#include "exec/call.h"
#include "exec/pool.h"
#include "exec/task.h"

/* Return false if a local slot could run the subtask instead: a short loop must not wait for the copy. */
static bool is_worth_it (void *context)
{
    pxi_pool *pool = context;
    pthread_mutex_lock (&pool->lock);
    const bool has_free_slot =
        !pool->elsewhere && pool->active < pool->allowed && !pxi_pool_waiting (pool);
    const bool goes_on = !has_free_slot && !pxi_item_is_unwanted (pool->preparing);
    pthread_mutex_unlock (&pool->lock);
    return goes_on;
}

static void prepare (pxi_pool *pool, pxi_item *item, bool (*goes_on) (void *context))
{
    pxi_bytes *shared = pxi_broadcast_of (pool, item);
    if (pxi_item_typed (item) && pxi_broadcast_is_ready (shared)) {
        if (!shared)
            pxi_call_pack_large (pool, item);
        return;
    }
    pthread_mutex_unlock (&pool->lock);
    const bool is_right = pxi_broadcast_finish (shared, goes_on, pool);
    pthread_mutex_lock (&pool->lock);
    if (!is_right)
        pxi_call_keep_here (pool, item, "out of memory for a copy of its broadcast data", false);
}

void pxi_prepare_now (pxi_pool *pool, pxi_item *item)
{
    prepare (pool, item, NULL);
}

static void *prepare_and_return (void *context)
{
    pxi_pool *pool = context;
    pthread_mutex_lock (&pool->lock);
    prepare (pool, pool->preparing, is_worth_it);
    pxi_elsewhere_aside (pool, pool->preparing);
    pool->preparing = NULL;
    pxi_pool_wake (pool);
    pxi_pool_set_alert (pool, ALERT_SURPLUS, true);
    pxi_pool_tell_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
    return NULL;
}

bool pxi_prepare_later (pxi_pool *pool, pxi_item *item)
{
    if (pool->preparing)
        return false;
    if (pxi_background_start (NULL, prepare_and_return, pool) != 0) {
        pxi_call_keep_here (pool, item, "cannot start a thread to copy its broadcast data", false);
        return false;
    }
    pool->preparing = item;
    return true;
}
