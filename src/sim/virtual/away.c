/* Subtasks that are handed over to the core, and come back. */
#include "sim/virtual/state.h"

void pxi_virtual_away_remove (pxi_virtual *executor, vsubtask *subtask)
{
    pxi_map_remove (&executor->away, subtask->id, NULL);
    pxi_list_remove (&subtask->in_away);
}

static pxi_cost_declared declared_of (const pxi_tree *tree, uint32_t index)
{
    return tree->n_declared ? tree->declared[index % tree->n_declared] : (pxi_cost_declared){0};
}

void pxi_virtual_hand_over (pxi_virtual *executor, vsubtask *subtask, pxi_taken *taken)
{
    vbranch *branch = subtask->branch;
    pxi_payload input = {.node = pxi_virtual_node_of (executor, subtask)};
    pxi_shape shape;
    pxi_workload_shape (executor->config.tree, &input.node, &shape);
    input.size_bytes = shape.size_bytes + subtask->n_named * (uint32_t)sizeof (px_data);
    subtask->state = AWAY;
    branch->handed_over = true;
    pxi_list_add_last (&executor->all_away, &subtask->in_away);
    bool put = pxi_map_put_pointer (&executor->away, subtask->id, subtask) &&
               pxi_map_put_pointer (&executor->branches, branch->id, branch);
    PXI_ASSERT (put);
    *taken = (pxi_taken){
        .subtask = subtask->id,
        .branch = branch->id,
        .point = input.node.depth,
        .run = branch->owner->run->id,
        .number = branch->number,
        .most = executor->config.tree->number_most,
        .n_subtasks = branch->n_subtasks,
        .n_done = branch->n_done,
        .attempts = subtask->attempts,
        .crashes = subtask->crashes,
        .declared = declared_of (executor->config.tree, pxi_virtual_index_of (subtask)),
        .attempt = {.key = {.subtask = subtask->id},
                    .job = executor->config.job,
                    .module = executor->config.module,
                    .size_bytes = input.size_bytes,
                    .stays = branch->stays ? PXI_STAYS_THERE : PXI_STAYS_NOT,
                    .n_data = subtask->n_named,
                    .digest = pxi_virtual_digest (&input.node),
                    .blob = executor->port->blob_new (executor->port->context, &input),
                    .shared = input.node.shared,
                    .n_items = input.node.n_items,
                    .once = pxi_workload_is_once (executor->config.tree, &input.node)},
    };
    pxi_workload_request (executor->config.tree, &input.node, &taken->attempt.request);
    if (branch->owner->run->is_remote)
        taken->attempt.name = pxi_virtual_name (executor, subtask);
    if (input.node.is_sized) {
        taken->attempt.resources = pxi_workload_resources (executor->config.tree, &input.node);
        subtask->stated = taken->attempt.resources;
        subtask->size_bit =
            shape.n_rounds ? 0 : pxi_workload_size_bit (taken->attempt.resources.cpus);
    }
    if (branch->range)
        taken->expect_ns = branch->range->cut.chunks[subtask->index].expect_ns;
    if (!input.node.shared.size_bytes)
        return;
    pxi_payload shared = {.shared = input.node.shared, .size_bytes = input.node.shared.size_bytes};
    taken->attempt.shared_blob = executor->port->blob_new (executor->port->context, &shared);
}

