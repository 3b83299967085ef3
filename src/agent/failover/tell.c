/* Messages that go beside the protocol: to one peer, to all in reach, or back along the link of another message.
 * They may be lost. */
#include <stdlib.h>

#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"

bool pxi_tell (pxi_agent *agent, const pxi_address *address, pxi_link link, uint32_t kind,
               uint64_t sequence, pxi_bytes *body)
{
    pxi_bytes *frames[2] = {pxi_codec_encode_status (kind, agent->id, sequence), body};
    if (frames[0] && frames[1])
        return pxi_transport_send (agent->transport, address, link, frames, 2) == PX_OK;
    pxi_bytes_release (frames[0]);
    pxi_bytes_release (frames[1]);
    return false;
}

void pxi_tell_back (pxi_agent *agent, pxi_link link, uint32_t kind, const uint64_t *words,
                    uint32_t n)
{
    pxi_tell (agent, &(pxi_address){0}, link, kind, 0, pxi_words_encode (words, n));
}

void pxi_tell_peers (pxi_agent *agent, uint64_t only, uint32_t kind, const uint64_t *words,
                     uint32_t n)
{
    uint32_t n_peers;
    pxi_peer_look *looks = pxi_members_read (agent, &n_peers);
    for (uint32_t i = 0; i < n_peers; i++) {
        const pxi_peer_record *record = &looks[i].record;
        const pxi_seen *seen = pxi_mail_seen (agent, record->id);
        if (!only || only == record->id)
            pxi_tell (agent, &record->address, seen ? seen->link : 0, kind,
                      kind == PXI_JOB_ASK ? PXI_RETENTION_SEQUENCE : 0,
                      pxi_words_encode (words, n));
    }
    free (looks);
}

void pxi_tell_peer (pxi_agent *agent, uint64_t peer, uint32_t kind, const uint64_t *words,
                    uint32_t n)
{
    const pxi_seen *seen = pxi_mail_seen (agent, peer);
    if (seen && seen->link)
        pxi_tell_back (agent, seen->link, kind, words, n);
    else
        pxi_tell_peers (agent, peer, kind, words, n);
}
