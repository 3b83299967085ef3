/* Tasks that ask for themselves: an ancestor of a task has the same function, input, range and shared bytes. As tasks
 * are pure functions, such a chain has no end.
 *
 * Nobody counts how deep a task is, since that would cost each subtask something. Instead a thread looks at the
 * ancestors of a task now and then: when the task begins to wait, opens a range, has copied a large input or has used a
 * further part of its stack. A chain without an end soon does one of them. Looking takes no more than a thousandth of
 * a thread's time, except in chains of more than LOOKS_LEAST tasks.
 *
 * A look goes up from the task, and compares each ancestor with one that it has passed. That one is replaced whenever
 * the distance has become a power of two (Brent, 1980). So a look needs no memory, and finds a cycle also above a few
 * tasks that do not belong to it.
 *
 * The whole run fails then. If only a subtask failed, a task that asks for several would go on with the next one, and
 * so on at each level.
 *
 * A task may ask for itself a few times without harm, if it is not quite pure: to try again, say. So one repetition
 * counts only if it is far away.
 *
 * If a chain goes from peer to peer, each of them has only a part of it. So an attempt carries the number of such hops
 * and, after the first few, the digest of one request that the chain has passed (pxi_trail). It is compared with each
 * request that arrives, and replaced in the same way. The failure goes back along the chain, and each peer adds its
 * steps.
 *
 * Threads: those of the pool, and the agent's for what comes back. Ancestors wait for the task, so they exist, and what
 * is read of them does not change. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/steps.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/reuse.h"
#include "exec/run.h"
#include "exec/task.h"

enum {
    ENOUGH = 4, /* repetitions of a request */
    FAR = 64,   /* ancestors between two of them, where one is enough */
    /* ancestors; twice as many after each look that did not reach the end of the chain, */
    LOOKS_LEAST = 8192,
    LOOKS_MOST = 1 << 20,
    HOPS_LEAST = 8, /* from peer to peer, before any request is kept */
    PART = 1000,    /* of a thread's time */
    PART_OF_LONG = 50,
};
#define PAUSE_LEAST_NS PXI_MS /* between two looks of a thread */
#define PAUSE_NS (50 * PXI_MS)

/* ---- the same request ------------------------------------------------------------------------ */

static bool same_bytes (const void *a, size_t a_size, const void *b, size_t b_size)
{
    return a_size == b_size && (a == b || !a_size || !memcmp (a, b, a_size));
}

static bool same_shared (const pxi_item *a, const pxi_item *b)
{
    const pxi_bytes *of_a = pxi_item_shared_bytes (a), *of_b = pxi_item_shared_bytes (b);
    return same_bytes (pxi_bytes_data (of_a), pxi_bytes_size (of_a), pxi_bytes_data (of_b),
                       pxi_bytes_size (of_b));
}

/* Return whether two items ask for the same. For chunks, only their ranges count: where one is cut says nothing. */
static bool is_same (const pxi_item *a, const pxi_item *b)
{
    if (a->typed != b->typed)
        return false;
    if (a->typed)
        return !memcmp (pxi_item_input (a), pxi_item_input (b), a->typed->input_size);
    if (a->task != b->task || pxi_item_is_chunk (a) != pxi_item_is_chunk (b))
        return false;
    if (pxi_item_is_chunk (a))
        return a->branch->range->def == b->branch->range->def &&
               a->branch->range->ops->is_same (a->branch->range, b->branch->range) &&
               same_shared (a, b);
    return same_bytes (a->input, a->input_size, b->input, b->input_size) && same_shared (a, b);
}

static const pxi_item *above (const pxi_item *item)
{
    return item->owner ? item->owner->item : NULL;
}

/* Return an ancestor whose request is repeated further up; NULL = none was found. *n_looks: how many to look at, then
 * how many there were. */
static const pxi_item *find_repeated (const pxi_item *item, uint32_t *n_looks)
{
    const pxi_item *kept = item;
    uint32_t n_same = 0, most = *n_looks, n = 0, kept_at = 0;
    while (++n < most && (item = above (item))) {
        if (is_same (kept, item) && (++n_same == ENOUGH || n - kept_at >= FAR))
            return kept;
        if (n & (n - 1))
            continue;
        kept = item;
        kept_at = n;
        n_same = 0;
    }
    *n_looks = n;
    return NULL;
}

/* ---- what is said of it ---------------------------------------------------------------------- */

void pxi_cycle_add (const pxi_pool *pool, const pxi_item *item, char steps[PXI_STEPS_SIZE])
{
    char step[PXI_STEP_SIZE];
    const char *task = pool->config.module->task_names[pxi_pool_task_of (pool, item)];
    if (pxi_item_is_chunk (item))
        item->branch->range->ops->name (item->branch->range, step, PXI_STEP_SIZE);
    else
        pxi_step_name (step, task, pxi_item_input (item),
                       item->typed ? item->typed->input_size : item->input_size);
    pxi_steps_add (steps, step);
}

static void name_steps (const pxi_pool *pool, const pxi_item *last, char steps[PXI_STEPS_SIZE])
{
    const pxi_item *item = last;
    steps[0] = '\0';
    do {
        pxi_cycle_add (pool, item, steps);
        item = above (item);
    } while (!is_same (item, last));
    pxi_cycle_add (pool, item, steps);
}

