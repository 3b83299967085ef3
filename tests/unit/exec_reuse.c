/* Shared results within a pool: equal requests are computed once. The test plays the other peers. */
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>
#include <peerexec/module.h>

#include "exec_rig.h"
#include "module/files.h"

enum { ROOTS = 10, WIDE = 8, LARGE = 1 << 20, N_LARGE = 80 };

static _Atomic uint32_t n_evaluated;
static _Atomic bool is_begun, may_end;

/* ---- tasks --------------------------------------------------------------------------------------- */

static px_err add (px_branch branch, px_task_fn *function, uint64_t input)
{
    return px_branch_add (branch, function, &input, sizeof input);
}

/* Join the branch, and add up what its subtasks return. */
static px_err sum (px_branch branch, uint64_t n, uint64_t *total)
{
    px_err err = px_branch_join (branch);
    px_outcome outcome;
    *total = 0;
    for (uint64_t i = 0; i < n && err == PX_OK; i++) {
        err = px_branch_result (branch, i, &outcome);
        *total += err == PX_OK ? number_in (outcome.bytes) : 0;
    }
    return err;
}

static uint64_t serial (uint64_t input)
{
    uint64_t level = input / 100, total = input + 1;
    for (uint64_t i = 0; i < level; i++)
        total += serial ((level - 1) * 100 + i);
    return total;
}

