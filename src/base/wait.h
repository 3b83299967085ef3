/* Waiting for descriptors until a time of pxi_clock_ns (); UINT64_MAX = forever. See docs/design/waiting.md. */
#ifndef PXI_BASE_WAIT_H
#define PXI_BASE_WAIT_H

#include <poll.h>

#include "base/child.h"
#include "base/clock.h"
#include "base/number.h"

/* Returns as poll () does. */
static inline int pxi_poll_until (struct pollfd *fds, nfds_t n, uint64_t until_ns)
{
    if (until_ns == UINT64_MAX)
        return poll (fds, n, -1);
    const struct timespec left = pxi_clock_timespec (pxi_above (until_ns, pxi_clock_ns ()));
    return ppoll (fds, n, &left, NULL);
}

/* Wait until the child can be reaped. False: it still runs at the deadline. */
static inline bool pxi_child_await (const pxi_child *child, uint64_t until_ns)
{
    while (!pxi_child_has_died (child)) {
        if (pxi_clock_ns () >= until_ns)
            return false;
        pxi_poll_until (&(struct pollfd){.fd = child->fd, .events = POLLIN}, 1, until_ns);
    }
    return true;
}

/* Return when to check again for a change that has no event. The delay is an eighth of the wait so far, from 1 to
 * 250 ms, so a short wait ends promptly and a long one costs little. */
static inline uint64_t pxi_backoff_ns (uint64_t began_ns)
{
    const uint64_t now_ns = pxi_clock_ns ();
    return now_ns + pxi_min (1000000 + (now_ns - began_ns) / 8, 250000000);
}

#endif
