/* Large messages on links that take them in parts: small ones pass between the parts, and transfers to one host share
 * its rate. Each transfer has one part on its way, and then queues for the next, so all get equal shares.
 *
 * A transfer waits while its link is cut or its receiver stands still, and is lost if nothing moves for too long, with
 * its sender, or with its receiver. As in the agent, the receiver's core hears that bytes are arriving, and a CANCEL
 * ends the transfer of what it names. */
#include <stdlib.h>

#include "sim/state.h"

enum { SMALL_MAX = 64 << 10 };    /* bytes of a message that goes in one piece */
#define PART_NS (20 * PXI_MS)     /* time of a part on a free link */
#define LOOK_NS (100 * PXI_MS)    /* between two looks at a link on which nothing moves */
#define TOLD_NS (100 * PXI_MS)    /* between two reports that bytes are arriving */
#define STUCK_NS (3 * PXI_SECOND) /* as the agent's transport */

bool pxi_transfer_is_one (const pxi_world *world, uint64_t size_bytes)
{
    return world->config.network.parts && size_bytes > SMALL_MAX;
}

static void lose (pxi_world *world, pxi_parcel *parcel, const char *why)
{
    if (world->config.network_lines)
        pxi_world_say (world, "net", "%s %s -> %s: %s", pxi_message_name (parcel->message.kind),
                       world->peers[parcel->from].name, world->peers[parcel->to].name, why);
    world->network.n_lost++;
    pxi_alarm_clear (&world->time, &parcel->alarm);
    pxi_list_remove (&parcel->in_transfers);
    pxi_list_remove (&parcel->in_sender);
    free (parcel);
}

static void part_sent (void *owner);

static void send_part (pxi_world *world, pxi_parcel *parcel)
{
    uint64_t most_bytes = 1 + pxi_network_rate (&world->network) / (PXI_SECOND / PART_NS);
    parcel->part_bytes = pxi_min (parcel->left_bytes, most_bytes);
    uint64_t at_ns = pxi_network_part_ns (&world->network, parcel->from, parcel->to,
                                          world->time.now_ns, parcel->part_bytes);
    pxi_alarm_set (&world->time, &parcel->alarm, part_sent, parcel, at_ns);
}

void pxi_transfer_begin (pxi_world *world, pxi_parcel *parcel, uint64_t size_bytes)
{
    const pxi_sim_peer *from = &world->peers[parcel->from];
    parcel->size_bytes = parcel->left_bytes = size_bytes;
    parcel->moved_ns = parcel->begun_ns = world->time.now_ns;
    parcel->sent_ns = pxi_sim_peer_now_ns (from);
    parcel->from_incarnation = from->incarnation;
    parcel->to_incarnation = world->peers[parcel->to].incarnation;
    parcel->lost_at_bytes = pxi_network_breaks (&world->network, size_bytes);
    pxi_list_add_last (&world->transfers, &parcel->in_transfers);
    pxi_list_add_last (&world->peers[parcel->from].transfers, &parcel->in_sender);
    if (!world->config.unchecked)
        pxi_thrift_input (world, parcel);
    send_part (world, parcel);
}

static bool is_gone (const pxi_sim_peer *peer, uint64_t incarnation)
{
    return !peer->up || peer->incarnation != incarnation;
}

/* Nothing moves now: look again, unless that has lasted too long. */
static void wait (pxi_world *world, pxi_parcel *parcel)
{
    const uint64_t excess_ns = pxi_above (world->config.core.detect_ns, PXI_DETECT_NS);
    if (world->time.now_ns - parcel->moved_ns >= STUCK_NS + excess_ns)
        lose (world, parcel, "stuck, given up");
    else
        pxi_alarm_set (&world->time, &parcel->alarm, part_sent, parcel,
                       world->time.now_ns + LOOK_NS);
}

static void tell (pxi_world *world, pxi_parcel *parcel)
{
    pxi_sim_peer *to = &world->peers[parcel->to];
    const pxi_sim_peer *from = &world->peers[parcel->from];
    uint64_t now_ns = world->time.now_ns;
    if (parcel->reported_ns && now_ns - parcel->reported_ns < TOLD_NS)
        return;
    parcel->reported_ns = now_ns;
    pxi_sim_peer_event (to, &(pxi_event){.kind = PXI_EV_ARRIVING,
                                         .peer = from->id,
                                         .token = parcel->from_incarnation,
                                         .progress = parcel->size_bytes - parcel->left_bytes,
                                         .left_bytes = parcel->left_bytes,
                                         .run_ns = now_ns - parcel->begun_ns});
}

static void part_sent (void *owner)
{
    pxi_parcel *parcel = owner;
    pxi_world *world = parcel->world;
    const pxi_sim_peer *from = &world->peers[parcel->from], *to = &world->peers[parcel->to];
    uint64_t now_ns = world->time.now_ns, took_ns = now_ns - parcel->begun_ns;
    if (is_gone (from, parcel->from_incarnation) || is_gone (to, parcel->to_incarnation)) {
        lose (world, parcel, "its link is gone");
        return;
    }
    world->slowest_ns = took_ns > world->slowest_ns ? took_ns : world->slowest_ns;
    if (from->paused_until_ns)
        parcel->moved_ns = now_ns; /* nobody there looks */
    if (from->paused_until_ns || to->paused_until_ns ||
        pxi_network_is_cut (&world->network, parcel->from, parcel->to)) {
        wait (world, parcel);
        return;
    }
    parcel->moved_ns = now_ns;
    parcel->left_bytes -= parcel->part_bytes;
    world->report.moved_bytes += parcel->part_bytes;
    if (parcel->left_bytes < parcel->lost_at_bytes) {
        lose (world, parcel, "its link breaks");
        return;
    }
    if (parcel->left_bytes) {
        send_part (world, parcel);
        tell (world, parcel); /* last: the step may end this transfer */
        return;
    }
    uint64_t at_ns = pxi_network_arrival_ns (&world->network, parcel->from, parcel->to, now_ns);
    pxi_alarm_set (&world->time, &parcel->alarm, pxi_sim_peer_deliver, parcel, at_ns);
    if (!world->calm && at_ns > world->last_arrival_ns)
        world->last_arrival_ns = at_ns;
}

uint64_t pxi_transfer_since_ns (const pxi_world *world, uint32_t from, uint32_t to)
{
    const pxi_parcel *oldest = PXI_LIST_FIND (pxi_parcel, parcel, in_sender,
                                              &world->peers[from].transfers, parcel->to == to);
    return oldest ? oldest->sent_ns : 0;
}

static bool names (const pxi_cancel_message *cancel, const pxi_parcel *parcel, bool result)
{
    const pxi_message *message = &parcel->message;
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    const pxi_result_list results = pxi_message_results (message);
    if ((result ? results.n : attempts.n) != 1)
        return false;
    pxi_key key = result ? results.items[0].key : attempts.items[0].key;
    for (uint32_t i = 0; i < cancel->n_keys; i++) {
        if (pxi_same_key (cancel->keys[i], key))
            return true;
    }
    return false;
}

void pxi_transfer_cancel (pxi_world *world, uint32_t from, uint32_t to,
                          const pxi_cancel_message *cancel, bool result)
{
    PXI_LIST_EACH_OF_SAFE (pxi_parcel, parcel, in_transfers, &world->transfers) {
        if (parcel->from == from && parcel->to == to && parcel->left_bytes &&
            names (cancel, parcel, result))
            lose (world, parcel, "cancelled");
    }
}
