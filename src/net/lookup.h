/* Resolving a host name without blocking the caller. */
#ifndef PXI_NET_LOOKUP_H
#define PXI_NET_LOOKUP_H

#include <peerexec/peer.h>

#include "core/limits.h"
#include "net/transport.h"

typedef struct pxi_resolved {
    px_err err;
    pxi_address addresses[PXI_ADDRESSES_MAX];
    uint32_t n;
    char why[PX_WHY_SIZE];
} pxi_resolved;

typedef struct pxi_lookup pxi_lookup;

/* Start to resolve "host:port". `done` (may be NULL) is called on another thread when the result is there, and never
 * after pxi_lookup_free (). NULL = no memory or no thread. */
pxi_lookup *pxi_lookup_new (const char *text, void (*done) (void *context), void *context);
/* Return the result, which lives as long as the lookup; NULL = the resolver has not answered yet. */
const pxi_resolved *pxi_lookup_result (pxi_lookup *lookup);
/* Does not wait for the resolver. NULL inside is fine. */
void pxi_lookup_free (pxi_lookup **lookup_p);

#endif
