/* A pool notes its work in the table that its configuration names. Without a table, each call does nothing. */
#ifndef PXI_EXEC_LANES_H
#define PXI_EXEC_LANES_H

#include "exec/state.h"
#include "wire/description.h"

/* A thread begins: it gets its lane. */
void pxi_lanes_begin (pxi_thread *thread);
/* Return the number by which monitors name a subtask: its place in its branch, from 1; 0 = it has none. */
static inline uint32_t pxi_lanes_number_of (const pxi_item *item)
{
    return item->owner && !item->typed ? (uint32_t)item->index + 1 : 0;
}
void pxi_lanes_show_input (pxi_lane *lane, const pxi_item *item);
/* The thread runs this item. Its input is copied only if the item is timed, or may have a label. */
static inline void pxi_lanes_show (const pxi_thread *thread, const pxi_item *item, bool is_timed)
{
    pxi_lane *lane = thread->pen.lane;
    const uint32_t number = pxi_lanes_number_of (item);
    if (!lane)
        return;
    atomic_store_explicit (&lane->is_used, 1 + number, memory_order_relaxed);
    atomic_store_explicit (&lane->input_size, 0, memory_order_relaxed);
    if (number && (is_timed || (item->input_size > PXI_LABEL_AT &&
                                ((const char *)item->input)[PXI_LABEL_AT] == *PXI_LABEL)))
        pxi_lanes_show_input (lane, item);
}
/* The thread has just resumed its fiber, or the fiber has just left it and nobody else has it yet. */
void pxi_lanes_resumed (pxi_thread *thread);
void pxi_lanes_left (pxi_thread *thread, const pxi_fiber *fiber);
/* The thread looks at the clock after a plain call of this item. */
void pxi_lanes_looked (pxi_fiber *fiber, const pxi_item *ended);
/* `n_done` subtasks have ended since thread->began_ns. */
void pxi_lanes_spent (pxi_thread *thread, uint64_t now_ns, uint64_t n_done);
/* Read the clock before a subtask that is timed, and show that it runs. */
uint64_t pxi_lanes_time (pxi_fiber *fiber, const pxi_item *item, bool in_place);
void pxi_lanes_timed (const pxi_thread *thread, const pxi_item *item, uint64_t took_ns);
/* A branch is about to close. Most were never looked at, and have subtasks of the same kind as the one before. */
void pxi_lanes_count_closed (pxi_thread *thread, pxi_open_branch *branch);
static inline void pxi_lanes_closes (pxi_thread *thread, pxi_open_branch *branch)
{
    bool is_usual = branch->function_index == thread->tally_kind && !branch->told_known &&
                    !branch->n_expected && branch->n_added <= UINT16_MAX;
    if (__builtin_expect (is_usual, 1)) {
        thread->tally_known += (uint32_t)branch->n_added;
        thread->tally_done += (uint32_t)branch->n_done;
    } else {
        pxi_lanes_count_closed (thread, branch);
    }
}
/* Count what a branch has added and ended since the last time; the same of all branches of a task and those
 * above it. */
void pxi_lanes_count_branch (const pxi_thread *thread, pxi_open_branch *branch);
void pxi_lanes_count (const pxi_thread *thread, const px_task *task);
/* The task has failed. `message` is NULL if only others that it needs have. */
void pxi_lanes_failed (const px_task *task, uint32_t attempt, uint64_t number, const char *summary,
                       const char *message);
/* With the pool's lock: this branch number is in force at a branch point. */
void pxi_lanes_number (const pxi_pool *pool, const char *name, int32_t number);

#endif
