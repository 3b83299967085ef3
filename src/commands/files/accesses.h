/* A summary of a command's log for a driver: the files on which its result depends, and the names that it has created.
 * The summary is a sequence of driver_access (protocol/driver.h), each followed by its path and a NUL byte. */
#ifndef PXI_COMMANDS_FILES_ACCESSES_H
#define PXI_COMMANDS_FILES_ACCESSES_H

#include "commands/files/exports.h"

/* Add the summary of a log. Call this just before its commit: a name counts as created only if it is missing now, so a
 * worker cannot claim a temporary file that belongs to another program. */
void accesses_summarize (const exports *command, const void *log, size_t size, text *to);
/* Return true if a summary has a new name in a temporary directory. */
bool accesses_have_temporary (const text *summary);

#endif
