/* A summary of a command's log for a driver: the files on which its result depends, and those to which it has
 * appended. The summary is a sequence of driver_access (protocol/driver.h), each followed by its path and a NUL
 * byte. */
#ifndef PXI_COMMANDS_FILES_ACCESSES_H
#define PXI_COMMANDS_FILES_ACCESSES_H

#include "commands/protocol/records.h"

/* Add the summary of a log. */
void accesses_summarize (const void *log, size_t size, text *to);

#endif
