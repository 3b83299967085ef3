/* Tasks that stand still, for another user or for the owner of the host. */
#ifndef PXI_AGENT_PROCESS_SUSPENSION_H
#define PXI_AGENT_PROCESS_SUSPENSION_H

#include "agent/types.h"
#include "core/action.h"

/* PXI_DO_SUSPEND */
void pxi_suspension_set (pxi_agent *agent, const pxi_action *action);

#endif
