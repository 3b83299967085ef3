/* snapshot/payoff: the thresholds that docs/guides/loops.md states, and the bounds of a chunk. */
#include <criterion/criterion.h>

#include "snapshot/payoff.h"

#define GB 1e9
#define SECOND 1e9

Test (payoff, a_short_loop_never_pays)
{
    const pxi_payoff sent = {.has_sent = true, .missed_ns = 100 * SECOND};
    cr_assert_not (pxi_payoff_pays (&sent, PXI_PAYOFF_MIN_NS - 1, 64, 0));
    cr_assert (pxi_payoff_pays (&sent, PXI_PAYOFF_MIN_NS, 1, 0));
}

Test (payoff, local_loops_together_pay_for_the_first_transfer)
{
    pxi_payoff payoff = {0};
    cr_assert (pxi_payoff_pays (&payoff, 3.1 * SECOND, 1, GB));
    cr_assert_not (pxi_payoff_pays (&payoff, 2 * SECOND, 1, GB));
    for (int i = 0; i < 100; i++)
        pxi_payoff_missed (&payoff, SECOND, GB); /* too short for the scan alone */
    cr_assert_not (pxi_payoff_pays (&payoff, 2 * SECOND, 1, GB));
    pxi_payoff_missed (&payoff, 2 * SECOND, GB);
    cr_assert (pxi_payoff_pays (&payoff, 2 * SECOND, 1, GB));
}

Test (payoff, large_changes_keep_loops_local_only_for_a_while)
{
    pxi_payoff payoff = {.has_sent = true, .changed_bytes = GB};
    int n_local = 0;
    for (; n_local < 100 && !pxi_payoff_pays (&payoff, 2 * SECOND, 1, GB); n_local++)
        pxi_payoff_missed (&payoff, 2 * SECOND, GB);
    cr_assert (n_local >= 10 && n_local < 100, "%d", n_local);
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

static bool leaves (pxi_outlook of, double state_bytes)
{
    return pxi_payoff_may_leave (&of) && pxi_payoff_leaves (&(pxi_payoff){0}, &of, 8, state_bytes);
}

Test (payoff, no_estimate_keeps_a_loop_that_has_run_long)
{
    static const double units_ns[] = {0, 1e-3, 1, 1e6};
    for (size_t i = 0; i < sizeof units_ns / sizeof *units_ns; i++) {
        pxi_outlook of = {
            .n_left = 1, .slots = 2, .unit_ns = units_ns[i], .elapsed_ns = 2 * SECOND};
        cr_assert_not (leaves (of, GB));
        of.elapsed_ns = 3 * SECOND;
        cr_assert (leaves (of, GB) && pxi_payoff_unit_ns (&of) <= 0);
        of.n_free = 1;
        cr_assert_not (leaves (of, GB));
    }
}

Test (payoff, a_loop_leaves_at_its_start_if_it_is_known_to_be_long_or_has_few_units)
{
    cr_assert (leaves ((pxi_outlook){.n_left = 127, .slots = 2, .n_free = 2}, GB));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 128, .slots = 2, .n_free = 2}, 0));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 2, .slots = 2, .n_free = 2}, 0));
    cr_assert_not (leaves ((pxi_outlook){.n_left = 127, .slots = 2, .unit_ns = 1000}, 0));
    cr_assert (leaves ((pxi_outlook){.n_left = 1000, .slots = 2, .unit_ns = 1e7}, GB));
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
    cr_assert (pxi_payoff_stay_cause (&payoff, 4, 4, 9 * SECOND, GB) == PXI_STAY_FEW);
    cr_assert (pxi_payoff_stay_cause (&payoff, 5, 4, 2 * SECOND, GB) == PXI_STAY_SHORT);
    cr_assert (pxi_payoff_stay_cause (&payoff, 5, 4, 9 * SECOND, GB) == PXI_STAY_LATE);
}

Test (payoff, the_cores_measurements_are_kept_only_for_similar_subtasks)
{
    cr_assert (pxi_payoff_is_like_last (&(pxi_payoff){.chunk_ns = 3e7}, 2e7));
    cr_assert_not (pxi_payoff_is_like_last (&(pxi_payoff){.chunk_ns = 3e7}, 0));
    cr_assert_not (pxi_payoff_is_like_last (&(pxi_payoff){.chunk_ns = 3e7}, SECOND));
    cr_assert_not (pxi_payoff_is_like_last (&(pxi_payoff){.chunk_ns = SECOND}, 3e7));
    cr_assert_not (pxi_payoff_is_like_last (&(pxi_payoff){.chunk_ns = 100}, 100));
}
