/* A subtask of a proxy has an item only while it is away. If the core repeats it on this peer, that attempt is an
 * ordinary run of the pool. */
#include "exec/proxy.h"

#include <stdlib.h>

#include "base/clock.h"
#include "exec/away.h"
#include "exec/branch.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/run.h"

/* Threads outside the pool write to the lanes of its own threads, which are idle meanwhile. */
typedef struct pxi_proxy_lane {
    pxi_pen pen;
    bool is_used;
} lane;

static uint32_t task_of (const pxi_pool *pool, const pxi_proxy *proxy)
{
    return (uint32_t)pxi_pool_task_index (pool, proxy->function);
}

/* ---- monitors (with the lock) ------------------------------------------------------------------ */

static pxi_kind_count *counters_of (const pxi_pool *pool, const pxi_proxy *proxy)
{
    return pool->config.activity && pool->config.n_lanes
               ? pxi_pen_kind (&(pxi_pen){.lane = pool->config.activity->lanes},
                               task_of (pool, proxy))
               : NULL;
}

static void count_known (const px_task *root, const pxi_proxy *proxy, uint64_t n)
{
    pxi_kind_count *counters = counters_of (root->fiber->pool, proxy);
    root->fiber->run->n_known += n;
    if (counters)
        counters->known += n;
}

static pxi_pen *take_pen (pxi_pool *pool)
{
    const uint32_t n = pool->config.activity ? pool->config.n_lanes : 0;
    if (n && !pool->proxy_lanes)
        pool->proxy_lanes = calloc (n, sizeof (lane));
    for (uint32_t i = 0; pool->proxy_lanes && i < n && i < pool->config.slots; i++) {
        lane *found = &pool->proxy_lanes[i];
        if (found->is_used)
            continue;
        found->is_used = true;
        found->pen.lane = &pool->config.activity->lanes[i];
        found->pen.lane->is_used = 1;
        return &found->pen;
    }
    return NULL;
}

/* ---- the owner --------------------------------------------------------------------------------- */

bool pxi_proxy_open (px_task *root, pxi_proxy *proxy)
{
    pxi_pool *pool = root->fiber->pool;
    proxy->attempts = calloc (proxy->n_subtasks + 1, sizeof *proxy->attempts);
    pthread_mutex_lock (&pool->lock);
    pxi_open_branch *branch = proxy->branch = proxy->attempts ? pxi_away_new_branch (root) : NULL;
    if (branch) {
        branch->point = proxy->point;
        branch->number = pxi_away_number (pool, proxy->point, &branch->rises);
        branch->react_context = proxy;
        pxi_list_add_last (&pool->proxies, &proxy->in_pool);
        count_known (root, proxy, proxy->n_subtasks);
        pxi_pool_tell_ranges (pool);
    } else {
        free (proxy->attempts);
    }
    pthread_mutex_unlock (&pool->lock);
    pxi_run_tell_progress (pool, root->fiber->run, pxi_clock_ns ());
    return branch != NULL;
}

void pxi_proxy_close (pxi_proxy *proxy)
{
    const px_task *root = proxy->branch->task;
    pxi_pool *pool = root->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    pxi_list_remove (&proxy->in_pool);
    count_known (root, proxy, proxy->n_counted - proxy->n_subtasks);
    pxi_item *withdrawn = pxi_away_free_branch (pool, proxy->branch);
    proxy->branch = NULL;
    pxi_pool_tell_none (pool);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
    free (proxy->attempts);
}

/* With the lock. */
static void tell_offer (pxi_pool *pool, pxi_proxy *proxy)
{
    if (atomic_exchange (&proxy->has_offer, false))
        pxi_pool_tell_ranges (pool);
}

void pxi_proxy_begin (px_task *root, pxi_proxy *proxy, pxi_proxy_stint *stint)
{
    pxi_pool *pool = root->fiber->pool;
    stint->began_ns = pxi_clock_ns ();
    pthread_mutex_lock (&pool->lock);
    proxy->n_counted += !stint->was_away;
    count_known (root, proxy, !stint->was_away && !proxy->branch);
    if ((stint->pen = take_pen (pool)))
        pxi_pen_runs (stint->pen, task_of (pool, proxy), stint->began_ns);
    tell_offer (pool, proxy);
    pxi_pool_tell_none (pool);
    pthread_mutex_unlock (&pool->lock);
}

