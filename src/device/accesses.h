/* How a kernel computes the indices of its buffers, as far as its source tells. Any thread. */
#ifndef PXI_DEVICE_ACCESSES_H
#define PXI_DEVICE_ACCESSES_H

#include <peerexec/kernel.h>

#include "device/tokens.h"

/* The masks have a bit for each parameter. */
typedef struct pxi_accesses {
    uint32_t used;
    uint32_t indirect;    /* an index depends on the contents of a buffer */
    uint32_t conditional; /* an access follows a comparison or a branch, */
    uint32_t mixed;       /* and its index may have another formula than that of the first access */
    uint32_t by_global_id;                 /* the first index is get_global_id () itself */
    uint64_t formulas[PX_KERNEL_ARGS_MAX]; /* hash of the formula of the first index */
} pxi_accesses;

/* Follow the values of a kernel in its preprocessed source. `buffers` has a bit for each parameter that is a pointer.
 * PX_EINVAL: the source is not understood. Also PX_ENOMEM. */
px_err pxi_accesses_find (pxi_token_span code, const char *kernel, uint32_t buffers,
                          pxi_accesses *accesses);

#endif
