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
