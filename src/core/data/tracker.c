/* The source of pieces (relay.h): it decides which peer sends a piece to which reader, and when.
 *
 * The source sends each piece once, and each reader that has it then passes it on. A holder sends only about two parts
 * at a time, so the number of holders doubles with every round, and a slow holder gets little work. A holder sends its
 * rarest piece first, to a reader whose link is idle, so that all links have something to do.
 *
 * While no reader waits for another one, the source sends at once whatever is asked. Otherwise it, too, sends few parts
 * at a time, so that the first ones can be passed on early. If it has nothing else to do, it sends spare copies to
 * readers that have waited for long. Thus fast readers overtake a slow one that got the first copies.
 *
 * Invariants: a peer has at most one claim on a piece; sending_bytes is the size of the claims that it serves; except
 * for peers whose pause ends, no reader waits for a piece while a holder of it has room. */
#include <stdlib.h>

#include "core/data/relay.h"
#include "core/data/state.h"
#include "core/members/handshake.h"
#include "core/members/view.h"

enum {
    ENTRIES_MAX = 1 << 18,
    HOLDER_PARTS = 2, /* in flight: the link stays busy while the next reader is named */
    SOURCE_PARTS = 3,
    CHOICES_MAX = 16, /* readers that are compared for one transfer */
    FAILURES_MAX = 3, /* of holders, after which the source sends the piece to that reader */
    LAPSE_BEATS = 4,  /* without a WANT, after which a reader is gone */
    PAUSE_DETECTIONS = 4,
    DOUBLINGS_MAX = 4,
};

typedef struct piece {
    pxi_piece_name name;
    uint64_t size_bytes; /* a guess, until the checksum is known */
    uint64_t checksum;   /* 0 = the source has not sent it yet */
    uint64_t until_ns;
    uint32_t n_active; /* claims that wait or receive */
    uint32_t n_coming; /* of these, readers that receive it and will hold it */
    uint32_t n_holders;
    pxi_list waiting; /* claims */
    pxi_list holders; /* claims, the newest first */
    pxi_list in_all, in_awaited;
} piece;

typedef struct claim {
    piece *of;
    pxi_tracked_peer *reader;
    pxi_tracked_peer *from; /* that sends the piece; NULL = none does */
    uint64_t size_bytes;    /* that count in its sending_bytes */
    uint64_t since_ns, heard_ns;
    uint32_t n_failures;
    bool is_spare;
    pxi_list in_piece;  /* in no list while it receives */
    pxi_list in_active; /* in no list when it holds the piece */
} claim;

static void tick (pxi_core *core, void *unused);

static pxi_tracker *tracker_of (const pxi_core *core)
{
    return &core->data->relay->tracker;
}

void pxi_tracker_init (pxi_core *core)
{
    pxi_tracker *tracker = tracker_of (core);
    pxi_map *maps[] = {&tracker->pieces, &tracker->peers, &tracker->claims};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], ENTRIES_MAX, core->config.seed);
    PXI_LISTS_INIT (&tracker->all, &tracker->awaited, &tracker->active);
    tracker->self.id = core->self.id;
}

/* ---- entries -------------------------------------------------------------------------------- */

static piece *find_piece (const pxi_core *core, pxi_piece_name name)
{
    piece *found = pxi_map_pointer (&tracker_of (core)->pieces, name.digest[0]);
    return found && pxi_same_request (&found->name, &name) ? found : NULL;
}

static uint64_t key_of (const piece *of, uint64_t reader)
{
    return pxi_mix64 (of->name.digest[1] ^ pxi_mix64 (reader));
}

static claim *find_claim (const pxi_core *core, const piece *of, uint64_t reader)
{
    claim *found = of ? pxi_map_pointer (&tracker_of (core)->claims, key_of (of, reader)) : NULL;
    return found && found->of == of && found->reader->id == reader ? found : NULL;
}

static bool holds (const claim *one)
{
    return one && !pxi_list_holds (&one->in_active);
}

