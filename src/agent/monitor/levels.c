/* Levels are never freed or moved, so callers keep pointers to them. A level whose parent is still unknown is listed
 * as an outermost loop. */
#include "agent/monitor/levels.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/number.h"
#include "base/print.h"

struct pxi_level {
    pxi_levels *tree;
    char point[PX_POINT_SIZE_MAX + 1], parent_point[PX_POINT_SIZE_MAX + 1];
    uint32_t depth;
    _Atomic uint64_t n_local_calls, n_local_items;
    /* Under the tree's lock. */
    pxi_level *parent;
    uint64_t n_remote_calls, n_remote_items;
    uint32_t n_hosts;
    pxi_loop_host *hosts; /* the remote ones */
    bool is_selected;     /* for the current listing; if so, its parent is too */
};

struct pxi_levels {
    pthread_mutex_t lock;
    char own_name[PXI_NAME_SIZE]; /* of this process as a peer; "" = not known yet */
    uint32_t n;
    pxi_level *all[PXI_LEVELS_MAX]; /* the oldest first */
};

/* ---- counting -------------------------------------------------------------------------------- */

pxi_levels *pxi_levels_new (void)
{
    pxi_levels *levels = calloc (1, sizeof *levels);
    if (levels)
        pthread_mutex_init (&levels->lock, NULL);
    return levels;
}

/* Link two levels if one is the other's missing parent. Depths rise along links, so there is no cycle. */
static void adopt (pxi_level *parent, pxi_level *child)
{
    if (!child->parent && child->depth && child->depth - 1 == parent->depth &&
        strcmp (child->parent_point, parent->point) == 0)
        child->parent = parent;
}

/* The deepest level of a recursion also stands for the loops inside it. */
static pxi_level *find_level (pxi_levels *levels, const pxi_level *wanted)
{
    const bool is_own_parent = strcmp (wanted->point, wanted->parent_point) == 0;
    for (uint32_t i = 0; i < levels->n; i++) {
        pxi_level *at = levels->all[i];
        if (at->depth == wanted->depth && strcmp (at->point, wanted->point) == 0 &&
            (is_own_parent || strcmp (at->parent_point, wanted->parent_point) == 0))
            return at;
    }
    pxi_level *added = levels->n < PXI_LEVELS_MAX ? malloc (sizeof *added) : NULL;
    if (!added)
        return NULL;
    *added = *wanted;
    for (uint32_t i = 0; i < levels->n; i++) {
        adopt (levels->all[i], added);
        adopt (added, levels->all[i]);
    }
    return levels->all[levels->n++] = added;
}

pxi_level *pxi_levels_find (pxi_levels *levels, const char *point, const char *parent,
                            uint32_t depth)
{
    if (!levels)
        return NULL;
    pxi_level wanted = {.tree = levels, .depth = depth};
    pxi_description_line (wanted.point, sizeof wanted.point, point);
    pxi_description_line (wanted.parent_point, sizeof wanted.parent_point, parent);
    pthread_mutex_lock (&levels->lock);
    pxi_level *found = find_level (levels, &wanted);
    pthread_mutex_unlock (&levels->lock);
    return found;
}

/* Return the counts of a remote host, which is added if it is new. NULL = there is no room. */
static pxi_loop_host *find_host (pxi_level *level, const char *name)
{
    pxi_loop_host wanted = {0};
    pxi_description_line (wanted.peer, sizeof wanted.peer, name);
    for (uint32_t i = 0; i < level->n_hosts; i++) {
        if (strcmp (level->hosts[i].peer, wanted.peer) == 0)
            return &level->hosts[i];
    }
    pxi_loop_host *hosts = level->n_hosts < PXI_LEVEL_HOSTS_MAX
                               ? realloc (level->hosts, (level->n_hosts + 1) * sizeof *hosts)
                               : NULL;
    if (!hosts)
        return NULL;
    level->hosts = hosts;
    hosts[level->n_hosts] = wanted;
    return &hosts[level->n_hosts++];
}

/* The submitter may run items of a worker's inner loop, which that worker reports under the submitter's name. */
static bool is_own_name (const pxi_level *level, const char *host)
{
    pthread_mutex_lock (&level->tree->lock);
    const bool is_own = level->depth && *host && strcmp (host, level->tree->own_name) == 0;
    pthread_mutex_unlock (&level->tree->lock);
    return is_own;
}

void pxi_level_count (pxi_level *level, const char *host, uint64_t n_calls, uint64_t n_items)
{
    if (!level || !(n_calls || n_items))
        return;
    if (!host || is_own_name (level, host)) {
        atomic_fetch_add_explicit (&level->n_local_calls, n_calls, memory_order_relaxed);
        atomic_fetch_add_explicit (&level->n_local_items, n_items, memory_order_relaxed);
        return;
    }
    pthread_mutex_lock (&level->tree->lock);
    level->n_remote_calls += n_calls;
    level->n_remote_items += n_items;
    pxi_loop_host *counts = find_host (level, host);
    if (counts) {
        counts->n_calls += n_calls;
        counts->n_items += n_items;
    }
    pthread_mutex_unlock (&level->tree->lock);
}

/* ---- listing, under the lock ----------------------------------------------------------------- */

static bool is_listed_before (const pxi_loop_host *a, const pxi_loop_host *b)
{
    if (!a->n_calls != !b->n_calls)
        return a->n_calls != 0;
    return a->n_items != b->n_items ? a->n_items > b->n_items : strcmp (a->peer, b->peer) < 0;
}

