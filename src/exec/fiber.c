/* Fibers: the stacks that tasks run on, the items that stand for subtasks, waiting and sleeping.
 *
 * A thread resumes a fiber from its own stack and, when the fiber has left, does what the fiber asked for: wait, yield,
 * sleep or end. Until then no other thread may resume the fiber, because its stack is still in use.
 *
 * When a fiber waits for a word, its thread stores WAITING there. The thread that replaces WAITING by an outcome makes
 * the fiber ready, exactly once. Any thread may then resume it.
 *
 * Threads: items and fibers are cached per thread, without a lock; the pool's own cache, the list of ready fibers and
 * the heap of sleepers are under pool->lock. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/tsan.h"
#include "exec/async.h"
#include "exec/fiber.h"
#include "exec/lanes.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/task.h"
#include "exec/watch.h"

enum {
    STEP_SIZE = 8 << 10,    /* of a stack, after which a thread looks for a cycle */
    FILLED_MOST = 64 << 10, /* of a stack at once */
};

/* ---- items ----------------------------------------------------------------------------------- */

void pxi_item_init (pxi_item *item)
{
    memset (item, 0, sizeof *item);
    pxi_list_init (&item->in_exported);
    pxi_list_init (&item->in_request);
}

pxi_item *pxi_item_make (void)
{
    pxi_item *item = malloc (sizeof *item);
    if (item)
        pxi_item_init (item);
    return item;
}

/* Release what the item holds, and reset the fields that pxi_item_new () promises to be clean. */
void pxi_item_clean (pxi_item *item)
{
    pxi_bytes_release (item->input_bytes);
    pxi_bytes_release (item->result);
    if (__builtin_expect (item->packed != NULL, 0)) {
        pxi_bytes_release (item->packed);
        item->packed = NULL;
    }
    item->is_local = item->is_result_packed = item->has_resources = false;
    if (item->failures.items)
        pxi_failures_fini (&item->failures);
    item->input_bytes = item->result = NULL;
    item->result_size = 0;
    item->failures.n_dropped = 0;
    item->branch = NULL;
    atomic_store_explicit (&item->checked, 0, memory_order_relaxed);
    item->attempts = item->crashes = 0;
    item->subtask = 0;
    item->binding = 0;
    item->finished = item->given = item->returned = item->bound = false;
    atomic_store_explicit (&item->cancelled, false, memory_order_relaxed);
    atomic_store_explicit (&item->done, 0, memory_order_relaxed);
}

void pxi_item_free (pxi_thread *thread, pxi_item *item)
{
    pxi_item_clean (item);
    if (!thread) {
        pxi_item_return (item);
        return;
    }
    item->next = thread->items;
    thread->items = item;
    thread->n_freed++;
}

/* Free all of the thread's spare items except `n`. */
void pxi_item_trim (pxi_thread *thread, uint32_t n)
{
    pxi_item **link = &thread->items;
    thread->n_freed = 0;
    while (*link && n--)
        link = &(*link)->next;
    pxi_item *item = *link;
    *link = NULL;
    while (item) {
        pxi_item *next = item->next;
        pxi_item_return (item);
        item = next;
    }
}

/* ---- stacks ---------------------------------------------------------------------------------- */

static void fiber_main (void *argument)
{
    pxi_context_entered ();
    pxi_fiber *fiber = argument;
    for (;;) {
        pxi_batch_run (fiber);
        pxi_row_hide (fiber);
        pxi_thread *thread = fiber->thread;
        thread->after = AFTER_END;
        /* A fiber that is given another item continues here, on the same stack. */
        pxi_context_switch (&fiber->context, &thread->context, false);
    }
}

static pxi_fiber *cached_fiber (pxi_pool *pool)
{
    pthread_mutex_lock (&pool->lock);
    pxi_fiber *fiber = pool->fibers;
    if (fiber) {
        pool->fibers = fiber->next;
        pool->n_fibers--;
    }
    pthread_mutex_unlock (&pool->lock);
    return fiber;
}

static pxi_fiber *fiber_make (pxi_pool *pool)
{
    pxi_fiber *fiber = calloc (1, sizeof *fiber);
    pxi_stack *stack =
        fiber && pxi_row_lengthen (fiber, NULL) ? pxi_stacks_new (&pool->stacks) : NULL;
    if (!stack) {
        if (fiber)
            pxi_row_free (fiber);
        free (fiber);
        return NULL;
    }
    size_t input_max = pool->config.input_size_max;
    fiber->stack = stack;
    fiber->pool = pool;
    fiber->inline_max = input_max < ITEM_INPUT_INLINE ? input_max : ITEM_INPUT_INLINE;
    pxi_context_make (&fiber->context, stack, fiber_main, fiber);
    return fiber;
}

