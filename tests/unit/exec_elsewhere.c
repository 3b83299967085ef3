/* A pool whose host does not fit what its job needs: only the root runs there. The test plays the other peers. */
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>

#include "exec_rig.h"

enum { N = 1000, STAYS = 50 };

static _Atomic uint32_t n_here; /* subtasks that ran in the pool */

/* ---- tasks --------------------------------------------------------------------------------------- */

PX_TYPED_TASK (next_of, uint64_t, uint64_t)
PX_TYPED_TASK (stranger, uint64_t, uint64_t) /* is not registered */

static px_err next_of (px_task *task, const uint64_t *n, uint64_t *result)
{
    atomic_fetch_add (&n_here, 1);
    *result = *n + 1;
    return PX_OK;
}

static px_err stranger (px_task *task, const uint64_t *n, uint64_t *result)
{
    return next_of (task, n, result);
}

static px_err add_all (px_branch branch, uint64_t n)
{
    px_err err = PX_OK;
    for (uint64_t i = 0; i < n && err == PX_OK; i++)
        err = px_branch_add (branch, next_of_task.function, &i, sizeof i);
    return err;
}

/* The input is the number of subtasks that may leave. Beside them, STAYS that may not. */
static px_err loops (px_task *task, const void *input, size_t input_size)
{
    px_branch leaves = {0}, stays = {0};
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.number = 0;
    px_err err = px_branch_open (task, "test.stays", &options, &stays);
    if (err == PX_OK)
        err = px_branch_open (task, "test.leaves", NULL, &leaves);
    if (err == PX_OK)
        err = add_all (stays, STAYS);
    if (err == PX_OK)
        err = add_all (leaves, number_in (input));
    if (err == PX_OK)
        err = px_branch_join (stays);
    return err == PX_OK ? px_branch_join (leaves) : err;
}

static px_err spawns (px_task *task, const void *input, size_t input_size)
{
    px_subtask first, second;
    uint64_t n = number_in (input), a = 0, b = 0;
    px_err err = px_spawn (task, &next_of_task, &n, &first);
    if (err == PX_OK)
        err = px_spawn (task, &stranger_task, &n, &second);
    if (err == PX_OK)
        err = px_sync (task, &second, &b);
    if (err == PX_OK)
        err = px_sync (task, &first, &a);
    uint64_t sum = a + b;
    return err == PX_OK ? px_task_return (task, &sum, sizeof sum) : err;
}

/* Nobody takes what waits. */
static px_err cancels (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_subtask left;
    uint64_t n = 1;
    px_err err = px_branch_open (task, "test.cancels", NULL, &branch);
    if (err == PX_OK)
        err = add_all (branch, number_in (input));
    if (err == PX_OK)
        err = px_task_sleep (task, 1000000); /* other threads have set some aside */
    if (err == PX_OK)
        err = px_branch_cancel (branch);
    if (err == PX_OK && px_branch_join (branch) != PX_ECANCELLED)
        err = PX_EFAILED;
    return err == PX_OK ? px_spawn (task, &next_of_task, &n, &left) : err; /* and never syncs it */
}

static const char *const NAMES[] = {"next_of", "loops", "spawns", "cancels"};
static px_task_fn *const FUNCTIONS[] = {px_whole_next_of, loops, spawns, cancels};
enum { NEXT_OF, LOOPS, SPAWNS, CANCELS, N_TASKS };

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N_TASKS};
}

/* ---- the test is the other peers ----------------------------------------------------------------- */

static struct rig *start_elsewhere (uint32_t slots, uint32_t task, uint64_t number)
{
    struct rig *rig = rig_new (slots, 65536);
    atomic_store (&n_here, 0);
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = task, .attempt = 1,
                              .elsewhere = true, .input = pxi_bytes_copy (&number, sizeof number)));
    return rig;
}

/* Take up to 7 subtasks, give back the first, and do the others. Return how many were done. */
static uint32_t work_a_while (struct rig *rig, bool give_one_back)
{
    submit (rig, PXI_COMMAND (TAKE, take, .token = 5, .count = 7));
    pxi_notice taken = wait_notice (rig, PXI_NOTE_TAKEN);
    uint32_t n = taken.taken.n, from = give_one_back && n ? 1 : 0;
    if (from)
        submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask,
                                  .attempts = 1));
    for (uint32_t i = from; i < n; i++) {
        uint64_t result = number_in (pxi_bytes_data (taken.taken.inputs[i])) + 1;
        pxi_outcome outcome = {.value = pxi_bytes_copy (&result, sizeof result)};
        submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = taken.taken.items[i].subtask,
                                  .attempts = 1, .outcome = outcome, .who = {11, 0}, .run_ns = 1,
                                  .peer_name = "w"));
    }
    pxi_notice_release (&taken);
    sched_yield ();
    return n - from;
}

static uint64_t finish (struct rig *rig, px_err code)
{
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (notice.finished.outcome.code, code, "%s",
                  px_err_name (notice.finished.outcome.code));
    pxi_bytes *value = notice.finished.outcome.value;
    uint64_t result = value ? number_in (pxi_bytes_data (value)) : 0;
    pxi_notice_release (&notice);
    rig_free (rig);
    return result;
}

/* ---- what it must do ----------------------------------------------------------------------------- */

Test (exec_elsewhere, only_what_may_not_leave_runs_here)
{
    for (uint32_t slots = 1; slots <= 4; slots += 3) {
        struct rig *rig = start_elsewhere (slots, LOOPS, N);
        for (uint32_t n = 0, turn = 0; n < N; turn++)
            n += work_a_while (rig, turn % 5 == 0);
        finish (rig, PX_OK);
        cr_assert_eq (atomic_load (&n_here), STAYS);
    }
}

Test (exec_elsewhere, a_spawned_subtask_is_awaited)
{
    struct rig *rig = start_elsewhere (1, SPAWNS, 20);
    while (!work_a_while (rig, false))
        continue;
    cr_assert_eq (finish (rig, PX_OK), 42);
    cr_assert_eq (atomic_load (&n_here), 1, "of the task that no other peer knows");
}

Test (exec_elsewhere, what_is_cancelled_need_not_leave)
{
    for (uint32_t slots = 1; slots <= 4; slots += 3) {
        finish (start_elsewhere (slots, CANCELS, N), PX_OK);
        cr_assert_eq (atomic_load (&n_here), 0);
    }
}

Test (exec_elsewhere, a_run_that_is_stopped_ends_although_nobody_took_its_subtasks)
{
    struct rig *rig = start_elsewhere (2, LOOPS, N);
    while (atomic_load (&n_here) < STAYS)
        sched_yield ();
    submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
    finish (rig, PX_ECANCELLED);
}
