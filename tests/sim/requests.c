/* Requests with shared parts, on virtual peers: each is evaluated once, and after a loss once more. */
#include <criterion/criterion.h>

#include "leak.h"
#include "sim/world.h"

enum { PEERS_MAX = 8, REQUESTS = 16, TASKS = 160, SEEDS = 300 };
#define BEGIN_NS (5 * PXI_SECOND) /* the peers know each other by then */

static uint64_t next (uint64_t *state)
{
    *state = pxi_mix64 (*state + 1);
    return *state;
}

static uint32_t lost_ppm; /* messages that do not arrive */

static void play (uint64_t seed, const pxi_tree *tree, uint32_t n_peers, uint32_t slots,
                  const pxi_fault *fault, pxi_world_report *report)
{
    pxi_world_peer peers[PEERS_MAX];
    for (uint32_t i = 0; i < n_peers; i++)
        peers[i] = (pxi_world_peer){.slots = slots, .speed_permille = 1000};
    const pxi_world_job job = {.at_ns = BEGIN_NS, .tree = *tree};
    pxi_world_config config = pxi_world_config_default ();
    config.seed = seed;
    config.n_peers = n_peers;
    config.peers = peers;
    config.jobs = &job;
    config.n_jobs = 1;
    config.faults = fault;
    config.n_faults = fault != NULL;
    config.core.speculation = false;
    config.network.loss_ppm = lost_ppm;
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    pxi_world_run_jobs (world, BEGIN_NS + 100 * PXI_SECOND);
    bool over = pxi_world_jobs_over (world);
    pxi_world_read (world, report);
    pxi_world_settle (world);
    pxi_world_report last;
    pxi_world_read (world, &last);
    pxi_world_free (&world);
    cr_assert_eq (last.verdict, PXI_VERDICT_FINE, "seed %u: %s", (unsigned)seed, last.why);
    cr_assert (over, "seed %u does not end", (unsigned)seed);
}

/* Request (L, j) asks for (L - 1, 0) to (L - 1, L - 1); the root asks for (3, 0) to (3, 9). */
static pxi_tree recurrence (uint64_t seed)
{
    return (pxi_tree){.kind = PXI_TREE_RECURRENCE,
                      .seed = seed,
                      .depth_max = 4,
                      .fan_max = 10,
                      .leaf = {PXI_LAW_EXPONENTIAL, 20 * PXI_MS},
                      .inner = {PXI_LAW_EXPONENTIAL, 20 * PXI_MS},
                      .size_min = 64,
                      .size_max = 64};
}

Test (requests, are_evaluated_once_by_any_number_of_peers)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        const pxi_tree tree = recurrence (seed);
        play (seed, &tree, 1 + seed % PEERS_MAX, 1 + seed % 3, NULL, &report);
        cr_assert_eq (report.n_tasks, 1 + TASKS);
        cr_assert_eq (report.n_requests, REQUESTS);
        cr_assert_eq (report.n_evaluations, REQUESTS, "seed %u: %u evaluations", (unsigned)seed,
                      (unsigned)report.n_evaluations);
    }
    TEST_NO_LEAKS ();
}

/* A large result does not travel to its home, and is fetched from the peer that computed it. */
Test (requests, with_large_results_are_evaluated_once)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS / 3; seed++) {
        pxi_tree tree = recurrence (seed);
        tree.result_size = PXI_ANSWER_BYTES + 1;
        play (seed, &tree, 1 + seed % PEERS_MAX, 1 + seed % 3, NULL, &report);
        cr_assert_eq (report.n_evaluations, REQUESTS, "seed %u: %u evaluations", (unsigned)seed,
                      (unsigned)report.n_evaluations);
    }
    TEST_NO_LEAKS ();
}

/* A loss is an evaluation under way at the peer, or a result that only it had. */
Test (requests, are_evaluated_once_more_for_each_loss)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t state = seed;
        const pxi_tree tree = recurrence (seed);
        uint32_t n_peers = 2 + (uint32_t)next (&state) % (PEERS_MAX - 1);
        const pxi_fault fault = {.kind = next (&state) % 2 ? PXI_FAULT_CRASH : PXI_FAULT_PAUSE,
                                 .at_ns = BEGIN_NS + next (&state) % (200 * PXI_MS),
                                 .peer = 1 + (uint32_t)next (&state) % (n_peers - 1),
                                 .duration_ns = 10 * PXI_SECOND};
        play (seed, &tree, n_peers, 1 + seed % 2, &fault, &report);
        cr_assert_leq (report.n_evaluations, REQUESTS + report.n_evaluations_lost,
                       "seed %u: %u evaluations, %u lost", (unsigned)seed,
                       (unsigned)report.n_evaluations, (unsigned)report.n_evaluations_lost);
    }
    TEST_NO_LEAKS ();
}

