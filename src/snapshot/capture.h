/* The snapshots of this process. Each is a child process, which the kernel keeps unchanged by copying on write. A
 * thread passes the workers' questions to that child, so nothing is read until a worker asks for it. */
#ifndef PXI_SNAPSHOT_CAPTURE_H
#define PXI_SNAPSHOT_CAPTURE_H

#include <peerexec/ask.h>

#include "snapshot/loop.h"

typedef struct pxi_capture pxi_capture;

/* NULL: errno says why there is none. */
pxi_capture *pxi_capture_new (void);
/* Answer the remaining questions, and refuse further ones. */
void pxi_capture_end (pxi_capture *capture);
/* Call it after pxi_capture_end (), when the peer is closed. */
void pxi_capture_free (pxi_capture **capture);

/* Take a snapshot for a loop, and return its number. 0: `why`, of PX_WHY_SIZE bytes, says why there is none. */
uint64_t pxi_capture_take (pxi_capture *capture, const pxi_loop *loop, char *why);
/* Drop the snapshot. Return the bytes that had changed since an earlier one; 0 = they were not counted. */
uint64_t pxi_capture_drop (pxi_capture *capture);
/* Queue a question whose context is the capture, without blocking: pxi_module.take_question. */
bool pxi_capture_ask (px_question *question, bool *is_fetching);

#endif
