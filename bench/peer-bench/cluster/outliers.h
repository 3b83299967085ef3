/* Which hosts are much slower than the others, and which tasks are worth sending. Pure functions. */
#ifndef BENCH_PEER_BENCH_CLUSTER_OUTLIERS_H
#define BENCH_PEER_BENCH_CLUSTER_OUTLIERS_H

#include "peer-bench/cluster/host.h"

enum { OUTLIER_RESULTS_MIN = 3 /* fewer may all be bad luck */ };

/* Return true if `one` is a better result than `other`. 0, which is no result, is the worst. */
bool metric_is_better (metric of, double one, double other);
/* Set `usual`, `is_suspect` and `is_outlier` of all hosts from their values. */
void outliers_mark (host *hosts, uint32_t n);
/* Return how far a marked host is from the median, where 1 is the limit for suspects. */
double outliers_excess (const host *at, metric of);

/* The run time from which sending a task adds at most a tenth to it. Zeros = not known. */
typedef struct worth {
    double task_s;
    double input_s, result_s; /* further seconds for each MB */
} worth;

worth worth_of (const double values[METRICS]);
/* Return the same for the median of the remote hosts, or of the local peers if there are only those. */
worth worth_of_cluster (const host *hosts, uint32_t n);

#endif
