/* Ranges on virtual peers with devices: how near to the ideal the real core and the real cutting come, and
 * that faults break nothing. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "leak.h"
#include "sim/swarm.h"

#ifdef TESTS_HAVE_LEAK_CHECK
enum { PART = 10 }; /* a sanitizer makes each world take twenty times as long */
#else
enum { PART = 1 };
#endif
enum { PEERS_MAX = 4, JOBS_MAX = 4, SEEDS = 80 / PART };

struct rig {
    pxi_world_config config;
    pxi_world_peer peers[PEERS_MAX];
    pxi_world_job job;
};

/* A range at the first of so many peers of 4 slots, without a fault. */
static void rig_init (struct rig *rig, uint64_t seed, uint32_t n_peers, uint64_t n_items,
                      uint64_t item_ns)
{
    *rig = (struct rig){.config = pxi_world_config_default ()};
    for (uint32_t i = 0; i < n_peers; i++)
        rig->peers[i] = (pxi_world_peer){.slots = 4, .speed_permille = 1000};
    rig->job = (pxi_world_job){.at_ns = 3 * PXI_SECOND,
                               .tree = {.kind = PXI_TREE_RANGE,
                                        .seed = seed,
                                        .n_items = n_items,
                                        .item_ns = item_ns,
                                        .size_min = 64,
                                        .size_max = 64}};
    rig->config.seed = seed;
    rig->config.n_peers = n_peers;
    rig->config.peers = rig->peers;
    rig->config.n_jobs = 1;
    rig->config.jobs = &rig->job;
}

static pxi_world_device device_of (uint64_t item_ps, uint32_t processor)
{
    return (pxi_world_device){.slots = 3,
                              .processor = processor,
                              .fixed_ns = 50000,
                              .compile_ns = 20 * PXI_MS,
                              .item_ps = item_ps,
                              .way_ps = item_ps / 10};
}

/* The time that each of its jobs took. */
static void play (const struct rig *rig, uint64_t *took_ns)
{
    pxi_world_report report;
    pxi_world *world = pxi_world_new (&rig->config);
    cr_assert_not_null (world);
    pxi_world_play (world, NULL, &report);
    cr_assert_eq (report.verdict, PXI_VERDICT_FINE, "%s", report.why);
    cr_assert_eq (report.n_jobs_done, rig->config.n_jobs);
    pxi_world_free (&world);
    memcpy (took_ns, report.jobs_ns, rig->config.n_jobs * sizeof *took_ns);
}

/* Until the last of its jobs has ended, from its own begin. */
static double play_s (const struct rig *rig)
{
    uint64_t took_ns[JOBS_MAX], most_ns = 0;
    play (rig, took_ns);
    for (uint32_t i = 0; i < rig->config.n_jobs; i++)
        most_ns = took_ns[i] > most_ns ? took_ns[i] : most_ns;
    return (double)most_ns / (double)PXI_SECOND;
}

enum { ITEM_NS = 4000 };

/* A device at peer `where` that is `ratio` times as fast as four slots, and a range that takes all together so
 * long. */
static void with_device (struct rig *rig, uint32_t where, double ratio, double ideal_s)
{
    double slots = where ? 8 : 4, items_s = (slots + 4 * ratio) / ITEM_NS * 1e9;
    rig_init (rig, 1 + (uint64_t)ratio, 1 + where, (uint64_t)(items_s * ideal_s), ITEM_NS);
    rig->peers[where].n_devices = 1;
    rig->peers[where].devices[0] = device_of ((uint64_t)(1000.0 * ITEM_NS / 4 / ratio), 1);
}

/* Nothing is known of anybody when it begins, and its kernel is compiled first. */
Test (devices, a_range_ends_within_5_percent_of_the_ideal)
{
    static const double ratios[] = {1, 2, 5, 10, 30, 100, 300, 1000};
    for (uint32_t i = 0; i < sizeof ratios / sizeof *ratios; i++) {
        for (uint32_t where = 0; where < 2; where++) {
            struct rig rig;
            with_device (&rig, where, ratios[i], 20);
            double took = play_s (&rig) / 20;
            cr_expect_leq (took, 1.05, "ratio %g, at w%u: %.3f of the ideal", ratios[i], where + 1,
                           took);
        }
    }
}

