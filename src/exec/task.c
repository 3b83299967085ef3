/* Executing a task, its result, and its failure with everything that led to it. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/report.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/print.h"
#include "exec/async.h"
#include "exec/branch.h"
#include "exec/broadcast.h"
#include "exec/call.h"
#include "exec/fiber.h"
#include "exec/lanes.h"
#include "exec/order.h"
#include "exec/pool.h"
#include "exec/purity/purity.h"
#include "exec/resident/buffers.h"
#include "exec/reuse.h"
#include "exec/run.h"
#include "exec/task.h"
#include "module/files.h"
#include "module/image.h"

enum { TIMED_EVERY_MAX = 65536 };
#define TIMED_NS (10 * PXI_MS)

/* ---- chains of failures ---------------------------------------------------------------------- */

static char *copy_text (const char *text)
{
    return strdup (text ? text : "");
}

static void failure_free (px_failure *failure)
{
    free ((char *)failure->task);
    free ((char *)failure->peer);
    free ((char *)failure->file);
    free ((char *)failure->message);
}

static bool failures_room (pxi_failures *list)
{
    if (list->n < list->room)
        return true;
    size_t room = list->room ? 2 * list->room : 4;
    px_failure *items = realloc (list->items, room * sizeof *items);
    if (!items)
        return false;
    list->items = items;
    list->room = room;
    return true;
}

/* Over the limit, or out of memory: counted, not kept. */
px_err pxi_failures_add (pxi_failures *list, const px_failure *failure, uint32_t level)
{
    if (list->n == PXI_FAILURES_MAX || !failures_room (list)) {
        list->n_dropped++;
        return PX_EFULL;
    }
    px_failure copy = *failure;
    copy.level = level;
    copy.task = copy_text (failure->task);
    copy.peer = copy_text (failure->peer);
    copy.file = copy_text (failure->file);
    copy.message = copy_text (failure->message);
    if (!copy.task || !copy.peer || !copy.file || !copy.message) {
        failure_free (&copy);
        list->n_dropped++;
        return PX_ENOMEM;
    }
    list->items[list->n++] = copy;
    return PX_OK;
}

void pxi_failures_append (pxi_failures *list, const pxi_failures *more, uint32_t levels)
{
    for (size_t i = 0; i < more->n; i++)
        pxi_failures_add (list, &more->items[i], more->items[i].level + levels);
    list->n_dropped += more->n_dropped;
}

void pxi_failures_fini (pxi_failures *list)
{
    for (size_t i = 0; i < list->n; i++)
        failure_free (&list->items[i]);
    free (list->items);
    memset (list, 0, sizeof *list);
}

/* ---- execution ------------------------------------------------------------------------------- */

pxi_trouble *pxi_task_trouble (px_task *task)
{
    pxi_task_make_busy (task);
    if (!task->trouble)
        task->trouble = calloc (1, sizeof *task->trouble);
    return task->trouble;
}

static void trouble_free (pxi_trouble *trouble)
{
    pxi_failures_fini (&trouble->causes);
    pxi_bytes_release_all (trouble->read, trouble->n_read);
    free (trouble->read);
    pxi_bytes_release (trouble->answer);
    pxi_bytes_release (trouble->note);
    free (trouble->message);
    free (trouble);
}

static const char *message_of (const pxi_trouble *trouble, px_err code)
{
    if (trouble->message)
        return trouble->message;
    /* a call says so by this code: a task that copes with the failure may return another for a reason of its own */
    bool by_subtask = trouble->causes.n && code == PX_EFAILED;
    return by_subtask ? "a subtask failed" : px_err_text (code);
}

uint64_t pxi_item_index (const pxi_item *item)
{
    uint64_t index = item->typed ? 0 : item->index;
    for (const pxi_item *older = item->typed ? pxi_item_older (item, item->owner) : NULL; older;
         older = pxi_item_older (older, item->owner))
        index++;
    return index;
}

