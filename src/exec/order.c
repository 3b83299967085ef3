/* Ordered branches. A task runs its newest subtask and thieves take the oldest, so neither end of a deque gives all of
 * them the lowest index. Subtasks are therefore pushed blank, and get the next index and its input when they start or
 * leave. One that is memoized, replicated or has resources needs its input earlier, and is bound when it is added.
 *
 * Results that finish before their turn use memory. So a blank subtask is not bound while the window of bound subtasks
 * that are not consumed is full. It is completed without running, and its task pushes it again later. The window grows
 * with the number of subtasks that have run at once, which needs no knowledge of the cluster. It always has room if all
 * bound subtasks are consumed, so the branch cannot stall. */
#include "exec/order.h"

#include <stdlib.h>

#include "base/number.h"
#include "exec/pool.h"
#include "exec/row.h"
#include "exec/run.h"

enum {
    /* A remote slot has about two subtasks, since it gets the next one early. So a local one counts twice. */
    WINDOW_PER_SUBTASK = 2,
    /* Results up to this total are always allowed, so that one slow subtask does not hold up a loop with small ones. */
    WINDOW_BYTES = 16 << 20,
};

bool pxi_order_init (pxi_order *order, pxi_open_branch *branch)
{
    order->states = calloc (order->n + 1, sizeof *order->states);
    order->n_slots = branch->task->fiber->pool->config.slots;
    atomic_init (&order->last, UINT64_MAX);
    branch->order = order->states ? order : NULL;
    return order->states != NULL;
}

void pxi_order_fini (pxi_order *order)
{
    free (order->states);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the exchange writes to it */
static void raise_to (_Atomic uint64_t *maximum, uint64_t value)
{
    uint64_t seen = atomic_load (maximum);
    while (seen < value && !atomic_compare_exchange_weak (maximum, &seen, value))
        ;
}

/* Return how many subtasks may be bound and not consumed, however large their results are. */
static uint64_t least_window (const pxi_order *order)
{
    const uint64_t n = pxi_max (atomic_load (&order->n_running_max), 1);
    return WINDOW_PER_SUBTASK * (n + pxi_min (n, order->n_slots));
}

static uint64_t n_unconsumed (const pxi_order *order)
{
    return pxi_above (atomic_load (&order->n_bound), atomic_load (&order->n_consumed));
}

/* Return how many more subtasks may be bound now. */
static uint64_t room_of (const pxi_order *order)
{
    const uint64_t size = atomic_load (&order->result_size_max);
    return size ? pxi_above (pxi_max (least_window (order), WINDOW_BYTES / size),
                             n_unconsumed (order))
                : UINT64_MAX;
}

bool pxi_order_bind (pxi_item *item, bool must)
{
    pxi_order *order = item->branch->order;
    if (!must && !room_of (order))
        return false;
    item->binding = ITEM_BOUND;
    item->index = atomic_fetch_add (&order->n_bound, 1);
    raise_to (&order->n_running_max, pxi_above (item->index + 1, atomic_load (&order->n_ended)));
    order->write_input (order->context, item->index,
                        item->input_bytes ? pxi_bytes_data (item->input_bytes)
                                          : item->inline_input);
    return true;
}

/* Count a subtask that has ended. Return whether that cancels further ones. */
static bool count_end (const pxi_item *item)
{
    pxi_order *order = item->branch->order;
    const px_call_loop *loop = order->loop;
    const bool is_local_call = loop && !item->is_result_packed;
    atomic_fetch_add (&order->n_ended, 1);
    if (item->code == PX_OK && (!loop || loop->weigh)) {
        /* Weighing costs as much as a pass over the result, and most loops never come near their window. */
        if (!is_local_call)
            raise_to (&order->result_size_max, item->result_size);
        else if (n_unconsumed (order) >= least_window (order))
            raise_to (&order->result_size_max, loop->weigh (item->input));
    }
    if (!loop || item->index + 1 == order->n || item->code == PX_ECANCELLED)
        return false;
    const void *result = item->result ? pxi_bytes_data (item->result) : item->inline_result;
    if (item->code == PX_OK && !loop->is_last (item->input, is_local_call ? NULL : result))
        return false;
    uint64_t last = atomic_load (&order->last);
    while (item->index < last && !atomic_compare_exchange_weak (&order->last, &last, item->index))
        ;
    return item->index < last;
}

void pxi_order_ended (pxi_item *item)
{
    if (count_end (item))
        pxi_run_cancelled (item->owner->fiber->pool, pxi_item_run (item));
}

pxi_item *pxi_order_arrived (pxi_pool *pool, pxi_item *item)
{
    return count_end (item) ? pxi_run_cancelled_locked (pool, pxi_item_run (item)) : NULL;
}

/* Let as many parked subtasks wait again as the window has room for. */
static void unpark (pxi_open_branch *branch)
{
    pxi_order *order = branch->order;
    pxi_fiber *fiber = branch->task->fiber;
    for (uint64_t n = room_of (order); n && order->parked; n--) {
        pxi_item *item = order->parked;
        order->parked = item->next;
        pxi_row_publish (fiber);
        if (pxi_deque_push (&fiber->thread->deque, item)) {
            pxi_pool_pushed (fiber->pool, fiber->thread);
        } else {
            item->next = branch->returned;
            branch->returned = item;
        }
    }
}

bool pxi_order_settle (pxi_item *item)
{
    pxi_open_branch *branch = item->branch;
    pxi_order *order = branch->order;
    pxi_pool *pool = branch->task->fiber->pool;
    const bool was_full = !room_of (order);
    /* A blank subtask also fails if no stack can be had. */
    const bool has_outcome =
        item->binding == ITEM_BOUND || (item->code != PX_OK && pxi_order_bind (item, true));
    if (has_outcome) {
        uint64_t n = atomic_load_explicit (&order->n_consumed, memory_order_relaxed);
        order->states[item->index] = item->code == PX_OK ? PXI_PART_DONE : PXI_PART_FAILED;
        while (order->states[n] != PXI_PART_OPEN)
            n++;
        atomic_store_explicit (&order->n_consumed, n, memory_order_release);
    } else {
        item->next = order->parked;
        order->parked = item;
    }
    if (order->parked)
        unpark (branch);
    if (pool->elsewhere || (was_full && room_of (order))) { /* those set aside may leave again */
        pthread_mutex_lock (&pool->lock);
        pxi_pool_tell_surplus (pool);
        pthread_mutex_unlock (&pool->lock);
    }
    return has_outcome;
}

pxi_item *pxi_order_take_returned (pxi_open_branch *branch)
{
    pxi_pool *pool = branch->task->fiber->pool;
    if (!atomic_load_explicit (&branch->order->has_returned, memory_order_relaxed))
        return NULL;
    pthread_mutex_lock (&pool->lock);
    pxi_item *item = pool->side.first;
    while (item && (item->binding != ITEM_BOUND || item->branch != branch))
        item = item->next;
    atomic_store (&branch->order->has_returned, item && pxi_item_remove (&pool->side, item));
    pthread_mutex_unlock (&pool->lock);
    return item;
}
