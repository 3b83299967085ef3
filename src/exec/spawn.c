/* Subtasks that are spawned and synced in the order of a stack.
 *
 * The common case is in spawn_inline.h: programs compile it themselves, and px_spawn () and px_sync () use it, too.
 * This file has all other cases. A subtask that other threads want moves from its fiber's row to the same deques as
 * the subtasks of branches (row.c), and is then taken, given back, completed and cancelled as those are. It has no
 * branch: its parent waits for it by its own word, item->done. */
#include <string.h>

#include "base/tsan.h"
#include "exec/away.h"
#include "exec/call.h"
#include "exec/fiber.h"
#include "exec/orphans.h"
#include "exec/pool.h"
#include "exec/resources.h"
#include "exec/reuse.h"
#include "exec/row.h"
#include "exec/run.h"
#include "exec/task.h"

/* The ways that are not the common one stay out of its registers. */
#define COLD __attribute__ ((noinline, cold))

/* In a handle: px_sync () then finds that it is not the common way without looking for that. */
enum { NOT_INLINE = 1 };

/* ---- spawn ----------------------------------------------------------------------------------- */

static px_err check_size (px_task *task, size_t size)
{
    size_t size_max = task->fiber->pool->config.input_size_max;
    if (size > size_max) {
        px_task_fail_at (task, "", 0, "an input" PXI_OVER_LIMIT PXI_INPUT_RAISED, size, size_max,
                         (double)size_max / (1 << 20));
        return PX_ETOOBIG;
    }
    return PX_OK;
}

/* Where inputs may be too large, thieves never see a row, so the entry can be removed. */
px_err px_spawned_v1 (px_task *task)
{
    pxi_fiber *fiber = task->fiber;
    pxi_place *place = fiber->newest;
    px_err err = check_size (task, place->item.typed->input_size);
    if (err == PX_OK && pxi_task_required (task))
        return pxi_resources_spawned (task);
    if (err != PX_OK) {
        pxi_row_pop (fiber, place);
        return err;
    }
    pxi_run_tell_nests (fiber->pool, task->item);
    if (pxi_orphans_concern (fiber))
        pxi_orphans_look (fiber, true);
    pxi_row_spawned (fiber);
    return PX_OK;
}

/* At the end of the row, or with a large input. */
COLD static px_err spawn_slowly (px_task *task, const px_typed_task *typed, const void *input,
                                 px_subtask *subtask)
{
    pxi_fiber *fiber = task->fiber;
    pxi_task_check_thread (task);
    pxi_place *newest = fiber->newest;
    px_err err = check_size (task, typed->input_size);
    if (err != PX_OK)
        return err;
    if (!newest->after && !pxi_row_lengthen (fiber, newest))
        return PX_ENOMEM;
    pxi_place *place = newest->after;
    if (!pxi_item_set_input (&place->item, input, typed->input_size))
        return PX_ENOMEM;
    if (typed->input_size > ITEM_INPUT_LARGE)
        pxi_cycle_maybe_look (task);
    if (!px_row_push (px_row_of (task), (px_entry_v1 *)place, task, typed))
        err = px_spawned_v1 (task);
    if (err == PX_OK)
        subtask->item = (char *)place + (typed->input_size > ITEM_INPUT_INLINE ? NOT_INLINE : 0);
    return err;
}

static inline void copy_word (uint8_t *to, const uint8_t *from)
{
    uint64_t word;
    memcpy (&word, from, sizeof word);
    memcpy (to, &word, sizeof word);
}

/* By words, at most ITEM_INPUT_INLINE bytes: no call, and no load that is wider than the caller's stores,
 * which have just been made. */
