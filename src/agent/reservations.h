/* The table in which the peers of one host publish the resources that their tasks hold or wait for. */
#ifndef PXI_AGENT_RESERVATIONS_H
#define PXI_AGENT_RESERVATIONS_H

#include "core/resources.h"

enum { PXI_SEATS_MAX = 64 /* peers of one host that know of each other */ };

typedef struct pxi_reservations pxi_reservations;

/* Open the row `seat` for a peer of this capacity. Peers share CPUs and memory if they have the same `allocation` and
 * CPU affinity, and GPUs if they have the same `allocation`. NULL = out of memory or descriptors. */
pxi_reservations *pxi_reservations_new (uint32_t seat, uint64_t allocation, pxi_resources capacity);
void pxi_reservations_free (pxi_reservations **table_p);

/* Publish `own`, and then return the sum of the other peers. Of two peers that do this at once, at least one sees the
 * other. CPUs and the drain count until `until_ns`, so a stopped peer keeps only its memory and GPUs. */
pxi_host_use pxi_reservations_exchange (pxi_reservations *table, const pxi_host_use *own,
                                        uint64_t now_ns, uint64_t until_ns);
/* Change the capacity. It may only gain GPUs. */
void pxi_reservations_set_capacity (pxi_reservations *table, pxi_resources capacity);

#endif
