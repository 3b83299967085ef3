/* Remote calls: subtasks without work, that must run at another peer.
 *
 * The root keeps its peer's only slot while it asks for the outcome, so a subtask can only leave. That it did
 * leave is told by the job's shares: one that ran at home is an error of the measurement, not a fast call. */
#include <peerexec/peerexec.h>
#include <sched.h>
#include <stdlib.h>
#include <time.h>

#include "peer-bench/tasks.h"

enum { PAUSE_NS = 1000000 };

/* Without work: the input is the result. */
static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}
PX_TASK (echo)

/* Hold the slot until that subtask has its outcome: with pauses, or spinning. */
static px_err await (px_task *task, px_branch branch, uint64_t index, long pause_ns,
                     px_outcome *outcome)
{
    px_err err;
    while ((err = px_branch_result (branch, index, outcome)) == PX_EAGAIN) {
        if (px_task_cancelled (task))
            return PX_ECANCELLED;
        if (pause_ns)
            nanosleep (&(struct timespec){.tv_nsec = pause_ns}, NULL);
        else
            sched_yield ();
    }
    return err;
}

static px_err call_once (px_task *task, const void *input, size_t size, uint64_t *duration_ns)
{
    px_branch branch;
    px_outcome outcome;
    uint64_t begin_ns = px_now_ns ();
    PX_TRY (px_branch_open (task, "bench.calls", NULL, &branch));
    PX_TRY (px_branch_add (branch, echo, input, size));
    PX_TRY (await (task, branch, 0, 0, &outcome));
    *duration_ns = px_now_ns () - begin_ns;
    if (outcome.code != PX_OK || outcome.bytes_size != size)
        return px_task_fail (task,
                             "the reply has %zu bytes instead of %zu; please report this as a bug",
                             outcome.bytes_size, size);
    return px_branch_close (branch);
}

static px_err calls (px_task *task, const void *input, size_t input_size)
{
    const calls_input *plan = input;
    const struct timespec pause = {(time_t)(plan->pause_ns / 1000000000),
                                   (long)(plan->pause_ns % 1000000000)};
    void *durations = NULL;
    char *bytes = calloc (1, plan->size + 1);
    px_err err = bytes ? px_task_result (task, plan->n * sizeof (uint64_t), &durations) : PX_ENOMEM;
    for (uint64_t i = 0; i < plan->n && err == PX_OK; i++) {
        if (plan->pause_ns)
            nanosleep (&pause, NULL);
        err = call_once (task, bytes, plan->size, (uint64_t *)durations + i);
    }
    free (bytes);
    return err;
}
PX_TASK (calls)

/* As many are in flight as peerexec sends. The slot is held asleep, which leaves the processors to the others. */
static px_err call_all (px_task *task, px_task_fn *function, const void *bytes,
                        const calls_input *plan)
{
    px_branch branch;
    px_outcome outcome;
    PX_TRY (px_branch_open (task, "bench.many", NULL, &branch));
    for (uint64_t i = 0; i < plan->n; i++)
        PX_TRY (px_branch_add (branch, function, bytes, plan->size));
    nanosleep (&(struct timespec){(time_t)(plan->pause_ns / 1000000000),
                                  (long)(plan->pause_ns % 1000000000)},
               NULL);
    for (uint64_t i = 0; i < plan->n; i++)
        PX_TRY (await (task, branch, i, PAUSE_NS, &outcome));
    return px_branch_close (branch);
}

static px_err many (px_task *task, const void *input, size_t input_size)
{
    const calls_input *plan = input;
    char *bytes = calloc (1, plan->size + 1);
    uint64_t begin_ns = px_now_ns ();
    px_err err = bytes ? call_all (task, echo, bytes, plan) : PX_ENOMEM;
    uint64_t duration_ns = px_now_ns () - begin_ns;
    free (bytes);
    return err != PX_OK ? err : px_task_return (task, &duration_ns, sizeof duration_ns);
}
PX_TASK (many)

static px_err grain (px_task *task, const void *input, size_t input_size)
{
    grain_compute (*(const uint64_t *)input);
    return PX_OK;
}
PX_TASK (grain)

static px_err grains (px_task *task, const void *input, size_t input_size)
{
    const grains_input *plan = input;
    uint64_t begin_ns = px_now_ns ();
    PX_TRY (call_all (task, grain, &plan->steps,
                      &(calls_input){plan->n, sizeof plan->steps, plan->least_ns}));
    uint64_t duration_ns = px_now_ns () - begin_ns;
    return px_task_return (task, &duration_ns, sizeof duration_ns);
}
PX_TASK (grains)
