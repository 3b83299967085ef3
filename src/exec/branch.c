/* Branches, from their task's side: adding, joining, taking outcomes one by one, cancelling.
 *
 * Outcomes reach the owner on two ways: a subtask that it popped itself and called ends in place;
 * all others come over branch->done. Either way pxi_branch_settle () sees each exactly once, on the owner's
 * stack. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/sized.h"
#include "base/tsan.h"
#include "exec/away.h"
#include "exec/branch.h"
#include "exec/broadcast.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/lanes.h"
#include "exec/order.h"
#include "exec/orphans.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/resources.h"
#include "exec/reuse.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/talk.h"
#include "exec/task.h"
#include "exec/watch.h"
#undef px_branch_open /* what modules call in its place calls this one */

enum {
    SUBTASKS_OPEN = 4096, /* with a reaction or with data, by default */
    ID_SHIFT = 48,
    BULKY_SIZE = 4 << 20, /* an input that takes milliseconds to send */
    STOCKED_FROM = 256,   /* subtasks of a branch: more are likely to follow */
};

/* ---- handles --------------------------------------------------------------------------------- */

px_branch pxi_branch_handle (const pxi_open_branch *branch)
{
    return (px_branch){(uint64_t)(uintptr_t)branch | (uint64_t)branch->generation << ID_SHIFT};
}

/* NULL: closed. Branches are never freed while their pool lives, so the look is safe. */
pxi_open_branch *pxi_branch_look_up (px_branch handle)
{
    pxi_open_branch *branch =
        (pxi_open_branch *)(uintptr_t)(handle.id & ((UINT64_C (1) << ID_SHIFT) - 1));
    if (!branch || branch->generation != handle.id >> ID_SHIFT || branch->closed)
        return NULL;
    return branch;
}

/* ---- memory ---------------------------------------------------------------------------------- */

void pxi_branch_reset (pxi_open_branch *branch)
{
    uint16_t generation = branch->generation;
    pxi_open_branch *all = branch->all;
    pxi_item **items = branch->items;
    size_t room = branch->items_room;
    size_t size = offsetof (pxi_open_branch, shared_name);
    /* unknown to gcc, which would take an instruction that starts slowly */
    __asm__ volatile("" : "+r"(size));
    memset ((void *)branch, 0, size);
    branch->generation = generation;
    branch->all = all;
    branch->items = items;
    branch->items_room = room;
    pxi_list_init (&branch->exported);
    pxi_list_init (&branch->in_away);
}

pxi_open_branch *pxi_branch_make (pxi_pool *pool)
{
    pxi_open_branch *branch = calloc (1, sizeof *branch);
    if (!branch)
        return NULL;
    branch->all = atomic_load_explicit (&pool->all_branches, memory_order_relaxed);
    while (!atomic_compare_exchange_weak (&pool->all_branches, &branch->all, branch))
        ;
    return branch;
}

static pxi_open_branch *new_branch (pxi_pool *pool, pxi_thread *thread)
{
    pxi_open_branch *branch = thread->branches;
    if (branch) {
        thread->branches = branch->next;
    } else if (!(branch = pxi_branch_make (pool))) {
        return NULL;
    }
    pxi_branch_reset (branch);
    return branch;
}

/* Keep a closed branch for the next one that this thread opens. Branches are freed with their pool only, so that a
 * stale handle can be detected. */
static void free_branch (pxi_thread *thread, pxi_open_branch *branch)
{
    if (branch->items_room > BRANCH_ITEMS_KEPT) {
        free (branch->items);
        branch->items = NULL;
        branch->items_room = 0;
    }
    pxi_bytes_release (branch->shared);
    branch->shared = NULL;
    branch->next = thread->branches;
    thread->branches = branch;
}

void pxi_branch_free_all (pxi_open_branch *branch)
{
    while (branch) {
        pxi_open_branch *next = branch->all;
        free (branch->items);
        free (branch);
        branch = next;
    }
}

/* ---- open ------------------------------------------------------------------------------------ */

/* False: they are not valid. */
static bool copy_options (const px_branch_options *given, px_branch_options *options)
{
    *options = (px_branch_options)PX_BRANCH_OPTIONS_INIT;
    if (!given)
        return true;
    if (!PXI_HAS (given, shared_size) || given->size > PXI_SIZED_MAX)
        return false;
    pxi_sized_copy (options, sizeof *options, given, given->size);
    return options->number >= PX_NUMBER_DEFAULT && (options->shared || !options->shared_size);
}

