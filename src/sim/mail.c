/* Messages on their way: wrapped with their payloads into one piece, through the codec where a test or a
 * tool brings it, then lost, doubled, refused or late as the network says. */
#include <stdlib.h>
#include <string.h>

#include "sim/state.h"

static pxi_sim_peer *peer_at (pxi_world *world, const pxi_action *send)
{
    const pxi_address *address = &send->address;
    uint64_t index = send->message.to - 1; /* by the link it came from */
    if (address->kind)
        index = (uint64_t)address->ip[1] << 16 | (uint64_t)address->ip[2] << 8 | address->ip[3];
    return index < world->config.n_peers ? &world->peers[index] : NULL;
}

/* ---- parcels ---------------------------------------------------------------------------------- */

static size_t padded (size_t size)
{
    return (size + 15) & ~(size_t)15;
}

enum { ARRAYS_MAX = 4 }; /* of one message */

/* An array or a text that a message points to. */
typedef struct array {
    void *pointer; /* where the message has its address */
    size_t size;
    uint64_t wire_bytes; /* about */
} array;

typedef struct arrays {
    array items[ARRAYS_MAX];
} arrays;

#define ARRAY(items, n, each_bytes)                                                                \
    {                                                                                              \
        &(items), (n) * sizeof *(items), (uint64_t)(n) * (each_bytes)                              \
    }
#define TEXT(text) ARRAY (text, (text) ? strlen (text) + 1 : 0, 0)

static arrays arrays_of (pxi_message *of)
{
    enum { RECORD = 100, ATTEMPT = 60, KEY = 16, REPORT = 24, RESULT = 24, NOTE = 17, ORPHAN = 26 };
    if (pxi_message_is_gossip (of))
        return (arrays){{ARRAY (of->gossip.records, of->gossip.n_records, RECORD)}};
    switch (of->kind) {
    case PXI_PROBE:
        return (arrays){{ARRAY (of->probe.attempts, of->probe.n_attempts, ATTEMPT),
                         ARRAY (of->probe.demands.items, of->probe.demands.n, 0),
                         ARRAY (of->probe.orphans.items, of->probe.orphans.n, ORPHAN),
                         TEXT (of->probe.need)}};
    case PXI_CANNOT:
        return (arrays){{TEXT (of->cannot.need)}};
    case PXI_DISPATCH:
        return (arrays){{ARRAY (of->dispatch.attempts, of->dispatch.n_attempts, ATTEMPT),
                         ARRAY (of->dispatch.demands.items, of->dispatch.demands.n, 0),
                         ARRAY (of->dispatch.orphans.items, of->dispatch.orphans.n, ORPHAN),
                         TEXT (of->dispatch.need)}};
    case PXI_DECLINE:
        return (arrays){{ARRAY (of->decline.demands.items, of->decline.demands.n, 0)}};
    case PXI_RESULT:
        return (arrays){{ARRAY (of->result.results, of->result.n_results, RESULT)}};
    case PXI_CANCEL:
        return (arrays){{ARRAY (of->cancel.keys, of->cancel.n_keys, KEY)}};
    case PXI_HANDSHAKE:
        return (arrays){{ARRAY (of->handshake.keys, of->handshake.n_keys, KEY)}};
    case PXI_HANDSHAKE_ACK:
        return (arrays){{ARRAY (of->ack.reports, of->ack.n_reports, REPORT)}};
    case PXI_REQUEST:
    case PXI_ANSWER:
        return (arrays){{ARRAY (of->request.notes, of->request.n_notes, NOTE)}};
    case PXI_CHASE:
        return (arrays){{TEXT (of->chase.steps), {.wire_bytes = 2 * NOTE}}};
    case PXI_INHERIT:
        return (arrays){{ARRAY (of->inherit.root, of->inherit.root != NULL, ATTEMPT),
                         ARRAY (of->inherit.results, of->inherit.n_results, RESULT),
                         TEXT (of->inherit.need)}};
    case PXI_DATA:
        return (arrays){{ARRAY (of->data.keys, of->data.n_keys, KEY)}};
    case PXI_ORPHANS:
        return (arrays){{ARRAY (of->orphans.list.items, of->orphans.list.n, ORPHAN)}};
    default:
        return (arrays){0};
    }
}

