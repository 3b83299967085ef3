/* The ranges are chosen so that a world takes a fraction of a second: some thousand tasks, a few virtual
 * seconds of work per slot, and limits small enough to be met. */
#include "sim/swarm.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/number.h"
#include "base/print.h"
#include "sim/memory.h"

#define NODES_MAX 10000
#define TREES_MAX 4 /* jobs of most worlds */
#define MB UINT64_C (1000000)
#define CLOCK_PPM_MAX 500
#define WORK_MAX_NS (300 * PXI_SECOND) /* of one job: a larger tree is made smaller */
#define TASK_MAX_NS (4 * PXI_SECOND)   /* mean of a leaf */

/* Return a generator of its own for one part of a world, so that another part can change without this one. */
static pxi_prng drawn_from (uint64_t seed, uint64_t part)
{
    pxi_prng prng;
    pxi_prng_init (&prng, pxi_mix64 (seed ^ part));
    return prng;
}

static uint64_t between (pxi_prng *prng, uint64_t low, uint64_t high)
{
    return pxi_prng_between (prng, low, high);
}

static bool one_in (pxi_prng *prng, uint32_t n)
{
    return pxi_prng_below (prng, n) == 0;
}

/* 10^0 to 10^decades, evenly in the exponent, without a logarithm. */
static uint64_t magnitude (pxi_prng *prng, uint32_t decades)
{
    uint64_t value = between (prng, 1, 9);
    for (uint64_t n = between (prng, 0, decades); n > 0; n--)
        value *= 10;
    return value;
}

static void draw_peers (pxi_swarm *swarm, pxi_prng *prng)
{
    pxi_world_config *config = &swarm->config;
    config->n_peers = (uint32_t)(one_in (prng, 20) ? 1 : between (prng, 2, PXI_SWARM_PEERS_MAX));
    bool uneven = one_in (prng, 3), some_cannot = one_in (prng, 6), late = one_in (prng, 4);
    uint64_t slots = between (prng, 1, 8);
    for (uint32_t i = 0; i < config->n_peers; i++) {
        swarm->peers[i] = (pxi_world_peer){
            .slots = (uint32_t)(uneven ? between (prng, 1, 8) : slots),
            .speed_permille = (uint32_t)(uneven ? between (prng, 100, 2000) : 1000),
            .no_module = some_cannot && i > 0 && one_in (prng, 3),
            .absent = late && i > 0 && one_in (prng, 3),
        };
    }
    config->peers = swarm->peers;
}

static void draw_numbers (pxi_tree *tree, pxi_prng *prng)
{
    static const uint32_t numbers[] = {0, 1, 2, 3, 16, PXI_NUMBER_MAX};
    tree->n_numbers = (uint32_t)between (prng, 1, PXI_TREE_NUMBERS_MAX);
    for (uint32_t i = 0; i < tree->n_numbers; i++)
        tree->numbers[i] = numbers[pxi_prng_below (prng, sizeof numbers / sizeof *numbers)];
    if (one_in (prng, 2))
        tree->numbers[0] = PXI_NUMBER_MAX;
}

static void draw_tree (pxi_tree *tree, pxi_prng *prng)
{
    *tree = (pxi_tree){
        .kind = one_in (prng, 4) ? PXI_TREE_SPLIT : PXI_TREE_RANDOM,
        .seed = pxi_prng_next (prng),
        .depth_max = (uint32_t)between (prng, 1, 9),
        .fan_min = (uint32_t)between (prng, 1, 2),
        .fan_max = (uint32_t)between (prng, 2, 8),
        .leaf_ppm = (uint32_t)between (prng, 0, 300000),
        .rounds_max = (uint32_t)between (prng, 1, 3),
        .leaf = {(pxi_law_kind)pxi_prng_below (prng, 4), PXI_MS / 10 * magnitude (prng, 2)},
        .inner = {(pxi_law_kind)pxi_prng_below (prng, 4), PXI_MS / 100 * magnitude (prng, 2)},
        .size_min = 16,
        .size_max = one_in (prng, 4) ? 100000 : 256,
    };
    if (one_in (prng, 3))
        tree->inner.mean_ns = 0;
    if (one_in (prng, 4))
        tree->first_ppm = (uint32_t)between (prng, 10000, 300000);
    if (one_in (prng, 4))
        tree->fail_ppm = (uint32_t)between (prng, 10000, 300000);
    if (one_in (prng, 10)) { /* one flat loop */
        tree->depth_max = 1;
        tree->fan_min = tree->fan_max = (uint32_t)between (prng, 10, 2000);
        tree->rounds_max = 1;
    } else if (one_in (prng, 10)) { /* a chain */
        tree->depth_max = (uint32_t)between (prng, 10, 300);
        tree->fan_min = tree->fan_max = 1;
        tree->leaf_ppm = 0;
        tree->rounds_max = 1;
    }
    tree->work_ns = PXI_SECOND / 10 * between (prng, 1, 1000);
    tree->leaf_ns = tree->work_ns / between (prng, 10, 2000);
    draw_numbers (tree, prng);
}

/* Smaller until it fits: depth first, then the loop, then times. */
static void make_fit (pxi_tree *tree, pxi_serial *serial)
{
    while (!pxi_workload_serial (tree, NODES_MAX, 0, serial)) {
        if (tree->kind == PXI_TREE_SPLIT)
            tree->leaf_ns *= 2;
        else if (tree->depth_max > 1)
            tree->depth_max--;
        else
            tree->fan_max = tree->fan_min = tree->fan_max / 2 + 1;
    }
    while (serial->all_ns > WORK_MAX_NS && tree->kind == PXI_TREE_RANDOM) {
        tree->leaf.mean_ns = tree->leaf.mean_ns / 2 + 1;
        tree->inner.mean_ns /= 2;
        pxi_workload_serial (tree, NODES_MAX, 0, serial);
    }
}

/* Long enough to be under way when something happens. */
static void make_last (pxi_tree *tree, uint64_t work_ns, pxi_serial *serial)
{
    while (serial->work_ns < work_ns && tree->leaf.mean_ns < TASK_MAX_NS &&
           tree->kind == PXI_TREE_RANDOM) {
        tree->leaf.mean_ns *= 2;
        tree->inner.mean_ns *= 2;
        pxi_workload_serial (tree, NODES_MAX, 0, serial);
    }
}

static void draw_jobs (pxi_swarm *swarm, pxi_prng *prng, pxi_prng *more, bool crashing)
{
    pxi_world_config *config = &swarm->config;
    uint64_t n_slots = 0;
    for (uint32_t i = 0; i < config->n_peers; i++)
        n_slots += config->peers[i].slots;
    config->n_jobs = (uint32_t)(one_in (prng, 2) ? 1 : between (prng, 1, TREES_MAX));
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        pxi_serial serial;
        uint32_t peer = (uint32_t)pxi_prng_below (prng, config->n_peers);
        bool fit = !swarm->peers[peer].no_module && !swarm->peers[peer].absent;
        *job = (pxi_world_job){.peer = fit ? peer : 0, .at_ns = PXI_MS * between (prng, 0, 3000)};
        draw_tree (&job->tree, prng);
        make_fit (&job->tree, &serial);
        if (!one_in (prng, 4))
            make_last (&job->tree, n_slots * PXI_MS * between (prng, 100, 3000), &serial);
        /* NOLINTNEXTLINE(clang-analyzer-core.DivideZero): a drawn scenario has peers */
        swarm->work_ns += serial.work_ns / n_slots;
        if (crashing) {
            job->crash_times = (uint32_t)between (prng, 1, 2);
            if (one_in (more, 3))
                job->crash_times = UINT32_MAX;
            job->crash_pick = pxi_prng_below (prng, serial.n_nodes);
        }
    }
    config->jobs = swarm->jobs;
}

