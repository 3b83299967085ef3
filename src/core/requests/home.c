/* The home of a request: who computes it, and who waits for that.
 *
 * The first peer that wants a result is told to compute it. It has a claim on the request as long as it renews that.
 * Others wait and are told the result. If the claim is given up or lapses, the peer that has waited longest computes.
 *
 * A failure ends the claim, and from then on all that ask are told to compute. One after the other would cost the same
 * work and take longer, because most tasks that fail once fail again.
 *
 * Peers that wait ask again at an interval (core/requests/request.c). So a lost answer is repeated, and peers for which
 * a claim has no room lose only time.
 *
 * Invariant: a claim without a peer has failed, or is kept for a peer that told a former home. */
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/requests/requests.h"
#include "core/state.h"
#include "core/verify.h"

enum { SILENT = 3 }; /* steps of the detection time */

static pxi_claim *find (const pxi_core *core, const pxi_request_name *name)
{
    return pxi_request_entry (&core->requests->claims, name);
}

/* Return the short name of a peer, for the trace. */
static const char *name_of (pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = id == core->self.id ? NULL : pxi_view_find (core, id);
    return peer || id == core->self.id ? pxi_core_name (peer) : "?";
}

static void claim_free (pxi_core *core, pxi_claim *claim)
{
    pxi_map_remove (&core->requests->claims, pxi_request_key (&claim->name), NULL);
    pxi_list_remove (&claim->in_all);
    pxi_heap_remove (&core->requests->ends, &claim->end);
    pxi_core_release (core, claim, sizeof *claim);
}

/* Return NULL if there is no room. */
static pxi_claim *claim_new (pxi_core *core, const pxi_request_name *name)
{
    pxi_claim *claim = pxi_request_entry_new (core, &core->requests->claims, name, sizeof *claim);
    if (!claim)
        return NULL;
    pxi_list_add_last (&core->requests->all_claims, &claim->in_all);
    bool added =
        pxi_heap_add (&core->requests->ends, &claim->end, UINT64_MAX, ++core->requests->n_ever);
    PXI_ASSERT (added);
    return claim;
}

static void claims_lapse (pxi_core *core, void *owner);

static void lasts_for (pxi_core *core, pxi_claim *claim, uint64_t ns)
{
    pxi_heap *ends = &core->requests->ends;
    ns = PXI_MUTANT (REQUEST_CLAIMED_FOREVER) ? 3600 * PXI_SECOND : ns;
    claim->since_ns = core->now_ns;
    pxi_heap_move (ends, &claim->end, core->now_ns + ns, ++core->requests->n_ever);
    pxi_timer_set (core, &core->requests->claim_timer, claims_lapse, core,
                   pxi_heap_deadline (ends));
}

static void renew (pxi_core *core, pxi_claim *claim)
{
    lasts_for (core, claim, pxi_detection_ns (core, pxi_view_find (core, claim->peer)));
}

/* ---- peers that wait ------------------------------------------------------------------------ */

static void wait_for (pxi_core *core, pxi_claim *claim, uint64_t peer)
{
    for (uint32_t i = 0; i < claim->n_waiting; i++) {
        if (claim->waiting[i] == peer)
            return;
    }
    SAY (core, "%s wants request %04x, which %s computes -> waits", name_of (core, peer),
         pxi_request_mark (&claim->name),
         claim->peer ? name_of (core, claim->peer) : "perhaps another peer");
    if (claim->n_waiting < PXI_AWAITING_MAX)
        claim->waiting[claim->n_waiting++] = peer;
}

static void wait_no_more (pxi_claim *claim, uint64_t peer)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < claim->n_waiting; i++) {
        if (claim->waiting[i] != peer)
            claim->waiting[n++] = claim->waiting[i];
    }
    claim->n_waiting = n;
}

/* Return the note that tells a peer of a result, and which peer has it if it is not here. */
static pxi_request_note known_note (const pxi_known *known)
{
    return (pxi_request_note){known->name, PXI_REQUEST_KNOWN, known->blob ? 0 : known->holder};
}

/* `known` NULL: no result goes with it. */
static void send_note (pxi_core *core, const pxi_peer *to, const pxi_request_note *note,
                       const pxi_known *known)
{
    pxi_request_note *copy = pxi_core_scratch (core, sizeof *copy);
    if (!copy)
        return; /* the peer asks again */
    *copy = *note;
    pxi_message *message = SEND (core, to, PXI_ANSWER, .request = {.notes = copy, .n_notes = 1});
    if (known && known->blob)
        pxi_known_tell (core, message, known);
}

