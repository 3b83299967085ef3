/* Branches, spawned subtasks and what is handed over, with each allocation of their task failing in turn: the task ends
 * well or says that memory is out, and nothing is kept. */
#include <criterion/criterion.h>
#include <sched.h>
#include <stdatomic.h>

#include <peerexec/branch.h>

#include "failing.h"
#include "unit/exec_rig.h"

enum { LARGE = 3000, N = 6 }; /* bytes that have no place in a subtask; subtasks */

typedef struct large {
    char bytes[LARGE];
} large;

PX_TYPED_TASK (mirror, large, large)

static px_err mirror (px_task *task, const large *input, large *result)
{
    *result = *input;
    return PX_OK;
}

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}

static px_err fails (px_task *task, const void *input, size_t input_size)
{
    return px_task_fail (task, "as it should");
}

/* The root holds the only slot, and so its subtasks, until the test lets go. */
static _Atomic bool let_go = true;

static px_err use_branch (px_task *task, const large *value, px_task_fn *function)
{
    px_branch branch;
    px_outcome outcome;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.shared = value;
    options.shared_size = sizeof *value;
    px_err err = px_branch_open (task, "test.alloc", &options, &branch);
    if (err != PX_OK)
        return err;
    for (int i = 0; i < N && err == PX_OK; i++)
        err = px_branch_add (branch, function, value, sizeof *value);
    while (!atomic_load (&let_go))
        sched_yield ();
    px_err joined = px_branch_join (branch);
    for (uint64_t i = 0; i < N && err == PX_OK && joined == PX_OK; i++)
        err = px_branch_result (branch, i, &outcome);
    px_branch_close (branch);
    return err != PX_OK ? err : joined;
}

static px_err spawn_some (px_task *task, const large *value)
{
    px_subtask subtasks[N];
    large result;
    px_err err = PX_OK;
    int n = 0;
    while (n < N && (err = px_spawn (task, &mirror_task, value, &subtasks[n])) == PX_OK)
        n++;
    while (n-- > 0) {
        px_err one = px_sync (task, &subtasks[n], &result);
        err = err == PX_OK ? one : err;
    }
    return err;
}

static void fold (void *total, const void *result, size_t size)
{
    memcpy (total, result, size);
}

static size_t failing_nth;
static bool was_met;

static px_err uses_all (px_task *task, const void *input, size_t input_size)
{
    static const large value = {{1}};
    large items[2] = {value, value}, total;
    failing_set (failing_nth);
    px_err errs[] = {
        use_branch (task, &value, echo), use_branch (task, &value, fails),
        spawn_some (task, &value),
        px_map_reduce (task, "test.fold", echo, items, sizeof value, 2, fold, &total, 1)};
    was_met = failing_was_met ();
    failing_set (0);
    for (size_t i = 0; i < sizeof errs / sizeof *errs; i++) {
        bool right = errs[i] == (i == 1 ? PX_EFAILED : PX_OK);
        if (!right && !(was_met && (errs[i] == PX_ENOMEM || errs[i] == PX_EFAILED)))
            return px_task_fail (task, "call %zu: %s", i, px_err_name (errs[i]));
    }
    return PX_OK;
}

static const char *const names[] = {"mirror", "echo", "fails", "uses_all"};
static px_task_fn *const functions[] = {px_whole_mirror, echo, fails, uses_all};
enum { USES_ALL = 3, N_TASKS };

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){names, functions, N_TASKS};
}

Test (branches, survive_each_failing_allocation, .timeout = 60)
{
    long before = failing_n_blocks ();
    was_met = true;
    for (failing_nth = 1; was_met; failing_nth++) {
        struct rig *rig = rig_new (1, 65536);
        run (rig, USES_ALL, 0);
        rig_free (rig);
        cr_assert_eq (failing_n_blocks (), before, "allocation %zu: %ld blocks are left",
                      failing_nth, failing_n_blocks () - before);
    }
    cr_assert_gt (failing_nth, 20);
}

/* Subtasks that others take, run and give back are released by their last owner. */
Test (branches, that_were_handed_over_leave_nothing)
{
    long before = failing_n_blocks ();
    for (int turn = 0; turn < 3; turn++) {
        struct rig *rig = rig_new (1, 65536);
        failing_nth = 0;
        atomic_store (&let_go, false);
        start (rig, USES_ALL, 0);
        pxi_notice surplus = wait_notice (rig, PXI_NOTE_SURPLUS);
        pxi_notice_release (&surplus);
        submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = 1));
        pxi_notice taken = wait_notice (rig, PXI_NOTE_TAKEN);
        cr_assert_eq (taken.taken.n, 1);
        uint64_t subtask = taken.taken.items[0].subtask;
        if (turn == 0)
            submit (rig, PXI_COMMAND (GIVE_BACK, give_back, .subtask = subtask,
                                      .why = pxi_bytes_new (LARGE)));
        else if (turn == 1)
            submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = subtask,
                                      .outcome.value = pxi_bytes_new (LARGE)));
        else
            submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
        pxi_notice_release (&taken);
        atomic_store (&let_go, true);
        pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (finished.finished.result, turn == 2 ? PXI_RESULT_LOST : PXI_RESULT_OK);
        pxi_notice_release (&finished);
        rig_free (rig);
        cr_assert_eq (failing_n_blocks (), before, "turn %d: %ld blocks are left", turn,
                      failing_n_blocks () - before);
    }
}
