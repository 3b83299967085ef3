/* A peer's presence in the rendezvous directory of its cluster (store/rendezvous.h), and its files of state. */
#ifndef PXI_API_PRESENCE_H
#define PXI_API_PRESENCE_H

#include "agent/types.h"
#include "api/cluster.h"

typedef struct pxi_presence pxi_presence;

/* Announce the peer if the membership asks for that, and join peers that are announced later. Takes file.announced.
 * Keeps the last peers and the removed hosts up to date. NULL = there is nothing to do, or no memory. */
pxi_presence *pxi_presence_begin (pxi_agent *agent, pxi_membership *membership);
/* NULL is fine. */
void pxi_presence_end (pxi_presence **presence);
/* Return whether the peer has an entry in the rendezvous directory. NULL is fine. */
bool pxi_presence_is_announced (const pxi_presence *presence);

#endif