static void notify (pxi_core *core, uint64_t id, const pxi_request_note *note,
                    const pxi_known *known)
{
    const pxi_peer *peer = pxi_view_find (core, id);
    if (id == core->self.id)
        pxi_request_answered (core, note, known && known->blob ? known : NULL);
    else if (peer)
        send_note (core, peer, note, known);
}

static void notify_all (pxi_core *core, const pxi_claim *claim, const pxi_request_note *note,
                        const pxi_known *known)
{
    for (uint32_t i = 0; i < claim->n_waiting; i++)
        notify (core, claim->waiting[i], note, known);
}

/* Return whether a waiting peer is still there: it asks again at each interval of handshakes. */
static bool is_heard (pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_view_find (core, id);
    return id == core->self.id ||
           (peer && !peer->refused_ns &&
            pxi_silent_ns (core, peer->heard_ns) < SILENT * pxi_detection_step_ns (core, peer));
}

/* Return the peer that has waited longest, of those that are still heard if there are any. */
static uint64_t next_of (pxi_core *core, const pxi_claim *claim)
{
    for (uint32_t i = 0; i < claim->n_waiting; i++) {
        if (is_heard (core, claim->waiting[i]))
            return claim->waiting[i];
    }
    return claim->waiting[0];
}

/* The next peer that waits computes, unless another one does so already. If none waits, the claim ends. */
static void pass_on (pxi_core *core, pxi_claim *claim)
{
    if (claim->other) {
        claim->peer = claim->other;
        claim->other = 0;
        renew (core, claim);
        return;
    }
    if (!claim->n_waiting) {
        claim_free (core, claim);
        return;
    }
    const pxi_request_note note = {claim->name, PXI_REQUEST_COMPUTE, 0};
    claim->peer = next_of (core, claim);
    claim->number = 0;
    wait_no_more (claim, claim->peer);
    renew (core, claim);
    notify (core, claim->peer, &note, NULL);
}

/* ---- what peers say ------------------------------------------------------------------------- */

/* Return what is known of the result. Forget a peer that should have it if it is gone, or if the asker did not get the
 * result there. */
static pxi_known *find_known (pxi_core *core, uint64_t asker, const pxi_request_note *said)
{
    pxi_known *known = pxi_known_use (core, &said->name);
    if (!known || known->blob)
        return known;
    const pxi_peer *holder = pxi_view_find (core, known->holder);
    if (holder && pxi_view_responsive (holder) && known->holder != said->peer &&
        known->holder != asker)
        return known;
    pxi_known_forget (core, known);
    return NULL;
}

/* The peer has an idle slot, and the one that computes is late. Return whether it may compute, too: one more may. */
static bool may_help (pxi_core *core, pxi_claim *claim, uint64_t peer)
{
    if (!claim->peer || claim->other)
        return false;
    SAY (core, "%s is late with request %04x -> %s computes it, too", name_of (core, claim->peer),
         pxi_request_mark (&claim->name), name_of (core, peer));
    wait_no_more (claim, peer);
    claim->other = peer;
    return true;
}

/* No peer is known to compute the request. If a former home has said that one does, that peer will have come here when
 * the claim lapses. */
static pxi_request_word wanted_first (pxi_core *core, uint64_t peer, const pxi_request_note *said)
{
    pxi_claim *claim = claim_new (core, &said->name);
    if (claim && said->word != PXI_REQUEST_WANTED) {
        wait_for (core, claim, peer);
        lasts_for (core, claim, 3 * (core->longest_detect_ns / PXI_HANDSHAKES));
        return PXI_REQUEST_WAIT;
    }
    SAY (core, "%s wants request %04x, which nobody computes -> computes it", name_of (core, peer),
         pxi_request_mark (&said->name));
    if (claim) {
        claim->peer = peer;
        renew (core, claim);
    }
    return PXI_REQUEST_COMPUTE;
}

/* Return the peer that is the home instead; 0 = none, as far as this peer and the asker know. A newcomer does not know
 * all peers yet. In a cluster larger than views nobody does, and peers would be sent from home to home. */
static uint64_t better_home (const pxi_core *core, uint64_t asker, const pxi_request_note *said)
{
    bool knows_all = asker != core->self.id && core->n_view < core->config.view_max;
    uint64_t home = knows_all ? pxi_request_home (core, &said->name) : 0;
    if (!home)
        return 0;
    return home == core->self.id || home == asker || home == said->peer ? 0 : home;
}

