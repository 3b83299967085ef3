/* Pipes in front of the files that collect a command's output. A command that opens /dev/stdout or /dev/stderr would
 * truncate such a file, and lose what it has printed. */
#ifndef PXI_COMMANDS_WORKER_DRAIN_H
#define PXI_COMMANDS_WORKER_DRAIN_H

#include "commands/worker/work.h"

typedef struct drain {
    const int *files;   /* standard output and error */
    int from[2], to[2]; /* the ends of their pipes; -1 = the command writes to the file */
} drain;

/* Open the pipes if the plan asks for them. False: errno says why. Close the drain in any case. */
bool drain_open (drain *made, const work *of, const int files[2]);
/* Return the descriptor that the command gets for standard output (0) or error (1). */
int drain_end (const drain *of, int which);
/* Move what is in the pipes to the files. If that fails, the command is aborted. */
void drain_read (const drain *from, work *of);
void drain_close (drain *of);

#endif
