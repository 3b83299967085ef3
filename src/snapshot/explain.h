/* The message for a stop. A sandbox reports addresses, which are the same in this process. */
#ifndef PXI_SNAPSHOT_EXPLAIN_H
#define PXI_SNAPSHOT_EXPLAIN_H

#include <peerexec/loop.h>

#include "snapshot/format.h"

/* Write what an item did on `peer`, and what the user can do about it. Call it in the thread that runs the loop.
 * `result` contains the stop, or is NULL. */
void pxi_stop_explain (const pxi_stop *stop, const pxi_chunk_result *result, const px_loop *loop,
                       const char *peer, char *text, size_t size);

#endif