bool pxi_fiber_prepare (pxi_thread *thread)
{
    pxi_pool *pool = thread->pool;
    if (!thread->fiber)
        thread->fiber = cached_fiber (pool);
    /* Without any stack there is none to wait for. */
    bool may_try = !atomic_load (&pool->starved_until_ns) || !atomic_load (&pool->stacks.n);
    if (!thread->fiber && may_try && !(thread->fiber = fiber_make (pool)))
        pxi_starved_begin (pool);
    return thread->fiber != NULL;
}

pxi_fiber *pxi_fiber_new (pxi_thread *thread, pxi_item *item)
{
    pxi_fiber *fiber = thread->fiber;
    thread->fiber = NULL;
    const char *half = fiber->stack->low + fiber->stack->size / 2;
    fiber->floor = thread->pool->elsewhere ? (const char *)UINTPTR_MAX : half;
    fiber->low = fiber->floor;
    if (!thread->pool->elsewhere && fiber->stack->size > 2 * STEP_SIZE)
        fiber->low = fiber->stack->low + fiber->stack->size - STEP_SIZE;
    fiber->squeezed = false;
    fiber->item = item;
    fiber->run = pxi_item_run (item);
    fiber->own = (pxi_own){0};
    return fiber;
}

/* Subtasks are nested deeply, and probably go deeper: fill as much again of the stack at once. */
static void fill_ahead (pxi_fiber *fiber, const char *here)
{
    size_t used = (size_t)(fiber->stack->low + fiber->stack->size - here);
    size_t more = used < FILLED_MOST ? used : FILLED_MOST;
    size_t left = (size_t)(here - fiber->stack->low);
    more = more < left ? more : left;
    fiber->filled = here - more;
    pxi_pages_fill (fiber->stack->low + left - more, more);
}

bool pxi_fiber_goes_deeper (pxi_fiber *fiber, const char *here)
{
    if (here <= fiber->floor)
        return false;
    fiber->low = here - fiber->floor > STEP_SIZE ? here - STEP_SIZE : fiber->floor;
    if (!fiber->filled || fiber->low < fiber->filled)
        fill_ahead (fiber, here);
    uint64_t now_ns = pxi_clock_ns ();
    pxi_cycle_look_at (fiber, now_ns);
    pxi_nesting_check (fiber, here, now_ns);
    return true;
}

void pxi_fiber_trim (pxi_fiber *fiber)
{
    pxi_row_shorten (fiber);
    pxi_stack_trim (fiber->stack);
    fiber->filled = NULL;
}

static void fiber_destroy (pxi_fiber *fiber)
{
    for (void **block; (block = fiber->calls.spare); free (block))
        fiber->calls.spare = *block;
    pxi_context_fini (&fiber->context);
    pxi_stacks_free (&fiber->pool->stacks, fiber->stack);
    pxi_row_free (fiber);
    free (fiber);
}

/* With the lock. */
static void cache (pxi_pool *pool, pxi_fiber *fiber)
{
    fiber->next = pool->fibers;
    pool->fibers = fiber;
    pool->n_fibers++;
}

/* Keep the fiber's stack for another task, or free it. Either ends a shortage of stacks. */
static void fiber_release (pxi_thread *thread, pxi_fiber *fiber)
{
    pxi_pool *pool = thread->pool;
    if (!thread->fiber) {
        thread->fiber = fiber;
        return;
    }
    pthread_mutex_lock (&pool->lock);
    bool keep = pool->n_fibers < FIBERS_CACHED;
    pthread_mutex_unlock (&pool->lock);
    if (keep)
        pxi_fiber_trim (fiber);
    else
        fiber_destroy (fiber);
    pthread_mutex_lock (&pool->lock);
    if (keep)
        cache (pool, fiber);
    if (atomic_exchange (&pool->starved_until_ns, 0))
        pxi_pool_wake (pool);
    pthread_mutex_unlock (&pool->lock);
}

void pxi_fiber_share_kept (pxi_thread *thread)
{
    cache (thread->pool, thread->fiber);
    thread->fiber = NULL;
}

void pxi_fiber_free_kept (pxi_thread *thread)
{
    pxi_item_trim (thread, 0);
    if (thread->fiber)
        fiber_destroy (thread->fiber);
    thread->fiber = NULL;
}

