/* Subtasks that ask the core for their result first: memoized ones, and those of a repeated root. */
#include <stdio.h>
#include <stdlib.h>

#include "sim/virtual/state.h"

/* The subtask waits for an answer of the core. */
static void await_answer (pxi_virtual *executor, vsubtask *subtask)
{
    subtask->state = ASKING;
    pxi_list_remove (&subtask->in_waiting);
    bool put = pxi_map_put_pointer (&executor->asking, subtask->id, subtask);
    PXI_ASSERT (put);
}

/* Return whether results of this branch's subtasks are kept for a repetition of their root. Requests are known by their
 * homes. */
static bool is_kept (const pxi_virtual *executor, const vbranch *branch)
{
    const vrun *run = branch->owner->run;
    return executor->kept_root && run->id == executor->kept_root && run->root == branch->owner &&
           !branch->range && !pxi_workload_shares (executor->config.tree) &&
           !executor->config.tree->once_levels && !branch->owner->shape.stays;
}

/* A subtask of a root is known by its place. */
static pxi_asked kept_name (const pxi_virtual *executor, const vsubtask *subtask)
{
    return (pxi_asked){.subtask = subtask->id,
                       .name = {{pxi_virtual_node_of (executor, subtask).state,
                                 1 + pxi_virtual_index_of (subtask)}}};
}

/* Name the request that a subtask is. False: it is none. */
static bool request_name (const pxi_virtual *executor, const vsubtask *subtask, pxi_asked *asked)
{
    const pxi_tree *tree = executor->config.tree;
    pxi_node node = pxi_virtual_node_of (executor, subtask);
    asked->subtask = subtask->id;
    asked->run = subtask->branch->owner->run->id;
    if (!pxi_workload_request (tree, &node, &asked->name))
        return false;
    pxi_workload_request (tree, &subtask->branch->owner->node, &asked->parent);
    snprintf (asked->step, sizeof asked->step, "%04x", (unsigned)(node.state & 0xffff));
    return true;
}

uint32_t pxi_virtual_ask (pxi_virtual *executor, vbranch *branch)
{
    uint32_t n = 0;
    bool recalls = executor->repeats && is_kept (executor, branch);
    if (!recalls && !pxi_workload_shares (executor->config.tree))
        return 0;
    pxi_asked *asked = pxi_sim_zeroed (branch->n_subtasks + 1, sizeof *asked);
    for (uint32_t i = 0; i < branch->n_subtasks; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        if (recalls)
            asked[n] = kept_name (executor, subtask);
        else if (!request_name (executor, subtask, &asked[n]))
            continue;
        await_answer (executor, subtask);
        n++;
    }
    if (n)
        pxi_virtual_notice (executor, (pxi_event){.kind = recalls ? PXI_EV_RECALL : PXI_EV_REQUESTS,
                                                  .requests = asked,
                                                  .n_requests = n});
    else
        free (asked);
    return n;
}

void pxi_virtual_tell_kept (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                            uint64_t run_ns)
{
    if (run_ns < KEPT_FROM_MS * PXI_MS || subtask->made.unsure || executor->silent ||
        !is_kept (executor, subtask->branch))
        return;
    const pxi_payload payload = {.hash = hash, .size_bytes = pxi_virtual_result_size (executor)};
    pxi_event kept = {.kind = PXI_EV_KEEP,
                      .requests = calloc (1, sizeof *kept.requests),
                      .n_requests = 1,
                      .run_ns = run_ns,
                      .size_bytes = payload.size_bytes,
                      .blob = executor->port->blob_new (executor->port->context, &payload)};
    PXI_ASSERT (kept.requests);
    *(pxi_asked *)kept.requests = kept_name (executor, subtask);
    pxi_virtual_notice (executor, kept);
}

void pxi_virtual_tell_settled (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                               pxi_result result)
{
    const pxi_payload payload = {.hash = hash,
                                 .result = result,
                                 .size_bytes = pxi_virtual_result_size (executor),
                                 .made = subtask->made};
    bool known = result == PXI_RESULT_OK && !subtask->made.unsure && !executor->silent;
    pxi_virtual_notice (
        executor,
        (pxi_event){
            .kind = PXI_EV_SETTLED,
            .subtask = subtask->id,
            .result = result == PXI_RESULT_OK && subtask->made.unsure ? PXI_RESULT_FAILED : result,
            .run_ns = pxi_virtual_now_ns (executor) - subtask->answered_ns,
            .size_bytes = payload.size_bytes,
            .blob = known ? executor->port->blob_new (executor->port->context, &payload) : 0});
}

void pxi_virtual_settled (pxi_virtual *executor, vsubtask *subtask)
{
    subtask->computes = false;
    pxi_map_remove (&executor->asking, subtask->id, NULL);
    pxi_map_put (&executor->answered, subtask->id, 1);
}

void pxi_virtual_evaluation (const pxi_virtual *executor, struct frame *frame, pxi_evaluation what)
{
    pxi_request_name name;
    bool is_request = pxi_workload_request (executor->config.tree, &frame->node, &name);
    if (!is_request || (what != PXI_EVALUATION_BEGUN && !frame->evaluates))
        return;
    frame->evaluates = what == PXI_EVALUATION_BEGUN;
    executor->port->evaluation (executor->port->context, &name, what);
}

/* The result is known after all: what this subtask has done is lost. */
static void give_up (pxi_virtual *executor, vsubtask *subtask)
{
    if (subtask->state == WAITING) {
        pxi_list_remove (&subtask->in_waiting);
        pxi_virtual_count_waiting (executor, subtask->branch, -1);
    } else if (subtask->state == STARTED) {
        pxi_virtual_frame_cancel (executor, subtask->frame);
    } else if (subtask->state == AWAY) {
        pxi_virtual_away_remove (executor, subtask);
    }
}

void pxi_virtual_answer (pxi_virtual *executor, const pxi_action *answer, const pxi_payload *known)
{
    uint64_t id = answer->subtask;
    vsubtask *subtask = pxi_map_pointer (&executor->asking, id);
    if (!subtask) {
        if (!pxi_map_get (&executor->answered, id, NULL))
            BROKEN (executor, "answer for subtask s%llu, which does not ask",
                    (unsigned long long)id);
        return;
    }
    if (answer->err) {
        pxi_virtual_fail_cyclic (executor, subtask->branch->owner->run);
        return;
    }
    if (known) {
        subtask->computes = false;
        pxi_map_remove (&executor->asking, id, NULL);
        if (subtask->state == AWAY && !answer->flag)
            return; /* the core does not know yet that the subtask is away */
        give_up (executor, subtask);
        subtask->made = known->made;
        pxi_virtual_deliver (executor, subtask, known->hash, known->result);
    } else {
        subtask->answered_ns = pxi_virtual_now_ns (executor);
        subtask->computes = !is_kept (executor, subtask->branch);
        if (!subtask->computes)
            pxi_map_remove (&executor->asking, id, NULL);
        subtask->state = WAITING;
        if (pxi_virtual_waits_in_core (executor, subtask)) {
            pxi_virtual_hand_to_core (executor, subtask);
        } else {
            pxi_list_add_last (&subtask->branch->waiting, &subtask->in_waiting);
            pxi_virtual_count_waiting (executor, subtask->branch, 1);
        }
    }
    pxi_virtual_settle (executor, false);
}
