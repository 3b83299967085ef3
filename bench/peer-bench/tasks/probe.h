/* The tasks of `peer-bench cluster`. The root `bench.prober` runs a subtask for each order that it hears, on the host
 * that the job's need names, and tells a reply. */
#ifndef BENCH_PEER_BENCH_TASKS_PROBE_H
#define BENCH_PEER_BENCH_TASKS_PROBE_H

#include <stdint.h>

#define PROBER_TASK "bench.prober"

typedef struct probe_order {
    uint64_t compute_ns;              /* for which the speed is measured; 0 = it is not */
    uint64_t input_size, result_size; /* bytes of ballast */
    uint64_t wants_kernel;
} probe_order;

typedef struct probe_reply {
    uint64_t elapsed_ns; /* from adding the subtask to its outcome */
    uint64_t steps_per_s;
    uint64_t kernel;         /* a hash of the host's boot id, or else of the peer */
    uint64_t quota_permille; /* of a CPU that its control group allows; comes with the kernel */
} probe_reply;

#endif