static px_err check_size (px_task *task, const char *what, size_t size)
{
    size_t size_max = task->fiber->pool->config.input_size_max;
    if (size <= size_max)
        return PX_OK;
    px_task_fail_at (task, "", 0, "%s" PXI_OVER_LIMIT PXI_INPUT_RAISED, what, size, size_max,
                     (double)size_max / (1 << 20));
    return PX_ETOOBIG;
}

/* Take the branch's shared bytes. If they are the task's own shared input, they are not copied. */
static px_err take_shared (px_task *task, const px_branch_options *options, pxi_sharing how,
                           pxi_bytes **shared)
{
    const size_t size = options->shared_size;
    *shared = NULL;
    if (!size)
        return PX_OK;
    pxi_bytes *own = pxi_task_shared_bytes (task);
    if (options->shared == pxi_bytes_data (own) && size == pxi_bytes_size (own)) {
        *shared = pxi_bytes_acquire (own);
    } else if (how != PXI_SHARE_SMALL && pxi_broadcast_is_large (task->fiber->pool, size)) {
        *shared = pxi_broadcast_new (options->shared, size, how == PXI_SHARE_LENT);
    } else {
        const px_err err = check_size (task, "broadcast data", size);
        if (err != PX_OK)
            return err;
        *shared = pxi_bytes_copy (options->shared, size);
    }
    return *shared ? PX_OK : PX_ENOMEM;
}

/* The subtasks of some branches start at most once. If a task runs again, it opens its branches anew, and their
 * subtasks would start again with it. So the task must be one that never runs again: a subtask of such a branch, or the
 * root of a job in its first run. A repeated root cannot know which subtasks have started, and fails. */
static px_err check_once (px_task *task, const char *point)
{
    const pxi_item *item = task->item;
    const pxi_pool_run *run = task->fiber->run;
    if (item->owner ? !item->typed && item->branch->once : run->once)
        return PX_OK;
    bool is_root = !item->owner && !run->trail.n_hops;
    px_task_fail_at (task, "", 0,
                     "the subtasks of branch '%s' are marked `once` (start at most once), but %s",
                     point,
                     is_root ? "this task has run before, so it may have started them already: "
                               "check which of them ran before you submit the job again"
                             : "this task may run again, and start them again: set `once` on the "
                               "branch that starts this task, too");
    return is_root ? PX_ELOST : PX_ESTATE;
}

px_err pxi_branch_open (px_task *task, const char *point, const px_branch_options *given,
                        pxi_sharing how, px_branch *branch)
{
    px_branch_options options;
    if (!task || !point || !branch || !copy_options (given, &options))
        return PX_EINVAL;
    pxi_task_check_thread (task);
    if (pxi_task_is_cancelled (task))
        return PX_ECANCELLED;
    pxi_bytes *shared;
    px_err err = options.once ? check_once (task, point) : PX_OK;
    err = err == PX_OK ? take_shared (task, &options, how, &shared) : err;
    if (err != PX_OK)
        return err;
    pxi_pool *pool = task->fiber->pool;
    pxi_open_branch *open = new_branch (pool, task->fiber->thread);
    if (!open) {
        pxi_bytes_release (shared);
        return PX_ENOMEM;
    }
    pxi_run_tell_nests (pool, task->item);
    open->task = task;
    open->shared = shared;
    open->broadcasts = shared && how != PXI_SHARE_SMALL;
    if (open->broadcasts && !atomic_load_explicit (&pool->has_broadcast, memory_order_relaxed))
        atomic_store (&pool->has_broadcast, true);
    if (!shared && how != PXI_SHARE_SMALL)
        pxi_broadcast_inherit (open);
    open->point = point;
    open->fixed = options.number >= 0;
    open->number = open->fixed ? options.number : pxi_away_number (pool, point, &open->rises);
    if ((open->fixed || !open->number) && !task->item->owner) { /* perhaps no subtask leaves */
        pthread_mutex_lock (&pool->lock);
        pxi_lanes_number (pool, point, open->number);
        pthread_mutex_unlock (&pool->lock);
    }
    open->react = options.react;
    open->react_context = options.react_context;
    open->once = options.once;
    open->keeps = !task->item->owner && task->fiber->run->keeper && !open->once && !options.stay;
    open->stays = options.stay != 0;
    open->subtasks_max = options.subtasks_max;
    if (!open->subtasks_max && options.react)
        open->subtasks_max = SUBTASKS_OPEN;
    pxi_task_make_busy (task);
    task->item->busy |= BUSY_BRANCHED;
    open->next = task->branches;
    task->branches = open;
    *branch = pxi_branch_handle (open);
    return PX_OK;
}

