/* The work-group size that a kernel requires, read from its source. Any thread. */
#ifndef PXI_DEVICE_GROUP_H
#define PXI_DEVICE_GROUP_H

#include <stddef.h>
#include <stdint.h>

enum {
    /* work items of a group if the kernel requires no size and the device allows it. PoCL compiles each size anew, so
     * there are only two: this one, and 1 for the rest of a chunk */
    PXI_GROUP_DEFAULT = 256,
    /* assumed for a size that cannot be read: a multiple of each power of two that common GPUs allow */
    PXI_GROUP_UNKNOWN = 1024,
};

/* Return the number of work items at whose multiples chunks start: a common multiple of all values that the kernel's
 * reqd_work_group_size may have. 1 = the kernel requires no size, 0 = out of memory. `options` may be NULL. */
uint64_t pxi_group_items (const char *source, size_t source_size, const char *options,
                          const char *kernel);

#endif
