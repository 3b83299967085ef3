/* survive: how probable it is that a job is lost when peers keep dying, in the simulator.
 *
 * The simulated peers run the core that peerd runs. Deaths fall on any peer that is up, at random and independently of
 * each other (a Poisson process), and a dead peer is back later with nothing of what it knew. */
#include "base/prng.h"
#include "bench.h"
#include "sim/world.h"

enum { PEERS = 16, JOBS_USUAL = 40, SECONDS_USUAL = 60, DEATHS_MAX = 4096, COPIES_SHOWN = 2 };
#define BEGIN_NS (5 * PXI_SECOND) /* the peers know each other by then */
#define DOWN_NS (10 * PXI_SECOND)
#define LEAF_NS (500 * PXI_MS)
enum { LIMIT_TIMES = 10 }; /* the job's own time: one that takes longer counts as lost */

/* from one death to the next, on average */
static const uint32_t pauses_s[] = {1, 2, 5, 10, 20, 60};
enum { N_PAUSES = sizeof pauses_s / sizeof *pauses_s };

/* Return their number. */
static uint32_t draw_deaths (pxi_prng *prng, double pause_s, uint64_t until_ns,
                             pxi_fault deaths[DEATHS_MAX])
{
    uint64_t at_ns = BEGIN_NS;
    for (uint32_t n = 0; n < DEATHS_MAX; n++) {
        at_ns += (uint64_t)pxi_prng_exponential (prng, pause_s * (double)PXI_SECOND);
        if (at_ns >= until_ns)
            return n;
        deaths[n] = (pxi_fault){.kind = PXI_FAULT_CRASH,
                                .at_ns = at_ns,
                                .duration_ns = DOWN_NS,
                                .peer = (uint32_t)pxi_prng_below (prng, PEERS)};
    }
    return DEATHS_MAX;
}

/* Return whether the job has its outcome. */
static bool survives (uint64_t seed, uint32_t copies, double pause_s, uint64_t work_s)
{
    static pxi_fault deaths[DEATHS_MAX];
    const uint32_t n_subtasks = (uint32_t)(work_s * PEERS * PXI_SECOND / LEAF_NS);
    const uint64_t until_ns = BEGIN_NS + LIMIT_TIMES * work_s * PXI_SECOND;
    pxi_world_peer peers[PEERS];
    pxi_prng prng;
    pxi_prng_init (&prng, seed);
    for (uint32_t i = 0; i < PEERS; i++)
        peers[i] = (pxi_world_peer){.slots = 1, .speed_permille = 1000};
    const pxi_world_job job = {.at_ns = BEGIN_NS,
                               .copies = copies,
                               .tree = {.depth_max = 1,
                                        .fan_min = n_subtasks,
                                        .fan_max = n_subtasks,
                                        .leaf = {PXI_LAW_CONSTANT, LEAF_NS},
                                        .seed = seed}};
    pxi_world_config config = pxi_world_config_default ();
    config.seed = seed;
    config.n_peers = PEERS;
    config.peers = peers;
    config.jobs = &job;
    config.n_jobs = 1;
    config.faults = deaths;
    config.n_faults = draw_deaths (&prng, pause_s, until_ns, deaths);
    config.join_first = true; /* one cluster */
    config.unchecked = true;
    pxi_world *world = pxi_world_new (&config);
    if (!world)
        out_of_memory ();
    pxi_world_report report;
    pxi_world_run_jobs (world, until_ns);
    pxi_world_read (world, &report);
    pxi_world_free (&world);
    return report.n_jobs_done == 1;
}

static int survive_main (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    const uint64_t work_s = settings->seconds ? settings->seconds : SECONDS_USUAL;
    const uint32_t n_jobs = settings->calls ? (uint32_t)settings->calls : JOBS_USUAL;
    const uint32_t n = (uint32_t)settings->repeats;
    static const char *const lines[COPIES_SHOWN + 1] = {"without copies", "1 copy", "2 copies"};
    table_t *table = report_table (bench, "survive",
                                   "Percentage of jobs that are lost when peers fail repeatedly",
                                   "seconds per failure", "%");
    table->log_x = true;
    for (uint32_t i = 0; i < N_PAUSES; i++) {
        for (uint32_t copies = 0; copies <= COPIES_SHOWN; copies++) {
            for (uint32_t repeat = 0; repeat < n; repeat++) {
                uint32_t n_lost = 0;
                progress (settings->quiet,
                          "survive: simulating a peer failure every %u s, with %u job replicas: "
                          "run %u of %u ",
                          pauses_s[i], copies, repeat + 1, n);
                for (uint32_t k = 0; k < n_jobs; k++)
                    n_lost +=
                        !survives (1 + (uint64_t)repeat * n_jobs + k, copies, pauses_s[i], work_s);
                report_value (table, lines[copies], pauses_s[i], 100.0 * n_lost / n_jobs, NULL);
            }
        }
    }
    return report_end (bench);
}

static const option_entry survive_entries[] = {
    {NUMBER ("calls", AT (calls), "N", 1, 1000000, "jobs per repetition (default 40)")},
    {NUMBER ("seconds", AT (seconds), "N", 1, 3600,
             "run time of the job without failures (default 60)")},
};

const command_t command_survive = {
    .name = "survive",
    .purpose = "jobs lost to repeated peer failures, with and without replicas (simulated)",
    .figures =
        "Results, for a loop on 16 simulated peers with one slot each. From time to time one peer\n"
        "fails, and returns 10 s later:\n"
        "  without copies, 1 copy, 2 copies   percentage of jobs that are lost with 0, 1 or 2\n"
        "                                     replicas: their peers failed, or they took ten\n"
        "                                     times as long\n"
        "No processes are started, and the results do not depend on this host.\n",
    OPTIONS (survive_entries),
    .company = COMPANY_NONE,
    .run = survive_main,
};
