/* Asking for the shell of a command of make. The first peer-sh of each make starts a background process, which holds
 * the dry run (dry_run.h), answers all calls of that make, and exits with it. */
#ifndef PXI_COMMANDS_CC_LOOKUP_H
#define PXI_COMMANDS_CC_LOOKUP_H

#include "commands/cc/make.h"

/* Add the shell that make would use for the command. `connection` becomes -1, or a descriptor if the command must be
 * run with lookup_run (). False: the shell is not known, and the cause was printed. */
bool lookup_shell (const make_process *make, const char *command, text *to, int *connection);
/* Run a $(shell ...) locally, and give its result to both makes. Return its exit code; -1 = it has not run, and the
 * cause was printed. */
int lookup_run (int connection, const char *const *words);

#endif
