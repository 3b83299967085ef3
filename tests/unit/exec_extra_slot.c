/* The extra slot that a root gets on a full peer: the root runs in it, and its subtasks wait for an ordinary one. */
#include <stdatomic.h>

#include <peerexec/peerexec.h>

#include "exec_rig.h"

static _Atomic uint32_t n_started;

static px_err leaf (px_task *task, const void *input, size_t input_size)
{
    atomic_fetch_add (&n_started, 1);
    return PX_OK;
}

static px_err joins (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    PX_TRY (px_branch_open (task, "test.joins", NULL, &branch));
    PX_TRY (px_branch_add (branch, leaf, NULL, 0));
    return px_branch_join (branch);
}

static px_err loops (px_task *task, const void *input, size_t input_size)
{
    return px_for (task, "test.loops", 0, 1, 0, leaf, NULL, 0, NULL, NULL);
}

enum { LEAF, JOINS, LOOPS, N };
static const char *const NAMES[] = {"leaf", "joins", "loops"};
static px_task_fn *const FUNCTIONS[] = {leaf, joins, loops};

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N};
}

/* Wait until the root has started and left its slot, and the pool asks for another. */
static void wait_until_slot_is_wanted (struct rig *rig)
{
    pxi_notice notice;
    do
        notice = wait_notice (rig, PXI_NOTE_ACTIVE);
    while (!notice.active.runs || notice.active.executing || !notice.active.wanted);
}

Test (exec_extra_slot, subtasks_wait_for_an_ordinary_slot)
{
    for (uint32_t root = JOINS; root < N; root++) {
        struct rig *rig = rig_new (2, 65536);
        submit (rig, PXI_COMMAND (SLOTS, slots, .count = 1, .extra_for = rig->runs + 1));
        start (rig, root, 0);
        wait_until_slot_is_wanted (rig);
        cr_assert_eq (atomic_load (&n_started), 0, "%s", NAMES[root]);
        submit (rig, PXI_COMMAND (SLOTS, slots, .count = 1));
        pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_assert_eq (finished.finished.outcome.code, PX_OK);
        cr_assert_eq (atomic_exchange (&n_started, 0), 1);
        pxi_notice_release (&finished);
        rig_free (rig);
    }
}

Test (exec_extra_slot, the_root_ends_when_another_peer_has_run_its_subtask)
{
    struct rig *rig = rig_new (2, 65536);
    submit (rig, PXI_COMMAND (SLOTS, slots, .count = 1, .extra_for = rig->runs + 1));
    start (rig, JOINS, 0);
    wait_until_slot_is_wanted (rig);
    submit (rig, PXI_COMMAND (TAKE, take, .token = 1, .count = 1, .who.peer = 2));
    pxi_notice taken = wait_notice (rig, PXI_NOTE_TAKEN);
    cr_assert_eq (taken.taken.n, 1);
    submit (rig, PXI_COMMAND (COMPLETE, complete, .subtask = taken.taken.items[0].subtask));
    pxi_notice_release (&taken);
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    pxi_notice_release (&finished);
    rig_free (rig);
}