static void describe_failure (px_task *task, px_err code)
{
    static const pxi_trouble none = {0};
    const pxi_trouble *trouble =
        (task->item->busy & BUSY_SET) && task->trouble ? task->trouble : &none;
    pxi_item *item = task->item;
    const pxi_pool *pool = task->fiber->pool;
    char name[PX_TASK_NAME_SIZE];
    pxi_pool_name_task (pool, item, name);
    px_failure own = {
        .code = code,
        .attempt = item->owner ? item->attempts : item->run->attempt,
        .line = (uint32_t)trouble->line,
        .index = pxi_item_index (item),
        .task = name,
        .peer = pool->config.peer_name,
        .file = trouble->file,
        .message = message_of (trouble, code),
    };
    pxi_failures_fini (&item->failures);
    pxi_failures_add (&item->failures, &own, 0);
    pxi_failures_append (&item->failures, &trouble->causes, 1);
    const bool is_declined = !item->owner && task->fiber->run->cannot; /* it runs elsewhere */
    if (code != PX_ECANCELLED && !is_declined)
        pxi_lanes_failed (task, own.attempt, 0, NULL, trouble->causes.n ? NULL : own.message);
}

/* A cause, not the task's own message: most code says something of its own when a call fails. The function's name is
 * looked for in a file, so only once where a loop goes on with the same one. */
px_err pxi_task_refuse_function (px_task *task, px_task_fn *function)
{
    pxi_trouble *trouble = pxi_task_trouble (task);
    if (!trouble || trouble->stranger == function)
        return PX_ENOTASK;
    trouble->stranger = function;
    char name[PXI_FUNCTION_TEXT_SIZE], message[2 * PXI_FUNCTION_TEXT_SIZE];
    pxi_image_name_function (function, name);
    snprintf (message, sizeof message,
              "this function is not a task of this module: register it with PX_TASK (%s)",
              strchr (name, ' ') ? "..." : name);
    const px_failure cause = {.code = PX_ENOTASK,
                              .task = name,
                              .peer = task->fiber->pool->config.peer_name,
                              .message = message};
    pxi_failures_add (&trouble->causes, &cause, 0);
    return PX_ENOTASK;
}

/* Turn a task's return value into one of our codes. A task that has said why it fails has only a wrong number. */
static px_err known_code (px_task *task, px_err code)
{
    if (pxi_err_is_known (code))
        return code;
    if (!pxi_task_trouble (task) || task->trouble->message)
        return PX_EFAILED;
    return px_task_fail_at (task, "", 0,
                            "the task returned %d, which is not a px_err: return px_task_return "
                            "(...), px_task_fail (...) or the px_err of a call",
                            (int)code);
}

/* One level deeper when the task ends. */
void pxi_task_keep_causes (px_task *task, const pxi_item *item)
{
    if (pxi_task_trouble (task))
        pxi_failures_append (&task->trouble->causes, &item->failures, 0);
}

void pxi_task_hears (px_task *task, const pxi_item *item)
{
    bool may_succeed =
        item->code != PX_OK && item->code != PX_EFAILED && item->code != PX_ECANCELLED;
    if (item->bound || may_succeed)
        pxi_fiber_bind (task->fiber);
}

static void drop_result (pxi_item *item)
{
    pxi_bytes_release (item->result);
    item->result = NULL;
    item->result_size = 0;
}

/* The run has failed for another reason, so nobody reads this one. A cycle leaves thousands of such tasks. */
static bool is_pointless (const px_task *task)
{
    const pxi_pool_run *run = task->fiber->run;
    return atomic_load (&run->stopped) && run->failed.n;
}

/* After its code: what it left behind, and its outcome. */
void pxi_task_end (px_task *task, px_err code)
{
    pxi_item *item = task->item;
    if (pxi_task_spawned (task))
        pxi_spawn_finish (task);
    if ((item->busy & BUSY_SET) && task->trouble && task->trouble->resident)
        pxi_buffers_end (task);
    while ((item->busy & BUSY_SET) && task->branches)
        pxi_branch_finish (task, task->branches);
    if ((item->busy & BUSY_SET) && task->trouble && task->trouble->has_asyncs)
        pxi_async_end_task (task);
    if (pxi_task_is_cancelled (task))
        code = PX_ECANCELLED;
    if (__builtin_expect (code != PX_OK, 0))
        code = known_code (task, code);
    item->code = code;
    if (code != PX_OK) {
        drop_result (item);
        if (!is_pointless (task))
            describe_failure (task, code);
    }
    if ((item->busy & BUSY_SET) && task->trouble) {
        task->fiber->n_requiring -= task->trouble->required.cpus != 0;
        trouble_free (task->trouble);
    }
    item->busy = 0;
}

