/* Kernels that are barred from a device, with the reason, and how that reason reaches their author: it is added to the
 * outcome of every job that uses the kernel. The core decides what runs where; it knows no texts. Only the loop calls
 * these functions. */
#ifndef PXI_AGENT_DEVICE_BANS_H
#define PXI_AGENT_DEVICE_BANS_H

#include "agent/types.h"
#include "base/bytes.h"

/* Keep why a task is barred from a device of this peer. `reason` is a chain of one failure, and stays the caller's. */
void pxi_bans_add (pxi_agent *agent, uint64_t module, uint32_t task, uint32_t device,
                   pxi_bytes *reason, uint64_t until_ns);
/* Return why a task is barred from a device of this peer; NULL = it is not. */
pxi_bytes *pxi_bans_find (const pxi_agent *agent, uint64_t module, uint32_t task, uint32_t device);
/* If the task is barred from a device of this peer, send the reason to a peer that has chunks of the task. */
void pxi_bans_send (pxi_agent *agent, uint64_t peer, uint64_t module, uint32_t task);
/* Take the two frames that pxi_bans_send () of another peer has sent. Return false if they are malformed. */
bool pxi_bans_receive (pxi_agent *agent, uint64_t module, pxi_bytes *const *frames);

/* Note that the job has opened a range of this task. */
void pxi_bans_use (pxi_agent_job *job, uint32_t task);
/* Return a reference to the reason why the job's task is barred from some device; NULL = none is known. */
pxi_bytes *pxi_bans_reason (const pxi_agent *agent, const pxi_agent_job *job, uint32_t task);
/* Return the chain of a run that has succeeded, with the reasons for all barred kernels that its job has used.
 * Takes `chain`. `job` may be NULL. */
pxi_bytes *pxi_bans_explain (const pxi_agent *agent, const pxi_agent_job *job, pxi_bytes *chain);
void pxi_bans_free (pxi_agent *agent);

#endif
