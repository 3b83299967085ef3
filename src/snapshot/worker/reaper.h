/* Starts a sandbox in a process that runs the user's program, without disturbing that program. */
#ifndef PXI_SNAPSHOT_WORKER_REAPER_H
#define PXI_SNAPSHOT_WORKER_REAPER_H

#include <signal.h>
#include <sys/types.h>

/* At this signal, the reaper kills and reaps its sandbox, and exits. */
#define PXI_REAPER_SIGNAL SIGSTKFLT

typedef struct pxi_reaper pxi_reaper;

/* Start a reaper, and set its pid. `fds` are the socket, the pages and the program, all above PXI_SANDBOX_FD_IMAGE.
 * NULL: errno says why not. */
pxi_reaper *pxi_reaper_start (const int fds[3], pid_t *pid);
/* Free a reaper that has been reaped, and return the status of its sandbox. */
int pxi_reaper_free (pxi_reaper *reaper);

#endif
