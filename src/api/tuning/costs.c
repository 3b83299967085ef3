/* Converts between the core's costs and the rows of a file. */
#include "api/tuning/costs.h"

#include <stdlib.h>
#include <string.h>

#include "agent/agent.h"
#include "base/number.h"
#include "base/print.h"
#include "core/core.h"
#include "store/learned.h"

static void restore_module (pxi_agent *agent, const pxi_module *module)
{
    char path[PXI_PROFILE_PATH_MAX], digest[PXI_DIGEST_HEX_SIZE];
    pxi_learned file;
    uint32_t n = 0;
    if (!pxi_learned_path (module->name, path) || pxi_learned_read (path, &file, NULL) != PX_OK)
        return;
    pxi_digest_hex (&module->digest, digest);
    pxi_saved_cost *saved =
        file.n && strcmp (file.digest, digest) == 0 ? calloc (file.n, sizeof *saved) : NULL;
    for (uint32_t i = 0; saved && i < file.n; i++) {
        const pxi_learned_row *row = &file.rows[i];
        const int32_t task = pxi_module_task (module, row->kind);
        if (task >= 0 && row->count)
            saved[n++] = (pxi_saved_cost){.module = module->key,
                                          .task = (uint32_t)task,
                                          .size_bytes = row->size_bytes,
                                          .n = (uint32_t)pxi_min (row->count, UINT32_MAX),
                                          .run_ns = row->run_ns,
                                          .deviation_ns = row->deviation_ns,
                                          .result_bytes = row->result_bytes};
    }
    if (n)
        pxi_agent_restore_costs (agent, saved, n);
    free (saved);
    free (file.rows);
}

void pxi_costs_restore (pxi_agent *agent)
{
    const pxi_registry *registry = pxi_agent_registry (agent);
    for (uint32_t i = 0; i < pxi_registry_size (registry); i++)
        restore_module (agent, pxi_registry_at (registry, i));
}

static void write_module (const pxi_module *module, const pxi_saved_cost *saved, uint32_t n)
{
    char path[PXI_PROFILE_PATH_MAX];
    pxi_learned file;
    if (!pxi_learned_path (module->name, path) ||
        pxi_learned_read (path, &file, NULL) == PX_EVERSION)
        return;
    free (file.rows);
    file = (pxi_learned){.rows = calloc (n, sizeof *file.rows)};
    pxi_digest_hex (&module->digest, file.digest);
    for (const pxi_saved_cost *at = saved; file.rows && at < saved + n; at++) {
        if (at->task >= module->n_tasks)
            continue;
        pxi_learned_row *row = &file.rows[file.n++];
        *row = (pxi_learned_row){.size_bytes = at->size_bytes,
                                 .count = at->n,
                                 .run_ns = at->run_ns,
                                 .deviation_ns = at->deviation_ns,
                                 .result_bytes = at->result_bytes};
        pxi_format (row->kind, sizeof row->kind, "%s", module->task_names[at->task]);
    }
    if (file.n)
        pxi_learned_write (path, &file);
    free (file.rows);
}

/* Costs decide only between peers, so a program that has run alone saves nothing. */
void pxi_costs_save (pxi_agent *agent)
{
    const pxi_registry *registry = pxi_agent_registry (agent);
    pxi_saved_cost *saved = pxi_agent_has_others (agent) == PXI_OTHERS_AT_HAND
                                ? malloc (PXI_SAVED_COSTS_MAX * sizeof *saved)
                                : NULL;
    for (uint32_t i = 0; saved && i < pxi_registry_size (registry); i++) {
        const pxi_module *module = pxi_registry_at (registry, i);
        const uint32_t n = pxi_agent_save_costs (agent, module->key, saved);
        bool has_new = false;
        for (uint32_t at = 0; at < n; at++)
            has_new |= saved[at].is_new;
        if (has_new)
            write_module (module, saved, n);
    }
    free (saved);
}
