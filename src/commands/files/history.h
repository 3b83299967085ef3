/* Files that commands have brought here in earlier runs. If the same command runs again, and such a file is as it came,
 * it travels with the command, which finds it as it would here. No other file travels unless the user names it: a host
 * cannot choose what it is sent.
 *
 * There is a list in the cache for each command line and directory. It may be lost, in whole or in part: then files
 * that are here and did not travel are conflicts, which cost time and nothing else. */
#ifndef PXI_COMMANDS_FILES_HISTORY_H
#define PXI_COMMANDS_FILES_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/files/manifest.h"

typedef struct history history;

/* Read the list of a command line, whose words may have places for inputs. NULL: no memory, or there is no cache. */
history *history_open (const char *home, const char *const *words, size_t n_words);
void history_close (history **of);
/* Return by what the list knows a command, whose words have no places any more. */
uint64_t history_key (char *const *words, uint64_t number);
/* Take the files of a command that are here as they came. False: `why` says what is wrong. */
bool history_take (const history *from, uint64_t key, manifest *to, const manifest *before,
                   char why[PX_WHY_SIZE]);
/* Note a file that has come now. */
void history_add (history *to, uint64_t key, const char *path, const struct stat *now);

#endif