/* In some worlds a task of each job crashes whatever happens. */
static void draw_crashers (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6372617368));
    bool crashing = one_in (&prng, 10);
    for (uint32_t i = 0; crashing && i < swarm->config.n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        pxi_serial serial;
        pxi_workload_serial (&job->tree, NODES_MAX, 0, &serial);
        job->crash_times = UINT32_MAX;
        job->crash_pick = pxi_prng_below (&prng, serial.n_nodes);
    }
}

/* Few and equal in all jobs, so that one peer has the same from several masters. */
static void draw_shared (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x736861726564));
    if (!one_in (&prng, 3))
        return;
    uint32_t kinds = (uint32_t)between (&prng, 1, 4);
    uint32_t size_max = one_in (&prng, 4) ? 100000 : 2000;
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        pxi_tree *tree = &swarm->jobs[i].tree;
        tree->shared_ppm = (uint32_t)(one_in (&prng, 2) ? 1000000 : between (&prng, 1, 1000000));
        tree->shared_kinds = kinds;
        tree->shared_size_max = size_max;
    }
}

static void draw_network (pxi_network_config *network, pxi_prng *prng, bool faults)
{
    network->min_ns = 1000 * magnitude (prng, 4);
    network->extra.kind = (pxi_law_kind)pxi_prng_below (prng, 3);
    network->extra.mean_ns = one_in (prng, 3) ? 0 : 1000 * magnitude (prng, 4);
    if (!faults)
        return;
    if (one_in (prng, 2))
        network->loss_ppm = (uint32_t)between (prng, 1, 300000);
    if (one_in (prng, 2))
        network->duplicate_ppm = (uint32_t)between (prng, 1, 500000);
    if (one_in (prng, 2))
        network->reorder_ppm = (uint32_t)between (prng, 1, 1000000);
    if (one_in (prng, 3)) {
        network->spike_ppm = (uint32_t)between (prng, 1, 100000);
        network->spike_ns = PXI_MS * magnitude (prng, 3);
    }
}

static void draw_core (pxi_core_config *core, pxi_prng *prng)
{
    core->isolated = true;
    if (one_in (prng, 3))
        core->detect_ns = PXI_MS * between (prng, 300, 5000);
    if (one_in (prng, 4))
        core->quantum_ns = PXI_MS * between (prng, 1, 500);
    if (one_in (prng, 4))
        core->gossip_ns = PXI_MS * between (prng, 100, 3000);
    if (one_in (prng, 6))
        core->view_max = (uint32_t)between (prng, 1, 8);
    if (one_in (prng, 6))
        core->attempts_max = (uint32_t)between (prng, 4, 64);
    if (one_in (prng, 4))
        core->redo_percent = (uint32_t)between (prng, 0, 50);
    core->speculation = !one_in (prng, 4);
    core->inlining = !one_in (prng, 5);
    core->reservations = !one_in (prng, 5);
    core->volunteers = !one_in (prng, 5);
    /* Without either nothing slows who is refused: a trip of a microsecond, a question each. */
    core->backoff = !one_in (prng, 10) || !core->reservations;
}

static void count_of (pxi_fault_rates *rates, pxi_prng *prng, pxi_fault_kind kind,
                      uint32_t chance_in, uint32_t max)
{
    if (one_in (prng, chance_in))
        rates->n[kind] = (uint32_t)between (prng, 1, max);
}

/* Peer 0 is whom the others join. */
static bool is_root (const pxi_swarm *swarm, uint32_t peer)
{
    bool root = peer == 0;
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++)
        root = root || swarm->jobs[i].peer == peer;
    return root;
}

static void draw_faults (pxi_swarm *swarm, pxi_prng *prng, pxi_prng *more)
{
    pxi_world_config *config = &swarm->config;
    uint8_t spared[PXI_SWARM_PEERS_MAX] = {0};
    bool roots_too = one_in (prng, 4);
    for (uint32_t i = 0; i < config->n_jobs && !roots_too; i++)
        spared[config->jobs[i].peer] = 1;
    spared[0] = 1; /* somebody to join */
    pxi_fault_rates rates = {
        .until_ns = config->calm_ns,
        .pause_max_ns = one_in (prng, 4) ? 60 * PXI_SECOND : 8 * PXI_SECOND,
        .down_min_ns = 10 * PXI_MS,
        .down_max_ns = 10 * PXI_SECOND,
    };
    count_of (&rates, prng, PXI_FAULT_CRASH, 2, 6);
    count_of (&rates, prng, PXI_FAULT_PAUSE, 2, 6);
    count_of (&rates, prng, PXI_FAULT_PARTITION, 3, 4);
    count_of (&rates, prng, PXI_FAULT_ISOLATE, 3, 4);
    count_of (&rates, prng, PXI_FAULT_SLOW, 3, 4);
    count_of (&rates, prng, PXI_FAULT_DIE, 4, 4);
    count_of (&rates, prng, PXI_FAULT_DRAIN, 4, 3);
    count_of (&rates, prng, PXI_FAULT_HOST_BUSY, 5, 4);
    count_of (&rates, prng, PXI_FAULT_CANCEL, 6, 2);
    count_of (&rates, prng, PXI_FAULT_SPIKE, 4, 3);
    count_of (&rates, prng, PXI_FAULT_START, 1, 12);
    count_of (&rates, more, PXI_FAULT_SLOW_LINK, 4, 4);
    count_of (&rates, more, PXI_FAULT_MASS_JOIN, 3, 1);
    if (one_in (more, 8)) { /* churn */
        rates.n[PXI_FAULT_CRASH] = (uint32_t)between (more, 10, 40);
        rates.down_min_ns = PXI_MS;
        rates.down_max_ns = one_in (more, 2) ? PXI_SECOND : 50 * PXI_MS;
    }
    count_of (&rates, more, PXI_FAULT_UNABLE, 4, 3);
    swarm->faults = pxi_faults_draw (&rates, config->n_peers, config->n_jobs, spared,
                                     pxi_prng_next (prng), &config->n_faults);
    config->faults = swarm->faults;
}

static uint64_t largest_input (const pxi_swarm *swarm)
{
    uint64_t largest_bytes = 1;
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        const pxi_tree *tree = &swarm->jobs[i].tree;
        largest_bytes = pxi_max (largest_bytes, pxi_max (tree->size_max, tree->shared_size_max));
    }
    return largest_bytes;
}

static void draw_links (pxi_swarm *swarm, pxi_prng *more)
{
    pxi_network_config *network = &swarm->config.network;
    if (one_in (more, 4)) {
        /* One dispatch has to pass within the time of detection: handshakes wait behind it. */
        network->bytes_per_s = largest_input (swarm) * between (more, 300, 30000);
        network->queue_bytes = one_in (more, 3) ? 0 : 1000 * magnitude (more, 3);
    }
    if (one_in (more, 4))
        swarm->config.damage_ppm = (uint32_t)(10 * magnitude (more, 3));
    if (one_in (more, 4))
        swarm->config.held_max = (uint32_t)magnitude (more, 2);
}

/* Peers that are not what they should be: clocks, liars, and who will be gone for good. */
static void draw_odd_peers (pxi_swarm *swarm, pxi_prng *more)
{
    bool skewed = one_in (more, 3), lying = one_in (more, 8), left = one_in (more, 4);
    bool mass = one_in (more, 12);
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        if (skewed)
            peer->clock_ppm = (int32_t)between (more, 0, 2 * CLOCK_PPM_MAX) - CLOCK_PPM_MAX;
        if (lying && i > 0 && one_in (more, 3))
            peer->liar = (pxi_liar)between (more, 1, PXI_LIARS - 1);
        if (left && !is_root (swarm, i) && one_in (more, 3))
            peer->left_behind = true;
        if (mass && !is_root (swarm, i))
            peer->absent = true;
    }
}

