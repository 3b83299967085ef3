/* Which hosts the cluster has, and what they say about themselves. */
#ifndef BENCH_PEER_BENCH_CLUSTER_SURVEY_H
#define BENCH_PEER_BENCH_CLUSTER_SURVEY_H

#include "cli/cluster.h"
#include "peer-bench/cluster/host.h"

/* Add a row for each member that answers, and for each one that others miss. A host that should not be measured gets a
 * `problem`. A frozen host takes all of `answer_ns`. Errors as of pxi_status_collect (). */
px_err survey_ask (const struct asked *cluster, uint64_t answer_ns, host_list *to,
                   char why[PX_WHY_SIZE]);
/* Add what the tool's own peer knows, and sort the rows by name. If `own_slots` is not 0, that peer gets a row for this
 * host. */
void survey_complete (px_peer *peer, uint32_t own_slots, host_list *hosts);
/* Ask the measured hosts without devices again: a peer that has just started is still looking for them. */
void survey_ask_devices (const struct asked *cluster, uint64_t answer_ns, host_list *hosts);

#endif