void pxi_fiber_free_all (pxi_fiber *fiber)
{
    while (fiber) {
        pxi_fiber *next = fiber->next;
        fiber_destroy (fiber);
        fiber = next;
    }
}

/* ---- waiting, and its end -------------------------------------------------------------------- */

uintptr_t pxi_item_push_done (_Atomic uintptr_t *done, pxi_item *item)
{
    uintptr_t old = atomic_load_explicit (done, memory_order_relaxed);
    pxi_tsan_release (done);
    do
        item->next = (pxi_item *)(old & ~WAITING);
    while (!atomic_compare_exchange_weak_explicit (done, &old, (uintptr_t)item,
                                                   memory_order_acq_rel, memory_order_relaxed));
    return old;
}

/* Mark the item as done, and wake its owner if it waits. Any thread may call this. Once marked, the item and its
 * branch may be freed, so the owner's fiber is read first. */
void pxi_item_complete (pxi_item *item)
{
    if (__builtin_expect (item->is_proxied, 0)) { /* it was withdrawn, and its owner may be gone */
        pxi_item_free (NULL, item);
        return;
    }
    pxi_fiber *fiber = item->owner->fiber;
    pxi_pool *pool = fiber->pool;
    if (__builtin_expect (item->request != NULL, 0))
        pxi_reuse_settle (pool, item);
    if (__builtin_expect (item->kept != NULL, 0))
        pxi_keep_end (pool, item);
    if (item->typed)
        pxi_tsan_release (&item->done);
    if (!item->typed && item->branch->is_async) {
        pxi_async_complete (item);
        return;
    }
    uintptr_t old = item->typed
                        ? atomic_exchange_explicit (&item->done, SPAWNED_DONE, memory_order_acq_rel)
                        : pxi_item_push_done (&item->branch->done, item);
    if (!(old & WAITING))
        return;
    pthread_mutex_lock (&pool->lock);
    pxi_pool_make_ready (pool, fiber);
    pthread_mutex_unlock (&pool->lock);
}

void pxi_item_complete_all (pxi_item *items)
{
    while (items) {
        pxi_item *next = items->next;
        pxi_item_complete (items);
        items = next;
    }
}

static void leave (px_task *task, pxi_after after)
{
    if (task->fiber->held)
        pxi_batch_complete (task->fiber);
    pxi_row_hide (task->fiber);
    pxi_thread *thread = task->fiber->thread;
    thread->after = after;
    task->fiber->n_left++;
    pxi_context_switch (&task->fiber->context, &thread->context, false);
}

void pxi_fiber_yield (px_task *task)
{
    leave (task, AFTER_YIELD);
}

void pxi_fiber_wait (px_task *task, _Atomic uintptr_t *word)
{
    task->fiber->thread->after_word = word;
    leave (task, AFTER_WAIT);
}

void pxi_fiber_sleep (px_task *task, uint64_t until_ns)
{
    task->fiber->thread->after_ns = until_ns;
    leave (task, AFTER_SLEEP);
}

/* ---- sleeping (with the lock) ---------------------------------------------------------------- */

static void update_next_sleep (pxi_pool *pool)
{
    atomic_store (&pool->next_sleep_ns, pxi_heap_deadline (&pool->sleepers));
}

void pxi_fiber_wake_sleepers (pxi_pool *pool, uint64_t now_ns)
{
    for (pxi_heap_node *node;
         (node = pxi_heap_first (&pool->sleepers)) && node->deadline <= now_ns;) {
        pxi_heap_remove (&pool->sleepers, node);
        pxi_pool_make_ready (pool, PXI_LIST_ENTRY (node, pxi_fiber, sleep));
    }
    update_next_sleep (pool);
}

void pxi_fiber_interrupt (pxi_pool *pool, pxi_fiber *fiber)
{
    fiber->is_interrupted = true;
    if (!pxi_heap_holds (&fiber->sleep))
        return;
    pxi_heap_remove (&pool->sleepers, &fiber->sleep);
    pxi_pool_make_ready (pool, fiber);
    update_next_sleep (pool);
}

/* ---- what a fiber asked for when it left ----------------------------------------------------- */

static void park_on (pxi_pool *pool, pxi_fiber *fiber, _Atomic uintptr_t *word)
{
    uintptr_t none = 0;
    if (atomic_compare_exchange_strong (word, &none, WAITING))
        return;
    pthread_mutex_lock (&pool->lock);
    pxi_pool_make_ready (pool, fiber); /* an outcome came first */
    pthread_mutex_unlock (&pool->lock);
}

