/* Exponential back-off for a failure whose cause may pass. Store this instead of a flag that says "it has failed"
 * (docs/design/retries.md). All times are the caller's. */
#ifndef PXI_BASE_BACKOFF_H
#define PXI_BASE_BACKOFF_H

#include <stdbool.h>
#include <stdint.h>

#include "base/number.h"

#define PXI_BACKOFF_MIN_NS UINT64_C (5000000000)
#define PXI_BACKOFF_MAX_NS UINT64_C (300000000000)

/* Zeros: nothing has failed. */
typedef struct pxi_backoff {
    uint64_t pause_ns, until_ns;
} pxi_backoff;

static inline void pxi_backoff_fail (pxi_backoff *backoff, uint64_t now_ns)
{
    backoff->pause_ns =
        pxi_min (pxi_max (2 * backoff->pause_ns, PXI_BACKOFF_MIN_NS), PXI_BACKOFF_MAX_NS);
    backoff->until_ns = now_ns + backoff->pause_ns;
}

/* Return whether the next attempt may begin. */
static inline bool pxi_backoff_is_over (const pxi_backoff *backoff, uint64_t now_ns)
{
    return now_ns >= backoff->until_ns;
}

#endif
