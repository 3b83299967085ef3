/* Queued tasks are packed into the free resources of the live nodes, and the rest into allocations like the latest one.
 * The allocations that are on their way are subtracted. As in HyperQueue, a single allocation is submitted while the
 * size of the nodes is not known. docs/design/hosts.md has the reasons for the other rules. */
#include "peer-up/scaling.h"

#include <inttypes.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "core/limits.h"

enum {
    WASTED_MAX = 3,
    REFUSED_MAX = 6,         /* one minute of pauses */
    REFUSED_PROVEN_MAX = 16, /* ten minutes: the options have worked, so Slurm may be restarting */
    ROOM_PART = 4, /* of the nodes' capacity: tasks that leave more free wait for something else */
};
#define SETTLE_NS (2500 * PXI_MS)   /* runs and nodes each write their loads once a second */
#define FULL_NS (1250 * PXI_MS)     /* so two loads in a row show that the nodes are full */
#define HORIZON_NS (5 * PXI_SECOND) /* a queue that empties sooner is not worth an allocation */
#define SPARE_NS (10 * PXI_SECOND)  /* until a pending allocation that is not needed is cancelled */
#define NODES_NS (10 * PXI_SECOND)  /* from the first peer of an allocation to its last */
#define REACH_NS (20 * PXI_SECOND)  /* for a run to connect to a peer */
#define START_NS (120 * PXI_SECOND) /* from the start of an allocation to its first peer */
#define DESERT_NS (30 * PXI_SECOND) /* from the last peer of an allocation to its end */
#define CANCEL_NS (10 * PXI_SECOND) /* between two calls of scancel for one job */
#define PAUSE_NS (600 * PXI_SECOND) /* of growth, after useless allocations beside a useful one */
#define STOP_NS (60 * PXI_SECOND)   /* for which runs fail */
#define RETRY_MAX_NS (60 * PXI_SECOND)

/* ---- packing ---------------------------------------------------------------------------------- */

/* Return how many such tasks fit into the free resources of a node. One that asks for too many CPUs takes all. */
static uint64_t count_fitting (pxi_amount task, pxi_amount room, uint64_t n_cpus)
{
    uint64_t n = room.cpus / pxi_max (pxi_min (task.cpus, n_cpus), 1);
    if (task.memory_mib)
        n = pxi_min (n, room.memory_mib / task.memory_mib);
    return task.gpus ? pxi_min (n, room.gpus / task.gpus) : n;
}

static pxi_amount subtract (pxi_amount from, pxi_amount each, uint64_t n)
{
    return (pxi_amount){pxi_above (from.cpus, each.cpus * n),
                        pxi_above (from.memory_mib, each.memory_mib * n),
                        pxi_above (from.gpus, each.gpus * n)};
}

static uint64_t count_queued (const scaling_view *view)
{
    uint64_t n = 0;
    for (size_t i = 0; i < PXI_LOAD_SIZES_MAX; i++)
        n += view->queued[i].n;
    return n;
}

static const allocation *find (const scaling *in, uint64_t id)
{
    const allocation *at = in->all;
    while (at < in->all + in->n && at->id != id)
        at++;
    return at < in->all + in->n ? at : NULL;
}

/* An unreachable node counts while no other node of its allocation works. That allocation is about to be cancelled, and
 * the next one waits for that. */
static bool is_usable (const scaling *of, const scaling_node *node, uint64_t now_ns)
{
    const allocation *in = node->load.is_reached ? NULL : find (of, node->job);
    return node->is_live && !(in && in->is_reached && now_ns - in->first_peer_ns >= REACH_NS);
}

/* Return whether the peers of an allocation are yet to start. That holds for one round at least, so that each
 * allocation ends the shortage that it covers. */
static bool is_coming (const allocation *one, uint64_t now_ns)
{
    if (one->state > JOB_RUNNING || one->cancelled_ns)
        return false;
    if (one->n_peers)
        return now_ns - one->first_peer_ns < (one->n_peers < one->n_nodes ? NODES_NS : 1);
    return !one->started_ns || now_ns - one->started_ns < START_NS;
}

typedef struct estimate {
    uint64_t n_needed;  /* allocations for the tasks that fit on no live node now */
    uint64_t n_starved; /* the same, only for sizes with which the nodes are nearly full */
    uint64_t n_coming;  /* allocations */
    bool has_nodes;
} estimate;

static uint64_t count_allocations (const scaling *of, double n_nodes)
{
    const double n = n_nodes / (double)pxi_max (of->n_nodes, 1);
    const uint64_t whole = n < ALLOCATIONS_MAX ? (uint64_t)n : ALLOCATIONS_MAX;
    return whole + (n - (double)whole > 1e-9);
}

