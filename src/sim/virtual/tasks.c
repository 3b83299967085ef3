/* Started tasks and the threads that execute them. A thread is a number: `n_executing` of them are in a burst, at
 * most `allowed`. A thread takes its next work in a pool's order: the subtasks of the branch it is in, newest first; a
 * task that can go on; its own other subtasks, newest first; a run that has not started; and, for a thread that was
 * idle, the oldest subtask, as a thief takes it. */
#include <stdlib.h>

#include "sim/virtual/state.h"

void pxi_virtual_frame_free (struct frame *frame)
{
    free (frame->made_data);
    PXI_ASSERT (!frame->executing);
    PXI_ASSERT (!frame->branch);
    pxi_list_remove (&frame->in_ready);
    if (frame->run->root == frame)
        frame->run->root = NULL;
    free (frame);
}

void pxi_virtual_frame_cancel (pxi_virtual *executor, struct frame *frame)
{
    pxi_virtual_evaluation (executor, frame, PXI_EVALUATION_LOST);
    frame->cancelled = true;
    frame->subtask = NULL;
    if (frame->branch)
        pxi_virtual_branch_cancel (executor, frame->branch);
    pxi_virtual_close_staying (executor, frame);
    if (frame->reads && frame->executing)
        pxi_virtual_burst_over (executor, frame);
    if (frame->reads)
        pxi_virtual_tell_read (executor, frame, false);
    frame->burst.cancelled = true;
    if (frame->executing)
        executor->port->burst_cancel (executor->port->context, &frame->burst);
    else
        pxi_virtual_frame_free (frame);
}

static struct frame *frame_new (const pxi_virtual *executor, vrun *run, vsubtask *subtask,
                                const pxi_node *node)
{
    struct frame *frame = pxi_sim_zeroed (1, sizeof *frame);
    frame->run = run;
    frame->subtask = subtask;
    frame->node = *node;
    frame->started_ns = pxi_virtual_now_ns (executor);
    PXI_LISTS_INIT (&frame->in_ready, &frame->in_executing);
    pxi_workload_shape (executor->config.tree, node, &frame->shape);
    pxi_workload_cut (node, executor->best, &frame->shape);
    frame->hash = pxi_workload_own (node, &frame->shape);
    return frame;
}

/* The result of an impure task depends on when it ran, and where. */
static void make (pxi_virtual *executor, struct frame *frame)
{
    uint64_t state = frame->node.state, where = executor->config.processor;
    if (pxi_workload_is_impure (executor->config.tree, &frame->node))
        where = pxi_mix64 (pxi_virtual_now_ns (executor) ^
                           pxi_mix64 (executor->config.peer ^ pxi_mix64 (frame->run->id)));
    frame->made.print = pxi_mix64 (frame->made.print ^ pxi_mix64 (state ^ pxi_mix64 (where)));
    frame->made.processors |= 1u << executor->config.processor;
}

void pxi_virtual_task_finished (pxi_virtual *executor, struct frame *frame)
{
    make (executor, frame);
    pxi_virtual_close_staying (executor, frame);
    vrun *run = frame->run;
    vsubtask *subtask = frame->subtask;
    pxi_result result = frame->shape.fails ? PXI_RESULT_FAILED : PXI_RESULT_OK;
    uint64_t hash = frame->hash;
    pxi_made made = frame->made;
    pxi_virtual_evaluation (executor, frame,
                            frame->shape.fails || made.unsure ? PXI_EVALUATION_LOST
                                                              : PXI_EVALUATION_DONE);
    pxi_virtual_hear (executor, frame->shape.found ? frame->shape.found : UINT64_MAX);
    if (subtask) {
        uint64_t run_ns = pxi_virtual_now_ns (executor) - frame->started_ns;
        pxi_virtual_tell_duration (executor, frame);
        subtask->frame = NULL;
        subtask->made = made;
        pxi_virtual_frame_free (frame);
        if (subtask->branch->range) {
            subtask->branch->range->n_local--;
            pxi_virtual_chunk_done (executor, subtask, hash, &(pxi_who){executor->config.peer, 0},
                                    true);
            return;
        }
        executor->hint = subtask->branch;
        if (result == PXI_RESULT_OK)
            pxi_virtual_tell_kept (executor, subtask, hash, run_ns);
        pxi_virtual_deliver (executor, subtask, hash, result);
        return;
    }
    pxi_virtual_frame_free (frame);
    pxi_payload payload = {.hash = hash,
                           .result = result,
                           .size_bytes = pxi_virtual_result_size (executor),
                           .made = made};
    payload.made.unsure |= executor->config.tree->kind == PXI_TREE_SEARCH;
    if (run->node.stays && executor->config.tree->stayed_size)
        payload.size_bytes = executor->config.tree->stayed_size;
    pxi_virtual_run_finished (executor, run, result, &payload);
}

