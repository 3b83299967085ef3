/* Comparing results on virtual peers: how many subtasks are repeated, what is found, and what it costs. */
#include <criterion/criterion.h>

#include "leak.h"
#include "sim/world.h"

enum { PEERS = 4, SLOTS = 2, SEEDS = 100, SHARE_PPM = 200000, ALL_PPM = 1000000 };
#define BEGIN_NS (2 * PXI_SECOND)

static void add (pxi_world_report *sum, const pxi_world_report *report)
{
    sum->verified.n_chosen += report->verified.n_chosen;
    for (int i = 0; i < PXI_COMPARISONS; i++)
        sum->verified.n[i] += report->verified.n[i];
    sum->stats.results_received += report->stats.results_received;
    sum->stats.attempts_speculative += report->stats.attempts_speculative;
    sum->stats.verified += report->stats.verified;
    sum->n_tasks += report->n_tasks;
    sum->n_tasks_run += report->n_tasks_run;
}

/* Some tasks take much longer the first time, so other peers repeat them, and now and then both results arrive. */
static uint64_t now_and_then_long (void *context, uint64_t length_ns)
{
    uint64_t *state = context;
    *state = pxi_mix64 (*state + 1);
    return *state % 10 ? length_ns : 10 * length_ns;
}

/* Play the same job with each seed, and add up what came of it. `n_kinds`: of processors; `way_ns`: of a message;
 * `isolated`: tasks run in processes of their own. */
static pxi_world_report play (const pxi_tree *tree, uint32_t verify_ppm, uint32_t n_kinds,
                              uint64_t way_ns, bool isolated)
{
    pxi_world_peer peers[PEERS];
    pxi_world_report sum = {0}, report;
    for (uint32_t i = 0; i < PEERS; i++)
        peers[i] =
            (pxi_world_peer){.slots = SLOTS, .speed_permille = 1000, .processor = i % n_kinds};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        pxi_world_job job = {.at_ns = BEGIN_NS, .tree = *tree, .verify_ppm = verify_ppm};
        pxi_world_config config = pxi_world_config_default ();
        job.tree.seed = config.seed = seed;
        config.core.isolated = isolated;
        config.n_peers = PEERS;
        config.peers = peers;
        config.jobs = &job;
        config.n_jobs = 1;
        uint64_t state = seed;
        config.takes_ns = now_and_then_long;
        config.takes_context = &state;
        config.network.min_ns = way_ns;
        pxi_world *world = pxi_world_new (&config);
        cr_assert_not_null (world);
        pxi_world_run_jobs (world, BEGIN_NS + 100 * PXI_SECOND);
        cr_assert (pxi_world_jobs_over (world), "seed %u does not end", (unsigned)seed);
        pxi_world_settle (world);
        pxi_world_read (world, &report);
        pxi_world_free (&world);
        cr_assert_eq (report.verdict, PXI_VERDICT_FINE, "seed %u: %s", (unsigned)seed, report.why);
        add (&sum, &report);
    }
    return sum;
}

static pxi_world_report play_all (const pxi_tree *tree, uint32_t verify_ppm, uint32_t n_kinds)
{
    return play (tree, verify_ppm, n_kinds, PXI_MS / 2, true);
}

static pxi_tree loop_of (uint32_t n, uint32_t impure_ppm)
{
    return (pxi_tree){.depth_max = 1,
                      .fan_min = n,
                      .fan_max = n,
                      .leaf = {PXI_LAW_UNIFORM, 20 * PXI_MS},
                      .size_min = 64,
                      .size_max = 64,
                      .impure_ppm = impure_ppm};
}

Test (verify, finds_impure_tasks_with_the_probability_that_was_asked_for)
{
    const pxi_tree tree = loop_of (60, ALL_PPM);
    pxi_world_report sum = play_all (&tree, SHARE_PPM, 1);
    double share = (double)sum.verified.n_chosen / (double)sum.stats.results_received;
    cr_assert_gt (sum.stats.results_received, 2000);
    cr_assert (share > 0.17 && share < 0.23, "%.3f of the subtasks were chosen", share);
    cr_assert_eq (sum.verified.n[PXI_COMPARED_IMPURE], sum.verified.n_chosen);
    TEST_NO_LEAKS ();
}

