/* Asking for the shell of a command of make. The first peer-sh of each make starts a background process, which holds
 * the dry run (dry_run.h), answers all calls of that make, and exits with it. */
#ifndef PXI_COMMANDS_CC_LOOKUP_H
#define PXI_COMMANDS_CC_LOOKUP_H

#include "commands/cc/make.h"

/* Add the shell that make would use for the command. `connection` becomes -1, or a descriptor if the command must be
 * run with lookup_run (). Return NULL, or else why the shell is a guess or empty, until `to` changes. */
const char *lookup_shell (const make_process *make, const char *command, text *to, int *connection);
/* Warn that a shell is a guess, once during the life of the outermost make. */
void lookup_warn (pid_t outermost, const char *shell, const char *doubt);
/* Run a $(shell ...) locally, and give its result to both makes. Return its exit code. */
int lookup_run (int connection, const char *const *words);

#endif
