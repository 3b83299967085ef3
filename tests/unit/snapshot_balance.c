/* snapshot/balance: a nest loses only a small part of its time, and keeps its gains. */
#include <criterion/criterion.h>

#include "snapshot/balance.h"

#define SECOND 1e9
#define TICK (0.01 * SECOND)
#define MB 1e6

static double least_credit_ns (void)
{
    return pxi_balance_credit_ns (&(pxi_prospects){0}, &(pxi_start){0});
}

/* Run a nest whose slots lose `lost` of their time and get `remote` of it from workers, unless it rests. Return the
 * part of the time in which it has rested. */
static double run (pxi_balance *balance, double for_ns, double lost, double remote, uint32_t slots)
{
    const int n_ticks = (int)(for_ns / TICK);
    int n_rested = 0;
    for (int i = 0; i < n_ticks; i++) {
        const double slot_ns = balance->is_resting ? 0 : TICK * slots;
        n_rested += balance->is_resting;
        pxi_balance_book (balance, &(pxi_period){TICK, lost * slot_ns, remote * slot_ns, slots},
                          least_credit_ns ());
    }
    return (double)n_rested / n_ticks;
}

Test (balance, a_losing_nest_loses_a_small_part_of_any_time)
{
    for (uint32_t slots = 1; slots <= 64; slots *= 8) {
        for (int percent = 5; percent <= 100; percent += 5) {
            pxi_balance balance = {0};
            for (int seconds = 1; seconds <= 600; seconds++) {
                run (&balance, SECOND, percent / 100.0, 0, slots);
                cr_assert_leq (-balance.gained_ns, (0.17 + 0.04 * seconds) * SECOND);
            }
            cr_assert_gt (balance.n_rests, 0);
        }
    }
}

Test (balance, a_gaining_nest_never_rests)
{
    pxi_balance balance = {0};
    const double rested = run (&balance, 100 * SECOND, 0.9, 1.5, 4);
    cr_assert_float_eq (rested, 0, 1e-9);
    cr_assert_float_eq (balance.gained_ns, 60 * SECOND, TICK);
}

Test (balance, a_rest_is_in_proportion_to_the_loss)
{
    for (int seconds = 1; seconds <= 16; seconds *= 4) {
        pxi_balance balance = {0};
        pxi_balance_book (&balance, &(pxi_period){.lost_ns = seconds * SECOND, .slots = 1}, 0);
        const double rested = run (&balance, 50 * seconds * SECOND, 0, 0, 1);
        cr_assert_float_eq (rested, 0.5, 0.01);
    }
}

Test (balance, later_attempts_can_afford_a_gain_that_begins_late)
{
    pxi_balance balance = {0};
    for (double tried_ns = 0; tried_ns < 2 * SECOND;) {
        cr_assert_lt (balance.total_ns, 200 * SECOND);
        tried_ns = run (&balance, TICK, 1, 0, 1) > 0 ? 0 : tried_ns + TICK;
    }
}

Test (balance, a_rest_ends_when_the_credit_grows)
{
    pxi_balance balance = {0};
    pxi_balance_book (&balance, &(pxi_period){.lost_ns = SECOND, .slots = 1}, least_credit_ns ());
    pxi_balance_book (&balance, &(pxi_period){.slots = 1}, SECOND);
    cr_assert (balance.is_resting, "no margin is left");
    pxi_balance_book (&balance, &(pxi_period){.slots = 1}, 2 * SECOND);
    cr_assert_not (balance.is_resting);
}

Test (balance, old_gains_do_not_hide_a_loss_for_long)
{
    pxi_balance balance = {0};
    run (&balance, 1000 * SECOND, 0, 10, 1);
    pxi_balance_close (&balance, SECOND);
    run (&balance, 11 * SECOND, 1, 0, 1);
    cr_assert (balance.is_resting);
}

/* Return the promise of a chunk whose worker has fetched bytes for 1 s, and has then computed. */
static double promise_ns (double size_bytes, int n_computing_ticks)
{
    pxi_prospect one = {.away_ns = SECOND + n_computing_ticks * TICK, .n_chunks = 2, .n_open = 1};
    pxi_prospects all = {0};
    for (int i = 1; i <= 100; i++)
        pxi_balance_watch (&one.traffic, TICK, true, (uint64_t)(size_bytes * i / 100));
    for (int i = 0; i < n_computing_ticks; i++)
        pxi_balance_watch (&one.traffic, TICK, false, (uint64_t)size_bytes);
    pxi_balance_add_prospect (&all, &one, false);
    return all.promise_ns;
}

