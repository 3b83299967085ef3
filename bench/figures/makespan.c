/* How long one job takes, as a multiple of the best possible time: by branch number, which caps the remote subtasks
 * of a branch, and with a few slow peers. A loop is one branch, so it is as slow as its number says. A tree has many
 * branches, and each needs few slots. */
#include <math.h>
#include <stdlib.h>

#include "core/limits.h"
#include "figure.h"

#define WORK_NS PXI_SECOND /* per peer */
#define LEAF_NS (10 * PXI_MS)
#define MEAN_NS (100 * PXI_MS)
#define LOOK_NS (10 * PXI_MS)
enum { PER_PEER = 10, SLOWER = 5, CHOSEN = 64 /* of who says nothing: px_peer_options */ };

/* A loop (fan 0), or a tree whose work is cut into so many parts until pieces are leaves. */
static void init (cluster_t *cluster, const figure_t *figure, uint32_t fan, uint64_t seed)
{
    uint32_t n_peers = figure->n_peers;
    cluster_init (cluster, figure->settings, n_peers, 1, seed);
    pxi_tree *tree = &cluster->jobs[0].tree;
    if (fan)
        *tree = cluster_split (n_peers * WORK_NS, LEAF_NS);
    else
        cluster_loop (cluster, 0, or_default (figure->settings->tasks, n_peers * PER_PEER),
                      PXI_STREAM_UNIFORM, MEAN_NS);
    if (fan)
        tree->fan_min = tree->fan_max = fan;
}

static void finish (cluster_t *cluster, pxi_world_report *report, double *values)
{
    cluster_start (cluster);
    cluster_finish (cluster, report);
    values[0] = (double)report->makespan_ns / cluster_ideal_ns (report);
    values[1] = (double)report->makespan_ns / 1e9;
    cluster_fini (cluster);
}

/* ---- by branch number ------------------------------------------------------------------------- */

static void with_number (const figure_t *figure, uint32_t line, uint32_t point, uint64_t seed,
                         double *values)
{
    static const uint32_t fans[] = {0, 8, 2};
    cluster_t cluster;
    pxi_world_report report;
    init (&cluster, figure, fans[line], seed);
    cluster.jobs[0].tree.numbers[0] = (uint32_t)figure->points[point];
    cluster.jobs[0].tree.n_numbers = 1;
    finish (&cluster, &report, values);
    values[2] = (double)pxi_world_n_work (&report) / (double)report.n_tasks;
}

int command_number (const settings_t *settings)
{
    static const mark_t chosen = {CHOSEN, "default"};
    figure_t figure = {.settings = settings,
                       .title = "Makespan by branch number",
                       .x = "branch number",
                       .y = "makespan / ideal makespan",
                       .log_x = true,
                       .log_y = true,
                       .lines = {"loop", "tree by 8", "tree by 2"},
                       .values = {"makespan_over_ideal", "makespan_s", "messages_per_task"},
                       .n_seeds = 5,
                       .n_peers = peers_of (settings, 64),
                       .marks = &chosen,
                       .n_marks = 1,
                       .run_point = with_number};
    figure_points (&figure, "--points", settings->points, "1,2,4,8,16,32,63,128", 1,
                   PXI_NUMBER_MAX);
    figure_run (&figure);
    return figure_end (&figure, NULL);
}

/* ---- with slow peers -------------------------------------------------------------------------- */

/* Never the peer of the root: its program is as slow as it is. */
static void slow_down (cluster_t *cluster, double percent)
{
    uint32_t n_peers = cluster->config.n_peers;
    uint32_t n = (uint32_t)lround (n_peers * percent / 100);
    uint32_t *picked = shuffle_others (n_peers, cluster->config.seed);
    for (uint32_t i = 0; i < n && i + 1 < n_peers; i++)
        cluster->peers[picked[i]].speed_permille = 1000 / SLOWER;
    free (picked);
}

static void with_slow_peers (const figure_t *figure, uint32_t line, uint32_t point, uint64_t seed,
                             double *values)
{
    bool is_tree = line >= 2, speculates = line % 2 == 0; /* as the lines are named */
    cluster_t cluster;
    pxi_world_report report;
    init (&cluster, figure, is_tree ? 2 : 0, seed);
    slow_down (&cluster, figure->points[point]);
    cluster.config.look_ns = LOOK_NS;
    cluster.config.counts_work = true;
    cluster.config.core.speculation = speculates;
    finish (&cluster, &report, values);
    values[2] = 100 * (double)report.wasted_ns / (double)report.done_ns;
}

int command_slow (const settings_t *settings)
{
    figure_t figure = {
        .settings = settings,
        .title = "Makespan with peers that are 5 times slower than the others",
        .x = "% of the peers that are slow",
        .y = "makespan / ideal makespan",
        .lines = {"loop", "loop, without speculation", "tree", "tree, without speculation"},
        .values = {"makespan_over_ideal", "makespan_s", "vain_percent"},
        .n_seeds = 10,
        .n_peers = peers_of (settings, 100),
        .run_point = with_slow_peers};
    figure_points (&figure, "--points", settings->points, "0,1,5,10", 0, 90);
    figure_run (&figure);
    return figure_end (&figure, NULL);
}