/* *home: the peer to ask, if this one is not the home. */
static pxi_request_word wanted (pxi_core *core, uint64_t peer, const pxi_request_note *said,
                                uint64_t *home)
{
    pxi_claim *claim = find (core, &said->name);
    *home = claim ? 0 : better_home (core, peer, said);
    if (*home)
        return PXI_REQUEST_ELSEWHERE;
    if (!claim)
        return wanted_first (core, peer, said);
    if (claim->failed || claim->peer == peer || claim->other == peer || PXI_MUTANT (REQUEST_TWICE))
        return PXI_REQUEST_COMPUTE;
    if (said->word == PXI_REQUEST_LATE && may_help (core, claim, peer))
        return PXI_REQUEST_COMPUTE;
    wait_for (core, claim, peer);
    return PXI_REQUEST_WAIT;
}

/* The peer may have been told by another home, or by this one before it restarted. */
static void computed (pxi_core *core, uint64_t peer, const pxi_request_name *name)
{
    pxi_claim *claim = find (core, name);
    claim = claim ? claim : claim_new (core, name);
    if (!claim)
        return;
    wait_no_more (claim, peer);
    claim->peer = claim->peer ? claim->peer : peer;
    if (claim->peer == peer)
        renew (core, claim);
}

/* If two roots of a job run, the one that was taken over later goes on. The peer of the other one waits, and keeps the
 * root. */
static pxi_request_word root_runs (pxi_core *core, uint64_t peer, const pxi_request_note *said,
                                   uint64_t *runner)
{
    pxi_claim *claim = find (core, &said->name);
    claim = claim ? claim : claim_new (core, &said->name);
    if (!claim)
        return 0;
    if (claim->peer && claim->peer != peer && said->peer <= claim->number) {
        SAY (core, "%s runs a root that %s has taken over -> it is to stop", name_of (core, peer),
             name_of (core, claim->peer));
        *runner = claim->peer;
        return PXI_REQUEST_YIELD;
    }
    wait_no_more (claim, peer);
    claim->peer = peer;
    claim->of_root = true;
    claim->number = said->peer;
    renew (core, claim);
    return 0;
}

static void dropped (pxi_core *core, uint64_t peer, pxi_claim *claim)
{
    wait_no_more (claim, peer);
    if (claim->other == peer)
        claim->other = 0;
    else if (claim->peer == peer)
        pass_on (core, claim);
}

static void failed (pxi_core *core, uint64_t peer, pxi_claim *claim)
{
    wait_no_more (claim, peer);
    claim->failed = true;
    claim->peer = claim->other = 0;
    notify_all (core, claim, &(pxi_request_note){claim->name, PXI_REQUEST_COMPUTE, 0}, NULL);
    claim->n_waiting = 0;
    renew (core, claim);
}

/* The result has been kept. Another root of the same job need not end. */
static void known (pxi_core *core, uint64_t peer, pxi_claim *claim, const pxi_known *result)
{
    wait_no_more (claim, peer);
    SAY (core, "request %04x: its result is %s%s -> %u peers %s it",
         pxi_request_mark (&claim->name), result->blob ? "here" : "at ",
         result->blob ? "" : name_of (core, result->holder), claim->n_waiting,
         result->blob ? "get" : "fetch");
    const pxi_request_note note = known_note (result);
    notify_all (core, claim, &note, result);
    if (claim->of_root && claim->peer != peer)
        notify (core, claim->peer, &note, result);
    claim_free (core, claim);
}

pxi_request_note pxi_home_hears (pxi_core *core, uint64_t peer, const pxi_request_note *said)
{
    pxi_request_note answer = {.name = said->name};
    pxi_claim *claim = find (core, &said->name);
    if (said->word == PXI_REQUEST_KNOWN) {
        const pxi_known *result = pxi_known_use (core, &said->name);
        if (claim && result)
            known (core, peer, claim, result);
        answer.word = result ? PXI_REQUEST_KNOWN : 0;
        return answer;
    }
    const pxi_known *result = find_known (core, peer, said);
    if (result && said->word != PXI_REQUEST_DROPPED && said->word != PXI_REQUEST_FAILED)
        return known_note (result);
    if (said->word == PXI_REQUEST_WANTED || said->word == PXI_REQUEST_AWAITED ||
        said->word == PXI_REQUEST_LATE)
        answer.word = wanted (core, peer, said, &answer.peer);
    else if (said->word == PXI_REQUEST_ROOT)
        answer.word = root_runs (core, peer, said, &answer.peer);
    else if (said->word == PXI_REQUEST_COMPUTED)
        computed (core, peer, &said->name);
    else if (claim && said->word == PXI_REQUEST_DROPPED)
        dropped (core, peer, claim);
    else if (claim && said->word == PXI_REQUEST_FAILED)
        failed (core, peer, claim);
    return answer;
}

