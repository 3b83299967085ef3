/* The patterns with which a process filters a directory listing, as in a RECORD_SAW_LISTING. They may match more names
 * than the true ones, but never fewer. So they match all names unless the true ones are surely known. */
#ifndef PXI_COMMANDS_WORKER_PATTERNS_H
#define PXI_COMMANDS_WORKER_PATTERNS_H

#include <sys/types.h>

#include "commands/protocol/records.h"

/* Add the patterns of a thread that is paused while it lists a directory. */
void patterns_add (text *to, pid_t thread);

#endif