static inline void copy_inline (uint8_t *to, const uint8_t *from, size_t size)
{
    for (; size >= 4 * sizeof (uint64_t); size -= 4 * sizeof (uint64_t)) {
        copy_word (to, from);
        copy_word (to + 8, from + 8);
        copy_word (to + 16, from + 16);
        copy_word (to + 24, from + 24);
        __asm__ volatile("" : "+r"(to), "+r"(from)); /* a loop, not vectors */
        to += 4 * sizeof (uint64_t);
        from += 4 * sizeof (uint64_t);
    }
    for (; size >= sizeof (uint64_t); size -= sizeof (uint64_t)) {
        copy_word (to, from);
        __asm__ volatile("" : "+r"(to), "+r"(from));
        to += sizeof (uint64_t);
        from += sizeof (uint64_t);
    }
    for (; size > 0; size--) {
        *to++ = *from++;
        __asm__ volatile("" : "+r"(to), "+r"(from));
    }
}

px_err px_spawn (px_task *task, const px_typed_task *typed, const void *input, px_subtask *subtask)
{
    px_entry_v1 *entry = px_row_of (task)->newest->after;
    if (PX_RARELY (!entry || typed->input_size > ITEM_INPUT_INLINE))
        return spawn_slowly (task, typed, input, subtask);
    if (typed->input_size == sizeof (uint64_t))
        copy_word (entry->input, input);
    else
        copy_inline (entry->input, input, typed->input_size);
    return px_entry_spawn (entry, task, typed, subtask);
}

/* ---- sync ------------------------------------------------------------------------------------ */

static void wait_for (px_task *task, pxi_item *item)
{
    while (!(atomic_load_explicit (&item->done, memory_order_acquire) &
             (SPAWNED_DONE | SPAWNED_BACK))) {
        if (pxi_pool_over (task->fiber->pool))
            pxi_pool_give_way (task, &item->done);
        else
            pxi_fiber_wait (task, &item->done);
    }
    pxi_tsan_acquire (&item->done);
}

static void end_item (px_task *task, pxi_item *item)
{
    pxi_item_clean (item);
    pxi_row_pop (task->fiber, pxi_item_place (item));
}

/* A subtask that was not a plain call without trouble: its result, or its failure, and its end. */
static px_err collect (px_task *task, pxi_item *item, void *result)
{
    px_err err = item->code;
    pxi_task_hears (task, item);
    size_t size = item->typed->result_size;
    if (err == PX_OK && item->is_result_packed) {
        err = pxi_call_unpack (task, item, result);
    } else if (err == PX_OK && item->result_size && result) {
        memcpy (result, item->result ? pxi_bytes_data (item->result) : item->inline_result, size);
    } else if (err != PX_OK) {
        bool cancelled = pxi_task_is_cancelled (task);
        err = cancelled ? PX_ECANCELLED : PX_EFAILED;
        if (!cancelled)
            pxi_task_keep_causes (task, item);
    }
    end_item (task, item);
    if (atomic_load_explicit (&task->item->away, memory_order_relaxed) && !pxi_task_spawned (task))
        pxi_away_close (task);
    return err;
}

/* The result is where it belongs already. The thread may be another one than before the call. */
px_err px_called_v1 (px_task *called, px_err code)
{
    pxi_fiber *fiber = called->fiber;
    pxi_item *item = called->item;
    item->busy &= ~(uint64_t)BUSY_PUBLISHED;
    bool has_trouble = code != PX_OK || item->busy || fiber->newest != pxi_item_place (item);
    if (has_trouble)
        pxi_task_end (called, code);
    fiber->task = item->owner;
    const bool looks = pxi_thread_should_look (fiber->thread);
    if (looks)
        pxi_run_progress (fiber, item);
    if (has_trouble)
        return collect (item->owner, item, NULL);
    end_item (item->owner, item);
    if (looks && pxi_orphans_concern (fiber))
        pxi_orphans_look (fiber, false);
    return PX_OK;
}

static px_err call_slowly (pxi_item *item, void *result)
{
    px_task *called = &pxi_item_place (item)->called;
    called->fiber->task = called;
    pxi_row_arm (called->fiber);
    return px_called_v1 (called, item->typed->typed (called, pxi_item_input (item), result));
}