/* Return NULL if there is no room. */
static void *add_entry (pxi_core *core, pxi_map *map, uint64_t key, size_t size)
{
    return pxi_map_get (map, key, NULL) ? NULL : pxi_core_alloc_in (core, map, key, size);
}

static void release_peer (pxi_core *core, pxi_tracked_peer *peer)
{
    if (--peer->n_claims || peer == &tracker_of (core)->self)
        return;
    pxi_map_remove (&tracker_of (core)->peers, peer->id, NULL);
    pxi_core_release (core, peer, sizeof *peer);
}

/* Take a claim out of its piece's lists, and end its transfer. */
static void detach (pxi_core *core, claim *one)
{
    one->of->n_holders -= holds (one) && pxi_list_holds (&one->in_piece);
    pxi_list_remove (&one->in_piece);
    if (pxi_list_is_empty (&one->of->waiting))
        pxi_list_remove (&one->of->in_awaited);
    if (!one->from)
        return;
    one->from->sending_bytes -= one->size_bytes;
    one->reader->n_receiving--;
    one->of->n_coming -= one->reader->may_hold;
    tracker_of (core)->n_spare -= one->is_spare;
    release_peer (core, one->from);
    one->from = NULL;
    one->is_spare = false;
}

static void deactivate (pxi_core *core, claim *one)
{
    detach (core, one);
    one->of->n_active -= !holds (one);
    pxi_list_remove (&one->in_active);
}

static void claim_free (pxi_core *core, claim *one)
{
    deactivate (core, one);
    pxi_map_remove (&tracker_of (core)->claims, key_of (one->of, one->reader->id), NULL);
    release_peer (core, one->reader);
    pxi_core_release (core, one, sizeof *one);
}

/* No claim on the piece is active. */
static void piece_free (pxi_core *core, piece *one)
{
    PXI_LIST_EACH_OF_SAFE (claim, holder, in_piece, &one->holders)
        claim_free (core, holder);
    pxi_list_remove (&one->in_all);
    pxi_map_remove (&tracker_of (core)->pieces, one->name.digest[0], NULL);
    pxi_core_release (core, one, sizeof *one);
}

void pxi_tracker_free_all (pxi_core *core)
{
    pxi_tracker *tracker = tracker_of (core);
    PXI_LIST_EACH_OF_SAFE (claim, one, in_active, &tracker->active)
        claim_free (core, one);
    PXI_LIST_EACH_OF_SAFE (piece, one, in_all, &tracker->all)
        piece_free (core, one);
    pxi_map_fini (&tracker->pieces);
    pxi_map_fini (&tracker->peers);
    pxi_map_fini (&tracker->claims);
}

/* Forget the pieces that nobody has wanted for the longest time. */
static void trim (pxi_core *core)
{
    pxi_tracker *tracker = tracker_of (core);
    PXI_LIST_EACH_OF_SAFE (piece, oldest, in_all, &tracker->all) {
        const uint32_t n = pxi_map_size (&tracker->claims) + pxi_map_size (&tracker->pieces);
        if (oldest->n_active || (oldest->until_ns > core->now_ns && n < ENTRIES_MAX / 2))
            return;
        piece_free (core, oldest);
    }
}

/* Return the piece, which is now the most recently wanted one. NULL = no room. */
static piece *renew_piece (pxi_core *core, const px_data *data)
{
    pxi_tracker *tracker = tracker_of (core);
    piece *one = find_piece (core, pxi_relay_name (data));
    if (!one && (one = add_entry (core, &tracker->pieces, data->id, sizeof *one))) {
        one->name = pxi_relay_name (data);
        one->size_bytes = pxi_min (data->size, UINT32_MAX);
        PXI_LISTS_INIT (&one->waiting, &one->holders, &one->in_all, &one->in_awaited);
    }
    if (one) {
        one->until_ns = core->now_ns + pxi_relay_kept_ns (core);
        pxi_list_remove (&one->in_all);
        pxi_list_add_last (&tracker->all, &one->in_all);
    }
    return one;
}

