/* The view: which peers this one knows, and what it thinks of them.
 *
 * Up to view_max peers all are known (docs/protocol.md). Beyond that the view is a random sample, kept random by
 * exchanging random samples (Cyclon: Voulgaris, Gavidia, van Steen 2005). A peer that does not answer
 * (core/members/gossip.c), or is said to be dead (core/members/news.c), becomes unresponsive, and is later evicted.
 * Hearsay does not bring it back, but its own word, a later beat or a newer incarnation does.
 *
 * A peer may not be reached at the address that it states: it is in a container, or on another network. It is still
 * used while there is a connection, whichever side opened that. A peer that cannot connect to the address passes the
 * record on with a mark (PXI_PEER_UNREACHED), or with the address at which the peer has answered. A peer that hears
 * of it with the mark gives it no work before it has spoken.
 *
 * An incarnation is the reading of a wall clock, which may have been set back since the last start. A newcomer that
 * is taken for its former self hears the incarnation that is known of its name, and rises above it. Meanwhile other
 * peers may have joined the newcomer. They take any rise for a restart, and abandon the work that they share with it.
 *
 * Invariants: in_view is set for each peer in the view; a peer is freed only when it is in no view and in no
 * relation. */
#include <stdio.h>
#include <string.h>

#include "core/cost.h"
#include "core/data/relay.h"
#include "core/devices/devices.h"
#include "core/forecast.h"
#include "core/lease.h"
#include "core/members/borders.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/place.h"
#include "core/programs/programs.h"
#include "core/requests/requests.h"
#include "core/state.h"
#include "core/worker.h"

enum {
    /* evicted peers that are never forgotten: the other half of a cluster that was cut */
    GONE_KEPT = 16,
    ROOM_DRAWS = 8, /* random draws for a peer that makes room for a newcomer */
    /* A sample of the view has a bound to its cost, and so has what a full view takes of one message: who is new is
     * worth less than who was measured. */
    SAMPLE_DRAWS = 2 * PXI_RECORDS_MAX,
    NEWCOMERS_MAX = 4,
    INTRODUCED_MAX = 64, /* peers in the view: more of them meet in time */
};
#define TOLD_FOR_NS (20 * PXI_SECOND) /* after which no peer passes on one that has fallen silent */
#define JOINING_NS (3 * PXI_SECOND)   /* in which what a newcomer learns is no news to others */
#define JOIN_RETRY_NS (250 * PXI_MS)
/* Rounds at this pace, as long as somebody may wait for the answer; then ever fewer: a host that is down stays so. */
enum { JOIN_ROUNDS = 16, JOIN_DOUBLINGS = 4 };
#define GONE_FOR_NS (60 * PXI_SECOND) /* evicted: hearsay is not believed this long */
/* a name clash after this is the other side's problem */
#define REFUSAL_COUNTS_NS (5 * PXI_SECOND)

static void join_tick (pxi_core *core, void *owner);

/* ---- entries -------------------------------------------------------------------------------- */

pxi_peer *pxi_view_find (pxi_core *core, uint64_t id)
{
    return pxi_map_pointer (&core->peers, id);
}

/* A peer with its parts: one allocation. */
typedef struct whole_peer {
    pxi_peer peer;
    pxi_cost_link link;
    pxi_walk walk;
} whole_peer;

static pxi_peer *peer_new (pxi_core *core, uint64_t id, uint64_t incarnation)
{
    whole_peer *whole = pxi_core_alloc_in (core, &core->peers, id, sizeof *whole);
    if (!whole)
        return NULL;
    pxi_peer *peer = &whole->peer;
    peer->link = &whole->link;
    peer->walk = &whole->walk;
    peer->record.id = id;
    peer->record.incarnation = incarnation;
    peer->is_trusted = core->config.has_key;
    PXI_LISTS_INIT (&peer->away, &peer->runs, &peer->watch.in_list, &peer->watch.in_news);
    pxi_list_add_last (&core->all_peers, &peer->in_core);
    return peer;
}

void pxi_refusals_add (pxi_refusals *refusals, uint64_t key, uint64_t until_ns)
{
    uint32_t n = sizeof refusals->all / sizeof *refusals->all, at = 0;
    for (uint32_t i = 0; i < n && refusals->all[at].key != key; i++) {
        if (refusals->all[i].key == key || refusals->all[i].until_ns < refusals->all[at].until_ns)
            at = i;
    }
    refusals->all[at].key = key;
    refusals->all[at].until_ns = until_ns;
}

bool pxi_refusals_hold (const pxi_refusals *refusals, uint64_t key, uint64_t now_ns)
{
    for (uint32_t i = 0; i < sizeof refusals->all / sizeof *refusals->all; i++) {
        if (refusals->all[i].key == key)
            return now_ns < refusals->all[i].until_ns;
    }
    return false;
}

bool pxi_view_responsive (const pxi_peer *peer)
{
    return peer->in_view && !peer->unresponsive && !peer->leaving;
}

void pxi_view_set_trust (pxi_core *core, pxi_peer *peer, bool is_trusted)
{
    const bool took = pxi_spread_takes (peer);
    peer->is_trusted = is_trusted;
    if (pxi_spread_takes (peer) && !took)
        pxi_spread_look_soon (core);
}

bool pxi_core_trusts (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return peer && peer->is_trusted;
}

const char *pxi_core_name_of (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return peer ? peer->record.name : "";
}

bool pxi_core_leaves (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return peer && peer->leaving && !peer->gone;
}

bool pxi_core_answers (const pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = pxi_map_pointer (&core->peers, id);
    return peer && !peer->unresponsive && !peer->leaving && !peer->gone;
}

static void set_marks (pxi_core *core, pxi_peer *peer, bool unresponsive, bool leaving)
{
    core->n_responsive -= pxi_view_responsive (peer);
    peer->unresponsive = unresponsive;
    peer->leaves_ns = leaving && !peer->leaving ? core->now_ns : peer->leaves_ns;
    peer->leaving = leaving;
    core->n_responsive += pxi_view_responsive (peer);
    if (unresponsive || leaving)
        pxi_gossip_watch (core, peer);
}

