/* The job of a peer's asynchronous calls. */
#ifndef PXI_API_ASYNC_H
#define PXI_API_ASYNC_H

#include "api/peer.h"

/* Cancel the calls that other threads have started outside of all tasks, and wait for their job. */
void pxi_async_close (px_peer *peer);

#endif
