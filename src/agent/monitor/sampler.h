/* A peer whose program is measured by peer-bench: it records what its jobs do (agent/monitor/samples.h). */
#ifndef PXI_AGENT_MONITOR_SAMPLER_H
#define PXI_AGENT_MONITOR_SAMPLER_H

#include "agent/root.h"

typedef struct pxi_sampler pxi_sampler;

/* Begin to record, from an application's thread. Return the constraint that all jobs get, which the agent owns, or NULL
 * if peer-bench has not started this process. */
const char *pxi_sampler_begin (pxi_agent *agent, bool *is_alone);

/* Say how many threads run a parallel loop outside of any job, from the loop's caller. `agent` may be NULL. */
void pxi_sampler_note_loop (pxi_agent *agent, uint32_t n_threads);

/* The other functions are the loop's, and do nothing at a peer that is not measured. */
void pxi_sampler_end_root (pxi_agent *agent, pxi_root *root);
void pxi_sampler_fini (pxi_agent *agent);
/* Return true if the request keeps all jobs from this peer. Any thread. */
bool pxi_sampler_excludes (const pxi_agent *agent, const pxi_peer_record *peer);

#endif
