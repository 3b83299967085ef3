/* Comparing the elements of a buffer that C knows only as vectors or structs, such as float4. The kernel's source tells
 * which numbers they consist of. Any thread. */
#ifndef PXI_DEVICE_ELEMENTS_H
#define PXI_DEVICE_ELEMENTS_H

#include "device/source.h"

enum {
    PXI_HAS_FLOATS = 1,
    PXI_HAS_DOUBLES = 2,
    PXI_HAS_INTEGERS = 4,
    PXI_HAS_TRIPLES = 8, /* vectors of three numbers, which are followed by padding */
};

/* Return the PXI_HAS_ bits for the type of a parameter of the kernel. */
uint32_t pxi_elements_of (const pxi_source *source, uint32_t parameter);
/* Return the largest finite magnitude in some elements; 0 unless they consist of one floating-point type. */
double pxi_elements_scale (uint32_t kinds, const void *elements, size_t size);
/* Return whether two elements with these bits differ only by rounding. Terms of the size `scale` may have cancelled. */
bool pxi_elements_are_close (uint32_t kinds, const void *device, const void *c, size_t size,
                             double tolerance, double scale);

#endif