/* Return whether subtasks of the branch that the task is about to open start at most once, and may have. */
static bool may_have_begun (const pxi_virtual *executor, const struct frame *frame)
{
    return executor->config.tree->once_levels && !frame->node.depth &&
           frame->run->id == executor->again;
}

static void fork_subtasks (pxi_virtual *executor, struct frame *frame)
{
    pxi_virtual_branch_open (executor, frame);
    if (!frame->shape.beside_ns)
        return;
    frame->phase = BESIDE;
    executor->hint = NULL;
    pxi_virtual_execute (executor, frame);
}

static void join_subtasks (pxi_virtual *executor, struct frame *frame)
{
    frame->phase = BETWEEN;
    executor->hint = frame->branch;
    if (frame->branch->n_done == frame->branch->n_subtasks)
        pxi_virtual_branch_joined (executor, frame->branch);
}

static void phase_end (pxi_virtual *executor, struct frame *frame)
{
    if (frame->cancelled) {
        pxi_virtual_frame_free (frame);
        return;
    }
    if (frame->phase == BESIDE) {
        join_subtasks (executor, frame);
        return;
    }
    bool branches = frame->phase == BETWEEN || (frame->phase == BEFORE && frame->shape.n_rounds);
    if (branches && may_have_begun (executor, frame)) {
        frame->made.lost = frame->made.unsure = true;
        pxi_virtual_task_finished (executor, frame);
    } else if (branches && executor->config.tree->kind == PXI_TREE_RANGE)
        pxi_virtual_range_open (executor, frame);
    else if (branches)
        fork_subtasks (executor, frame);
    else
        pxi_virtual_task_finished (executor, frame);
}

static struct frame *start_subtask (pxi_virtual *executor, vsubtask *subtask)
{
    struct frame *owner = subtask->branch->owner;
    pxi_node node = pxi_virtual_node_of (executor, subtask);
    subtask->state = STARTED;
    subtask->frame = frame_new (executor, owner->run, subtask, &node);
    return subtask->frame;
}

static struct frame *start_run (pxi_virtual *executor)
{
    vrun *run = PXI_LIST_ENTRY (pxi_list_first (&executor->new_runs), vrun, in_new);
    pxi_virtual_take_up (executor, run);
    run->root = frame_new (executor, run, NULL, &run->node);
    return run->root;
}

/* Return the task that the next thread runs; NULL = none. `continuing`: the thread has just left a task. */
static struct frame *pick (pxi_virtual *executor, bool continuing)
{
    vbranch *hint = continuing && !executor->extra_for ? executor->hint : NULL;
    executor->hint = NULL;
    if (hint && hint->n_waiting && pxi_virtual_runs_here (executor, hint))
        return start_subtask (executor, pxi_virtual_pop (executor, hint, true));
    pxi_list *ready = pxi_list_first (&executor->ready);
    if (ready) {
        pxi_list_remove (ready);
        return PXI_LIST_ENTRY (ready, struct frame, in_ready);
    }
    if (executor->extra_for) {
        const pxi_list *next = pxi_list_first (&executor->new_runs);
        bool is_root = next && PXI_LIST_ENTRY (next, const vrun, in_new)->id == executor->extra_for;
        return is_root ? start_run (executor) : NULL;
    }
    vbranch *newest = continuing ? pxi_virtual_find_open (executor, true) : NULL;
    if (newest)
        return start_subtask (executor, pxi_virtual_pop (executor, newest, true));
    if (pxi_list_first (&executor->new_runs))
        return start_run (executor);
    vbranch *oldest = pxi_virtual_find_open (executor, false);
    if (oldest)
        return start_subtask (executor, pxi_virtual_pop (executor, oldest, false));
    vsubtask *chunk = pxi_virtual_chunk_for_slot (executor);
    return chunk ? start_subtask (executor, chunk) : NULL;
}

