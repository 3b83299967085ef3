/* Whether the owner of this host wants it to work for others now. */
#ifndef PXI_AGENT_HOST_H
#define PXI_AGENT_HOST_H

#include "agent/alarm.h"
#include "agent/desktop.h"
#include "core/event.h"

typedef struct pxi_host {
    pxi_agent_alarm alarm;
    bool is_busy; /* as the core was told, */
    pxi_host_wish wish;
    const char *why; /* the reason of the pause, a static text; NULL = it is not paused */
    double load_own; /* of this process and its executors, averaged as the host's load is */
    uint64_t cpu_ns, load_ns; /* processor time used by load_ns */
    pxi_desktop desktop;
    uint64_t
        suspended_ns; /* time since which tasks are suspended for the owner; 0 = they are not */
} pxi_host;

void pxi_host_begin (pxi_agent *agent);
/* Look now, and again soon if the configuration asks for it. */
void pxi_host_look (pxi_agent *agent);
void pxi_host_alarm (pxi_agent *agent, void *unused);

#endif
