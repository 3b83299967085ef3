/* Words of peer-run's command line that stand on the wrong side of `--`. */
#ifndef PXI_COMMANDS_CLIENT_MISPLACED_H
#define PXI_COMMANDS_CLIENT_MISPLACED_H

#include "commands/client/settings.h"

/* Warn about options after the command, and about values that have ended the options early. `first` is the index of the
 * command. False: the command line cannot be meant, and the cause was printed. */
bool misplaced_check (const option_table *options, const struct settings *read, char *const *argv,
                      int first);

#endif
