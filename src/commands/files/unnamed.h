/* Unnamed files for received data, on the file system that the data is for. A crash leaves none behind. */
#ifndef PXI_COMMANDS_FILES_UNNAMED_H
#define PXI_COMMANDS_FILES_UNNAMED_H

#include <limits.h>

#include "commands/files/exports.h"

/* Write the nearest existing directory above `path`, and return its device. The worker is not trusted, so that is the
 * start directory unless the command may write there. */
dev_t unnamed_find_directory (const exports *command, const char *path, char directory[PATH_MAX]);
/* Open an unnamed file on the file system of a canonical directory. `is_linkable` is set if it was created in that
 * directory, and can get a name. -1: errno says why. */
int unnamed_open (const char *directory, dev_t device, bool *is_linkable);
/* Create a file in any directory, and remove its name. */
int unnamed_open_unlinked (const char *directory);

#endif
