/* The states of a peer have one order: by incarnation, then by beat, and within a beat "dead" follows "alive". The
 * later state always wins, so all peers come to the same view in whatever order they hear the news (SWIM: Das, Gupta,
 * Motivala 2002). A living peer objects to its death by raising its beat, and so may any peer that hears from it.
 *
 * A peer passes each change on once, to all of its partners. A death takes effect a round later, so that an objection
 * overtakes it. Guests are no news: they come and go too often.
 *
 * News can be lost, and a newcomer has missed all of it. So gossip carries a checksum of the view. If checksums go on
 * differing, a peer asks for the other's whole view, with growing pauses. */
#include "core/members/gossip.h"
#include "core/members/news.h"
#include "core/members/view.h"

enum {
    GATHER_PART = 20,       /* of a round, for which news is gathered */
    CONTRADICTS_ROUNDS = 4, /* an accuser has heard nothing for longer than this */
    DIFFERED_MIN = 2,       /* comparisons: a single one may have crossed some news */
    AGREED_CALM = 16,       /* comparisons, after which the pauses begin anew */
    PULL_DOUBLINGS = 8,
    MOVED_ROUNDS = 8, /* after a move, in which one difference is enough */
};

static pxi_news *news_of (const pxi_core *core)
{
    return &core->members->news;
}

void pxi_news_init (pxi_core *core)
{
    pxi_list_init (&news_of (core)->untold);
}

/* ---- the checksum ----------------------------------------------------------------------------- */

static uint64_t term_of (const pxi_peer_record *record)
{
    if (!record->address.kind || (record->flags & PXI_PEER_GUEST))
        return 0;
    return pxi_mix64 (record->id ^ pxi_mix64 (record->incarnation + record->beat));
}

uint64_t pxi_news_checksum (const pxi_core *core)
{
    uint64_t own = core->draining ? 0 : term_of (&core->self);
    return core->n_view < core->config.view_max ? (news_of (core)->checksum ^ own) | 1 : 0;
}

/* A peer that only this one has given up still counts: others may reach it. */
void pxi_news_count (pxi_core *core, pxi_peer *peer)
{
    uint64_t term =
        (peer->in_view || peer->gone) && !peer->watch.is_dead ? term_of (&peer->record) : 0;
    news_of (core)->checksum ^= peer->watch.term ^ term;
    peer->watch.term = term;
}

/* ---- telling ---------------------------------------------------------------------------------- */

/* Records on their way to one peer. */
typedef struct letter {
    const pxi_peer *to;
    pxi_telling telling;
    pxi_peer_record *records; /* NULL = the next record begins a message */
    uint32_t n;
} letter;

static void post (pxi_core *core, letter *open)
{
    if (open->records)
        SEND (core, open->to, PXI_GOSSIP_REPLY,
              .gossip = {.telling = open->telling, .records = open->records, .n_records = open->n});
    open->records = NULL;
}

static bool begin (pxi_core *core, letter *open)
{
    if (open->records ||
        !(open->records = pxi_core_scratch (core, PXI_RECORDS_MAX * sizeof *open->records)))
        return open->records != NULL;
    open->records[0] = pxi_view_own_record (core, open->to);
    open->n = 1;
    return true;
}

/* Without memory the record is left out, as if it had been lost. */
static void add (pxi_core *core, letter *open, const pxi_peer *peer)
{
    if (!pxi_view_may_tell (core, peer, open->to) || !begin (core, open))
        return;
    open->records[open->n++] = pxi_view_record_of (peer);
    if (open->n == PXI_RECORDS_MAX)
        post (core, open);
}

/* A full view is a sample of a large cluster, in which newcomers are no news. */
static void drop_newcomers (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_peer, peer, watch.in_news, &news_of (core)->untold) {
        if (!peer->watch.is_dead && !peer->record.beat)
            pxi_list_remove (&peer->watch.in_news);
    }
}

