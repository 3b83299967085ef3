/* Measurements must not disturb each other. So only one transfer runs at a time, because all links share this host's
 * uplink, and only one of the hosts of a kernel computes at a time. More hosts make each measurement shorter.
 *
 * Noise only ever makes a result worse, so a host keeps its best one. Suspects are measured again, for longer, and
 * become outliers only if every result confirms them. */
#include "peer-bench/cluster/measure.h"

#include "core/limits.h"
#include "base/number.h"
#include "base/print.h"
#include "common/series.h"
#include "common/words.h"
#include "peer-bench/cluster/outliers.h"

/* The timed two thirds are a multiple of the usual period of a CPU quota, 100 ms. */
#define COMPUTE_MAX_NS (300 * PXI_MS)
#define COMPUTE_MIN_NS (3 * PXI_MS)
#define TRANSFER_MAX_NS (300 * PXI_MS) /* for all transfers of one direction */
#define PINGS_MAX_NS (150 * PXI_MS)
enum {
    PINGS_MIN = 3,
    PINGS_MAX = 25,
    BYTES_FIRST = 16 << 10,
    BYTES_BURST = 4 << 20, /* more than rate limits let pass at once */
    BYTES_MAX = 16 << 20,
    BYTES_HEAD = 4096, /* room for the order in a host's size limit */
    GROWTH_MAX = 4,    /* of a transfer's size, which bounds the surprise after a burst */
    RESULTS_MAX = 6,   /* of a suspect */
};

/* The hosts that a pass measures. */
typedef struct selection {
    host *all[HOSTS_MAX];
    uint32_t n;
} selection;

static void keep_best (host *at, metric of, double value)
{
    at->n_results[of]++;
    if (metric_is_better (of, value, at->values[of]))
        at->values[of] = value;
}

/* Return the time for each of the `n` steps that are left until `end_ns`. */
static uint64_t slice_ns (uint64_t end_ns, uint32_t n, uint64_t max_ns)
{
    return pxi_min (pxi_above (end_ns, px_now_ns ()) / pxi_max (n, 1), max_ns);
}

/* ---- waves: one host of each kernel at a time --------------------------------------------------- */

/* Give each host the number of its wave, and return how many waves there are. */
static uint32_t number_waves (const selection *of, uint32_t waves[HOSTS_MAX])
{
    uint32_t n_waves = 0;
    for (uint32_t i = 0; i < of->n; i++) {
        waves[i] = 0;
        for (uint32_t before = 0; before < i; before++)
            waves[i] += of->all[before]->kernel == of->all[i]->kernel;
        n_waves = (uint32_t)pxi_max (n_waves, waves[i] + 1);
    }
    return n_waves;
}

static void measure_speeds (prober *with, const selection *of, uint64_t end_ns)
{
    uint32_t waves[HOSTS_MAX];
    bool is_asked[HOSTS_MAX];
    const uint32_t n_waves = number_waves (of, waves);
    for (uint32_t wave = 0; wave < n_waves; wave++) {
        const probe_order order = {
            .compute_ns =
                pxi_max (slice_ns (end_ns, n_waves - wave, COMPUTE_MAX_NS), COMPUTE_MIN_NS)};
        const uint64_t deadline_ns = px_deadline_ns (with->patience_ns);
        for (uint32_t i = 0; i < of->n; i++) {
            is_asked[i] = waves[i] == wave && prober_may_ask (with, of->all[i]);
            if (is_asked[i])
                prober_send (with, of->all[i], &order);
        }
        for (uint32_t i = 0; i < of->n; i++) {
            probe_reply reply;
            if (is_asked[i] && prober_receive (with, of->all[i], deadline_ns, &reply))
                keep_best (of->all[i], METRIC_SPEED, (double)reply.steps_per_s);
        }
    }
}

/* ---- links: one host at a time ------------------------------------------------------------------ */

/* Return the seconds that a task has taken; 0 = it has not run. */
static double call (prober *with, host *at, const probe_order *order)
{
    probe_reply reply;
    if (!prober_may_ask (with, at))
        return 0;
    prober_send (with, at, order);
    return prober_receive (with, at, px_deadline_ns (with->patience_ns), &reply)
               ? (double)reply.elapsed_ns / PXI_SECOND
               : 0;
}

static void measure_round_trip (prober *with, host *at, uint64_t allowed_ns)
{
    const uint64_t began_ns = px_now_ns ();
    double times_s[PINGS_MAX];
    uint32_t n = 0;
    while (n < PINGS_MAX && (n < PINGS_MIN || px_now_ns () - began_ns < allowed_ns) &&
           (times_s[n] = call (with, at, &(probe_order){0})) > 0)
        n++;
    if (n)
        keep_best (at, METRIC_ROUND_TRIP, percentile (times_s, n, 0));
}

/* Transfers grow until one takes a good part of the allowed time. Small ones before the last one do not count, since
 * they may fit into the burst that a rate limit allows. */