px_err px_branch_open (px_task *task, const char *point, const px_branch_options *given,
                       px_branch *branch)
{
    return pxi_branch_open (task, point, given, PXI_SHARE_COPIED, branch);
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static void free_item (const pxi_open_branch *branch, pxi_item *item)
{
    pxi_item_free (branch->task->fiber->thread, item);
}

void pxi_item_outcome (const pxi_item *item, px_outcome *outcome)
{
    *outcome = (px_outcome){.code = item->code};
    if (item->code == PX_OK) {
        outcome->bytes = item->result ? pxi_bytes_data (item->result) : item->inline_result;
        outcome->bytes_size = item->result_size;
    } else {
        outcome->failures = item->failures.items;
        outcome->n_failures = item->failures.n;
        outcome->n_failures_dropped = item->failures.n_dropped;
    }
}

static void keep_causes (pxi_open_branch *branch, const pxi_item *item)
{
    branch->n_failed++;
    bool unwanted = atomic_load (&branch->cancelled) || branch->range || branch->calls;
    if (!branch->is_step && (!unwanted || item->code != PX_ECANCELLED))
        pxi_task_keep_causes (branch->task, item);
}

static void cancel (pxi_open_branch *branch)
{
    atomic_store (&branch->cancelled, true);
    pxi_run_cancelled (branch->task->fiber->pool, branch->task->fiber->run);
}

static void react (pxi_open_branch *branch, pxi_item *item)
{
    px_outcome outcome;
    bool wanted = branch->err == PX_OK && !branch->closed && !atomic_load (&branch->cancelled);
    pxi_item_outcome (item, &outcome);
    if (wanted) {
        branch->in_reaction = true;
        branch->err = branch->react (branch->react_context, item->index, &outcome);
        branch->in_reaction = false;
        if (branch->err != PX_OK)
            cancel (branch);
    }
    free_item (branch, item);
}

static void settle_chunk (pxi_open_branch *branch, pxi_item *item)
{
    px_err err = branch->range->ops->take (branch->range, item);
    if (branch->err == PX_OK)
        branch->err = err;
    item->back = false;
    free_item (branch, item);
}

void pxi_branch_settle (pxi_open_branch *branch, pxi_item *item)
{
    if (item->binding && !pxi_order_settle (item))
        return;
    if (__builtin_expect (item->request != NULL, 0))
        pxi_reuse_settle (branch->task->fiber->pool, item);
    if (__builtin_expect (item->kept != NULL, 0))
        pxi_keep_end (branch->task->fiber->pool, item);
    branch->n_done++;
    item->finished = true;
    pxi_task_hears (branch->task, item);
    item->next = NULL;
    if (item->code != PX_OK)
        keep_causes (branch, item);
    if (branch->range) {
        settle_chunk (branch, item);
        return;
    }
    if (branch->react) {
        react (branch, item);
        return;
    }
    if (branch->closed) {
        free_item (branch, item);
        return;
    }
    if (branch->ready_last)
        branch->ready_last->next = item;
    else
        branch->ready_first = item;
    branch->ready_last = item;
}

static void unpoke (const pxi_open_branch *branch)
{
    pxi_pool *pool = branch->task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    branch->range->poked = false;
    pthread_mutex_unlock (&pool->lock);
}

static void keep_returned (pxi_open_branch *branch, pxi_item *item)
{
    item->next = branch->returned;
    branch->returned = item;
}

/* Note the subtasks that other threads have finished, oldest first. */
void pxi_branch_drain (pxi_open_branch *branch)
{
    uintptr_t list = atomic_load_explicit (&branch->done, memory_order_relaxed);
    if (!list || branch->in_reaction)
        return;
    pxi_item *item = (pxi_item *)atomic_exchange_explicit (&branch->done, 0, memory_order_acquire);
    pxi_tsan_acquire (&branch->done);
    pxi_item *ordered = NULL;
    while (item) {
        pxi_item *next = item->next;
        item->next = ordered;
        ordered = item;
        item = next;
    }
    while (ordered) {
        pxi_item *next = ordered->next;
        if (branch->range && ordered == &branch->range->poke)
            unpoke (branch);
        else if (!ordered->owner)
            pxi_talk_woken (branch->task->fiber->pool, branch->task->fiber->run);
        else if (ordered->returned)
            keep_returned (branch, ordered);
        else
            pxi_batch_settle (branch, ordered);
        ordered = next;
    }
}

/* ---- progress: do one subtask here, or wait -------------------------------------------------- */

static bool run_newest_here (pxi_open_branch *branch)
{
    pxi_fiber *fiber = branch->task->fiber;
    pxi_deque *deque = &fiber->thread->deque;
    if (!pxi_fiber_has_room (fiber, __builtin_frame_address (0)))
        return false;
    pxi_item *item = branch->order ? pxi_order_take_returned (branch) : NULL;
    if (!item && !(item = pxi_deque_pop (deque)))
        return false;
    if (item->branch != branch) {
        pxi_deque_push (deque, item); /* its place has just become free */
        return false;
    }
    if (branch->n_added >= STOCKED_FROM)
        pxi_item_prefetch (deque->array[pxi_deque_newest (deque)]); /* the next one */
    if (__builtin_expect (atomic_load_explicit (&fiber->thread->seeks, memory_order_relaxed), 0))
        pxi_pool_begins (fiber->pool, fiber->thread);
    if (__builtin_expect (pxi_deque_has_note (deque, PXI_DEQUE_ASKED), 0))
        /* before a thief takes some by force, which interrupts this thread */
        pxi_deque_offer (deque);
    pxi_task_is_cancelled (branch->task); /* so that the subtask need not ask beyond it */
    pxi_task_execute (fiber, item);
    pxi_branch_settle (branch, item);
    return true;
}

/* Run a subtask for which no stack could be had. */
__attribute__ ((noinline, cold)) static bool run_returned (pxi_open_branch *branch)
{
    pxi_fiber *fiber = branch->task->fiber;
    pxi_item *item = branch->returned;
    if (!item)
        return false;
    branch->returned = item->next;
    item->returned = false;
    if (pxi_fiber_has_room (fiber, __builtin_frame_address (0)))
        pxi_task_execute (fiber, item);
    else
        pxi_item_fail_stack (fiber->pool, item);
    pxi_branch_settle (branch, item);
    return true;
}

px_err pxi_branch_attend (pxi_open_branch *branch)
{
    do
        pxi_branch_drain (branch);
    while (run_returned (branch));
    return branch->err;
}

/* Look at the clock, or give the slot up, if either is wanted. */
__attribute__ ((noinline, cold)) static bool heed (pxi_open_branch *branch)
{
    px_task *task = branch->task;
    bool is_late = pxi_deque_has_note (&task->fiber->thread->deque, ALERT_LATE);
    if (is_late)
        pxi_run_late (task->fiber, task->item);
    else if (!pxi_pool_over (task->fiber->pool))
        return false;
    else if (!run_returned (branch)) /* no other thread would find it */
        pxi_pool_give_way (task, &branch->done);
    return true;
}

/* Until fewer than `open_max` subtasks are without outcome, or one outcome can be given. */
static void advance (pxi_open_branch *branch, uint64_t open_max, bool one_will_do)
{
    px_task *task = branch->task;
    for (;;) {
        pxi_branch_drain (branch);
        if (branch->n_added - branch->n_done <= open_max || (one_will_do && branch->ready_first))
            break;
        if (pxi_deque_has_note (&task->fiber->thread->deque, ALERT_OVER | ALERT_LATE) &&
            heed (branch))
            continue;
        if (!run_newest_here (branch) && !run_returned (branch))
            pxi_fiber_wait (task, &branch->done);
    }
    /* A root may go on for long without closing the branch, and monitors would show subtasks that have ended. */
    if (__builtin_expect (!task->item->owner, 0) && branch->n_done == branch->n_added)
        pxi_lanes_count_branch (task->fiber->thread, branch);
}

/* ---- ranges ---------------------------------------------------------------------------------- */

/* False: all is done and settled, or nobody wants it and nothing is under way. */
static bool range_goes_on (pxi_open_branch *branch)
{
    pxi_range *range = branch->range;
    pxi_pool *pool = branch->task->fiber->pool;
    bool given_up = pxi_task_is_cancelled (branch->task) || branch->err != PX_OK ||
                    atomic_load (&branch->cancelled);
    pthread_mutex_lock (&pool->lock);
    range->closed |= given_up;
    given_up = range->closed;
    bool settled = range->n_cut == branch->n_done;
    bool over = settled && (given_up || pxi_cut_is_done (&range->cut));
    pthread_mutex_unlock (&pool->lock);
    if (given_up && !settled)
        pxi_away_withdraw (pool, branch);
    return !over;
}

/* In place, where the stack has room for it; otherwise by a thread, maybe this one. False: nothing for it. */
static bool run_chunk_here (pxi_open_branch *branch)
{
    pxi_fiber *fiber = branch->task->fiber;
    bool stuck = false;
    bool has_room = pxi_fiber_has_room (fiber, __builtin_frame_address (0));
    pxi_item *item = has_room ? pxi_chunk_here (fiber->thread, branch->range, &stuck) : NULL;
    stuck |= !has_room && fiber->squeezed;
    if (stuck)
        branch->err = PX_ENOMEM;
    if (!item)
        return stuck;
    pxi_task_execute (fiber, item);
    pxi_chunk_ended_here (fiber->pool, item);
    pxi_branch_settle (branch, item);
    return true;
}

px_err pxi_branch_run_range (pxi_open_branch *branch, pxi_range *range)
{
    px_task *task = branch->task;
    pxi_pool *pool = task->fiber->pool;
    branch->range = range;
    branch->function_index = range->task;
    pxi_range_begin (pool, range);
    for (;;) {
        pxi_branch_drain (branch);
        if (!range_goes_on (branch))
            break;
        if (pxi_pool_over (pool))
            pxi_pool_give_way (task, &branch->done);
        else if (!run_chunk_here (branch))
            pxi_fiber_wait (task, &branch->done);
    }
    pxi_range_end (pool, range);
    pxi_branch_drain (branch); /* a poke may have come */
    branch->range = NULL;
    branch->n_added = branch->n_done;
    px_err joined = px_branch_join (pxi_branch_handle (branch));
    px_branch_close (pxi_branch_handle (branch));
    return joined;
}

/* ---- add ------------------------------------------------------------------------------------- */

static bool items_room (pxi_open_branch *branch)
{
    if (branch->react || branch->n_added < branch->items_room)
        return true;
    size_t room = branch->items_room ? 2 * branch->items_room : 16;
    pxi_item **items = realloc (branch->items, room * sizeof *items);
    if (!items)
        return false;
    branch->items = items;
    branch->items_room = room;
    return true;
}

static px_err can_add (pxi_open_branch *branch, const void *input, size_t size)
{
    if (!input && size)
        return PX_EINVAL;
    if (pxi_task_is_cancelled (branch->task) || atomic_load (&branch->cancelled))
        return branch->err != PX_OK ? branch->err : PX_ECANCELLED;
    return check_size (branch->task, "an input", size);
}

/* Most branches have one kind of subtask: its index is looked up once. */
static bool know_function (pxi_open_branch *branch, px_task_fn *function)
{
    if (branch->function == function)
        return true;
    const pxi_pool *pool = branch->task->fiber->pool;
    int64_t index = pxi_pool_task_index (pool, function);
    if (index < 0)
        return false;
    branch->function = function;
    branch->function_index = (uint32_t)index;
    branch->call = (px_task_fn *)(uintptr_t)pool->config.module->task_calls[index];
    branch->reuses =
        pool->config.module->reuse_of[index] && !branch->once && pxi_reuse_name_task (branch);
    if (!branch->reuses && branch->keeps)
        pxi_keep_name_task (branch);
    return true;
}

/* Free an item that could not be pushed. */
static void free_unused (pxi_fiber *fiber, pxi_item *item)
{
    item->code = PX_ENOMEM;
    if (item->request)
        pxi_reuse_settle (fiber->pool, item);
    if (item->kept)
        pxi_keep_end (fiber->pool, item);
    pxi_item_free (fiber->thread, item);
}

/* Return true if the subtask has an outcome, or waits until it is known whether there is one. */
static bool asks (pxi_pool *pool, const pxi_open_branch *branch, pxi_item *item)
{
    return branch->reuses ? pxi_reuse_ask (pool, item) : pxi_keep_ask (pool, item);
}

/* Return the next subtask of a branch, without its input. NULL = out of memory. */
static inline pxi_item *next_item (pxi_open_branch *branch, pxi_thread *thread)
{
    if (__builtin_expect (!thread->items, 0) && branch->n_added >= STOCKED_FROM)
        pxi_item_stock (thread, branch->n_added);
    pxi_item *item = items_room (branch) ? pxi_item_new (thread) : NULL;
    if (!item)
        return NULL;
    if (branch->n_added >= STOCKED_FROM && thread->items)
        pxi_item_prefetch (thread->items); /* the next one */
    item->typed = NULL;
    item->owner = branch->task;
    item->index = branch->n_added;
    item->branch = branch;
    item->function = branch->call;
    item->task = branch->function_index;
    return item;
}

static inline void count_added (pxi_open_branch *branch, pxi_thread *thread, pxi_item *item)
{
    if (!branch->react)
        branch->items[branch->n_added] = item;
    branch->n_added++;
    thread->n_known += !branch->counted;
}

static px_err push (pxi_open_branch *branch, const void *input, size_t input_size)
{
    pxi_fiber *fiber = branch->task->fiber;
    pxi_thread *thread = fiber->thread;
    pxi_item *item = next_item (branch, thread);
    if (!item)
        return PX_ENOMEM;
    bool has_room = pxi_item_set_input (item, input, input_size);
    if (has_room && branch->order) {
        item->binding = ITEM_BLANK;
        if (branch->reuses || branch->keeps)
            pxi_order_bind (item, true);
    }
    bool waits = has_room && __builtin_expect (branch->reuses || branch->keeps, 0) &&
                 asks (fiber->pool, branch, item);
    if (__builtin_expect (fiber->run->orphans != NULL, 0) && has_room && !waits)
        waits = pxi_orphans_added (item);
    pxi_row_publish (fiber); /* thieves take the oldest subtask first, also if it was spawned */
    if (!waits && (!has_room || !pxi_deque_push (&thread->deque, item))) {
        free_unused (fiber, item);
        return PX_ENOMEM;
    }
    count_added (branch, thread, item);
    if (__builtin_expect (input_size > ITEM_INPUT_LARGE, 0)) {
        /* until it is alerted: at worst a small one is sent by others, too */
        thread->bulky |= input_size > BULKY_SIZE;
        pxi_cycle_maybe_look (branch->task);
    }
    pxi_pool_pushed (fiber->pool, thread);
    return PX_OK;
}

/* Give the core a subtask with data or resources. Only one without data is memoized. */
static px_err hand (pxi_open_branch *branch, const void *input, size_t input_size,
                    const px_data *data, size_t n)
{
    pxi_fiber *fiber = branch->task->fiber;
    pxi_item *item = next_item (branch, fiber->thread);
    if (!item)
        return PX_ENOMEM;
    px_err err = pxi_data_set_input (item, data, n, input, input_size) ? PX_OK : PX_ENOMEM;
    const bool reuses = branch->reuses && !n && !branch->stays;
    pxi_resources_attach (item);
    if (err == PX_OK && branch->order)
        pxi_order_bind (item, true);
    if (err == PX_OK && !(reuses ? pxi_reuse_ask (fiber->pool, item)
                                 : branch->keeps && pxi_keep_ask (fiber->pool, item))) {
        pthread_mutex_lock (&fiber->pool->lock);
        err = pxi_away_hand (fiber->pool, item);
        pthread_mutex_unlock (&fiber->pool->lock);
    }
    if (err == PX_OK)
        count_added (branch, fiber->thread, item);
    else
        free_unused (fiber, item);
    return err;
}

/* Threads count for themselves, and the run hears of it at their next look at the clock. That may be after the first
 * subtask, which can take hours. So it hears of these now, unless they are fewer than usually lie between two looks. */
void pxi_branch_expect (px_branch handle, uint64_t n, bool patient)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    branch->patient = patient;
    pxi_fiber *fiber = branch->task->fiber;
    pxi_thread *thread = fiber->thread;
    branch->counted = true;
    branch->n_expected = n;
    thread->n_known += n;
    /* it joins as soon as all are there */
    atomic_store_explicit (&thread->seeks, n > 0, memory_order_relaxed);
    if (n < thread->look_every)
        return;
    atomic_store_explicit (&fiber->run->told_ns, 0, memory_order_relaxed);
    pxi_run_account (thread, fiber->run, pxi_clock_ns ());
}

