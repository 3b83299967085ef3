/* The paths that earlier commands of a command line have read, so that later ones get them in one exchange. The list is
 * kept in the user's cache between runs; losing it only costs time. Any thread. */
#ifndef PXI_COMMANDS_FILES_RECALL_H
#define PXI_COMMANDS_FILES_RECALL_H

#include "commands/files/exports.h"

typedef struct recall recall;

/* Load the list of a command line, whose words may have replacement strings. NULL: out of memory. */
recall *recall_open (const char *directory, const char *const *words);
/* Save the list if it has changed, and free it. */
void recall_close (recall **of);
/* Learn from the log of a command. */
void recall_learn (recall *by, const exports *command, const void *log, size_t size);

#endif