static void measure_bandwidth (prober *with, host *at, metric direction, uint64_t allowed_ns)
{
    const uint64_t began_ns = px_now_ns ();
    const double trip_s = at->values[METRIC_ROUND_TRIP];
    const double wanted_s = (double)allowed_ns / PXI_SECOND / 4;
    const uint64_t size_max = pxi_min (BYTES_MAX, pxi_above (at->bytes_max, BYTES_HEAD));
    double best = 0;
    for (uint64_t size = pxi_min (BYTES_FIRST, size_max);;) {
        const probe_order order = {.input_size = direction == METRIC_SEND ? size : 0,
                                   .result_size = direction == METRIC_SEND ? 0 : size};
        const double total_s = call (with, at, &order);
        if (!(total_s > 0))
            return;
        /* Where the round trip is most of the time, the difference would be noise. */
        const double taken_s = total_s > 2 * trip_s ? total_s - trip_s : total_s / 2;
        const bool is_last = (taken_s >= wanted_s && taken_s >= 4 * trip_s) || size == size_max ||
                             px_now_ns () - began_ns >= 3 * allowed_ns;
        if ((is_last || size >= BYTES_BURST) && (double)size / taken_s > best)
            best = (double)size / taken_s;
        if (is_last) {
            keep_best (at, direction, best);
            return;
        }
        size = pxi_min (size * (taken_s * 2 >= wanted_s ? 2 : GROWTH_MAX), size_max);
    }
}

static void measure_link (prober *with, host *at, metric of, uint64_t allowed_ns)
{
    if (of == METRIC_ROUND_TRIP)
        measure_round_trip (with, at, pxi_min (allowed_ns / 2, PINGS_MAX_NS));
    else
        measure_bandwidth (with, at, of, pxi_min (allowed_ns, TRANSFER_MAX_NS));
}

/* ---- passes ------------------------------------------------------------------------------------- */

static uint64_t left_ns (const prober *of)
{
    return pxi_above (of->end_ns, px_now_ns ());
}

static void measure_everything (prober *with, uint64_t allowed_ns)
{
    static selection hosts;
    const uint64_t began_ns = px_now_ns ();
    hosts.n = 0;
    EACH_HOST (at, with->hosts) {
        if (prober_may_ask (with, at))
            hosts.all[hosts.n++] = at;
    }
    measure_speeds (with, &hosts, began_ns + 2 * allowed_ns / 5);
    for (uint32_t i = 0; i < hosts.n; i++) {
        const uint64_t host_ns = slice_ns (began_ns + allowed_ns, hosts.n - i, PX_FOREVER);
        for (metric of = METRIC_ROUND_TRIP; of < METRICS && !hosts.all[i]->is_own; of++)
            measure_link (with, hosts.all[i], of, 2 * host_ns / 5);
    }
}

static bool is_open (const prober *with, const host *at, metric of, uint32_t n_results)
{
    return at->is_suspect[of] && at->n_results[of] < n_results && prober_may_ask (with, at);
}

/* Add the CPU suspects that can compute at the same time as the first one. */
static void fill_wave (const prober *with, selection *wave, uint32_t n_results)
{
    EACH_HOST (at, with->hosts) {
        uint32_t i = 0;
        while (i < wave->n && wave->all[i]->kernel != at->kernel)
            i++;
        if (i == wave->n && is_open (with, at, METRIC_SPEED, n_results))
            wave->all[wave->n++] = at;
    }
}

/* Measure the worst suspect with fewer than `n_results` again. This always takes the full time, since a short
 * measurement could fall into the burst that a limit allows. Return false if there is none. */
static bool confirm_worst (prober *with, uint32_t n_results)
{
    static selection wave;
    metric worst = METRIC_SPEED;
    double ratio_max = 0;
    outliers_mark (with->hosts->all, with->hosts->n);
    wave.n = 0;
    EACH_HOST (at, with->hosts) {
        for (metric of = METRIC_SPEED; of < METRICS; of++) {
            if (is_open (with, at, of, n_results) && outliers_excess (at, of) > ratio_max) {
                ratio_max = outliers_excess (at, of);
                worst = of;
                wave.all[0] = at;
                wave.n = 1;
            }
        }
    }
    if (wave.n && worst == METRIC_SPEED) {
        fill_wave (with, &wave, n_results);
        measure_speeds (with, &wave, PX_FOREVER);
    } else if (wave.n) {
        measure_link (with, wave.all[0], worst, TRANSFER_MAX_NS);
    }
    return wave.n > 0;
}

void measure_all (prober *with, bool quiet)
{
    const uint64_t all_ns = 3 * left_ns (with) / 5, began_ns = px_now_ns ();
    progress (quiet, "measuring %u hosts ", with->hosts->n);
    measure_everything (with, all_ns);
    if (2 * (px_now_ns () - began_ns) <= all_ns)
        measure_everything (with, all_ns / 2);
    progress (quiet, "measuring the outliers again ");
    for (uint32_t n_results = OUTLIER_RESULTS_MIN; n_results <= RESULTS_MAX; n_results++) {
        while (confirm_worst (with, n_results))
            continue;
    }
    progress (quiet, "%s", "");
    EACH_HOST (at, with->hosts) {
        for (metric of = METRIC_SPEED; of < METRICS && !*at->problem; of++) {
            if (!(at->values[of] > 0) && (of == METRIC_SPEED || !at->is_own))
                pxi_format (at->problem, sizeof at->problem, HOST_TIME_IS_UP);
        }
    }
}