void pxi_branch_offer (px_branch handle)
{
    const pxi_open_branch *branch = pxi_branch_look_up (handle);
    pxi_deque *deque = &branch->task->fiber->thread->deque;
    if (pxi_deque_size (deque) > 1)
        pxi_deque_offer (deque);
}

/* Check a subtask, and wait until the branch has fewer than `open_max` without an outcome; 0 = any number. */
static inline px_err prepare (pxi_open_branch *branch, px_task_fn *function, const void *input,
                              size_t size, uint32_t open_max)
{
    pxi_task_check_thread (branch->task);
    px_err err = can_add (branch, input, size);
    if (err != PX_OK)
        return err;
    if (!know_function (branch, function))
        return pxi_task_refuse_function (branch->task, function);
    if (open_max && branch->n_added - branch->n_done >= open_max && !branch->in_reaction)
        advance (branch, open_max - 1, false);
    return branch->err;
}

px_err px_branch_add (px_branch handle, px_task_fn *function, const void *input, size_t input_size)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    if (__builtin_expect (branch->stays, 0))
        return px_branch_add_data (handle, function, input, input_size, NULL, 0);
    px_err err = prepare (branch, function, input, input_size, branch->subtasks_max);
    if (err == PX_OK && pxi_task_required (branch->task))
        return hand (branch, input, input_size, NULL, 0);
    return err != PX_OK ? err : push (branch, input, input_size);
}