static px_err call_typed (px_task *task, pxi_item *item)
{
    void *room = item->inline_result;
    item->result_size = item->typed->result_size;
    if (item->result_size > ITEM_RESULT_INLINE) {
        item->result = pxi_bytes_new (item->result_size);
        room = pxi_bytes_data (item->result);
    }
    return room ? item->typed->typed (task, pxi_item_input (item), room) : PX_ENOMEM;
}

/* Those in place are counted by their number until the next look, as known and done: those of branches
 * were known when they were added. */
static void count (pxi_fiber *fiber, const pxi_item *item, bool in_place, bool ran)
{
    pxi_thread *thread = fiber->thread;
    if (!in_place) {
        thread->n_done += ran;
        thread->n_known += ran && item->typed;
        return;
    }
    thread->n_done -= !ran;
    thread->n_known -= !ran || !item->typed;
    if (pxi_thread_should_look (thread))
        pxi_run_progress (fiber, item);
}

static const px_cost_def *cost_of (const pxi_pool *pool, const pxi_item *item)
{
    return pool->declares ? pool->config.module->cost_of[pxi_pool_task_of (pool, item)] : NULL;
}

/* Return a declared cost as a whole number. A value that is no number, or impossible, counts as 0 = not declared. */
static uint64_t to_whole (double value)
{
    return value > 0 && value < 0x1p62 ? (uint64_t)value : value >= 0x1p62 ? UINT64_C (1) << 62 : 0;
}

static uint64_t whole (const pxi_pool *pool, px_cost_fn *function, const pxi_item *item,
                       double scale)
{
    const px_call_def *call =
        pxi_item_typed (item) ? pxi_call_of (pool, pxi_item_typed (item)) : NULL;
    const size_t size = call && call->pack ? PX_CALL_UNPACKED : item->input_size;
    return function ? to_whole (scale * function (pxi_item_input (item), size)) : 0;
}

pxi_cost_declared pxi_task_declared (const pxi_pool *pool, const pxi_item *item)
{
    const px_cost_def *cost = cost_of (pool, item);
    if (!cost)
        return (pxi_cost_declared){0};
    uint64_t bytes = whole (pool, cost->result_bytes, item, 1);
    return (pxi_cost_declared){whole (pool, cost->work, item, 1e9), bytes ? bytes + 1 : 0};
}

uint64_t pxi_task_limit_ns (const pxi_pool *pool, const pxi_item *item)
{
    const px_cost_def *cost = cost_of (pool, item);
    return cost ? whole (pool, cost->limit_s, item, 1e9) : 0;
}

/* Start the task's time limit. Without memory for it, the task has no limit. */
static void begin_limit (px_task *task)
{
    uint64_t limit_ns = pxi_task_limit_ns (task->fiber->pool, task->item);
    pxi_trouble *trouble = limit_ns ? pxi_task_trouble (task) : NULL;
    if (!trouble)
        return;
    trouble->limit_ns = limit_ns;
    trouble->until_ns = pxi_clock_ns () - pxi_pool_suspended_ns (task->fiber->pool) + limit_ns;
}

uint64_t pxi_task_deadline_ns (const px_task *task)
{
    const pxi_trouble *trouble = (task->item->busy & BUSY_SET) ? task->trouble : NULL;
    return trouble && trouble->until_ns
               ? trouble->until_ns + pxi_pool_suspended_ns (task->fiber->pool)
               : UINT64_MAX;
}

static bool is_over_limit (const px_task *task)
{
    uint64_t until_ns = pxi_task_deadline_ns (task);
    return until_ns != UINT64_MAX && pxi_clock_ns () >= until_ns;
}

static px_err fail_over_limit (px_task *task)
{
    char text[64];
    pxi_format (text, sizeof text, "the task exceeded its time limit of %.3g s",
                (double)task->trouble->limit_ns / 1e9);
    px_task_fail_at (task, "", 0, "%s", text);
    return PX_ETIMEOUT;
}

