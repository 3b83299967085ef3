/* Facts that the peer measures about its host, as core/need.h describes them. Jobs can need them. */
#ifndef PXI_AGENT_MONITOR_FACTS_H
#define PXI_AGENT_MONITOR_FACTS_H

#include <stdint.h>
#include "agent/agent.h"

/* Jobs with PX_GLOBAL () variables need this fact, also those in journals. Every peer has it. */
#define PXI_FACT_VALUES "px-global=1"
/* Peers that can give each slot a process of its own have this fact. */
#define PXI_FACT_PROCESSES "px-processes=1"
/* Periodic jobs in journals may need this fact. Every peer has it. */
#define PXI_FACT_PERIODIC "px-every=1"

/* Measure the host, and add the attributes of the configuration. Return the text, for the caller to free (); NULL = out
 * of memory: this host fits no need. All functions accept NULL. */
char *pxi_facts_new (const pxi_agent_config *config);
/* Name the kind of this host: equal for hosts whose processors and C libraries give equal results. Never 0. */
uint32_t pxi_facts_processor (void);
/* Give this peer the rank of a guest, so that it fits every limit on ranks. */
void pxi_facts_clear_rank (char *facts);
/* Devices are found while the peer works. */
void pxi_facts_set_devices (char *facts, uint32_t n);
uint32_t pxi_facts_devices (const char *facts);

#endif
