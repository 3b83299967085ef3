/* A failure on another host is the command's, or the host's. */
#include <criterion/criterion.h>

#include "commands/client/verdicts.h"
#include "leak.h"

static verdicts known;

static void forget (void)
{
    verdicts_free (&known);
    TEST_NO_LEAKS ();
}

TestSuite (commands_verdicts, .fini = forget);

static verdict judge (const char *host, int status, command_fault fault)
{
    verdict_case ended = {.host = host,
                          .status = status,
                          .fault = fault,
                          .why = "why",
                          .may_move = true,
                          .may_try = true};
    return verdicts_judge (&known, &ended, 0);
}

static bool is_barred (const char *host, uint64_t now_s)
{
    return verdicts_bar (verdicts_host (&known, host), now_s * 1000000000);
}

Test (commands_verdicts, a_failure_of_the_command_costs_one_start_for_each_host_and_code)
{
    cr_expect_eq (judge ("a", 1, FAULT_NONE), VERDICT_TRIAL);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), VERDICT_WAIT);
    verdicts_tried (&known, "a", 1, 1);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), VERDICT_FINAL);
    cr_expect_not (is_barred ("a", 9));
    cr_expect_eq (judge ("a", 2, FAULT_NONE), VERDICT_TRIAL);
    cr_expect_eq (judge ("b", 1, FAULT_NONE), VERDICT_TRIAL);
}

Test (commands_verdicts, failures_of_a_host_run_again_here_and_bar_it_until_it_has_a_success)
{
    cr_expect_eq (judge ("a", 1, FAULT_NONE), VERDICT_TRIAL);
    cr_expect (!is_barred ("a", 0) && is_barred ("a", 1), "only a long trial bars it");
    verdicts_tried (&known, "a", 1, 0);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), VERDICT_HERE);
    cr_expect (is_barred ("a", 0));
    cr_expect_eq (judge ("a", 0, FAULT_NONE), VERDICT_FINAL);
    cr_expect_not (is_barred ("a", 0));
}

Test (commands_verdicts, a_host_at_fault_is_barred_in_spite_of_its_successes)
{
    cr_expect_eq (judge ("a", 0, FAULT_NONE), VERDICT_FINAL);
    cr_expect_eq (judge ("a", 127, FAULT_SURE), VERDICT_MOVE);
    cr_expect (is_barred ("a", 0));
}

Test (commands_verdicts, transient_faults_double_the_pause_until_a_success)
{
    const uint64_t second = 1000000000;
    const struct {
        uint64_t at_s, until_s;
        bool is_long;
    } faults[] = {{0, 1, false},  {0, 1, false},  {40, 42, false}, {42, 46, false},
                  {46, 54, true}, {54, 70, true}, {70, 86, true}};
    const outage *found = &verdicts_host (&known, "a")->outage;
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        cr_expect_eq (verdicts_pause (&known, "a", "full", faults[i].at_s * second), i == 0);
        cr_expect_eq (found->until_ns, faults[i].until_s * second, "fault %zu", i);
        cr_expect_eq (found->is_long, faults[i].is_long, "fault %zu", i);
        cr_expect_not (is_barred ("a", faults[i].at_s));
    }
    judge ("a", 0, FAULT_NONE);
    cr_expect (!found->is_long && !found->pause_ns);
}

Test (commands_verdicts, a_fault_that_this_host_has_too_is_the_commands)
{
    cr_expect (judge ("a", 132, FAULT_MAYBE) == VERDICT_TRIAL && is_barred ("a", 0));
    verdicts_tried (&known, "a", 132, 132);
    cr_expect (judge ("a", 132, FAULT_MAYBE) == VERDICT_FINAL && !is_barred ("a", 0));
    cr_expect_eq (judge ("b", 132, FAULT_MAYBE), VERDICT_TRIAL);
    verdicts_tried (&known, "b", 132, 0);
    cr_expect (judge ("b", 132, FAULT_MAYBE) == VERDICT_MOVE && is_barred ("b", 0));
}

Test (commands_verdicts, a_command_that_may_not_start_again_does_not)
{
    verdict_case ended = {.host = "a", .status = 1, .why = ""};
    cr_expect_eq (verdicts_judge (&known, &ended, 0), VERDICT_FINAL);
    ended.fault = FAULT_SURE;
    cr_expect (verdicts_judge (&known, &ended, 0) == VERDICT_FINAL && is_barred ("a", 0));
}
