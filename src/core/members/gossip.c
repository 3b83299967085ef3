/* Each peer has 8 to 12 partners, drawn at random from its view, and asks one of them in each round: the one that it
 * has not heard for longest. Both sides count the link, and say so in each message. So an idle peer costs the same in a
 * cluster of any size, and every peer is watched by about ten others (HyParView: Leitao, Pereira, Rodrigues 2007).
 *
 * A peer that leaves two questions unanswered gets no new work from here. The suspicion stays quiet, because most such
 * peers have only paused. After five rounds it becomes news (core/members/news.c). A peer that hears nobody at all
 * accuses nobody. Both steps come later if the pair has a longer detection time than the default.
 *
 * Peers that were given up are asked now and then: after a partition, one side has to ask first. */
#include "core/members/gossip.h"
#include "core/members/news.h"
#include "core/members/view.h"

enum {
    MISSED_UNRESPONSIVE = 2, /* questions */
    QUIET_ROUNDS = 5,        /* longer than the pauses of a loaded host */
    GUEST_PARTNERS = 3,      /* a guest only needs to hear the news */
    MET_MAX = 16,            /* peers in the view that all meet */
    DRAWS = 16,              /* for one partner */
    CHANGE_EVERY = 128,      /* rounds: one partner makes way for another */
    ASK_LOST_EVERY = 8,      /* rounds: what dead peers cost */
    CUT_OFF_DRAW_EVERY = 4,  /* rounds: each partner that is drawn then is lost, too */
    ASKED_AGAIN_MAX = 64,    /* lost peers that are asked at once when the network is back */
    /* objections of a peer after which only its partners accuse it: others probably have no way to it */
    STRANGER_BEATS = 2,
};
#define DEAD_AFTER_NS (30 * PXI_SECOND) /* unresponsive this long: out of the view */
#define GUEST_NS (10 * PXI_SECOND) /* a guest that is not heard this long may have been killed */
#define TROUBLED_NS                                                                                \
    (120 * PXI_SECOND) /* after a death, others may have died with all of their partners */
#define HIDDEN_NS (30 * PXI_SECOND) /* a partner that cannot connect says so more often than this */
#define HURRY_NS (300 * PXI_SECOND)
#define ASK_LOST_NS                                                                                \
    (600 * PXI_SECOND) /* between questions to a peer that has been lost for over an hour */

static void play_round (pxi_core *core, void *owner);

static pxi_gossip *gossip_of (const pxi_core *core)
{
    return &core->members->gossip;
}

static bool is_guest (const pxi_peer_record *record)
{
    return record->flags & PXI_PEER_GUEST;
}

/* Return for how long a suspicion of the peer stays quiet; NULL = of any peer, at least. */
static uint64_t quiet_ns (const pxi_core *core, const pxi_peer *peer)
{
    return pxi_max (QUIET_ROUNDS * core->config.gossip_ns, 2 * pxi_detection_ns (core, peer));
}

bool pxi_gossip_is_cut_off (const pxi_core *core)
{
    return core->now_ns - pxi_max (gossip_of (core)->heard_ns, core->started_ns) >
           quiet_ns (core, NULL) / 2;
}

void pxi_gossip_init (pxi_core *core)
{
    pxi_list_init (&gossip_of (core)->watched);
    pxi_timer_set (core, &gossip_of (core)->timer, play_round, core,
                   core->now_ns + pxi_prng_below (&core->prng, core->config.gossip_ns));
}

void pxi_gossip_soon (pxi_core *core)
{
    uint64_t at_ns = core->now_ns + 1 + pxi_prng_below (&core->prng, core->config.introduce_ns);
    if (gossip_of (core)->timer.node.deadline > at_ns)
        pxi_timer_set (core, &gossip_of (core)->timer, play_round, core, at_ns);
}

bool pxi_core_is_hidden (const pxi_core *core)
{
    return (gossip_of (core)->hidden_ns &&
            core->now_ns - gossip_of (core)->hidden_ns < HIDDEN_NS) ||
           !core->self.address.kind;
}

/* ---- partners --------------------------------------------------------------------------------- */

/* Return how many partners count. Guests come and go, so they count only in a small cluster. */
static uint32_t n_counted (const pxi_core *core)
{
    const pxi_gossip *gossip = gossip_of (core);
    uint32_t n = 0;
    for (uint32_t i = 0; i < gossip->n_partners; i++) {
        const pxi_peer *peer = gossip->partners[i];
        n += !peer->unresponsive && !peer->leaving &&
             (!is_guest (&peer->record) || pxi_view_is_small (core));
    }
    return n;
}

