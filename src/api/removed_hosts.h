/* The file in which a daemon keeps the removed hosts of its cluster (store/removals.h). */
#ifndef PXI_API_REMOVED_HOSTS_H
#define PXI_API_REMOVED_HOSTS_H

#include <limits.h>

#include "agent/agent.h"

typedef struct pxi_removed_hosts {
    char path[PATH_MAX]; /* "" = this peer keeps none */
    int error;           /* errno of the last write; 0 = it has succeeded */
} pxi_removed_hosts;

/* Give the agent the list of the file, if there is one. */
void pxi_removed_hosts_read (pxi_removed_hosts *file, pxi_agent *agent);
/* Write the agent's list if it has changed. May block. */
void pxi_removed_hosts_update (pxi_removed_hosts *file, pxi_agent *agent);

#endif
