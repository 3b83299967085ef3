/* Spawn and join of local subtasks, through the public calls.
 *
 * fib has a task for every call and no cutoff; a task is spawned for one of its two calls, the other is made
 * in place. Its serial twin is the tool's. */
#include <peerexec/peerexec.h>
#include <stdlib.h>

#include "peer-bench/contest/contest.h"
#include "peer-bench/tasks.h"

/* ---- fib by branches -------------------------------------------------------------------------- */

static px_err by_branch (px_task *task, const void *input, size_t input_size);

static px_err branch_fib (px_task *task, uint64_t n, uint64_t *result)
{
    uint64_t less = n - 1, rest;
    px_branch branch;
    px_outcome outcome;
    *result = n;
    if (n < 2)
        return PX_OK;
    PX_TRY (px_branch_open (task, "bench.fib", NULL, &branch));
    PX_TRY (px_branch_add (branch, by_branch, &less, sizeof less));
    PX_TRY (branch_fib (task, n - 2, &rest));
    PX_TRY (px_branch_join (branch));
    PX_TRY (px_branch_result (branch, 0, &outcome));
    *result = rest + *(const uint64_t *)outcome.bytes;
    return px_branch_close (branch);
}

static px_err by_branch (px_task *task, const void *input, size_t input_size)
{
    uint64_t result;
    if (input_size != sizeof result)
        return px_task_fail (task,
                             "malformed input (%zu bytes): expected a binary number; this task is "
                             "meant to be run by peer-bench",
                             input_size);
    PX_TRY (branch_fib (task, *(const uint64_t *)input, &result));
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (by_branch)

/* ---- fib by spawning -------------------------------------------------------------------------- */

PX_TYPED_TASK (fib, uint64_t, uint64_t)

static px_err spawn_fib (px_task *task, uint64_t n, uint64_t *result)
{
    uint64_t less = n - 1, rest, more;
    px_subtask subtask;
    *result = n;
    if (n < 2)
        return PX_OK;
    PX_TRY (px_spawn (task, &fib_task, &less, &subtask));
    PX_TRY (spawn_fib (task, n - 2, &rest));
    PX_TRY (px_sync (task, &subtask, &more));
    *result = rest + more;
    return PX_OK;
}

static px_err fib (px_task *task, const uint64_t *n, uint64_t *result)
{
    return spawn_fib (task, *n, result);
}

/* The same by typed calls. */
PX_TYPED_TASK (typed_fib, uint64_t, uint64_t)

static px_err call_typed_fib (px_task *task, uint64_t n, uint64_t *result)
{
    uint64_t rest, more;
    PX_SUBTASK (typed_fib) subtask;
    *result = n;
    if (n < 2)
        return PX_OK;
    PX_TRY (PX_SPAWN (task, typed_fib, n - 1, &subtask));
    PX_TRY (call_typed_fib (task, n - 2, &rest));
    PX_TRY (PX_SYNC (task, &subtask, &more));
    *result = rest + more;
    return PX_OK;
}

static px_err typed_fib (px_task *task, const uint64_t *n, uint64_t *result)
{
    return call_typed_fib (task, *n, result);
}

/* Do it twice, and measure the second time, as contest_run () does. */
PX_TYPED_TASK (typed_fib_again, uint64_t, contest_answer)

static px_err typed_fib_again (px_task *task, const uint64_t *n, contest_answer *answer)
{
    PX_TRY (call_typed_fib (task, *n, &answer->value));
    uint64_t began_ns = px_now_ns ();
    PX_TRY (call_typed_fib (task, *n, &answer->value));
    answer->duration_ns = px_now_ns () - began_ns;
    return PX_OK;
}

/* The same by a value task. */
PX_VALUE_TASK (value_fib, uint64_t, uint64_t)

static uint64_t value_fib (px_scope *scope, uint64_t n)
{
    if (n < 2)
        return n;
    PX_SUBTASK (value_fib) first = PX_FORK (scope, value_fib, n - 1);
    uint64_t second = value_fib (scope, n - 2);
    return PX_JOIN (scope, value_fib, first) + second;
}

PX_VALUE_TASK (value_fib_again, uint64_t, contest_answer)

static contest_answer value_fib_again (px_scope *scope, uint64_t n)
{
    value_fib (scope, n);
    uint64_t began_ns = px_now_ns (), value = value_fib (scope, n);
    return (contest_answer){px_now_ns () - began_ns, value};
}

/* Without fib's own work: a loop. Input: how often. Result: as many. */
PX_TYPED_TASK (leaf, uint64_t, uint64_t)
PX_TYPED_TASK (leaves, uint64_t, uint64_t)

static px_err leaf (px_task *task, const uint64_t *n, uint64_t *result)
{
    *result = *n + 1;
    return PX_OK;
}

static px_err leaves (px_task *task, const uint64_t *n, uint64_t *result)
{
    px_subtask subtask;
    for (*result = 0; *result < *n;) {
        PX_TRY (px_spawn (task, &leaf_task, result, &subtask));
        PX_TRY (px_sync (task, &subtask, result));
    }
    return PX_OK;
}

/* ---- growth ----------------------------------------------------------------------------------- */

static px_err empty (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}
PX_TASK (empty)

/* Input: how many subtasks wait at once. Result: how many were run. */
static px_err waiting (px_task *task, const void *input, size_t input_size)
{
    uint64_t n = *(const uint64_t *)input, done = 0;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = 0;
    for (; done < GROWTH_SUBTASKS; done += n) {
        px_branch branch;
        PX_TRY (px_branch_open (task, "bench.waiting", &options, &branch));
        for (uint64_t i = 0; i < n; i++)
            PX_TRY (px_branch_add (branch, empty, NULL, 0));
        PX_TRY (px_branch_join (branch));
        px_branch_close (branch);
    }
    return px_task_return (task, &done, sizeof done);
}
PX_TASK (waiting)

static px_err open_all (px_task *task, px_branch *branches, uint64_t n)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = 0;
    for (uint64_t i = 0; i < n; i++) {
        PX_TRY (px_branch_open (task, "bench.open", &options, &branches[i]));
        PX_TRY (px_branch_add (branches[i], empty, NULL, 0));
    }
    while (n-- > 0) {
        PX_TRY (px_branch_join (branches[n]));
        px_branch_close (branches[n]);
    }
    return PX_OK;
}

/* Input: how many branches are open at once, one subtask in each. Result: how many were run. */
static px_err open_branches (px_task *task, const void *input, size_t input_size)
{
    uint64_t n = *(const uint64_t *)input, done = 0;
    px_branch *branches = calloc (n, sizeof *branches);
    px_err err = branches ? PX_OK : PX_ENOMEM;
    for (; done < GROWTH_SUBTASKS && err == PX_OK; done += n)
        err = open_all (task, branches, n);
    free (branches);
    return err != PX_OK ? err : px_task_return (task, &done, sizeof done);
}
PX_TASK (open_branches)
