/* Which tasks may open a branch whose subtasks start at most once. */
#include <peerexec/branch.h>

#include "exec_rig.h"

/* Opens a branch for each bit of its input except the highest, each in the subtask of the one before. A bit that is set
 * marks the branch. */
static px_err nest (px_task *task, const void *input, size_t input_size)
{
    const uint64_t bits = number_in (input), rest = bits >> 1;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.once = bits & 1;
    px_branch branch;
    (void)input_size;
    if (bits < 2)
        return PX_OK;
    px_err err = px_branch_open (task, "test.nest", &options, &branch);
    err = err == PX_OK ? px_branch_add (branch, nest, &rest, sizeof rest) : err;
    return err == PX_OK ? px_branch_join (branch) : err;
}

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"nest"};
    static px_task_fn *const functions[] = {nest};
    return (struct rig_tasks){names, functions, 1};
}

static uint32_t code_of (struct rig *rig, uint64_t bits, bool once, uint32_t n_hops)
{
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .attempt = 1, .once = once,
                              .trail = {.n_hops = n_hops},
                              .input = pxi_bytes_copy (&bits, sizeof bits)));
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    uint32_t code = notice.finished.outcome.code;
    pxi_notice_release (&notice);
    return code;
}

Test (exec_once, only_tasks_that_never_run_again_open_such_branches)
{
    struct rig *rig = rig_new (1, 256 << 10);
    cr_expect_eq (code_of (rig, 7, true, 0), PX_OK,
                  "a root in its first run, and a subtask of such a branch");
    cr_expect_eq (code_of (rig, 3, true, 1), PX_OK, "the same at another peer");
    cr_expect_eq (code_of (rig, 3, false, 0), PX_ELOST, "a repeated root");
    cr_expect_eq (code_of (rig, 2, false, 0), PX_OK, "with a branch like any other");
    cr_expect_eq (code_of (rig, 3, false, 1), PX_ESTATE,
                  "a subtask that may run again, from another peer");
    cr_expect_eq (code_of (rig, 6, true, 0), PX_EFAILED, "the same, here");
    rig_free (rig);
}

Test (exec_once, its_subtasks_leave_with_the_mark)
{
    const uint64_t bits = 3;
    struct rig *rig = rig_new (1, 256 << 10);
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .attempt = 1, .once = true,
                              .elsewhere = true, .input = pxi_bytes_copy (&bits, sizeof bits)));
    pxi_notice notice = wait_notice (rig, PXI_NOTE_SURPLUS);
    pxi_notice_release (&notice);
    submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = 1));
    notice = wait_notice (rig, PXI_NOTE_TAKEN);
    cr_assert_eq (notice.taken.n, 1);
    cr_expect (notice.taken.items[0].attempt.once);
    pxi_notice_release (&notice);
    submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
    notice = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_notice_release (&notice);
    rig_free (rig);
}