/* Others have it, or must have it: this stack is full, or the slot is to be given up. */
static px_err sync_elsewhere (px_task *task, pxi_item *item, void *result)
{
    wait_for (task, item);
    if (atomic_load_explicit (&item->done, memory_order_relaxed) == SPAWNED_BACK) {
        if (pxi_fiber_has_room (task->fiber, &item) && !pxi_task_is_cancelled (task))
            return call_slowly (item, result);
        pxi_item_fail_stack (task->fiber->pool, item);
    }
    return collect (task, item, result);
}

/* Take a subtask back from the row or the deque. False = others have it. */
static bool take_back (px_task *task, pxi_item *item)
{
    pxi_deque *deque = &task->fiber->thread->deque;
    pxi_place *place = pxi_item_place (item);
    if (atomic_load_explicit (&place->waiting, memory_order_relaxed)) {
        atomic_store_explicit (&place->waiting, NULL, PXI_BARRIER_ORDER);
        pxi_barrier_light ();
        if (!(atomic_load_explicit (&deque->notes, PXI_BARRIER_ORDER) & ALERT_FROZEN)) {
            item->owner = task;
            return true;
        }
        atomic_store_explicit (&place->waiting, task, memory_order_release);
        pxi_row_publish (task->fiber);
    }
    return pxi_deque_pop_item (deque, item);
}

static px_err sync_slowly (px_task *task, pxi_item *item, void *result)
{
    pxi_fiber *fiber = task->fiber;
    pxi_deque *deque = &fiber->thread->deque;
    if (pxi_deque_has_note (deque, ALERT_LATE))
        pxi_run_late (fiber, item);
    if (pxi_task_is_cancelled (task)) {
        atomic_store (&item->cancelled, true);
    } else if (!pxi_pool_over (fiber->pool) && pxi_fiber_has_room (fiber, &item) &&
               take_back (task, item)) {
        if (pxi_deque_has_note (deque, PXI_DEQUE_ASKED) && !deque->all_public) {
            pxi_row_publish (fiber);
            pxi_deque_offer (deque);
        }
        return call_slowly (item, result);
    }
    pxi_row_publish (fiber);
    return sync_elsewhere (task, item, result);
}

static bool names (const px_subtask *subtask, const pxi_item *item)
{
    return ((uintptr_t)subtask->item & ~(uintptr_t)NOT_INLINE) == (uintptr_t)pxi_item_place (item);
}

/* Handle the rare cases of px_sync (), and wrong calls. */
COLD static px_err sync_other (px_task *task, px_subtask *subtask, void *result)
{
    pxi_item *newest = pxi_task_spawned (task);
    pxi_task_check_thread (task);
    if (newest && names (subtask, newest)) {
        subtask->item = NULL;
        return sync_slowly (task, newest, result);
    }
    for (const pxi_item *item = newest; item; item = pxi_item_older (item, task)) {
        if (names (subtask, item))
            return PX_ESTATE;
    }
    return PX_ESTALE;
}

px_err px_sync (px_task *task, px_subtask *subtask, void *result)
{
    px_entry_v1 *entry = subtask->item;
    if (!px_entry_take (task, entry))
        return sync_other (task, subtask, result);
    subtask->item = NULL;
    return px_entry_call (task, entry, result);
}

/* ---- what a task leaves behind --------------------------------------------------------------- */

void pxi_spawn_finish (px_task *task)
{
    for (pxi_item *item = pxi_task_spawned (task); item; item = pxi_item_older (item, task))
        atomic_store (&item->cancelled, true);
    pxi_row_publish (task->fiber);
    pxi_run_cancelled (task->fiber->pool, task->fiber->run);
    pxi_away_close (task);
    for (pxi_item *item; (item = pxi_task_spawned (task));) {
        if (!pxi_deque_pop_item (&task->fiber->thread->deque, item))
            wait_for (task, item);
        pxi_call_drop (task->fiber->pool, item);
        end_item (task, item);
    }
}
