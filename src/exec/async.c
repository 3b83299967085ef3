/* Asynchronous calls. They are started, completed and cancelled without their task's help, because that task needs a
 * slot to do anything, and long calls may occupy all slots.
 *
 * The calls of a task with the same function and the same broadcast data share a branch. That branch is not among the
 * task's own, is used only under pool->lock, and ends with its last call. So broadcast data is packed once for calls
 * that overlap, and again after the program has had the chance to change it. */
#include "exec/async.h"

#include <stdlib.h>

#include "base/error.h"
#include "base/number.h"
#include "base/sized.h"
#include "base/thread.h"
#include "exec/away.h"
#include "exec/call.h"
#include "exec/fiber.h"
#include "exec/resources.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/task.h"

#include <peerexec/wait.h>

/* A task leaves its slot for this long even if its deadline has passed. Otherwise the call might never get one. */
#define YIELD_NS UINT64_C (50000)

static px_task *current_task (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    return thread && thread->current ? thread->current->task : NULL;
}

/* ---- branches (with the lock) ---------------------------------------------------------------- */

/* Return the branch for a new call; NULL = out of memory. */
static pxi_open_branch *acquire_branch (px_task *task, const px_async_options *options,
                                        uint32_t index)
{
    pxi_open_branch *branch = task->trouble->asyncs;
    while (branch &&
           (branch->calls != options->typed || branch->async_key != options->broadcast_key))
        branch = branch->next;
    if (!branch && (branch = pxi_away_new_branch (task))) {
        pxi_call_dedicate (branch, options->typed, index);
        branch->is_async = true;
        branch->async_key = options->broadcast_key;
        branch->next = task->trouble->asyncs;
        task->trouble->asyncs = branch;
    }
    if (branch)
        branch->n_added++;
    return branch;
}

/* Once the lock is released, the branch's task may end. */
static void release_branch (pxi_pool *pool, pxi_open_branch *branch)
{
    pxi_trouble *trouble = branch->task->trouble;
    pxi_fiber *fiber = branch->task->fiber;
    if (++branch->n_done < branch->n_added)
        return;
    pxi_open_branch **link = &trouble->asyncs;
    while (*link != branch)
        link = &(*link)->next;
    *link = branch->next;
    PXI_ASSERT (pxi_list_is_empty (&branch->exported));
    pxi_away_free_branch (pool, branch);
    if (!trouble->asyncs && atomic_exchange (&trouble->asyncs_done, SPAWNED_DONE) == WAITING)
        pxi_pool_make_ready (pool, fiber);
}

/* ---- start ----------------------------------------------------------------------------------- */

bool pxi_async_prepare (px_task *task)
{
    pxi_task_check_thread (task);
    if (!pxi_task_trouble (task))
        return false;
    task->trouble->has_asyncs = true;
    return true;
}

void pxi_async_free (px_async *call)
{
    pxi_item_clean (&call->item);
    pthread_cond_destroy (&call->ended);
    pthread_mutex_destroy (&call->lock);
    free (call);
}

/* With the lock. Give the item its branch, and hand it to the core if it has resources. */
static px_err admit (px_task *task, const px_async_options *options, pxi_item *item, char *why)
{
    pxi_pool *pool = task->fiber->pool;
    px_err err =
        options->task ? PX_OK : pxi_resources_convert (task, options->each, &item->resources);
    item->has_resources = item->resources.cpus != 0;
    if (options->task)
        pxi_resources_attach (item);
    if (err == PX_OK && !(item->branch = acquire_branch (task, options, item->task)))
        return PX_ENOMEM;
    if (err == PX_OK) {
        item->index = item->branch->n_added - 1;
        item->function = item->branch->call;
        if (item->has_resources && (err = pxi_away_hand (pool, item)) != PX_OK)
            release_branch (pool, item->branch);
    }
    if (err == PX_EINVAL && task->trouble->message)
        pxi_fail (err, why, "%s", task->trouble->message);
    if (err == PX_OK)
        atomic_fetch_add (&task->fiber->run->n_known, 1);
    return err;
}

/* A task pushes its calls, so that a recursion runs depth first. Those of other threads start in order. */
static void offer (px_task *caller, pxi_pool *pool, pxi_item *item)
{
    if (caller) {
        pxi_row_publish (caller->fiber);
        if (pxi_deque_push (&caller->fiber->thread->deque, item)) {
            pxi_pool_pushed (pool, caller->fiber->thread);
            return;
        }
    }
    pthread_mutex_lock (&pool->lock);
    pxi_elsewhere_aside (pool, item);
    pxi_pool_wake (pool);
    pxi_pool_tell_surplus (pool);
    pthread_mutex_unlock (&pool->lock);
}

px_err pxi_async_start (px_task *task, const px_async_options *options, px_async **call_p,
                        char *why)
{
    pxi_pool *pool = task->fiber->pool;
    const int64_t index = pxi_pool_task_index (pool, options->typed->function);
    if (index < 0)
        return PX_ENOTASK;
    if (PXI_HAS (options, line))
        px_call_place (task, options->typed, options->file, options->line);
    px_async *call = calloc (1, sizeof *call);
    if (!call)
        return PX_ENOMEM;
    pxi_item *item = &call->item;
    pxi_item_init (item);
    pxi_wait_init (&call->lock, &call->ended);
    call->def = pool->config.module->call_of[index];
    item->owner = task;
    item->task = (uint32_t)index;
    const bool has_input = pxi_item_set_input (item, options->input, options->typed->input_size);
    pthread_mutex_lock (&pool->lock);
    const px_err err = has_input ? admit (task, options, item, why) : PX_ENOMEM;
    const bool is_handed = item->has_resources;
    pthread_mutex_unlock (&pool->lock);
    if (err != PX_OK) {
        pxi_async_free (call);
        return err;
    }
    if (!is_handed)
        offer (options->task, pool, item);
    *call_p = call;
    return PX_OK;
}