/* Return a parcel with a copy of the message and of all that it points to, and with empty payloads. */
static pxi_parcel *parcel_new (const pxi_parcel *model)
{
    pxi_message message = model->message;
    const arrays all = arrays_of (&message);
    size_t size = padded (sizeof *model) + model->n_payloads * sizeof (pxi_payload);
    for (size_t i = 0; i < ARRAYS_MAX; i++)
        size += padded (all.items[i].size);
    pxi_parcel *parcel = pxi_sim_zeroed (1, size);
    char *at = (char *)parcel + padded (sizeof *parcel);
    for (size_t i = 0; i < ARRAYS_MAX; i++) {
        const void *items;
        if (!all.items[i].size)
            continue;
        memcpy (&items, all.items[i].pointer, sizeof items);
        memcpy (at, items, all.items[i].size);
        memcpy (all.items[i].pointer, &at, sizeof at);
        at += padded (all.items[i].size);
    }
    *parcel = *model;
    parcel->alarm = (pxi_alarm){.frees_owner = true};
    parcel->message = message;
    parcel->attempts = (pxi_attempt *)pxi_message_attempts (&message).items;
    parcel->results = (pxi_returned *)pxi_message_results (&message).items;
    parcel->payloads = (pxi_payload *)at;
    PXI_LISTS_INIT (&parcel->in_transfers, &parcel->in_sender);
    return parcel;
}

static pxi_payload payload_of (pxi_sim_peer *from, uint64_t blob, const char *what)
{
    const pxi_payload *payload = pxi_map_pointer (&from->blobs, blob);
    if (!payload) {
        pxi_check_broken (from, "%s sent without its payload", what);
        return (pxi_payload){0};
    }
    return *payload;
}

static uint32_t n_payloads_of (const pxi_message *message)
{
    return message->has_bytes + pxi_message_attempts (message).n + pxi_message_results (message).n;
}

static uint64_t blob_of (const pxi_message *message, uint32_t i)
{
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    const pxi_result_list results = pxi_message_results (message);
    return attempts.n ? attempts.items[i].blob : results.n ? results.items[i].blob : message->blob;
}

/* Payloads are found by the blobs of `sent`, which is the same message before its way. One that was damaged
 * may have more attempts or results than came with it: theirs are empty. */
pxi_parcel *pxi_mail_parcel (pxi_sim_peer *from, uint32_t to, const pxi_message *message,
                             const pxi_message *sent)
{
    uint32_t n_sent = n_payloads_of (sent);
    uint32_t n_payloads = (uint32_t)pxi_max (n_payloads_of (message), n_sent);
    pxi_parcel *parcel = parcel_new (&(pxi_parcel){.world = from->world,
                                                   .from = from->index,
                                                   .to = to,
                                                   .message = *message,
                                                   .n_payloads = n_payloads});
    parcel->message.blob = 0;
    pxi_sim_best_tell (from, parcel);
    for (uint32_t i = 0; i < n_payloads; i++) {
        uint64_t blob = i < n_sent ? blob_of (sent, i) : 0;
        if (blob)
            parcel->payloads[i] = payload_of (from, blob, pxi_message_name (sent->kind));
        else if (sent->kind == PXI_PROGRAM)
            parcel->payloads[i] = pxi_sim_program_part (from->world, &sent->part);
        if (blob && sent->kind == PXI_DATA)
            parcel->payloads[i] =
                pxi_sim_data_part (&parcel->payloads[i], sent->data.offset, sent->data.ref.size);
        if (i < pxi_message_results (message).n)
            parcel->results[i].blob = blob != 0;
    }
    return parcel;
}

pxi_parcel *pxi_mail_copy (const pxi_parcel *parcel)
{
    pxi_parcel *copy = parcel_new (parcel);
    memcpy (copy->payloads, parcel->payloads, parcel->n_payloads * sizeof *parcel->payloads);
    return copy;
}

/* About what it takes on a wire. */
static uint64_t size_of (pxi_parcel *parcel)
{
    const arrays all = arrays_of (&parcel->message);
    uint64_t size_bytes = 64;
    for (size_t i = 0; i < ARRAYS_MAX; i++)
        size_bytes += all.items[i].wire_bytes;
    for (uint32_t i = 0; i < parcel->n_payloads; i++)
        size_bytes += parcel->payloads[i].size_bytes;
    return size_bytes;
}

/* ---- the way ---------------------------------------------------------------------------------- */

