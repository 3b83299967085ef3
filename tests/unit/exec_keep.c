/* Subtasks of a root that may run again. The test plays the agent. */
#include <peerexec/branch.h>
#include <peerexec/module.h>
#include <time.h>

#include "exec_rig.h"

enum { WIDE = 6, WORTH_MS = 12 };

static _Atomic uint32_t n_run;

/* Returns its input. An odd one takes so long that the result is worth keeping. */
static px_err item (px_task *task, const void *input, size_t input_size)
{
    atomic_fetch_add (&n_run, 1);
    if (number_in (input) % 2)
        nanosleep (&(struct timespec){.tv_nsec = WORTH_MS * 1000000}, NULL);
    return px_task_return (task, input, input_size);
}

/* Adds up WIDE subtasks, of which each two are equal. */
static px_err root (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_outcome outcome;
    uint64_t sum = 0;
    px_err err = px_branch_open (task, "test.root", NULL, &branch);
    for (uint64_t i = 0; i < WIDE && err == PX_OK; i++) {
        uint64_t number = i / 2;
        err = px_branch_add (branch, item, &number, sizeof number);
    }
    while (err == PX_OK && (err = px_branch_next (branch, NULL, &outcome)) == PX_OK)
        sum += outcome.code == PX_OK ? number_in (outcome.bytes) : 0;
    return err == PX_EEND ? px_task_return (task, &sum, sizeof sum) : err;
}

enum { ITEM, ROOT, N_TASKS };

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"item", "root"};
    static px_task_fn *const functions[] = {item, root};
    return (struct rig_tasks){names, functions, N_TASKS};
}

static void start_root (struct rig *rig, bool repeats)
{
    atomic_store (&n_run, 0);
    submit (rig, PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = ROOT, .attempt = 1,
                              .keeps = true, .repeats = repeats,
                              .input = pxi_bytes_copy (&rig->runs, sizeof rig->runs)));
}

static void expect_sum (struct rig *rig)
{
    pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_expect_eq (number_in (pxi_bytes_data (notice.finished.outcome.value)), 6);
    pxi_notice_release (&notice);
}

Test (exec_keep, a_repeated_root_asks_for_what_its_first_run_has_told)
{
    struct rig *rig = rig_new (1, 256 << 10);
    pxi_notice kept[2], notice;
    start_root (rig, false);
    for (int i = 0; i < 2; i++) { /* the two subtasks of number 1 */
        kept[i] = wait_notice (rig, PXI_NOTE_KEEP);
        cr_expect_eq (number_in (pxi_bytes_data (kept[i].kept.value)), 1);
        cr_expect_geq (kept[i].kept.run_ns, WORTH_MS * 1000000);
    }
    cr_expect_not (pxi_same_request (&kept[0].kept.name, &kept[1].kept.name),
                   "equal subtasks are two results");
    expect_sum (rig);
    cr_expect_eq (atomic_load (&n_run), WIDE);

    start_root (rig, true);
    for (int i = 0; i < WIDE; i++) {
        notice = wait_notice (rig, PXI_NOTE_RECALL);
        pxi_notice *known = NULL;
        for (int k = 0; k < 2; k++)
            known = pxi_same_request (&kept[k].kept.name, &notice.kept.name) ? &kept[k] : known;
        submit (rig, known ? PXI_COMMAND (COMPLETE, complete, .subtask = notice.kept.subtask,
                                          .outcome.value = pxi_bytes_acquire (known->kept.value),
                                          .known = true)
                           : PXI_COMMAND (GIVE_BACK, give_back, .subtask = notice.kept.subtask));
    }
    expect_sum (rig);
    cr_expect_eq (atomic_load (&n_run), WIDE - 2);
    for (int i = 0; i < 2; i++)
        pxi_notice_release (&kept[i]);
    rig_free (rig);
}

Test (exec_keep, a_root_can_be_stopped_while_its_subtasks_wait_for_an_answer)
{
    struct rig *rig = rig_new (2, 256 << 10);
    start_root (rig, true);
    pxi_notice notice = wait_notice (rig, PXI_NOTE_RECALL);
    submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
    notice = wait_notice (rig, PXI_NOTE_FINISHED);
    cr_expect_eq (notice.finished.result, PXI_RESULT_LOST);
    pxi_notice_release (&notice);
    cr_expect_eq (atomic_load (&n_run), 0);
    rig_free (rig);
}