static void set_gone (pxi_core *core, pxi_peer *peer, bool gone)
{
    core->members->n_gone += gone;
    core->members->n_gone -= peer->gone;
    peer->gone = gone;
    pxi_news_count (core, peer);
}

static void view_add (pxi_core *core, pxi_peer *peer)
{
    PXI_ASSERT (core->n_view < core->config.view_max);
    PXI_ASSERT (!peer->in_view);
    peer->in_view = true;
    peer->viewed_ns = core->now_ns;
    core->view[core->n_view++] = peer;
    core->n_responsive += pxi_view_responsive (peer);
    set_gone (core, peer, false);
    if (peer->unresponsive || (peer->record.flags & PXI_PEER_GUEST))
        pxi_gossip_watch (core, peer);
    SAY (core, "%s known -> in the view", pxi_core_name (peer));
}

static void view_remove (pxi_core *core, uint32_t at)
{
    pxi_peer *peer = core->view[at];
    PXI_ASSERT (peer->in_view);
    core->n_responsive -= pxi_view_responsive (peer);
    core->view[at] = core->view[--core->n_view];
    peer->in_view = false;
    pxi_news_count (core, peer);
}

bool pxi_view_has_relations (const pxi_peer *peer)
{
    return peer->pins || peer->n_away || peer->n_runs || peer->n_questions || peer->n_leases ||
           peer->n_reservations || peer->n_requests || peer->n_data || peer->feed.n_probes ||
           (peer->devices && peer->devices->n_questions);
}

bool pxi_view_remembers (const pxi_core *core, const pxi_peer *gone)
{
    if (gone->watch.is_outside)
        return false;
    if (gone->leaving)
        return core->now_ns - gone->lost_ns < GONE_FOR_NS;
    return core->now_ns - gone->lost_ns < PXI_FORGOTTEN_NS || core->members->n_gone <= GONE_KEPT ||
           gone->watch.has_welcomed;
}

void pxi_view_unref (pxi_core *core, pxi_peer *peer)
{
    if (peer->in_view || peer->watch.linked_ns || peer->watch.doubted_ns ||
        pxi_view_has_relations (peer))
        return;
    /* Outside a view that is a sample, too, a death has to be passed on, and remembered against hearsay. */
    if (peer->watch.is_dead && !peer->gone && core->members->n_gone < PXI_VIEW_MAX) {
        peer->unresponsive = true;
        peer->lost_ns = core->now_ns;
        set_gone (core, peer, true);
    }
    if (peer->gone && pxi_view_remembers (core, peer))
        return;
    set_gone (core, peer, false);
    pxi_timer_clear (core, &peer->timer);
    pxi_timer_clear (core, &peer->feed.timer);
    pxi_list_remove (&peer->in_core);
    pxi_list_remove (&peer->watch.in_list);
    pxi_list_remove (&peer->watch.in_news);
    pxi_map_remove (&core->peers, peer->record.id, NULL);
    pxi_ask_forget_peer (core, peer);
    pxi_spread_forgive (core, peer);
    pxi_core_release (core, peer, sizeof (whole_peer));
}

void pxi_view_unpin (pxi_core *core, pxi_peer *peer)
{
    peer->pins--;
    pxi_view_unref (core, peer);
}

/* Return whether the address may be told to this receiver. A loopback address leads to the receiver's own host, so it
 * is not told to other hosts. */
static bool may_tell (const pxi_address *address, const pxi_address *receiver)
{
    return !pxi_address_is_loopback (address) || !receiver->kind ||
           pxi_address_is_loopback (receiver);
}

static bool leads_far (const pxi_address *address)
{
    return address->kind && !pxi_address_is_loopback (address) &&
           !pxi_address_is_wildcard (address);
}

const pxi_address *pxi_view_address (const pxi_peer *peer)
{
    return peer->unreached && peer->answered_at.kind ? &peer->answered_at : &peer->record.address;
}

/* Return the record of the peer as others get it. */
pxi_peer_record pxi_view_record_of (const pxi_peer *peer)
{
    pxi_peer_record record = peer->record;
    if (peer->unreached && leads_far (&peer->answered_at))
        record.address = peer->answered_at;
    else if (peer->unreached)
        record.flags |= PXI_PEER_UNREACHED;
    if (peer->watch.is_dead)
        record.flags |= PXI_PEER_DEAD | (peer->leaving ? PXI_PEER_LEAVING : 0);
    return record;
}

/* Guests are passed on in small clusters only. A peer hears of itself only that it is dead. */
bool pxi_view_may_tell (const pxi_core *core, const pxi_peer *peer, const pxi_peer *receiver)
{
    return peer->record.address.kind && (peer != receiver || peer->watch.is_dead) &&
           (!(peer->record.flags & PXI_PEER_GUEST) || pxi_view_is_small (core)) &&
           may_tell (&peer->record.address, &receiver->record.address) &&
           !pxi_borders_separate (core, peer, receiver);
}

/* The peer has answered at the address that we called. This need not be the one that its record states. */
static void note_answered_at (const pxi_core *core, pxi_peer *peer)
{
    if (!core->called.kind)
        return;
    bool stated = pxi_address_same (&core->called, &peer->record.address);
    peer->unreached = peer->unreached && !stated;
    peer->answered_at = (pxi_address){0};
    if (!stated)
        peer->answered_at = core->called;
    if (leads_far (&peer->answered_at))
        peer->answered_at.has_streams = peer->record.address.has_streams;
}

/* ---- restart, silence, return --------------------------------------------------------------- */

