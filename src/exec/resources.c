/* While a task on a stack has set resources, that stack's row is hidden from thieves, and each spawn enters the library
 * (row.c). So the inline spawn needs no check of its own. */
#include "exec/resources.h"

#include <inttypes.h>

#include <peerexec/resources.h>

#include "base/number.h"
#include "exec/away.h"
#include "exec/fiber.h"
#include "exec/row.h"
#include "exec/task.h"

static_assert (PX_GPUS_MAX == PXI_GPUS_MAX, "a bit for each");

px_err pxi_resources_convert (px_task *task, const px_resources *each, pxi_resources *to)
{
    if (!each || (each->cpus < 2 && !each->gpus && !each->memory))
        return PX_OK;
    if (each->cpus > PX_CPUS_MAX || each->gpus > PX_GPUS_MAX || each->memory > PX_MEMORY_MAX) {
        px_task_fail_at (task, "", 0,
                         "a subtask asks for %u CPUs, %u GPUs and %" PRIu64
                         " MiB of memory, but the limits are %d CPUs, %d GPUs and 1 PiB",
                         each->cpus, each->gpus, each->memory >> 20, PX_CPUS_MAX, PX_GPUS_MAX);
        return PX_EINVAL;
    }
    *to = (pxi_resources){.memory_mib = (uint32_t)((each->memory + PX_MIB - 1) / PX_MIB),
                          .cpus = (uint16_t)pxi_max (each->cpus, 1),
                          .gpus = (uint8_t)each->gpus};
    return PX_OK;
}

static px_err require (px_task *task, const px_resources *each, int gpu)
{
    pxi_fiber *fiber = task->fiber;
    pxi_resources required = {0};
    pxi_task_check_thread (task);
    PX_TRY (pxi_resources_convert (task, each, &required));
    if (!required.cpus) {
        if (pxi_task_required (task)) {
            task->trouble->required = required;
            fiber->n_requiring--;
        }
        return PX_OK;
    }
    pxi_trouble *trouble = pxi_task_trouble (task);
    if (!trouble)
        return PX_ENOMEM;
    const bool is_pinned = required.gpus == 1 && gpu >= 0 && gpu < PX_GPUS_MAX;
    fiber->n_requiring += !trouble->required.cpus;
    required.pinned_gpu = (uint8_t)(is_pinned ? gpu + 1 : 0);
    trouble->required = required;
    pxi_row_hide (fiber);
    return PX_OK;
}

px_err px_task_require (px_task *task, const px_resources *each)
{
    return task ? require (task, each, -1) : PX_EINVAL;
}

px_err px_task_request (px_task *task, const px_resources *each, int gpu)
{
    return task ? require (task, each, gpu) : PX_EINVAL;
}

px_err px_task_expect (px_task *task, const px_resources *each, uint32_t lapse_s)
{
    if (!task || (each && each->gpus) || !lapse_s)
        return PX_EINVAL;
    PX_TRY (require (task, each, -1));
    if (pxi_task_required (task))
        task->trouble->required.lapse_s = (uint16_t)pxi_min (lapse_s, UINT16_MAX);
    return PX_OK;
}

px_resources px_task_required (const px_task *task)
{
    const pxi_resources *each = pxi_task_required (task);
    return each ? (px_resources){each->cpus, each->gpus, each->memory_mib * PX_MIB}
                : (px_resources){0};
}

static pxi_grant current_grant (void)
{
    const px_call_stack *stack = px_call_stack_now ();
    const px_task *task = stack ? stack->task : NULL;
    while (task && pxi_item_memoizes (task->item))
        task = task->item->owner;
    return task && !task->item->owner ? task->fiber->run->granted : (pxi_grant){0};
}

px_resources px_granted (void)
{
    const pxi_grant grant = current_grant ();
    return (px_resources){grant.cpus, (uint32_t)__builtin_popcountll (grant.gpus),
                          grant.memory_mib * PX_MIB};
}

int px_granted_gpu (uint32_t index)
{
    uint64_t gpus = current_grant ().gpus;
    for (; gpus && index; index--)
        gpus &= gpus - 1;
    return gpus ? __builtin_ctzll (gpus) : -1;
}

void pxi_resources_attach (pxi_item *item)
{
    const pxi_resources *required = pxi_task_required (item->owner);
    item->has_resources = required != NULL;
    if (required)
        item->resources = *required;
}

px_err pxi_resources_spawned (px_task *task)
{
    pxi_fiber *fiber = task->fiber;
    pxi_place *place = fiber->newest;
    pxi_item *item = &place->item;
    px_err err;
    item->owner = task;
    pxi_resources_attach (item);
    if (pxi_pool_task_index (fiber->pool, item->typed->function) < 0) {
        err = pxi_task_refuse_function (task, item->typed->function);
    } else {
        pthread_mutex_lock (&fiber->pool->lock);
        err = pxi_away_hand (fiber->pool, item);
        pthread_mutex_unlock (&fiber->pool->lock);
    }
    if (err == PX_OK) {
        place->is_stolen = true; /* so it stays out of the deque */
        pxi_row_publish (fiber);
        return PX_OK;
    }
    pxi_item_clean (item);
    pxi_row_pop (fiber, place);
    if (!pxi_task_spawned (task))
        pxi_away_close (task);
    return err;
}
