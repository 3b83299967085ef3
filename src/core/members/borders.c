/* Only the addresses that a peer is told to join say which cluster it belongs to. All else is memory: a lost peer, a
 * saved address, an entry in a shared directory. Memory may bring a cluster together again, but must not change it.
 *
 * So each peer has an anchor, which stands for the first address that it is told to join, and each message says which
 * anchor its sender remembers of the receiver. A receiver with another anchor has been moved since, and stays silent.
 * A request to join an address that the sender is told to join expects no anchor, and is always answered.
 *
 * A guest may be told to join several clusters. It uses all of them, but does not introduce them to each other.
 *
 * A removed daemon is forgotten, and neither its own word nor hearsay brings it back. */
#include "core/members/borders.h"

#include "core/failover/failover.h"
#include "core/members/handshake.h"
#include "core/members/removals.h"
#include "core/members/view.h"

bool pxi_borders_bar (const pxi_core *core, const pxi_peer_record *record)
{
    return !(record->flags & PXI_PEER_GUEST) &&
           pxi_removals_bar (core->members->removals, record->name, &record->address);
}

/* A peer that knows this incarnation may not have heard of a new anchor yet. */
bool pxi_core_is_meant (const pxi_core *core, const pxi_message *message)
{
    return !message->to_anchor || message->to_anchor == core->self.anchor ||
           (message->to == core->self.id && message->to_incarnation == core->self.incarnation);
}

bool pxi_core_bars_sender (const pxi_core *core, const pxi_message *message)
{
    if (!core->members->removals)
        return false;
    if (pxi_message_is_gossip (message) && message->gossip.records[0].id == message->from)
        return pxi_borders_bar (core, &message->gossip.records[0]);
    const pxi_peer *known = pxi_map_pointer (&core->peers, message->from);
    return known && pxi_borders_bar (core, &known->record);
}

bool pxi_borders_admit (pxi_core *core, const pxi_message *message)
{
    const bool is_meant = pxi_core_is_meant (core, message);
    if (is_meant && !pxi_core_bars_sender (core, message))
        return true;
    core->stats.messages_stale++;
    SAY (core, "%s %s -> dropped", pxi_message_name (message->kind),
         is_meant ? "from a removed host" : "for a peer of another cluster");
    return false;
}

/* Peers with one anchor are told to join one address, so they meet anyway. */
bool pxi_borders_separate (const pxi_core *core, const pxi_peer *peer, const pxi_peer *receiver)
{
    if (!(core->self.flags & PXI_PEER_GUEST) || !core->self.anchor || peer == receiver ||
        receiver->watch.has_joined)
        return false;
    return peer->record.anchor != receiver->record.anchor || peer->record.anchor == PXI_ANCHOR_NONE;
}

/* ---- forgetting ------------------------------------------------------------------------------- */

/* Free the peer. If it still holds data of ours, or a question, gossip evicts it later. */
static void forget (pxi_core *core, pxi_peer *peer)
{
    PXI_ASSERT (!peer->watch.is_outside);
    peer->pins++;
    peer->watch.is_outside = peer->watch.is_dead = true;
    pxi_handshake_lost (core, peer, "is outside the cluster");
    pxi_view_leaves (core, peer);
    pxi_view_unresponsive (core, peer);
    pxi_gossip_unlink (core, peer);
    pxi_news_count (core, peer);
    peer->watch.doubted_ns = peer->watch.doomed_ns = 0;
    peer->pins--;
    if (peer->in_view && !pxi_view_has_relations (peer))
        pxi_view_evict (core, peer);
    else
        pxi_view_unref (core, peer);
}

/* Forgetting one peer may free others, so each search starts at the beginning. */
static pxi_peer *next_to_forget (const pxi_core *core, bool only_removed)
{
    PXI_LIST_EACH_OF (pxi_peer, peer, in_core, &core->all_peers) {
        if (!peer->watch.is_outside && (!only_removed || pxi_borders_bar (core, &peer->record)))
            return peer;
    }
    return NULL;
}

void pxi_borders_remove (pxi_core *core, const pxi_event *event)
{
    core->members->removals = event->removals;
    for (pxi_peer *peer; (peer = next_to_forget (core, true));) {
        SAY (core, "%s is removed -> forgotten", pxi_core_name (peer));
        forget (core, peer);
    }
}

/* ---- moving ----------------------------------------------------------------------------------- */

bool pxi_core_may_move (const pxi_core *core)
{
    PXI_LIST_EACH_OF (const pxi_peer, peer, in_core, &core->all_peers) {
        if (pxi_view_has_relations (peer))
            return false;
    }
    return !core->n_view || pxi_list_is_empty (&core->lasting->roots);
}

/* To the others this is a restart, so it does no harm if the new address leads to the same cluster. */
static void leave_cluster (pxi_core *core)
{
    PXI_ASSERT (pxi_core_may_move (core));
    SAY (core, "told to join elsewhere -> all peers are forgotten");
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (pxi_view_is_small (core) || core->view[i]->watch.linked_ns)
            SEND (core, core->view[i], PXI_LEAVE);
    }
    for (pxi_peer *peer; (peer = next_to_forget (core, false));)
        forget (core, peer);
    core->members->n_joins = 0;
    core->self.incarnation++;
}

void pxi_borders_anchor (pxi_core *core, const pxi_event *event)
{
    if (event->flag)
        leave_cluster (core);
    core->self.anchor = event->anchor;
    if (core->n_view)
        pxi_news_changed (core);
}