/* An outer limit that ends earlier stays in force, and is reported when its own call returns. */
px_err px_call_limited (px_task *task, double limit_s, px_root_fn *function, void *context)
{
    pxi_trouble *trouble = pxi_task_trouble (task);
    if (!trouble)
        return PX_ENOMEM;
    const uint64_t outer_limit_ns = trouble->limit_ns, outer_until_ns = trouble->until_ns;
    const uint64_t limit_ns = to_whole (limit_s * 1e9);
    const uint64_t until_ns =
        pxi_clock_ns () - pxi_pool_suspended_ns (task->fiber->pool) + limit_ns;
    if (!limit_ns || (outer_until_ns && outer_until_ns < until_ns))
        return function (task, context);
    trouble->limit_ns = limit_ns;
    trouble->until_ns = until_ns;
    px_err code = function (task, context);
    if (is_over_limit (task))
        code = fail_over_limit (task);
    trouble->limit_ns = outer_limit_ns;
    trouble->until_ns = outer_until_ns;
    return code;
}

/* One of so many is timed that it is about one in TIMED_NS: the clock costs more than many a subtask. */
static bool is_timed (pxi_thread *thread, const pxi_item *item)
{
    if (__builtin_expect (--thread->n_until_timed > 0, 1))
        return false;
    thread->n_until_timed = thread->timed_every;
    return item->owner != NULL && !pxi_item_is_chunk (item); /* chunks are told by their range */
}

/* Note how long a task took. If the task waited, its time means nothing, only that it had subtasks. */
static void timed (pxi_fiber *fiber, const pxi_item *item, uint64_t began_ns, bool waited,
                   bool nests)
{
    pxi_thread *thread = fiber->thread;
    uint64_t ended_ns = pxi_clock_ns (), took_ns = ended_ns - began_ns + 1;
    uint64_t every = TIMED_NS / took_ns;
    if (!waited && !nests)
        thread->timed_every = every < 1                 ? 1
                              : every > TIMED_EVERY_MAX ? TIMED_EVERY_MAX
                                                        : (uint32_t)every;
    if (!waited && !nests)
        pxi_lanes_timed (thread, item, took_ns);
    if (nests || !waited)
        pxi_run_tell_duration (fiber->pool, item, began_ns, ended_ns, nests);
}

/* Have count () look at the clock. What the thread has counted so far stays as it is. */
static void look_next (pxi_thread *thread)
{
    thread->counted_from -= thread->n_until_look - 1;
    thread->n_until_look = 1;
}

/* A C++ call returns no value to have its caller run it again, which would be outside its reservation. */
static bool is_bounced (const pxi_fiber *fiber, const pxi_item *root)
{
    const pxi_module *module = fiber->pool->config.module;
    if (!fiber->run->granted.cpus || root->result_size || !module->n_calls)
        return false;
    return module->call_of[root->task] && module->call_of[root->task]->pack;
}