/* The peer has a higher incarnation. Its former self is dead, and with it all attempts there and all runs for it. */
static void peer_restarted (pxi_core *core, pxi_peer *peer, uint64_t incarnation)
{
    SAY (core, "%s restarted -> former self forgotten", pxi_core_name (peer));
    peer->record.incarnation = incarnation;
    if (!PXI_MUTANT (RESTART_IGNORED))
        pxi_handshake_lost (core, peer, "restarted");
    set_marks (core, peer, false, false);
    peer->missed = peer->record.beat = peer->record.detect_ms = 0;
    peer->is_trusted = core->config.has_key;
    peer->watch.is_dead = peer->watch.has_own_word = false;
    peer->watch.doubted_ns = peer->watch.doomed_ns = 0;
    pxi_gossip_unlink (core, peer);
    pxi_news_count (core, peer);
    peer->rtt_ns = peer->rtt_var_ns = peer->busy_until_ns = peer->cannot_until_ns = 0;
    peer->returned_until_ns = peer->n_returned = 0;
    peer->beaten = false;
    peer->unreached = false; /* nobody took connections there because the former self had ended */
    *peer->link = (pxi_cost_link){0};
    pxi_spread_restarted (core, peer);
    pxi_request_restarted (core, peer);
    if (peer->devices) {
        peer->devices->room = 0;
        peer->devices->refused = peer->devices->wrong = (pxi_refusals){0};
    }
}

void pxi_view_unresponsive (pxi_core *core, pxi_peer *peer)
{
    if (peer->unresponsive)
        return;
    SAY (core, "%s silent -> unresponsive", pxi_core_name (peer));
    set_marks (core, peer, true, peer->leaving);
    peer->lost_ns = core->now_ns;
    pxi_gossip_doubt (core, peer);
    pxi_place_forget_peer (core, peer);
    pxi_relay_forget_source (core, peer);
}

void pxi_view_leaves (pxi_core *core, pxi_peer *peer)
{
    SAY (core, "%s leaves -> no new work for it", pxi_core_name (peer));
    set_marks (core, peer, peer->unresponsive, true);
    pxi_place_forget_peer (core, peer);
    pxi_relay_forget_source (core, peer);
}

/* The measures of its link and load are old: ask anew before the peer is ranked (docs/protocol.md, rule 5). */
static void revive (pxi_core *core, pxi_peer *peer)
{
    peer->missed = 0;
    peer->silent_ns = peer->refused_ns = peer->watch.doubted_ns = 0;
    if (!peer->unresponsive)
        return;
    SAY (core, "%s answers again -> responsive", pxi_core_name (peer));
    peer->rtt_ns = peer->rtt_var_ns = peer->busy_until_ns = 0;
    *peer->link = (pxi_cost_link){0};
    set_marks (core, peer, false, peer->leaving);
}

void pxi_view_heard (pxi_core *core, pxi_peer *peer)
{
    core->members->gossip.heard_ns = peer->heard_ns = core->now_ns;
    if (peer->watch.is_dead && !peer->leaving) {
        peer->watch.is_back = peer->unresponsive;
        pxi_news_vouch (core, peer);
    }
    revive (core, peer);
}

void pxi_view_arriving (pxi_core *core, const pxi_event *event)
{
    pxi_peer *peer = pxi_view_find (core, event->peer);
    if (!peer || peer->record.incarnation != event->token)
        return;
    pxi_view_heard (core, peer);
    peer->arriving_ns = core->now_ns;
    pxi_forecast_arriving (core, peer, event);
}

/* The driver reports arriving bytes every 100 ms; many links may share a slow host. */
bool pxi_view_arrives (const pxi_core *core, const pxi_peer *peer)
{
    return peer->arriving_ns && core->now_ns - peer->arriving_ns < core->config.detect_ns / 2;
}

/* RFC 6298, with 1/8 and 1/4. */
void pxi_view_rtt (pxi_core *core, pxi_peer *peer, uint64_t sample_ns)
{
    pxi_cost_link_trip (peer->link, sample_ns);
    if (!peer->rtt_ns) {
        peer->rtt_ns = sample_ns ? sample_ns : 1;
        peer->rtt_var_ns = sample_ns / 2;
        return;
    }
    uint64_t error = sample_ns > peer->rtt_ns ? sample_ns - peer->rtt_ns : peer->rtt_ns - sample_ns;
    peer->rtt_var_ns += error / 4;
    peer->rtt_var_ns -= peer->rtt_var_ns / 4;
    peer->rtt_ns += sample_ns / 8;
    peer->rtt_ns -= peer->rtt_ns / 8;
    peer->rtt_ns += !peer->rtt_ns;
}

/* Return how long an answer may take before it counts as lost. A peer whose host is overloaded is late by tens of ms,
 * and if a probe is given up too early, its subtask runs twice. */
uint64_t pxi_view_patience_ns (const pxi_core *core, const pxi_peer *peer)
{
    uint64_t usual_ns = pxi_view_trip_ns (peer);
    uint64_t floor_ns = pxi_detection_ns (core, peer) / 10;
    uint64_t patience_ns = peer->rtt_ns ? 2 * usual_ns : floor_ns * 2;
    if (patience_ns < floor_ns)
        patience_ns = floor_ns;
    return pxi_min (patience_ns, pxi_detection_ns (core, peer));
}

/* ---- records -------------------------------------------------------------------------------- */

void pxi_view_evict (pxi_core *core, pxi_peer *peer)
{
    SAY (core, "%s silent too long -> out of the view", pxi_core_name (peer));
    uint32_t at = 0;
    while (core->view[at] != peer)
        at++;
    view_remove (core, at);
    pxi_gossip_unlink (core, peer);
    peer->watch.doubted_ns = 0;
    set_gone (core, peer, true);
    peer->lost_ns = core->now_ns;
    pxi_view_unref (core, peer);
}

static bool is_full (const pxi_core *core)
{
    return core->n_view == core->config.view_max;
}

static uint64_t heard_of_ns (const pxi_core *core, uint32_t at)
{
    const pxi_peer *peer = core->view[at];
    return pxi_max (peer->heard_ns, peer->viewed_ns);
}

