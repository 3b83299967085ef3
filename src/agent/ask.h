/* Modules by their files. Which tasks a program of px_main () has only the program itself can say. */
#ifndef PXI_AGENT_ASK_H
#define PXI_AGENT_ASK_H

#include "agent/program.h"

/* Load a shared object, as pxi_module_load () does. Start a program, or what a bundle has, as an executor, and make a
 * module of what it tells; this may take seconds. `executor` is px_exec; NULL = programs are refused.
 * PX_ENOMODULE with the program's reason, PX_ESYSTEM, PX_ENOMEM; `why` as for pxi_fail (). */
px_err pxi_ask_module (const char *executor, const char *path, pxi_module **module_p, char *why);

/* Do the same for a file of any of these kinds, which only executors of `program` open. */
px_err pxi_ask_program (const pxi_program *program, const char *path, pxi_module **module_p,
                        char *why);

/* Start an executor of a module that was told, and set *key to its pxi_variables_lenient_key () of a task. Errors as
 * above. */
px_err pxi_ask_variables (const char *executor, const pxi_module *module, uint32_t task,
                          uint64_t *key, char *why);

#endif
