/* Tasks that only are there. */
#include <time.h>

#include <peerexec/peerexec.h>

#include "peer-bench/tasks.h"

static px_err wait_here (px_task *task, const void *input, size_t input_size)
{
    return px_task_sleep (task, *(const uint64_t *)input);
}
PX_TASK (wait_here)

static px_err add_waiters (px_task *task, const waiters_input *plan, px_branch *branch)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = (int32_t)plan->n;
    PX_TRY (px_branch_open (task, "bench.waiters", &options, branch));
    for (uint64_t i = 0; i < plan->n; i++)
        PX_TRY (px_branch_add (*branch, wait_here, &plan->duration_ns, sizeof plan->duration_ns));
    return PX_OK;
}

/* So many tasks begin and wait at once, and have given their slots away. */
static px_err waiters (px_task *task, const void *input, size_t input_size)
{
    const waiters_input *plan = input;
    px_branch branch;
    PX_TRY (add_waiters (task, plan, &branch));
    PX_TRY (px_branch_join (branch));
    px_branch_close (branch);
    return px_task_return (task, &plan->n, sizeof plan->n);
}
PX_TASK (waiters)

/* This peer's slot is held, so all of them wait at other peers. */
static px_err away (px_task *task, const void *input, size_t input_size)
{
    const waiters_input *plan = input;
    px_branch branch;
    px_outcome outcome;
    PX_TRY (add_waiters (task, plan, &branch));
    for (uint64_t i = 0; i < plan->n; i++) {
        px_err err;
        while ((err = px_branch_result (branch, i, &outcome)) == PX_EAGAIN) {
            nanosleep (&(struct timespec){.tv_nsec = 1000000}, NULL);
            PX_TRY (px_task_cancelled (task) ? PX_ECANCELLED : PX_OK);
        }
        PX_TRY (err);
    }
    px_branch_close (branch);
    return px_task_return (task, &plan->n, sizeof plan->n);
}
PX_TASK (away)

static px_err one_index (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}
PX_TASK (one_index)

/* Input: how many indices, a subtask each. Result: as many. */
static px_err indices (px_task *task, const void *input, size_t input_size)
{
    const uint64_t *n = input;
    PX_TRY (px_for (task, "bench.indices", 0, *n, 1, one_index, NULL, 0, NULL, NULL));
    return px_task_return (task, n, sizeof *n);
}
PX_TASK (indices)
