/* snapshot/payoff: the thresholds that docs/reference/loops.md states, and the bounds of a chunk. */
#include <criterion/criterion.h>

#include "snapshot/payoff.h"

#define SECOND 1e9
#define COSTLY (0.15 * SECOND) /* a snapshot */

Test (payoff, a_short_loop_never_pays)
{
    const pxi_payoff sent = {.is_sending = true};
    cr_assert_not (pxi_payoff_pays (&sent, PXI_PAYOFF_MIN_NS - 1, 0));
    cr_assert (pxi_payoff_pays (&sent, PXI_PAYOFF_MIN_NS, 0));
}

/* Run a call that takes `ratio` times as long if it is sent. Return whether it is. */
static bool call (pxi_payoff *payoff, double alone_ns, double ratio)
{
    const bool is_sent = pxi_payoff_pays (payoff, alone_ns, COSTLY);
    if (is_sent)
        pxi_payoff_sent (payoff, alone_ns, ratio * alone_ns);
    else
        pxi_payoff_stayed (payoff, alone_ns);
    return is_sent;
}

Test (payoff, noise_changes_the_decision_at_most_once)
{
    for (int tenths = 5; tenths < 60; tenths++) {
        pxi_payoff payoff = {0};
        int n_changes = 0;
        for (int i = 0; i < 100; i++) {
            const bool was_sent = payoff.is_sending;
            n_changes += call (&payoff, tenths * (i % 2 ? 0.07 : 0.13) * SECOND,
                               i % 3 ? 1.2 : 0.5) != was_sent;
        }
        cr_assert_leq (n_changes, 1, "%d", tenths);
    }
}

Test (payoff, a_loop_that_is_slower_on_the_cluster_tries_it_less_and_less_often)
{
    pxi_payoff payoff = {0};
    int n_sent = 0;
    for (int i = 0; i < 1000; i++)
        n_sent += call (&payoff, 5 * SECOND, 1.3);
    cr_assert (n_sent > 4 && n_sent < 10, "%d", n_sent);
}

Test (payoff, a_first_snapshot_delays_a_loop_by_at_most_a_twentieth)
{
    const pxi_payoff never_sent = {0};
    const double cost_ns = pxi_payoff_snapshot_ns (0, 0.02 * SECOND);
    cr_assert_not (pxi_payoff_pays (&never_sent, 1.1 * SECOND, pxi_payoff_delay_ns (cost_ns, 1)));
    cr_assert (pxi_payoff_pays (&never_sent, 1.3 * SECOND, pxi_payoff_delay_ns (cost_ns, 1)));
    cr_assert (pxi_payoff_pays (&never_sent, 0.5 * SECOND, pxi_payoff_delay_ns (cost_ns, 16)));
}

Test (payoff, sending_takes_little_from_busy_cpus_and_all_of_an_idle_one)
{
    cr_assert_lt (pxi_payoff_refill (-SECOND, 2, SECOND, 1.9 * SECOND), -0.9 * SECOND);
    cr_assert_gt (pxi_payoff_refill (-SECOND, 2, SECOND, SECOND), 0);
    cr_assert_lt (pxi_payoff_refill (0, 2, 1000 * SECOND, 0), 0.1 * SECOND);
}

Test (payoff, an_inner_loop_stays_plain_while_the_outer_one_fills_the_cluster)
{
    const pxi_outlook endless = {.n_left = 100, .slots = 1, .unit_ns = SECOND},
                      untimed = {.n_left = 5, .slots = 1};
    cr_assert_not (pxi_payoff_has_idle_slots (&endless, 1, 1, true));
    cr_assert (pxi_payoff_has_idle_slots (&untimed, 4, 1, false));
    cr_assert_not (pxi_payoff_has_idle_slots (&untimed, 4, 4, false));
}

