/* The last peers of a daemon, which it keeps in an address list so that no restart depends on one host. The list is
 * only a hint: a daemon that cannot read or write it works without. */
#ifndef PXI_API_LAST_PEERS_H
#define PXI_API_LAST_PEERS_H

#include <limits.h>

#include "agent/agent.h"

enum { PXI_LAST_PEERS_MAX = 32 };

typedef struct pxi_last_peers {
    char path[PATH_MAX];                    /* "" = this peer keeps none */
    char addresses[PXI_LAST_PEERS_MAX][64]; /* the latest first; "" = unused */
    bool is_changed, has_failed;
} pxi_last_peers;

/* Read the file, skipping damaged lines. Join its peers that are up, now or later. */
void pxi_last_peers_join (pxi_last_peers *last, pxi_agent *agent);
/* Add the daemons that the agent knows now, and write the file if that changes it. May block. */
void pxi_last_peers_update (pxi_last_peers *last, pxi_agent *agent);

#endif
