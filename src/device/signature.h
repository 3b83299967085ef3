/* The parameters of a kernel, as a host reads them from the source: their types, and how buffers are indexed. A launch
 * needs both before any compiler has seen the kernel, and also if only its C version runs. Any thread. */
#ifndef PXI_DEVICE_SIGNATURE_H
#define PXI_DEVICE_SIGNATURE_H

#include "device/accesses.h"
#include "device/elements.h"
#include "device/launch.h"

typedef struct pxi_signature {
    uint32_t n_parameters; /* 0 = the source does not tell */
    pxi_type types[PX_KERNEL_ARGS_MAX];
    bool has_accesses;
    pxi_accesses accesses;
} pxi_signature;

/* Return a pxi_signature; NULL = out of memory. */
pxi_bytes *pxi_signature_read (const pxi_source *source, bool with_accesses);

/* Check that a scalar, the argument `index` of `n_args`, is a number of its parameter's kind. PX_EINVAL: `why` gets
 * both types. Signedness may differ, and the driver checks the sizes of integers. */
px_err pxi_signature_check_scalar (const pxi_signature *signature, uint32_t index, uint32_t n_args,
                                   px_element element, uint64_t size, char *why);
/* Return a bit for each argument whose accesses may leave its declared rows so rarely that samples would miss it. */
uint32_t pxi_signature_irregular (const pxi_signature *signature, const pxi_launch *launch);

#endif
