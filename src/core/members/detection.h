/* The detection time of a pair of peers: the longer one of the two that they state. */
#ifndef PXI_CORE_MEMBERS_DETECTION_H
#define PXI_CORE_MEMBERS_DETECTION_H

#include "core/state.h"

/* Handshakes within the detection time: five may be lost. */
enum { PXI_HANDSHAKES = 6 };

/* Return for how long the peer may be silent. This peer's own time counts for NULL, and for a peer that states none. */
static inline uint64_t pxi_detection_ns (const pxi_core *core, const pxi_peer *peer)
{
    return pxi_max (core->config.detect_ns, peer ? peer->record.detect_ms * PXI_MS : 0);
}

/* Return the unit in which the peer's silence is measured. Handshakes may be more frequent. */
static inline uint64_t pxi_detection_step_ns (const pxi_core *core, const pxi_peer *peer)
{
    return pxi_detection_ns (core, peer) / PXI_HANDSHAKES;
}

/* Return by how much the pair's time exceeds the default. Fixed time-outs suit the default, and grow by this. */
static inline uint64_t pxi_detection_excess_ns (const pxi_core *core, const pxi_peer *peer)
{
    return pxi_above (pxi_detection_ns (core, peer), PXI_DETECT_NS);
}

/* Take the time that a message or record states for the peer; 0 = none. */
void pxi_detection_learn (pxi_core *core, pxi_peer *peer, uint32_t detect_ms);
/* Update core->longest_detect_ns, which may still be that of a peer that has gone. */
void pxi_detection_review (pxi_core *core);

#endif