Test (payoff, chunks_have_bounded_number_time_and_size)
{
    static const double units_ns[] = {0, 1, 1e3, 1e6, 1e10}, units_bytes[] = {0, 8, 1e6, 1e9};
    for (uint64_t n = 1; n < UINT64_C (1) << 50; n *= 7) {
        for (size_t i = 0; i < 20; i++) { /* all pairs, since 5 and 4 are coprime */
            const double unit_ns = units_ns[i % 5], unit_bytes = units_bytes[i % 4];
            const uint64_t grain = pxi_payoff_grain (n, unit_ns, unit_bytes, 8);
            cr_assert (grain >= 1 && grain <= (n + 1) / 2 && n / grain <= 1 << 16);
            if (grain > n / (1 << 16) + 1)
                cr_assert ((double)grain * unit_ns <= 2 * SECOND &&
                           (double)grain * unit_bytes <= 8 << 20);
        }
    }
}

static bool leaves (pxi_outlook of, double snapshot_ns)
{
    return pxi_payoff_may_leave (&of) && pxi_payoff_leaves (&(pxi_payoff){0}, &of, 8, snapshot_ns);
}

Test (payoff, no_estimate_keeps_a_loop_that_has_run_long)
{
    static const double units_ns[] = {0, 1e-3, 1, 1e6};
    for (size_t i = 0; i < sizeof units_ns / sizeof *units_ns; i++) {
        pxi_outlook of = {
            .n_left = 1, .slots = 2, .unit_ns = units_ns[i], .elapsed_ns = 2 * SECOND};
        cr_assert_not (leaves (of, COSTLY));
        of.elapsed_ns = 3 * SECOND;
        cr_assert (leaves (of, COSTLY) && pxi_payoff_unit_ns (&of) <= 0);
        of.n_free = 1;
        cr_assert_not (leaves (of, COSTLY));
    }
}

Test (payoff, a_loop_leaves_at_its_start_if_it_is_known_to_be_long_or_has_few_units)
{
    cr_assert (leaves ((pxi_outlook){.n_left = 127, .slots = 2, .n_free = 2}, COSTLY));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 128, .slots = 2, .n_free = 2}, 0));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 2, .slots = 2, .n_free = 2}, 0));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 127, .slots = 2, .unit_ns = 1000}, 0));
    cr_assert (leaves ((pxi_outlook){.n_left = 1000, .slots = 2, .unit_ns = 1e7}, COSTLY));
}

Test (payoff, a_loop_of_varying_size_forgets_its_estimate_only_a_few_times)
{
    uint64_t sizes = 0;
    int n_new = 0;
    for (uint64_t i = 0; i < 3000; i++)
        n_new += pxi_payoff_is_new_size (&sizes, 1000 - i % 1000);
    cr_assert (n_new == 10 && pxi_payoff_is_new_size (&sizes, UINT64_MAX));
}

Test (payoff, no_claim_takes_much_of_the_long_units_at_the_end_of_a_range)
{
    for (uint64_t n_long = 1; n_long < 5000; n_long = 2 * n_long + 1) {
        uint64_t left = 1000000;
        while (left >= n_long)
            left -= pxi_payoff_claim (left, UINT64_MAX, 2, true);
        cr_assert (n_long - left <= n_long / 8 + 1);
    }
}

Test (payoff, an_estimate_that_is_too_low_leaves_chunks_for_all_slots)
{
    cr_assert (pxi_payoff_grain (60, 5, 4, 7) <= 2);
}

Test (payoff, a_loop_that_stayed_has_the_true_cause)
{
    const pxi_payoff payoff = {0};
    cr_assert (pxi_payoff_stay_cause (&payoff, 4, 4, 9 * SECOND, COSTLY) == PXI_STAY_FEW);
    cr_assert (pxi_payoff_stay_cause (&payoff, 5, 4, 2 * SECOND, COSTLY) == PXI_STAY_SHORT);
    cr_assert (pxi_payoff_stay_cause (&payoff, 5, 4, 9 * SECOND, COSTLY) == PXI_STAY_LATE);
}