px_err px_branch_add_data (px_branch handle, px_task_fn *function, const void *input,
                           size_t input_size, const px_data *data, size_t n)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    if (!n && !branch->stays)
        return px_branch_add (handle, function, input, input_size);
    static_assert (PX_DATA_MAX == PXI_DATA_MAX, "as peerexec/data.h says");
    if (branch->stays && branch->n_added >= PXI_DATA_MAX) { /* the core counts all branches */
        px_task_fail_at (branch->task, "", 0, PXI_DATA_FULL_TEXT);
        return PX_EFULL;
    }
    px_err err = pxi_data_check (branch->task, data, n);
    if (err == PX_OK)
        err = prepare (branch, function, input, input_size,
                       branch->subtasks_max ? branch->subtasks_max : SUBTASKS_OPEN);
    if (err == PX_OK)
        err = check_size (branch->task, "an input (including data references)",
                          input_size + n * sizeof *data);
    return err != PX_OK ? err : hand (branch, input, input_size, data, n);
}

/* A task that runs again makes new buffers, so it may have steps although they start at most once. */
px_err pxi_branch_step (px_task *task, px_task_fn *function, pxi_bytes *input, uint32_t n_names,
                        bool stays, pxi_item **step)
{
    pxi_fiber *fiber = task->fiber;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch handle = {0};
    options.number = 1;
    options.stay = stays;
    px_err err = pxi_branch_open (task, "", &options, PXI_SHARE_SMALL, &handle);
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (branch) {
        branch->is_step = branch->once = true;
        branch->keeps = false;
    }
    pxi_item *item =
        branch && know_function (branch, function) ? next_item (branch, fiber->thread) : NULL;
    if (!item) {
        pxi_bytes_release (input);
        px_branch_close (handle);
        return err != PX_OK ? err : PX_ENOMEM;
    }
    item->input_bytes = input;
    item->input = (const px_data *)pxi_bytes_data (input) + n_names;
    item->input_size = pxi_bytes_size (input) - n_names * sizeof (px_data);
    pthread_mutex_lock (&fiber->pool->lock);
    err = pxi_away_hand (fiber->pool, item);
    pthread_mutex_unlock (&fiber->pool->lock);
    if (err != PX_OK) {
        free_unused (fiber, item);
        px_branch_close (handle);
        return err;
    }
    count_added (branch, fiber->thread, item);
    *step = item;
    return PX_OK;
}