/* NULL = no room. */
static claim *claim_new (pxi_core *core, piece *of, const pxi_peer *from)
{
    pxi_tracker *tracker = tracker_of (core);
    const uint64_t id = from->record.id;
    pxi_tracked_peer *reader = pxi_map_pointer (&tracker->peers, id);
    if (!reader && !(reader = add_entry (core, &tracker->peers, id, sizeof *reader)))
        return NULL;
    if (!reader->n_claims++)
        *reader = (pxi_tracked_peer){
            .id = id, .n_claims = 1, .may_hold = from->record.address.kind && !from->unreached};
    claim *one = add_entry (core, &tracker->claims, key_of (of, id), sizeof *one);
    if (!one) {
        release_peer (core, reader);
        return NULL;
    }
    *one = (claim){.of = of, .reader = reader};
    PXI_LISTS_INIT (&one->in_piece, &one->in_active);
    return one;
}

/* ---- naming senders ------------------------------------------------------------------------- */

static void tell (pxi_core *core, const claim *one)
{
    const pxi_peer *reader = pxi_view_find (core, one->reader->id);
    const piece *of = one->of;
    if (reader)
        SEND (core, reader, PXI_DATA,
              .data = {
                  .word = PXI_DATA_FROM,
                  .checksum = of->checksum,
                  .ref = pxi_relay_data (of->name, of->size_bytes, one->from ? one->from->id : 0)});
}

static void assign (pxi_core *core, claim *one, pxi_tracked_peer *from)
{
    detach (core, one);
    one->from = from;
    one->size_bytes = one->of->size_bytes;
    one->reader->n_receiving++;
    one->of->n_coming += one->reader->may_hold;
    SAY (core, "piece for %s, after %u failures -> sent by %s",
         pxi_core_name (pxi_view_find (core, one->reader->id)), one->n_failures,
         pxi_core_name (pxi_view_find (core, from->id)));
    from->n_claims++;
    from->sending_bytes += one->size_bytes;
    tell (core, one);
}

static bool is_usable (pxi_core *core, const pxi_tracked_peer *holder)
{
    const pxi_peer *peer = pxi_view_find (core, holder->id);
    return holder->paused_until_ns <= core->now_ns && peer && !peer->unresponsive &&
           !peer->leaving && !peer->unreached;
}

static bool has_room (pxi_core *core, const pxi_tracked_peer *holder)
{
    return holder->sending_bytes < HOLDER_PARTS * core->config.part_bytes &&
           is_usable (core, holder);
}

static claim *first_waiting (const piece *of)
{
    return PXI_LIST_FIRST (claim, in_piece, &of->waiting);
}

static claim *older (claim *one, claim *other)
{
    return !one || (other && other->since_ns < one->since_ns) ? other : one;
}

/* Return a reader of a piece that receives little. Busy readers go to the end of the queue. Otherwise the same few
 * would be first for all pieces, and the links of the others would have nothing to pass on. */
static claim *next_reader (piece *of)
{
    claim *best = first_waiting (of);
    for (uint32_t n = 0; best->reader->n_receiving && n < CHOICES_MAX; n++) {
        claim *busy = first_waiting (of);
        pxi_list_remove (&busy->in_piece);
        pxi_list_add_last (&of->waiting, &busy->in_piece);
        if (first_waiting (of)->reader->n_receiving < best->reader->n_receiving)
            best = first_waiting (of);
    }
    return best;
}

static uint32_t n_copies (const piece *of)
{
    return of->n_holders + of->n_coming;
}

/* Give the readers of a piece to its holders that have room. */
static void serve_piece (pxi_core *core, piece *of)
{
    PXI_LIST_EACH_OF (claim, holder, in_piece, &of->holders) {
        if (!of->checksum || !first_waiting (of))
            return;
        while (first_waiting (of) && has_room (core, holder->reader))
            assign (core, next_reader (of), holder->reader);
    }
}

