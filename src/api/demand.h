/* Publishes a peer's load for `peer-up --slurm`. A run does so while it has tasks, and a peerd in a Slurm allocation
 * all the time. Only the thread of api/presence.c calls these functions. */
#ifndef PXI_API_DEMAND_H
#define PXI_API_DEMAND_H

#include <limits.h>

#include "agent/types.h"
#include "store/load.h"

/* All zeros: nothing is published. */
typedef struct pxi_published {
    char path[PATH_MAX]; /* of the entry; "" = there is none */
    bool is_node;
    pxi_load load;
    uint64_t written_ns;
} pxi_published;

/* Tell the agent of a run whether hosts will come, and publish its tasks if peer-up submits allocations. */
void pxi_demand_of_run (pxi_published *to, pxi_agent *agent, const char *cluster,
                        bool are_starting);
/* Publish the load of a peerd with this address, if it runs in an allocation. */
void pxi_demand_of_node (pxi_published *to, pxi_agent *agent, const char *cluster,
                         const char *address);
/* Remove the entry of a run. That of a node stays, with its last load, until peer-up has judged the allocation. */
void pxi_demand_withdraw (pxi_published *from, pxi_agent *agent);

#endif
