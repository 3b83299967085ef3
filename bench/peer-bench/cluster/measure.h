/* The order and the length of the measurements. */
#ifndef BENCH_PEER_BENCH_CLUSTER_MEASURE_H
#define BENCH_PEER_BENCH_CLUSTER_MEASURE_H

#include "peer-bench/cluster/prober.h"

/* Fill in the values of all hosts that take orders, and mark the outliers. */
void measure_all (prober *with, bool quiet);

#endif