/* Two peers with a device each, one at half the speed of the other, beside which slots count little. */
Test (devices, of_different_speeds_share_a_range_by_them)
{
    struct rig rig;
    double item_s = 4e-9, rate = 1 / item_s + 0.5 / item_s + 8 / (ITEM_NS * 1e-9);
    rig_init (&rig, 3, 2, (uint64_t)(20 * rate), ITEM_NS);
    for (uint32_t i = 0; i < 2; i++) {
        rig.peers[i].n_devices = 1;
        rig.peers[i].devices[0] = device_of (4000 * (1 + i), 1);
    }
    double took = play_s (&rig) / 20;
    cr_assert_leq (took, 1.10, "%.3f of the ideal", took);
}

/* A device of any speed, at the same processor or another, here or there, and ranges from milliseconds to
 * seconds: with it no range takes longer than without, but for a moment until the first chunk of it, which has
 * a kernel compiled before it, is found late. */
Test (devices, no_range_takes_longer_with_one_than_without)
{
    static const double ratios[] = {0.001, 0.01, 0.1, 0.3, 1, 3, 30, 1000};
    static const uint64_t all_items[] = {10, 500, 20000, 1000000, 10000000};
    enum { RATIOS = 8, SIZES = 5 };
    for (uint32_t i = 0; i < RATIOS * SIZES * 4; i++) {
        struct rig rig;
        uint32_t where = i % 2, processor = i / 2 % 2;
        double ratio = ratios[i / 4 % RATIOS];
        rig_init (&rig, i, 2, all_items[i / 4 / RATIOS], ITEM_NS);
        double without_s = play_s (&rig);
        rig.peers[where].n_devices = 1;
        rig.peers[where].devices[0] =
            device_of ((uint64_t)(1000.0 * ITEM_NS / 4 / ratio), processor);
        double with_s = play_s (&rig);
        cr_expect_leq (with_s, 1.03 * without_s + 0.012,
                       "%llu items, ratio %g, at w%u, processor %u: %.6f s, %.6f without",
                       (unsigned long long)rig.job.tree.n_items, ratio, where + 1, processor,
                       with_s, without_s);
    }
}

