/* Launches on simulated GPUs, which compute in waves: of equal and different sizes, and beside CPUs. */
#include <criterion/criterion.h>

#include "sim/swarm.h"

enum { PEERS_MAX = 9, LAUNCHES = 8, LEARNING = 2, UNITS = 16, WAVE = 16384 };
#define WAVE_NS (100 * PXI_MS)
#define APART_NS (20 * PXI_SECOND)

/* Equal launches at the first peer, one after the other. */
struct rig {
    pxi_world_config config;
    pxi_world_peer peers[PEERS_MAX];
    pxi_world_job jobs[LAUNCHES];
};

static void rig_init (struct rig *rig, uint64_t n_items)
{
    *rig = (struct rig){.config = pxi_world_config_default ()};
    for (uint32_t i = 0; i < PEERS_MAX; i++)
        rig->peers[i] = (pxi_world_peer){.slots = 4, .speed_permille = 1000};
    for (uint32_t i = 0; i < LAUNCHES; i++)
        rig->jobs[i] =
            (pxi_world_job){.at_ns = 3 * PXI_SECOND + i * APART_NS,
                            .tree = {.kind = PXI_TREE_RANGE,
                                     .seed = i + 1,
                                     .n_items = n_items,
                                     .item_ns = 100000,
                                     .granule = 256,
                                     .range_flags = PXI_RANGE_LAUNCH | PXI_RANGE_NEEDS_DEVICE,
                                     .size_min = 64,
                                     .size_max = 64}};
    rig->config.seed = n_items;
    rig->config.calm_ns = LAUNCHES * APART_NS;
    rig->config.n_peers = 1;
    rig->config.peers = rig->peers;
    rig->config.n_jobs = LAUNCHES;
    rig->config.jobs = rig->jobs;
}

/* Add a device that computes `wave` items in `wave_ns`. Without compute units it is a CPU. */
static pxi_world_device *add (struct rig *rig, uint32_t peer, uint32_t units, uint32_t wave,
                              uint64_t wave_ns)
{
    const uint32_t index = rig->peers[peer].n_devices++;
    rig->config.n_peers = peer < rig->config.n_peers ? rig->config.n_peers : peer + 1;
    rig->peers[peer].devices[index] = (pxi_world_device){.slots = 2,
                                                         .processor = units ? 1 + index : 0,
                                                         .fixed_ns = 100000,
                                                         .compile_ns = 20 * PXI_MS,
                                                         .item_ps = wave_ns * 1000 / wave,
                                                         .units = units,
                                                         .wave = units ? wave : 0};
    return &rig->peers[peer].devices[index];
}

/* Return the time of the slowest launch from `first` on, in waves. */
static double slowest (const struct rig *rig, uint32_t first)
{
    pxi_world_report report;
    pxi_world *world = pxi_world_new (&rig->config);
    cr_assert_not_null (world);
    pxi_world_play (world, NULL, &report);
    cr_assert_eq (report.verdict, PXI_VERDICT_FINE, "%s", report.why);
    cr_assert_eq (report.n_jobs_done, LAUNCHES);
    pxi_world_free (&world);
    uint64_t most_ns = 0;
    for (uint32_t i = first; i < LAUNCHES; i++)
        most_ns = report.jobs_ns[i] > most_ns ? report.jobs_ns[i] : most_ns;
    return (double)most_ns / (double)WAVE_NS;
}

Test (gpus, that_are_equal_reach_the_ideal_speedup_whatever_their_wave_is)
{
    static const uint32_t counts[] = {1, 2, 3, 8};
    static const struct {
        uint32_t units, wave;
    } kinds[] = {{16, 16384},    {80, 80 * 2048}, {28, 28 * 1536}, {36, 36 * 2560},
                 {24, 24 * 128}, {1, 16384},      {16, 11008}};
    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        for (uint32_t i = 0; i < 8; i++) {
            const uint32_t n = counts[i / 2], first_peer = i % 2;
            struct rig rig;
            rig_init (&rig, UINT64_C (12) * n * kinds[k].wave);
            for (uint32_t d = 0; d < n; d++)
                add (&rig, first_peer + d, kinds[k].units, kinds[k].wave, WAVE_NS);
            const double waves = slowest (&rig, LEARNING);
            cr_expect (waves >= 11.9 && waves <= 12 / 0.8,
                       "%u GPUs of %u from peer %u on: %.2f waves", n, kinds[k].wave, first_peer,
                       waves);
        }
    }
}

