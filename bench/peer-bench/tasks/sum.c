/* A plain parallel loop: the sum of contest_mix () over a range. Other runtimes have the same in bench/contest. */
#include <time.h>

#include <peerexec/peerexec.h>

#include "peer-bench/contest/contest.h"

static uint64_t mixed (px_range range)
{
    uint64_t sum = 0;
    for (uint64_t i = range.begin; i < range.end; i++)
        sum += contest_mix (i);
    return sum;
}
PX_FUNCTION (mixed, px_range, uint64_t)

/* Input: the end of the range. The loop runs twice, and its second run is measured, as in contest_run (). */
static px_err twice (px_task *task, const void *input, size_t input_size, long rest_ns)
{
    contest_answer answer;
    if (input_size != sizeof (uint64_t))
        return px_task_fail (task,
                             "malformed input (%zu bytes): expected a binary number; this task is "
                             "meant to be run by peer-bench",
                             input_size);
    for (int i = 0; i < 2; i++) {
        if (i && rest_ns)
            nanosleep (&(struct timespec){.tv_nsec = rest_ns}, NULL);
        uint64_t began_ns = px_now_ns ();
        PX_TRY (PX_SUM (task, mixed, 0, *(const uint64_t *)input, &answer.value));
        answer.duration_ns = px_now_ns () - began_ns;
    }
    return px_task_return (task, &answer, sizeof answer);
}

static px_err sum (px_task *task, const void *input, size_t input_size)
{
    return twice (task, input, input_size, 0);
}
PX_TASK (sum)

static px_err sum_rested (px_task *task, const void *input, size_t input_size)
{
    return twice (task, input, input_size, CONTEST_REST_NS);
}
PX_TASK (sum_rested)
