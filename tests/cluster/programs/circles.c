/* Tasks that stand in a circle, each of which asks for the next one. */
#include <peerexec/peerexec.h>

#include "work.h"

/* The subtask waits for a while before this task takes it back, so that other peers get it. */
static px_err ask_next (px_task *task, px_task_fn *function, const work_circle *circle)
{
    work_circle next = *circle;
    uint64_t until_ns = px_deadline_ns (circle->hold_ns);
    px_branch branch;
    next.at = (next.at + 1) % next.length;
    PX_TRY (px_branch_open (task, "work.next", NULL, &branch));
    PX_TRY (px_branch_add (branch, function, &next, sizeof next));
    while (px_now_ns () < until_ns && !px_task_cancelled (task))
        work_hold (1000000);
    return px_branch_join (branch);
}

static px_err circle (px_task *task, const void *input, size_t input_size)
{
    return ask_next (task, circle, input);
}
PX_TASK (circle)

static px_err shared_circle (px_task *task, const void *input, size_t input_size)
{
    return ask_next (task, shared_circle, input);
}
PX_TASK_SHARED (shared_circle)

/* Ask for all of them at once, so that they wait for each other. */
static px_err shared_circles (px_task *task, const void *input, size_t input_size)
{
    work_circle circle = *(const work_circle *)input;
    px_branch branch;
    PX_TRY (px_branch_open (task, "work.circles", NULL, &branch));
    for (circle.at = 0; circle.at < circle.length; circle.at++)
        PX_TRY (px_branch_add (branch, shared_circle, &circle, sizeof circle));
    return px_branch_join (branch);
}
PX_TASK (shared_circles)
