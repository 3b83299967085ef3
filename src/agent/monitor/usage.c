/* Reads /proc and the control group. */
#include <stdlib.h>
#include <unistd.h>

#include "agent/monitor/state.h"
#include "base/capacity.h"
#include "base/cgroup.h"
#include "base/descendants.h"
#include "core/limits.h"

#define SPAN_NS (5 * PXI_SECOND) /* least time between two readings that are compared */

pxi_memory_usage pxi_usage_memory (const pid_t *executors, uint32_t n)
{
    const uint64_t total = pxi_memory_total ();
    pxi_memory_usage usage = {0};
    if (total < INT64_MAX)
        usage = (pxi_memory_usage){.total_bytes = total, .available_bytes = pxi_memory_left ()};
    pxi_descendants *below = n ? malloc (sizeof *below) : NULL;
    for (uint32_t i = 0; i < n; i++) {
        usage.jobs_bytes += pxi_capacity_resident_bytes (executors[i]);
        if (below)
            pxi_descendants_read (below, executors[i]);
        for (uint32_t k = 0; below && k < below->n; k++)
            usage.jobs_bytes += pxi_capacity_resident_bytes (below->pids[k]);
    }
    free (below);
    return usage;
}

uint32_t pxi_usage_distribution (pxi_distribution *last, uint64_t now_ns, uint64_t used_ns,
                                 uint32_t slots)
{
    if (now_ns - last->at_ns[1] >= SPAN_NS) {
        last->at_ns[0] = last->at_ns[1];
        last->used_ns[0] = last->used_ns[1];
        last->at_ns[1] = now_ns;
        last->used_ns[1] = used_ns;
    }
    uint64_t time_us = (now_ns - last->at_ns[0]) / 1000 * slots,
             work_us = (used_ns - last->used_ns[0]) / 1000;
    return time_us && work_us < time_us ? (uint32_t)(work_us * 1000 / time_us) : 0;
}