static int compare (const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* A peer of two slots meets a task. On their processor is a device that is slow to be launched, and of which other
 * programs take something now and then. Half of the ranges after the first three take so long, as a multiple of what
 * they take on the better of both. */
static double settled (uint64_t seed, uint64_t slot_item_ns, uint64_t device_item_ps)
{
    enum { RANGES = 8, FIRST = 3, N = 131072 };
    struct rig rig;
    pxi_world_job jobs[RANGES];
    uint64_t took_ns[RANGES];
    rig_init (&rig, seed, 1, N, slot_item_ns);
    rig.peers[0].slots = 2;
    rig.peers[0].n_devices = 1;
    rig.peers[0].devices[0] = (pxi_world_device){.slots = 3,
                                                 .fixed_ns = 400000,
                                                 .compile_ns = 200 * PXI_MS,
                                                 .item_ps = device_item_ps,
                                                 .disturbed_ppm = 100000};
    rig.config.jobs = jobs;
    rig.config.n_jobs = RANGES;
    for (uint32_t i = 0; i < RANGES; i++) {
        jobs[i] = rig.job;
        jobs[i].at_ns += i * PXI_SECOND;
    }
    play (&rig, took_ns);
    qsort (took_ns + FIRST, RANGES - FIRST, sizeof *took_ns, compare);
    uint64_t device_ps = N * device_item_ps, slots_ps = N * slot_item_ns / 2 * 1000;
    double best_ns = (double)(device_ps < slots_ps ? device_ps : slots_ps) / 1000;
    return (double)took_ns[(FIRST + RANGES) / 2] / best_ns;
}

/* The device needs two thirds of the slots' time for a range that computes, and three times theirs for one that only
 * moves bytes. Peers give it the first and not the second, however long its first chunks took. */
Test (devices, one_on_the_processor_of_the_slots_gets_what_it_is_better_at)
{
    enum { PEERS = 300 / PART, SLOT_ITEM_NS = 3400, BETTER_PS = 1150000, WORSE_PS = 5000000 };
    uint32_t n_slow = 0, n_left = 0;
    for (uint64_t seed = 1; seed <= PEERS; seed++) {
        n_slow += settled (seed, SLOT_ITEM_NS, BETTER_PS) > 1.25;
        n_left += settled (seed, SLOT_ITEM_NS, WORSE_PS) > 1.05;
    }
    cr_assert (n_slow <= PEERS / 15 && !n_left,
               "of %d peers %u are slow with it, and %u because of it", PEERS, n_slow, n_left);
}

/* Two to four jobs, each at a peer of its own, that begin within a second; one peer has a device of some speed. What
 * each of them knows of its queue is what it is told. */
Test (devices, that_several_jobs_share_delay_none)
{
    static const double ratios[] = {0.3, 1, 3, 10, 100};
    enum { WORLDS = 300 / PART };
    for (uint32_t i = 0; i < WORLDS; i++) {
        struct rig rig;
        pxi_world_job jobs[JOBS_MAX];
        pxi_prng prng;
        pxi_prng_init (&prng, i + 1);
        rig_init (&rig, i, PEERS_MAX, 0, ITEM_NS);
        rig.config.jobs = jobs;
        rig.config.n_jobs = 2 + i % 3;
        for (uint32_t k = 0; k < rig.config.n_jobs; k++) {
            jobs[k] = rig.job;
            jobs[k].peer = k;
            jobs[k].at_ns += pxi_prng_below (&prng, PXI_SECOND);
            jobs[k].tree.n_items = UINT64_C (100000) << pxi_prng_below (&prng, 8);
        }
        double without_s = play_s (&rig), ratio = ratios[pxi_prng_below (&prng, 5)];
        uint32_t where = (uint32_t)pxi_prng_below (&prng, PEERS_MAX);
        rig.peers[where].n_devices = 1;
        rig.peers[where].devices[0] = device_of ((uint64_t)(1000.0 * ITEM_NS / 4 / ratio),
                                                 (uint32_t)pxi_prng_below (&prng, 2));
        double with_s = play_s (&rig);
        cr_expect_leq (with_s, 1.05 * without_s + 0.02,
                       "world %u, %u jobs, ratio %g, at w%u: %.3f s, %.3f without", i,
                       (uint32_t)rig.config.n_jobs, ratio, where + 1, with_s, without_s);
    }
}

/* ---- faults ----------------------------------------------------------------------------------- */

/* Events of a world, counted by the lines of its trace. */
struct seen {
    uint64_t here, there, undone, wrong, redone;
};

static void look (void *context, uint64_t now_ns, const char *who, const char *line)
{
    (void)now_ns;
    (void)who;
    struct seen *seen = context;
    seen->here += strstr (line, " -> device ") != NULL;
    seen->there += strncmp (line, "device ", 7) == 0 && strstr (line, " sent");
    seen->undone += strstr (line, " did not do ") != NULL;
    seen->wrong += strstr (line, " -> barred") != NULL;
    seen->redone += strstr (line, "-> redone here") != NULL;
}

/* Every index is done once (the answer says so, and the executors' books), what is held of a device is conserved,
 * and nothing is left. */
Test (devices, faults_break_nothing)
{
    struct seen seen = {0};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        pxi_swarm swarm;
        pxi_world_report report;
        pxi_swarm_draw (&swarm, PXI_SWARM_DEVICES_FROM + seed);
        swarm.config.damage_ppm = 0; /* here are no bytes to damage */
        swarm.config.sink = look;
        swarm.config.sink_context = &seen;
        pxi_world *world = pxi_world_new (&swarm.config);
        cr_assert_not_null (world);
        pxi_world_play (world, NULL, &report);
        cr_expect_eq (report.verdict, PXI_VERDICT_FINE, "seed %llu: %s", (unsigned long long)seed,
                      report.why);
        pxi_world_free (&world);
        pxi_swarm_fini (&swarm);
    }
    cr_assert (seen.here > 5 * SEEDS && seen.there > SEEDS && seen.undone > SEEDS / 10 &&
                   seen.wrong > SEEDS / 20 && seen.redone > 0,
               "%llu chunks on devices here, %llu there, %llu not done, %llu wrong, %llu redone",
               (unsigned long long)seen.here, (unsigned long long)seen.there,
               (unsigned long long)seen.undone, (unsigned long long)seen.wrong,
               (unsigned long long)seen.redone);
}