static estimate estimate_of (const scaling *of, const scaling_view *view)
{
    struct {
        uint64_t n_placed, n_room, n_total;
    } sizes[PXI_LOAD_SIZES_MAX] = {{0}};
    estimate made = {0};
    for (const scaling_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
        const pxi_amount all = node->load.capacity, room = subtract (all, node->load.used, 1);
        pxi_amount left = room;
        if (!is_usable (of, node, view->now_ns))
            continue;
        made.has_nodes = true;
        for (size_t i = 0; i < PXI_LOAD_SIZES_MAX && view->queued[i].n; i++) {
            const pxi_amount task = view->queued[i].each;
            const uint64_t n = pxi_min (count_fitting (task, left, all.cpus),
                                        view->queued[i].n - sizes[i].n_placed);
            left = subtract (left, task, n);
            sizes[i].n_placed += n;
            sizes[i].n_room += count_fitting (task, room, all.cpus);
            sizes[i].n_total += count_fitting (task, all, all.cpus);
        }
    }
    double needed = 0, starved = 0; /* nodes */
    for (size_t i = 0; i < PXI_LOAD_SIZES_MAX && view->queued[i].n; i++) {
        const uint64_t n_each = count_fitting (view->queued[i].each, of->node, of->node.cpus);
        const double share =
            n_each ? (double)(view->queued[i].n - sizes[i].n_placed) / (double)n_each : 0;
        needed += share;
        starved += ROOM_PART * sizes[i].n_room <= sizes[i].n_total ? share : 0;
    }
    /* Only a live node can show a run that its tasks are too large, and the next node may be larger. */
    const bool needs_first = view->queued[0].n && !made.has_nodes;
    made.n_needed = pxi_max (count_allocations (of, needed), needs_first);
    made.n_starved = pxi_max (count_allocations (of, starved), needs_first);
    for (uint32_t i = 0; i < of->n; i++)
        made.n_coming += is_coming (&of->all[i], view->now_ns);
    return made;
}

/* ---- the history ------------------------------------------------------------------------------ */

/* Keep the time since when a condition holds; 0 = it does not. */
static void track (uint64_t *since_ns, bool holds, uint64_t now_ns)
{
    *since_ns = !holds ? 0 : *since_ns ? *since_ns : now_ns;
}

static bool exceeds (pxi_amount task, pxi_amount node)
{
    return task.cpus > node.cpus || task.memory_mib > node.memory_mib || task.gpus > node.gpus;
}

static void observe_nodes (allocation *one, const scaling_view *view)
{
    one->n_peers = one->n_live = one->n_left = 0;
    one->is_draining = false;
    for (const scaling_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
        if (node->job != one->id)
            continue;
        one->n_peers++;
        one->n_live += node->is_live;
        one->n_left += node->load.has_left != 0;
        one->has_begun |= node->load.used.cpus > 0;
        one->is_draining |= node->load.used.cpus && node->load.has_left;
        one->is_useful |= node->load.n_finished > 0;
        one->is_reached |= node->load.is_reached != 0;
        if (exceeds (node->load.capacity, one->capacity))
            one->capacity = node->load.capacity;
    }
}

static void observe_times (allocation *one, const scaling_view *view)
{
    const bool has_queued = view->queued[0].n > 0;
    if (one->n_peers && one->state == JOB_PENDING)
        one->state = JOB_RUNNING; /* squeue was asked less recently */
    if (one->state == JOB_RUNNING && !one->started_ns) {
        one->started_ns = view->now_ns;
        one->cancelled_ns = 0; /* that was meant only for a pending job */
    }
    /* NFS may show a peer only when it has left again. */
    const bool is_new = one->n_peers && !one->first_peer_ns;
    if (is_new)
        one->first_peer_ns = view->now_ns;
    if (one->state == JOB_ENDING && !one->n_left)
        one->last_peer_ns = view->now_ns; /* it may be suspended */
    if (!one->n_live && !is_new)
        return;
    one->last_peer_ns = view->now_ns;
    one->is_passed_over = has_queued;
    track (&one->unreached_ns, has_queued && !one->is_reached, view->now_ns);
    for (size_t i = 0; i < PXI_LOAD_SIZES_MAX && view->queued[i].n; i++) {
        if (one->capacity.cpus && exceeds (view->queued[i].each, one->capacity))
            one->too_large = view->queued[i].each;
    }
}

static waste judge (const allocation *one)
{
    if (one->is_useful || (one->cancelled_ns && !one->started_ns))
        return WASTE_NONE;
    if (!one->n_peers)
        return WASTE_NO_PEER;
    if (one->has_begun && strcmp (one->state_name, "COMPLETED") != 0)
        return strcmp (one->state_name, "TIMEOUT") == 0 ? WASTE_TIME_LIMIT : WASTE_INTERRUPTED;
    if (one->is_draining)
        return WASTE_NONE;
    if (one->unreached_ns)
        return WASTE_UNREACHABLE;
    if (one->too_large.cpus)
        return WASTE_TOO_SMALL;
    return one->is_passed_over ? WASTE_UNUSED : WASTE_NONE;
}