void pxi_gossip_link (pxi_core *core, pxi_peer *peer, uint32_t n_max)
{
    pxi_gossip *gossip = gossip_of (core);
    if (peer->watch.linked_ns || gossip->n_partners == PXI_PARTNERS_ROOM ||
        n_counted (core) >= n_max)
        return;
    peer->watch.linked_ns = pxi_max (core->now_ns, 1);
    gossip->partners[gossip->n_partners++] = peer;
}

void pxi_gossip_unlink (pxi_core *core, pxi_peer *peer)
{
    pxi_gossip *gossip = gossip_of (core);
    uint32_t at = 0;
    if (!peer->watch.linked_ns)
        return;
    while (gossip->partners[at] != peer)
        at++;
    gossip->partners[at] = gossip->partners[--gossip->n_partners];
    peer->watch.linked_ns = 0;
}

void pxi_gossip_heard (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    if (!message->gossip.linked)
        pxi_gossip_unlink (core, from);
    else if (message->kind == PXI_GOSSIP)
        pxi_gossip_link (core, from,
                         is_guest (&from->record) || message->gossip.wants_view ? PXI_PARTNERS_ROOM
                                                                                : PXI_PARTNERS_MAX);
}

/* ---- watching --------------------------------------------------------------------------------- */

void pxi_gossip_watch (pxi_core *core, pxi_peer *peer)
{
    if (!pxi_list_holds (&peer->watch.in_list))
        pxi_list_add_last (&gossip_of (core)->watched, &peer->watch.in_list);
}

void pxi_gossip_doubt (pxi_core *core, pxi_peer *peer)
{
    if (!peer->watch.doubted_ns && (!peer->watch.is_dead || (peer->leaving && !peer->unresponsive)))
        peer->watch.doubted_ns = pxi_max (core->now_ns, 1);
    pxi_gossip_watch (core, peer);
}

static void send_question (pxi_core *core, pxi_peer *peer)
{
    peer->asked_ns = core->now_ns;
    pxi_view_send (core, peer, PXI_GOSSIP, 0);
}

void pxi_gossip_ask (pxi_core *core, pxi_peer *peer)
{
    send_question (core, peer);
    if (!peer->unresponsive)
        pxi_gossip_doubt (core, peer);
}

/* A partner has answered before. Any other peer may only be out of reach from here, and its own partners watch it. */
static void give_up (pxi_core *core, pxi_peer *peer)
{
    pxi_gossip *gossip = gossip_of (core);
    bool was_partner = peer->watch.linked_ns && peer->heard_ns >= peer->watch.linked_ns;
    bool is_troubled = gossip->troubled_ns && core->now_ns - gossip->troubled_ns < TROUBLED_NS;
    pxi_view_unresponsive (core, peer);
    pxi_gossip_unlink (core, peer);
    peer->watch.doubted_ns = 0;
    if (pxi_gossip_is_cut_off (core) || is_guest (&peer->record) || peer->leaving)
        return;
    if (was_partner)
        gossip->troubled_ns = core->now_ns;
    if (was_partner || (!peer->unreached && !is_guest (&core->self) &&
                        (is_troubled || peer->record.beat < STRANGER_BEATS)))
        pxi_news_accuse (core, peer);
}

static void ask_again (pxi_core *core, pxi_peer *peer)
{
    bool has_paused = peer->watch.doubted_ns < core->resumed_ns;
    if (has_paused) {
        peer->watch.doubted_ns = core->resumed_ns;
        peer->missed = 0;
    }
    if (core->now_ns - peer->watch.doubted_ns >= quiet_ns (core, peer)) {
        give_up (core, peer);
        return;
    }
    if (core->now_ns - peer->asked_ns < core->config.gossip_ns / 2)
        return;
    /* A peer that leaves is not waited for. */
    const bool may_pause = !peer->leaving && core->now_ns - peer->watch.doubted_ns <
                                                 pxi_detection_excess_ns (core, peer);
    if (!has_paused && !may_pause && ++peer->missed >= MISSED_UNRESPONSIVE)
        pxi_view_unresponsive (core, peer);
    send_question (core, peer);
}

