/* Requests with shared parts: (level, place) asks for all places of the level below. 160 are asked for, and 16 are
 * different. */
#include <stdbool.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include <peerexec/peerexec.h>

#include "work.h"

enum { LEVEL = 3, ROOTS = 10 };
#define SALT_NOTED UINT64_MAX /* of a job that prints its evaluations */
#define NOTED_NS UINT64_C (20000000)

typedef struct request {
    work_recurrence job; /* so that no job finds the results of another */
    uint64_t level, place;
} request;

static _Atomic uint64_t n_evaluated;
PX_SCRATCH (n_evaluated);

uint64_t work_evaluations (void)
{
    return atomic_exchange (&n_evaluated, 0);
}

static px_err add_up (void *total, uint64_t index, const px_outcome *outcome)
{
    if (outcome->code == PX_OK)
        *(uint64_t *)total += *(const uint64_t *)outcome->bytes;
    return PX_OK;
}

static px_err recurs (px_task *task, const void *input, size_t input_size);

static px_err ask (px_task *task, const work_recurrence *job, uint64_t level, uint64_t n,
                   uint64_t *total)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = add_up;
    options.react_context = total;
    PX_TRY (px_branch_open (task, "work.below", &options, &branch));
    for (request below = {*job, level, 0}; below.place < n; below.place++)
        PX_TRY (px_branch_add (branch, recurs, &below, sizeof below));
    return px_branch_join (branch);
}

static px_err recurs (px_task *task, const void *input, size_t input_size)
{
    const request *own = input;
    uint64_t total = own->place + 1;
    atomic_fetch_add (&n_evaluated, 1);
    if (own->job.salt == SALT_NOTED) {
        printf ("evaluates %" PRIu64 ".%" PRIu64 "\n", own->level, own->place);
        fflush (stdout);
    }
    work_hold (own->job.hold_ns);
    if (own->level)
        PX_TRY (ask (task, &own->job, own->level - 1, own->level, &total));
    return px_task_return (task, &total, sizeof total);
}
PX_TASK_SHARED (recurs)

static px_err recurrence (px_task *task, const void *input, size_t input_size)
{
    uint64_t total = 0;
    if (input_size != sizeof (work_recurrence))
        return px_task_fail (task, "want a work_recurrence");
    PX_TRY (ask (task, input, LEVEL, ROOTS, &total));
    return px_task_return (task, &total, sizeof total);
}
PX_TASK (recurrence)

/* The same, with a line for each evaluation. Result: text. */
static px_err noted (px_task *task, const void *input, size_t input_size)
{
    const work_recurrence job = {SALT_NOTED, NOTED_NS};
    char text[32];
    uint64_t total = 0;
    PX_TRY (ask (task, &job, LEVEL, ROOTS, &total));
    int size = snprintf (text, sizeof text, "value %" PRIu64, total);
    return px_task_return (task, text, (size_t)size);
}
PX_TASK (noted)

/* Asks for a tunable, so its result stays within its job. */
static px_err tuned (px_task *task, const void *input, size_t input_size)
{
    uint64_t value = px_tunable (task, "work.value", 7);
    atomic_fetch_add (&n_evaluated, 1);
    return px_task_return (task, &value, sizeof value);
}
PX_TASK_SHARED (tuned)

static px_err above (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    uint64_t total = 0;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = add_up;
    options.react_context = &total;
    atomic_fetch_add (&n_evaluated, 1);
    PX_TRY (px_branch_open (task, "work.above", &options, &branch));
    PX_TRY (px_branch_add (branch, tuned, NULL, 0));
    PX_TRY (px_branch_join (branch));
    return px_task_return (task, &total, sizeof total);
}
PX_TASK_SHARED (above)

/* Ask twice for what depends on a tunable below, and then for something else that does. */
static px_err tunables (px_task *task, const void *input, size_t input_size)
{
    uint64_t total = 0;
    for (size_t i = 0; i < 3; i++) {
        px_branch branch;
        px_branch_options options = PX_BRANCH_OPTIONS_INIT;
        options.react = add_up;
        options.react_context = &total;
        PX_TRY (px_branch_open (task, "work.tunables", &options, &branch));
        PX_TRY (px_branch_add (branch, above, "", i / 2));
        PX_TRY (px_branch_join (branch));
    }
    return px_task_return (task, &total, sizeof total);
}
PX_TASK (tunables)