static void park_asleep (pxi_pool *pool, pxi_fiber *fiber, uint64_t until_ns)
{
    pthread_mutex_lock (&pool->lock);
    if (fiber->is_interrupted ||
        !pxi_heap_add (&pool->sleepers, &fiber->sleep, until_ns, ++pool->sleep_sequence)) {
        pxi_pool_make_ready (pool, fiber);
    } else {
        update_next_sleep (pool);
        if (until_ns != UINT64_MAX)
            pxi_watch_wake_all (pool); /* sleeping threads must learn the earlier deadline */
    }
    pthread_mutex_unlock (&pool->lock);
}

static void end_item (pxi_pool *pool, pxi_item *item)
{
    if (!item->owner) {
        pxi_run_finished (pool, item);
        return;
    }
    if (pxi_item_is_chunk (item))
        pxi_chunk_ended_here (pool, item);
    pxi_item_complete (item);
}

static void ended (pxi_thread *thread, pxi_fiber *fiber)
{
    pxi_item *item = fiber->item;
    fiber->item = NULL;
    pxi_nesting_end (fiber);
    fiber_release (thread, fiber);
    end_item (thread->pool, item);
}

/* Both run on the thread's own stack, before and after a task does. `exceptions` NULL = there is no C++ runtime. */
static void give_own (const pxi_own *own, px_exceptions_fn *exceptions)
{
    if (exceptions)
        *(pxi_exceptions *)exceptions () = own->exceptions;
    errno = own->error;
}

static void take_own (pxi_own *own, px_exceptions_fn *exceptions)
{
    own->error = errno;
    if (!exceptions)
        return;
    pxi_exceptions *here = exceptions ();
    own->exceptions = *here;
    *here = (pxi_exceptions){0};
}

void pxi_fiber_resume (pxi_thread *thread, pxi_fiber *fiber)
{
    pxi_pool *pool = thread->pool;
    uint64_t began_ns = pxi_clock_ns ();
    thread->began_ns = began_ns;
    thread->n_more = thread->batch - 1;
    thread->current = fiber;
    px_call_stack_of_thread = &fiber->calls;
    fiber->thread = thread;
    thread->after = AFTER_NOTHING;
    thread->helps = false;
    pxi_lanes_resumed (thread);
    give_own (&fiber->own, pool->config.module->exceptions);
    pxi_context_switch (&thread->context, &fiber->context, false);
    pxi_pool_check_process (pool);
    thread->helps = pool->config.receiver.help != NULL;
    take_own (&fiber->own, pool->config.module->exceptions);
    thread->current = NULL;
    px_call_stack_of_thread = NULL;
    uint64_t now_ns = pxi_clock_ns ();
    pxi_run_account (thread, fiber->run, now_ns);
    pxi_lanes_left (thread, fiber);
    pxi_cycle_look_at (fiber, now_ns);
    pxi_nesting_check (fiber, fiber->context.sp, now_ns);
    pxi_batch_choose (thread, now_ns - began_ns);
    PXI_DELAY ("fiber.park");
    switch (thread->after) {
    case AFTER_WAIT:
        park_on (pool, fiber, thread->after_word);
        break;
    case AFTER_YIELD:
        pthread_mutex_lock (&pool->lock);
        pxi_pool_make_ready (pool, fiber);
        pthread_mutex_unlock (&pool->lock);
        break;
    case AFTER_SLEEP:
        park_asleep (pool, fiber, thread->after_ns);
        break;
    case AFTER_END:
        ended (thread, fiber);
        break;
    case AFTER_NOTHING:
        PXI_ASSERT (!"internal error: a fiber switched out without recording a reason");
    }
}

void pxi_item_fail_stack (pxi_pool *pool, pxi_item *item)
{
    item->code = PX_ENOMEM;
    px_failure failure = {.code = PX_ENOMEM,
                          .index = item->index,
                          .task = pool->config.module->task_names[pxi_pool_task_of (pool, item)],
                          .peer = pool->config.peer_name,
                          .message = "out of memory for the task's stack"};
    pxi_failures_add (&item->failures, &failure, 0);
}

/* Fail a subtask for which there is no memory for a stack. The rest of the run continues. */
void pxi_fiber_fail (pxi_pool *pool, pxi_item *item)
{
    pxi_item_fail_stack (pool, item);
    end_item (pool, item);
}
