/* Neighbours: the other peers of this host, with which this one shares its CPUs, memory and GPUs. */
#ifndef PXI_AGENT_NEIGHBOURS_H
#define PXI_AGENT_NEIGHBOURS_H

#include "agent/alarm.h"

/* Take a seat among the peers of this host. A peer that finds none, or no memory, counts its slots alone. */
void pxi_neighbours_open (pxi_agent *agent);
void pxi_neighbours_close (pxi_agent *agent);
/* Read the counts of neighbours. Call this before messages are read, which may ask for slots. */
void pxi_neighbours_read (pxi_agent *agent);
/* Send this peer's count if it is due. Call this before messages leave. */
void pxi_neighbours_send (pxi_agent *agent);
/* Publish this peer's reservations if they have changed. Call this after each step of the core. */
void pxi_neighbours_publish (pxi_agent *agent);
/* Call this when the capacity of the core has grown. */
void pxi_neighbours_update_capacity (pxi_agent *agent);

#endif
