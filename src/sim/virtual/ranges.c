/* Data-parallel branches, which are cut into chunks when those are taken. */
#include <stdlib.h>

#include "sim/virtual/state.h"

vbranch *pxi_virtual_oldest_range (const pxi_virtual *executor)
{
    const vrange *oldest =
        PXI_LIST_FIND (vrange, range, in_ranges, &executor->ranges, pxi_cut_left (&range->cut));
    return oldest ? oldest->owner : NULL;
}

void pxi_virtual_range_free (vrange *range)
{
    if (!range)
        return;
    PXI_ASSERT (pxi_list_is_empty (&range->chunks));
    pxi_list_remove (&range->in_ranges);
    pxi_cut_fini (&range->cut);
    free (range);
}

void pxi_virtual_range_open (pxi_virtual *executor, struct frame *frame)
{
    vbranch *branch = pxi_virtual_branch_new (executor, frame, 0);
    vrange *range = pxi_sim_zeroed (1, sizeof *range);
    branch->range = range;
    PXI_LISTS_INIT (&range->chunks, &range->in_ranges);
    range->owner = branch;
    pxi_cut_init (&range->cut, 0, executor->config.tree->n_items, executor->config.tree->granule);
    range->cut.plan.trial_unit = 1;
    pxi_list_add_last (&executor->ranges, &range->in_ranges);
    executor->use = executor->config.devices ? PXI_RANK_NO : PXI_RANK_YES;
}

void pxi_virtual_chunk_free (vsubtask *chunk)
{
    pxi_list_remove (&chunk->in_chunks);
    free (chunk);
}

void pxi_virtual_range_moved (pxi_virtual *executor, vrange *range)
{
    if (range->refused || executor->use == PXI_RANK_TRIAL)
        executor->reported_surplus = false;
    range->refused = false;
}

/* Take back all chunks that a wrong device has done. */
static void take_back (pxi_virtual *executor, vbranch *branch, const pxi_who *who)
{
    vrange *range = branch->range;
    for (uint32_t i = 0; i < range->cut.n_chunks; i++) {
        const pxi_cut_chunk *cut = &range->cut.chunks[i];
        bool his = cut->who.peer == who->peer && cut->who.device == who->device;
        pxi_node node =
            pxi_workload_chunk (&branch->owner->node, executor->config.tree, cut->begin, cut->end);
        if (his && cut->state == PXI_CUT_DONE)
            range->sum -= pxi_workload_begin (&node);
    }
    pxi_cut_wrong (&range->cut, who, pxi_virtual_now_ns (executor));
    pxi_virtual_notice (executor, (pxi_event){.kind = PXI_EV_DEVICE_WRONG,
                                              .module = executor->config.module,
                                              .peer = who->peer,
                                              .device = who->device});
}

void pxi_virtual_chunk_done (pxi_virtual *executor, vsubtask *chunk, uint64_t hash,
                             const pxi_who *who, bool measured)
{
    vbranch *branch = chunk->branch;
    vrange *range = branch->range;
    pxi_node node = pxi_virtual_node_of (executor, chunk);
    if (hash != pxi_workload_begin (&node) && who->device)
        take_back (executor, branch, who);
    if (pxi_cut_done (&range->cut, chunk->index, who, pxi_virtual_now_ns (executor), measured))
        range->sum += hash;
    pxi_virtual_chunk_free (chunk);
    pxi_virtual_range_moved (executor, range);
    branch->owner->run->done++;
    pxi_virtual_tell_progress (executor, branch->owner->run);
    if (pxi_cut_is_done (&range->cut))
        pxi_virtual_branch_joined (executor, branch);
}

/* NULL: nothing for this one now. */
static vsubtask *chunk_for (pxi_virtual *executor, vbranch *branch, const pxi_who_look *look)
{
    uint32_t index;
    vrange *range = branch->range;
    if (!pxi_cut_next (&range->cut, look, pxi_virtual_now_ns (executor), &index)) {
        range->refused = true;
        return NULL;
    }
    vsubtask *chunk = pxi_sim_zeroed (1, sizeof *chunk);
    chunk->branch = branch;
    chunk->index = index;
    chunk->id = (*executor->config.next_id)++;
    PXI_LISTS_INIT (&chunk->in_away, &chunk->in_waiting);
    pxi_list_add_last (&range->chunks, &chunk->in_chunks);
    return chunk;
}

vsubtask *pxi_virtual_chunk_for_slot (pxi_virtual *executor)
{
    const pxi_who_look look = {.who = {executor->config.peer, 0}};
    PXI_LIST_EACH_OF (vrange, range, in_ranges, &executor->ranges) {
        bool may =
            pxi_virtual_runs_here (executor, range->owner) &&
            (executor->use == PXI_RANK_YES || (executor->use == PXI_RANK_TRIAL && !range->n_local));
        vsubtask *chunk = may ? chunk_for (executor, range->owner, &look) : NULL;
        if (chunk) {
            range->n_local++;
            return chunk;
        }
    }
    return NULL;
}

uint32_t pxi_virtual_take_chunks (pxi_virtual *executor, const pxi_action *take, pxi_taken *taken,
                                  uint32_t n_most)
{
    const pxi_who_look look = {
        .who = {take->peer, take->device},
        .speed = {.fixed_ns = take->fixed_ns, .item_cost = take->item_cost, .wave = take->wave},
        .queue_ns = take->queue_ns,
    };
    vbranch *branch = pxi_virtual_oldest_range (executor);
    bool own = take->peer == executor->config.peer;
    if (!branch || (!take->device && pxi_virtual_needs_device (executor, branch)) ||
        (!own && (!branch->number || branch->capped)))
        return 0;
    uint32_t n = 0;
    for (vsubtask *chunk; n < n_most && (chunk = chunk_for (executor, branch, &look)); n++)
        pxi_virtual_hand_over (executor, chunk, &taken[n]);
    return n;
}

void pxi_virtual_range (pxi_virtual *executor, const pxi_action *action)
{
    vbranch *branch = pxi_virtual_oldest_range (executor);
    executor->use = action->count;
    if (action->token && branch &&
        branch->id == action->token) { /* its task goes on without the results */
        struct frame *owner = branch->owner;
        owner->made.lost = true;
        pxi_virtual_branch_cancel (executor, branch);
        owner->phase = AFTER;
        pxi_list_add_last (&executor->ready, &owner->in_ready);
    }
    pxi_virtual_settle (executor, false);
}
