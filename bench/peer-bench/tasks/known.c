/* Requests whose results are known, after the first time. */
#include <peerexec/peerexec.h>

#include "peer-bench/tasks.h"

/* Without work: the input is the result. */
static px_err number (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}
PX_TASK_SHARED (number)

static px_err ask_for (px_task *task, uint64_t which, uint64_t times)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "bench.ask", NULL, &branch));
    for (uint64_t i = 0; i < times; i++)
        PX_TRY (px_branch_add (branch, number, &which, sizeof which));
    PX_TRY (px_branch_join (branch));
    px_branch_close (branch);
    return PX_OK;
}

static px_err ask (px_task *task, const void *input, size_t input_size)
{
    const ask_input *what = input;
    void *durations = NULL;
    PX_TRY (px_task_result (task, what->n * sizeof (uint64_t), &durations));
    for (uint64_t i = 0; i < what->n; i++) {
        uint64_t begin_ns = px_now_ns ();
        PX_TRY (ask_for (task, what->first + i * what->step, what->each));
        ((uint64_t *)durations)[i] = px_now_ns () - begin_ns;
    }
    return PX_OK;
}
PX_TASK (ask)