static void describe (pxi_item *item, px_task *root, const pxi_proxy *proxy)
{
    item->is_proxied = true;
    item->owner = root;
    item->task = task_of (root->fiber->pool, proxy);
    item->input_size = proxy->input_size;
}

void pxi_proxy_end (px_task *root, const pxi_proxy *proxy, const pxi_proxy_stint *stint)
{
    pxi_pool *pool = root->fiber->pool;
    pxi_pool_run *run = root->fiber->run;
    pxi_kind_count *counters = counters_of (pool, proxy);
    const uint64_t now_ns = pxi_clock_ns ();
    pxi_item item = {.input = stint->input};
    describe (&item, root, proxy);
    run->n_done += !stint->was_away;
    if (counters) {
        counters->done += !stint->was_away;
        counters->n_timed++;
        counters->timed_ns += now_ns - stint->began_ns;
    }
    pthread_mutex_lock (&pool->lock);
    if (stint->pen) {
        pxi_pen_spent (stint->pen, item.task, stint->began_ns, now_ns, 1);
        pxi_pen_rests (stint->pen);
        PXI_LIST_ENTRY (stint->pen, lane, pen)->is_used = false;
    }
    pthread_mutex_unlock (&pool->lock);
    pxi_run_tell_duration (pool, &item, stint->began_ns, now_ns, false);
    pxi_run_tell_progress (pool, run, now_ns);
}

void pxi_proxy_occupy (px_task *root, uint32_t n_threads)
{
    pxi_pool *pool = root->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    const uint64_t now_ns = pxi_clock_ns ();
    root->fiber->run->slot_ns += pool->n_outside * (now_ns - pool->outside_ns);
    pool->n_outside = n_threads;
    pool->outside_ns = now_ns;
    pxi_pool_tell_active (pool);
    pthread_mutex_unlock (&pool->lock);
    pxi_run_tell_progress (pool, root->fiber->run, now_ns);
}

/* ---- the pool ---------------------------------------------------------------------------------- */

static uint32_t n_takeable (const pxi_proxy *proxy)
{
    const pxi_open_branch *branch = proxy->branch;
    return branch->number > 0 && !branch->capped && !branch->task->fiber->run->stopped
               ? proxy->n_waiting
               : 0;
}

uint32_t pxi_proxies_waiting (const pxi_pool *pool)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_proxy, proxy, in_pool, &pool->proxies)
        n += n_takeable (proxy);
    return n;
}

pxi_item *pxi_proxies_take (pxi_pool *pool, uint64_t peer)
{
    PXI_LIST_EACH_OF (pxi_proxy, proxy, in_pool, &pool->proxies) {
        pxi_item *item = n_takeable (proxy) ? pxi_item_make () : NULL;
        size_t index;
        if (item && proxy->ops->pick (proxy, peer, &index, item->inline_input)) {
            describe (item, proxy->branch->task, proxy);
            item->branch = proxy->branch;
            item->index = index;
            item->input = item->inline_input;
            item->attempts = proxy->attempts[index];
            return item;
        }
        free (item);
    }
    return NULL;
}

/* One that has crashed its executor comes back only if no other peer can try it. */
void pxi_proxy_give_back (pxi_item *item)
{
    pxi_proxy *proxy = item->branch->react_context;
    proxy->attempts[item->index] = item->attempts;
    if (item->crashes)
        proxy->ops->end (proxy, item->index, &(px_outcome){.code = PX_ELOST}, NULL);
    else
        proxy->ops->give_back (proxy, item->index);
    pxi_item_free (NULL, item);
}

void pxi_proxy_complete (pxi_item *item)
{
    pxi_proxy *proxy = item->branch->react_context;
    pxi_kind_count *counters = counters_of (item->owner->fiber->pool, proxy);
    px_outcome outcome;
    proxy->n_counted++;
    if (counters)
        counters->done++;
    pxi_item_outcome (item, &outcome);
    proxy->ops->end (proxy, item->index, &outcome, item->result);
    tell_offer (item->owner->fiber->pool, proxy);
    pxi_item_free (NULL, item);
}
