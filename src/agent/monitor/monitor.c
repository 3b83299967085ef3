/* Beginning and end of this folder's data. */
#include "agent/monitor/monitor.h"

#include <stdlib.h>

#include "agent/errands.h"
#include "agent/monitor/state.h"
#include "agent/state.h"

bool pxi_look_init (pxi_agent *agent)
{
    agent->look = calloc (1, sizeof *agent->look);
    if (!agent->look)
        return false;
    pxi_list_init (&agent->look->sheets.all);
    pxi_list_init (&agent->look->all_asked_tasks);
    pxi_map_init (&agent->look->asked_tasks, PXI_ASKED_TASKS_MAX, agent->config.seed);
    pxi_map_init (&agent->look->traced_sent, PXI_TRACED_SENT_MAX, agent->config.seed);
    return true;
}

void pxi_look_stop (pxi_agent *agent)
{
    if (agent->look)
        pxi_errands_fini (&agent->look->answers);
}

void pxi_look_fini (pxi_agent *agent)
{
    if (!agent->look)
        return;
    pxi_sheets_fini (agent);
    pxi_why_fini (agent);
    pxi_tracing_fini (agent);
    pxi_history_free (agent->look->history);
    free (agent->look->members);
    free (agent->look);
}
