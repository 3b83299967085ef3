/* Whether the program's hosts still respond. A short run ends before the program itself misses a frozen host, whose
 * idle slots would then be blamed on the program. So peer-bench asks the hosts between the runs. */
#ifndef BENCH_PEER_BENCH_SCALING_LIVENESS_H
#define BENCH_PEER_BENCH_SCALING_LIVENESS_H

#include "cli/cluster.h"
#include "peer-bench/scaling/hosts.h"

/* Set the address of each member that answers as a part of the cluster. */
void liveness_find (const struct asked *cluster, records *all);
/* Return a chosen member that has an address, and no longer answers there; NULL = there is none. */
const member *liveness_check (const struct asked *cluster, const host_order *from,
                              const host_choice *chosen);

#endif