static void forget (scaling *of, allocation *gone, uint64_t now_ns)
{
    const waste cause = judge (gone);
    of->n_refused = 0; /* Slurm may limit the jobs of a user */
    of->retry_ns = 0;
    if (gone->is_useful)
        of->n_wasted = 0;
    if (cause != WASTE_NONE) {
        of->n_wasted++;
        of->cause = cause;
        of->wasted = *gone;
    }
    if (cause == WASTE_UNUSED || (cause != WASTE_NONE && of->n_wasted >= WASTED_MAX))
        of->paused_ns = now_ns + PAUSE_NS;
    of->n--;
    memmove (gone, gone + 1, (size_t)(of->all + of->n - gone) * sizeof *gone);
}

static void observe_allocations (scaling *of, const scaling_view *view)
{
    for (allocation *one = of->all; one < of->all + of->n;) {
        const bool was_useful = one->is_useful;
        observe_nodes (one, view);
        observe_times (one, view);
        if (one->is_useful && !was_useful) {
            of->has_been_useful = true;
            of->n_wasted = 0;
        }
        if (one->n_live) {
            of->node = one->capacity;
            of->n_nodes = (uint32_t)pxi_max (one->n_nodes, one->n_peers);
        }
        if (one->state == JOB_GONE)
            forget (of, one, view->now_ns);
        else
            one++;
    }
}

static void observe_failures (scaling *of, const scaling_view *view)
{
    const uint32_t n_refused_max = of->has_been_useful ? REFUSED_PROVEN_MAX : REFUSED_MAX;
    if (!view->queued[0].n && view->now_ns >= of->retry_ns + RETRY_MAX_NS)
        of->n_refused = 0;
    if (!of->n || (!view->queued[0].n && !view->has_running))
        of->paused_ns = 0;
    if (of->stopped_ns && view->now_ns >= of->stopped_ns)
        of->stopped_ns = of->n_wasted = of->n_refused = 0;
    if (!of->stopped_ns && !of->n && (of->n_wasted >= WASTED_MAX || of->n_refused >= n_refused_max))
        of->stopped_ns = view->now_ns + STOP_NS;
}

void scaling_observe (scaling *of, const scaling_view *view)
{
    observe_allocations (of, view);
    observe_failures (of, view);
    const estimate now = estimate_of (of, view);
    if (!of->short_ns)
        of->n_queued = count_queued (view);
    track (&of->short_ns, now.n_needed > now.n_coming, view->now_ns);
    track (&of->full_ns, now.n_starved > 0, view->now_ns);
    track (&of->spare_ns, now.n_needed < now.n_coming, view->now_ns);
}

/* ---- deciding --------------------------------------------------------------------------------- */

/* A job without loads may work all the same, if its nodes cannot write to the home directory just now. */
static bool is_dead_weight (const allocation *one, const scaling_view *view)
{
    if (one->n_live)
        return one->unreached_ns && view->now_ns - one->unreached_ns >= REACH_NS;
    if (view->has_running || one->is_draining)
        return false;
    return one->n_peers ? view->now_ns - one->last_peer_ns >= DESERT_NS
                        : view->now_ns - one->started_ns >= START_NS;
}

/* The newest pending allocation goes first, since it has the worst place in Slurm's queue. */
static const allocation *choose_cancelled (const scaling *of, const scaling_view *view)
{
    const bool has_spare =
        of->spare_ns && view->now_ns - of->spare_ns >= pxi_min (of->idle_ns, SPARE_NS);
    for (uint32_t i = of->n; i-- > 0;) {
        const allocation *one = &of->all[i];
        if (one->cancelled_ns && view->now_ns - one->cancelled_ns < CANCEL_NS)
            continue;
        if (one->state == JOB_PENDING ? has_spare || one->cancelled_ns
                                      : one->state == JOB_RUNNING && is_dead_weight (one, view))
            return one;
    }
    return NULL;
}

/* Return whether the shortage has lasted, and the queue is not about to be empty at its speed since then. */
static bool is_lasting (const scaling *of, const scaling_view *view)
{
    const uint64_t n = count_queued (view), lasted_ns = view->now_ns - of->short_ns;
    return of->short_ns && lasted_ns >= SETTLE_NS && view->now_ns - of->full_ns >= FULL_NS &&
           (double)n * (double)lasted_ns >= (double)pxi_above (of->n_queued, n) * HORIZON_NS;
}