/* Count a host, and insert it into the sorted list unless it comes after the end. */
static void list_host (pxi_loop_level *to, const pxi_loop_host *host)
{
    size_t at = pxi_loop_level_n_listed (to);
    for (; at && is_listed_before (host, &to->hosts[at - 1]); at--) {
        if (at < PXI_LOOP_HOSTS_MAX)
            to->hosts[at] = to->hosts[at - 1];
    }
    if (at < PXI_LOOP_HOSTS_MAX)
        to->hosts[at] = *host;
    to->n_hosts++;
}

static pxi_loop_level summarize (const pxi_level *level, const char *local_name)
{
    pxi_loop_host local = {.n_calls = level->n_local_calls, .n_items = level->n_local_items};
    pxi_loop_level summary = {.n_calls = local.n_calls + level->n_remote_calls,
                              .n_items = local.n_items + level->n_remote_items,
                              .n_remote_items = level->n_remote_items};
    memcpy (summary.point, level->point, sizeof summary.point);
    for (const pxi_level *at = level->parent; at; at = at->parent)
        summary.depth++;
    pxi_description_line (local.peer, sizeof local.peer, local_name);
    if (local.n_calls || local.n_items)
        list_host (&summary, &local);
    for (uint32_t i = 0; i < level->n_hosts; i++)
        list_host (&summary, &level->hosts[i]);
    return summary;
}

/* Deselect and return the level that comes after `last` in depth-first order. NULL is the start and the end. */
static pxi_level *take_next (pxi_levels *levels, const pxi_level *last)
{
    for (const pxi_level *parent = last;; parent = parent->parent) {
        for (uint32_t i = 0; i < levels->n; i++) {
            pxi_level *at = levels->all[i];
            if (at->is_selected && at->parent == parent) {
                at->is_selected = false;
                return at;
            }
        }
        if (!parent)
            return NULL;
    }
}

static void select_with_ancestors (pxi_level *level)
{
    for (; level; level = level->parent)
        level->is_selected = true;
}

static void report_hosts (const pxi_loop_level *of, pxi_log_sink *log)
{
    char text[PXI_LOG_TEXT_MAX] = "";
    pxi_printer line = {text, sizeof text, 0};
    pxi_loop_host host;
    for (size_t i = 0; pxi_loop_level_host (of, i, &host); i++) {
        pxi_print (&line, "%s%s (%" PRIu64, i ? ", " : "", host.peer, host.n_items);
        if (host.n_calls)
            pxi_print (&line, ", master of %" PRIu64 " call%s", host.n_calls,
                       host.n_calls == 1 ? "" : "s");
        pxi_print (&line, ")");
    }
    pxi_log (log, PX_LOG_NOTICE, "report", "%*s  by host: %s", 2 * (int)of->depth, "", text);
}

static void report_level (const pxi_level *level, pxi_log_sink *log)
{
    const pxi_loop_level sum = summarize (level, "this host");
    pxi_log (log, PX_LOG_NOTICE, "report",
             "%*s%s: %" PRIu64 " of %" PRIu64 " items (%.1f %%) ran remotely, in %" PRIu64
             " call%s",
             2 * (int)sum.depth, "", sum.point, sum.n_remote_items, sum.n_items,
             100 * (double)sum.n_remote_items / (double)pxi_max (sum.n_items, 1), sum.n_calls,
             sum.n_calls == 1 ? "" : "s");
    if (level->n_hosts)
        report_hosts (&sum, log);
}

void pxi_levels_report (pxi_levels *levels, pxi_log_sink *log)
{
    if (!levels)
        return;
    pthread_mutex_lock (&levels->lock);
    for (uint32_t i = 0; i < levels->n; i++) {
        if (levels->all[i]->n_local_items || levels->all[i]->n_remote_items)
            select_with_ancestors (levels->all[i]);
    }
    for (const pxi_level *at = take_next (levels, NULL); at; at = take_next (levels, at))
        report_level (at, log);
    pthread_mutex_unlock (&levels->lock);
}

void pxi_levels_show (pxi_agent *agent, pxi_levels *levels)
{
    if (!agent || !levels)
        return;
    pthread_mutex_lock (&levels->lock);
    memcpy (levels->own_name, agent->name, sizeof levels->own_name);
    pthread_mutex_unlock (&levels->lock);
    agent->look->levels = levels;
}

pxi_levels *pxi_levels_shown (const pxi_agent *agent)
{
    return agent->look->levels;
}

static bool is_larger (const pxi_level *a, const pxi_level *b)
{
    return a->n_remote_items != b->n_remote_items ? a->n_remote_items > b->n_remote_items
                                                  : a->n_local_items > b->n_local_items;
}

/* Select one more level: the next one on the path to the largest level that is not selected. */
static void select_toward_largest (pxi_levels *levels)
{
    pxi_level *next = NULL;
    for (uint32_t i = 0; i < levels->n; i++) {
        if (!levels->all[i]->is_selected && (!next || is_larger (levels->all[i], next)))
            next = levels->all[i];
    }
    if (!next)
        return;
    while (next->parent && !next->parent->is_selected)
        next = next->parent;
    next->is_selected = true;
}

void pxi_levels_describe (pxi_levels *levels, const char *local_name, pxi_description *to)
{
    if (!levels)
        return;
    pthread_mutex_lock (&levels->lock);
    for (uint32_t i = 0; i < PXI_LOOP_LEVELS_MAX; i++)
        select_toward_largest (levels);
    to->n_loops = 0;
    for (const pxi_level *at = take_next (levels, NULL); at; at = take_next (levels, at))
        to->loops[to->n_loops++] = summarize (at, local_name);
    to->n_loops_cut = levels->n - to->n_loops;
    pthread_mutex_unlock (&levels->lock);
}
