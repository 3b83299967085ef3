/* Where subtasks run that name data, and how many of its bytes travel. What is asserted is virtual time and counts. */
#include <criterion/criterion.h>

#include "leak.h"
#include "sim/world.h"

enum {
    PEERS_MAX = 16,
    SLOTS = 2,
    EACH = 8 /* subtasks of a step, for each slot */,
    SIZE = 8 << 20
};
enum { PIPELINE = 1, EXCHANGE = 2 };
#define RUN_NS (200 * PXI_MS)

typedef struct found {
    double moved;    /* share of the bytes that subtasks have read */
    double slowdown; /* against slots that never wait */
} found;

static found play (uint32_t n_peers, uint32_t how, uint32_t n_steps, uint64_t bytes_per_s,
                   uint32_t speed_permille)
{
    pxi_world_peer peers[PEERS_MAX] = {0};
    uint32_t n = n_peers * SLOTS * EACH;
    for (uint32_t i = 0; i < n_peers; i++)
        peers[i] =
            (pxi_world_peer){.slots = SLOTS, .speed_permille = i == 1 ? speed_permille : 1000};
    pxi_world_job job = {.at_ns = 5 * PXI_SECOND, .tree = pxi_workload_loop (n, RUN_NS)};
    job.tree.kind = PXI_TREE_RANDOM;
    job.tree.rounds_max = n_steps;
    job.tree.data_ppm = 1000000;
    job.tree.n_named = how;
    job.tree.stayed_size = SIZE;
    pxi_world_config config = pxi_world_config_one_job (7, peers, n_peers, &job);
    config.network = (pxi_network_config){.min_ns = PXI_MS / 10, .bytes_per_s = bytes_per_s};
    config.calm_ns = 1000 * PXI_SECOND;
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    cr_assert (pxi_world_run_jobs (world, 1000 * PXI_SECOND));
    pxi_world_report report;
    pxi_world_read (world, &report);
    cr_assert_eq (report.stats.data_redone, 0);
    found result = {(double)report.stats.data_sent_bytes / ((double)SIZE * n * (n_steps - 1)),
                    (double)pxi_world_job_ns (world, 0) / (double)(n_steps * EACH * RUN_NS)};
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
    return result;
}

Test (data, of_a_pipeline_stays_where_it_was_made)
{
    for (uint32_t n_peers = 2; n_peers <= PEERS_MAX; n_peers *= 2) {
        found run = play (n_peers, PIPELINE, 3, 125000000, 1000);
        cr_expect_leq (run.moved, 0.05);
        cr_expect_leq (run.slowdown, 1.15);
    }
}

/* With equal shares, each peer has to get all parts but its own. */
Test (data, of_an_exchange_travels_once)
{
    for (uint32_t n_peers = 2; n_peers <= 8; n_peers *= 2)
        cr_expect_leq (play (n_peers, EXCHANGE, 2, 125000000, 1000).moved,
                       1.05 * (n_peers - 1) / n_peers);
}

/* A slow peer has made fewer results, so it has fewer to read. */
Test (data, does_not_wait_for_a_slow_peer)
{
    cr_expect_leq (play (4, PIPELINE, 3, 125000000, 250).slowdown, 1.3 * 4 / 3.25);
}

Test (data, does_not_cross_a_link_that_is_slower_than_waiting)
{
    cr_expect_leq (play (4, PIPELINE, 3, 1250000, 1000).slowdown, 1.15);
}

/* Iterate on four peers, one of which crashes at this time; 0 = none. Return how many results are computed again. */
static uint64_t iterate (pxi_rounds rounds, uint64_t crash_ns)
{
    enum { N_PEERS = 4, N_PARTS = N_PEERS * SLOTS, N_ROUNDS = 100, PART_SIZE = 1 << 20 };
    pxi_world_peer peers[N_PEERS];
    for (uint32_t i = 0; i < N_PEERS; i++)
        peers[i] = (pxi_world_peer){.slots = SLOTS, .speed_permille = 1000};
    pxi_world_job job = {.at_ns = 5 * PXI_SECOND, .tree = pxi_workload_loop (N_PARTS, RUN_NS / 4)};
    job.tree.kind = PXI_TREE_RANDOM;
    job.tree.rounds_max = N_ROUNDS;
    job.tree.data_ppm = 1000000;
    job.tree.n_named = PIPELINE;
    job.tree.stayed_size = PART_SIZE;
    job.tree.rounds = rounds;
    pxi_world_config config = pxi_world_config_one_job (7, peers, N_PEERS, &job);
    config.network = (pxi_network_config){.min_ns = PXI_MS / 10, .bytes_per_s = 125000000};
    config.calm_ns = 1000 * PXI_SECOND;
    pxi_world *world = pxi_world_new (&config);
    pxi_world_report report = {0};
    for (uint64_t ns = 0; !pxi_world_jobs_over (world); ns += 10 * PXI_MS) {
        cr_assert (ns < config.calm_ns && pxi_world_run_until (world, job.at_ns + ns));
        if (crash_ns && ns == crash_ns)
            pxi_world_fault (world, &(pxi_fault){.kind = PXI_FAULT_CRASH, .peer = 2});
        pxi_world_read (world, &report);
        if (rounds != PXI_ROUNDS_KEPT)
            cr_assert_leq (report.stats.data_bytes, UINT64_C (4) * N_PARTS * PART_SIZE);
    }
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
    return report.stats.data_redone;
}

/* A part takes 50 ms to compute and about 10 ms to copy, so every fourth round is a checkpoint. */
Test (data, of_an_iteration_is_freed_and_is_recomputed_from_a_checkpoint)
{
    for (pxi_rounds rounds = PXI_ROUNDS_RELEASED; rounds <= PXI_ROUNDS_CLOSED; rounds++) {
        cr_expect_eq (iterate (rounds, 0), 0);
        for (uint64_t ns = 30 * PXI_MS; ns < 5 * PXI_SECOND; ns += 370 * PXI_MS)
            cr_expect_leq (iterate (rounds, ns), 6 * SLOTS);
    }
    cr_expect_gt (iterate (PXI_ROUNDS_KEPT, 4 * PXI_SECOND), 50 * SLOTS);
}