/* ---- end ------------------------------------------------------------------------------------- */

void pxi_async_complete (pxi_item *item)
{
    px_async *call = PXI_LIST_ENTRY (item, px_async, item);
    pxi_pool *pool = item->owner->fiber->pool;
    pthread_mutex_lock (&call->lock);
    pthread_mutex_lock (&pool->lock);
    release_branch (pool, item->branch);
    pthread_mutex_unlock (&pool->lock);
    call->has_ended = true;
    if (call->waiter && call->waiter_is_timed) {
        px_task_wake (call->waiter);
    } else if (atomic_exchange (&call->done, SPAWNED_DONE) == WAITING) {
        pxi_fiber *fiber = call->waiter->fiber;
        pthread_mutex_lock (&fiber->pool->lock);
        pxi_pool_make_ready (fiber->pool, fiber);
        pthread_mutex_unlock (&fiber->pool->lock);
    }
    pthread_cond_broadcast (&call->ended);
    pthread_mutex_unlock (&call->lock);
}

/* Run the call on its task's stack if it is the newest subtask there. */
static void run_here (px_task *task, pxi_item *item)
{
    pxi_fiber *fiber = task->fiber;
    if (pxi_pool_over (fiber->pool) || !pxi_fiber_has_room (fiber, &fiber) ||
        !pxi_deque_pop_item (&fiber->thread->deque, item))
        return;
    pxi_task_execute (fiber, item);
    pxi_async_complete (item);
}

/* With call->lock, which is released meanwhile. */
static px_err wait_as_task (px_async *call, px_task *task, uint64_t deadline_ns)
{
    px_err err = PX_OK;
    call->waiter = task;
    call->waiter_is_timed = deadline_ns != PX_FOREVER;
    pthread_mutex_unlock (&call->lock);
    if (deadline_ns == PX_FOREVER)
        pxi_fiber_wait (task, &call->done);
    else
        err = px_task_park (task, pxi_max (pxi_above (deadline_ns, pxi_clock_ns ()), YIELD_NS));
    pthread_mutex_lock (&call->lock);
    call->waiter = NULL;
    return err;
}

px_err pxi_async_wait (px_async *call, uint64_t deadline_ns)
{
    px_task *task = current_task ();
    px_err err = PX_OK;
    if (task == call->item.owner && deadline_ns == PX_FOREVER)
        run_here (task, &call->item);
    pthread_mutex_lock (&call->lock);
    while (!call->has_ended && err == PX_OK) {
        if (task && !call->waiter)
            err = wait_as_task (call, task, deadline_ns);
        else if (!pxi_wait (&call->lock, &call->ended, deadline_ns))
            err = PX_ETIMEOUT;
    }
    err = call->has_ended ? PX_OK : err;
    pthread_mutex_unlock (&call->lock);
    return err;
}

px_err pxi_async_collect (const px_async *call)
{
    const pxi_item *item = &call->item;
    px_task *task = current_task ();
    if (task)
        pxi_task_hears (task, item);
    if (item->code == PX_OK && item->is_result_packed)
        call->def->unpack (item->input,
                           item->result ? pxi_bytes_data (item->result) : item->inline_result,
                           item->result_size);
    if (item->code == PX_OK || item->code == PX_ECANCELLED)
        return item->code;
    if (task)
        pxi_task_keep_causes (task, item);
    return PX_EFAILED;
}

/* ---- cancelling ------------------------------------------------------------------------------ */

void px_async_cancel (px_async *call)
{
    pxi_item *item = &call->item, *ended = NULL;
    pthread_mutex_lock (&call->lock);
    if (!call->has_ended && !atomic_exchange (&item->cancelled, true)) {
        pxi_pool *pool = item->owner->fiber->pool;
        pthread_mutex_lock (&pool->lock);
        if (pxi_item_remove (&pool->side, item)) {
            item->code = PX_ECANCELLED;
            ended = item;
        } else {
            ended = pxi_run_cancelled_locked (pool, pxi_item_run (item));
        }
        pthread_mutex_unlock (&pool->lock);
    }
    pthread_mutex_unlock (&call->lock);
    pxi_item_complete_all (ended);
}

void pxi_async_end_task (px_task *task)
{
    pxi_pool *pool = task->fiber->pool;
    pxi_trouble *trouble = task->trouble;
    pthread_mutex_lock (&pool->lock);
    const bool waits = trouble->asyncs != NULL;
    for (pxi_open_branch *branch = trouble->asyncs; branch; branch = branch->next)
        atomic_store (&branch->cancelled, true);
    atomic_store (&trouble->asyncs_done, 0);
    pthread_mutex_unlock (&pool->lock);
    if (!waits)
        return;
    pxi_run_cancelled (pool, task->fiber->run);
    pxi_fiber_wait (task, &trouble->asyncs_done);
}
