/* The files of a compilation at the paths that they have on the user's host, in a view of its own. Folders in which the
 * compiler looks have nothing of this host. All lies in memory, and goes with the view. */
#ifndef PXI_COMMANDS_WORKER_MIRROR_H
#define PXI_COMMANDS_WORKER_MIRROR_H

#include "commands/worker/work.h"

/* Give the command its view, which the caller closes. Return PX_OK, or the error of the task, which is told. */
px_err mirror_open (work *of);
/* Add the files that the command has written. False: errno says why. */
bool mirror_collect (const work *of, text *to);

#endif