static void tell_partners (pxi_core *core, void *owner)
{
    pxi_news *news = news_of (core);
    const pxi_gossip *gossip = &core->members->gossip;
    if (core->n_view == core->config.view_max)
        drop_newcomers (core);
    for (uint32_t i = 0; i < gossip->n_partners; i++) {
        letter open = {.to = gossip->partners[i], .telling = PXI_TELLS_NEWS};
        if (open.to->record.id == news->teller)
            continue;
        if (news->is_own_untold)
            begin (core, &open);
        PXI_LIST_EACH_OF (const pxi_peer, peer, watch.in_news, &news->untold)
            add (core, &open, peer);
        post (core, &open);
    }
    news->is_own_untold = false;
    for (pxi_list *link; (link = pxi_list_first (&news->untold));)
        pxi_list_remove (link);
}

static void tell_soon (pxi_core *core, uint64_t teller)
{
    pxi_news *news = news_of (core);
    news->changed_ns = core->now_ns;
    if (pxi_timer_is_set (&news->timer)) {
        news->teller = news->teller == teller ? teller : 0;
        return;
    }
    news->teller = teller;
    pxi_timer_set (core, &news->timer, tell_partners, core,
                   core->now_ns + core->config.gossip_ns / GATHER_PART);
}

void pxi_news_tell (pxi_core *core, pxi_peer *peer, uint64_t teller)
{
    pxi_news_count (core, peer);
    if (!term_of (&peer->record))
        return;
    if (!pxi_list_holds (&peer->watch.in_news))
        pxi_list_add_last (&news_of (core)->untold, &peer->watch.in_news);
    tell_soon (core, teller);
}

/* ---- deaths and objections -------------------------------------------------------------------- */

void pxi_news_accuse (pxi_core *core, pxi_peer *peer)
{
    if (peer->watch.is_dead)
        return;
    if (!peer->leaving)
        SAY (core, "%s silent for long -> all are told", pxi_core_name (peer));
    peer->watch.is_dead = true;
    pxi_news_tell (core, peer, 0);
}

void pxi_news_vouch (pxi_core *core, pxi_peer *peer)
{
    peer->record.beat += peer->record.beat < UINT32_MAX;
    peer->watch.is_dead = false;
    peer->watch.doomed_ns = 0;
    pxi_news_tell (core, peer, 0);
}

static void end_grace (pxi_core *core, void *owner)
{
    uint64_t next_ns = UINT64_MAX;
    PXI_LIST_EACH_OF (pxi_peer, peer, watch.in_list, &core->members->gossip.watched) {
        if (peer->watch.doomed_ns > core->now_ns)
            next_ns = pxi_min (next_ns, peer->watch.doomed_ns);
        if (!peer->watch.doomed_ns || peer->watch.doomed_ns > core->now_ns)
            continue;
        peer->watch.doomed_ns = peer->watch.doubted_ns = 0;
        pxi_view_unresponsive (core, peer);
        pxi_gossip_unlink (core, peer);
    }
    if (next_ns != UINT64_MAX)
        pxi_timer_set (core, &news_of (core)->grace, end_grace, core,
                       next_ns + core->config.gossip_ns / GATHER_PART);
}

/* The accuser may have a shorter detection time than this peer. */
static void doom (pxi_core *core, pxi_peer *peer)
{
    pxi_timer *grace = &news_of (core)->grace;
    const uint64_t heard_ns = pxi_max (peer->heard_ns, core->resumed_ns);
    peer->watch.doomed_ns =
        pxi_max (core->now_ns, heard_ns + pxi_detection_excess_ns (core, peer)) +
        core->config.gossip_ns;
    pxi_gossip_watch (core, peer);
    if (!pxi_timer_is_set (grace) || grace->node.deadline > peer->watch.doomed_ns)
        pxi_timer_set (core, grace, end_grace, core, peer->watch.doomed_ns);
}

void pxi_news_death (pxi_core *core, pxi_peer *peer, const pxi_peer_record *record, uint64_t teller)
{
    const bool leaves = record->flags & PXI_PEER_LEAVING;
    if (record->beat < peer->record.beat ||
        (record->beat == peer->record.beat && peer->watch.is_dead))
        return;
    peer->record.beat = record->beat;
    if (!leaves && !peer->leaving && peer->heard_ns &&
        core->now_ns - peer->heard_ns < CONTRADICTS_ROUNDS * core->config.gossip_ns) {
        SAY (core, "%s is said to be dead, and was just heard -> all are told",
             pxi_core_name (peer));
        pxi_news_vouch (core, peer);
        return;
    }
    peer->watch.is_dead = true;
    pxi_news_tell (core, peer, teller);
    if (leaves) {
        pxi_view_leaves (core, peer);
        return;
    }
    doom (core, peer);
}