/* On the current stack, whoever's it is. */
void pxi_task_execute (pxi_fiber *fiber, pxi_item *item)
{
    if (item->binding == ITEM_BLANK && !pxi_order_bind (item, false)) {
        item->code = PX_OK;
        return;
    }
    px_task *below = fiber->task;
    px_task task = {.fiber = fiber, .item = item};
    fiber->task = &task;
    px_err code = PX_ECANCELLED;
    bool runs = !pxi_task_is_cancelled (&task);
    const pxi_thread *thread = fiber->thread;
    uint32_t n_left = fiber->n_left, n_bound = pxi_fiber_n_bound (fiber),
             n_until_look = thread->n_until_look;
    uint64_t began_ns =
        is_timed (fiber->thread, item) ? pxi_lanes_time (fiber, item, below != NULL) : 0;
    if (__builtin_expect (fiber->pool->declares, 0))
        begin_limit (&task);
    if (__builtin_expect (item->kept != NULL, 0))
        item->kept->began_ns = pxi_clock_ns ();
    if (__builtin_expect (!item->owner, 0) && runs)
        runs = pxi_purity_begin_run (&task) && (code = pxi_broadcast_fetch (&task)) == PX_OK;
    pxi_lanes_show (fiber->thread, item, began_ns != 0);
    if (runs)
        code = item->typed ? call_typed (&task, item)
                           : item->function (&task, item->input, item->input_size);
    if (__builtin_expect (!item->owner, 0) && code == PX_OK && is_bounced (fiber, item))
        code = PX_EFAILED;
    if (__builtin_expect (is_over_limit (&task), 0))
        code = fail_over_limit (&task);
    bool nests = (item->busy & BUSY_BRANCHED) || pxi_task_spawned (&task) ||
                 (fiber->thread == thread && thread->n_until_look != n_until_look);
    pxi_task_end (&task, code);
    if (__builtin_expect (!item->owner, 0))
        pxi_call_end_root (item);
    item->bound = pxi_fiber_n_bound (fiber) != n_bound;
    if (__builtin_expect (began_ns != 0, 0)) {
        if (code == PX_OK && item->code == PX_OK)
            timed (fiber, item, began_ns, fiber->n_left != n_left, nests);
        if (below)
            look_next (fiber->thread); /* the next tasks may take hours */
    }
    fiber->task = below;
    if (below)
        pxi_lanes_show (fiber->thread, below->item, false);
    count (fiber, item, below != NULL, runs);
    if (item->binding)
        pxi_order_ended (item);
}

pxi_bytes *pxi_item_value (const pxi_item *item)
{
    if (!item->result_size)
        return NULL;
    return item->result ? pxi_bytes_acquire (item->result)
                        : pxi_bytes_copy (item->inline_result, item->result_size);
}

bool pxi_item_set_input (pxi_item *item, const void *input, size_t size)
{
    item->input_size = size;
    if (size <= ITEM_INPUT_INLINE) {
        if (size)
            memcpy (item->inline_input, input, size);
        item->input = item->inline_input;
        return true;
    }
    item->input_bytes = pxi_bytes_copy (input, size);
    item->input = pxi_bytes_data (item->input_bytes);
    return item->input_bytes != NULL;
}

/* ---- cancelling ------------------------------------------------------------------------------ */

static bool flag_of (const pxi_item *item)
{
    if (atomic_load_explicit (&item->cancelled, memory_order_relaxed))
        return true;
    if (item->binding == ITEM_BOUND && item->index > atomic_load (&item->branch->order->last))
        return true;
    return !item->typed && item->branch &&
           atomic_load_explicit (&item->branch->cancelled, memory_order_relaxed);
}

/* Something of the run was cancelled since the task last looked. */
bool pxi_task_ask_ancestors (const px_task *task)
{
    const pxi_pool_run *run = task->fiber->run;
    uint64_t cancels = atomic_load (&run->cancels);
    if (atomic_load (&run->stopped))
        return true;
    for (const px_task *at = task; at; at = at->item->owner) {
        if (atomic_load_explicit (&at->item->checked, memory_order_relaxed) == cancels)
            break;
        if (flag_of (at->item))
            return true;
    }
    atomic_store_explicit (&task->item->checked, cancels, memory_order_relaxed);
    task->item->busy |= BUSY_LOOKED;
    return false;
}

bool pxi_item_is_unwanted (const pxi_item *item)
{
    const pxi_pool_run *run = pxi_item_run (item);
    bool is_unwanted = atomic_load (&run->stopped);
    for (const pxi_item *at = atomic_load (&run->cancels) ? item : NULL; at && !is_unwanted;
         at = at->owner ? at->owner->item : NULL)
        is_unwanted = flag_of (at);
    return is_unwanted;
}

/* ---- the public calls ------------------------------------------------------------------------ */

px_err px_task_result (px_task *task, size_t size, void **bytes)
{
    pxi_item *item = task->item;
    size_t size_max = task->fiber->pool->config.result_size_max;
    if (item->typed)
        return PX_ESTATE; /* its result has a place already */
    if (size > size_max) {
        px_task_fail_at (task, "", 0, "a result" PXI_OVER_LIMIT PXI_RESULT_RAISED, size, size_max,
                         (double)size_max / (1 << 20));
        return PX_ETOOBIG;
    }
    pxi_bytes *room = NULL;
    if (size > ITEM_RESULT_INLINE && !(room = pxi_bytes_new (size)))
        return PX_ENOMEM;
    drop_result (item);
    item->result = room;
    item->result_size = size;
    *bytes = room ? pxi_bytes_data (room) : item->inline_result;
    return PX_OK;
}

