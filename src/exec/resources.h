/* Subtasks with resources (peerexec/resources.h). Like those with data, they never enter a deque: the core admits each
 * one, as a run of its own. */
#ifndef PXI_EXEC_RESOURCES_H
#define PXI_EXEC_RESOURCES_H

#include <peerexec/resources.h>

#include "exec/state.h"

/* Return the resources of the task's next subtask; NULL = one slot. */
static inline const pxi_resources *pxi_task_required (const px_task *task)
{
    if (__builtin_expect (!task->fiber->n_requiring, 1))
        return NULL;
    const pxi_trouble *trouble = task->item->busy & BUSY_SET ? task->trouble : NULL;
    return trouble && trouble->required.cpus ? &trouble->required : NULL;
}

/* Check and convert what a task asks for. *to stays as it is if that is one slot. Errors as px_task_require (). */
px_err pxi_resources_convert (px_task *task, const px_resources *each, pxi_resources *to);
/* Give a new subtask the resources that its owner has set, if any. */
void pxi_resources_attach (pxi_item *item);
/* Hand the subtask that the task has just spawned to the core. After an error, it is no longer in the row. */
px_err pxi_resources_spawned (px_task *task);

#endif