void pxi_news_changed (pxi_core *core)
{
    core->self.beat += core->self.beat < UINT32_MAX;
    news_of (core)->is_own_untold = true;
    tell_soon (core, 0);
}

void pxi_news_of_self (pxi_core *core, const pxi_peer_record *record)
{
    bool objects =
        (record->flags & PXI_PEER_DEAD) && record->beat >= core->self.beat && !core->draining;
    core->self.beat =
        pxi_max (core->self.beat, record->beat + (objects && record->beat < UINT32_MAX));
    if (!objects)
        return;
    SAY (core, "we are said to be dead -> all are told");
    news_of (core)->is_own_untold = true;
    tell_soon (core, 0);
}

/* ---- whole views ------------------------------------------------------------------------------ */

static void tell_view (pxi_core *core, const pxi_peer *to)
{
    letter open = {.to = to, .telling = PXI_TELLS_VIEW};
    PXI_LIST_EACH_OF (const pxi_peer, peer, in_core, &core->all_peers) {
        bool is_guest = peer->record.flags & PXI_PEER_GUEST;
        if (is_guest ? pxi_view_responsive (peer) : peer->in_view || peer->gone)
            add (core, &open, peer);
    }
    post (core, &open);
}

static void pull (pxi_core *core, pxi_peer *from)
{
    pxi_news *news = news_of (core);
    SAY (core, "%s knows other peers -> asked for all", pxi_core_name (from));
    news->pull_ns = core->now_ns + (core->config.gossip_ns << news->n_pulls);
    news->n_pulls += news->n_pulls < PULL_DOUBLINGS;
    from->asked_ns = 0; /* the answer waits behind the view, and says nothing of the round trip */
    pxi_message *question = pxi_view_send (core, from, PXI_GOSSIP, 0);
    if (question)
        question->gossip.wants_view = true;
}

/* Others may have moved, too, and their news has gone to the former address. */
void pxi_news_moved (pxi_core *core)
{
    news_of (core)->n_pulls = 0;
    news_of (core)->pull_ns = 0;
    news_of (core)->moved_ns = pxi_max (core->now_ns, 1);
}

/* A peer that was dead and speaks again may be the first one from the other side of a partition. It becomes a
 * partner, so that news passes between both sides. */
void pxi_news_compare (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_news *news = news_of (core);
    const uint64_t own = pxi_news_checksum (core);
    const bool is_back = from->watch.is_back, differed = from->watch.differs;
    from->watch.is_back = false;
    if (message->gossip.wants_view && message->kind == PXI_GOSSIP)
        tell_view (core, from);
    if (!own || !message->gossip.checksum || message->kind == PXI_HELLO)
        return;
    from->watch.differs = own != message->gossip.checksum;
    news->n_differed = from->watch.differs ? news->n_differed + 1 : 0;
    news->n_agreed = from->watch.differs ? 0 : news->n_agreed + 1;
    news->n_pulls = news->n_agreed == AGREED_CALM ? 0 : news->n_pulls;
    if (!from->watch.differs || core->draining)
        return;
    bool is_calm = core->now_ns - news->changed_ns >= core->config.gossip_ns / 2;
    bool has_moved =
        news->moved_ns && core->now_ns - news->moved_ns < MOVED_ROUNDS * core->config.gossip_ns;
    bool lasts = has_moved || ((differed || news->n_differed >= DIFFERED_MIN) && is_calm);
    if (is_back && core->now_ns >= news->pull_ns)
        pxi_gossip_link (core, from, PXI_PARTNERS_ROOM);
    if (message->kind == PXI_WELCOME
            ? message->gossip.join && message->gossip.n_records == PXI_RECORDS_MAX
            : (is_back || lasts) && core->now_ns >= news->pull_ns)
        pull (core, from);
}
