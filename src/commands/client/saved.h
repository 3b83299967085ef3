/* The options of peer-run for the user's export list. A function that returns false has printed what is wrong. */
#ifndef PXI_COMMANDS_CLIENT_SAVED_H
#define PXI_COMMANDS_CLIENT_SAVED_H

#include <stdbool.h>

/* --save-export: save a line for each path. NULL ends the paths. */
bool saved_add (const char *kind, char *const *paths);
/* --list-exports */
bool saved_print (void);
/* Check the saved list, and the paths of --read unless they are those of an earlier job. */
bool saved_check (const char *const *reads, bool is_attached);

#endif
