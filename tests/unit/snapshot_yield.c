/* snapshot/yield: a local thread pauses for workers only while that is of use. */
#include <criterion/criterion.h>

#include "core/limits.h"
#include "snapshot/yield.h"

#define CHUNK_NS (10 * PXI_MS)
#define LOOP_NS (10 * PXI_SECOND)

/* Return the part of a loop in which its one thread pauses. The arguments are parts of a CPU. */
static double paused_part (uint32_t n_stalled, uint64_t n_turns, double in_chunks, double in_pauses)
{
    pxi_yield yield = {0};
    pxi_yield_facts facts = {1, .n_stalled = n_stalled, .slots = 1, .work_ns = LOOP_NS};
    uint64_t paused_ns = 0;
    while (facts.now_ns < LOOP_NS) {
        const uint64_t until_ns = pxi_yield_until_ns (&yield, &facts);
        const uint64_t passed_ns = until_ns ? until_ns - facts.now_ns : CHUNK_NS;
        paused_ns += until_ns ? passed_ns : 0;
        facts.now_ns += passed_ns;
        facts.n_turns += n_turns;
        facts.cpu_ns += (uint64_t)((double)passed_ns * (until_ns ? in_pauses : in_chunks));
    }
    return (double)paused_ns / LOOP_NS;
}

Test (yield, serving_goes_first_while_it_uses_the_cpu)
{
    cr_assert_gt (paused_part (8, 1, 1, 1), 0.99);
    cr_assert_gt (paused_part (8, 1, 0.1, 0.1), 0.99, "also under a CPU quota");
}

Test (yield, workers_that_wait_for_something_else_cost_little)
{
    cr_assert_lt (paused_part (8, 1, 1, 0), 0.04);
    cr_assert_lt (paused_part (8, 1, 0.1, 0.01), 0.04);
}

Test (yield, one_worker_and_sleeping_items_cause_no_pause)
{
    cr_assert_eq (paused_part (1, 0, 1, 1), 0);
    cr_assert_eq (paused_part (8, 1, 0.001, 1), 0);
}

Test (yield, queued_questions_cause_a_pause_but_a_single_one_does_not)
{
    cr_assert_eq (paused_part (0, 1, 1, 1), 0);
    cr_assert_gt (paused_part (0, 2, 1, 1), 0.99);
    pxi_yield yield = {0};
    pxi_yield_facts facts = {1, .has_queue = true, .slots = 1, .work_ns = LOOP_NS};
    cr_assert_eq (pxi_yield_until_ns (&yield, &facts), 0, "before the first chunk");
    facts.now_ns = facts.cpu_ns = CHUNK_NS;
    cr_assert_gt (pxi_yield_until_ns (&yield, &facts), CHUNK_NS);
}

Test (yield, a_round_after_one_with_a_queue_begins_with_a_limited_pause)
{
    const pxi_yield last = {
        .n_runs = 2, .run_ns = 2 * CHUNK_NS, .run_cpu_ns = 2 * CHUNK_NS, .has_had_queue = true};
    pxi_yield yield = pxi_yield_after (&last);
    pxi_yield_facts facts = {1, .n_turns = 100, .slots = 1, .work_ns = LOOP_NS};
    for (uint64_t until_ns; (until_ns = pxi_yield_until_ns (&yield, &facts));)
        facts.now_ns = until_ns;
    cr_assert (facts.now_ns > CHUNK_NS && facts.now_ns < LOOP_NS / 25, "no worker has asked");
    yield = pxi_yield_after (&yield);
    cr_assert_eq (pxi_yield_until_ns (&yield, &facts), 0);
}

Test (yield, a_busy_thread_of_the_program_does_not_keep_the_loop_waiting_for_lost_workers)
{
    cr_assert_lt (paused_part (8, 0, 1, 1), 0.04);
}