/* Only partners and small clusters ask a guest, or a peer that leaves, whether it is still there. */
static bool has_expired (pxi_core *core, pxi_peer *peer)
{
    uint64_t round_ns = core->config.gossip_ns;
    if (peer->unresponsive)
        return core->now_ns - peer->lost_ns >
               (peer->leaving ? 2 * round_ns
                              : DEAD_AFTER_NS + pxi_detection_excess_ns (core, peer));
    uint64_t unheard_ns = core->now_ns - pxi_max (peer->heard_ns, peer->viewed_ns);
    if (peer->watch.doubted_ns || !(peer->leaving || is_guest (&peer->record)) ||
        unheard_ns < (peer->leaving ? round_ns : GUEST_NS))
        return false;
    if (!peer->watch.linked_ns && !pxi_view_is_small (core))
        return true;
    pxi_gossip_ask (core, peer);
    return false;
}

static void look_at_watched (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_peer, peer, watch.in_list, &gossip_of (core)->watched) {
        peer->pins++;
        if (peer->watch.doubted_ns)
            ask_again (core, peer);
        bool is_special =
            peer->in_view && (peer->unresponsive || peer->leaving || is_guest (&peer->record));
        bool goes = is_special && has_expired (core, peer);
        if (!is_special && !peer->watch.doubted_ns && !peer->watch.doomed_ns)
            pxi_list_remove (&peer->watch.in_list);
        peer->pins--;
        if (goes && !pxi_view_has_relations (peer))
            pxi_view_evict (core, peer);
        else
            pxi_view_unref (core, peer);
    }
}

/* ---- lost peers ------------------------------------------------------------------------------- */

/* A peer that has left may have been started again, and only we can tell it of us if nobody else is there. */
static bool may_ask_lost (const pxi_core *core, const pxi_peer *peer)
{
    return (peer->gone || (peer->in_view && peer->unresponsive)) && !peer->watch.doubted_ns &&
           (!peer->leaving || !core->n_responsive) &&
           (core->now_ns - peer->lost_ns < PXI_FORGOTTEN_NS ||
            core->now_ns - peer->asked_ns >= ASK_LOST_NS);
}

/* Ask one lost peer at random, and forget those that have been lost for too long. */
static void ask_one_lost (pxi_core *core)
{
    pxi_peer *drawn = NULL;
    uint32_t n = 0;
    PXI_LIST_EACH_OF_SAFE (pxi_peer, peer, in_core, &core->all_peers) {
        if (peer->gone && !pxi_view_remembers (core, peer))
            pxi_view_unref (core, peer);
        else if (may_ask_lost (core, peer) && pxi_prng_below (&core->prng, ++n) == 0)
            drawn = peer;
    }
    if (drawn)
        send_question (core, drawn);
}

/* Nobody has accused the peers that this one lost while it heard nobody, so no news will bring them back. */
static void ask_all_lost (pxi_core *core)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (pxi_peer, peer, in_core, &core->all_peers) {
        if (may_ask_lost (core, peer) && !peer->watch.is_dead && !is_guest (&peer->record) &&
            n++ < ASKED_AGAIN_MAX)
            send_question (core, peer);
    }
}

/* If all others have moved to other addresses, one of the peers that were joined has an address that is meant to
 * stay. */
static void ask_welcomers (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_peer, peer, in_core, &core->all_peers) {
        if (peer->watch.has_welcomed && !peer->leaving)
            send_question (core, peer);
    }
}

void pxi_gossip_moved (pxi_core *core)
{
    gossip_of (core)->hidden_ns = 0;
    ask_welcomers (core);
    for (uint32_t i = 0; i < gossip_of (core)->n_partners; i++)
        send_question (core, gossip_of (core)->partners[i]);
}

/* A peer that has just been cut off, or has just woken, asks often. */
static void ask_lost (pxi_core *core)
{
    pxi_gossip *gossip = gossip_of (core);
    const bool cut_off = pxi_gossip_is_cut_off (core),
               has_silent = core->n_responsive < core->n_view;
    const bool hurries =
        cut_off ? core->now_ns - pxi_max (gossip->heard_ns, core->resumed_ns) < HURRY_NS
                : has_silent && pxi_view_is_small (core);
    const uint32_t turn = gossip->n_rounds % (hurries ? 2 : ASK_LOST_EVERY);
    const bool has_woken =
        core->resumed_ns && core->now_ns - core->resumed_ns < quiet_ns (core, NULL);
    if (has_woken || (cut_off && gossip->heard_ns && (hurries || !turn)))
        ACT (core, PXI_DO_CUT_OFF);
    if (gossip->was_cut_off && !cut_off)
        ask_all_lost (core);
    else if (cut_off && turn == 1)
        ask_welcomers (core);
    else if (!turn && (has_silent || core->members->n_gone))
        ask_one_lost (core);
    gossip->was_cut_off = cut_off;
}

