/* The paths that earlier commands of a command line have read, so that later ones get them in one exchange, and those
 * that they have missed in a host's system software. Both are kept in the user's cache between runs; losing them only
 * costs time. Any thread. */
#ifndef PXI_COMMANDS_FILES_RECALL_H
#define PXI_COMMANDS_FILES_RECALL_H

#include <limits.h>

#include "commands/files/exports.h"

typedef struct recall recall;

/* Load the list of a command line, whose words may have replacement strings. Misses must not be saved if other programs
 * have the same command line. NULL: out of memory. */
recall *recall_open (const char *directory, const char *const *words, bool saves_misses);
/* Save the list if it has changed, and free it. */
void recall_close (recall **of);
/* Learn from the log of a command. */
void recall_learn (recall *by, const exports *command, const void *log, size_t size);
/* Note that a command with the key of a system_offer has missed a path. */
void recall_note_miss (recall *by, uint64_t key, const char *path);
/* Write the path that was last missed with this key, or "". Return true if that was in an earlier run. */
bool recall_find_miss (recall *in, uint64_t key, char path[PATH_MAX]);
/* Call this if borrowing may have harmed a command. */
void recall_forget_inherited (recall *in);

#endif