/* Do what serial () does. The input is 100 times the level, plus the place. */
static px_err recurs (px_task *task, const void *input, size_t input_size)
{
    uint64_t level = number_in (input) / 100, total = 0;
    px_branch branch;
    atomic_fetch_add (&n_evaluated, 1);
    px_err err = px_branch_open (task, "test.recurs", NULL, &branch);
    for (uint64_t i = 0; i < level && err == PX_OK; i++)
        err = add (branch, recurs, (level - 1) * 100 + i);
    if (err == PX_OK)
        err = sum (branch, level, &total);
    total += number_in (input) + 1;
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

static px_err roots (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    uint64_t total = 0;
    px_err err = px_branch_open (task, "test.roots", NULL, &branch);
    for (uint64_t i = 0; i < ROOTS && err == PX_OK; i++)
        err = add (branch, recurs, 300 + i);
    if (err == PX_OK)
        err = sum (branch, ROOTS, &total);
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

/* Fails for input 0. */
static px_err fails (px_task *task, const void *input, size_t input_size)
{
    uint64_t n = number_in (input);
    atomic_fetch_add (&n_evaluated, 1);
    return n ? px_task_return (task, &n, sizeof n) : px_task_fail (task, "zero");
}

/* Ask for the same WIDE times. */
static px_err same (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    uint64_t total = 0;
    px_err err = px_branch_open (task, "test.same", NULL, &branch);
    for (uint64_t i = 0; i < WIDE && err == PX_OK; i++)
        err = add (branch, fails, number_in (input));
    if (err == PX_OK)
        err = sum (branch, WIDE, &total);
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

/* Ask for the same in branches whose shared bytes differ. */
static px_err differ (px_task *task, const void *input, size_t input_size)
{
    uint64_t total = 0;
    px_err err = PX_OK;
    for (uint64_t i = 0; i < WIDE && err == PX_OK; i++) {
        px_branch branch;
        px_branch_options options = PX_BRANCH_OPTIONS_INIT;
        uint64_t shared = i / 2, one = 0;
        options.shared = &shared;
        options.shared_size = sizeof shared;
        err = px_branch_open (task, "test.differ", &options, &branch);
        if (err == PX_OK)
            err = add (branch, fails, 1);
        if (err == PX_OK)
            err = sum (branch, 1, &one);
        total += one;
    }
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

static px_err circles (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "test.circles", NULL, &branch);
    if (err == PX_OK)
        err = add (branch, circles, number_in (input));
    return err == PX_OK ? px_branch_join (branch) : err;
}

/* Runs until the test lets it end. */
static px_err held (px_task *task, const void *input, size_t input_size)
{
    atomic_fetch_add (&n_evaluated, 1);
    atomic_store (&is_begun, true);
    while (!atomic_load (&may_end) && !px_task_cancelled (task))
        sched_yield ();
    return px_task_return (task, input, input_size);
}

static px_err ask_held (px_task *task, bool cancels)
{
    px_branch branch;
    uint64_t total;
    px_err err = px_branch_open (task, "test.held", NULL, &branch);
    if (err == PX_OK)
        err = add (branch, held, 5);
    while (cancels && !atomic_load (&is_begun)) /* another thread takes it */
        sched_yield ();
    if (cancels)
        return px_branch_close (branch);
    if (err == PX_OK)
        err = sum (branch, 1, &total);
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

/* The first asks for what `held` computes, and cancels that once the second one waits for it, too. */
static px_err first (px_task *task, const void *input, size_t input_size)
{
    return ask_held (task, true);
}

static px_err second (px_task *task, const void *input, size_t input_size)
{
    return ask_held (task, false);
}

/* A result of LARGE bytes. */
static px_err large (px_task *task, const void *input, size_t input_size)
{
    void *bytes;
    atomic_fetch_add (&n_evaluated, 1);
    px_err err = px_task_result (task, LARGE, &bytes);
    if (err == PX_OK)
        memcpy (memset (bytes, 0, LARGE), input, input_size);
    return err;
}

/* A result that depends on its job. */
static px_err tuned (px_task *task, const void *input, size_t input_size)
{
    uint64_t value = px_tunable (task, "size", 7);
    atomic_fetch_add (&n_evaluated, 1);
    return px_task_return (task, &value, sizeof value);
}

static px_err ask (px_task *task, px_task_fn *function, uint64_t input)
{
    px_branch branch;
    uint64_t total = 0;
    px_err err = px_branch_open (task, "test.ask_one", NULL, &branch);
    if (err == PX_OK)
        err = add (branch, function, input);
    if (err == PX_OK)
        err = sum (branch, 1, &total);
    return err == PX_OK ? px_task_return (task, &total, sizeof total) : err;
}

static px_err tuned_of (px_task *task, const void *input, size_t input_size)
{
    return ask (task, tuned, 1);
}

/* Return the first number of a large result. */
static px_err large_of (px_task *task, const void *input, size_t input_size)
{
    return ask (task, large, number_in (input));
}

enum {
    RECURS,
    ROOT,
    FAILS,
    SAME,
    DIFFER,
    CIRCLES,
    HELD,
    FIRST,
    SECOND,
    LARGE_RESULT,
    LARGE_OF,
    TUNED,
    TUNED_OF,
    N_TASKS
};

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"recurs",   "roots", "fails",   "same",   "differ",
                                        "circles",  "held",  "first",   "second", "large",
                                        "large_of", "tuned", "tuned_of"};
    static px_task_fn *const functions[] = {recurs, roots,  fails, same,     differ, circles, held,
                                            first,  second, large, large_of, tuned,  tuned_of};
    static_assert (sizeof names / sizeof *names == N_TASKS, "each has its name");
    return (struct rig_tasks){names, functions, N_TASKS};
}

static const char *version = ""; /* of all tasks */

static struct rig *new_rig (uint32_t slots)
{
    static px_reuse_def def;
    static const px_reuse_def *const reuses[N_TASKS] = {
        [RECURS] = &def, [FAILS] = &def,        [CIRCLES] = &def,
        [HELD] = &def,   [LARGE_RESULT] = &def, [TUNED] = &def};
    def = (px_reuse_def){sizeof def, "any", NULL, version};
    rig_reuses = reuses;
    atomic_store (&n_evaluated, 0);
    atomic_store (&is_begun, false);
    atomic_store (&may_end, false);
    return rig_new (slots, 256 << 10);
}

/* ---- tests --------------------------------------------------------------------------------------- */

Test (exec_reuse, equal_requests_are_computed_once)
{
    static const uint32_t slots[] = {1, 2, 4};
    uint64_t expected = 0;
    for (uint64_t i = 0; i < ROOTS; i++)
        expected += serial (300 + i);
    for (uint32_t i = 0; i < 3 * 50; i++) {
        struct rig *rig = new_rig (slots[i / 50]);
        cr_assert_eq (run (rig, ROOT, 0), expected);
        cr_assert_eq (atomic_load (&n_evaluated), 16, "%u evaluations", atomic_load (&n_evaluated));
        rig_free (rig);
    }
}

Test (exec_reuse, failures_are_not_shared)
{
    struct rig *rig = new_rig (2);
    start (rig, SAME, 0);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.outcome.code, PX_EFAILED);
    pxi_notice_release (&notice);
    cr_assert_eq (atomic_load (&n_evaluated), WIDE);
    cr_assert_eq (run (rig, SAME, 3), 3 * WIDE);
    cr_assert_eq (atomic_load (&n_evaluated), WIDE + 1);
    rig_free (rig);
}

/* A result from memory is still for its job only, and so is the result of a task that uses it. */
Test (exec_reuse, results_that_depend_on_their_job_are_told_each_time)
{
    struct rig *rig = new_rig (1);
    for (int i = 0; i < 2; i++) {
        start (rig, TUNED_OF, 0);
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (number_in (pxi_bytes_data (notice.finished.outcome.value)), 7);
        cr_assert (notice.finished.bound);
        pxi_notice_release (&notice);
    }
    cr_assert_eq (atomic_load (&n_evaluated), 1);
    rig_free (rig);
}

Test (exec_reuse, shared_bytes_are_part_of_a_request)
{
    struct rig *rig = new_rig (1);
    cr_assert_eq (run (rig, DIFFER, 0), WIDE);
    cr_assert_eq (atomic_load (&n_evaluated), WIDE / 2);
    rig_free (rig);
}

Test (exec_reuse, a_request_that_asks_for_itself_fails)
{
    struct rig *rig = new_rig (1);
    start (rig, CIRCLES, 7);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.outcome.code, PX_EFAILED);
    cr_assert_not_null (memmem (pxi_bytes_data (notice.finished.outcome.chain),
                                pxi_bytes_size (notice.finished.outcome.chain), "depends on itself",
                                17));
    pxi_notice_release (&notice);
    rig_free (rig);
}

