/* Connections between virtual peers: which peers reach a hidden one, or a host that has moved, and what the transport
 * sends beside the messages.
 *
 * The numbers are those of net/stream.c and net/socket.c over TCP with a key. Payloads are not counted. */
#include "sim/state.h"

enum {
    OPENING_PACKETS = 14, /* the handshakes of TCP and TLS, and the end, with acknowledgements */
    KEEPALIVE_PACKETS = 2,
};
#define UNUSED_NS (40 * PXI_SECOND) /* after which a connection is closed */
#define KEEPALIVE_NS (20 * PXI_SECOND)
#define DELAYED_ACK_NS (40 * PXI_MS) /* a message within this time acknowledges the one before it */

static uint64_t pair_of (const pxi_sim_peer *a, const pxi_sim_peer *b)
{
    return (uint64_t)pxi_min (a->id, b->id) << 32 | pxi_max (a->id, b->id);
}

/* Return for how long the connection has been unused; UINT64_MAX = there is none. */
static uint64_t unused_ns (const pxi_sim_peer *a, const pxi_sim_peer *b)
{
    const pxi_world *world = a->world;
    uint64_t used_ns;
    if (!pxi_map_get (&world->connections, pair_of (a, b), &used_ns) ||
        used_ns < pxi_max (a->moved_ns, b->moved_ns) || world->time.now_ns - used_ns >= UNUSED_NS)
        return UINT64_MAX;
    return world->time.now_ns - used_ns;
}

bool pxi_sim_connect (const pxi_sim_peer *from, const pxi_sim_peer *to, const pxi_action *send)
{
    pxi_world *world = from->world;
    if (!world->config.connections)
        return true;
    const uint64_t idle_ns = unused_ns (from, to);
    const pxi_address address = pxi_sim_peer_address (to);
    if (idle_ns == UINT64_MAX && !pxi_address_same (&send->address, &address))
        return false;
    pxi_map_put (&world->connections, pair_of (from, to), world->time.now_ns);
    const pxi_message_kind kind = send->message.kind;
    if (kind > PXI_REFUSED && kind != PXI_HANDSHAKE && kind != PXI_HANDSHAKE_ACK)
        return true;
    world->report.n_control_packets += 1 + (idle_ns > DELAYED_ACK_NS || kind == PXI_GOSSIP_REPLY);
    world->report.n_control_packets +=
        idle_ns == UINT64_MAX ? OPENING_PACKETS : idle_ns / KEEPALIVE_NS * KEEPALIVE_PACKETS;
    return true;
}

/* A hidden peer is reached along the connections that it has made. The other end tries its address once, too. */
bool pxi_sim_is_reached (pxi_sim_peer *from, const pxi_sim_peer *to)
{
    enum { NEVER, CALLED, TRIED };
    pxi_map *calls = &from->world->calls;
    const uint64_t out = from->id << 32 | to->id, back = to->id << 32 | from->id;
    uint64_t state = NEVER;
    if (from->config->hidden && !pxi_map_get (calls, out, NULL))
        pxi_map_put (calls, out, CALLED);
    if (!to->config->hidden)
        return true;
    pxi_map_get (calls, back, &state);
    if (state != TRIED)
        pxi_sim_peer_refused (from, to);
    if (state == CALLED)
        pxi_map_put (calls, back, TRIED);
    return state != NEVER;
}