px_err px_task_return (px_task *task, const void *bytes, size_t size)
{
    void *room;
    if (!bytes && size)
        return PX_EINVAL;
    px_err err = px_task_result (task, size, &room);
    if (err == PX_OK && size)
        memcpy (room, bytes, size);
    return err;
}

static px_err fail (px_task *task, const char *file, int line, const char *format,
                    va_list arguments)
{
    pxi_trouble *trouble = pxi_task_trouble (task);
    if (!trouble)
        return PX_EFAILED;
    char *message = malloc (PXI_TEXT_MAX);
    if (message)
        vsnprintf (message, PXI_TEXT_MAX, format, arguments);
    free (trouble->message);
    trouble->message = message;
    trouble->file = file;
    trouble->line = line;
    return PX_EFAILED;
}

px_err px_task_fail_at (px_task *task, const char *file, int line, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    px_err err = fail (task, file, line, format, arguments);
    va_end (arguments);
    return err;
}

px_err px_task_cannot (px_task *task, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    px_err err = fail (task, "", 0, format, arguments);
    va_end (arguments);
    if (!task->item->owner)
        task->fiber->run->cannot = true;
    return err;
}

px_err px_task_refuse (px_task *task, const px_reason *reason)
{
    char sentence[PX_WHY_SIZE];
    pxi_pool_run *run = task->fiber->run;
    if (!task->item->owner && (run->reason || (run->reason = malloc (sizeof *run->reason))))
        *run->reason = *reason;
    return px_task_cannot (task, "%s", pxi_reason_word (reason, sentence, sizeof sentence));
}

int px_task_cancelled (const px_task *task)
{
    return pxi_task_is_cancelled (task) || is_over_limit (task);
}

pxi_bytes *pxi_item_shared_bytes (const pxi_item *item)
{
    if (!item->owner)
        return item->run->shared;
    return pxi_item_typed (item) ? NULL : item->branch->shared;
}

pxi_bytes *pxi_task_shared_bytes (const px_task *task)
{
    pxi_bytes *own = pxi_item_shared_bytes (task->item);
    return own ? own : pxi_broadcast_of (task->fiber->pool, task->item);
}

const void *px_task_shared (px_task *task, size_t *size)
{
    const pxi_bytes *shared = pxi_task_shared_bytes (task);
    if (size)
        *size = pxi_bytes_size (shared);
    return pxi_bytes_data (shared);
}

const void *px_shared (size_t *size)
{
    const pxi_thread *thread = pxi_thread_self ();
    if (thread && thread->current && thread->current->task)
        return px_task_shared (thread->current->task, size);
    if (size)
        *size = 0;
    return NULL;
}

void px_task_show_failure (px_task *task, const char *message)
{
    pxi_lanes_failed (task, PXI_MISHAP_SHOWN, 0, NULL, message);
}

void px_task_show_unit_failure (px_task *task, uint64_t number, const char *summary,
                                const char *message)
{
    pxi_lanes_failed (task, PXI_MISHAP_SHOWN, number, summary, message);
}

const char *px_task_peer_name (const px_task *task)
{
    return task->fiber->pool->config.peer_name;
}

const char *px_task_file (const px_task *task, const char *name)
{
    return name ? pxi_files_find (task->fiber->pool->config.module->files, name) : NULL;
}

uint64_t px_task_peer_id (const px_task *task)
{
    return task->fiber->pool->config.peer_id;
}

void *px_task_job_state (px_task *task, void *(*make) (void), void (*release) (void *state))
{
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    if (!pool->job_state) {
        pool->job_state = make ();
        pool->release_job_state = release;
    }
    void *state = pool->job_state;
    pthread_mutex_unlock (&pool->lock);
    return state;
}

uint32_t px_task_peer_slots (const px_task *task)
{
    return task->fiber->pool->config.slots;
}