Test (exec_reuse, the_work_goes_on_for_those_who_wait)
{
    struct rig *rig = new_rig (3);
    start (rig, FIRST, 0);
    pxi_notice asked = wait_notice (rig, PXI_NOTE_REQUEST);
    pxi_notice_release (&asked);
    while (!atomic_load (&is_begun))
        sched_yield ();
    start (rig, SECOND, 0);
    for (int i = 0; i < 2; i++) {
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (notice.finished.outcome.code, PX_OK);
        if (notice.finished.run == 2)
            cr_assert_eq (number_in (pxi_bytes_data (notice.finished.outcome.value)), 5);
        pxi_notice_release (&notice);
        atomic_store (&may_end, true);
    }
    rig_free (rig);
}

Test (exec_reuse, a_result_from_another_peer_is_shared)
{
    struct rig *rig = new_rig (1);
    start (rig, SAME, 4);
    submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = 1));
    pxi_notice notice = wait_notice (rig, PXI_NOTE_TAKEN);
    uint64_t value = 40;
    if (notice.taken.n)
        submit (rig,
                PXI_COMMAND (COMPLETE, complete, .subtask = notice.taken.items[0].subtask,
                             .attempts = 1, .outcome.value = pxi_bytes_copy (&value, sizeof value),
                             .who = {.peer = 3}, .run_ns = 1, .peer_name = "there"));
    uint32_t n_taken = notice.taken.n;
    pxi_notice_release (&notice);
    notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (number_in (pxi_bytes_data (notice.finished.outcome.value)),
                  n_taken ? 40 * WIDE : 4 * WIDE);
    pxi_notice_release (&notice);
    cr_assert_eq (atomic_load (&n_evaluated), 1 - n_taken);
    rig_free (rig);
}

Test (exec_reuse, what_was_used_longest_ago_is_forgotten)
{
    struct rig *rig = new_rig (1);
    for (uint64_t i = 0; i < N_LARGE; i++)
        cr_assert_eq (run (rig, LARGE_OF, i), i);
    cr_assert_eq (atomic_load (&n_evaluated), N_LARGE);
    cr_assert_eq (run (rig, LARGE_OF, N_LARGE - 1), N_LARGE - 1);
    cr_assert_eq (atomic_load (&n_evaluated), N_LARGE);
    cr_assert_eq (run (rig, LARGE_OF, 0), 0);
    cr_assert_eq (atomic_load (&n_evaluated), N_LARGE + 1);
    rig_free (rig);
}
