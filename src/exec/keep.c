/* Results of the subtasks of a root that other peers can go on with (px_job_options.copies).
 *
 * Each subtask that a branch of the root gets has a name, made from its task, its input, the shared bytes of the branch
 * and how many equal subtasks came before. So it has the same name in each run of the root. Results that took a while
 * to compute are told to the agent. If the root is repeated, each subtask waits for the agent's answer, like one that
 * has left, and then gets its result or is run.
 *
 * Data has other ids in each run. So a subtask is named by the checksums of what it reads, and no result is kept that
 * stays, or that has a name of data in it.
 *
 * Chunks of ranges are cut anew in each run, and px_spawn () is too quick to name anything. Shared results
 * (exec/reuse.c) are known by other means.
 *
 * The names are made by the root's task only; the rest may happen on any thread of the pool. */
#include "exec/keep.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/prng.h"
#include "exec/away.h"
#include "exec/data.h"
#include "exec/pool.h"
#include "exec/reuse.h"
#include "exec/task.h"
#include "exec/watch.h"

#define WORTH_NS (10 * PXI_MS) /* run time from which on a result is told */

struct pxi_keeper {
    bool repeats;  /* the root has run before */
    pxi_map equal; /* subtasks so far, by the first half of their name without the count */
};

/* ---- runs ------------------------------------------------------------------------------------ */

pxi_keeper *pxi_keeper_new (bool repeats)
{
    pxi_keeper *keeper = calloc (1, sizeof *keeper);
    if (!keeper)
        return NULL;
    keeper->repeats = repeats;
    pxi_map_init (&keeper->equal, PXI_FINISHED_MAX, 0);
    return keeper;
}

void pxi_keeper_free (pxi_keeper *keeper)
{
    if (keeper)
        pxi_map_fini (&keeper->equal);
    free (keeper);
}

/* ---- names ----------------------------------------------------------------------------------- */

pxi_request_name pxi_keep_name_branch (const void *shared, size_t size, const char *task)
{
    const pxi_request_name name = pxi_reuse_name (&(pxi_request_name){{0}}, shared, size);
    return pxi_reuse_name (&name, task, strlen (task));
}

pxi_request_name pxi_keep_name_first (const pxi_request_name *branch, const void *input,
                                      size_t size)
{
    pxi_request_name name = pxi_reuse_name (branch, input, size);
    name.digest[1] ^= pxi_mix64 (0);
    return name;
}

void pxi_keep_name_task (pxi_open_branch *branch)
{
    const char *task = branch->task->fiber->pool->config.module->task_names[branch->function_index];
    pxi_reuse_name_shared (branch);
    branch->task_name = pxi_reuse_name (&branch->shared_name, task, strlen (task));
}

/* Return false if there is no room: the subtask is then computed in each run. */
static bool name_item (pxi_keeper *keeper, const pxi_item *item, pxi_request_name *name)
{
    uint64_t n_before = 0;
    *name = pxi_reuse_name (&item->branch->task_name, item->input, item->input_size);
    for (size_t i = 0; i < pxi_item_n_data (item); i++) {
        const px_data *data = &pxi_item_data (item)[i];
        const uint64_t read[] = {data->sum, data->offset, data->size};
        *name = pxi_reuse_name (name, read, sizeof read);
    }
    pxi_map_get (&keeper->equal, name->digest[0], &n_before);
    if (!pxi_map_put (&keeper->equal, name->digest[0], n_before + 1))
        return false;
    name->digest[1] ^= pxi_mix64 (n_before);
    return true;
}

/* ---- subtasks -------------------------------------------------------------------------------- */

bool pxi_keep_ask (pxi_pool *pool, pxi_item *item)
{
    const pxi_pool_run *run = pxi_item_run (item);
    pxi_kept_subtask *kept = calloc (1, sizeof *kept);
    if (!kept || !name_item (run->keeper, item, &kept->name)) {
        free (kept);
        return false;
    }
    item->kept = kept;
    if (!run->keeper->repeats)
        return false;
    pthread_mutex_lock (&pool->lock);
    /* a stopped run withdraws nothing more */
    bool waits = !atomic_load (&run->stopped) && pxi_away_wait (pool, item);
    if (waits) {
        pxi_notice notice = PXI_NOTICE (RECALL, kept, .subtask = item->subtask, .name = kept->name);
        pxi_pool_notify (pool, &notice);
    }
    pthread_mutex_unlock (&pool->lock);
    return waits;
}

static void tell (pxi_pool *pool, const pxi_item *item, uint64_t run_ns)
{
    pxi_bytes *value = pxi_item_value (item);
    if (item->result_size && !value)
        return; /* out of memory: it is computed again */
    pxi_notice notice =
        PXI_NOTICE (KEEP, kept, .name = item->kept->name, .run_ns = run_ns, .value = value);
    notice.wait_ns = CALM_NS;
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
}

static bool names_data (const pxi_item *item)
{
    const uint64_t mark = PXI_DATA_MARK;
    return atomic_load (&pxi_item_run (item)->has_data) &&
           memmem (item->result ? pxi_bytes_data (item->result) : item->inline_result,
                   item->result_size, &mark, sizeof mark);
}

void pxi_keep_end (pxi_pool *pool, pxi_item *item)
{
    const pxi_kept_subtask *kept = item->kept;
    if (item->returned)
        return; /* it has yet to run */
    uint64_t run_ns = kept->run_ns     ? kept->run_ns
                      : kept->began_ns ? pxi_clock_ns () - kept->began_ns
                                       : 0;
    if (item->code == PX_OK && run_ns >= WORTH_NS && !names_data (item))
        tell (pool, item, run_ns);
    free (item->kept);
    item->kept = NULL;
}
