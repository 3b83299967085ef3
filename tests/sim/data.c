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
