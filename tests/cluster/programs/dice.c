/* Shared tasks that are not pure, so that one can see whether a result is an old one. With an argument, the task has a
 * version. */
#include <inttypes.h>
#include <stdio.h>

#include <peerexec/peerexec.h>

static px_err roll (px_task *task, const void *input, size_t input_size)
{
    /* long enough to be kept on disk */
    uint64_t now_ns = px_now_ns (), until_ns = px_deadline_ns (1000000);
    while (px_now_ns () < until_ns)
        continue;
    return px_task_return (task, &now_ns, sizeof now_ns);
}
PX_TASK_SHARED (roll)

static px_err roll_same (px_task *task, const void *input, size_t input_size)
{
    return roll (task, input, input_size);
}
PX_TASK_SHARED (roll_same, "1")

static px_err all (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_outcome outcome;
    PX_TRY (px_branch_open (task, "dice.all", NULL, &branch));
    PX_TRY (px_branch_add (branch, *(const int *)input ? roll_same : roll, NULL, 0));
    PX_TRY (px_branch_join (branch));
    PX_TRY (px_branch_result (branch, 0, &outcome));
    return px_task_return (task, outcome.bytes, outcome.bytes_size);
}
PX_TASK (all)

static int run (px_peer *peer, int argc, char **argv)
{
    const int has_version = argc > 1;
    uint64_t result;
    PX_TRY (px_job_run (peer, "dice.all", &has_version, sizeof has_version, &result, sizeof result,
                        NULL));
    printf ("%" PRIu64 "\n", result);
    return 0;
}
PX_PROGRAM ("dice", run)
