/* The reader and the holder of pieces (relay.h).
 *
 * A reader gives up on a holder that sends nothing, that is much slower than other holders were, or whose bytes do not
 * have the source's checksum. The source then names another peer. If the source stops answering, or several holders in
 * a row cannot be reached, the reader sends its requests straight to the source for a while.
 *
 * Invariants: a piece is either wanted or kept; kept_bytes is the size of those that are kept. */
#include "core/data/relay.h"

#include <stdlib.h>

#include "core/data/state.h"
#include "core/members/handshake.h"
#include "core/members/view.h"

enum {
    PIECES_MAX = 1 << 16,
    SIZE_MIN = 64 << 10, /* a smaller reply costs less than the messages that would relay it */
    ROOM_PART = 8,       /* of the room for data, which kept pieces may take in addition */
    SILENT_MAX = 3,
    SLOWER = 4, /* than usual, which a holder may be */
};

typedef struct piece {
    pxi_piece_name name;
    uint64_t size_bytes;
    pxi_list in_relay;
    uint64_t blob; /* 0 = it is wanted */
    uint64_t until_ns;
    /* While it is wanted. */
    uint64_t source, wanted_ns, told_ns;
    uint64_t holder, asked_ns; /* 0 = none is named yet. It may be the source */
    uint64_t checksum;
    uint64_t failed; /* the last holder that has not delivered, */
    pxi_relay_fault fault;
    pxi_message request; /* kind 0 = the driver's question */
} piece;

static void tick (pxi_core *core, void *unused);

/* ---- names ---------------------------------------------------------------------------------- */

static pxi_piece_name make_name (pxi_piece_kind kind, uint64_t source, uint64_t first,
                                 uint64_t second, uint64_t offset, uint64_t size)
{
    const uint64_t words[] = {source, first, second, offset, size};
    pxi_piece_name name = {{1, 2}};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        name.digest[0] = pxi_mix64 (name.digest[0] ^ words[i]) + name.digest[1];
        name.digest[1] = pxi_mix64 (name.digest[1] ^ name.digest[0]);
    }
    return pxi_piece_of_kind (name, kind);
}

bool pxi_core_name_piece (uint64_t source, const pxi_message *message, pxi_piece_name *name)
{
    const px_data *data = &message->data.ref;
    const pxi_shared_name *shared = &message->shared.name;
    if (message->kind == PXI_BRING || message->kind == PXI_PROGRAM)
        *name =
            make_name (PXI_PIECE_FILE, source, message->part.module, 0, message->part.offset, 0);
    else if (message->kind == PXI_FETCH || message->kind == PXI_SHARED)
        *name = make_name (PXI_PIECE_SHARED, source, shared->digest[0], shared->digest[1], 0,
                           shared->size_bytes);
    else if (message->kind == PXI_DATA && message->data.word <= PXI_DATA_NONE &&
             message->data.read && pxi_data_is_published (data))
        *name = make_name (PXI_PIECE_DATA, source, data->id, data->sum, data->offset, data->size);
    else
        return false;
    return true;
}

static piece *find (const pxi_core *core, pxi_piece_name name)
{
    const pxi_relay *relay = core->data->relay;
    piece *found = relay ? pxi_map_pointer (&relay->pieces, name.digest[0]) : NULL;
    return found && pxi_same_request (&found->name, &name) ? found : NULL;
}

bool pxi_core_wants_piece (const pxi_core *core, pxi_piece_name name)
{
    const piece *found = find (core, name);
    return found && !found->blob;
}

uint64_t pxi_core_kept_piece_bytes (const pxi_core *core)
{
    return core->data->relay ? core->data->relay->kept_bytes : 0;
}

static void piece_free (pxi_core *core, piece *one)
{
    pxi_relay *relay = core->data->relay;
    relay->kept_bytes -= one->blob ? one->size_bytes : 0;
    pxi_core_forget (core, one->blob);
    pxi_list_remove (&one->in_relay);
    pxi_map_remove (&relay->pieces, one->name.digest[0], NULL);
    pxi_core_release (core, one, sizeof *one);
}