static void draw_device (pxi_world_device *device, pxi_prng *prng)
{
    uint64_t item_ps = between (prng, 1000, 1000000);
    *device = (pxi_world_device){
        .slots = (uint32_t)between (prng, 1, 3),
        .processor = (uint32_t)pxi_prng_below (prng, 2),
        .fixed_ns = between (prng, 1000, 1000000),
        .compile_ns = one_in (prng, 2) ? 0 : PXI_MS * between (prng, 1, 1000),
        .item_ps = item_ps,
        .way_ps = item_ps * between (prng, 0, 300) / 100,
        .wrong = one_in (prng, 6),
        .bans = one_in (prng, 2),
    };
    if (one_in (prng, 4))
        device->fails_ppm = (uint32_t)between (prng, 10000, 1000000);
}

static void draw_launches (pxi_swarm *swarm, pxi_prng *prng)
{
    bool is_scarce = one_in (prng, 2);
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        peer->n_devices = is_scarce && !one_in (prng, 4) ? 0 : peer->n_devices;
        for (uint32_t d = 0; d < peer->n_devices; d++) {
            peer->devices[d].wrong = false;
            peer->devices[d].refuses = one_in (prng, 4);
        }
    }
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++)
        swarm->jobs[i].tree.range_flags =
            PXI_RANGE_LAUNCH | (one_in (prng, 4) ? 0 : PXI_RANGE_NEEDS_DEVICE);
}

/* Make most devices that have a processor of their own GPUs, of different sizes. */
static void draw_waves (pxi_swarm *swarm, pxi_prng *prng)
{
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        for (uint32_t d = 0; d < swarm->peers[i].n_devices; d++) {
            pxi_world_device *device = &swarm->peers[i].devices[d];
            device->units =
                device->processor && !one_in (prng, 4) ? (uint32_t)between (prng, 1, 80) : 0;
            device->wave = device->units * (uint32_t)between (prng, 32, 2560);
        }
    }
}

/* The faults and the limits of a world, on ranges and devices. */
static void draw_ranges (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x72616e6765));
    uint64_t n_slots = 0;
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        n_slots += peer->slots;
        peer->liar = PXI_LIAR_NONE;
        peer->n_devices = (uint32_t)between (&prng, 0, PXI_WORLD_DEVICES_MAX);
        for (uint32_t d = 0; d < peer->n_devices; d++)
            draw_device (&peer->devices[d], &prng);
    }
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        pxi_tree *tree = &swarm->jobs[i].tree;
        tree->kind = PXI_TREE_RANGE;
        tree->fail_ppm = tree->first_ppm = tree->shared_ppm = 0;
        tree->item_ns = between (&prng, 1000, 100000);
        tree->n_items = between (&prng, 1, n_slots * 2 * PXI_SECOND / tree->item_ns);
    }
    if (seed >= PXI_SWARM_LAUNCHES_FROM) {
        draw_launches (swarm, &prng);
        draw_waves (swarm, &prng);
    }
}

/* ---- large payloads --------------------------------------------------------------------------- */

enum { LARGE_MAX = 64 << 20, LARGE_MIN = 100000 };

static void draw_large_tree (pxi_tree *tree, pxi_prng *prng, uint32_t size_max)
{
    bool flat = !one_in (prng, 3);
    uint32_t in = one_in (prng, 2) ? size_max : 64, out = one_in (prng, 2) ? 0 : size_max;
    *tree = (pxi_tree){
        .kind = PXI_TREE_RANDOM,
        .seed = pxi_prng_next (prng),
        .depth_max = flat ? 1 : 2,
        .fan_min = 2,
        .fan_max = (uint32_t)(flat ? between (prng, 2, 40) : between (prng, 2, 5)),
        .rounds_max = 1,
        .leaf = {(pxi_law_kind)pxi_prng_below (prng, 3), PXI_MS * between (prng, 10, 3000)},
        .size_min = one_in (prng, 2) ? in : 16,
        .size_max = in,
        .result_size = out,
    };
    tree->fan_min = flat ? tree->fan_max : tree->fan_min;
    if (one_in (prng, 6))
        tree->first_ppm = 1000000;
    if (one_in (prng, 3)) {
        tree->shared_ppm = 1000000;
        tree->shared_kinds = (uint32_t)between (prng, 1, 2);
        tree->shared_size_max = size_max;
    }
}

static void draw_no_faults (pxi_swarm *swarm)
{
    pxi_world_config *config = &swarm->config;
    config->n_faults = config->damage_ppm = config->held_max = 0;
    config->calm_ns = 0;
    config->network.loss_ppm = config->network.duplicate_ppm = 0;
    config->network.reorder_ppm = config->network.spike_ppm = 0;
    /* No small message is so late that it counts as lost. */
    config->network.min_ns %= 10 * PXI_MS;
    config->network.extra.mean_ns %= PXI_MS;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        swarm->peers[i].liar = PXI_LIAR_NONE;
        swarm->peers[i].left_behind = swarm->peers[i].absent = swarm->peers[i].is_untrusted = false;
    }
}

/* The faults and the limits of a world, with links on which a payload takes from a tenth of the detection time to four
 * times as long. */
static void draw_large (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6c61726765));
    pxi_world_config *config = &swarm->config;
    pxi_network_config *network = &config->network;
    if (one_in (&prng, 2) || !config->calm_ns)
        draw_no_faults (swarm);
    bool has_untrusted = one_in (&prng, 4);
    for (uint32_t i = 0; has_untrusted && i < config->n_peers; i++)
        swarm->peers[i].is_untrusted = one_in (&prng, 2);
    uint64_t most = one_in (&prng, 2) ? 8 : 40;
    uint64_t takes_ns = config->core.detect_ns * between (&prng, 1, most) / 10;
    network->parts = true;
    network->queue_bytes = 0;
    network->bytes_per_s = MB * between (&prng, 1, 125);
    uint64_t size_bytes = network->bytes_per_s / 1000 * (takes_ns / PXI_MS);
    size_bytes = pxi_max (LARGE_MIN, pxi_min (size_bytes, LARGE_MAX));
    if (!one_in (&prng, 4))
        network->host_bytes_per_s = network->bytes_per_s * between (&prng, 1, 2);
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        swarm->jobs[i].crash_times = 0;
        draw_large_tree (&swarm->jobs[i].tree, &prng, (uint32_t)size_bytes);
    }
}

static void draw (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x737761726d));
    pxi_prng more = drawn_from (seed, UINT64_C (0x6d6f7265)); /* for what was thought of later */
    *swarm = (pxi_swarm){.config = pxi_world_config_default ()};
    swarm->config.seed = seed;
    swarm->config.join_first = true;
    bool faults = !one_in (&prng, 8), crashing = one_in (&prng, 6);
    draw_peers (swarm, &prng);
    draw_jobs (swarm, &prng, &more, crashing);
    draw_crashers (swarm, seed);
    draw_shared (swarm, seed);
    draw_network (&swarm->config.network, &prng, faults);
    draw_core (&swarm->config.core, &prng);
    swarm->config.calm_ns = PXI_SECOND + swarm->work_ns * between (&prng, 5, 30) / 10;
    if (one_in (&prng, 3))
        swarm->config.notice_ns = 1000 * magnitude (&prng, 4);
    if (!faults) {
        swarm->config.calm_ns = 0; /* the bound counts from the start */
        return;
    }
    draw_links (swarm, &more);
    draw_odd_peers (swarm, &more);
    draw_faults (swarm, &prng, &more);
}

/* Not the first, which all others join. */
static void draw_hidden (pxi_swarm *swarm, uint64_t seed)
{
    uint32_t n_peers = swarm->config.n_peers;
    if (n_peers > 1)
        swarm->peers[1 + pxi_mix64 (seed) % (n_peers - 1)].hidden = true;
}

/* Return a size whose way takes up to an eighth of the detection time, behind which the handshakes wait; or with links
 * that take parts, four times that time for all peers. */