/* Results stay at their peer if they are large, or if another home had them. */
static void keep_holders (pxi_core *core, const pxi_peer *from, const pxi_message *message)
{
    for (uint32_t i = 0; i < message->request.n_notes && !message->has_bytes; i++) {
        const pxi_request_note *said = &message->request.notes[i];
        if (said->word == PXI_REQUEST_KNOWN)
            pxi_known_keep (core, &(pxi_known){.name = said->name, .holder = from->record.id});
    }
}

/* The peer may not know the homes that these answers name. */
static void introduce_homes (pxi_core *core, pxi_peer *to, const pxi_request_note *notes,
                             uint32_t n_notes)
{
    uint64_t *homes = pxi_core_scratch (core, n_notes * sizeof *homes);
    uint32_t n = 0;
    for (uint32_t i = 0; homes && i < n_notes; i++) {
        uint32_t same = 0;
        while (same < n && homes[same] != notes[i].peer)
            same++;
        if (notes[i].word == PXI_REQUEST_ELSEWHERE && same == n)
            homes[n++] = notes[i].peer;
    }
    pxi_view_introduce (core, to, homes, n);
}

/* An answer without words says that this home is there. */
void pxi_home_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_known_take (core, message);
    if (message->request.n_notes && pxi_says_replaced (message->request.notes)) {
        pxi_replaced_message (core, from, &message->request);
        return;
    }
    keep_holders (core, from, message);
    pxi_request_note *notes = pxi_core_scratch (core, message->request.n_notes * sizeof *notes);
    if (!notes)
        return;
    uint32_t n = 0;
    for (uint32_t i = 0; i < message->request.n_notes; i++) {
        const pxi_request_note *said = &message->request.notes[i];
        if (said->word == PXI_REQUEST_NEEDS && i + 1 < message->request.n_notes)
            pxi_chase_hears (core, from->record.id, &said->name, &said[1].name, said[1].peer);
        if (said->word == PXI_REQUEST_NEEDS || said->word == PXI_REQUEST_NEEDED)
            continue;
        pxi_request_note note = pxi_home_hears (core, from->record.id, said);
        bool gets_it = note.word == PXI_REQUEST_KNOWN && said->word != PXI_REQUEST_KNOWN;
        if (gets_it)
            send_note (core, from, &note, pxi_known_use (core, &note.name));
        else if (note.word)
            notes[n++] = note;
    }
    introduce_homes (core, from, notes, n);
    SEND (core, from, PXI_ANSWER, .request = {.notes = notes, .n_notes = n});
}

void pxi_home_doubt (pxi_core *core, uint64_t peer, uint64_t ns)
{
    pxi_heap *ends = &core->requests->ends;
    PXI_LIST_EACH_OF (pxi_claim, claim, in_all, &core->requests->all_claims) {
        if (claim->peer == peer && claim->end.deadline > core->now_ns + ns)
            pxi_heap_move (ends, &claim->end, core->now_ns + ns, ++core->requests->n_ever);
    }
    if (pxi_heap_first (ends))
        pxi_timer_set (core, &core->requests->claim_timer, claims_lapse, core,
                       pxi_heap_deadline (ends));
}

static void claims_lapse (pxi_core *core, void *owner)
{
    for (pxi_heap_node *first; (first = pxi_heap_first (&core->requests->ends));) {
        pxi_claim *claim = PXI_LIST_ENTRY (first, pxi_claim, end);
        if (first->deadline > core->now_ns) {
            pxi_timer_set (core, &core->requests->claim_timer, claims_lapse, core, first->deadline);
            return;
        }
        if (claim->since_ns <
            core->resumed_ns) { /* while this peer stood still, none could renew it */
            renew (core, claim);
            continue;
        }
        SAY (core, "request %04x: no longer renewed -> %s", pxi_request_mark (&claim->name),
             claim->n_waiting ? "the next one computes it" : "forgotten");
        pass_on (core, claim);
    }
}