bool pxi_relay_init (pxi_core *core)
{
    pxi_relay *relay = core->config.relays ? pxi_core_alloc (core, sizeof *relay) : NULL;
    if (!(core->data->relay = relay))
        return !core->config.relays;
    pxi_map_init (&relay->pieces, PIECES_MAX, core->config.seed);
    PXI_LISTS_INIT (&relay->wanted, &relay->kept);
    pxi_tracker_init (core);
    return true;
}

void pxi_relay_free_all (pxi_core *core)
{
    pxi_relay *relay = core->data->relay;
    if (!relay)
        return;
    PXI_CORE_FREE_ALL (&relay->wanted, piece, in_relay);
    PXI_CORE_FREE_ALL (&relay->kept, piece, in_relay);
    pxi_map_fini (&relay->pieces);
    pxi_tracker_free_all (core);
    free (relay);
}

/* ---- holding -------------------------------------------------------------------------------- */

static void use (pxi_core *core, piece *one)
{
    one->until_ns = core->now_ns + pxi_relay_kept_ns (core);
    pxi_list_remove (&one->in_relay);
    pxi_list_add_last (&core->data->relay->kept, &one->in_relay);
}

/* Drop the oldest pieces. The newest one stays whatever its size, since other readers may wait for it. */
static void trim (pxi_core *core)
{
    pxi_relay *relay = core->data->relay;
    const uint64_t room =
        pxi_min (core->config.data_bytes_max / ROOM_PART, core->config.relay_bytes_max);
    PXI_LIST_EACH_OF_SAFE (piece, oldest, in_relay, &relay->kept) {
        const bool fits =
            relay->kept_bytes <= room && pxi_map_size (&relay->pieces) <= PIECES_MAX / 2;
        if (oldest->until_ns > core->now_ns && (fits || relay->kept_bytes == oldest->size_bytes))
            return;
        piece_free (core, oldest);
    }
}

/* Only the source refers readers to a holder. */
void pxi_relay_forget_source (pxi_core *core, const pxi_peer *source)
{
    if (!core->data->relay)
        return;
    PXI_LIST_EACH_OF_SAFE (piece, one, in_relay, &core->data->relay->kept) {
        if (one->source == source->record.id)
            piece_free (core, one);
    }
}

static void tell_got (pxi_core *core, const pxi_peer *source, pxi_piece_name name,
                      uint64_t size_bytes)
{
    if (source)
        SEND (core, source, PXI_DATA,
              .data = {.word = PXI_DATA_GOT, .ref = pxi_relay_data (name, size_bytes, 0)});
}

static void keep (pxi_core *core, piece *one, uint64_t blob, uint64_t size_bytes)
{
    one->blob = blob;
    one->size_bytes = size_bytes;
    core->data->relay->kept_bytes += size_bytes;
    use (core, one);
    tell_got (core, pxi_view_find (core, one->source), one->name, size_bytes);
    trim (core);
}

static void send_piece (pxi_core *core, const pxi_peer *reader, const px_data *wanted)
{
    piece *one = find (core, pxi_relay_name (wanted));
    const bool is_here = one && one->blob && one->size_bytes == wanted->size && !wanted->offset;
    SEND (core, reader, PXI_DATA, .blob = is_here ? one->blob : 0, .has_bytes = is_here,
          .data = {.word = is_here ? PXI_DATA_PART : PXI_DATA_NONE, .ref = *wanted});
    if (!is_here)
        return;
    core->stats.relayed_bytes += one->size_bytes;
    use (core, one);
}

/* ---- wanting -------------------------------------------------------------------------------- */

static bool is_direct (const piece *one)
{
    return one->holder == one->source;
}