static uint64_t program_size (const pxi_world_config *config, pxi_prng *prng)
{
    PXI_ASSERT (config->n_peers > 0);
    uint64_t size_bytes = 100 * magnitude (prng, 5);
    uint64_t most_ns = config->network.parts ? 4 * config->core.detect_ns / config->n_peers
                                             : config->core.detect_ns / 8;
    uint64_t most_bytes = config->network.bytes_per_s / 1000 * (most_ns / PXI_MS);
    return config->network.bytes_per_s && size_bytes > most_bytes ? most_bytes : size_bytes;
}

static uint64_t largest_program (const pxi_swarm *swarm)
{
    uint64_t largest = 0;
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++)
        largest = pxi_max (largest, swarm->jobs[i].program_bytes);
    return largest;
}

enum { LARGE_PART = 100000 }; /* as a real part, it does not go in one piece */

/* The faults and limits of a world, sometimes with large payloads. Some peers take programs, and some of these cannot
 * run them. */
static void draw_programs (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x70726f6772616d));
    pxi_world_config *config = &swarm->config;
    if (one_in (&prng, 4))
        draw_large (swarm, seed);
    bool none_takes = one_in (&prng, 20), all_take = one_in (&prng, 3),
         has_untrusted = one_in (&prng, 6);
    for (uint32_t i = 0; i < config->n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        peer->no_module = false;
        peer->takes = !none_takes && (all_take || !one_in (&prng, 3));
        peer->unfit = one_in (&prng, 6);
        peer->is_untrusted = peer->is_untrusted || (has_untrusted && one_in (&prng, 3));
    }
    bool same = one_in (&prng, 3);
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        swarm->jobs[i].program = same ? 1 : i + 1;
        swarm->jobs[i].program_bytes = (uint32_t)program_size (config, &prng);
    }
    config->trial_ns = one_in (&prng, 2) ? 0 : 1000 * magnitude (&prng, 5);
    uint64_t least = config->network.parts ? LARGE_PART : 1;
    uint64_t part_bytes = largest_program (swarm) / between (&prng, 1, 12);
    if (one_in (&prng, 2)) /* so that small programs, too, have several parts */
        config->core.part_bytes = pxi_max (part_bytes, least);
}

/* Return whether the peer has what jobs need, and is surely there to work for them when all is calm. */
static bool is_dependable (const pxi_swarm *swarm, uint32_t index)
{
    const pxi_world_peer *peer = &swarm->peers[index];
    for (uint32_t i = 0; i < swarm->config.n_faults; i++) {
        const pxi_fault *fault = &swarm->faults[i];
        if (fault->peer == index &&
            (fault->kind == PXI_FAULT_CRASH || fault->kind == PXI_FAULT_DRAIN))
            return false; /* it may never come back */
    }
    return peer->facts && !peer->is_untrusted && !peer->no_module && !peer->absent &&
           !peer->left_behind && peer->liar == PXI_LIAR_NONE && !peer->guest && !peer->other_user;
}

enum { WAYS_IN_TIME = 10 };

/* True if a peer may count as silent while its answer is on the way: work that cannot stay may then never be done. */
static bool is_slow (const pxi_world_config *config)
{
    const pxi_network_config *network = &config->network;
    return WAYS_IN_TIME * (network->min_ns + network->extra.mean_ns) > config->core.detect_ns;
}

/* The faults and limits of a world. Some peers have what jobs need. If none of them is sure to be found, to be heard in
 * time and to stay, the peer of the job has it, too. */
static void draw_needs (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6e65656473));
    pxi_world_config *config = &swarm->config;
    uint32_t n_dependable = 0;
    bool has_untrusted = one_in (&prng, 4), rare = one_in (&prng, 2);
    for (uint32_t i = 0; i < config->n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        peer->is_untrusted = has_untrusted && one_in (&prng, 3);
        peer->facts = one_in (&prng, 3) == rare ? "gpu=1\n" : NULL;
        n_dependable += is_dependable (swarm, i);
    }
    bool is_found =
        n_dependable && config->core.view_max + 1 >= config->n_peers && !is_slow (config);
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        job->need = one_in (&prng, 4) ? NULL : "gpu=1";
        if (!is_found)
            swarm->peers[job->peer].facts = "gpu=1\n";
        if (!swarm->peers[job->peer].facts)
            job->crash_times = 0; /* else nobody else may be there to try it again */
    }
}

static void draw_graph (pxi_tree *tree, pxi_prng *prng)
{
    tree->n_distinct = (uint32_t)(one_in (prng, 3) ? between (prng, 1, 3) : between (prng, 4, 100));
    if (!one_in (prng, 4)) {
        tree->kind = PXI_TREE_RANDOM;
        return;
    }
    tree->kind = PXI_TREE_RECURRENCE;
    tree->depth_max = (uint32_t)between (prng, 2, 6);
    tree->fan_max = (uint32_t)between (prng, 1, 20);
    tree->first_ppm = 0;
}

/* Nothing goes wrong, and all peers know each other: then each request is evaluated once (sim/requests.c). */
static void draw_exact (pxi_swarm *swarm)
{
    pxi_world_config *config = &swarm->config;
    draw_no_faults (swarm);
    config->core.speculation = false;
    config->core.view_max = PXI_VIEW_MAX;
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        job->at_ns += 5 * config->core.gossip_ns;
        pxi_serial serial;
        job->crash_times = job->tree.fail_ppm = job->tree.first_ppm = 0;
        make_fit (&job->tree, &serial);
    }
}

enum { CYCLE_MAX = 8 }; /* requests: a message has to go from one home to the next */

/* Jobs whose requests wait for each other, which end all the same. Peers that share no results would go on for ever.
 * tests/sim/requests.c has such jobs with faults. */
static void draw_cycles (pxi_swarm *swarm, pxi_prng *prng)
{
    draw_no_faults (swarm);
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        job->crash_times = job->tree.fail_ppm = job->tree.first_ppm = job->tree.shared_ppm = 0;
        job->tree.depth_max = job->tree.depth_max < CYCLE_MAX ? job->tree.depth_max : CYCLE_MAX;
        pxi_serial serial;
        make_fit (&job->tree, &serial);
        job->tree = pxi_workload_close (&job->tree, pxi_prng_next (prng));
    }
}

/* The faults and limits of a world. Some jobs are the same, so they share results, too. */
static void draw_requests (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x72657175657374));
    pxi_world_config *config = &swarm->config;
    bool same = one_in (&prng, 2), has_untrusted = one_in (&prng, 6);
    for (uint32_t i = 0; i < config->n_peers; i++)
        swarm->peers[i].is_untrusted = has_untrusted && one_in (&prng, 3);
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        pxi_serial serial;
        if (i && same) {
            job->tree = swarm->jobs[0].tree;
            continue;
        }
        draw_graph (&job->tree, &prng);
        make_fit (&job->tree, &serial);
        job->crash_pick = job->crash_times ? pxi_prng_below (&prng, serial.n_nodes) : 0;
    }
    if (one_in (&prng, 4))
        draw_exact (swarm);
    if (one_in (&prng, 8))
        draw_cycles (swarm, &prng);
}

/* The faults and limits of a world. */
static void draw_verify (pxi_swarm *swarm, uint64_t seed)
{
    static const uint32_t shares_ppm[] = {50000, 300000, 1000000};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x766572696679));
    uint32_t n_kinds = 1 + (uint32_t)pxi_prng_below (&prng, 3);
    for (uint32_t i = 0; i < swarm->config.n_peers; i++)
        swarm->peers[i].processor = (uint32_t)pxi_prng_below (&prng, n_kinds);
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        swarm->jobs[i].verify_ppm = shares_ppm[pxi_prng_below (&prng, 3)];
        swarm->jobs[i].tree.impure_ppm = one_in (&prng, 3) ? 100000 : 0;
    }
}

