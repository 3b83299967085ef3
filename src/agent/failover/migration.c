/* The journal itself is not changed. It keeps a job's old form until the core writes the root anew, so each start
 * repeats the migration. That is harmless: the conversion is deterministic, and leaves the names of newer results
 * alone. For the same reason, the replicas of a job agree on those names. */
#include "agent/failover/migration.h"

#include <dlfcn.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/assert.h"
#include "exec/keep.h"
#include "store/cache.h"
#include "wire/id.h"
#include "wire/version.h"

/* In every release, the constraint of a job of commands begins so, which keeps them away from their submitter. */
#define COMMANDS_NEED "name!=peer-run-"

typedef struct migrator {
    pxi_agent *agent;
    const pxi_journal *journal;
    const pxi_cache *programs;
    pxi_ledger_item_fn *fn;
    pxi_module *module; /* the installed one; NULL = it is not loaded */
    pxi_migration_fn *convert;
    bool has_migrated; /* the latest root, with its results */
} migrator;

/* The results of one job. */
typedef struct results {
    pxi_job_id job;
    size_t n;
    const pxi_ledger_item **items; /* NULL = they are only counted */
    pxi_migration_result *all;
} results;

static bool collect (void *context, const pxi_ledger_item *item)
{
    results *to = context;
    const pxi_entry entry = pxi_ledger_entry (item);
    if (entry.kind != PXI_ENTRY_RESULT || !pxi_same_job (entry.job, to->job))
        return true;
    if (to->items) {
        to->items[to->n] = item;
        to->all[to->n] = (pxi_migration_result){entry.name, pxi_bytes_data (item->first),
                                                pxi_bytes_size (item->first)};
    }
    to->n++;
    return true;
}

/* False: out of memory. The caller frees both arrays. */
static bool find_results (const pxi_journal *in, results *to)
{
    pxi_journal_each (in, collect, to);
    to->items = calloc (to->n + 1, sizeof (pxi_ledger_item *));
    to->all = calloc (to->n + 1, sizeof *to->all);
    to->n = 0;
    if (to->items && to->all)
        pxi_journal_each (in, collect, to);
    return to->items && to->all;
}

static bool add_item (pxi_list *to, const pxi_entry *entry, pxi_bytes *first, pxi_bytes *second)
{
    pxi_ledger_item *item = pxi_ledger_item_new (entry, first, second);
    if (item)
        pxi_list_add_last (to, &item->in_list);
    return item != NULL;
}

/* Make the items of a converted job. False: out of memory. */
static bool add_items (pxi_list *to, const pxi_module *module, const pxi_ledger_item *root,
                       const results *stored, const pxi_migration *job)
{
    const int32_t task = pxi_module_task (module, job->task);
    PXI_ASSERT (task >= 0);
    pxi_entry entry = pxi_ledger_entry (root);
    entry.root.module = module->key;
    entry.root.task = (uint32_t)task;
    pxi_bytes *input = pxi_bytes_copy (job->new_input, job->new_input_size),
              *empty = pxi_bytes_copy ("", 0);
    bool is_whole = input && empty && add_item (to, &entry, root->first, input);
    for (size_t i = 0; is_whole && i < stored->n; i++) {
        entry = pxi_ledger_entry (stored->items[i]);
        entry.name = stored->all[i].name;
        is_whole = add_item (to, &entry, stored->items[i]->first, NULL);
    }
    for (size_t i = 0; is_whole && i < job->n_skipped; i++) {
        entry = (pxi_entry){.kind = PXI_ENTRY_RESULT, .job = stored->job, .name = job->skipped[i]};
        is_whole = add_item (to, &entry, empty, NULL);
    }
    pxi_bytes_release (input);
    pxi_bytes_release (empty);
    return is_whole;
}

/* Convert a job, and pass on all of its items or none. Errors as for pxi_migration_fn. */
static px_err convert (const migrator *by, const pxi_ledger_item *root)
{
    pxi_list items;
    results stored = {.job = pxi_ledger_entry (root).job};
    px_err err = find_results (by->journal, &stored) ? PX_OK : PX_ENOMEM;
    pxi_migration job = {.input = pxi_bytes_data (root->second),
                         .input_size = pxi_bytes_size (root->second),
                         .results = stored.all,
                         .n_results = stored.n,
                         .name_branch = pxi_keep_name_branch,
                         .name_subtask = pxi_keep_name_first};
    pxi_list_init (&items);
    if (err == PX_OK)
        err = by->convert (&job);
    if (err == PX_OK && !add_items (&items, by->module, root, &stored, &job))
        err = PX_ENOMEM;
    PXI_LIST_EACH_OF_SAFE (pxi_ledger_item, item, in_list, &items) {
        if (err == PX_OK)
            by->fn (by->agent, item);
        pxi_ledger_item_free (item);
    }
    free (job.new_input);
    free (job.skipped);
    free ((void *)stored.items);
    free (stored.all);
    return err;
}

/* Return false if the installed module cannot be used. */
static bool load (migrator *by)
{
    const char *path = by->agent->program.commands.path;
    if (!by->module && path && pxi_module_load (path, &by->module, NULL) == PX_OK)
        *(void **)&by->convert = dlsym (by->module->image, PXI_MIGRATION_SYMBOL);
    return by->convert != NULL;
}

/* A job of this protocol version keeps its module if it can, since other peers may be running it with that one. */
static bool is_outdated (const migrator *in, const pxi_entry *root)
{
    char path[PATH_MAX];
    pxi_digest digest;
    if (!root->need || strncmp (root->need, COMMANDS_NEED, strlen (COMMANDS_NEED)) != 0 ||
        pxi_programs_find (in->agent, root->root.module))
        return false;
    return root->version != PXI_WIRE_VERSION ||
           !pxi_cache_find (in->programs, root->root.module, path, &digest);
}

/* Return true if the job was passed on in its migrated form. */
static bool migrate (migrator *by, const pxi_ledger_item *root)
{
    char id[PXI_ID_SIZE];
    const px_err err = load (by) ? convert (by, root) : PX_ENOMODULE;
    const char *fault = err == PX_ENOMODULE ? "px_command.so is missing; install peerexec again"
                        : err == PX_EVERSION
                            ? "a later release has submitted it; install that release again"
                        : err == PX_ENOMEM ? "out of memory; restart this peer when there is more"
                                           : NULL;
    pxi_id_print (pxi_ledger_entry (root).job, 0, id);
    if (fault)
        pxi_log (&by->agent->log, PX_LOG_WARNING, "journal",
                 "%s: job %s cannot be migrated to this release, and may fail: %s",
                 by->agent->config.journal, id, fault);
    else if (err == PX_OK)
        pxi_log (&by->agent->log, PX_LOG_NOTICE, "journal",
                 "%s: job %s is migrated to this release", by->agent->config.journal, id);
    return err == PX_OK;
}

/* The results of a job follow its root. */
static bool pass_on (void *context, const pxi_ledger_item *item)
{
    migrator *by = context;
    const pxi_entry entry = pxi_ledger_entry (item);
    if (entry.kind != PXI_ENTRY_RESULT)
        by->has_migrated =
            entry.kind == PXI_ENTRY_ROOT && is_outdated (by, &entry) && migrate (by, item);
    return by->has_migrated || by->fn (by->agent, item);
}

void pxi_migration_each (pxi_agent *agent, const pxi_journal *journal, const pxi_cache *programs,
                         pxi_ledger_item_fn *fn)
{
    migrator by = {.agent = agent, .journal = journal, .programs = programs, .fn = fn};
    pxi_journal_each (journal, pass_on, &by);
    pxi_module_free (&by.module);
}