/* Make room in a full view for a newcomer. Of a few random peers without a relation, a silent one goes, or else the one
 * heard (or heard of) longest ago. So the dead go first (as in Cyclon), and the rest stays a sample. Peers that may
 * live make way for at most `n_new` newcomers of one message, which is counted down. */
static bool view_make_room (pxi_core *core, uint32_t *n_new)
{
    uint32_t other = UINT32_MAX;
    if (!is_full (core))
        return true;
    for (uint32_t draw = 0; draw < ROOM_DRAWS; draw++) {
        uint32_t at = (uint32_t)pxi_prng_below (&core->prng, core->n_view);
        if (pxi_view_has_relations (core->view[at]) || core->view[at]->watch.doubted_ns)
            continue; /* a doubt has to end in news */
        if (core->view[at]->unresponsive) {
            pxi_view_evict (core, core->view[at]);
            return true;
        }
        if (other == UINT32_MAX || heard_of_ns (core, at) < heard_of_ns (core, other))
            other = at;
    }
    if (other == UINT32_MAX || !*n_new)
        return false;
    pxi_peer *victim = core->view[other];
    --*n_new;
    view_remove (core, other);
    pxi_view_unref (core, victim);
    return true;
}

/* Return true if our own incarnation was the lower one, which nobody has welcomed yet. A peer that may share a job
 * keeps it until the job has ended, or until the others accept it (is_over ()). */
static bool rise_above (pxi_core *core, uint64_t incarnation)
{
    if (!core->config.clocked || core->members->welcomed || incarnation <= core->self.incarnation ||
        incarnation == UINT64_MAX)
        return false;
    if (core->members->has_joiners && core->n_jobs)
        return true;
    SAY (core, "our name is known from later -> later still");
    core->self.incarnation = incarnation + 1;
    if (core->members->n_joins)
        pxi_timer_set (core, &core->members->join, join_tick, core, core->now_ns);
    return true;
}

/* Another process has our name. If it is the newer one, refuse it. */
static void record_of_self (pxi_core *core, const pxi_peer_record *record, uint64_t teller)
{
    if (record->incarnation == core->self.incarnation) {
        pxi_news_of_self (core, record);
        if (!(record->flags & PXI_PEER_UNREACHED) ||
            !pxi_address_same (&record->address, &core->self.address))
            return;
        core->members->gossip.hidden_ns = pxi_max (core->now_ns, 1);
        ACT (core, PXI_DO_UNREACHED, .address = record->address, .peer = teller);
        return;
    }
    if ((record->flags & PXI_PEER_FORMER) && rise_above (core, record->incarnation))
        return;
    if (record->incarnation < core->self.incarnation || !record->address.kind ||
        (record->flags & PXI_PEER_DEAD))
        return;
    SAY (core, "another peer has our name -> refused");
    pxi_peer other = {.record = *record};
    SEND (core, &other, PXI_REFUSED, .refused.err = PX_EDUPLICATE);
}

static void record_update (pxi_peer *peer, const pxi_peer_record *record)
{
    if (!pxi_address_same (&peer->record.address, &record->address)) {
        peer->unreached = false;
        peer->answered_at = (pxi_address){0};
    }
    const uint32_t beat = pxi_max (peer->record.beat, record->beat);
    const uint32_t detect_ms = peer->record.detect_ms;
    peer->record = *record;
    peer->record.detect_ms = detect_ms; /* see pxi_detection_learn () */
    peer->record.beat = beat;
    peer->record.name[PXI_NAME_SIZE - 1] = 0;
    peer->record.flags &= (uint16_t) ~(PXI_PEER_LEAVING | PXI_PEER_UNREACHED | PXI_PEER_DEAD);
}

/* Take a later record from hearsay. */
static void record_raise (pxi_peer *peer, const pxi_peer_record *record)
{
    peer->watch.has_own_word = pxi_address_same (&peer->record.address, &record->address);
    record_update (peer, record);
}

/* Return whether a full view takes newcomers only in place of silent peers. */
static bool is_closed (const pxi_core *core, uint32_t n_new)
{
    return is_full (core) && !n_new && core->n_responsive == core->n_view;
}

/* A full view is that of a large cluster, however small it is. */
bool pxi_view_is_small (const pxi_core *core)
{
    return core->n_view <= INTRODUCED_MAX && !is_full (core);
}

/* Gossip evicts a peer after a few rounds, and guests may come faster. Those that have left would fill the view, and a
 * sample of it would miss the peers that stay. */
static void forget_left_guests (pxi_core *core)
{
    for (uint32_t at = core->n_view; at-- && core->n_responsive < core->n_view;) {
        pxi_peer *peer = core->view[at];
        if (peer->leaving && (peer->record.flags & PXI_PEER_GUEST) &&
            !pxi_view_has_relations (peer))
            pxi_view_evict (core, peer);
    }
}

static void enter_view (pxi_core *core, pxi_peer *peer, uint32_t *n_new)
{
    bool wanted = !peer->in_view && peer->record.address.kind && !peer->leaving;
    if (wanted && (peer->record.flags & PXI_PEER_GUEST))
        forget_left_guests (core);
    if (wanted && !is_closed (core, *n_new) && view_make_room (core, n_new))
        view_add (core, peer);
    if (peer->in_view && !peer->heard_ns && pxi_gossip_meets_all (core))
        pxi_gossip_soon (core);
}

/* A peer that has not answered at one address may do so at another. */
static void try_address (pxi_core *core, pxi_peer *peer, const pxi_address *address)
{
    bool waits = core->now_ns - peer->asked_ns < 2 * core->config.gossip_ns;
    if (peer->heard_ns || !peer->unresponsive || waits ||
        pxi_address_same (&peer->record.address, address))
        return;
    peer->record.address = *address;
    peer->asked_ns = 0;
    pxi_gossip_soon (core);
}