/* ---- join and results ------------------------------------------------------------------------ */

px_err px_branch_join (px_branch handle)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    pxi_task_check_thread (branch->task);
    if (branch->in_reaction)
        return PX_ESTATE;
    advance (branch, 0, false);
    if (branch->err != PX_OK)
        return branch->err;
    if (pxi_task_is_cancelled (branch->task) || atomic_load (&branch->cancelled))
        return PX_ECANCELLED;
    return branch->n_failed ? PX_EFAILED : PX_OK;
}

px_err px_branch_result (px_branch handle, uint64_t index, px_outcome *outcome)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    if (branch->react)
        return PX_ESTATE;
    if (index >= branch->n_added || !outcome)
        return PX_EINVAL;
    const pxi_item *item = branch->items[index];
    if (!item || item->given)
        return PX_ESTATE;
    if (!item->finished)
        pxi_branch_drain (
            branch); /* so that a task which asks again and again without joining sees it */
    if (!item->finished) {
        pxi_watch_look (branch->task->fiber->thread); /* and brings it in */
        pxi_branch_drain (branch);
    }
    if (!item->finished)
        return PX_EAGAIN;
    pxi_item_outcome (item, outcome);
    return PX_OK;
}

px_err px_branch_data (px_branch handle, uint64_t index, px_data *data)
{
    px_outcome outcome;
    px_err err = data ? px_branch_result (handle, index, &outcome) : PX_EINVAL;
    if (err != PX_OK || !pxi_branch_look_up (handle)->stays)
        return err != PX_OK ? err : PX_ESTATE;
    if (!px_outcome_data (&outcome))
        return PX_EFAILED;
    *data = *px_outcome_data (&outcome);
    return PX_OK;
}

