/* A peer that starts during boot may come before a mount or a driver, or find the disk full. Each step does nothing if
 * its resource is there. */
#include "agent/retries.h"

#include "agent/neighbours.h"
#include "agent/process/accounts.h"
#include "agent/recall.h"
#include "agent/state.h"
#include "base/capacity.h"
#include "base/clock.h"

static void count_gpus (pxi_agent *agent)
{
    pxi_gpus gpus;
    pxi_capacity_gpus (&gpus);
    if (gpus.n <= pxi_core_resources (agent->core).capacity.gpus)
        return;
    pxi_core_set_gpus (agent->core, gpus.n);
    pxi_neighbours_update_capacity (agent);
    pxi_log (&agent->log, PX_LOG_NOTICE, "device", "the number of this host's GPUs has risen to %u",
             gpus.n);
}

static void retry (pxi_agent *agent, void *unused)
{
    if (agent->draining || agent->ending)
        return;
    pxi_recall_reopen (agent);
    pxi_accounts_open_homes (agent);
    if (!agent->neighbours)
        pxi_neighbours_open (agent);
    count_gpus (agent);
    pxi_retries_schedule (agent);
}

void pxi_retries_schedule (pxi_agent *agent)
{
    pxi_retries *retries = &agent->retries;
    pxi_backoff_fail (&retries->backoff, pxi_clock_ns ());
    pxi_agent_alarm_set (agent, &retries->alarm, retry, NULL, retries->backoff.until_ns);
}