static bool anything_surplus (const pxi_core *core)
{
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        if (job->place.surplus)
            return true;
    }
    return false;
}

pxi_peer_record pxi_view_own_record (const pxi_core *core, const pxi_peer *receiver)
{
    pxi_peer_record record = core->self;
    if (!may_tell (&record.address, &receiver->record.address))
        record.address = (pxi_address){0};
    if (core->draining)
        record.flags |= PXI_PEER_LEAVING;
    if (anything_surplus (core))
        record.flags |= PXI_PEER_SURPLUS;
    return record;
}

/* Partial Fisher-Yates on the view; what is drawn is fetched meanwhile. */
static uint32_t draw_sample (pxi_core *core)
{
    uint32_t n = pxi_min (core->n_view, SAMPLE_DRAWS);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = i + (uint32_t)pxi_prng_below (&core->prng, core->n_view - i);
        pxi_peer *drawn = core->view[at];
        core->view[at] = core->view[i];
        core->view[i] = drawn;
        __builtin_prefetch (drawn);
        __builtin_prefetch (&drawn->record.modules);
    }
    return n;
}

static bool wants_sample (const pxi_core *core, const pxi_peer *receiver, pxi_message_kind kind)
{
    return kind <= PXI_WELCOME || !receiver->record.slots || !core->members->news.n_agreed ||
           receiver->watch.differs || !pxi_news_checksum (core);
}

pxi_message *pxi_view_send (pxi_core *core, const pxi_peer *receiver, pxi_message_kind kind,
                            uint64_t sequence)
{
    pxi_peer_record *records = pxi_core_scratch (core, PXI_RECORDS_MAX * sizeof *records);
    if (!records)
        return NULL;
    records[0] = pxi_view_own_record (core, receiver);
    uint32_t n = 1, n_drawn = wants_sample (core, receiver, kind) ? draw_sample (core) : 0;
    /* The receiver learns that others cannot reach it, and what its beat is. */
    if (receiver->unreached || (receiver->record.beat && !receiver->watch.is_dead &&
                                (n_drawn || kind == PXI_GOSSIP_REPLY))) {
        records[n] = receiver->record;
        records[n++].flags |= receiver->unreached ? PXI_PEER_UNREACHED : 0;
    }
    for (uint32_t i = 0; i < n_drawn && n < PXI_RECORDS_MAX; i++) {
        const pxi_peer *drawn = core->view[i];
        if (drawn->record.id != receiver->record.id && pxi_view_responsive (drawn) &&
            !drawn->watch.is_dead && pxi_view_may_tell (core, drawn, receiver))
            records[n++] = pxi_view_record_of (drawn);
    }
    return SEND (core, receiver, kind,
                 .gossip = {.join = sequence,
                            .records = records,
                            .n_records = n,
                            .checksum = pxi_news_checksum (core),
                            .linked = receiver->watch.linked_ns != 0});
}

static void introduce_some (pxi_core *core, pxi_peer *to, const uint64_t *others, uint32_t n_others)
{
    pxi_peer_record *records = pxi_core_scratch (core, PXI_RECORDS_MAX * sizeof *records);
    if (!records)
        return;
    records[0] = pxi_view_own_record (core, to);
    uint32_t n = 1;
    for (uint32_t i = 0; i < n_others; i++) {
        const pxi_peer *other = pxi_view_find (core, others[i]);
        if (other && may_tell (&other->record.address, pxi_view_address (to)) &&
            !pxi_borders_separate (core, other, to))
            records[n++] = other->record;
    }
    to->asked_ns = core->now_ns;
    SEND (core, to, PXI_GOSSIP,
          .gossip = {.records = records, .n_records = n, .linked = to->watch.linked_ns != 0});
}

void pxi_view_introduce (pxi_core *core, pxi_peer *to, const uint64_t *others, uint32_t n)
{
    const uint32_t most = PXI_RECORDS_MAX - 1;
    for (uint32_t from = 0; from < n; from += most)
        introduce_some (core, to, others + from, n - from < most ? n - from : most);
}

/* A peer that was given up here may be alive, if another one tells of it: ask for its own word. */
static void ask_vouched (pxi_core *core, pxi_peer *gone)
{
    if (gone->leaving || core->now_ns - gone->asked_ns < 2 * core->config.gossip_ns)
        return;
    SAY (core, "%s is known to others -> asked again", pxi_core_name (gone));
    gone->asked_ns = core->now_ns;
    pxi_view_send (core, gone, PXI_GOSSIP, 0);
}

/* One message whose records are taken. */
typedef struct merging {
    uint64_t teller;
    uint32_t n_new; /* newcomers that a full view may still take */
    bool is_news;   /* partners have not heard of a peer that is new to this one */
    bool is_flood;  /* PXI_TELLS_NEWS */
} merging;

/* A view that is a sample keeps deaths of peers outside it, so that each is passed on once. A peer that was heard
 * lately is not the one of a later incarnation that died: see is_over (). */
static void merge_death (pxi_core *core, pxi_peer *peer, const pxi_peer_record *record,
                         const merging *from)
{
    const bool is_new = !peer;
    if (is_new && (!from->is_flood || core->members->n_gone >= PXI_VIEW_MAX ||
                   !(peer = peer_new (core, record->id, record->incarnation))))
        return;
    bool newer = record->incarnation > peer->record.incarnation;
    if (newer && peer->heard_ns && core->now_ns - peer->heard_ns < TOLD_FOR_NS)
        return;
    peer->pins++;
    if (newer)
        peer_restarted (core, peer, record->incarnation);
    if (is_new || newer)
        record_update (peer, record);
    pxi_news_death (core, peer, record, from->teller);
    pxi_view_unpin (core, peer);
}

