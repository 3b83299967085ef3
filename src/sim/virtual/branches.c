/* Branches and their subtasks. Those with waiting subtasks stand in two lists in the order of their opening: `open`
 * for threads, `takeable` for the agent (not capped, branch number not 0). So taking and stealing cost nothing per
 * subtask that is not taken. */
#include <stdlib.h>

#include "sim/virtual/state.h"

bool pxi_virtual_needs_device (const pxi_virtual *executor, const vbranch *branch)
{
    return branch->range && executor->config.tree->range_flags & PXI_RANGE_NEEDS_DEVICE;
}

bool pxi_virtual_runs_here (const pxi_virtual *executor, const vbranch *branch)
{
    return (!executor->elsewhere || !branch->number) &&
           !pxi_virtual_needs_device (executor, branch);
}

vbranch *pxi_virtual_find_open (const pxi_virtual *executor, bool newest)
{
    for (const pxi_list *link = newest ? executor->open.previous : executor->open.next;
         link != &executor->open; link = newest ? link->previous : link->next) {
        vbranch *branch = PXI_LIST_ENTRY (link, vbranch, in_open);
        if (pxi_virtual_runs_here (executor, branch))
            return branch;
    }
    return NULL;
}

/* Into the list of its kind, by age: nearly always at one of the ends. */
static void insert_by_age (pxi_list *list, pxi_list *link, const vbranch *branch, bool takeable)
{
    pxi_list *at = list->previous;
    while (at != list) {
        const vbranch *other = takeable ? PXI_LIST_ENTRY (at, vbranch, in_takeable)
                                        : PXI_LIST_ENTRY (at, vbranch, in_open);
        if (other->id < branch->id)
            break;
        at = at->previous;
    }
    pxi_list_add_after (at, link);
}

static bool is_takeable (const vbranch *branch)
{
    return branch->n_waiting && branch->number && !branch->capped;
}

static void relist (pxi_virtual *executor, vbranch *branch)
{
    if (branch->n_waiting && !pxi_list_holds (&branch->in_open))
        insert_by_age (&executor->open, &branch->in_open, branch, false);
    else if (!branch->n_waiting)
        pxi_list_remove (&branch->in_open);
    if (is_takeable (branch) && !pxi_list_holds (&branch->in_takeable))
        insert_by_age (&executor->takeable, &branch->in_takeable, branch, true);
    else if (!is_takeable (branch))
        pxi_list_remove (&branch->in_takeable);
}

void pxi_virtual_count_waiting (pxi_virtual *executor, vbranch *branch, int32_t change)
{
    if (is_takeable (branch))
        executor->n_takeable -= branch->n_waiting;
    branch->n_waiting = (uint32_t)((int32_t)branch->n_waiting + change);
    executor->n_waiting = (uint32_t)((int32_t)executor->n_waiting + change);
    if (is_takeable (branch))
        executor->n_takeable += branch->n_waiting;
    relist (executor, branch);
}

vsubtask *pxi_virtual_pop (pxi_virtual *executor, vbranch *branch, bool newest)
{
    pxi_list *link = newest ? pxi_list_last (&branch->waiting) : pxi_list_first (&branch->waiting);
    pxi_list_remove (link);
    pxi_virtual_count_waiting (executor, branch, -1);
    return PXI_LIST_ENTRY (link, vsubtask, in_waiting);
}

uint32_t pxi_virtual_index_of (const vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    return owner->round * owner->shape.n_children + subtask->index;
}

pxi_node pxi_virtual_node_of (const pxi_virtual *executor, const vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    if (subtask->branch->range) {
        const pxi_cut_chunk *cut = &subtask->branch->range->cut.chunks[subtask->index];
        return pxi_workload_chunk (&owner->node, executor->config.tree, cut->begin, cut->end);
    }
    pxi_node node = pxi_workload_child (executor->config.tree, &owner->node, &owner->shape,
                                        pxi_virtual_index_of (subtask));
    node.first_named = subtask->first_named;
    node.n_named = subtask->n_named;
    node.is_sized =
        executor->config.names && pxi_workload_resources (executor->config.tree, &node).cpus;
    return node;
}

vbranch *pxi_virtual_branch_new (pxi_virtual *executor, struct frame *frame, uint32_t n_subtasks)
{
    vbranch *branch = pxi_sim_zeroed (1, sizeof *branch + n_subtasks * sizeof branch->subtasks[0]);
    branch->id = (*executor->config.next_id)++;
    branch->opened_ns = pxi_virtual_now_ns (executor);
    branch->owner = frame;
    branch->number = frame->shape.number;
    branch->n_subtasks = n_subtasks;
    PXI_LISTS_INIT (&branch->in_open, &branch->in_takeable, &branch->waiting);
    frame->branch = branch;
    executor->n_branches++;
    return branch;
}

