/* The migration of detached commands when a journal is read.
 *
 * A journal names the program of each unfinished job. For commands, that is the px_command.so of the release that has
 * submitted them, which need not work with this one. So the installed px_command.so converts such a job and the names
 * of its results (commands/migration/migrate.c), and becomes the job's program. */
#ifndef PXI_AGENT_FAILOVER_MIGRATION_H
#define PXI_AGENT_FAILOVER_MIGRATION_H

#include "store/journal.h"

struct pxi_agent;
struct pxi_cache;

/* The result of a subtask of a root. */
typedef struct pxi_migration_result {
    pxi_request_name name;
    const void *bytes;
    size_t size;
} pxi_migration_result;

/* One job. Its layout only has to fit the px_command.so of the same installation. */
typedef struct pxi_migration {
    const void *input; /* of the stored root */
    size_t input_size;
    pxi_migration_result *results; /* the conversion changes their names */
    size_t n_results;
    /* These are pxi_keep_name_branch () and pxi_keep_name_first () of exec/keep.h. */
    pxi_request_name (*name_branch) (const void *shared, size_t size, const char *task);
    pxi_request_name (*name_subtask) (const pxi_request_name *branch, const void *input,
                                      size_t size);
    /* The conversion sets the rest. The caller frees both arrays, also after a failure. */
    const char *task; /* of the new root */
    void *new_input;
    size_t new_input_size;
    pxi_request_name *skipped; /* subtasks that get an empty result unless they have one */
    size_t n_skipped;
} pxi_migration;

/* The function that px_command.so exports under this name.
 * PX_EMALFORMED: the job has no commands. PX_EVERSION: a later release has submitted it. PX_ENOMEM. */
#define PXI_MIGRATION_SYMBOL "px_command_migrate"
typedef px_err pxi_migration_fn (pxi_migration *job);

/* Call `fn` for all items of the journal, with jobs of commands in their migrated form. `programs` are the journal's
 * copies. A job that cannot be migrated stays as it is, and the log says why. */
void pxi_migration_each (struct pxi_agent *agent, const pxi_journal *journal,
                         const struct pxi_cache *programs, pxi_ledger_item_fn *fn);

#endif
