/* The numbers that the type of a kernel's parameter consists of, according to its source. With these, the elements of a
 * buffer can be compared even if C knows them only as vectors or structs, such as float4. Any thread. */
#ifndef PXI_DEVICE_ELEMENTS_H
#define PXI_DEVICE_ELEMENTS_H

#include "device/preprocess.h"

enum {
    PXI_HAS_FLOATS = 1,
    PXI_HAS_DOUBLES = 2,
    PXI_HAS_INTEGERS = 4,
    PXI_HAS_TRIPLES = 8, /* vectors of three numbers, which are followed by padding */
};

typedef struct pxi_type {
    uint32_t kinds; /* PXI_HAS_ bits; 0 = not known */
    bool is_pointer;
    char name[11]; /* of a built-in type in it */
} pxi_type;

/* Return the type of a parameter of a kernel in preprocessed code. */
pxi_type pxi_type_of (pxi_token_span code, const char *kernel, uint32_t parameter);
/* Return the PXI_HAS_ bits for the type of a parameter of the kernel. In doubt, more are set. */
uint32_t pxi_elements_of (const pxi_source *source, uint32_t parameter);
/* Return the largest finite magnitude in some elements; 0 unless they consist of one floating-point type. */
double pxi_elements_scale (uint32_t kinds, const void *elements, size_t size);
/* Return whether two elements with these bits differ only by rounding. Terms of the size `scale` may have cancelled. */
bool pxi_elements_are_close (uint32_t kinds, const void *device, const void *c, size_t size,
                             double tolerance, double scale);

#endif
