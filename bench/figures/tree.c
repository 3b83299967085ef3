/* One divide-and-conquer tree, from one peer on: how much of the cluster it keeps busy, and at what price in
 * messages. Work grows with the cluster (one second per peer), so that only what does not scale shows. */
#include <string.h>

#include "core/limits.h"
#include "figure.h"

#define WORK_NS PXI_SECOND /* per peer */
#define LEAF_NS (10 * PXI_MS)
enum { GRAIN_PEERS = 256 };

/* Points are peers, or for `grain` leaves over round trips. A tree that is cut in two has one task fewer inside than
 * leaves. */
static void run_point (const figure_t *figure, uint32_t line, uint32_t point, uint64_t seed,
                       double *values)
{
    double at = figure->points[point], leaf_us = at * (double)figure->settings->rtt_us;
    uint32_t n_peers = figure->n_peers ? figure->n_peers : (uint32_t)at;
    cluster_t cluster;
    pxi_world_report report;
    cluster_init (&cluster, figure->settings, n_peers, 1, seed);
    cluster.jobs[0].tree =
        cluster_split (n_peers * WORK_NS, figure->n_peers ? (uint64_t)(leaf_us * 1000) : LEAF_NS);
    cluster_start (&cluster);
    cluster_finish (&cluster, &report);
    double ideal_ns = cluster_ideal_ns (&report);
    values[0] = ideal_ns / (double)report.makespan_ns;
    values[1] = (double)pxi_world_n_work (&report) / ((double)(report.n_tasks + 1) / 2);
    values[2] = (double)report.makespan_ns / 1e9;
    values[3] = ideal_ns / 1e9;
    cluster_fini (&cluster);
}

int command_tree (const settings_t *settings)
{
    bool by_grain = !strcmp (settings->command, "grain");
    figure_t figure = {
        .settings = settings,
        .title = by_grain ? "Efficiency of a recursive job by task size (1 s of work per peer)"
                          : "Efficiency of a recursive job by cluster size (tasks of up to 10 ms)",
        .x = by_grain ? "longest leaf task / round-trip time" : "peers",
        .y = "efficiency (ideal makespan / makespan)",
        .y2 = "messages per leaf",
        .log_x = true,
        .lines = {"split"},
        .values = {"efficiency", "messages_per_leaf", "makespan_s", "ideal_s"},
        .n_seeds = by_grain ? 5 : 3,
        .n_peers = by_grain ? peers_of (settings, GRAIN_PEERS) : 0,
        .run_point = run_point};
    if (by_grain)
        figure_points (&figure, "--points", settings->points, "1,2,5,10,20,50,100", 0.01, 1e6);
    else
        figure_points (&figure, "--peers", settings->peers, "1,4,16,64,256,1024,4096", 1, 1e6);
    for (uint32_t i = 0; by_grain && i < figure.n_points; i++)
        figure.points[i] *= 1000.0 / (double)settings->rtt_us; /* given in ms */
    figure_run (&figure);
    return figure_end (&figure, NULL);
}