/* Return whether hearsay of a known peer, with no later state, is dropped. */
static bool is_known_better (pxi_core *core, pxi_peer *peer, const pxi_peer_record *record)
{
    if (peer->watch.is_dead)
        return true;
    if (peer->in_view && peer->record.address.kind) {
        try_address (core, peer, &record->address);
        return true;
    }
    bool is_sure = peer->gone && core->now_ns - peer->lost_ns < GONE_FOR_NS;
    if (is_sure)
        ask_vouched (core, peer);
    return is_sure;
}

/* Return whether others have to hear of the difference. They find out about modules by asking. */
static bool has_changed (const pxi_peer_record *before, const pxi_peer_record *now)
{
    const uint16_t flags = PXI_PEER_DEVICES | PXI_PEER_PROGRAMS;
    return !pxi_address_same (&before->address, &now->address) || before->slots != now->slots ||
           ((before->flags ^ now->flags) & flags);
}

/* `own`: from the peer itself, not hearsay. */
static void merge_record (pxi_core *core, const pxi_peer_record *record, bool own, merging *from)
{
    pxi_peer *peer = pxi_view_find (core, record->id);
    if ((peer && record->incarnation < peer->record.incarnation) || pxi_borders_bar (core, record))
        return;
    if (!own && (record->flags & PXI_PEER_DEAD)) {
        merge_death (core, peer, record, from);
        return;
    }
    const bool newer = peer && record->incarnation > peer->record.incarnation;
    const bool later = peer && !newer && record->beat > peer->record.beat;
    if (peer && !newer)
        pxi_detection_learn (core, peer, record->detect_ms);
    if (!own && ((peer && !newer && !later && is_known_better (core, peer, record)) ||
                 (record->flags & PXI_PEER_LEAVING)))
        return;
    if (!peer && (is_closed (core, from->n_new) ||
                  !(peer = peer_new (core, record->id, record->incarnation))))
        return;
    peer->pins++;
    if (newer)
        peer_restarted (core, peer, record->incarnation);
    const bool is_first = newer || !peer->record.address.kind, took = pxi_spread_takes (peer);
    const bool changed =
        own && !later && peer->watch.has_own_word && has_changed (&peer->record, record);
    if (later && !peer->leaving && (peer->watch.is_dead || !peer->unreached)) {
        peer->watch.is_dead = false;
        peer->watch.doomed_ns = 0;
        revive (core, peer);
    }
    if (own || is_first)
        record_update (peer, record);
    else if (later)
        record_raise (peer, record);
    pxi_detection_learn (core, peer, record->detect_ms);
    peer->watch.has_own_word |= own;
    peer->watch.is_outside = false;
    if (pxi_spread_takes (peer) && !took)
        pxi_spread_look_soon (core);
    bool doubted = !own && !peer->heard_ns && (record->flags & PXI_PEER_UNREACHED);
    peer->lost_ns = doubted ? core->now_ns : peer->lost_ns;
    set_marks (core, peer, peer->unresponsive || doubted,
               own ? (record->flags & PXI_PEER_LEAVING) != 0 : peer->leaving);
    enter_view (core, peer, &from->n_new);
    pxi_news_count (core, peer);
    if (peer->leaving)
        pxi_news_accuse (core, peer);
    else if (changed)
        pxi_news_vouch (core, peer);
    else if (later || (is_first && from->is_news && peer->in_view && !is_full (core)))
        pxi_news_tell (core, peer, own ? 0 : from->teller);
    if (own && (record->flags & PXI_PEER_SURPLUS) && core->config.volunteers &&
        !pxi_bring_is_wasted (core, peer)) {
        core->volunteer_to = record->id;
        pxi_worker_volunteer_soon (core, 1);
    }
    pxi_view_unpin (core, peer);
}

/* Return the record of a peer about itself. If it is on loopback and we are not, it does not say where it listens. We
 * reach it all the same if we have called it there, so it is on this host, or behind a port forwarded to it. */
static pxi_peer_record record_of_sender (pxi_core *core, const pxi_peer_record *told)
{
    pxi_peer_record record = *told;
    const pxi_peer *known = pxi_view_find (core, record.id);
    if (!record.address.kind && pxi_address_is_loopback (&core->called))
        record.address = core->called;
    else if (!record.address.kind && known && pxi_address_is_loopback (&known->record.address))
        record.address = known->record.address;
    return record;
}

static void merge (pxi_core *core, const pxi_message *message)
{
    const bool is_flood = message->gossip.telling == PXI_TELLS_NEWS;
    const uint64_t joined_ns = core->members->news.joined_ns;
    merging from = {.teller = message->from,
                    .n_new = NEWCOMERS_MAX,
                    .is_news = is_flood || message->kind == PXI_HELLO || !joined_ns ||
                               core->now_ns - joined_ns >= JOINING_NS,
                    .is_flood = is_flood};
    for (uint32_t i = 0; i < message->gossip.n_records; i++)
        pxi_map_prefetch (&core->peers, message->gossip.records[i].id);
    for (uint32_t i = 0; i < message->gossip.n_records; i++)
        __builtin_prefetch (pxi_view_find (core, message->gossip.records[i].id));
    for (uint32_t i = 0; i < message->gossip.n_records; i++) {
        const pxi_peer_record *record = &message->gossip.records[i];
        if (record->id == core->self.id)
            record_of_self (core, record, message->from);
        else if (i == 0 && record->id == message->from) {
            const pxi_peer_record own = record_of_sender (core, record);
            merge_record (core, &own, true, &from);
        } else
            merge_record (core, record, false, &from);
    }
}

/* ---- joining -------------------------------------------------------------------------------- */

static void say_hello (pxi_core *core, const pxi_pending_join *join)
{
    pxi_peer nobody = {.record = {.address = join->address, .anchor = join->anchor}};
    if (!pxi_borders_bar (core, &nobody.record))
        pxi_view_send (core, &nobody, PXI_HELLO, join->sequence);
}