Test (verify, compares_all_that_was_computed_elsewhere_if_asked_to)
{
    const pxi_tree tree = loop_of (60, ALL_PPM / 2);
    pxi_world_report sum = play_all (&tree, ALL_PPM, 1);
    cr_assert_geq (sum.verified.n_chosen, sum.stats.results_received);
    /* The loser of a race is compared, too. */
    cr_assert_leq (sum.verified.n_chosen,
                   sum.stats.results_received + sum.stats.attempts_speculative);
    cr_assert_eq (sum.verified.n[PXI_COMPARED_IMPURE] + sum.verified.n[PXI_COMPARED_ALIKE],
                  sum.verified.n_chosen);
    cr_assert_gt (sum.verified.n[PXI_COMPARED_IMPURE], sum.verified.n_chosen / 3);
    cr_assert_gt (sum.verified.n[PXI_COMPARED_ALIKE], sum.verified.n_chosen / 3);
    TEST_NO_LEAKS ();
}

/* In a tree, subtasks are sent on over several levels, and each of them draws. */
Test (verify, costs_about_the_share_that_was_asked_for)
{
    pxi_tree tree = loop_of (60, 0);
    pxi_world_report loops = play_all (&tree, SHARE_PPM, 1);
    double cost = (double)loops.n_tasks_run / (double)loops.n_tasks - 1;
    cr_assert (cost > 0.08 && cost < 0.2, "a loop costs %.3f more", cost);
    tree.depth_max = 5;
    tree.fan_min = 2;
    tree.fan_max = 5;
    pxi_world_report trees = play_all (&tree, SHARE_PPM, 1);
    cost = (double)trees.n_tasks_run / (double)trees.n_tasks - 1;
    cr_assert (cost > 0.08 && cost < 0.2, "a tree costs %.3f more", cost);
    cr_assert_eq (loops.verified.n[PXI_COMPARED_IMPURE] + trees.verified.n[PXI_COMPARED_IMPURE], 0);
    TEST_NO_LEAKS ();
}

Test (verify, says_that_no_other_peer_has_such_a_processor)
{
    const pxi_tree tree = loop_of (20, ALL_PPM);
    pxi_world_report sum = play_all (&tree, ALL_PPM, PEERS);
    cr_assert_gt (sum.verified.n_chosen, 0);
    cr_assert_eq (sum.verified.n[PXI_COMPARED_ALONE], sum.verified.n_chosen);
    cr_assert_eq (sum.stats.verified, 0);
    TEST_NO_LEAKS ();
}

Test (verify, compares_second_results_of_late_subtasks_without_being_asked)
{
    const pxi_tree tree = loop_of (200, ALL_PPM);
    pxi_world_report sum = play (&tree, 0, 1, 10 * PXI_MS, true);
    cr_assert_gt (sum.verified.n_chosen, 0);
    cr_assert_eq (sum.verified.n[PXI_COMPARED_IMPURE], sum.verified.n_chosen);
    cr_assert_eq (sum.stats.verified, 0);
    TEST_NO_LEAKS ();
}

/* Two of the other peers are like each other, and unlike the one that the program runs at. */
Test (verify, repeats_what_a_program_has_sent_only_in_its_own_process)
{
    const pxi_tree tree = loop_of (60, 0);
    pxi_world_report apart = play (&tree, ALL_PPM, 2, PXI_MS / 2, true);
    pxi_world_report inside = play (&tree, ALL_PPM, 2, PXI_MS / 2, false);
    cr_assert_eq (apart.verified.n[PXI_COMPARED_ALONE], 0);
    cr_assert_gt (inside.verified.n[PXI_COMPARED_ALONE], inside.verified.n_chosen / 2);
    cr_assert_gt (inside.verified.n[PXI_COMPARED_ALIKE], inside.verified.n_chosen / 5);
    TEST_NO_LEAKS ();
}
