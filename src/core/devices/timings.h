/* The speed of a kernel on a device, estimated from the times of its recent chunks.
 *
 * A GPU computes a *wave* of work items at once, so a chunk takes fixed + waves x cost, and a partial wave takes as
 * long as a full one. OpenCL reports the number of compute units, but not how many items each one holds, which also
 * depends on the kernel. The size of a wave is therefore fitted to the times, too. All estimates are medians, so one
 * slow chunk changes none of them. Pure. */
#ifndef PXI_CORE_DEVICES_TIMINGS_H
#define PXI_CORE_DEVICES_TIMINGS_H

#include "core/devices/chunk.h"

enum { PXI_TIMINGS_MAX = 7 };

typedef struct pxi_timings {
    struct pxi_timing {
        uint64_t n_items, ns;
    } chunks[PXI_TIMINGS_MAX]; /* the newest first */
    uint32_t n_chunks;
    uint32_t units; /* compute units; 0 = the device has no waves */
    uint64_t wave;  /* items; 0 without waves */
    bool is_fitted; /* a chunk has taken longer than one wave */
} pxi_timings;

/* Return the size of the first chunk for a GPU, which is at most one wave on common devices. */
uint64_t pxi_timings_first_wave (uint32_t units);
void pxi_timings_init (pxi_timings *timings, uint32_t units);
/* Add a chunk. `is_least`: the device would not get a smaller one, so it counts as one wave at first. */
void pxi_timings_add (pxi_timings *timings, uint64_t n_items, uint64_t ns, bool is_least);
/* Return the estimate. Its item_cost is 0 if there is no chunk. */
pxi_speed pxi_timings_speed (const pxi_timings *timings);
/* Sort at least one number, and return the lower median. */
uint64_t pxi_timings_median (uint64_t *values, uint32_t n);

#endif
