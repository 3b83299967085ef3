/* A peer decides some things by the times that it measures, and so rightly acts differently on a loaded host. A test
 * that has another subject fixes these decisions: the internal variable PX_FIXED lists them by the names below. */
#ifndef PXI_BASE_FIXED_H
#define PXI_BASE_FIXED_H

#include <stdbool.h>
#include <stdint.h>

typedef enum pxi_fixed {
    PXI_FIXED_PLACEMENT,   /* "placement": no estimate keeps a subtask or a loop local */
    PXI_FIXED_SPECULATION, /* "speculation": stragglers are not duplicated */
    PXI_FIXED_COMPRESSION, /* "compression": no link is compressed */
    PXI_FIXED_DETECTION,   /* "detection": the default detection time is PXI_FIXED_DETECT_NS */
    PXI_FIXED_PATIENCE,    /* "patience": see pxi_fixed_patience_ns () */
} pxi_fixed;

/* A probe is overdue after a tenth of it, and any process of a test may pause for a second. */
#define PXI_FIXED_DETECT_NS UINT64_C (20000000000)

bool pxi_is_fixed (pxi_fixed decision);
/* Return how much longer than usual a host may be busy or starting before the user is told: a minute, or 0. */
uint64_t pxi_fixed_patience_ns (void);

#endif