/* Give readers to a holder that has room. Its rarest pieces come first, since others can send the common ones. */
static void serve_from (pxi_core *core, uint64_t id)
{
    pxi_tracked_peer *holder = pxi_map_pointer (&tracker_of (core)->peers, id);
    while (holder && has_room (core, holder)) {
        piece *rarest = NULL;
        PXI_LIST_EACH_OF (piece, of, in_awaited, &tracker_of (core)->awaited) {
            if (of->checksum && (!rarest || n_copies (of) < n_copies (rarest)) &&
                holds (find_claim (core, of, id)))
                rarest = of;
        }
        if (!rarest)
            return;
        assign (core, next_reader (rarest), holder);
    }
}

/* Return whether some peer has the piece to pass on, or is getting it. */
static bool is_out (pxi_core *core, const piece *of)
{
    return of->n_coming ||
           (of->checksum && PXI_LIST_FIND (const claim, holder, in_piece, &of->holders,
                                           is_usable (core, holder->reader)));
}

/* The source's transfers may be stuck with slow readers. So further ones begin, at growing intervals. */
static bool is_spare_due (const pxi_core *core, const claim *one, bool is_busy)
{
    const pxi_tracker *tracker = tracker_of (core);
    const uint64_t wait_ns = core->handshake_ns * pxi_relay_n_parts (core, one->of->size_bytes);
    return core->now_ns - one->since_ns >= wait_ns &&
           ((!is_busy && !tracker->n_spare) ||
            (core->now_ns - tracker->sent_ns) >> pxi_min (tracker->n_spare + 1, 32) >= wait_ns);
}

static void serve_from_source (pxi_core *core)
{
    pxi_tracker *tracker = tracker_of (core);
    for (;;) {
        claim *oldest = NULL, *first = NULL; /* of all readers; of those that no peer can serve */
        PXI_LIST_EACH_OF (piece, of, in_awaited, &tracker->awaited) {
            oldest = older (oldest, first_waiting (of));
            if (is_out (core, of))
                tracker->contested_ns = core->now_ns;
            else
                first = older (first, first_waiting (of));
        }
        const bool is_contested =
            tracker->contested_ns && core->now_ns - tracker->contested_ns < core->handshake_ns;
        const bool is_usual =
            first &&
            (!is_contested || tracker->self.sending_bytes < SOURCE_PARTS * core->config.part_bytes);
        if (!is_usual && !(oldest && is_spare_due (core, first ? first : oldest, first != NULL)))
            return;
        claim *chosen = first ? next_reader (first->of) : oldest;
        assign (core, chosen, &tracker->self);
        chosen->is_spare = !is_usual;
        tracker->n_spare += chosen->is_spare;
        tracker->sent_ns = core->now_ns;
    }
}

/* ---- what readers say ----------------------------------------------------------------------- */

/* Let a claim wait. One whose holder has failed keeps its age, and comes first. */
static void enqueue (pxi_core *core, claim *one)
{
    pxi_tracker *tracker = tracker_of (core);
    piece *of = one->of;
    const bool is_new = holds (one);
    detach (core, one);
    if (is_new) {
        if (pxi_list_is_empty (&tracker->active))
            pxi_timer_set (core, &tracker->timer, tick, core,
                           core->now_ns + core->handshake_ns / 2);
        pxi_list_add_last (&tracker->active, &one->in_active);
        of->n_active++;
        one->since_ns = core->now_ns;
        one->n_failures = 0;
    }
    const bool had_none = pxi_list_is_empty (&of->waiting);
    pxi_list_add_after (is_new ? of->waiting.previous : &of->waiting, &one->in_piece);
    if (had_none)
        pxi_list_add_last (&tracker->awaited, &of->in_awaited);
    if (one->n_failures >= FAILURES_MAX)
        assign (core, one, &tracker->self);
    else if (had_none)
        serve_piece (core, of);
}

/* Each trial of a holder that stays slow delays a reader, so the pauses double. */
static void pause_holder (const pxi_core *core, pxi_tracked_peer *holder)
{
    if (holder->paused_until_ns > core->now_ns)
        return;
    holder->paused_until_ns = core->now_ns + (PAUSE_DETECTIONS * core->config.detect_ns
                                              << pxi_min (holder->n_pauses++, DOUBLINGS_MAX));
}

