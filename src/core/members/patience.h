/* Whether a master and its worker wait for each other during a network pause. */
#ifndef PXI_CORE_MEMBERS_PATIENCE_H
#define PXI_CORE_MEMBERS_PATIENCE_H

#include "core/state.h"

/* Add to a handshake how long this master would wait for the worker. */
void pxi_patience_offer (const pxi_core *core, const pxi_peer *worker,
                         pxi_handshake_message *handshake);
void pxi_patience_take (pxi_peer *master, const pxi_handshake_message *handshake);
/* Return whether to keep the relation with a peer that has been silent since `since_ns`, for longer than the limit. */
bool pxi_patience_waits (pxi_core *core, pxi_peer *peer, uint64_t since_ns);
/* Return whether to keep the attempts of a worker that is heard, but answers no handshakes. */
bool pxi_patience_asks_on (const pxi_core *core, const pxi_peer *worker);
/* Return whether a master (NULL = none) has fallen silent, and may still be waiting for us. */
bool pxi_patience_misses (const pxi_core *core, const pxi_peer *master);
/* Note that the peer is not silent. */
void pxi_patience_end (pxi_peer *peer);

#endif
