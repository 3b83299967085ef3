/* module: whether a worker may run a task, for each kind of variable. */
#include <criterion/criterion.h>

#include "module/variables/verdict.h"

#define VERDICT(of, ...) pxi_verdict_of (of, &(pxi_evidence){__VA_ARGS__})

static const pxi_circumstances usual = {0}, homeless = {.is_homeless = true},
                               once = {.is_once = true}, exhausted = {.is_exhausted = true};

Test (verdict, a_setting_has_to_be_equal)
{
    cr_assert_eq (VERDICT (&usual, .is_equal = true), PXI_VERDICT_SAME);
    cr_assert_eq (VERDICT (&usual, .is_nearly_equal = true), PXI_VERDICT_DIFFERS);
    cr_assert_eq (VERDICT (&homeless, .may_be_written = true), PXI_VERDICT_DIFFERS);
    cr_assert_eq (VERDICT (&usual, .is_equal = true, .is_opaque = true), PXI_VERDICT_DIFFERS);
}

Test (verdict, a_worker_may_try_to_build_a_table_for_some_runs)
{
    cr_assert_eq (VERDICT (&usual, .may_be_written = true, .is_built = true), PXI_VERDICT_UNSURE);
    cr_assert_eq (VERDICT (&usual, .is_built = true), PXI_VERDICT_DIFFERS);
    cr_assert_eq (VERDICT (&exhausted, .may_be_written = true, .is_built = true),
                  PXI_VERDICT_DIFFERS);
    cr_assert_eq (VERDICT (&exhausted, .is_changed = true, .is_equal = true), PXI_VERDICT_DIFFERS);
}

Test (verdict, a_table_counts_if_only_tasks_read_it)
{
    pxi_evidence table = {
        .is_changed = true, .is_built = true, .is_nearly_equal = true, .was_equal = true};
    cr_assert_eq (pxi_verdict_of (&usual, &table), PXI_VERDICT_SAME);
    cr_assert_eq (pxi_verdict_of (&homeless, &table), PXI_VERDICT_SAME);
    table.is_read_outside = true;
    cr_assert_eq (pxi_verdict_of (&usual, &table), PXI_VERDICT_UNSURE);
    cr_assert_eq (pxi_verdict_of (&homeless, &table), PXI_VERDICT_UNSURE);
}

Test (verdict, a_variable_that_keeps_changing_is_no_table)
{
    cr_assert_eq (VERDICT (&usual, .is_changed = true, .is_changed_again = true, .is_equal = true),
                  PXI_VERDICT_DIFFERS);
}

Test (verdict, a_once_subtask_is_not_tried_out)
{
    cr_assert_eq (VERDICT (&once, .is_equal = true), PXI_VERDICT_SAME);
    cr_assert_eq (VERDICT (&once, .is_equal = true, .may_be_written = true), PXI_VERDICT_DIFFERS);
}