/* ---- launches that need a device -------------------------------------------------------------- */

struct launch_trace {
    uint32_t n_failed, n_sent, n_repeated, n_sent_again;
    uint64_t took_ns;
};

static void look_at_launch (void *context, uint64_t now_ns, const char *who, const char *line)
{
    struct launch_trace *seen = context;
    seen->n_failed += strstr (line, "its launch fails") != NULL;
    seen->n_sent += strncmp (line, "device ", 7) == 0 && strstr (line, " sent");
    seen->n_sent_again += strstr (line, " sent again") != NULL;
    seen->n_repeated += strstr (line, "redone here") != NULL;
}

/* A launch that takes one device 4 s, at the first of four peers. `where` has a bit for each peer with a device. */
static void launch_init (struct rig *rig, uint64_t seed, uint32_t where)
{
    rig_init (rig, seed, PEERS_MAX, 1000000, ITEM_NS);
    rig->job.tree.range_flags = PXI_RANGE_LAUNCH | PXI_RANGE_NEEDS_DEVICE;
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        rig->peers[i].n_devices = where >> i & 1;
        rig->peers[i].devices[0] = rig->peers[i].devices[1] = device_of (4000000, 1);
    }
}

static struct launch_trace launch (struct rig *rig)
{
    struct launch_trace seen = {0};
    rig->config.sink = look_at_launch;
    rig->config.sink_context = &seen;
    play (rig, &seen.took_ns);
    rig->config.sink_context = NULL;
    return seen;
}

static void crash (struct rig *rig, pxi_fault *fault, uint32_t peer)
{
    *fault =
        (pxi_fault){.kind = PXI_FAULT_CRASH, .at_ns = rig->job.at_ns + PXI_SECOND, .peer = peer};
    rig->config.faults = fault;
    rig->config.n_faults = 1;
    rig->config.calm_ns = 30 * PXI_SECOND;
}

Test (launches, share_the_devices_and_leave_the_slots_alone)
{
    for (uint32_t where = 1; where < 16; where++) {
        struct rig rig;
        launch_init (&rig, where, where);
        struct launch_trace seen = launch (&rig);
        double ideal_s = 4.0 / __builtin_popcount (where), took_s = (double)seen.took_ns * 1e-9;
        cr_expect (!seen.n_failed && !seen.n_sent_again && took_s >= ideal_s &&
                       took_s < 1.2 * ideal_s,
                   "devices %x: %.3f s", where, took_s);
    }
}

Test (launches, fail_soon_without_a_device)
{
    struct rig rig;
    launch_init (&rig, 1, 0);
    struct launch_trace seen = launch (&rig);
    cr_assert (seen.n_failed == 1 && seen.took_ns < rig.config.core.detect_ns + PXI_SECOND);
}

Test (launches, fail_only_when_the_last_device_is_lost)
{
    struct rig rig;
    pxi_fault fault;
    launch_init (&rig, 1, 2 | 4);
    crash (&rig, &fault, 1);
    cr_assert_eq (launch (&rig).n_failed, 0);
    launch_init (&rig, 1, 2);
    crash (&rig, &fault, 1);
    struct launch_trace seen = launch (&rig);
    cr_assert (seen.n_failed == 1 && seen.took_ns > PXI_RETURN_NS &&
                   seen.took_ns < PXI_SECOND + PXI_RETURN_NS + 3 * rig.config.core.detect_ns,
               "%u failed, after %.3f s", seen.n_failed, (double)seen.took_ns * 1e-9);
}

