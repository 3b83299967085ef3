/* The policy for rerunning a command and blaming its host. */
#include <criterion/criterion.h>

#include "commands/policy/rerun.h"
#include "leak.h"

enum { TRIAL = 99 /* RERUN_HERE as a trial */ };

static rerun_policy known;

static void forget (void)
{
    rerun_free (&known);
    TEST_NO_LEAKS ();
}

TestSuite (commands_rerun, .fini = forget);

static bool is_any_place (void *context, rerun_place place)
{
    return true;
}

static command_result end_on (const char *host, int status)
{
    command_result result = {.exit_code = status};
    strcpy (result.peer, host);
    return result;
}

static int judge_case (rerun_history *history, const command_result *result, rerun_case ended)
{
    ended.result = result;
    ended.why = "why";
    ended.can_start = is_any_place;
    const rerun_place place = rerun_judge (&known, history, &ended, 0);
    return history->is_trial ? TRIAL : (int)place;
}

static int judge (const char *host, int status, command_fault fault)
{
    const command_result result = end_on (host, status);
    return judge_case (&(rerun_history){0}, &result, (rerun_case){.fault = fault});
}

static void tried (const char *host, int status, int status_here)
{
    const command_result result = end_on (host, status);
    rerun_tried (&known, &result, status_here);
}

static bool is_barred (const char *host, uint64_t now_s)
{
    return rerun_bars (rerun_find (&known, host, true), now_s * 1000000000);
}

Test (commands_rerun, a_failure_of_the_command_costs_one_start_for_each_host_and_code)
{
    cr_expect_eq (judge ("a", 1, FAULT_NONE), TRIAL);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), RERUN_WAIT);
    tried ("a", 1, 1);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), RERUN_NEVER);
    cr_expect_not (is_barred ("a", 9));
    cr_expect_eq (judge ("a", 2, FAULT_NONE), TRIAL);
    cr_expect_eq (judge ("b", 1, FAULT_NONE), TRIAL);
}

Test (commands_rerun, failures_of_a_host_run_again_here_and_bar_it_until_it_has_a_success)
{
    cr_expect_eq (judge ("a", 1, FAULT_NONE), TRIAL);
    cr_expect (!is_barred ("a", 0) && is_barred ("a", 1), "only a long trial bars it");
    tried ("a", 1, 0);
    cr_expect_eq (judge ("a", 1, FAULT_NONE), RERUN_HERE);
    cr_expect (is_barred ("a", 0));
    cr_expect_eq (judge ("a", 0, FAULT_NONE), RERUN_NEVER);
    cr_expect_not (is_barred ("a", 0));
}

Test (commands_rerun, a_host_at_fault_is_barred_in_spite_of_its_successes)
{
    cr_expect_eq (judge ("a", 0, FAULT_NONE), RERUN_NEVER);
    cr_expect_eq (judge ("a", 127, FAULT_SURE), RERUN_ANYWHERE);
    cr_expect (is_barred ("a", 0));
}

Test (commands_rerun, transient_faults_double_the_pause_until_a_success)
{
    const uint64_t second = 1000000000;
    const struct {
        uint64_t at_s, until_s;
        bool is_long;
    } faults[] = {{0, 1, false},  {0, 1, false},  {40, 42, false}, {42, 46, false},
                  {46, 54, true}, {54, 70, true}, {70, 86, true}};
    const outage *found = &rerun_find (&known, "a", true)->outage;
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        cr_expect_eq (rerun_pause (&known, "a", "full", faults[i].at_s * second), i == 0);
        cr_expect_eq (found->until_ns, faults[i].until_s * second, "fault %zu", i);
        cr_expect_eq (found->is_long, faults[i].is_long, "fault %zu", i);
        cr_expect_not (is_barred ("a", faults[i].at_s));
    }
    judge ("a", 0, FAULT_NONE);
    cr_expect (!found->is_long && !found->pause_ns);
}

Test (commands_rerun, a_fault_that_this_host_has_too_is_the_commands)
{
    cr_expect (judge ("a", 132, FAULT_MAYBE) == TRIAL && is_barred ("a", 0));
    tried ("a", 132, 132);
    cr_expect (judge ("a", 132, FAULT_MAYBE) == RERUN_NEVER && !is_barred ("a", 0));
    cr_expect_eq (judge ("b", 132, FAULT_MAYBE), TRIAL);
    tried ("b", 132, 0);
    cr_expect (judge ("b", 132, FAULT_MAYBE) == RERUN_ANYWHERE && is_barred ("b", 0));
}

Test (commands_rerun, a_command_that_may_start_only_once_does_not_start_again)
{
    const command_result result = end_on ("a", 1);
    for (command_fault fault = FAULT_NONE; fault <= FAULT_HUNGRY; fault++) {
        for (rerun_discard discard = DISCARD_NONE; discard <= DISCARD_TEMPORARY; discard++) {
            const rerun_case ended = {.discard = discard, .fault = fault, .is_once = true};
            cr_expect_eq (judge_case (&(rerun_history){0}, &result, ended), RERUN_NEVER);
        }
    }
    cr_expect (is_barred ("a", 0));
}

Test (commands_rerun, a_long_attempt_that_conflicts_takes_an_idle_local_slot_at_once)
{
    const struct {
        uint64_t run_ns;
        bool is_here_idle;
        int first;
    } rows[] = {{9000000000, true, RERUN_HERE},
                {9000000000, false, RERUN_ANYWHERE},
                {9000000, true, RERUN_ANYWHERE}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        rerun_history history = {0};
        const command_result result = {.run_ns = rows[i].run_ns};
        const rerun_case ended = {.discard = DISCARD_CONFLICT,
                                  .is_here_idle = rows[i].is_here_idle};
        cr_expect_eq (judge_case (&history, &result, ended), rows[i].first, "row %zu", i);
        cr_expect_eq (judge_case (&history, &result, ended), RERUN_HERE, "row %zu", i);
    }
}

Test (commands_rerun, a_build_leaves_out_a_host_after_three_kinds_of_failures_in_a_row)
{
    known.tries_all = true;
    cr_expect (judge ("a", 1, FAULT_NONE) == RERUN_HERE &&
               judge ("a", 1, FAULT_NONE) == RERUN_HERE);
    cr_expect_not (rerun_blame (&known, "a", 1) || rerun_blame (&known, "a", 2));
    cr_expect_eq (judge ("a", 0, FAULT_NONE), RERUN_NEVER);
    cr_expect_not (rerun_blame (&known, "a", 1) || rerun_blame (&known, "a", 1) ||
                   rerun_blame (&known, "a", 2));
    cr_expect (rerun_blame (&known, "a", 3));
}

Test (commands_rerun, without_trials_a_host_is_barred_if_only_others_succeed)
{
    const command_result failed = end_on ("a", 1);
    judge_case (&(rerun_history){0}, &failed, (rerun_case){.has_no_trial = true});
    rerun_compare (&known);
    cr_expect_not (is_barred ("a", 0));
    judge ("b", 0, FAULT_NONE);
    rerun_compare (&known);
    cr_expect (is_barred ("a", 0) && !is_barred ("b", 0));
}
