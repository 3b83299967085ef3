/* Which commands stay on the submitting host, in virtual time. */
#include <criterion/criterion.h>

#include "commands/client/payoff.h"

#define MS UINT64_C (1000000)
enum { MB = 1000000 };

/* Run commands one after the other, and return how many of them were sent. */
static uint32_t count_sent (payoff *by, uint32_t n, uint64_t bytes, uint64_t here_ns,
                            uint64_t there_ns)
{
    uint32_t n_sent = 0;
    for (uint64_t now_ns = by->ended_ns + 1; n--;) {
        if (payoff_keeps (by, bytes, now_ns)) {
            payoff_ran_here (by, 1, here_ns, now_ns += here_ns);
        } else {
            payoff_ran_there (by, there_ns, bytes, bytes, 1);
            n_sent++;
        }
    }
    return n_sent;
}

Test (commands_payoff, small_files_and_long_commands_are_sent)
{
    cr_assert_eq (count_sent (&(payoff){0}, 100, 100000, MS / 10, 100 * MS), 100);
    cr_assert_eq (count_sent (&(payoff){0}, 100, 5 * MB, 1000 * MS, 1100 * MS), 99);
}

Test (commands_payoff, quick_commands_with_large_files_stay_except_for_a_rare_try)
{
    cr_assert_eq (count_sent (&(payoff){0}, 100, 5 * MB, 30 * MS, 500 * MS), 0);
    cr_assert_eq (count_sent (&(payoff){0}, 1000, 5 * MB, 30 * MS, 500 * MS), 1);
}

Test (commands_payoff, a_try_finds_a_fast_link)
{
    cr_assert_geq (count_sent (&(payoff){0}, 1000, 5 * MB, 60 * MS, 70 * MS), 940);
}

Test (commands_payoff, the_first_remote_command_shows_a_slow_link)
{
    cr_assert_eq (count_sent (&(payoff){0}, 100, 5 * MB, 300 * MS, 2300 * MS), 1);
}

Test (commands_payoff, hosts_that_share_the_link_are_not_taken_for_a_slow_one)
{
    payoff by = {0};
    payoff_ran_here (&by, 1, 1000 * MS, 1);
    payoff_ran_there (&by, 6000 * MS, 5 * MB, 0, 100);
    cr_assert_not (payoff_keeps (&by, 5 * MB, 2));
}

Test (commands_payoff, other_hosts_wait_for_a_long_first_command_at_most_a_second)
{
    payoff by = {0};
    cr_assert (payoff_keeps (&by, UINT64_C (10000) * MB, MS));
    cr_assert_eq (payoff_until_ns (&by), 1001 * MS);
    cr_assert_not (payoff_keeps (&by, UINT64_C (10000) * MB, 1001 * MS));
}

Test (commands_payoff, the_start_of_a_persistent_worker_is_no_run_time)
{
    payoff by = {.has_startup = true};
    payoff_ran_here (&by, 2, 500 * MS, 1);
    payoff_ran_here (&by, 1, 500 * MS, 2);
    payoff_ran_here (&by, 1, 10 * MS, 3);
    cr_assert_eq (by.local_ns, 10 * MS);
}