/* Hand the bytes to the driver, as the reply that the source would have sent. */
static void deliver (pxi_core *core, const piece *one)
{
    const pxi_peer *source = pxi_view_find (core, one->source);
    pxi_message reply = one->request;
    reply.kind = reply.kind == PXI_BRING   ? PXI_PROGRAM
                 : reply.kind == PXI_FETCH ? PXI_SHARED
                                           : reply.kind;
    if (reply.kind == PXI_DATA)
        reply.data.word = PXI_DATA_PART;
    reply.has_bytes = true;
    reply.from = one->source;
    reply.from_incarnation = source ? source->record.incarnation : 0;
    reply.is_trusted = source && source->is_trusted;
    reply.to = core->self.id;
    reply.to_incarnation = core->self.incarnation;
    if (source || !reply.kind)
        ACT (core, PXI_DO_PIECE, .piece = one->name, .blob = one->blob, .message = reply);
}

static void send_request (pxi_core *core, const pxi_peer *source, const pxi_message *request,
                          pxi_piece_name name)
{
    if (!request->kind)
        ACT (core, PXI_DO_PIECE, .piece = name);
    else if (source && (source->is_trusted || request->kind != PXI_BRING))
        pxi_core_send (core, source, request);
}

static void tell_want (pxi_core *core, piece *one, uint64_t holder, pxi_relay_fault fault)
{
    const pxi_peer *source = pxi_view_find (core, one->source);
    one->told_ns = core->now_ns;
    if (source)
        SEND (core, source, PXI_DATA,
              .data = {.word = PXI_DATA_WANT,
                       .fault = fault,
                       .ref = pxi_relay_data (one->name, one->size_bytes, holder)});
}

static bool relays (const pxi_peer *peer)
{
    return peer->is_trusted && !(peer->record.flags & PXI_PEER_GUEST);
}

bool pxi_relay_is_possible (const pxi_core *core, const pxi_peer *source, uint64_t size_bytes)
{
    if (!source || source->unresponsive || !source->is_trusted || !core->config.relays ||
        (core->self.flags & PXI_PEER_GUEST) || core->now_ns < core->data->relay->direct_until_ns ||
        size_bytes < SIZE_MIN || !pxi_data_fits (&core->self, size_bytes))
        return false;
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (core->view[i] != source && relays (core->view[i]))
            return true;
    }
    return false;
}

static void want (pxi_core *core, const pxi_peer *source, const pxi_message *request,
                  pxi_piece_name name, uint64_t size_bytes)
{
    pxi_relay *relay = core->data->relay;
    piece *one = find (core, name);
    if (one) {
        one->request = *request;
        if (one->blob) {
            deliver (core, one);
        } else if (is_direct (one)) {
            one->asked_ns = core->now_ns;
            send_request (core, source, request, name);
        }
        return;
    }
    if (pxi_relay_is_possible (core, source, size_bytes) &&
        !pxi_map_get (&relay->pieces, name.digest[0], NULL))
        one = pxi_core_alloc_in (core, &relay->pieces, name.digest[0], sizeof *one);
    if (!one) {
        send_request (core, source, request, name);
        return;
    }
    *one = (piece){.name = name,
                   .size_bytes = size_bytes,
                   .source = source->record.id,
                   .wanted_ns = core->now_ns,
                   .request = *request};
    if (pxi_list_is_empty (&relay->wanted))
        pxi_timer_set (core, &relay->timer, tick, core, core->now_ns + core->handshake_ns / 2);
    pxi_list_add_last (&relay->wanted, &one->in_relay);
    tell_want (core, one, 0, PXI_RELAY_FINE);
}

void pxi_relay_request (pxi_core *core, const pxi_peer *source, const pxi_message *request,
                        uint64_t size_bytes)
{
    pxi_piece_name name;
    if (core->config.relays && size_bytes >= SIZE_MIN &&
        pxi_core_name_piece (source->record.id, request, &name))
        want (core, source, request, name, size_bytes);
    else
        pxi_core_send (core, source, request);
}

