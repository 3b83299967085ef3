/* PX_FIXED is read once, before the program has threads that could change the environment. */
#include "base/fixed.h"

#include <stdlib.h>
#include <string.h>

#define PATIENCE_NS UINT64_C (60000000000)

static unsigned fixed_decisions;

__attribute__ ((constructor)) static void read_environment (void)
{
    static const char *const names[] = {[PXI_FIXED_PLACEMENT] = "placement",
                                        [PXI_FIXED_SPECULATION] = "speculation",
                                        [PXI_FIXED_COMPRESSION] = "compression",
                                        [PXI_FIXED_DETECTION] = "detection",
                                        [PXI_FIXED_PATIENCE] = "patience"};
    const char *list = secure_getenv ("PX_FIXED");
    for (unsigned i = 0; list && i < sizeof names / sizeof *names; i++) {
        if (strstr (list, names[i]))
            fixed_decisions |= 1U << i;
    }
}

bool pxi_is_fixed (pxi_fixed decision)
{
    return fixed_decisions & 1U << decision;
}

uint64_t pxi_fixed_patience_ns (void)
{
    return pxi_is_fixed (PXI_FIXED_PATIENCE) ? PATIENCE_NS : 0;
}