Test (launches, wait_for_the_only_device_while_its_host_is_away)
{
    for (uint64_t away_s = 5; away_s <= 25; away_s += 5) {
        struct rig rig;
        pxi_fault fault;
        launch_init (&rig, away_s, 2);
        crash (&rig, &fault, 1);
        fault.kind = PXI_FAULT_ISOLATE;
        fault.duration_ns = away_s * PXI_SECOND;
        const struct launch_trace seen = launch (&rig);
        cr_expect (!seen.n_failed && seen.took_ns > fault.duration_ns, "away for %d s",
                   (int)away_s);
    }
}

Test (launches, fail_after_a_few_tries_of_each_device_that_refuses)
{
    for (int bans = 0; bans < 2; bans++) {
        struct rig rig;
        launch_init (&rig, 1, 1 | 2 | 4);
        for (uint32_t i = 0; i < 3; i++) {
            rig.peers[i].devices[0].refuses = true;
            rig.peers[i].devices[0].bans = bans;
        }
        struct launch_trace seen = launch (&rig);
        cr_expect (seen.n_failed == 1 && seen.n_sent >= 2 && seen.n_sent <= (bans ? 2 : 10),
                   "%u chunks sent", seen.n_sent);
    }
}

Test (launches, find_the_second_device_of_a_peer_whose_first_refuses)
{
    for (uint32_t peer = 0; peer < 2; peer++) {
        struct rig rig;
        launch_init (&rig, 1, 0);
        rig.peers[peer].n_devices = 2;
        rig.peers[peer].devices[0].refuses = true;
        rig.peers[peer].devices[1].processor = 2;
        cr_expect_eq (launch (&rig).n_failed, 0);
    }
}

/* The chunk of a device that compiles is repeated when another device has nothing else to do. */
Test (launches, repeat_a_late_chunk_on_an_idle_device)
{
    struct rig rig;
    launch_init (&rig, 1, 1 | 2);
    rig.peers[1].devices[0].compile_ns = 60 * PXI_SECOND;
    struct launch_trace seen = launch (&rig);
    cr_assert (seen.n_repeated == 1 && seen.n_sent == 1 && seen.took_ns < 5 * PXI_SECOND);
    launch_init (&rig, 1, 2 | 4);
    rig.peers[1].devices[0].compile_ns = 6 * PXI_SECOND;
    seen = launch (&rig);
    cr_assert (!seen.n_repeated && seen.n_sent_again == 1 && !seen.n_failed &&
               seen.took_ns < 5 * PXI_SECOND);
}

/* The peer of the device still answers, so only the age of its chunks shows the fault. */
Test (launches, send_the_chunks_of_a_stopped_device_to_another)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct rig rig;
        launch_init (&rig, seed, 2 | 4);
        if (seed % 2)
            rig.peers[1].devices[0].hangs_ns = rig.job.at_ns + seed * 100 * PXI_MS;
        else
            rig.peers[1].devices[0].compile_ns = 60 * PXI_SECOND;
        struct launch_trace seen = launch (&rig);
        cr_expect (!seen.n_failed && seen.n_sent_again >= 1 && seen.n_sent_again <= 2 &&
                       seen.took_ns < 15 * PXI_SECOND,
                   "%u chunks sent again, %.3f s", seen.n_sent_again, (double)seen.took_ns * 1e-9);
    }
}

Test (launches, wait_for_a_stopped_device_if_there_is_no_other)
{
    struct rig rig;
    launch_init (&rig, 1, 2);
    rig.peers[1].devices[0].compile_ns = 20 * PXI_SECOND;
    struct launch_trace seen = launch (&rig);
    cr_assert (!seen.n_failed && !seen.n_sent_again && seen.took_ns > 20 * PXI_SECOND);
}
