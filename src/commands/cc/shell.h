/* The command line of peer-sh, which is that of a shell: which shell runs it, and whether it is a call (call.h). */
#ifndef PXI_COMMANDS_CC_SHELL_H
#define PXI_COMMANDS_CC_SHELL_H

#include "commands/cc/client.h"

typedef struct shell_plan {
    char **arguments;  /* of the shell; NULL last */
    bool is_program;   /* --exec: they are a program and its arguments instead */
    const char *shell; /* --shell; NULL = not given */
    const char *const *with, *const *variables; /* --with and --env; NULL last */
    call_cluster cluster;
} shell_plan;

/* Run the command, and return its exit code; -1 = it has not run, and the cause was printed. It does not return if this
 * process becomes the shell, or if a signal has killed the command. */
int shell_run (const shell_plan *plan);

#endif
