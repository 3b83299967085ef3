/* The start time of a job, by the wall clocks of hosts. Both drivers of the core use this. */
#ifndef PXI_CORE_FAILOVER_START_H
#define PXI_CORE_FAILOVER_START_H

#include "core/limits.h"

#define PXI_START_LOOK_NS PXI_SECOND /* event loops wake as often anyway */

/* Return how long a root that waits for start_ns stays held back before its driver looks at the wall clock again; 0 =
 * it begins. Both are Unix time. The clock may be set meanwhile, so the driver never adds up intervals. */
static inline uint64_t pxi_start_wait_ns (uint64_t start_ns, uint64_t wall_ns)
{
    uint64_t left_ns = start_ns > wall_ns ? start_ns - wall_ns : 0;
    return left_ns < PXI_START_LOOK_NS ? left_ns : PXI_START_LOOK_NS;
}

#endif
