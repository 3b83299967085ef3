/* Runs that fail because their host shuts down. They are lost, as with a host that dies, and so they run again
 * elsewhere.
 *
 * SIGTERM kills the programs that tasks have started, and interrupts the system calls of tasks. A failure counts as
 * lost only while this peer drains: it then takes no new work, so a task that always fails is not tried for ever. */
#ifndef PXI_AGENT_SHUTDOWN_H
#define PXI_AGENT_SHUTDOWN_H

#include "agent/jobs.h"

/* Return true if a failure of this run with `code` is put down to a shutdown. */
bool pxi_shutdown_is_cause (const pxi_agent *agent, const pxi_agent_run *run, px_err code);
/* Finish a run that has failed, and take its outcome. If SIGTERM may have reached the task before this peer, the run
 * is held for a moment first. */
void pxi_shutdown_fail_run (pxi_agent *agent, pxi_agent_run *run, uint64_t run_ns,
                            const pxi_outcome *outcome);
/* Finish the held runs of an executor that ends. */
void pxi_shutdown_release (pxi_agent *agent, pxi_agent_executor *executor);

#endif
