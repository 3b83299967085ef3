/* Pieces that virtual peers fetch from each other: what the agent does with their bytes (agent/transfer/relayed.c).
 * That the right bytes arrive is checked where they are used. */

#include "sim/state.h"

static uint64_t checksum_of (const pxi_payload *bytes)
{
    return pxi_mix64 (bytes->hash ^ pxi_mix64 (bytes->offset ^ bytes->shared.digest[0])) | 1;
}

void pxi_sim_relay_send (pxi_sim_peer *from, pxi_parcel *parcel, const pxi_message *sent)
{
    pxi_piece_name name;
    if (!parcel || !parcel->n_payloads || !sent->has_bytes)
        return;
    if (pxi_message_is_relayed (sent))
        parcel->payloads->hash ^= from->config->corrupts;
    else if (pxi_core_name_piece (from->id, sent, &name) &&
             pxi_core_lacks_checksum (from->core, name))
        pxi_sim_peer_tell (from, &(pxi_event){.kind = PXI_EV_PIECE_SENT,
                                              .piece = name,
                                              .digest = checksum_of (parcel->payloads),
                                              .size_bytes = parcel->payloads->size_bytes});
}

void pxi_sim_relay_receive (pxi_sim_peer *peer, pxi_parcel *parcel)
{
    pxi_message *message = &parcel->message;
    const pxi_payload *bytes = message->has_bytes && parcel->n_payloads ? parcel->payloads : NULL;
    pxi_event came = {.kind = PXI_EV_PIECE_CAME, .size_bytes = bytes ? bytes->size_bytes : 0};
    if (pxi_message_is_relayed (message) && bytes) {
        message->data.checksum = checksum_of (bytes);
    } else if (pxi_message_is_reply (message) &&
               pxi_core_name_piece (message->from, message, &came.piece) &&
               pxi_core_wants_piece (peer->core, came.piece)) {
        came.blob = bytes ? pxi_sim_peer_blob (peer, bytes) : 0;
        pxi_sim_peer_tell (peer, &came);
    }
}

void pxi_sim_relay_apply (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_world *world = peer->world;
    pxi_message reply = action->message;
    if (!reply.kind || reply.from - 1 >= world->config.n_peers)
        return;
    reply.blob = action->blob;
    pxi_parcel *parcel = pxi_mail_parcel (peer, peer->index, &reply, &reply);
    parcel->from = (uint32_t)(reply.from - 1);
    pxi_alarm_set (&world->time, &parcel->alarm, pxi_sim_peer_deliver, parcel, world->time.now_ns);
}
