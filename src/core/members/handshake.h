/* Handshakes: which peers have gone silent, and which are lost. */
#ifndef PXI_CORE_MEMBERS_HANDSHAKE_H
#define PXI_CORE_MEMBERS_HANDSHAKE_H

#include "core/members/detection.h"
#include "core/state.h"

/* Return for how long a peer has been silent that was last heard, or asked, at since_ns. A pause of this peer does not
 * count. */
static inline uint64_t pxi_silent_ns (const pxi_core *core, uint64_t since_ns)
{
    return core->now_ns - pxi_max (since_ns, core->resumed_ns);
}

/* Return whether the peer has been silent for too long. This is true one interval early, so that a periodic check acts
 * within the detection time. */
static inline bool pxi_is_overdue (const pxi_core *core, const pxi_peer *peer, uint64_t since_ns)
{
    return pxi_silent_ns (core, since_ns) >= pxi_detection_ns (core, peer) - core->handshake_ns;
}

void pxi_handshake_begin (pxi_core *core, pxi_peer *peer); /* if not begun yet */
void pxi_handshake_came (pxi_core *core, pxi_peer *master, const pxi_handshake_message *message);
/* Tell the master at once that the large inputs of this dispatch have come: so it measures the link. */
void pxi_handshake_receipt (pxi_core *core, const pxi_peer *master,
                            const pxi_dispatch_message *dispatch);
void pxi_handshake_answered (pxi_core *core, pxi_peer *worker, const pxi_ack_message *message);
/* A best value of the job should reach those who share work with this peer. */
void pxi_handshake_better (pxi_core *core, const pxi_event *event);
/* Send a handshake to a silent worker out of turn. For a master that has nothing to do but wait for it. */
void pxi_handshake_hurry (pxi_core *core, pxi_peer *peer);
/* True if the peer has answered none of several such handshakes. Its attempts are then late, whatever their size. */
bool pxi_handshake_silent (const pxi_peer *peer);
/* End the relation with the peer: attempts there are lost, runs for it are abandoned. */
void pxi_handshake_lost (pxi_core *core, pxi_peer *peer, const char *why);

/* The peer's host refuses connections at its address. */
void pxi_ended_refused (pxi_core *core, pxi_peer *peer);
/* Return whether the peer's process seems to have ended. since_ns: time since which it was to be heard. */
bool pxi_ended_seems (const pxi_core *core, const pxi_peer *peer, uint64_t since_ns);

#endif
