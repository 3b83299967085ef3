/* Programs that nobody has yet: how soon virtual hosts help a newcomer, on links of real rates. */
#include <criterion/criterion.h>

#include "leak.h"
#include "sim/world.h"

enum { HOSTS_MAX = 32, MB = 1000000 };
#define GBIT (UINT64_C (1000000000) / 8) /* bytes per second */
#define START_NS (5 * PXI_SECOND)
#define TASK_NS PXI_SECOND

/* A cluster is up; a program starts as one more peer and submits a loop at once, with a task of one second for each
 * slot. Return how much longer than that second the job took: until the last host began. */
static uint64_t last_host_begins_ns (uint32_t n_hosts, uint32_t program_bytes, bool takes)
{
    pxi_world_peer peers[HOSTS_MAX + 1];
    for (uint32_t i = 0; i <= n_hosts; i++)
        peers[i] = (pxi_world_peer){
            .slots = 1, .speed_permille = 1000, .takes = takes, .absent = i == n_hosts};
    const pxi_fault start = {.kind = PXI_FAULT_START, .at_ns = START_NS, .peer = n_hosts};
    const pxi_world_job job = {.peer = n_hosts,
                               .at_ns = START_NS + PXI_MS,
                               .program = 1,
                               .program_bytes = program_bytes,
                               .tree = {.kind = PXI_TREE_RANDOM,
                                        .seed = 1,
                                        .depth_max = 1,
                                        .fan_min = n_hosts + 1,
                                        .fan_max = n_hosts + 1,
                                        .leaf = {PXI_LAW_CONSTANT, TASK_NS},
                                        .size_min = 64,
                                        .size_max = 64}};
    pxi_world_report report;
    pxi_world_config config = pxi_world_config_default ();
    config.n_peers = n_hosts + 1;
    config.peers = peers;
    config.n_jobs = config.n_faults = 1;
    config.join_first = true;
    config.jobs = &job;
    config.faults = &start;
    config.trial_ns = 30 * PXI_MS;
    config.network = (pxi_network_config){
        .min_ns = PXI_MS / 10, .parts = true, .bytes_per_s = GBIT, .host_bytes_per_s = GBIT};
    pxi_world *world = pxi_world_new (&config);
    cr_assert_not_null (world);
    bool fine = pxi_world_run_jobs (world, 1000 * PXI_SECOND);
    pxi_world_read (world, &report);
    cr_assert (fine, "%s", report.why);
    cr_assert_neq (report.jobs_ns[0], 0);
    pxi_world_free (&world);
    TEST_NO_LEAKS ();
    return report.jobs_ns[0] - TASK_NS;
}

/* 10 MB for each of three hosts need 0.24 s over 1 Gbit/s. */
Test (programs, of_10_mb_run_on_three_hosts_within_0_3_seconds)
{
    uint64_t ns = last_host_begins_ns (3, 10 * MB, true);
    cr_expect_leq (ns, 300 * PXI_MS, "%.3f s", (double)ns / 1e9);
}

Test (programs, of_usual_size_run_everywhere_soon)
{
    uint64_t ns = last_host_begins_ns (3, MB / 10, true);
    cr_expect_leq (ns, 50 * PXI_MS, "3 hosts: %.3f s", (double)ns / 1e9);
    ns = last_host_begins_ns (HOSTS_MAX, MB / 10, true);
    cr_expect_leq (ns, 80 * PXI_MS, "%d hosts: %.3f s", HOSTS_MAX, (double)ns / 1e9);
}

/* The same hosts, whose owners take none: the job runs alone. */
Test (programs, stay_where_they_are_if_nobody_takes_them)
{
    cr_expect_geq (last_host_begins_ns (3, MB, false), 3 * TASK_NS);
}