/* ---- a round ---------------------------------------------------------------------------------- */

/* Return a random peer that is no partner; NULL = none was found. */
static pxi_peer *draw (pxi_core *core)
{
    uint32_t from = core->n_view ? (uint32_t)pxi_prng_below (&core->prng, core->n_view) : 0;
    for (uint32_t i = 0; i < pxi_min (core->n_view, DRAWS); i++) {
        pxi_peer *peer = core->view[(from + i) % core->n_view];
        if (!peer->watch.linked_ns && !peer->watch.doubted_ns && !peer->watch.is_dead &&
            pxi_view_responsive (peer) && (!is_guest (&peer->record) || pxi_view_is_small (core)))
            return peer;
    }
    return NULL;
}

/* Return whether any peer was asked. */
static bool draw_partners (pxi_core *core)
{
    const uint32_t least = is_guest (&core->self) ? GUEST_PARTNERS : PXI_PARTNERS_MIN;
    uint32_t n_wanted = pxi_above (least, n_counted (core)), n = 0;
    if (pxi_gossip_is_cut_off (core))
        n_wanted = n_wanted && gossip_of (core)->n_rounds % CUT_OFF_DRAW_EVERY == 0;
    for (pxi_peer *peer; n < n_wanted && (peer = draw (core)); n++) {
        pxi_gossip_link (core, peer, PXI_PARTNERS_MAX);
        pxi_gossip_ask (core, peer);
    }
    return n > 0;
}

static pxi_peer *longest_unheard (const pxi_gossip *gossip)
{
    pxi_peer *found = NULL;
    for (uint32_t i = 0; i < gossip->n_partners; i++) {
        pxi_peer *peer = gossip->partners[i];
        if (!peer->watch.doubted_ns && (!found || peer->watch.talked_ns < found->watch.talked_ns))
            found = peer;
    }
    return found;
}

/* A guest meets all peers of a small cluster, since its job begins at once. Of peers that start together, each would
 * meet all that it hears of first, so they meet only in a very small one. */
bool pxi_gossip_meets_all (const pxi_core *core)
{
    return pxi_view_is_small (core) && (is_guest (&core->self) || core->n_view <= MET_MAX);
}

/* Return a peer to meet that is only known from others; NULL = none. */
static pxi_peer *stranger_of (const pxi_core *core)
{
    for (uint32_t i = 0; i < core->n_view && pxi_gossip_meets_all (core); i++) {
        if (!core->view[i]->heard_ns && !core->view[i]->asked_ns)
            return core->view[i];
    }
    return NULL;
}

/* Others can use a hidden peer only over links that it has made, so it makes some to all in turn. */
static void ask_partner (pxi_core *core)
{
    pxi_gossip *gossip = gossip_of (core);
    pxi_peer *peer = pxi_core_is_hidden (core) && !is_guest (&core->self) && gossip->n_rounds % 2
                         ? draw (core)
                         : NULL;
    if (!peer && !(peer = longest_unheard (gossip)))
        return;
    if (gossip->n_rounds % CHANGE_EVERY == 0 && core->n_responsive > PXI_PARTNERS_MAX)
        pxi_gossip_unlink (core, peer); /* the question tells it so */
    peer->watch.talked_ns = core->now_ns;
    pxi_gossip_ask (core, peer);
}

/* In a small cluster all peers meet, so that each has the other's own word. These rounds are short, and do nothing
 * else. */
static void play_round (pxi_core *core, void *owner)
{
    pxi_gossip *gossip = gossip_of (core);
    pxi_peer *stranger = stranger_of (core);
    uint64_t interval_ns = stranger ? core->config.introduce_ns : core->config.gossip_ns;
    uint64_t next_ns = interval_ns * 3 / 4 + pxi_prng_below (&core->prng, interval_ns / 2);
    pxi_timer_set (core, &gossip->timer, play_round, core, core->now_ns + next_ns);
    if (stranger) {
        pxi_gossip_ask (core, stranger);
        return;
    }
    gossip->n_rounds++;
    if (gossip->n_rounds % ASK_LOST_EVERY == 0)
        pxi_detection_review (core);
    look_at_watched (core);
    ask_lost (core);
    if (core->draining || !draw_partners (core) || gossip->n_rounds % 2)
        ask_partner (core);
}