/* Return how many more allocations the useless ones permit. */
static uint64_t count_permitted (const scaling *of, uint64_t now_ns)
{
    uint64_t n_useful = 0;
    bool awaits_verdict = false; /* on one that is ending, and has finished nothing */
    for (const allocation *one = of->all; one < of->all + of->n; one++) {
        n_useful += one->is_useful;
        awaits_verdict |= !one->is_useful && one->n_peers && !one->n_live &&
                          now_ns - one->last_peer_ns < DESERT_NS;
    }
    if (awaits_verdict || of->stopped_ns || now_ns < of->retry_ns || now_ns < of->paused_ns)
        return 0;
    if (of->n_wasted >= WASTED_MAX)
        return n_useful && n_useful == of->n;
    /* Those that have finished nothing yet are likely to reach the time limit, too. */
    if (of->n_wasted && of->cause == WASTE_TIME_LIMIT)
        return pxi_above (WASTED_MAX, of->n_wasted + of->n - n_useful);
    return ALLOCATIONS_MAX;
}

scaling_decision scaling_decide (const scaling *of, const scaling_view *view)
{
    const estimate now = estimate_of (of, view);
    uint64_t n_pending = now.n_coming; /* a cancelled job is in Slurm's queue until it is gone */
    for (uint32_t i = 0; i < of->n; i++)
        n_pending += of->all[i].state == JOB_PENDING && of->all[i].cancelled_ns;
    uint64_t n = pxi_above (now.n_starved, now.n_coming);
    if (!is_lasting (of, view))
        n = n && !now.has_nodes && !now.n_coming;
    n = pxi_min (n, pxi_min (pxi_above (of->n_max, of->n), pxi_above (of->backlog, n_pending)));
    return (scaling_decision){.n_submit = (uint32_t)pxi_min (n, count_permitted (of, view->now_ns)),
                              .cancel = choose_cancelled (of, view)};
}

/* ---- events ----------------------------------------------------------------------------------- */

allocation *scaling_find (scaling *in, uint64_t id)
{
    const allocation *found = find (in, id);
    return found ? &in->all[found - in->all] : NULL;
}

allocation *scaling_add (scaling *to, uint64_t id, const char *cluster)
{
    if (to->n == ALLOCATIONS_MAX)
        return NULL;
    allocation *added = &to->all[to->n++];
    *added = (allocation){.id = id};
    pxi_format (added->cluster, sizeof added->cluster, "%s", cluster);
    to->n_refused = 0;
    return added;
}

void scaling_refused (scaling *of, uint64_t now_ns)
{
    of->n_refused++;
    of->retry_ns = now_ns + pxi_min (PXI_SECOND << pxi_min (of->n_refused, 8), RETRY_MAX_NS);
}

static void explain_size (pxi_printer *to, pxi_amount task, pxi_amount node)
{
    const char *what = "CPUs", *option = "--cpus-per-task";
    uint64_t needed = task.cpus, there = node.cpus;
    if (task.gpus > node.gpus) {
        what = "GPUs", option = "--gpus-per-node";
        needed = task.gpus, there = node.gpus;
    } else if (task.memory_mib > node.memory_mib) {
        what = "MiB of memory", option = "--mem";
        needed = task.memory_mib, there = node.memory_mib;
    }
    pxi_print (to,
               "has too few %s: %" PRIu64 " on a node, but a task needs %" PRIu64
               ". Request more with %s in --slurm",
               what, there, needed, option);
}

void scaling_explain (const allocation *one, waste cause, char why[SCALING_WHY_SIZE])
{
    pxi_printer to = {why, SCALING_WHY_SIZE, 0};
    pxi_print (&to, "Slurm job %" PRIu64 " ", one->id);
    if (cause == WASTE_NO_PEER)
        pxi_print (&to, "started no peer. Check that the nodes can access your home directory and "
                        "your installation of peerexec");
    else if (cause == WASTE_UNREACHABLE)
        pxi_print (&to, "had unreachable nodes. This host must be able to open TCP connections to "
                        "them; otherwise run peer-up inside an allocation");
    else if (cause == WASTE_TIME_LIMIT)
        pxi_print (&to, "reached its time limit, which is shorter than a task. Raise --time in "
                        "--slurm");
    else if (cause == WASTE_INTERRUPTED)
        pxi_print (&to, "ended while its first tasks were running, %s%s. sacct shows the details",
                   one->state_name[0] ? "in the state " : "perhaps at its time limit",
                   one->state_name);
    else if (cause == WASTE_TOO_SMALL)
        explain_size (&to, one->too_large, one->capacity);
    else
        pxi_print (&to, "got none of the queued tasks. The tasks may be waiting for each other, or "
                        "may need a different kind of node");
}