void pxi_relay_want (pxi_core *core, const pxi_event *event)
{
    want (core, pxi_view_find (core, event->peer), &(pxi_message){0}, event->piece,
          core->config.part_bytes);
}

bool pxi_relay_delays (const pxi_core *core, const pxi_peer *source)
{
    return core->data->relay &&
           PXI_LIST_FIND (const piece, one, in_relay, &core->data->relay->wanted,
                          one->source == source->record.id &&
                              (!is_direct (one) ||
                               core->now_ns - one->asked_ns < core->config.detect_ns / 2)) != NULL;
}

static void give_up (pxi_core *core, piece *one)
{
    tell_got (core, pxi_view_find (core, one->source), one->name, 0);
    piece_free (core, one);
}

/* The source has replied to a request. That may be an earlier one than the request which waits here. */
void pxi_relay_came (pxi_core *core, const pxi_event *event)
{
    piece *one = find (core, event->piece);
    const bool is_wanted = one && !one->blob, was_sent = is_wanted && is_direct (one);
    if (is_wanted && event->blob && event->size_bytes) {
        keep (core, one, event->blob, event->size_bytes);
        if (!was_sent)
            deliver (core, one);
        return;
    }
    pxi_core_forget (core, event->blob);
    if (was_sent)
        give_up (core, one);
}

static void fail (pxi_core *core, piece *one, pxi_relay_fault fault)
{
    SAY (core, "piece has not come from its holder -> source asked again");
    one->failed = one->holder;
    one->fault = fault;
    one->holder = 0;
    tell_want (core, one, one->failed, fault);
}

/* The source has answered a WANT. */
static void follow (pxi_core *core, const pxi_peer *source, const pxi_data_message *message)
{
    const pxi_piece_name name = pxi_relay_name (&message->ref);
    const uint64_t named = message->ref.holder;
    piece *one = find (core, name);
    if (!one || one->blob) {
        tell_got (core, source, name, one ? one->size_bytes : 0);
        return;
    }
    if (one->source != source->record.id)
        return;
    if (!named || named == one->holder || named == one->failed || is_direct (one))
        return;
    const pxi_peer *holder = pxi_view_find (core, named);
    if (!holder) {
        tell_want (core, one, named, PXI_RELAY_UNKNOWN);
        return;
    }
    one->holder = named;
    one->asked_ns = core->now_ns;
    if (is_direct (one)) {
        send_request (core, source, &one->request, name);
        return;
    }
    one->size_bytes = message->ref.size;
    one->checksum = message->checksum;
    SEND (core, holder, PXI_DATA,
          .data = {.word = PXI_DATA_READ, .ref = pxi_relay_data (name, one->size_bytes, 0)});
}

/* A holder has answered a READ. Bytes are also welcome from one that was given up. */
static void receive (pxi_core *core, const pxi_peer *holder, const pxi_message *message)
{
    pxi_relay *relay = core->data->relay;
    piece *one = find (core, pxi_relay_name (&message->data.ref));
    const bool is_wanted = one && !one->blob;
    const bool is_asked = is_wanted && one->holder == holder->record.id && !is_direct (one);
    relay->n_silent = 0;
    if (!is_wanted || !message->blob || message->data.ref.size != one->size_bytes ||
        (message->data.checksum != one->checksum && !PXI_MUTANT (RELAY_UNCHECKED))) {
        pxi_core_forget (core, message->blob);
        if (is_asked)
            fail (core, one, message->blob ? PXI_RELAY_FAILED : PXI_RELAY_EVICTED);
        return;
    }
    if (is_asked) {
        const uint64_t took_ns =
            (core->now_ns - one->asked_ns) / pxi_relay_n_parts (core, one->size_bytes);
        relay->transfer_ns = pxi_max (took_ns, relay->transfer_ns - relay->transfer_ns / 8);
    }
    keep (core, one, message->blob, one->size_bytes);
    deliver (core, one);
}