static void note_fault (pxi_core *core, pxi_peer *from, claim *one, uint64_t fault)
{
    const uint64_t id = one->from->id;
    claim *holder = find_claim (core, one->of, id);
    one->n_failures++;
    if (fault == PXI_RELAY_UNKNOWN && one->n_failures < FAILURES_MAX) {
        pxi_view_introduce (core, from, &id, 1);
        tell (core, one);
        return;
    }
    if (fault == PXI_RELAY_FAILED) {
        SAY (core, "a holder has failed %s -> paused", pxi_core_name (from));
        pause_holder (core, one->from);
    }
    if (holds (holder) && fault != PXI_RELAY_UNKNOWN)
        claim_free (core, holder);
    enqueue (core, one);
    serve_from (core, id);
}

static void take_want (pxi_core *core, pxi_peer *from, const pxi_data_message *want)
{
    pxi_tracker *tracker = tracker_of (core);
    trim (core);
    piece *of = renew_piece (core, &want->ref);
    claim *one = find_claim (core, of, from->record.id);
    if (!one && (!of || !(one = claim_new (core, of, from)))) {
        SEND (core, from, PXI_DATA,
              .data = {.word = PXI_DATA_FROM,
                       .ref = pxi_relay_data (pxi_relay_name (&want->ref), 0, core->self.id)});
        return;
    }
    one->heard_ns = one->reader->heard_ns = core->now_ns;
    if (holds (one)) {
        enqueue (core, one);
    } else if (one->from && one->from != &tracker->self && one->from->id == want->ref.holder) {
        note_fault (core, from, one, want->fault);
    } else {
        tell (core, one);
        return;
    }
    serve_from_source (core);
}

static void take_got (pxi_core *core, const pxi_peer *from, const px_data *data)
{
    claim *one = find_claim (core, find_piece (core, pxi_relay_name (data)), from->record.id);
    if (!one)
        return;
    const uint64_t sender = one->from ? one->from->id : 0;
    if (data->size && one->reader->may_hold) {
        deactivate (core, one);
        pxi_list_add_first (&one->of->holders, &one->in_piece);
        one->of->n_holders++;
        serve_from (core, from->record.id);
    } else {
        claim_free (core, one);
    }
    serve_from (core, sender);
    serve_from_source (core);
}

void pxi_tracker_message (pxi_core *core, pxi_peer *from, const pxi_data_message *message)
{
    if (message->word == PXI_DATA_WANT)
        take_want (core, from, message);
    else
        take_got (core, from, &message->ref);
}

bool pxi_core_lacks_checksum (const pxi_core *core, pxi_piece_name name)
{
    const piece *found = core->data->relay ? find_piece (core, name) : NULL;
    return found && !found->checksum;
}

void pxi_tracker_sent (pxi_core *core, const pxi_event *event)
{
    piece *one = find_piece (core, event->piece);
    if (!one || one->checksum)
        return;
    one->checksum = event->digest;
    one->size_bytes = event->size_bytes;
}

static void tick (pxi_core *core, void *unused)
{
    pxi_tracker *tracker = tracker_of (core);
    PXI_LIST_EACH_OF_SAFE (claim, one, in_active, &tracker->active) {
        const uint64_t step_ns =
            pxi_detection_step_ns (core, pxi_view_find (core, one->reader->id));
        if (pxi_silent_ns (core, one->reader->heard_ns) > LAPSE_BEATS * step_ns ||
            pxi_silent_ns (core, one->heard_ns) > 2 * step_ns * PXI_RELAY_REPEAT_BEATS)
            claim_free (core, one);
    }
    PXI_LIST_EACH_OF_SAFE (piece, of, in_awaited, &tracker->awaited)
        serve_piece (core, of);
    serve_from_source (core);
    trim (core);
    const piece *oldest = PXI_LIST_FIRST (piece, in_all, &tracker->all);
    if (!pxi_list_is_empty (&tracker->active))
        pxi_timer_set (core, &tracker->timer, tick, core, core->now_ns + core->handshake_ns / 2);
    else if (oldest)
        pxi_timer_set (core, &tracker->timer, tick, core, oldest->until_ns);
}