static void drop_given (pxi_open_branch *branch)
{
    pxi_item *item = branch->given;
    if (!item)
        return;
    branch->items[item->index] = NULL;
    free_item (branch, item);
    branch->given = NULL;
}

px_err px_branch_next (px_branch handle, uint64_t *index, px_outcome *outcome)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    pxi_task_check_thread (branch->task);
    if (branch->react)
        return PX_ESTATE;
    if (!outcome)
        return PX_EINVAL;
    drop_given (branch);
    if (pxi_task_is_cancelled (branch->task))
        return PX_ECANCELLED;
    advance (branch, 0, true);
    pxi_item *item = branch->ready_first;
    if (!item)
        return PX_EEND;
    branch->ready_first = item->next;
    if (!branch->ready_first)
        branch->ready_last = NULL;
    item->given = true;
    branch->given = item;
    if (index)
        *index = item->index;
    pxi_item_outcome (item, outcome);
    return PX_OK;
}

/* ---- cancel and close ------------------------------------------------------------------------ */

static void give_up (pxi_open_branch *branch)
{
    cancel (branch);
    pxi_away_withdraw (branch->task->fiber->pool, branch);
}

px_err px_branch_cancel (px_branch handle)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    give_up (branch);
    return PX_OK;
}

static void free_results (pxi_open_branch *branch)
{
    drop_given (branch);
    while (branch->ready_first) {
        pxi_item *item = branch->ready_first;
        branch->ready_first = item->next;
        free_item (branch, item);
    }
    branch->ready_last = NULL;
}

