/* The end of a task, its failures, limits and cancellation. */
#ifndef PXI_EXEC_TASK_H
#define PXI_EXEC_TASK_H

#include "exec/pool.h"
#include "exec/state.h"

/* For functions that only the task's own thread may call. It is nearly always on the task's stack. */
static inline void pxi_task_check_thread (const px_task *task)
{
    const char here = 0;
    const pxi_stack *stack = task->fiber->stack;
    if (__builtin_expect ((uintptr_t)&here - (uintptr_t)stack->low >= stack->size, 0))
        pxi_guard_call (task);
}

/* task.c */
void pxi_task_execute (pxi_fiber *fiber, pxi_item *item);
void pxi_task_end (px_task *task, px_err code);
pxi_trouble *pxi_task_trouble (px_task *task); /* NULL = out of memory */
/* Return the item's position in its branch, or among the spawned subtasks that wait with it. */
uint64_t pxi_item_index (const pxi_item *item);
void pxi_task_keep_causes (px_task *task, const pxi_item *item);
/* an outcome that it did not make on its own stack */
void pxi_task_hears (px_task *task, const pxi_item *item);
/* Add to the causes that this function is no task. Returns PX_ENOTASK. */
px_err pxi_task_refuse_function (px_task *task, px_task_fn *function);
/* Return what the item's task declares about its input; 0 = nothing. */
pxi_cost_declared pxi_task_declared (const pxi_pool *pool, const pxi_item *item);
uint64_t pxi_task_limit_ns (const pxi_pool *pool, const pxi_item *item);
/* Return when the task's time limit ends; UINT64_MAX = it has none. */
uint64_t pxi_task_deadline_ns (const px_task *task);
bool pxi_task_ask_ancestors (const px_task *task);
/* The same for a waiting subtask, from any thread. */
bool pxi_item_is_unwanted (const pxi_item *item);
bool pxi_item_set_input (pxi_item *item, const void *input, size_t size);
pxi_bytes *pxi_item_value (const pxi_item *item); /* acquired; NULL = empty, or out of memory */
/* Return the shared input of the task, or else the broadcast data of its ancestors. */
pxi_bytes *pxi_task_shared_bytes (const px_task *task);
pxi_bytes *pxi_item_shared_bytes (const pxi_item *item); /* not acquired; NULL = none */
px_err pxi_failures_add (pxi_failures *list, const px_failure *failure, uint32_t level);
void pxi_failures_append (pxi_failures *list, const pxi_failures *more, uint32_t levels);
void pxi_failures_fini (pxi_failures *list);

/* True if something in the run was cancelled since the task last checked. */
static inline bool pxi_task_looks_cancelled (const px_task *task)
{
    return atomic_load_explicit (&task->fiber->run->cancels, memory_order_relaxed) !=
           atomic_load_explicit (&task->item->checked, memory_order_relaxed);
}

static inline bool pxi_task_is_cancelled (const px_task *task)
{
    return __builtin_expect (pxi_task_looks_cancelled (task), 0) && pxi_task_ask_ancestors (task);
}

/* spawn.c */
void pxi_spawn_finish (
    px_task *task); /* cancels subtasks that were not synced, and waits for them */

#endif
