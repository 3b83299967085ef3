/* The notices of a virtual executor about its threads, its waiting subtasks and its tasks. */
#include "sim/virtual/state.h"

static uint64_t runs_taken_up (const pxi_virtual *executor)
{
    return executor->runs_received - executor->n_new;
}

void pxi_virtual_notice (pxi_virtual *executor, pxi_event event)
{
    if (executor->silent)
        return;
    event.job = executor->config.job;
    executor->port->notice (executor->port->context, &event);
}

uint64_t pxi_virtual_now_ns (const pxi_virtual *executor)
{
    return executor->port->now_ns (executor->port->context);
}

static uint32_t n_wanted (const pxi_virtual *executor)
{
    const vbranch *open = executor->elsewhere ? pxi_virtual_find_open (executor, false) : NULL;
    uint64_t n = !executor->elsewhere ? executor->n_waiting : open ? open->n_waiting : 0;
    const vbranch *range = pxi_virtual_oldest_range (executor);
    n += range && executor->use == PXI_RANK_YES && pxi_virtual_runs_here (executor, range)
             ? pxi_cut_left (&range->range->cut)
             : 0;
    n += executor->n_new;
    PXI_LIST_EACH (link, &executor->ready) {
        if (++n >= executor->config.slots)
            break;
    }
    return (uint32_t)pxi_min (n, pxi_above (executor->config.slots, executor->n_executing));
}

void pxi_virtual_tell_active (pxi_virtual *executor)
{
    uint32_t wanted = n_wanted (executor);
    if (executor->reported_executing == executor->n_executing &&
        executor->reported_wanted == wanted && executor->reported_runs == runs_taken_up (executor))
        return;
    executor->reported_executing = executor->n_executing;
    executor->reported_wanted = wanted;
    executor->reported_runs = runs_taken_up (executor);
    pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_ACTIVE,
                                              .count = executor->n_executing,
                                              .wanted = wanted,
                                              .runs = executor->reported_runs});
}

uint32_t pxi_virtual_n_chunks_takeable (const pxi_virtual *executor, const vbranch *branch)
{
    if (!branch || pxi_virtual_needs_device (executor, branch) || !branch->number ||
        branch->capped || branch->range->refused)
        return 0;
    return (uint32_t)pxi_min (pxi_cut_left (&branch->range->cut), PXI_TAKERS_MAX);
}

void pxi_virtual_tell_surplus (pxi_virtual *executor)
{
    bool idles = executor->n_executing < executor->allowed;
    const vbranch *range = pxi_virtual_oldest_range (executor);
    uint32_t n_takeable = executor->n_takeable + pxi_virtual_n_chunks_takeable (executor, range);
    uint64_t n_items = range ? pxi_cut_left (&range->range->cut) : 0;
    bool for_device = n_items && !range->range->refused;
    if ((n_takeable || for_device) && !executor->reported_surplus) {
        executor->reported_surplus = true;
        uint8_t flags = range ? executor->config.tree->range_flags : 0;
        flags |= flags && !range->number ? PXI_RANGE_LOCAL : 0;
        pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS,
                                                  .count = n_takeable,
                                                  .n_items = n_items,
                                                  .range_flags = flags,
                                                  .token = flags ? range->id : 0});
    } else if (!n_takeable && !n_items && executor->reported_surplus && idles) {
        executor->reported_surplus = false;
        pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS, .count = 0});
    }
}

void pxi_virtual_tell_progress (pxi_virtual *executor, vrun *run)
{
    if (pxi_virtual_now_ns (executor) - run->reported_ns < PROGRESS_EVERY_MS * PXI_MS ||
        run->finished)
        return;
    run->reported_ns = pxi_virtual_now_ns (executor);
    pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_PROGRESS,
                                              .run = run->id,
                                              .progress = run->done,
                                              .run_ns = run->slot_ns});
}

uint32_t pxi_virtual_result_size (const pxi_virtual *executor)
{
    uint32_t size = executor->config.tree->result_size;
    return size ? size : RESULT_BYTES;
}

void pxi_virtual_tell_duration (pxi_virtual *executor, const struct frame *frame)
{
    if (pxi_virtual_now_ns (executor) - executor->reported_duration_ns <
        DURATIONS_EVERY_MS * PXI_MS)
        return;
    executor->reported_duration_ns = pxi_virtual_now_ns (executor);
    pxi_virtual_notice (executor,
                        (pxi_event){.kind = PXI_EV_DURATION,
                                    .module = executor->config.module,
                                    .n_items = frame->node.n_items,
                                    .size_bytes = frame->shape.size_bytes,
                                    .result_bytes = pxi_virtual_result_size (executor),
                                    .flag = frame->shape.n_rounds > 0,
                                    .run_ns = pxi_virtual_now_ns (executor) - frame->started_ns});
}

void pxi_virtual_tell_nests (pxi_virtual *executor)
{
    if (executor->reported_nests)
        return;
    executor->reported_nests = true;
    pxi_virtual_notice (
        executor,
        (pxi_event){.kind = PXI_EV_DURATION, .module = executor->config.module, .flag = true});
}

void pxi_virtual_hear (pxi_virtual *executor, uint64_t best)
{
    if (best >= executor->best)
        return;
    executor->best = best;
    pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_BETTER});
}

uint64_t pxi_virtual_best (const pxi_virtual *executor)
{
    return executor->best;
}

void pxi_virtual_heard (pxi_virtual *executor)
{
    pxi_map_fini (&executor->cancelled);
    pxi_map_fini (&executor->answered);
}
