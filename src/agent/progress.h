/* Reports to applications about their running jobs. */
#ifndef PXI_AGENT_PROGRESS_H
#define PXI_AGENT_PROGRESS_H

#include <peerexec/job.h>

#include "agent/types.h"
#include "core/message.h"

/* Tell applications how far their jobs are, and again after PXI_PROGRESS_NS or more while there are any. */
void pxi_progress_alarm (pxi_agent *agent, void *unused);
#define PXI_PROGRESS_NS (100 * PXI_MS)
/* Call this when a root has begun here that another peer has submitted. */
void pxi_progress_watch_left (pxi_agent *agent);
/* Another peer can go on with the job now, or cannot any more. */
void pxi_progress_tell_heirs (pxi_agent *agent, pxi_job_id id);
/* Count how far a job is whose root runs here. */
px_job_progress pxi_progress_of (pxi_agent *agent, const pxi_agent_job *job);

#endif