/* Return whether a fault of this kind takes a root from its peer. */
static bool hits_roots (pxi_fault_kind kind)
{
    return kind == PXI_FAULT_CRASH || kind == PXI_FAULT_PAUSE || kind == PXI_FAULT_ISOLATE ||
           kind == PXI_FAULT_DRAIN;
}

/* In some worlds, jobs wait for a start time, and faults that do not hit roots set clocks instead. */
static void draw_starts (pxi_swarm *swarm, uint64_t seed)
{
    const uint64_t apart_ns = 4 * PXI_SECOND;
    pxi_prng prng = drawn_from (seed, UINT64_C (0x737461727473));
    if (!one_in (&prng, 3))
        return;
    for (uint32_t i = 0; i < swarm->config.n_peers; i++)
        swarm->peers[i].wall_ahead_ns =
            (int64_t)pxi_prng_below (&prng, 2 * apart_ns) - (int64_t)apart_ns;
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++)
        swarm->jobs[i].start_ns =
            swarm->jobs[i].at_ns + 1 + pxi_prng_below (&prng, swarm->config.calm_ns + apart_ns);
    for (uint32_t i = 0; i < swarm->config.n_faults; i++) {
        pxi_fault *fault = &swarm->faults[i];
        if (fault->kind != PXI_FAULT_CANCEL && !hits_roots (fault->kind) && one_in (&prng, 2))
            fault->kind = PXI_FAULT_CLOCK;
    }
}

/* The faults and limits of a world. Half of those that can take a root from its peer do so. The first peer is spared,
 * because others join it. */
static void draw_heirs (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6865697273));
    pxi_world_config *config = &swarm->config;
    bool has_untrusted = one_in (&prng, 6);
    for (uint32_t i = 0; i < config->n_peers; i++) {
        swarm->peers[i].liar = PXI_LIAR_NONE;
        swarm->peers[i].is_untrusted = has_untrusted && one_in (&prng, 3);
    }
    for (uint32_t i = 0; i < config->n_jobs; i++)
        swarm->jobs[i].copies = one_in (&prng, 8) ? 0 : (uint32_t)between (&prng, 1, 4);
    for (uint32_t i = 0; i < config->n_faults; i++) {
        const pxi_world_job *job = &swarm->jobs[pxi_prng_below (&prng, config->n_jobs)];
        if (hits_roots (swarm->faults[i].kind) && one_in (&prng, 2) && job->peer)
            swarm->faults[i].peer = job->peer;
    }
    draw_starts (swarm, seed);
}

/* One of the faults becomes a power cut. The peers that start again do so while there are faults. */
static void draw_journals (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6a6f75726e616c));
    pxi_world_config *config = &swarm->config;
    config->sync_ns = between (&prng, 1, 50) * PXI_MS;
    if (!config->n_faults)
        return;
    pxi_fault *fault = &swarm->faults[pxi_prng_below (&prng, config->n_faults)];
    uint64_t left_ns = pxi_above (config->calm_ns, fault->at_ns);
    *fault = (pxi_fault){.kind = PXI_FAULT_POWER_CUT,
                         .at_ns = fault->at_ns,
                         .duration_ns = 1 + pxi_prng_below (&prng, left_ns / 2 + 1),
                         .factor = (uint32_t)between (&prng, 2, 6)};
}

/* The faults and limits of a world, without those that its subtasks cannot stand: messages that come twice, and peers
 * that lie. In some worlds jobs outlive their peers. */
static void draw_once (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6f6e6365));
    bool has_untrusted = one_in (&prng, 4), compares = one_in (&prng, 4);
    swarm->config.network.duplicate_ppm = 0;
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        swarm->peers[i].liar = PXI_LIAR_NONE;
        swarm->peers[i].is_untrusted = has_untrusted && one_in (&prng, 3);
    }
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        swarm->jobs[i].tree.once_levels = (uint32_t)between (&prng, 1, 3);
        swarm->jobs[i].verify_ppm = compares ? 300000 : 0;
    }
    bool outlive = one_in (&prng, 3), journals = one_in (&prng, 2);
    for (uint32_t i = 0; i < swarm->config.n_jobs && outlive; i++)
        swarm->jobs[i].copies = (uint32_t)between (&prng, 1, 3);
    if (outlive && journals)
        draw_journals (swarm, seed);
}

/* The faults and limits of a world, without peers that lie: the core does not know what the bytes of a file should
 * be. */
static void draw_files (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x66696c6573));
    uint32_t n_peers = swarm->config.n_peers;
    for (uint32_t i = 0; i < n_peers; i++)
        swarm->peers[i].liar = PXI_LIAR_NONE;
    swarm->config.files = swarm->files;
    swarm->config.n_files = n_peers > 1 ? (uint32_t)between (&prng, 1, PXI_SWARM_FILES_MAX) : 0;
    for (uint32_t i = 0; i < swarm->config.n_files; i++) {
        uint32_t from = (uint32_t)pxi_prng_below (&prng, n_peers);
        uint32_t apart = 1 + (uint32_t)pxi_prng_below (&prng, n_peers - 1);
        swarm->files[i] = (pxi_world_file){
            .from = from,
            .to = (from + apart) % n_peers,
            .at_ns = PXI_SECOND + pxi_prng_below (&prng, swarm->config.calm_ns + 1),
            .size_bytes = between (&prng, 1, 20000000)};
    }
}

static void draw_heirs_with_journals (pxi_swarm *swarm, uint64_t seed)
{
    draw_heirs (swarm, seed);
    draw_journals (swarm, seed);
}

static void draw_data_tree (pxi_world_job *job, pxi_prng *prng, uint32_t size_bytes)
{
    pxi_tree *tree = &job->tree;
    pxi_serial serial;
    tree->kind = PXI_TREE_RANDOM;
    tree->depth_max = (uint32_t)between (prng, 1, 3);
    tree->fan_max =
        (uint32_t)between (prng, 2, tree->depth_max == 1 ? 60 : 8 / tree->depth_max + 1);
    tree->fan_min = one_in (prng, 2) ? tree->fan_max : 1;
    tree->rounds_max = (uint32_t)between (prng, 2, 4);
    tree->data_ppm = one_in (prng, 2) ? 1000000 : 500000;
    tree->n_named = (uint32_t)(one_in (prng, 2) ? 0 : between (prng, 1, 2));
    tree->result_size = one_in (prng, 10) ? 1000 : size_bytes;
    tree->impure_ppm = one_in (prng, 4) ? 500000 : 0;
    tree->once_levels = 0;
    tree->rounds = (pxi_rounds)between (prng, PXI_ROUNDS_KEPT, PXI_ROUNDS_CLOSED);
    tree->rounds_max *= tree->rounds && tree->depth_max == 1 ? 3 : 1;
    make_fit (tree, &serial);
    job->crash_pick = pxi_prng_below (prng, serial.n_nodes);
}

/* The faults and limits of a world, without peers that lie. Jobs last as long as faults do, since data is lost only
 * between two branches. Some worlds have heirs, compare results, or have a hidden peer. */
static void draw_data (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x64617461));
    pxi_world_config *config = &swarm->config;
    bool one_slot = one_in (&prng, 3), has_untrusted = one_in (&prng, 5),
         compares = one_in (&prng, 5);
    uint32_t size_bytes = (uint32_t)(2000 * magnitude (&prng, 2));
    if (one_in (&prng, 5))
        (one_in (&prng, 2) ? draw_heirs : draw_heirs_with_journals) (swarm, seed);
    else if (one_in (&prng, 5))
        draw_hidden (swarm, seed);
    if (config->network.bytes_per_s)
        config->network.bytes_per_s = pxi_max (config->network.bytes_per_s, 300 * size_bytes);
    if (one_in (&prng, 2))
        config->core.data_bytes_max = size_bytes * between (&prng, 0, 12);
    uint64_t n_slots = 0;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        peer->liar = PXI_LIAR_NONE;
        peer->is_untrusted = has_untrusted && !is_root (swarm, i) && one_in (&prng, 2);
        peer->slots = one_slot ? 1 : peer->slots;
        peer->disk_bytes = one_in (&prng, 2) ? 0 : size_bytes * between (&prng, 1, 12);
        n_slots += peer->slots;
    }
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        pxi_serial serial;
        job->verify_ppm = compares ? 300000 : 0;
        draw_data_tree (job, &prng, size_bytes);
        pxi_workload_serial (&job->tree, NODES_MAX, 0, &serial);
        make_last (&job->tree, n_slots * config->calm_ns / config->n_jobs / 4, &serial);
    }
}

