/* Optional resources that were missing when the peer started, and that it looks for again. */
#ifndef PXI_AGENT_RETRIES_H
#define PXI_AGENT_RETRIES_H

#include "agent/alarm.h"
#include "base/backoff.h"

typedef struct pxi_retries {
    pxi_backoff backoff;
    pxi_agent_alarm alarm;
} pxi_retries;

/* Schedule the next round. Call it once, after the first attempt to open the resources. */
void pxi_retries_schedule (pxi_agent *agent);

#endif
