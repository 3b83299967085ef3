/* Decides which side effects on workers (module/effects.h) deserve a warning, by comparing them with the submitting
 * process. Each variable and file is named once. Any thread. */
#ifndef PXI_MODULE_FINDINGS_H
#define PXI_MODULE_FINDINGS_H

#include "base/log.h"
#include "module/globals.h"

/* The scopes of the warnings in the log. */
#define PXI_FINDINGS_VARIABLES "effects"
#define PXI_FINDINGS_FILES "effects.files"

typedef struct pxi_findings pxi_findings;

/* `is_trial`: the workers run on this host and stand for others, so it proves nothing that they see the same files.
 * `has_processes`: each slot is a process, so that tasks can use global variables as their working memory.
 * `module` and `globals` outlive the result. NULL = out of memory. */
pxi_findings *pxi_findings_new (const pxi_module *module, pxi_globals *globals, bool is_trial,
                                bool has_processes);
void pxi_findings_free (pxi_findings **findings_p);
/* Log the warnings for a job that has ended. `reports` has the lines of all its workers, each after the worker's name
 * and a space. They may be malformed. */
void pxi_findings_judge (pxi_findings *findings, const char *reports, pxi_log_sink *log);

#endif
