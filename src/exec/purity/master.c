/* A pool's part as the master of checked subtasks: what they carry, and which tasks it keeps. */
#include "exec/purity/state.h"

#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "exec/notes.h"
#include "exec/pool.h"
#include "exec/purity/record.h"
#include "exec/run.h"

bool pxi_purity_init (pxi_pool *pool)
{
    const pxi_module *module = pool->config.module;
    if (!module->variables)
        return true;
    pxi_purity *purity = calloc (1, sizeof *purity);
    if (!purity || !(purity->claim = pxi_claim_new (pool))) {
        free (purity);
        return false;
    }
    pool->purity = purity;
    purity->first_locale = pxi_settings_locale_key ();
    pxi_changes_init (&purity->changes, pool->config.id_base);
    pxi_map_init (&purity->checksums, EXPORTED_MAX, pool->config.id_base);
    pxi_map_init (&purity->shared, EXPORTED_MAX, pool->config.id_base);
    if (pool->config.is_submitter)
        purity->trail.flags = PXI_TRAIL_CHECKED | (purity->first_locale ? PXI_TRAIL_LOCALE : 0) |
                              (pool->config.is_left ? PXI_TRAIL_HOMELESS : 0);
    else if (pool->config.record_size)
        purity->record = pxi_record_read (pool->config.record, pool->config.record_size);
    pool->config.record = NULL;
    return pool->config.is_submitter || !pool->config.record_size || purity->record;
}

void pxi_purity_fini (pxi_pool *pool)
{
    pxi_purity *purity = pool->purity;
    if (!purity)
        return;
    pxi_claim_end (purity->claim);
    if (pool->config.handback)
        pool->config.handback->is_set = false;
    pthread_mutex_lock (&pool->lock); /* the last answering thread may still have it */
    PXI_ASSERT (!purity->n_answering);
    pthread_mutex_unlock (&pool->lock);
    pxi_settings_fini (pool);
    pxi_map_fini (&purity->checksums);
    pxi_map_fini (&purity->shared);
    pxi_changes_fini (&purity->changes);
    free (purity->record);
    free (purity->tasks);
    free (purity);
}

uint64_t pxi_purity_locale_key (const pxi_pool *pool)
{
    return pool->purity ? pxi_settings_locale_key () ^ pool->purity->nonce : 0;
}

pxi_task_purity *pxi_purity_of_task (pxi_pool *pool, uint32_t task)
{
    pxi_purity *purity = pool->purity;
    PXI_ASSERT (task < pool->config.module->n_tasks);
    if (!purity->tasks)
        purity->tasks = calloc (pool->config.module->n_tasks, sizeof *purity->tasks);
    return purity->tasks ? &purity->tasks[task] : NULL;
}

/* A worker passes on what has come with its own run. The steps of resident kernels are the library's code. */
void pxi_purity_mark (pxi_pool *pool, const pxi_item *item, bool is_new_branch,
                      const pxi_attempt *before, pxi_attempt *attempt)
{
    pxi_trail *trail = &attempt->trail;
    if (!item->typed && item->branch->is_step) {
        trail->flags = trail->first_task = trail->version = 0;
        trail->heir = 0;
        return;
    }
    if (!pool->purity || !pxi_purity_is_reference (pool, trail))
        return;
    const bool is_homeless = pool->elsewhere || (item->has_resources && item->resources.gpus);
    const bool is_phase = is_new_branch && !item->owner->item->owner;
    if (pool->config.is_submitter)
        trail->flags = pool->purity->trail.flags;
    if (pool->config.is_submitter && pxi_settings_locale_key () != pool->purity->first_locale)
        trail->flags |= PXI_TRAIL_NEW_LOCALE;
    trail->flags |= is_homeless ? PXI_TRAIL_HOMELESS : 0;
    trail->changes = before && !is_phase ? pxi_purity_version (pool) : pxi_changes_look (pool);
    trail->version =
        before && before->task == attempt->task && before->trail.flags && !is_phase
            ? before->trail.version
            : pxi_variables_version (pool->config.module->variables, attempt->task, is_phase);
    trail->first_task = trail->version ? attempt->task : 0;
}

void pxi_purity_keep (pxi_pool *pool, const pxi_item *item, const px_failure *refusal)
{
    char name[PX_TASK_NAME_SIZE], message[PXI_TEXT_MAX];
    pxi_task_purity *of =
        pool->purity ? pxi_purity_of_task (pool, pxi_pool_task_of (pool, item)) : NULL;
    if (!of || of->is_kept)
        return;
    of->is_kept = pool->purity->keeps_any = true;
    if (!pxi_purity_is_reference (pool, &pxi_item_run (item)->trail))
        return;
    pxi_pool_name_task (pool, item, name);
    pxi_format (message, sizeof message, PXI_DIFFERS_KEPT "%s", pxi_differs_reason (refusal));
    pxi_run_note (pxi_item_run (item), &(px_failure){.code = PX_EDIFFERS,
                                                     .task = name,
                                                     .peer = pool->config.peer_name,
                                                     .message = message});
}

bool pxi_purity_keeps_any (const pxi_pool *pool)
{
    return pool->purity && (pool->purity->keeps_any || pool->purity->keeps_all);
}

bool pxi_purity_keeps (const pxi_pool *pool, uint32_t task)
{
    return pxi_purity_keeps_any (pool) && task < pool->config.module->n_tasks &&
           (pool->purity->keeps_all || pool->purity->tasks[task].is_kept);
}
