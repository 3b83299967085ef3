/* Why an address does not answer, as far as the connections to it show. */
#ifndef PXI_NET_DIAGNOSIS_H
#define PXI_NET_DIAGNOSIS_H

#include <string.h>

#include <peerexec/peer.h>

#include "net/transport.h"

/* A higher value is more promising. */
typedef enum pxi_diagnosis {
    PXI_DIAGNOSIS_NONE,     /* no connection is being tried */
    PXI_DIAGNOSIS_NO_REPLY, /* the host neither accepts nor refuses the connection */
    PXI_DIAGNOSIS_NO_ROUTE,
    PXI_DIAGNOSIS_REFUSED,  /* nothing listens at the port */
    PXI_DIAGNOSIS_REJECTED, /* the listener ends the handshake: it has another key, or is no peer */
    PXI_DIAGNOSIS_ACCEPTED, /* the handshake is under way, or the connection is open */
} pxi_diagnosis;

/* Return the state of the connection to an address to which messages were sent in the last seconds. */
pxi_diagnosis pxi_diagnose (const pxi_transport *transport, const pxi_address *address);
/* Write the cause and what to do about it. `key` is the path of this side's key file; NULL = none. */
void pxi_diagnosis_explain (pxi_diagnosis diagnosis, const char *key, char text[PX_WHY_SIZE]);

/* The notice for users who wait. Its arguments are the address and the limit in seconds, as a double. */
#define PXI_DIAGNOSIS_WAITING                                                                      \
    "%s accepts connections, but has not answered yet; waiting for up to %.0f s"

/* The scopes, in a peer's log, of that notice and of the warning that no peer of the cluster file answers. */
#define PXI_SLOW_SCOPE "slow"
#define PXI_ALONE_SCOPE "alone"

/* Return whether a line of this scope is about the peer's membership of its cluster. */
static inline bool pxi_scope_is_of_cluster (const char *scope)
{
    return !strcmp (scope, "cluster") || !strcmp (scope, PXI_SLOW_SCOPE) ||
           !strcmp (scope, PXI_ALONE_SCOPE);
}

#endif