/* The faults and limits of a world in which users submit as peer-run does: at guests, whose jobs mostly cannot run
 * where they were submitted. Some peers belong to another user, and refuse all subtasks. Tasks crash once or twice. */
static void draw_users (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x7573657273));
    pxi_world_config *config = &swarm->config;
    uint32_t n_dependable = 0;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        pxi_world_peer *peer = &swarm->peers[i];
        peer->liar = PXI_LIAR_NONE;
        peer->guest = i && is_root (swarm, i);
        peer->other_user = !is_root (swarm, i) && one_in (&prng, 3);
        peer->facts = is_root (swarm, i) && !one_in (&prng, 3) ? NULL : "gpu=1\n";
        n_dependable += is_dependable (swarm, i);
    }
    bool is_found =
        n_dependable && config->core.view_max + 1 >= config->n_peers && !is_slow (config);
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        pxi_serial serial;
        job->need = "gpu=1";
        if (!is_found)
            swarm->peers[job->peer].facts = "gpu=1\n";
        pxi_workload_serial (&job->tree, NODES_MAX, 0, &serial);
        job->crash_times = (uint32_t)between (&prng, 1, 2);
        job->crash_pick = pxi_prng_below (&prng, serial.n_nodes);
    }
}

/* Jobs of up to three users with priorities, who preempt each other. Owners suspend tasks, and hand them back. */
static void draw_shares (pxi_swarm *swarm, uint64_t seed)
{
    static const pxi_weight weights[] = {{1, 3 * PXI_WEIGHT_ONE}, {2, PXI_WEIGHT_ONE / 2}};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x736861726573));
    pxi_world_config *config = &swarm->config;
    if (one_in (&prng, 3))
        (one_in (&prng, 2) ? draw_heirs : draw_once) (swarm, seed);
    config->core.preempt_ns = magnitude (&prng, 3) * PXI_MS;
    config->core.weights = weights;
    config->core.n_weights = (uint32_t)between (&prng, 0, 2);
    for (uint32_t i = 0; i < config->n_jobs; i++)
        swarm->jobs[i].owner =
            (pxi_job_owner){(uint32_t)between (&prng, 0, 3), (int32_t)between (&prng, 0, 1)};
    for (uint32_t i = 0; i < config->n_faults; i++) {
        pxi_fault *fault = &swarm->faults[i];
        if (fault->kind == PXI_FAULT_SLOW || fault->kind == PXI_FAULT_HOST_BUSY)
            fault->kind = PXI_FAULT_OWNER;
    }
}

/* One host without faults, a long stream of small subtasks, and a few large ones that could starve behind it. */
static void draw_stream (pxi_swarm *swarm, pxi_prng *prng)
{
    swarm->config = pxi_world_config_one_job (swarm->config.seed, swarm->peers, 1, swarm->jobs);
    swarm->config.n_jobs = 2;
    swarm->peers[0] =
        (pxi_world_peer){.slots = 4, .speed_permille = 1000, .memory_mib = 4, .n_gpus = 4};
    for (uint32_t i = 0; i < 2; i++) {
        pxi_world_job *job = &swarm->jobs[i];
        const uint8_t n = i ? 4 : 1;
        *job = (pxi_world_job){.at_ns = (1 + i) * PXI_SECOND,
                               .tree = pxi_workload_loop (i ? 20 : 3000, 150 * PXI_MS),
                               .owner.user = (uint32_t)between (prng, 1, 2)};
        job->tree.seed = pxi_prng_next (prng);
        job->tree.leaf.kind = PXI_LAW_UNIFORM;
        job->tree.sized_ppm = i ? 1000000 : 500000 * (uint32_t)between (prng, 0, 2);
        job->tree.least.cpus = one_in (prng, 3) ? 1 : n;
        job->tree.least.memory_mib = one_in (prng, 2) ? 0 : n;
        job->tree.least.gpus = one_in (prng, 2) ? 0 : n;
        job->tree.most = job->tree.least;
    }
}

/* A scenario of another kind whose subtasks state resources. Each fits every host, so the answer stays the same. */
static void draw_sized (pxi_swarm *swarm, uint64_t seed)
{
    static void (*const kinds[]) (pxi_swarm * swarm, uint64_t seed) = {
        draw_shares, draw_shares, draw_programs, draw_needs, draw_requests,
        draw_verify, draw_heirs,  draw_once,     draw_data,  draw_users};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x73697a6564));
    if (one_in (&prng, 12)) {
        draw_stream (swarm, &prng);
        return;
    }
    kinds[pxi_prng_below (&prng, sizeof kinds / sizeof *kinds)](swarm, seed);
    for (uint32_t i = 0; i < swarm->config.n_peers; i++) {
        swarm->peers[i].liar = PXI_LIAR_NONE;
        swarm->peers[i].memory_mib = (uint32_t)between (&prng, 1000, 3000);
        swarm->peers[i].n_gpus = (uint32_t)between (&prng, 2, 4);
    }
    for (uint32_t i = 0; i < swarm->config.n_jobs; i++) {
        pxi_tree *tree = &swarm->jobs[i].tree;
        tree->sized_ppm = 500000 * (uint32_t)between (&prng, !i, 2);
        tree->least = (pxi_resources){.cpus = 1};
        (void)one_in (&prng, 2); /* pinned seeds count on this draw */
        tree->most.cpus = (uint16_t)between (&prng, 1, 6);
        tree->most.memory_mib = one_in (&prng, 2) ? 0 : 1000;
        tree->most.gpus = (uint8_t)between (&prng, 0, 2);
    }
}

/* Several peers want the same files, or large shared inputs. Some pass on wrong bytes, or do not take part. */
static void draw_relay (pxi_swarm *swarm, uint64_t seed)
{
    pxi_prng prng = drawn_from (seed, UINT64_C (0x72656c6179));
    pxi_world_config *config = &swarm->config;
    if (one_in (&prng, 3))
        draw_large (swarm, seed);
    else if (one_in (&prng, 4))
        draw_hidden (swarm, seed);
    draw_files (swarm, seed);
    config->core.relays = true;
    config->n_files = pxi_min (config->n_peers - 1, PXI_SWARM_FILES_MAX);
    for (uint32_t i = 1; i < config->n_files; i++) {
        swarm->files[i] = swarm->files[0];
        swarm->files[i].is_first_again = true;
        swarm->files[i].at_ns += one_in (&prng, 2) ? 0 : pxi_prng_below (&prng, PXI_SECOND);
    }
    for (uint32_t i = 0; i < config->n_files; i++)
        swarm->files[i].to = (swarm->files[i].from + 1 + i) % config->n_peers;
    if (one_in (&prng, 3))
        config->core.data_bytes_max = between (&prng, 0, 40) * config->core.part_bytes;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        swarm->peers[i].corrupts = one_in (&prng, 8);
        swarm->peers[i].is_untrusted |= one_in (&prng, 12);
    }
}

