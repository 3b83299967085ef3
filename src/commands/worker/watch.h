/* The wait of an attempt for its program. */
#ifndef PXI_COMMANDS_WORKER_WATCH_H
#define PXI_COMMANDS_WORKER_WATCH_H

#include "commands/worker/wait.h"
#include "commands/worker/work.h"

/* Wait for at most four descriptors, and meanwhile serve the command's files, collect its output, and send
 * heartbeats and live output. Return true if one is ready.
 * The call also returns at the deadline, after an order or a suspension, once after the task's
 * cancellation, and spuriously: check for these before each call. */
bool watch_poll (work *of, struct pollfd *fds, nfds_t n, uint64_t until_ns);
/* Hand the shared timer to another attempt. Call it after the last watch_poll () of a wait,
 * unless that returned true. */
void watch_resign (work *of);

#endif
