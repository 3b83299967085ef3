/* A loop beside two helpers, for sizes, run times, rates and delays: it is never slower than alone, and gains most of
 * what can be gained. All links of a host share its rate. With PX_MATRIX=1 in the environment, each cell is printed. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "leak.h"
#include "sim/world.h"

enum { HELPERS = 2, RUNS = 2, KB = 1000, MB = 1000 * KB };
#define JOINED_NS (2 * PXI_SECOND)
#define LIMIT_NS (1000 * PXI_SECOND)

struct cell {
    uint32_t bytes;
    bool comes_back; /* the bytes are the result, not the input */
    uint64_t run_ns, mbit, delay_ns;
    uint32_t n;
};

/* Play the loop twice in a row, and return both times over the time alone. */
static void play (const struct cell *cell, double of_alone[RUNS])
{
    pxi_world_peer peers[1 + HELPERS];
    pxi_world_job jobs[RUNS];
    uint64_t alone_ns = cell->n * cell->run_ns;
    pxi_tree loop = pxi_workload_loop (cell->n, cell->run_ns);
    loop.size_min = loop.size_max = cell->comes_back ? 64 : cell->bytes;
    loop.result_size = cell->comes_back ? cell->bytes : 64;
    for (uint32_t i = 0; i <= HELPERS; i++)
        peers[i] = (pxi_world_peer){.slots = 1, .speed_permille = 1000};
    for (uint32_t i = 0; i < RUNS; i++)
        jobs[i] = (pxi_world_job){.at_ns = JOINED_NS + i * (alone_ns + alone_ns / 5), .tree = loop};
    pxi_world_config config = pxi_world_config_default ();
    config.n_peers = 1 + HELPERS;
    config.peers = peers;
    config.n_jobs = RUNS;
    config.jobs = jobs;
    config.calm_ns = LIMIT_NS;
    config.unchecked = cell->n > 500; /* the checks look at all attempts in each step */
    config.network = (pxi_network_config){.min_ns = cell->delay_ns + PXI_MS / 20,
                                          .bytes_per_s = cell->mbit * MB / 8,
                                          .host_bytes_per_s = cell->mbit * MB / 8,
                                          .parts = true};
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    bool fine = pxi_world_run_jobs (world, LIMIT_NS);
    pxi_world_report report;
    pxi_world_read (world, &report);
    cr_assert (fine, "%s", report.why);
    for (uint32_t i = 0; i < RUNS; i++)
        of_alone[i] = (double)report.jobs_ns[i] / (double)alone_ns;
    pxi_world_free (&world);
}

static double ideal_gain (const struct cell *cell)
{
    double by_link = (double)cell->mbit * MB / 8 / cell->bytes * (double)cell->run_ns / 1e9;
    return 1 + (by_link < HELPERS ? by_link : HELPERS);
}

static void try_cell (const struct cell *cell, double share_min)
{
    double of_alone[RUNS], ideal = ideal_gain (cell);
    char what[160];
    play (cell, of_alone);
    snprintf (what, sizeof what,
              "%u x %u bytes %s, %.0f ms, %llu Mbit/s, delay %.0f ms: %.3f and %.3f of alone, "
              "%.2f and %.2f of the ideal gain of %.2f",
              cell->n, cell->bytes, cell->comes_back ? "back" : "there", (double)cell->run_ns / 1e6,
              (unsigned long long)cell->mbit, (double)cell->delay_ns / 1e6, of_alone[0],
              of_alone[1], 1 / of_alone[0] / ideal, 1 / of_alone[1] / ideal, ideal);
    if (getenv ("PX_MATRIX"))
        printf ("# %s\n", what);
    /* A subtask whose result comes too slowly is repeated an eighth of its run time after the other has ended. */
    const double most = cell->n == 2 && cell->comes_back ? 1.07 : 1.05;
    cr_expect (of_alone[0] <= 1.1 && of_alone[1] <= most, "slower: %s", what);
    cr_expect (ideal < 1.5 ||
                   (1.1 / of_alone[0] >= share_min * ideal && 1 / of_alone[1] >= share_min * ideal),
               "too little: %s", what);
}

/* Loops take `alone_ns` at least, and have `n_min` subtasks at least. */
static void try_all (bool comes_back, uint64_t alone_ns, uint32_t n_min, double share_min)
{
    static const uint32_t sizes[] = {KB, 64 * KB, MB, 8 * MB, 64 * MB};
    static const uint64_t runs_ms[] = {1, 10, 100, 1000}, mbits[] = {10, 100, 1000, 10000};
    static const uint64_t delays_ms[] = {0, 5, 50};
    for (uint32_t i = 0; i < 5 * 4 * 4 * 3; i++) {
        uint64_t run_ns = runs_ms[i / 12 % 4] * PXI_MS;
        try_cell (&(struct cell){sizes[i / 48], comes_back, run_ns, mbits[i / 3 % 4],
                                 delays_ms[i % 3] * PXI_MS, pxi_max (alone_ns / run_ns, n_min)},
                  share_min);
    }
    TEST_NO_LEAKS ();
}

Test (matrix, inputs_gain_most_of_the_ideal)
{
    try_all (false, 4 * PXI_SECOND, 60, 0.85);
}

Test (matrix, results_gain_most_of_the_ideal)
{
    try_all (true, 4 * PXI_SECOND, 60, 0.85);
}

/* The ideal knows neither whole subtasks nor the first and the last transfer, so short loops are not compared with
 * it. */
Test (matrix, the_shortest_loops_are_not_slower_than_alone)
{
    try_all (false, 2 * PXI_SECOND, 2, 0);
    try_all (true, 2 * PXI_SECOND, 2, 0);
}
