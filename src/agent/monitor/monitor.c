/* Beginning and end of this directory's data, and its messages between agents. */
#include "agent/monitor/monitor.h"

#include <stdlib.h>

#include "agent/errands.h"
#include "agent/monitor/idle.h"
#include "agent/monitor/sampler.h"
#include "agent/monitor/state.h"
#include "agent/state.h"

bool pxi_look_init (pxi_agent *agent)
{
    agent->look = calloc (1, sizeof *agent->look);
    if (!agent->look)
        return false;
    pxi_list_init (&agent->look->sheets.all);
    pxi_list_init (&agent->look->summaries);
    pxi_list_init (&agent->look->finished);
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
    pxi_sampler_fini (agent);
    pxi_idle_fini (agent);
    pxi_sheets_fini (agent);
    pxi_summaries_fini (agent);
    pxi_finished_fini (agent);
    free (agent->look->backlog.sources);
    pxi_why_fini (agent);
    pxi_tracing_fini (agent);
    pxi_history_free (agent->look->history);
    free (agent->look->members);
    free (agent->look);
}

void pxi_monitor_receive (pxi_agent *agent, pxi_link link, uint64_t from, uint64_t sequence,
                          const pxi_bytes *body)
{
    if (sequence == PXI_MONITOR_SUMMARY)
        pxi_summaries_receive (agent, body);
    else if (sequence == PXI_MONITOR_BACKLOG_ASK)
        pxi_backlog_answer (agent, link, from);
    else if (sequence == PXI_MONITOR_BACKLOG)
        pxi_backlog_receive (agent, from, body);
}
