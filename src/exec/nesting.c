/* A waiting task holds its stack, its subtasks with their inputs and results, and whatever it has allocated itself.
 * Counting those would slow down every spawn, and still miss the last. So the pool measures instead: whenever its
 * stacks are deeper than at the last sample, it samples the size of the process and attributes the growth to them.
 *
 * A process also grows for other reasons, which must not fail a job:
 * - a task allocates a large table. One sample counts for a small part of the limit at most;
 * - a long search fills a table, and reaches a new depth now and then. If many tasks have finished since the last
 *   sample, growth counts only in proportion to the new depth;
 * - a wide or shallow tree has large inputs. Only a task with many ancestors fails.
 * When the stacks have shrunk to a half, the measurement starts over.
 *
 * Threads: those of the pool, on slow paths only. One thread samples at a time, and the others do not wait for it. */
#include "exec/nesting.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>

#include "base/cgroup.h"
#include "base/clock.h"
#include "base/number.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/reuse.h"
#include "exec/run.h"

enum {
    MEMORY_PART = 16, /* nested tasks may hold this fraction of the host's memory */
    SAMPLE_PART = 8,  /* one sample counts for this fraction of the limit at most */
    LEVELS_MIN = 64,  /* deeper than any balanced tree */
    /* A recursion that only descends finishes less than one task for this many new bytes of stack. */
    STACK_BYTES_PER_TASK = 8,
    HELD_PER_STACK_BYTE_MAX = 1024, /* in a recursion that finishes more */
    SAMPLE_STACK_SIZE = 24 << 10,   /* free stack that a sample needs */
};
#define PAUSE_NS (2 * PXI_MS) /* between two samples, which take about 20 us each */

/* Each change of peers counts as one level. */
static bool is_deep (const px_task *task)
{
    uint64_t n_levels = task->fiber->run->trail.n_hops;
    for (; task && n_levels < LEVELS_MIN; task = task->item->owner)
        n_levels++;
    return n_levels >= LEVELS_MIN;
}

/* Searches for cycles are periodic, so a cycle may reach the limit first. It is the more precise cause. */
static void fail_run (pxi_fiber *fiber)
{
    char name[PX_TASK_NAME_SIZE], message[256];
    pxi_pool *pool = fiber->pool;
    pool->nesting.has_failed = true;
    if (pxi_cycle_check_all (fiber))
        return;
    pxi_pool_name_task (pool, fiber->task->item, name);
    snprintf (
        message, sizeof message,
        "subtasks are nested so deeply that the waiting tasks exceed their memory limit of %" PRIu64
        " MiB (1/%d of the total memory), and hold %" PRId64 " MiB: check for infinite recursion",
        pool->nesting.limit_bytes >> 20, MEMORY_PART, pool->nesting.held_bytes >> 20);
    const px_failure why = {
        .code = PX_ENOMEM, .task = name, .peer = pool->config.peer_name, .message = message};
    pthread_mutex_lock (&pool->lock);
    pxi_item *withdrawn = pxi_run_fail (pool, fiber->run, &why);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
}

/* Add the growth since the last sample, which may be negative. */
static void attribute (pxi_nesting *nesting, const struct pxi_nesting_sample *now)
{
    int64_t growth = (int64_t)(now->memory_bytes - nesting->last.memory_bytes);
    uint64_t deeper = now->stack_bytes - nesting->last.stack_bytes;
    bool only_descends = (now->n_done - nesting->last.n_done) * STACK_BYTES_PER_TASK < deeper;
    if (growth > 0 && !only_descends)
        growth = (int64_t)pxi_min ((uint64_t)growth, deeper * HELD_PER_STACK_BYTE_MAX);
    if (!nesting->limit_bytes)
        nesting->limit_bytes = pxi_memory_total () / MEMORY_PART;
    int64_t most = (int64_t)(nesting->limit_bytes / SAMPLE_PART);
    nesting->held_bytes += growth;
    nesting->counted_bytes += growth < most ? growth : most;
    if (nesting->counted_bytes < 0)
        nesting->counted_bytes = nesting->held_bytes = 0;
}

/* Take a sample if the stacks have grown. Return false if they have not. */
static bool sample (pxi_nesting *nesting)
{
    struct pxi_nesting_sample now = {atomic_load (&nesting->stack_bytes),
                                     atomic_load (&nesting->n_done), 0};
    if (now.stack_bytes < nesting->last.stack_bytes / 2) {
        nesting->last = now;
        nesting->counted_bytes = nesting->held_bytes = 0;
    }
    if (now.stack_bytes <= nesting->last.stack_bytes)
        return false;
    now.memory_bytes = pxi_max (pxi_memory_used (), now.stack_bytes); /* without /proc, too */
    if (nesting->last.memory_bytes)
        attribute (nesting, &now);
    nesting->last = now;
    return true;
}

void pxi_nesting_check (pxi_fiber *fiber, const void *here, uint64_t now_ns)
{
    pxi_nesting *nesting = &fiber->pool->nesting;
    size_t depth = (size_t)(fiber->stack->low + fiber->stack->size - (const char *)here);
    if (depth <= fiber->depth || depth > fiber->stack->size || !fiber->task)
        return;
    atomic_fetch_add_explicit (&nesting->stack_bytes, depth - fiber->depth, memory_order_relaxed);
    fiber->depth = depth;
    if (fiber->stack->size - depth < SAMPLE_STACK_SIZE ||
        now_ns < atomic_load_explicit (&nesting->next_ns, memory_order_relaxed) ||
        atomic_exchange (&nesting->is_sampling, true))
        return;
    atomic_store_explicit (&nesting->next_ns, now_ns + PAUSE_NS, memory_order_relaxed);
    /* One level may hold many megabytes, so check the next level, too. */
    if (sample (nesting) && fiber->low < (const char *)here) {
        fiber->low = here;
        atomic_store (&fiber->thread->room, 0); /* it was computed from `low` */
    }
    if (nesting->counted_bytes > (int64_t)nesting->limit_bytes && is_deep (fiber->task))
        fail_run (fiber);
    atomic_store (&nesting->is_sampling, false);
}

/* Memory that malloc () keeps would serve the next recursion without any growth, and so double its limit. */
void pxi_nesting_fini (const pxi_nesting *nesting)
{
    if (nesting->has_failed)
        malloc_trim (0);
}

void pxi_nesting_end (pxi_fiber *fiber)
{
    if (fiber->depth)
        atomic_fetch_sub_explicit (&fiber->pool->nesting.stack_bytes, fiber->depth,
                                   memory_order_relaxed);
    fiber->depth = 0;
}