Test (payoff, the_cores_measurements_are_kept_only_for_similar_subtasks)
{
    cr_assert (pxi_payoff_is_like_last (3e7, 2e7));
    cr_assert_not (pxi_payoff_is_like_last (3e7, 0));
    cr_assert_not (pxi_payoff_is_like_last (3e7, SECOND));
    cr_assert_not (pxi_payoff_is_like_last (SECOND, 3e7));
    cr_assert_not (pxi_payoff_is_like_last (100, 100));
}

Test (payoff, a_snapshot_and_its_pages_share_one_budget)
{
    cr_assert_float_eq (pxi_payoff_advance_ns (1e9, 0, 0) - pxi_payoff_advance_ns (1e9, 1e7, 0),
                        1e7, 1);
    cr_assert_float_eq (pxi_payoff_advance_ns (1e9, 1e8, 0), 0, 1);
}

Test (payoff, only_a_short_or_proven_loop_risks_more_than_a_twentieth_of_its_time)
{
    cr_assert_leq (pxi_payoff_advance_ns (1e9, 0, 0), 5e7);
    cr_assert_leq (pxi_payoff_advance_ns (1e11, 0, 0), 4e9);
    cr_assert_geq (pxi_payoff_advance_ns (1.3e8, 4e6, 0), 3e7);
    cr_assert_gt (pxi_payoff_advance_ns (1e9, 1e8, 5e8), 1e8);
    cr_assert_leq (pxi_payoff_advance_ns (1e9, 1e8, 1e12), 2.5e8);
}

Test (payoff, a_branch_inherits_neither_debts_nor_large_earnings)
{
    cr_assert_float_eq (pxi_payoff_opening_ns (-6e7, 4e7, true), 4e7, 1);
    cr_assert_float_eq (pxi_payoff_opening_ns (-6e7, 0, false), 0, 1);
    cr_assert_float_eq (pxi_payoff_opening_ns (5e9, 4e7, true), 4e7, 1);
    cr_assert_float_eq (pxi_payoff_opening_ns (5e9, 4e7, false), 5e9, 1);
}

Test (payoff, a_loop_that_has_gained_is_sent_until_it_loses_three_times)
{
    pxi_payoff payoff = {0};
    pxi_payoff_sent (&payoff, 5 * COSTLY, 2 * COSTLY);
    cr_assert_not (call (&payoff, COSTLY, 1));
    for (int i = 0; i < 3; i++)
        cr_assert (call (&payoff, 5 * COSTLY, 1.2));
    for (int i = 0; i < 100; i++)
        cr_assert_not (call (&payoff, 5 * COSTLY, 1.2));
}

Test (payoff, a_deep_recursion_needs_an_estimate)
{
    const pxi_outlook untimed = {.n_left = 8, .slots = 1};
    cr_assert (pxi_payoff_may_nest (&untimed, 0, 3));
    cr_assert_not (pxi_payoff_may_nest (&untimed, 0, 4));
    cr_assert (pxi_payoff_may_nest (&untimed, SECOND, 31));
}

Test (payoff, local_threads_keep_the_last_chunks_only_if_they_can_share_them)
{
    cr_assert (pxi_payoff_is_brief (6e6) && !pxi_payoff_is_brief (1e3) &&
               !pxi_payoff_is_brief (SECOND));
    cr_assert (pxi_payoff_keeps_tail (1, 8, 8, 7 * SECOND, SECOND));
    cr_assert_not (pxi_payoff_keeps_tail (5, 8, 8, 7 * SECOND, SECOND));
    cr_assert_not (pxi_payoff_keeps_tail (1, 8, 8, SECOND, SECOND));
}

Test (payoff, costly_thread_local_variables_make_a_loop_plain_but_one_pause_does_not)
{
    uint64_t cost_ns = 0;
    cr_assert_not (
        pxi_payoff_is_plain (1e5, (double)pxi_payoff_locals_ns (100, 40000000, 8), true));
    for (int i = 0; i < 3; i++)
        cost_ns = pxi_payoff_locals_ns (cost_ns, 40000000, 1 << 18);
    cr_assert (pxi_payoff_is_plain (6e6, (double)cost_ns, true));
}
