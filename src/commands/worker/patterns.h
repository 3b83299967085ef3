/* The patterns with which a process filters a directory listing, as in a RECORD_SAW_LISTING. They may match more names
 * than the true ones, but never fewer. So they match all names unless the true ones are surely known. */
#ifndef PXI_COMMANDS_WORKER_PATTERNS_H
#define PXI_COMMANDS_WORKER_PATTERNS_H

#include <sys/types.h>

#include "commands/protocol/records.h"

/* Return the patterns of a thread that is paused while it lists a directory. They are stored in `room`, which must be
 * empty, and which the caller frees. */
const char *patterns_find (pid_t thread, text *room);
/* Return true if a thread runs Python. */
bool patterns_is_python (pid_t thread);

#endif