/* A scenario of another kind in which some peers have a longer detection time, and pause for longer. */
static void draw_slow (pxi_swarm *swarm, uint64_t seed)
{
    static void (*const kinds[]) (pxi_swarm * swarm, uint64_t seed) = {
        draw_programs, draw_needs, draw_requests, draw_heirs, draw_once, draw_data, draw_relay};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x736c6f77));
    pxi_world_config *config = &swarm->config;
    kinds[pxi_prng_below (&prng, sizeof kinds / sizeof *kinds)](swarm, seed);
    const uint64_t usual_ns = config->core.detect_ns, most = between (&prng, 2, 8);
    config->core.detect_ns *= most;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        swarm->peers[i].detect_ns = usual_ns * (one_in (&prng, 2) ? 1 : between (&prng, 2, most));
    }
    for (uint32_t i = 0; i < config->n_faults; i++) {
        pxi_fault *fault = &swarm->faults[i];
        if (fault->kind == PXI_FAULT_PAUSE)
            fault->duration_ns *= swarm->peers[fault->peer].detect_ns / usual_ns;
    }
}

/* A loop that would keep all workers busy for 20 seconds, or a single long task. Its size fits every worker. */
static void draw_mixed_job (pxi_world_job *job, pxi_prng *prng, uint32_t n_slots,
                            uint64_t common_ns)
{
    static const uint32_t memory_mib[] = {0, 0, 300, 450, 900};
    const uint64_t run_ns =
        common_ns ? common_ns : 250 * PXI_MS << between (prng, 0, one_in (prng, 4) ? 7 : 4);
    const bool is_sized = !one_in (prng, 3);
    const pxi_resources size = {
        .cpus = (uint16_t)(one_in (prng, 2) ? 1 : between (prng, 2, 4)),
        .memory_mib = memory_mib[pxi_prng_below (prng, sizeof memory_mib / sizeof *memory_mib)],
        .gpus = (uint8_t)(one_in (prng, 4) ? between (prng, 1, 2) : 0)};
    const uint64_t n = 20 * PXI_SECOND * n_slots / run_ns / (is_sized ? size.cpus : 1);
    job->at_ns = PXI_MS * between (prng, 1000, 5000);
    job->tree = one_in (prng, 5) ? pxi_workload_loop (1, 60 * PXI_SECOND)
                                 : pxi_workload_loop ((uint32_t)n + 1, run_ns);
    job->tree.seed = pxi_prng_next (prng);
    job->tree.leaf.kind = common_ns ? PXI_LAW_CONSTANT : (pxi_law_kind)pxi_prng_below (prng, 3);
    job->tree.sized_ppm = is_sized ? 1000000 : 0;
    job->tree.least = job->tree.most = size;
    if (one_in (prng, 6))
        job->tree.least = (pxi_resources){.cpus = 1};
}

/* A few workers without faults, which several users keep busy with loops of different sizes, as peer-run does. */
static void draw_mix (pxi_swarm *swarm, uint64_t seed)
{
    static const pxi_weight weights[] = {{1, 3 * PXI_WEIGHT_ONE}, {2, PXI_WEIGHT_ONE / 2}};
    static const uint64_t preempt_ns[] = {0, PXI_SECOND, PXI_SECOND, 5 * PXI_SECOND};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x6d6978));
    pxi_world_config *config = &swarm->config;
    const uint32_t n_workers = (uint32_t)between (&prng, 1, 3);
    const bool uneven = one_in (&prng, 3), has_ranks = one_in (&prng, 2);
    /* Tasks of one length end together, which provokes races between the decisions that follow. */
    const uint64_t common_ns = one_in (&prng, 2) ? PXI_SECOND * between (&prng, 1, 4) : 0;
    uint32_t n_slots = 0;
    *config = pxi_world_config_one_job (seed, swarm->peers, n_workers, swarm->jobs);
    config->n_jobs = (uint32_t)between (&prng, 2, PXI_SWARM_JOBS_MAX);
    config->notice_ns = one_in (&prng, 3) ? 1000 * magnitude (&prng, 3) : 0;
    config->core.preempt_ns = preempt_ns[pxi_prng_below (&prng, 4)];
    config->core.weights = weights;
    config->core.n_weights = has_ranks ? 2 : 0;
    for (uint32_t i = 0; i < n_workers; i++) {
        swarm->peers[i] = (pxi_world_peer){.slots = uneven ? (uint32_t)between (&prng, 2, 8) : 4,
                                           .speed_permille = 1000,
                                           .facts = "worker=1\n",
                                           .memory_mib = 1000,
                                           .n_gpus = 2};
        n_slots += swarm->peers[i].slots;
    }
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        const uint32_t user = one_in (&prng, 3) ? (uint32_t)between (&prng, 1, i + 1) : i + 1;
        swarm->jobs[i] = (pxi_world_job){.peer = config->n_peers++,
                                         .need = "worker=1",
                                         .owner = {user, has_ranks && one_in (&prng, 2)}};
        swarm->peers[swarm->jobs[i].peer] =
            (pxi_world_peer){.slots = 1, .speed_permille = 1000, .guest = true};
        draw_mixed_job (&swarm->jobs[i], &prng, n_slots, common_ns);
    }
}

/* A list, a comb, or a balanced or lopsided tree. */
static pxi_tree draw_forks (pxi_prng *prng)
{
    static const uint32_t first_percents[] = {100, 100, 0, 50, 50, 10, 90};
    pxi_tree tree = pxi_workload_loop (0, 0);
    tree.kind = PXI_TREE_FORK;
    tree.seed = pxi_prng_next (prng);
    tree.first_percent =
        first_percents[pxi_prng_below (prng, sizeof first_percents / sizeof *first_percents)];
    tree.computes_beside = one_in (prng, 2);
    const bool is_narrow = tree.first_percent % 100 == 0;
    tree.leaf_ns = 20 * PXI_MS << between (prng, 0, 7);
    tree.work_ns = tree.leaf_ns * between (prng, 50, is_narrow ? 300 : 3000);
    tree.cut_permille = !is_narrow && one_in (prng, 3) ? (uint32_t)between (prng, 1, 100) : 0;
    return tree;
}

/* One tree on equal hosts. In two thirds of these worlds, a worker is lost, stands still or leaves. */
static void draw_trees (pxi_swarm *swarm, uint64_t seed)
{
    static const pxi_fault_kind losses[] = {PXI_FAULT_CRASH, PXI_FAULT_CRASH, PXI_FAULT_PAUSE,
                                            PXI_FAULT_DRAIN};
    pxi_prng prng = drawn_from (seed, UINT64_C (0x7472656573));
    pxi_world_config *config = &swarm->config;
    const uint32_t n_peers = (uint32_t)between (&prng, 3, PXI_SWARM_PEERS_MAX);
    const uint32_t slots = one_in (&prng, 2) ? 1 : (uint32_t)between (&prng, 2, 4);
    *config = pxi_world_config_one_job (seed, swarm->peers, n_peers, swarm->jobs);
    config->counts_work = true;
    config->notice_ns = one_in (&prng, 3) ? 1000 * magnitude (&prng, 2) : 0;
    for (uint32_t i = 0; i < n_peers; i++)
        swarm->peers[i] = (pxi_world_peer){.slots = slots, .speed_permille = 1000};
    swarm->jobs[0] = (pxi_world_job){.at_ns = 2 * PXI_SECOND, .tree = draw_forks (&prng)};
    if (one_in (&prng, 3))
        return;
    free (swarm->faults);
    pxi_fault *fault = swarm->faults = pxi_sim_zeroed (1, sizeof *fault);
    const uint64_t length_ns = swarm->jobs->tree.work_ns / pxi_max ((uint64_t)n_peers * slots, 1);
    fault->kind = losses[pxi_prng_below (&prng, sizeof losses / sizeof *losses)];
    fault->peer = (uint32_t)between (&prng, 1, n_peers - 1);
    fault->at_ns = swarm->jobs->at_ns + between (&prng, length_ns / 4, length_ns);
    fault->duration_ns = fault->kind == PXI_FAULT_PAUSE ? PXI_MS * between (&prng, 300, 8000) : 0;
    fault->way = fault->kind == PXI_FAULT_DRAIN || one_in (&prng, 2);
    config->faults = fault;
    config->n_faults = 1;
    config->calm_ns = fault->at_ns + 1;
}

