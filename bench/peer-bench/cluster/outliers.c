/* A host is compared with the median, so a few slow hosts cannot hide each other. The limits are ratios and no
 * multiples of the spread: among equal hosts the spread is tiny, and a few percent are not worth an administrator's
 * time. */
#include "peer-bench/cluster/outliers.h"

#include <math.h>

#include "common/series.h"

#define SPEED_RATIO 1.5
#define LINK_RATIO 3.0           /* links vary more than CPUs do */
#define ROUND_TRIP_EXCESS_S 1e-3 /* less may be the time that a CPU takes to wake up */
#define WORTH_FACTOR 10.0
#define MB 1e6

bool metric_is_better (metric of, double one, double other)
{
    return one > 0 && (!(other > 0) || (of == METRIC_ROUND_TRIP ? one < other : one > other));
}

/* Two middle values are averaged as rates, so that one of two hosts can be an outlier in each metric. */
static double median (const host *hosts, uint32_t n, metric of, bool is_local)
{
    double values[HOSTS_MAX];
    uint32_t n_values = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (hosts[i].values[of] > 0 && (of == METRIC_SPEED || hosts[i].is_local == is_local))
            values[n_values++] = hosts[i].values[of];
    }
    if (!n_values)
        return 0;
    percentile (values, n_values, 0.5); /* sorts them */
    const double low = values[(n_values - 1) / 2], high = values[n_values / 2];
    return of == METRIC_ROUND_TRIP ? 2 / (1 / low + 1 / high) : (low + high) / 2;
}

static double quota_of (const host *at)
{
    return at->quota > 0 ? at->quota : 1;
}

static double median_quota (const host *hosts, uint32_t n)
{
    double quotas[HOSTS_MAX];
    uint32_t n_quotas = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (hosts[i].values[METRIC_SPEED] > 0)
            quotas[n_quotas++] = quota_of (&hosts[i]);
    }
    percentile (quotas, n_quotas, 0.5); /* sorts them */
    return n_quotas ? quotas[n_quotas / 2] : 1;
}

/* Return how many times slower the CPU is. A low quota counts by itself: while other programs slow all hosts down, the
 * measurement does not show it. */
static double slowness (const host *at)
{
    return fmax (at->usual[METRIC_SPEED] / at->values[METRIC_SPEED],
                 at->usual_quota / quota_of (at));
}

/* A slow CPU also encrypts slowly. So the link of such a host counts only if it is slower than that explains. */
double outliers_excess (const host *at, metric of)
{
    const double value = at->values[of], usual = at->usual[of];
    if (!(value > 0))
        return 0;
    if (of == METRIC_SPEED)
        return slowness (at) / SPEED_RATIO;
    const double ratio = LINK_RATIO * (at->is_suspect[METRIC_SPEED] ? slowness (at) : 1);
    if (of == METRIC_ROUND_TRIP)
        return value > usual + ROUND_TRIP_EXCESS_S ? value / usual / ratio : 0;
    return usual / value / ratio;
}

void outliers_mark (host *hosts, uint32_t n)
{
    const double usual_quota = median_quota (hosts, n);
    for (metric of = METRIC_SPEED; of < METRICS; of++) {
        const double usual[] = {median (hosts, n, of, false), median (hosts, n, of, true)};
        for (host *at = hosts; at < hosts + n; at++) {
            at->usual_quota = usual_quota;
            at->usual[of] = usual[at->is_local];
            at->is_suspect[of] = outliers_excess (at, of) > 1;
            at->is_outlier[of] = at->is_suspect[of] && at->n_results[of] >= OUTLIER_RESULTS_MIN;
        }
    }
}

static double seconds_per_mb (double bytes_per_s)
{
    return bytes_per_s > 0 ? MB / bytes_per_s : 0;
}

worth worth_of (const double values[METRICS])
{
    return (worth){WORTH_FACTOR * values[METRIC_ROUND_TRIP],
                   WORTH_FACTOR * seconds_per_mb (values[METRIC_SEND]),
                   WORTH_FACTOR * seconds_per_mb (values[METRIC_RECEIVE])};
}

worth worth_of_cluster (const host *hosts, uint32_t n)
{
    double usual[METRICS];
    const bool is_local = !(median (hosts, n, METRIC_ROUND_TRIP, false) > 0);
    for (metric of = METRIC_SPEED; of < METRICS; of++)
        usual[of] = median (hosts, n, of, is_local);
    return worth_of (usual);
}
