/* The OpenCL C that precedes a kernel's source, so that the work items of a chunk see the whole range. Any thread. */
#ifndef PXI_DEVICE_PRELUDE_H
#define PXI_DEVICE_PRELUDE_H

#include "device/launch.h"
#include "device/source.h"

enum { PXI_PRELUDE_SIZE = 3072 };

/* The arguments of clEnqueueNDRangeKernel (). */
typedef struct pxi_ndrange_part {
    uint32_t dims;
    size_t offset[3], global[3], local[3];
} pxi_ndrange_part;

void pxi_prelude_write (const pxi_launch *launch, const pxi_source *source,
                        char text[PXI_PRELUDE_SIZE]);
/* Return whether a kernel with this prelude gets the offset of its range at run time. */
bool pxi_prelude_reads_offset (const char *prelude);
/* Return the part of the range with these rows. A sample may have only some work groups of each row. */
pxi_ndrange_part pxi_prelude_part (const pxi_launch *launch, bool reads_offset, uint64_t begin,
                                   uint64_t end, bool is_sample);

#endif