void pxi_virtual_branch_open (pxi_virtual *executor, struct frame *frame)
{
    uint32_t n = frame->shape.n_children;
    vbranch *branch = pxi_virtual_branch_new (executor, frame, n);
    for (uint32_t i = 0; i < n; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        subtask->branch = branch;
        subtask->index = i;
        subtask->id = (*executor->config.next_id)++;
        pxi_list_init (&subtask->in_away);
        pxi_list_add_last (&branch->waiting, &subtask->in_waiting);
    }
    if (frame->subtask || frame->run->is_remote)
        pxi_virtual_tell_nests (executor);
    n -= pxi_virtual_ask (executor, branch);
    n -= pxi_virtual_hand_data (executor, branch);
    n -= pxi_virtual_adopt (executor, branch);
    pxi_virtual_count_waiting (executor, branch, (int32_t)n);
    executor->hint = branch;
}

void pxi_virtual_branch_free (pxi_virtual *executor, vbranch *branch)
{
    PXI_ASSERT (!branch->n_waiting);
    pxi_virtual_range_free (branch->range);
    if (executor->hint == branch)
        executor->hint = NULL;
    branch->owner->branch = NULL;
    executor->n_branches--;
    if (branch->handed_over)
        pxi_map_remove (&executor->branches, branch->id, NULL);
    if (branch->handed_over)
        pxi_virtual_notice (executor,
                            (pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .branch = branch->id});
    free (branch);
}

/* Cancels what has no outcome. The frames of started subtasks forget the branch: an executing one goes
 * on to its next boundary, as a task of a real pool does. */
static void subtask_cancel (pxi_virtual *executor, vsubtask *subtask)
{
    if (subtask->state == ASKING || (subtask->computes && subtask->state != DONE)) {
        pxi_virtual_tell_settled (executor, subtask, 0, PXI_RESULT_LOST);
        pxi_virtual_settled (executor, subtask);
    }
    if (subtask->state == STARTED) {
        pxi_virtual_frame_cancel (executor, subtask->frame);
    } else if (subtask->state == AWAY) {
        pxi_virtual_away_remove (executor, subtask);
        pxi_map_put (&executor->cancelled, subtask->id, 1);
    }
}

void pxi_virtual_branch_cancel (pxi_virtual *executor, vbranch *branch)
{
    pxi_virtual_count_waiting (executor, branch, -(int32_t)branch->n_waiting);
    for (uint32_t i = 0; i < branch->n_subtasks; i++)
        subtask_cancel (executor, &branch->subtasks[i]);
    for (pxi_list *link; branch->range && (link = pxi_list_first (&branch->range->chunks));) {
        vsubtask *chunk = PXI_LIST_ENTRY (link, vsubtask, in_chunks);
        subtask_cancel (executor, chunk);
        pxi_virtual_chunk_free (chunk);
    }
    pxi_virtual_branch_free (executor, branch);
}

void pxi_virtual_branch_joined (pxi_virtual *executor, vbranch *branch)
{
    struct frame *owner = branch->owner;
    uint32_t n = owner->shape.first_only ? 1 : branch->n_subtasks;
    if (branch->range) {
        owner->hash += branch->range->sum;
        n = 0;
    }
    for (uint32_t i = 0; i < n; i++) {
        const vsubtask *subtask = &branch->subtasks[i];
        owner->hash = pxi_workload_fold (&owner->node, owner->hash, subtask->hash, subtask->result);
        owner->made.print = pxi_mix64 (owner->made.print + subtask->made.print);
        owner->made.processors |= subtask->made.processors;
        owner->made.unsure |= subtask->made.unsure || subtask->result > PXI_RESULT_FAILED;
        owner->made.lost |= subtask->made.lost;
    }
    if (branch->stays) {
        branch->earlier = owner->staying;
        owner->staying = branch;
        owner->branch = NULL;
        pxi_virtual_replace_round (executor, owner);
    } else if (branch->n_done < branch->n_subtasks) {
        pxi_virtual_branch_cancel (executor, branch);
    } else {
        pxi_virtual_branch_free (executor, branch);
    }
    owner->round++;
    owner->phase = owner->round < owner->shape.n_rounds ? BETWEEN : AFTER;
    pxi_list_add_last (&executor->ready, &owner->in_ready);
}

void pxi_virtual_deliver (pxi_virtual *executor, vsubtask *subtask, uint64_t hash,
                          pxi_result result)
{
    vbranch *branch = subtask->branch;
    PXI_ASSERT (subtask->state != DONE);
    if (subtask->computes) {
        pxi_virtual_tell_settled (executor, subtask, hash, result);
        pxi_virtual_settled (executor, subtask);
    }
    subtask->state = DONE;
    subtask->hash = hash;
    subtask->result = result;
    branch->n_done++;
    vrun *run = branch->owner->run;
    run->done++;
    pxi_virtual_tell_progress (executor, run);
    bool enough = branch->owner->shape.first_only && subtask->index == 0;
    if (branch->owner->phase != BESIDE && (enough || branch->n_done == branch->n_subtasks))
        pxi_virtual_branch_joined (executor, branch);
}

void pxi_virtual_cap (pxi_virtual *executor, uint64_t id, bool on)
{
    vbranch *branch = pxi_map_pointer (&executor->branches, id);
    if (!branch)
        return; /* closed, and the core has not heard of it yet */
    int32_t n_waiting = (int32_t)branch->n_waiting;
    pxi_virtual_count_waiting (executor, branch, -n_waiting);
    branch->capped = on;
    pxi_virtual_count_waiting (executor, branch, n_waiting);
    pxi_virtual_settle (executor, false);
}