Test (balance, a_worker_is_worth_waiting_for_unless_it_mostly_fetches_data)
{
    cr_assert_float_eq (promise_ns (0.2 * MB, 0), SECOND, 1, "it has only started a sandbox");
    cr_assert_float_eq (promise_ns (50 * MB, 0), 0, 1);
    cr_assert_float_eq (promise_ns (50 * MB, 100), 0, 1);
    cr_assert_float_eq (promise_ns (50 * MB, 1000), 8 * SECOND, 5 * TICK);
}

Test (balance, a_later_chunk_waits_behind_a_branch_that_fills_the_link_to_its_worker)
{
    pxi_prospect other = {.stalled_peer = 1, .traffic = {SECOND, .since_ns = SECOND}};
    const pxi_prospect later = {.away_ns = SECOND / 2, .peer = 1};
    cr_assert (pxi_balance_is_behind (&later, &other));
    cr_assert_not (
        pxi_balance_is_behind (&(pxi_prospect){.away_ns = SECOND / 2, .peer = 2}, &other));
    cr_assert_not (
        pxi_balance_is_behind (&(pxi_prospect){.away_ns = 2 * SECOND, .peer = 1}, &other),
        "it was computing before");
    other.traffic.since_ns = 10 * SECOND;
    cr_assert_not (pxi_balance_is_behind (&later, &other), "that branch mostly computes");
    other.traffic = (pxi_traffic){.since_ns = SECOND, .pending_ns = SECOND};
    cr_assert_not (pxi_balance_is_behind (&later, &other), "it may only be starting a sandbox");
}

Test (balance, only_the_outermost_loop_foresees_work_and_not_without_limit)
{
    pxi_prospects all = {0};
    pxi_prospect one = {.age_ns = SECOND, .n_chunks = 10, .n_open = 8};
    pxi_balance_add_prospect (&all, &one, false);
    cr_assert_float_eq (all.expected_ns, 0, 1);
    pxi_balance_add_prospect (&all, &one, true);
    cr_assert_float_eq (all.expected_ns, 4 * SECOND, 1);
    one.n_chunks = one.n_open = 1000;
    pxi_balance_add_prospect (&all, &one, true);
    cr_assert_float_eq (all.expected_ns, 16 * SECOND, 1);
}

Test (balance, a_nest_with_large_outputs_must_afford_the_start_of_its_workers)
{
    static const struct {
        double output_bytes, byte_ns;
        bool is_over;
        double credit_s;
    } cases[] = {
        {8, 0, false, 7},       {2 * MB, 1e4, false, 7.8}, {10 * MB, 1e4, false, 10},
        {10 * MB, 0, false, 1}, {10 * MB, 100, false, 0},  {10 * MB, 100, true, 4},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const pxi_start start = {.snapshots_ns = SECOND,
                                 .serving_ns = 2 * SECOND,
                                 .sent_bytes = 8 * MB,
                                 .is_over = cases[i].is_over,
                                 .output_bytes = cases[i].output_bytes,
                                 .byte_ns = cases[i].byte_ns};
        cr_assert_float_eq (
            pxi_balance_credit_ns (&(pxi_prospects){.promise_ns = 4 * SECOND}, &start),
            least_credit_ns () + cases[i].credit_s * SECOND, 1, "case %zu", i);
    }
}

Test (balance, a_worker_pays_in_full_only_for_a_branch_with_much_memory)
{
    cr_assert_float_eq (pxi_balance_inner_loss_ns (SECOND, 0.5 * SECOND, 0), -0.5 * SECOND, 1);
    cr_assert_float_eq (pxi_balance_inner_loss_ns (0, 5e6, 0), 5e6, 1);
    cr_assert_leq (pxi_balance_inner_loss_ns (1e3, 100 * SECOND, 0), 1e7);
    cr_assert_float_eq (pxi_balance_inner_loss_ns (SECOND, 5 * SECOND, 4 * MB), 4 * SECOND, 1);
}

Test (balance, serving_delays_only_a_thread_that_waits_for_a_cpu)
{
    cr_assert_float_eq (pxi_balance_delay_ns ((pxi_thread_times){SECOND, 0}, SECOND), 0, 1);
    cr_assert_float_eq (pxi_balance_delay_ns ((pxi_thread_times){3 * SECOND, SECOND}, SECOND),
                        SECOND, 1);
    cr_assert_float_eq (pxi_balance_delay_ns ((pxi_thread_times){3 * SECOND, 37 * SECOND}, SECOND),
                        10 * SECOND, 10, "with a tenth of a CPU");
}