/* Each peer has one slot, and tasks of all of them wait for each other's requests. */
Test (requests, never_wait_for_each_other)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t state = seed;
        pxi_tree tree = recurrence (seed);
        tree.kind = PXI_TREE_RANDOM;
        tree.depth_max = 2 + (uint32_t)next (&state) % 4;
        tree.fan_min = 1;
        tree.fan_max = 2 + (uint32_t)next (&state) % 4;
        tree.rounds_max = 1 + (uint32_t)next (&state) % 2;
        tree.n_distinct = 1 + (uint32_t)next (&state) % 8;
        play (seed, &tree, 1 + (uint32_t)next (&state) % PEERS_MAX, 1, NULL, &report);
        cr_assert_eq (report.n_evaluations, report.n_requests,
                      "seed %u: %u evaluations of %u requests", (unsigned)seed,
                      (unsigned)report.n_evaluations, (unsigned)report.n_requests);
    }
    TEST_NO_LEAKS ();
}

/* ---- requests that wait for themselves ------------------------------------------------------------- */

/* A graph in which one request asks for another that needs it, through up to 5 others. */
static pxi_tree cycle (uint64_t seed, uint64_t *state)
{
    pxi_tree tree = recurrence (seed);
    if (next (state) % 3) {
        tree.kind = PXI_TREE_RANDOM;
        tree.depth_max = 1 + (uint32_t)next (state) % 5;
        tree.fan_min = 1;
        tree.fan_max = 1 + (uint32_t)next (state) % 4;
        tree.n_distinct = 1 + (uint32_t)next (state) % 8;
    }
    return pxi_workload_close (&tree, next (state));
}

/* Evaluated one after the other, all requests take `all_ns`. Then the last one of the cycle waits for the first. */
static void expect_end (uint64_t seed, const pxi_tree *tree, const pxi_world_report *report,
                        uint64_t within_ns)
{
    pxi_serial serial;
    cr_assert (pxi_workload_serial (tree, 1 << 20, 0, &serial));
    cr_assert_leq (report->jobs_ns[0], serial.all_ns + within_ns, "seed %u: %.3f s", (unsigned)seed,
                   (double)report->jobs_ns[0] / (double)PXI_SECOND);
}

Test (requests, that_wait_for_themselves_fail_within_a_second)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t state = seed;
        const pxi_tree tree = cycle (seed, &state);
        play (seed, &tree, 1 + (uint32_t)next (&state) % PEERS_MAX, 1 + seed % 2, NULL, &report);
        expect_end (seed, &tree, &report, PXI_SECOND);
    }
    TEST_NO_LEAKS ();
}

/* The limits on the steps of a message, and on the needs that a peer tells of, must grow for this. */
Test (requests, that_wait_for_themselves_fail_in_a_cycle_of_thousands)
{
    pxi_world_report report;
    for (uint32_t n_peers = 1; n_peers <= 3; n_peers++) {
        pxi_tree chain = recurrence (n_peers);
        chain.kind = PXI_TREE_RANDOM;
        chain.depth_max = n_peers == 1 ? 6000 : 1200;
        chain.fan_min = chain.fan_max = chain.n_distinct = 1;
        chain.leaf.mean_ns = chain.inner.mean_ns = PXI_MS / 10;
        const pxi_tree tree = pxi_workload_close (&chain, 0);
        play (n_peers, &tree, n_peers, 2, NULL, &report);
    }
    TEST_NO_LEAKS ();
}

/* Lost messages are sent again six times within the detection time. */
Test (requests, that_wait_for_themselves_fail_though_messages_are_lost)
{
    pxi_world_report report;
    lost_ppm = 20000;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t state = seed;
        const pxi_tree tree = cycle (seed, &state);
        play (seed, &tree, 2 + (uint32_t)next (&state) % (PEERS_MAX - 1), 1 + seed % 2, NULL,
              &report);
        expect_end (seed, &tree, &report, 3 * PXI_SECOND);
    }
    TEST_NO_LEAKS ();
}

/* The results that a lost peer had are found to be lost first. */
Test (requests, that_wait_for_themselves_fail_though_a_peer_is_killed)
{
    pxi_world_report report;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t state = seed;
        const pxi_tree tree = cycle (seed, &state);
        uint32_t n_peers = 2 + (uint32_t)next (&state) % (PEERS_MAX - 1);
        const pxi_fault fault = {.kind = PXI_FAULT_CRASH,
                                 .at_ns = BEGIN_NS + next (&state) % (500 * PXI_MS),
                                 .peer = 1 + (uint32_t)next (&state) % (n_peers - 1)};
        play (seed, &tree, n_peers, 1 + seed % 2, &fault, &report);
        expect_end (seed, &tree, &report, 30 * PXI_SECOND);
    }
    TEST_NO_LEAKS ();
}