Test (gpus, share_a_launch_of_one_wave_for_each)
{
    struct rig rig;
    rig_init (&rig, UINT64_C (8) * WAVE);
    rig.jobs[0].tree.n_items *= 16;
    for (uint32_t d = 0; d < 8; d++)
        add (&rig, d / 2, UNITS, WAVE, WAVE_NS);
    const double waves = slowest (&rig, 1);
    cr_assert_leq (waves, 1.1, "%.2f waves", waves);
}

Test (gpus, share_a_launch_whose_smallest_chunk_has_several_waves)
{
    struct rig rig;
    rig_init (&rig, UINT64_C (96) * WAVE);
    for (uint32_t d = 0; d < 8; d++)
        add (&rig, d, UNITS, WAVE, WAVE_NS);
    for (uint32_t i = 0; i < LAUNCHES; i++)
        rig.jobs[i].tree.granule = 4 * WAVE;
    const double waves = slowest (&rig, LEARNING);
    cr_assert_leq (waves, 12 / 0.8, "%.2f waves", waves);
}

Test (gpus, of_different_sizes_and_a_cpu_share_by_their_speeds)
{
    struct rig rig;
    rig_init (&rig, UINT64_C (130) * WAVE);
    add (&rig, 0, 0, WAVE, 2 * WAVE_NS);
    add (&rig, 1, UNITS, WAVE, WAVE_NS);
    add (&rig, 2, 80, 10 * WAVE, 2 * WAVE_NS);
    const double waves = slowest (&rig, LEARNING);
    cr_assert_leq (waves, 20 * 1.15, "%.2f waves", waves);
}

Test (gpus, are_not_delayed_by_a_further_device)
{
    static const uint32_t slower[] = {1, 2, 3, 7, 12, 50, 150};
    static const uint32_t peers[][2] = {{0, 0}, {0, 1}, {1, 0}, {1, 1}, {1, 2}};
    for (uint32_t i = 0; i < 5 * 2; i++) {
        struct rig rig;
        const uint32_t *where = peers[i / 2], units = i % 2 * UNITS;
        for (size_t k = 0; k < sizeof slower / sizeof *slower; k++) {
            rig_init (&rig, UINT64_C (8) * WAVE);
            add (&rig, where[1], units, WAVE, slower[k] * WAVE_NS);
            add (&rig, where[0], UNITS, WAVE, WAVE_NS);
            const double waves = slowest (&rig, LEARNING);
            cr_expect_leq (waves, 8 * 1.1,
                           "at peer %u, beside %u units %u times slower at peer %u: %.2f waves",
                           where[0], units, slower[k], where[1], waves);
        }
    }
}

Test (gpus, work_again_after_one_slow_chunk)
{
    for (uint32_t i = 0; i < 8; i++) {
        struct rig rig;
        const uint32_t peer = i % 2, units = i / 2 % 2 * UNITS, launch = i / 4;
        rig_init (&rig, UINT64_C (40) * WAVE);
        add (&rig, 0, UNITS, WAVE, WAVE_NS / 20);
        add (&rig, peer, units, WAVE, WAVE_NS / 20)->stalls_ns =
            rig.jobs[launch].at_ns + 10 * PXI_MS;
        const double waves = 20 * slowest (&rig, 4);
        cr_expect_leq (waves, 20 / 0.8, "%u units at peer %u, launch %u: %.2f waves", units, peer,
                       launch, waves);
    }
}