static void join_tick (pxi_core *core, void *owner)
{
    pxi_members *members = core->members;
    for (uint32_t i = 0; i < members->n_joins; i++)
        say_hello (core, &members->joins[i]);
    if (!members->n_joins)
        return;
    members->join_rounds += members->join_rounds < JOIN_ROUNDS + JOIN_DOUBLINGS;
    uint64_t wait_ns = JOIN_RETRY_NS << pxi_above (members->join_rounds, JOIN_ROUNDS);
    pxi_timer_set (core, &members->join, join_tick, core, core->now_ns + wait_ns);
}

static void forget_join (pxi_core *core, uint32_t at)
{
    core->members->joins[at] = core->members->joins[--core->members->n_joins];
    if (!core->members->n_joins)
        pxi_timer_clear (core, &core->members->join);
}

/* With `flag`, a peer that answers an earlier HELLO is met all the same, but does not count as joined. */
void pxi_view_join (pxi_core *core, const pxi_event *event)
{
    pxi_members *members = core->members;
    uint32_t at = 0;
    while (at < members->n_joins &&
           !pxi_address_same (&members->joins[at].address, &event->address))
        at++;
    if (event->flag && at < members->n_joins)
        forget_join (core, at);
    else if (at < members->n_joins && !event->anchor)
        members->joins[at].anchor = 0;
    if (event->flag || at < members->n_joins || at == PXI_JOINS_MAX)
        return;
    members->joins[at] =
        (pxi_pending_join){event->address, ++members->join_sequence, event->anchor};
    members->n_joins++;
    members->join_rounds = 0;
    say_hello (core, &members->joins[at]);
    pxi_timer_set (core, &members->join, join_tick, core, core->now_ns + JOIN_RETRY_NS);
}

/* Find the join that was answered, by the number of its HELLO: the peer may be known by another address (0.0.0.0, a
 * name, a relay), and other peers welcome us as well. False: none of those that wait. */
static bool join_done (pxi_core *core, uint64_t sequence, pxi_address *joined)
{
    uint32_t at = 0;
    while (at < core->members->n_joins && core->members->joins[at].sequence != sequence)
        at++;
    if (at == core->members->n_joins)
        return false;
    *joined = core->members->joins[at].address;
    forget_join (core, at);
    return true;
}

static void on_welcome (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_address address;
    if (!core->members->welcomed)
        core->members->news.joined_ns = pxi_max (core->now_ns, 1);
    core->members->welcomed = true;
    merge (core, message);
    if (!join_done (core, message->gossip.join, &address))
        return;
    from->watch.has_welcomed = true;
    if (!(core->self.flags & PXI_PEER_GUEST)) /* until it has partners, it misses the news */
        pxi_gossip_soon (core);
    ACT (core, PXI_DO_JOINED, .address = address, .peer = from->record.id,
         .count = core->n_responsive);
    SAY (core, "%s welcomes us -> joined", pxi_core_name (from));
}

/* Tell a peer of another that has its name. */
static void tell_of (pxi_core *core, const pxi_peer *to, const pxi_peer_record *other)
{
    pxi_peer_record *records = pxi_core_scratch (core, 2 * sizeof *records);
    if (!records)
        return;
    records[0] = pxi_view_own_record (core, to);
    records[1] = *other;
    SEND (core, to, PXI_GOSSIP,
          .gossip = {.records = records, .n_records = 2, .linked = to->watch.linked_ns != 0});
}

/* Return true if the newcomer has to wait: its name belongs to a peer that may be alive. That one is asked. If it stays
 * silent, the newcomer's next HELLO is welcome. */
static bool name_is_taken (pxi_core *core, const pxi_message *hello)
{
    const pxi_peer_record *record = &hello->gossip.records[0];
    pxi_peer *holder = pxi_view_find (core, record->id);
    if (!holder || record->incarnation <= holder->record.incarnation)
        return false;
    bool moved =
        !record->address.kind || !pxi_address_same (&holder->record.address, &record->address);
    if (!moved || holder->leaving || !holder->in_view || !holder->heard_ns ||
        core->now_ns - holder->heard_ns > core->config.detect_ns)
        return false;
    SAY (core, "a second %s -> the first is asked", pxi_core_name (holder));
    tell_of (core, holder, record);
    return true;
}

/* ---- senders -------------------------------------------------------------------------------- */

/* Answer a message for a former self of this peer: its sender should know that it is gone. */
static void answer_stale (pxi_core *core, const pxi_message *message)
{
    if (message->kind == PXI_WELCOME)
        return;
    pxi_peer *known = pxi_view_find (core, message->from);
    pxi_peer unknown = {.record = {.id = message->from, .incarnation = message->from_incarnation}};
    pxi_view_send (core, known ? known : &unknown, PXI_WELCOME, 0);
}

static bool for_us (pxi_core *core, const pxi_message *message)
{
    if (message->to == 0)
        return message->kind == PXI_HELLO;
    if (message->to == core->self.id &&
        (message->to_incarnation == core->self.incarnation || PXI_MUTANT (FORMER_RECEIVER)))
        return true;
    core->stats.messages_stale++;
    SAY (core, "%s for a former self -> dropped", pxi_message_name (message->kind));
    if (message->to == core->self.id)
        rise_above (core, message->to_incarnation);
    answer_stale (core, message);
    return false;
}

static void met_self (pxi_core *core, const pxi_message *message)
{
    if (message->kind != PXI_HELLO)
        return;
    if (message->from_incarnation != core->self.incarnation) {
        if (message->gossip.n_records)
            record_of_self (core, &message->gossip.records[0], message->from);
        return;
    }
    SAY (core, "joined ourselves -> refused");
    pxi_action *refused = ACT (core, PXI_DO_REFUSED, .err = PX_ESELF);
    join_done (core, message->gossip.join, &refused->address);
}

