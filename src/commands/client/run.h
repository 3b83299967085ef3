/* peer-run [OPTION]... -- COMMAND ::: INPUTS: run a program for each input, on all hosts. */
#ifndef PXI_COMMANDS_CLIENT_RUN_H
#define PXI_COMMANDS_CLIENT_RUN_H

#include <stdbool.h>

#include "cli/options.h"

extern const option_table commands_options; /* of peer-run -- COMMAND */

/* Return true if the words behind -- are a command, or if the lines of standard input are commands.
 * `peer-run -- MODULE.so TASK`, or a program of px_main () in place of the module, runs a task. `tasks` has the options
 * for that. */
bool commands_are_meant (char **argv, const option_table *tasks);
/* Return true if there is a command, and no -- that says where it begins. */
bool commands_lack_dashes (char **argv, const option_table *tasks);
/* Return true if the command line is that of a shell, as after `make SHELL=peer-run`. */
bool commands_are_for_shell (char **argv);
/* Return the exit status. */
int commands_run (int argc, char **argv);

/* How peer-run --attach has found the cluster. */
typedef struct commands_cluster {
    const char *const *join;
    const char *key, *cluster, *transport;
} commands_cluster;

/* Return true for the result of a job of `peer-run --detach -- COMMAND`. */
bool commands_are_kept (const void *result, size_t size);
/* Print the outputs of such a job, put its files in place, and run the commands that have no result. Return the exit
 * status. */
int commands_attach (const void *result, size_t size, uint32_t occurrence_s,
                     const commands_cluster *cluster);

#endif