void pxi_swarm_draw (pxi_swarm *swarm, uint64_t seed)
{
    static void (*const kinds[]) (pxi_swarm * swarm, uint64_t seed) = {
        draw_ranges,   draw_large,  draw_hidden,
        draw_programs, draw_needs,  draw_requests,
        draw_verify,   draw_heirs,  draw_heirs_with_journals,
        draw_once,     draw_files,  draw_data,
        draw_users,    draw_shares, draw_sized,
        draw_relay,    draw_slow,   draw_mix,
        draw_trees};
    enum { N_KINDS = sizeof kinds / sizeof *kinds };
    uint64_t kind = seed / PXI_SWARM_FROM (1); /* 0 = none of these */
    draw (swarm, seed);
    if (kind)
        kinds[(kind < N_KINDS ? kind : N_KINDS) - 1](swarm, seed);
}

void pxi_swarm_fini (pxi_swarm *swarm)
{
    free (swarm->faults);
    *swarm = (pxi_swarm){0};
}

/* ---- leaving out ------------------------------------------------------------------------------ */

/* If a part is left out, a field is cleared: of the world, of each peer, or of each job. */
typedef enum owner { OF_WORLD, OF_PEERS, OF_JOBS } owner_t;

#define PART(name, owner, type, field)                                                             \
    name, owner, offsetof (type, field), sizeof ((type *)0)->field, 0
#define WORLD(name, field) PART (name, OF_WORLD, pxi_world_config, field)
#define PEERS(name, field) PART (name, OF_PEERS, pxi_world_peer, field)
#define JOBS(name, field) PART (name, OF_JOBS, pxi_world_job, field)

static const struct part {
    const char *name;
    owner_t owner;
    size_t offset, size;
    int value; /* of each byte; nearly always 0 */
} parts[] = {
    {WORLD ("loss", network.loss_ppm)},
    {WORLD ("duplicates", network.duplicate_ppm)},
    {WORLD ("reorder", network.reorder_ppm)},
    {WORLD ("spikes", network.spike_ppm)},
    {WORLD ("damage", damage_ppm)},
    {WORLD ("queues", network.bytes_per_s)},
    {PEERS ("clocks", clock_ppm)},
    {PEERS ("liars", liar)},
    {PEERS ("left-behind", left_behind)},
    {WORLD ("notices", notice_ns)},
    {JOBS ("crashing-tasks", crash_times)},
    {JOBS ("shared", tree.shared_ppm)},
    {PEERS ("devices", n_devices)},
    {PEERS ("untrusted", is_untrusted)},
    {PEERS ("hidden", hidden)},
    {JOBS ("programs", program)},
    {JOBS ("needs", need)},
    {"requests", OF_JOBS, offsetof (pxi_world_job, tree.unshared), sizeof (bool), 1},
    {JOBS ("verify", verify_ppm)},
    {JOBS ("copies", copies)},
    {WORLD ("journals", sync_ns)},
    {JOBS ("starts", start_ns)},
    {JOBS ("once", tree.once_levels)},
    {WORLD ("files", n_files)},
    {JOBS ("data", tree.data_ppm)},
    {PEERS ("other-users", other_user)},
    {JOBS ("rounds", tree.rounds)},
    {JOBS ("resources", tree.sized_ppm)},
    {WORLD ("relay", core.relays)},
    {PEERS ("wrong-holders", corrupts)},
    {PEERS ("detection-times", detect_ns)},
};
enum { N_PARTS = sizeof parts / sizeof *parts };

uint32_t pxi_swarm_n_units (const pxi_swarm *swarm)
{
    return swarm->config.n_faults + N_PARTS;
}

static void leave_out (pxi_swarm *swarm, const struct part *part)
{
    if (part->owner == OF_WORLD)
        memset ((char *)&swarm->config + part->offset, part->value, part->size);
    for (uint32_t i = 0; i < PXI_SWARM_PEERS_MAX && part->owner == OF_PEERS; i++)
        memset ((char *)&swarm->peers[i] + part->offset, part->value, part->size);
    for (uint32_t i = 0; i < PXI_SWARM_JOBS_MAX && part->owner == OF_JOBS; i++)
        memset ((char *)&swarm->jobs[i] + part->offset, part->value, part->size);
    if (!strcmp (part->name, "queues")) /* also those of peers that stand still */
        swarm->config.held_max = 0;
}

void pxi_swarm_keep (pxi_swarm *swarm, const uint8_t *keep)
{
    uint32_t n = 0, n_faults = swarm->config.n_faults;
    for (uint32_t i = 0; i < n_faults; i++) {
        if (keep[i])
            swarm->faults[n++] = swarm->faults[i];
    }
    swarm->config.n_faults = n;
    for (uint32_t part = 0; part < N_PARTS; part++) {
        if (!keep[n_faults + part])
            leave_out (swarm, &parts[part]);
    }
}

/* Number of the unit that the first `size` characters name; UINT32_MAX = none. */
static uint32_t unit_of (const pxi_swarm *swarm, const char *text, size_t size)
{
    char *end;
    unsigned long fault = *text >= '0' && *text <= '9' ? strtoul (text, &end, 10) : 0;
    if (fault && end == text + size && fault <= swarm->config.n_faults)
        return (uint32_t)fault - 1;
    for (uint32_t part = 0; part < N_PARTS; part++) {
        if (strlen (parts[part].name) == size && !strncmp (text, parts[part].name, size))
            return swarm->config.n_faults + part;
    }
    return UINT32_MAX;
}

bool pxi_swarm_keep_parse (const pxi_swarm *swarm, const char *text, uint8_t *keep,
                           const char **wrong_at)
{
    memset (keep, 0, pxi_swarm_n_units (swarm));
    if (!strcmp (text, "none"))
        return true;
    for (const char *at = text;; at += strcspn (at, ",") + 1) {
        size_t size = strcspn (at, ",");
        uint32_t unit = unit_of (swarm, at, size);
        if (unit == UINT32_MAX) {
            *wrong_at = at;
            return false;
        }
        keep[unit] = 1;
        if (!at[size])
            return true;
    }
}

void pxi_swarm_keep_print (const pxi_swarm *swarm, const uint8_t *keep, char *text,
                           size_t text_size)
{
    pxi_printer to = {.text = text, .size = text_size};
    for (uint32_t i = 0; i < pxi_swarm_n_units (swarm); i++) {
        const char *comma = to.needed ? "," : "";
        if (i < swarm->config.n_faults && keep[i])
            pxi_print (&to, "%s%u", comma, i + 1);
        else if (keep[i])
            pxi_print (&to, "%s%s", comma, parts[i - swarm->config.n_faults].name);
    }
    if (!to.needed)
        pxi_print (&to, "none");
}

void pxi_swarm_print (const pxi_swarm *swarm, char *text, size_t text_size)
{
    const pxi_world_config *config = &swarm->config;
    uint32_t n_liars = 0;
    for (uint32_t i = 0; i < config->n_peers; i++)
        n_liars += swarm->peers[i].liar != PXI_LIAR_NONE;
    pxi_format (text, text_size,
                "%u peers (%u liars), %u jobs, %u faults until %.1f s, loss %u ppm, twice %u ppm, "
                "reorder %u "
                "ppm, damage %u ppm, detect %llu ms, notices %llu us late",
                config->n_peers, n_liars, config->n_jobs, config->n_faults,
                (double)config->calm_ns / (double)PXI_SECOND, config->network.loss_ppm,
                config->network.duplicate_ppm, config->network.reorder_ppm, config->damage_ppm,
                (unsigned long long)(config->core.detect_ns / PXI_MS),
                (unsigned long long)(config->notice_ns / 1000));
}
