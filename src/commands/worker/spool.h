/* --spool: files that single tasks of a program that stays need. They come when the first task names them, and stay
 * while tasks go on naming them. */
#ifndef PXI_COMMANDS_WORKER_SPOOL_H
#define PXI_COMMANDS_WORKER_SPOOL_H

#include <limits.h>

#include "commands/worker/work.h"

#define SPOOL_VARIABLE "PEEREXEC_SPOOL"

/* Write the folder in which programs of this host find these files. */
void spool_folder (const work *of, bool is_like_here, char folder[PATH_MAX]);
/* Have the files of an archive be in that folder. Return PX_OK, or the error of the task, which is told. */
px_err spool_fetch (const work *of, const char *files, size_t size);

#endif
