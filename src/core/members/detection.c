/* Each message states the detection time of its sender, so both peers of a relation know the pair's time from the
 * first message on. Records state it too, for peers that watch or probe a peer which they have never heard. */
#include "core/members/detection.h"

void pxi_detection_learn (pxi_core *core, pxi_peer *peer, uint32_t detect_ms)
{
    if (!detect_ms)
        return;
    peer->record.detect_ms = (uint32_t)pxi_min (detect_ms, PXI_DETECT_MAX_NS / PXI_MS);
    core->longest_detect_ns = pxi_max (core->longest_detect_ns, pxi_detection_ns (core, peer));
}

void pxi_detection_review (pxi_core *core)
{
    if (core->longest_detect_ns == core->config.detect_ns)
        return;
    core->longest_detect_ns = core->config.detect_ns;
    PXI_LIST_EACH_OF (const pxi_peer, peer, in_core, &core->all_peers) {
        if (!peer->gone)
            core->longest_detect_ns =
                pxi_max (core->longest_detect_ns, pxi_detection_ns (core, peer));
    }
}

uint64_t pxi_core_longest_detection_ns (const pxi_core *core)
{
    return core->longest_detect_ns;
}

uint64_t pxi_core_detection_excess_ns (const pxi_core *core, uint64_t peer)
{
    return pxi_detection_excess_ns (core, pxi_map_pointer (&core->peers, peer));
}