static void take_slot (pxi_virtual *executor, struct frame *frame)
{
    frame->executing = true;
    frame->began_ns = pxi_virtual_now_ns (executor);
    frame->run->n_executing++;
    executor->n_executing++;
    pxi_list_add_last (&executor->executing, &frame->in_executing);
}

void pxi_virtual_execute (pxi_virtual *executor, struct frame *frame)
{
    void *context = executor->port->context;
    if (frame->n_read < frame->node.n_named) {
        take_slot (executor, frame);
        pxi_virtual_tell_read (executor, frame, true);
        return;
    }
    if (frame->phase == BEFORE && pxi_workload_is_once (executor->config.tree, &frame->node))
        executor->port->starts_once (context, frame->node.state);
    if (frame->phase == BEFORE && executor->port->crashes (context, frame->node.state)) {
        /* Not executing and in no list: die () finds it through its run or branch. */
        pxi_virtual_die (executor, frame->run->id);
        return;
    }
    if (frame->phase == BEFORE)
        pxi_virtual_evaluation (executor, frame, PXI_EVALUATION_BEGUN);
    uint64_t length_ns = frame->phase == BEFORE   ? frame->shape.before_ns
                         : frame->phase == BESIDE ? frame->shape.beside_ns
                         : frame->phase == AFTER  ? frame->shape.after_ns
                                                  : 0;
    if (!length_ns) {
        phase_end (executor, frame);
        return;
    }
    take_slot (executor, frame);
    frame->burst.executor = executor;
    frame->burst.cpus = frame->node.is_sized
                            ? pxi_workload_resources (executor->config.tree, &frame->node).cpus
                            : 0;
    frame->burst.length_ns = length_ns;
    frame->burst.work = pxi_mix64 (frame->node.state + frame->node.begin + frame->phase);
    executor->port->burst (context, &frame->burst);
}

void pxi_virtual_settle (pxi_virtual *executor, bool continuing)
{
    while (executor->n_executing < executor->allowed) {
        struct frame *next = pick (executor, continuing);
        if (!next)
            break;
        uint32_t n_before = executor->n_executing;
        pxi_virtual_execute (executor, next);
        /* A task of no time leaves its thread where it is, in the middle of work; after another it is
           the next thread that looks. */
        continuing = executor->n_executing <= n_before;
    }
    executor->hint = NULL;
    pxi_virtual_free_runs_over (executor);
    pxi_virtual_tell_surplus (executor);
    pxi_virtual_tell_active (executor);
}

void pxi_virtual_burst_over (pxi_virtual *executor, struct frame *frame)
{
    frame->executing = false;
    frame->run->slot_ns += pxi_virtual_now_ns (executor) - frame->began_ns;
    pxi_list_remove (&frame->in_executing);
    executor->n_executing--;
    frame->run->n_executing--;
}

void pxi_virtual_burst_end (pxi_virtual *executor, pxi_burst *burst)
{
    struct frame *frame = PXI_LIST_ENTRY (burst, struct frame, burst);
    vrun *run = frame->run;
    pxi_virtual_burst_over (executor, frame);
    if (frame->phase == BESIDE)
        pxi_virtual_tell_progress (executor, run);
    phase_end (executor, frame);
    if (run->stopped && !run->finished && !run->n_executing)
        pxi_virtual_run_stopped (executor, run);
    pxi_virtual_settle (executor, true);
}

void pxi_virtual_slots (pxi_virtual *executor, uint32_t count, uint64_t extra_for)
{
    if (count > executor->config.slots)
        BROKEN (executor, "%u slots allowed of %u", count, executor->config.slots);
    executor->allowed = count;
    executor->extra_for = extra_for;
    pxi_virtual_settle (executor, false);
}
