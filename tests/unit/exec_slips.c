/* exec: what authors of tasks get wrong, and the chain of failures that tells them. */
#include <peerexec/branch.h>

#include "exec_rig.h"
#include "wire/chain.h"

static px_err minus (px_task *task, const void *input, size_t input_size)
{
    return (px_err)-1;
}

static px_err minus_with_reason (px_task *task, const void *input, size_t input_size)
{
    px_task_fail (task, "no such file");
    return (px_err)-1;
}

static px_err stranger (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

/* In a loop that goes on, as one does that looks at no error. */
static px_err add_stranger (px_task *task)
{
    px_branch branch;
    px_err err = px_branch_open (task, "test.strangers", NULL, &branch);
    for (int i = 0; i < 100 && (err == PX_OK || err == PX_ENOTASK); i++)
        err = px_branch_add (branch, stranger, NULL, 0);
    return err;
}

static px_err hands_on (px_task *task, const void *input, size_t input_size)
{
    return add_stranger (task);
}

static px_err has_words (px_task *task, const void *input, size_t input_size)
{
    return px_task_fail (task, "cannot begin: %s", px_err_text (add_stranger (task)));
}

static px_err looks_away (px_task *task, const void *input, size_t input_size)
{
    add_stranger (task);
    return PX_OK;
}

static px_err lacks (px_task *task, const void *input, size_t input_size)
{
    return px_task_cannot (task, "no directory %s", "/data");
}

/* There is no other host to which the subtask could go. */
static px_err lacks_below (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "test.lacks", NULL, &branch);
    err = err == PX_OK ? px_branch_add (branch, lacks, NULL, 0) : err;
    return err == PX_OK ? px_branch_join (branch) : err;
}

enum { MINUS, MINUS_WITH_REASON, HANDS_ON, HAS_WORDS, LOOKS_AWAY, LACKS, LACKS_BELOW, N };
static const char *const NAMES[] = {
    "minus", "minus_with_reason", "hands_on", "has_words", "looks_away", "lacks", "lacks_below"};
static px_task_fn *const FUNCTIONS[] = {minus, minus_with_reason, hands_on, has_words, looks_away,
                                        lacks, lacks_below};

static struct rig_tasks rig_tasks (void)
{
    return (struct rig_tasks){NAMES, FUNCTIONS, N};
}

Test (exec, a_slip_in_a_task_is_told_by_its_chain)
{
    static const struct {
        uint32_t task;
        px_err code;
        const char *message; /* begins so */
        bool by_stranger;
    } rows[] = {
        {MINUS, PX_EFAILED, "the task returned -1, which is not a px_err: return ", false},
        {MINUS_WITH_REASON, PX_EFAILED, "no such file", false},
        {HANDS_ON, PX_ENOTASK, "no such task in the module", true},
        {HAS_WORDS, PX_EFAILED, "cannot begin: no such task", true},
    };
    struct rig *rig = rig_new (1, 65536);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        start (rig, rows[i].task, 0);
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        pxi_chain chain;
        cr_assert_eq (notice.finished.outcome.code, rows[i].code, "row %zu", i);
        cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &chain), PX_OK);
        cr_assert_eq (chain.n_failures, rows[i].by_stranger ? 2 : 1, "row %zu", i);
        const char *message = chain.failures[0].message;
        cr_expect (strstr (message, rows[i].message) == message, "%s", message);
        if (rows[i].by_stranger) {
            cr_expect_eq (chain.failures[1].code, PX_ENOTASK);
            cr_expect_str_eq (chain.failures[1].task, "stranger");
            cr_expect (strstr (chain.failures[1].message, "PX_TASK (stranger)"));
        }
        pxi_chain_fini (&chain);
        pxi_notice_release (&notice);
    }
    run (rig, LOOKS_AWAY, 0);
    rig_free (rig);
}

Test (exec, a_host_can_lack_what_a_task_needs)
{
    static const struct {
        uint32_t task;
        pxi_result result;
    } rows[] = {{LACKS, PXI_RESULT_CANNOT}, {LACKS_BELOW, PXI_RESULT_FAILED}};
    struct rig *rig = rig_new (1, 65536);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_chain chain;
        start (rig, rows[i].task, 0);
        pxi_notice notice = wait_notice (rig, PXI_NOTE_FINISHED);
        cr_expect_eq (notice.finished.result, rows[i].result, "row %zu", i);
        cr_assert_eq (pxi_chain_decode (notice.finished.outcome.chain, &chain), PX_OK);
        cr_expect_str_eq (chain.failures[chain.n_failures - 1].message, "no directory /data");
        pxi_chain_fini (&chain);
        pxi_notice_release (&notice);
    }
    rig_free (rig);
}
