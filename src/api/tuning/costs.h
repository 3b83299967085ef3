/* The costs of a peer's own tasks, kept from one run of a program to the next (store/learned.h). They hold only for the
 * code that was measured. Nothing is reported: without them, the first subtasks are placed as in a first run. */
#ifndef PXI_API_TUNING_COSTS_H
#define PXI_API_TUNING_COSTS_H

#include "agent/types.h"

void pxi_costs_restore (pxi_agent *agent);
/* Call it before the agent closes. */
void pxi_costs_save (pxi_agent *agent);

#endif
