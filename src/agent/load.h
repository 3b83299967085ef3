/* Measures this peer's load for peer-up. */
#ifndef PXI_AGENT_LOAD_H
#define PXI_AGENT_LOAD_H

#include "agent/types.h"
#include "store/load.h"

/* Fill in the load as it is now, with `serial` and `has_left` 0. Any thread may call this. */
void pxi_agent_load (pxi_agent *agent, pxi_load *load);

#endif
