/* The results of `peer-bench cluster`, for people and as JSON. */
#ifndef BENCH_PEER_BENCH_CLUSTER_TABLE_H
#define BENCH_PEER_BENCH_CLUSTER_TABLE_H

#include "peer-bench/cluster/host.h"

void table_print (host_list *hosts);
struct json_t *table_json (host_list *hosts);

#endif
