/* The last peers of a daemon, which it keeps so that no restart depends on one host. The list is only a hint: a daemon
 * that cannot read or write it works without. */
#ifndef PXI_API_LAST_PEERS_H
#define PXI_API_LAST_PEERS_H

#include <limits.h>

#include "agent/agent.h"

enum { PXI_LAST_PEERS_MAX = 32 };

typedef struct pxi_last_peers {
    char path[PATH_MAX]; /* "" = this peer keeps none */
    struct pxi_last_peer {
        pxi_address address;
        uint32_t anchor;       /* that the peer had */
    } all[PXI_LAST_PEERS_MAX]; /* the latest first */
    uint32_t n;
    bool is_changed, has_failed;
} pxi_last_peers;

/* Read the file, skipping damaged lines. A line without an anchor gets `own_anchor`. */
void pxi_last_peers_read (pxi_last_peers *last, uint32_t own_anchor);
/* Join those of the peers that are up and have not been moved, now or later. */
void pxi_last_peers_join (const pxi_last_peers *last, pxi_agent *agent);
/* Add the daemons that the agent knows now, drop removed ones, and write the file if that changes it. May block. */
void pxi_last_peers_update (pxi_last_peers *last, pxi_agent *agent);

#endif
