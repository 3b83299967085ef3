/* An outage is a series of transient faults of one host, such as a full disk, without a success in between. The host
 * pauses after each fault, with exponential back-off. All times are the caller's. */
#ifndef PXI_COMMANDS_POLICY_OUTAGE_H
#define PXI_COMMANDS_POLICY_OUTAGE_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/disk.h"

#define OUTAGE_PAUSE_MIN_NS UINT64_C (1000000000)
/* The core ends a job whose only host has returned no result for 30 seconds, so a pause must be shorter. */
#define OUTAGE_PAUSE_MAX_NS UINT64_C (16000000000)
#define OUTAGE_LONG_NS UINT64_C (30000000000)

/* Zeros: the host is healthy. */
typedef struct outage {
    uint64_t since_ns, pause_ns, until_ns;
    bool is_long; /* the host is still tried, but no command waits for it */
} outage;

/* Count a fault. Commands that ran together fail together, so faults during a pause do not extend it. */
static inline void outage_note (outage *of, uint64_t now_ns)
{
    of->since_ns = of->pause_ns ? of->since_ns : now_ns;
    if (now_ns < of->until_ns)
        return;
    /* Time alone is not enough: a long command may meet two brief faults. */
    of->is_long =
        now_ns - of->since_ns >= OUTAGE_LONG_NS && of->pause_ns >= 4 * OUTAGE_PAUSE_MIN_NS;
    if (of->pause_ns < OUTAGE_PAUSE_MAX_NS)
        of->pause_ns = of->pause_ns ? 2 * of->pause_ns : OUTAGE_PAUSE_MIN_NS;
    of->until_ns = now_ns + of->pause_ns;
}

/* Return true if an errno means that a resource is exhausted. */
static inline bool outage_is_shortage (int error)
{
    return error == EMFILE || error == ENFILE || error == ENOMEM || error == ENOBUFS ||
           error == EAGAIN || pxi_disk_error_is_full (error);
}

#endif