static pxi_item *fail_with (pxi_pool *pool, pxi_pool_run *run, px_failure why, const char *steps)
{
    char message[sizeof PXI_STEPS_SELF + PXI_STEPS_SIZE];
    snprintf (message, sizeof message, PXI_STEPS_SELF "%s", steps);
    why.message = message;
    return pxi_run_fail (pool, run, &why);
}

static void fail_run (pxi_pool *pool, const pxi_item *repeated, const char *steps)
{
    char name[PX_TASK_NAME_SIZE];
    pxi_pool_name_task (pool, repeated, name);
    const px_failure why = {.code = PX_ECYCLE, .task = name, .peer = pool->config.peer_name};
    pthread_mutex_lock (&pool->lock);
    pxi_item *withdrawn = fail_with (pool, pxi_item_run (repeated), why, steps);
    pthread_mutex_unlock (&pool->lock);
    pxi_item_complete_all (withdrawn);
}

/* ---- chains over several peers --------------------------------------------------------------- */

void pxi_cycle_arrived (pxi_pool *pool, const pxi_item *root)
{
    pxi_trail *trail = &root->run->trail;
    if (trail->n_hops < HOPS_LEAST)
        return;
    pxi_request_name name = pxi_reuse_name_root (pool, root);
    if (pxi_same_request (&name, &trail->kept)) {
        char steps[PXI_STEPS_SIZE] = "";
        pxi_cycle_add (pool, root, steps);
        fail_run (pool, root, steps);
    } else if (!pxi_is_request (&trail->kept) || !(trail->n_hops & (trail->n_hops - 1))) {
        trail->kept = name;
    }
}

static const px_failure *find_cycle (const pxi_chain *chain)
{
    for (size_t i = 0; i < chain->n_failures; i++) {
        if (chain->failures[i].code == PX_ECYCLE)
            return &chain->failures[i];
    }
    return NULL;
}

/* The other peer names the subtask as the first step. The steps above it are those of this run. */
pxi_item *pxi_cycle_returned (pxi_pool *pool, const pxi_item *item, const pxi_chain *chain)
{
    char steps[PXI_STEPS_SIZE];
    const px_failure *why = find_cycle (chain);
    if (!why)
        return NULL;
    snprintf (steps, sizeof steps, "%s",
              why->message + strnlen (why->message, strlen (PXI_STEPS_SELF)));
    for (const pxi_item *at = above (item); at && !pxi_steps_are_closed (steps); at = above (at))
        pxi_cycle_add (pool, at, steps);
    return fail_with (pool, pxi_item_run (item), *why, steps);
}

/* The subtask computes the request, for which others here wait. All runs are of one job, which fails as a whole. */
pxi_item *pxi_cycle_told (pxi_pool *pool, const pxi_cmd_complete *command)
{
    pxi_chain chain;
    pxi_item *withdrawn = NULL;
    pxi_list *first = pxi_list_first (&pool->runs);
    if (!command->known || !first || pxi_chain_decode (command->outcome.chain, &chain) != PX_OK)
        return NULL;
    const px_failure *why = find_cycle (&chain);
    if (why)
        withdrawn = pxi_run_fail (pool, PXI_LIST_ENTRY (first, pxi_pool_run, in_pool), why);
    pxi_chain_fini (&chain);
    return withdrawn;
}

/* ---- when a thread looks --------------------------------------------------------------------- */

static uint64_t pause_after (uint64_t took_ns)
{
    uint64_t pause_ns = PAUSE_LEAST_NS + PART * took_ns;
    pause_ns = pause_ns < PAUSE_NS ? pause_ns : PAUSE_NS;
    return pause_ns > PART_OF_LONG * took_ns ? pause_ns : PART_OF_LONG * took_ns;
}

/* Fail the run and return true if there is a cycle. `n_looks` is as for find_repeated (). */
static bool fail_if_cyclic (const pxi_fiber *fiber, uint32_t *n_looks)
{
    char steps[PXI_STEPS_SIZE];
    const pxi_item *repeated = find_repeated (fiber->task->item, n_looks);
    if (repeated) {
        name_steps (fiber->pool, repeated, steps);
        fail_run (fiber->pool, repeated, steps);
    }
    return repeated != NULL;
}

bool pxi_cycle_check_all (const pxi_fiber *fiber)
{
    return fail_if_cyclic (fiber, &(uint32_t){UINT32_MAX});
}

void pxi_cycle_look (const pxi_fiber *fiber, uint64_t now_ns)
{
    pxi_thread *thread = fiber->thread;
    uint32_t most = thread->n_looks > LOOKS_LEAST ? thread->n_looks : LOOKS_LEAST, n = most;
    fail_if_cyclic (fiber, &n);
    thread->n_looks = n < most ? 0 : most < LOOKS_MOST ? 2 * most : most;
    uint64_t ended_ns = pxi_clock_ns ();
    thread->look_ns = ended_ns + pause_after (ended_ns - now_ns);
}

void pxi_cycle_maybe_look (const px_task *task)
{
    uint64_t now_ns = pxi_clock_ns ();
    pxi_cycle_look_at (task->fiber, now_ns);
    pxi_nesting_check (task->fiber, __builtin_frame_address (0), now_ns);
}