void pxi_relay_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    if (message->data.word == PXI_DATA_READ)
        send_piece (core, from, &message->data.ref);
    else if (message->data.word == PXI_DATA_FROM)
        follow (core, from, &message->data);
    else
        receive (core, from, message);
}

/* ---- time ----------------------------------------------------------------------------------- */

static void go_direct (pxi_core *core)
{
    SAY (core, "pieces cannot be relayed -> requested from their sources for a while");
    core->data->relay->direct_until_ns = core->now_ns + pxi_relay_kept_ns (core);
    core->data->relay->n_silent = 0;
}

/* If this peer's own link is the slow one, all holders seem slow. So each one that is given up doubles the patience
 * with the others. */
static void judge_holder (pxi_core *core, piece *one)
{
    pxi_relay *relay = core->data->relay;
    const pxi_peer *holder = pxi_view_find (core, one->holder);
    const uint64_t id = one->holder, waited_ns = pxi_silent_ns (core, one->asked_ns);
    const uint64_t least_ns = pxi_max (2 * pxi_detection_step_ns (core, holder),
                                       holder ? 4 * pxi_view_patience_ns (core, holder) : 0);
    const uint64_t patience_ns = pxi_max (least_ns, SLOWER * relay->transfer_ns);
    if (holder && pxi_view_arrives (core, holder)) {
        if (waited_ns < patience_ns * pxi_relay_n_parts (core, one->size_bytes))
            return;
        relay->transfer_ns = 2 * patience_ns / SLOWER;
    } else if (holder && waited_ns < least_ns && !pxi_ended_seems (core, holder, one->asked_ns)) {
        return;
    } else if (++relay->n_silent == SILENT_MAX) {
        go_direct (core);
    }
    PXI_LIST_EACH_OF (piece, other, in_relay, &relay->wanted) {
        if (other->holder == id && !is_direct (other))
            fail (core, other, PXI_RELAY_FAILED);
    }
}

/* Return whether the piece no longer needs the source's tracker. */
static bool is_over (pxi_core *core, const piece *one, const pxi_peer *source)
{
    if (!is_direct (one))
        return core->now_ns < core->data->relay->direct_until_ns;
    /* Nobody has repeated the request, and no reply is arriving. */
    return !source || (pxi_silent_ns (core, one->asked_ns) > 2 * pxi_detection_ns (core, source) &&
                       !pxi_view_arrives (core, source));
}

static void tick (pxi_core *core, void *unused)
{
    pxi_relay *relay = core->data->relay;
    PXI_LIST_EACH_OF_SAFE (piece, one, in_relay, &relay->wanted) {
        const pxi_peer *source = pxi_view_find (core, one->source);
        const uint64_t heard_ns = pxi_max (one->wanted_ns, source ? source->heard_ns : 0);
        if (!is_direct (one) && pxi_silent_ns (core, heard_ns) > pxi_detection_ns (core, source) &&
            core->now_ns >= relay->direct_until_ns)
            go_direct (core);
        if (is_over (core, one, source)) {
            if (!is_direct (one))
                send_request (core, source, &one->request, one->name);
            give_up (core, one);
            continue;
        }
        if (one->holder && !is_direct (one) && !PXI_MUTANT (RELAY_ONCE))
            judge_holder (core, one);
        const bool is_oldest = one == PXI_LIST_FIND (const piece, first, in_relay, &relay->wanted,
                                                     first->source == one->source);
        if (core->now_ns - one->told_ns >=
            core->handshake_ns * (is_oldest ? 1 : PXI_RELAY_REPEAT_BEATS))
            tell_want (core, one, one->failed, one->fault);
    }
    trim (core);
    const piece *oldest = PXI_LIST_FIRST (piece, in_relay, &relay->kept);
    if (!pxi_list_is_empty (&relay->wanted))
        pxi_timer_set (core, &relay->timer, tick, core, core->now_ns + core->handshake_ns / 2);
    else if (oldest)
        pxi_timer_set (core, &relay->timer, tick, core, oldest->until_ns);
}
