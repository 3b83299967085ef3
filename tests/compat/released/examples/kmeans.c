/* k-means on points that stay on the hosts that made them. Each round replaces them by the same points with new
 * labels, and only the sums of each cluster come back. If a host is lost, its points are recomputed from a checkpoint.
 *
 *     kmeans [ROUNDS [POINTS]]      POINTS: in each of 12 parts */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { PARTS = 12, K = 32 };

typedef struct point {
    int32_t x, y, label;
    int32_t n_moves; /* from one cluster to another, in all rounds */
} point;

typedef PX_ARRAY (point) points;

typedef struct plan {
    int rounds, n_points, part;
} plan;

typedef struct clusters {
    int64_t x[K], y[K], n[K], n_moves; /* the centres, or the sums of their points */
} clusters;

PX_ARRAY_TASK (scatter, plan, points)
static px_err scatter (px_task *task, const plan *given, points *made)
{
    uint64_t seed = (uint64_t)given->part;
    PX_TRY (PX_ARRAY_NEW (*made, (size_t)given->n_points));
    for (size_t i = 0; i < made->n; i++) {
        seed = seed * 6364136223846793005 + 1442695040888963407;
        made->items[i] = (point){(int32_t)(seed >> 44), (int32_t)(seed >> 24 & 0xfffff), 0, 0};
    }
    return PX_OK;
}

PX_STEP_TASK (label, points, clusters, points)
static px_err label (px_task *task, const points *from, const clusters *centres, points *made)
{
    PX_TRY (PX_ARRAY_NEW (*made, from->n));
    for (size_t i = 0; i < from->n; i++) {
        point one = from->items[i];
        int64_t least = INT64_MAX;
        for (int k = 0; k < K; k++) {
            const int64_t dx = one.x - centres->x[k], dy = one.y - centres->y[k];
            one.label = dx * dx + dy * dy < least ? k : one.label;
            least = one.label == k ? dx * dx + dy * dy : least;
        }
        one.n_moves += one.label != from->items[i].label;
        made->items[i] = one;
    }
    return PX_OK;
}

PX_ARRAY_TASK (sum_up, points, clusters)
static px_err sum_up (px_task *task, const points *of, clusters *sums)
{
    for (const point *one = of->items; one < of->items + of->n; one++) {
        sums->x[one->label] += one->x;
        sums->y[one->label] += one->y;
        sums->n[one->label]++;
        sums->n_moves += one->n_moves;
    }
    return PX_OK;
}

static void add (void *total, const void *part, size_t size)
{
    for (size_t i = 0; i < size / sizeof (int64_t); i++)
        ((int64_t *)total)[i] += ((const int64_t *)part)[i];
}

PX_TYPED_TASK (kmeans, plan, clusters)
static px_err kmeans (px_task *task, const plan *given, clusters *centres)
{
    plan plans[PARTS];
    PX_DATA (points) parts[PARTS];
    for (int i = 0; i < PARTS; i++)
        plans[i] = (plan){0, given->n_points, i};
    *centres = (clusters){.n_moves = 0};
    for (int k = 0; k < K; k++)
        centres->x[k] = centres->y[k] = 1000 * k;
    PX_TRY (PX_MAP_STAY (task, scatter, plans, PARTS, parts));
    for (int round = 1; round <= given->rounds; round++) {
        clusters sums = {.n_moves = 0};
        PX_TRY (PX_MAP_STEP (task, label, parts, PARTS, centres, parts));
        PX_TRY (PX_FOLD_DATA (task, sum_up, parts, PARTS, add, &sums));
        for (int k = 0; k < K; k++) {
            centres->x[k] = sums.n[k] ? sums.x[k] / sums.n[k] : centres->x[k];
            centres->y[k] = sums.n[k] ? sums.y[k] / sums.n[k] : centres->y[k];
        }
        centres->n_moves = sums.n_moves;
        fprintf (stderr, "round %d\n", round);
    }
    return PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    const plan given = {argc > 1 ? atoi (argv[1]) : 200, argc > 2 ? atoi (argv[2]) : 20000, 0};
    clusters centres;
    if (given.rounds < 1 || given.n_points < 1) {
        fprintf (stderr, "usage: kmeans [ROUNDS [POINTS]], both at least 1\n");
        return 2;
    }
    PX_TRY (PX_RUN (peer, kmeans, given, &centres));
    for (int k = 0; k < K; k++)
        printf ("%" PRId64 " %" PRId64 "\n", centres.x[k], centres.y[k]);
    printf ("%" PRId64 " moves\n", centres.n_moves);
    return 0;
}
PX_PROGRAM ("kmeans", run)