/* NULL: it did not survive. That is the codec's fault, unless it was damaged. */
static const pxi_message *carried (pxi_world *world, pxi_sim_peer *from, const pxi_message *message)
{
    const pxi_world_config *config = &world->config;
    if (!config->carry)
        return message;
    uint64_t damage = 0;
    if (!world->calm && pxi_prng_chance (&world->damage_prng, config->damage_ppm))
        damage = pxi_prng_next (&world->damage_prng) | 1;
    const pxi_message *arrived =
        config->carry (config->carry_context, message, n_payloads_of (message), damage);
    world->report.n_damaged += damage != 0;
    /* A sample of the view without a record: there was no memory for one. */
    if (!arrived && !damage && !config->short_of_memory)
        pxi_check_broken (from, "%s does not survive its way", pxi_message_name (message->kind));
    if (arrived && damage && !world->report.corrupted) {
        world->report.corrupted = true;
        pxi_world_say (world, "net", "a damaged %s is taken for a whole one",
                       pxi_message_name (message->kind));
    }
    return arrived;
}

pxi_parcel *pxi_mail_wrap (pxi_sim_peer *from, const pxi_sim_peer *to, const pxi_message *message)
{
    pxi_sim_need_sent (from, message);
    if (from->config->is_untrusted && (message->kind == PXI_BRING || message->kind == PXI_PROGRAM))
        pxi_check_broken (from, "trust: %s sent to %s", pxi_message_name (message->kind), to->name);
    const pxi_message *arrived = carried (from->world, from, message);
    pxi_parcel *parcel = arrived ? pxi_mail_parcel (from, to->index, arrived, message) : NULL;
    pxi_sim_relay_send (from, parcel, message);
    return parcel;
}

static void post_copy (pxi_world *world, pxi_parcel *parcel, uint64_t at_ns)
{
    pxi_alarm_set (&world->time, &parcel->alarm, pxi_sim_peer_deliver, parcel, at_ns);
    uint64_t took_ns = at_ns - world->time.now_ns;
    world->slowest_ns = took_ns > world->slowest_ns ? took_ns : world->slowest_ns;
    if (!world->calm && at_ns > world->last_arrival_ns)
        world->last_arrival_ns = at_ns;
}

void pxi_mail_post (pxi_world *world, pxi_parcel *parcel)
{
    static const char *const fates[] = {"", " (lost)", " (cut)", " (queue full)"};
    if (!parcel)
        return;
    pxi_sim_peer *from = &world->peers[parcel->from];
    if (!pxi_sim_is_reached (from, &world->peers[parcel->to])) {
        free (parcel);
        return;
    }
    uint64_t size_bytes = size_of (parcel);
    if (parcel->message.kind == PXI_CANCEL)
        pxi_transfer_cancel (world, parcel->from, parcel->to, &parcel->message.cancel, false);
    if (pxi_transfer_is_one (world, size_bytes)) {
        pxi_transfer_begin (world, parcel, size_bytes);
        return;
    }
    pxi_route route = pxi_network_route (&world->network, parcel->from, parcel->to,
                                         world->time.now_ns, size_bytes);
    if (world->config.network_lines)
        pxi_world_say (world, "net", "%s %s -> %s%s%s", pxi_message_name (parcel->message.kind),
                       from->name, world->peers[parcel->to].name, fates[route.kind],
                       route.n > 1 ? " (twice)" : "");
    if (route.n && !world->peers[parcel->to].up && world->peers[parcel->to].refuses)
        pxi_sim_peer_refused (from, &world->peers[parcel->to]);
    if (route.kind == PXI_ROUTE_FULL)
        pxi_sim_peer_unreachable (from, &world->peers[parcel->to]);
    if (route.n > 1)
        post_copy (world, pxi_mail_copy (parcel), route.at_ns[1]);
    if (route.n)
        post_copy (world, parcel, route.at_ns[0]);
    else
        free (parcel);
}

void pxi_world_send (pxi_world *world, pxi_sim_peer *from, const pxi_action *action)
{
    const pxi_message *message = &action->message;
    pxi_sim_peer *to = peer_at (world, action);
    pxi_message part;
    if (message->kind == PXI_PROGRAM && message->has_bytes) {
        part = *message;
        part.part.file_bytes = pxi_sim_file_bytes (world, message->part.module);
        if (!part.part.file_bytes)
            part.part.file_bytes = pxi_sim_program_bytes (world, message->part.module);
        message = &part;
        if (part.part.offset >= part.part.file_bytes)
            return;
    }
    world->report.n_messages[message->kind]++;
    if (!to)
        pxi_check_broken (from, "%s to nobody", pxi_message_name (message->kind));
    else if (!pxi_sim_connect (from, to, action))
        world->network.n_lost++;
    else if (from->config->liar && !world->calm)
        pxi_liar_send (from, to, message);
    else
        pxi_mail_post (world, pxi_mail_wrap (from, to, message));
}
