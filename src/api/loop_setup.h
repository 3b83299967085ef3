/* The preparation of a process for its first parallel loop. It chooses the size of the items' stacks, and prepares
 * to report their overflow. */
#ifndef PXI_API_LOOP_SETUP_H
#define PXI_API_LOOP_SETUP_H

#include <peerexec/loop.h>

/* Before any loop outside a task. Any thread. After the first call, this only reads. */
void pxi_loop_setup_process (void);
/* Before the first loop that gets the process's threads. `peer` may be NULL. */
void pxi_loop_setup_threads (const px_peer *peer);

#endif