/* Tell a newcomer that its name is known with a higher incarnation. */
static void tell_known (pxi_core *core, const pxi_peer *known, const pxi_message *hello)
{
    if (!core->config.clocked || hello->kind != PXI_HELLO || !hello->gossip.n_records)
        return;
    pxi_peer newcomer = {.record = hello->gossip.records[0]};
    pxi_peer_record former = known->record;
    former.flags |= PXI_PEER_FORMER;
    tell_of (core, &newcomer, &former);
}

/* True if a peer's latest known incarnation is surely gone, so that a lower one is the present one: the clock of its
 * host was set back. No peer tells of the former one any more. */
static bool is_over (const pxi_core *core, const pxi_peer *known)
{
    return core->config.clocked && !pxi_view_responsive (known) &&
           core->now_ns - known->heard_ns > TOLD_FOR_NS &&
           core->now_ns - core->resumed_ns > TOLD_FOR_NS;
}

pxi_peer *pxi_view_sender (pxi_core *core, const pxi_message *message)
{
    core->stats.messages_received++;
    if (message->from == core->self.id && message->kind != PXI_REFUSED) {
        met_self (core, message);
        return NULL;
    }
    if (!pxi_borders_admit (core, message) || !for_us (core, message))
        return NULL;
    if (message->kind == PXI_REFUSED) {
        const bool is_joining = core->members->n_joins && !core->members->welcomed;
        if (core->now_ns - core->started_ns > (is_joining ? PXI_SLOW_ANSWER_NS : REFUSAL_COUNTS_NS))
            return NULL;
        SAY (core, "refused -> told to the user");
        ACT (core, PXI_DO_REFUSED, .err = message->refused.err);
        return NULL;
    }
    if (message->kind == PXI_HELLO && message->gossip.n_records && name_is_taken (core, message))
        return NULL;
    pxi_peer *peer = pxi_view_find (core, message->from);
    if (!peer)
        return peer_new (core, message->from, message->from_incarnation);
    bool lower = message->from_incarnation < peer->record.incarnation,
         over = lower && is_over (core, peer);
    if (lower && !over && !PXI_MUTANT (FORMER_SENDER)) {
        core->stats.messages_stale++;
        SAY (core, "%s from a former %s -> dropped", pxi_message_name (message->kind),
             pxi_core_name (peer));
        tell_known (core, peer, message);
        return NULL;
    }
    if (message->from_incarnation > peer->record.incarnation || over) {
        memset (&peer->record.address, 0, sizeof peer->record.address);
        peer_restarted (core, peer, message->from_incarnation);
    }
    return peer;
}

void pxi_view_unreached (pxi_core *core, const pxi_event *event)
{
    const pxi_address *address = &event->address;
    for (uint32_t i = 0; i < core->n_view; i++) {
        pxi_peer *peer = core->view[i];
        if (pxi_address_same (&peer->answered_at, address))
            peer->answered_at = (pxi_address){0};
        if (!pxi_address_same (&peer->record.address, address) || peer->unreached)
            continue;
        if (!peer->heard_ns) {
            pxi_view_unresponsive (core, peer);
            continue;
        }
        if (event->flag)
            pxi_ended_refused (core, peer);
        SAY (core, "%s is not reached at its address -> by its own connection",
             pxi_core_name (peer));
        peer->unreached = true;
        if (!peer->leaving)
            pxi_gossip_ask (core, peer); /* so it learns to keep its links */
    }
}

void pxi_view_reached (pxi_core *core, const pxi_event *event)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (core->view[i]->unreached &&
            pxi_address_same (&core->view[i]->record.address, &event->address))
            core->view[i]->unreached = false;
    }
}

/* The next peer that hears the new record tells all. */
void pxi_view_moved (pxi_core *core, const pxi_event *event)
{
    SAY (core, "this host has another address -> partners are told");
    core->self.address = event->address;
    pxi_gossip_moved (core);
    pxi_news_moved (core);
}

static void on_gossip (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    merge (core, message);
    note_answered_at (core, from);
    if (message->kind == PXI_GOSSIP_REPLY && message->gossip.telling != PXI_TELLS_SAMPLE)
        return;
    from->watch.talked_ns = core->now_ns;
    if (message->kind == PXI_GOSSIP_REPLY && from->asked_ns)
        pxi_view_rtt (core, from, core->now_ns - from->asked_ns);
    pxi_gossip_heard (core, from, message);
    pxi_news_compare (core, from, message);
    if (message->kind == PXI_GOSSIP)
        pxi_view_send (core, from, PXI_GOSSIP_REPLY, 0);
}

void pxi_view_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    switch (message->kind) {
    case PXI_HELLO:
        from->watch.has_joined = true;
        merge (core, message);
        core->members->has_joiners = true;
        pxi_view_send (core, from, PXI_WELCOME, message->gossip.join);
        break;
    case PXI_WELCOME:
        on_welcome (core, from, message);
        break;
    case PXI_GOSSIP:
    case PXI_GOSSIP_REPLY:
        on_gossip (core, from, message);
        return;
    case PXI_LEAVE:
        pxi_view_leaves (core, from);
        pxi_news_accuse (core, from);
        break;
    default:
        break;
    }
    if (pxi_message_is_gossip (message))
        note_answered_at (core, from);
    if (message->kind == PXI_WELCOME)
        pxi_news_compare (core, from, message);
}

/* ---- beginning and end ---------------------------------------------------------------------- */

void pxi_view_init (pxi_core *core)
{
    pxi_gossip_init (core);
    pxi_news_init (core);
}

/* Peers that have not heard this one have no link to it. They hear it as news, or have not heard of it at all. */
void pxi_view_leave (pxi_core *core)
{
    if (core->draining)
        return;
    core->draining = true;
    SAY (core, "leaving -> says so to all it knows");
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (pxi_view_is_small (core) || peer->watch.linked_ns ||
            (peer->heard_ns && core->now_ns - peer->heard_ns < TOLD_FOR_NS))
            SEND (core, peer, PXI_LEAVE);
    }
    while (core->n_ring)
        pxi_lease_unreserve (core, 0);
    pxi_bring_end (core);
}
