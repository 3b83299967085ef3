/* The job in which launches from outside of all tasks run. Its root task owns their resident buffers. */
#ifndef PXI_API_LAUNCHER_H
#define PXI_API_LAUNCHER_H

#include <peerexec/call.h>

#include "api/peer.h"

struct pxi_kernel_request;

/* Call a function in `task`. NULL = in the calling task, or else in the job of the default peer, and print the reason
 * of a failure. `name` is the public function, for messages; NULL = it cannot fail, and is skipped if there is no
 * job. */
px_err pxi_launcher_call (px_task *task, const char *name, px_root_fn *function, void *context);
/* Queue a launch in the same task or job. PX_EEND: it cannot be queued. */
px_err pxi_launcher_enqueue (px_task *task, struct pxi_kernel_request *request);
/* End the job of a peer, unless a call is running. Queued launches are dropped. NULL is ignored. */
void pxi_launcher_close (px_peer *peer);

#endif