void pxi_virtual_take (pxi_virtual *executor, const pxi_action *take)
{
    uint32_t count = take->count, waiting = take->device ? 0 : executor->n_takeable;
    executor->taker = executor->taker ? executor->taker : take->peer;
    const bool keeps = waiting && executor->config.has_one_worker && take->peer != executor->taker;
    uint32_t n = keeps ? 0 : count < waiting ? count : waiting;
    pxi_taken *taken = pxi_sim_zeroed (count, sizeof *taken);
    for (uint32_t i = 0; i < n; i++) {
        vbranch *branch =
            PXI_LIST_ENTRY (pxi_list_first (&executor->takeable), vbranch, in_takeable);
        pxi_virtual_hand_over (executor, pxi_virtual_pop (executor, branch, false), &taken[i]);
    }
    n += pxi_virtual_take_chunks (executor, take, taken + n, count - n);
    if (n < count && !take->device && !keeps)
        executor->reported_surplus = false;
    pxi_virtual_notice (executor,
                        (pxi_event){.kind = PXI_EV_TAKEN,
                                    .token = take->token,
                                    .taken = taken,
                                    .n_taken = n,
                                    .flag = keeps,
                                    .count = executor->n_takeable +
                                             pxi_virtual_n_chunks_takeable (
                                                 executor, pxi_virtual_oldest_range (executor))});
    pxi_virtual_settle (executor,
                        false); /* NOLINT(clang-analyzer-unix.Malloc): the notice owns the batch */
}

/* NULL: the branch was closed meanwhile (fine), or it never was away (told). */
static vsubtask *away_find (pxi_virtual *executor, uint64_t id, const char *what)
{
    vsubtask *subtask = pxi_map_pointer (&executor->away, id);
    if (subtask)
        return subtask;
    if (!pxi_map_remove (&executor->cancelled, id, NULL))
        BROKEN (executor, "%s for subtask s%llu, which is not away", what, (unsigned long long)id);
    return NULL;
}

void pxi_virtual_give_back (pxi_virtual *executor, uint64_t id, uint32_t attempts, uint32_t crashes)
{
    vsubtask *subtask = away_find (executor, id, "given back");
    if (!subtask)
        return;
    pxi_virtual_away_remove (executor, subtask);
    if (subtask->branch->range) {
        pxi_cut_back (&subtask->branch->range->cut, subtask->index, pxi_virtual_now_ns (executor));
        pxi_virtual_range_moved (executor, subtask->branch->range);
        pxi_virtual_chunk_free (subtask);
        pxi_virtual_settle (executor, false);
        return;
    }
    subtask->state = WAITING;
    subtask->attempts = attempts;
    subtask->crashes = crashes;
    if (pxi_virtual_waits_in_core (executor, subtask)) {
        pxi_virtual_hand_to_core (executor, subtask);
        return;
    }
    pxi_list_add_first (&subtask->branch->waiting, &subtask->in_waiting);
    pxi_virtual_count_waiting (executor, subtask->branch, 1);
    pxi_virtual_settle (executor, false);
}

void pxi_virtual_complete (pxi_virtual *executor, const pxi_action *complete,
                           const pxi_payload *payload)
{
    uint64_t id = complete->subtask;
    vsubtask *subtask = away_find (executor, id, "outcome");
    if (!subtask)
        return;
    if (payload && payload->cancelled)
        BROKEN (executor, "subtask s%llu gets what a stopped attempt left", (unsigned long long)id);
    if (payload && payload->cyclic) {
        pxi_virtual_fail_cyclic (executor, subtask->branch->owner->run);
        return;
    }
    pxi_virtual_away_remove (executor, subtask);
    uint64_t hash = payload ? payload->hash : 0;
    subtask->made = payload ? payload->made : (pxi_made){0};
    subtask->made.lost |= complete->result == PXI_RESULT_LOST;
    if (subtask->branch->stays)
        subtask->branch->owner->made_data[pxi_virtual_index_of (subtask)] = complete->data;
    const pxi_who who = {complete->peer, complete->device};
    if (complete->result == PXI_RESULT_OK)
        pxi_virtual_tell_kept (executor, subtask, hash, complete->run_ns);
    if (subtask->branch->range)
        pxi_virtual_chunk_done (executor, subtask, hash, &who, !complete->first);
    else
        pxi_virtual_deliver (executor, subtask, hash, complete->result);
    pxi_virtual_settle (executor, false);
}