static void unlink_branch (px_task *task, pxi_open_branch *branch)
{
    pxi_open_branch **link = &task->branches;
    while (*link != branch)
        link = &(*link)->next;
    *link = branch->next;
}

/* With everything settled: nobody else knows the branch, but where something was handed over. */
static void release (px_task *task, pxi_open_branch *branch)
{
    pxi_lanes_closes (task->fiber->thread, branch);
    if (atomic_load_explicit (&branch->id, memory_order_relaxed))
        pxi_away_withdraw (task->fiber->pool, branch);
    unlink_branch (task, branch);
    free_branch (task->fiber->thread, branch);
}

/* First of all closed: a reaction must not see what is drained here. Its task may have returned, and with it what the
 * reaction's context points to. */
static void mark_closed (pxi_open_branch *branch)
{
    branch->closed = true;
    pxi_branch_drain (branch);
    free_results (branch);
    branch->generation++;
}

/* The handle is dead at once. What still runs somewhere keeps the branch until the task ends:
 * closing never blocks, returning from a task may. */
px_err px_branch_close (px_branch handle)
{
    pxi_open_branch *branch = pxi_branch_look_up (handle);
    if (!branch)
        return PX_ESTALE;
    if (branch->in_reaction)
        return PX_ESTATE;
    mark_closed (branch);
    if (branch->n_added != branch->n_done)
        give_up (branch);
    else
        release (branch->task, branch);
    return PX_OK;
}

void pxi_branch_finish (px_task *task, pxi_open_branch *branch)
{
    if (!branch->closed)
        mark_closed (branch);
    if (branch->n_added != branch->n_done)
        give_up (branch);
    advance (branch, 0, false);
    release (task, branch);
}
