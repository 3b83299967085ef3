/* There are two kinds of set.
 *
 * A *batch* is one large answer. It is relayed to a worker that asks for most of it. That only saves a transfer from
 * the third reader on, so the second one gets it directly if batches have lately had no more, as in a stencil.
 *
 * A *trail* collects the small answers to one worker, which are its page faults. A worker that faults on a page of a
 * trail probably follows it, and so gets all of it. If the trail still grows, that worker waits. The first worker thus
 * finds the working set alone and at full speed, and the others fetch it in a few pieces. Nobody is elected: if the
 * first worker is slow or lost, its trail is closed, and the next one to ask for a new page leads.
 *
 * Hosts that read different parts of a table meet on each other's trails by chance. So a worker follows a trail only
 * if it is cold, or has just followed one, or has met this trail twice in a row.
 *
 * Invariants: a page leads to at most one set; only a trail can be open; a closed set never changes; a worker is
 * referred to a set at most once, so it gets every page after a bounded number of questions. */
#include "snapshot/spread.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"

enum {
    SETS_MAX = 1 << 12, /* about 4 GB of pages; whole segments are relayed without a set */
    FAULT_PAGES_MAX = 32,
    /* A batch must save the submitter this much. Relaying it takes several round trips more. */
    SAVED_BYTES_MIN = 2 << 20,
    QUIET_TRIPS = 3,  /* without a question, after which a trail has ended */
    HELD_QUIETS = 16, /* after which a worker no longer waits for a trail that grows slowly */
    MASK_WORDS = PXI_SPREAD_READERS_MAX / 64,
};
#define QUIET_MIN_NS UINT64_C (2000000)
#define QUIET_MAX_NS UINT64_C (100000000)

typedef struct reader {
    /* The open trails. Hosts that have the system libraries need only the first kind. */
    struct set *trails[2];
    const struct set *met; /* the trail of its last fault; NULL = none */
    bool follows;
    uint64_t heard_ns;
} reader;

typedef struct set {
    reader *leader; /* of a trail; NULL = it is a batch */
    bool is_open;
    uint32_t n_asked;   /* pages of the question that is being decided */
    uint32_t n_readers; /* of a batch */
    /* The readers that will not be referred to it any more, and those that have asked for most of a batch. */
    uint64_t has[MASK_WORDS], wants[MASK_WORDS];
    pxi_snapshot_question question;
    pxi_page_sum pages[PXI_ANSWER_PAGES];
} set;

struct pxi_spread {
    uint64_t snapshot;
    uint32_t n_workers, n_readers, n_sets, n_batches;
    bool was_popular, *is_popular;
    pxi_map by_peer, by_page;
    reader readers[PXI_SPREAD_READERS_MAX];
    set *sets[SETS_MAX];
};

pxi_spread *pxi_spread_new (uint64_t snapshot, uint32_t n_workers, bool *is_popular)
{
    pxi_spread *self = malloc (sizeof *self);
    if (!self)
        return NULL;
    self->snapshot = snapshot;
    self->n_workers = n_workers;
    self->is_popular = is_popular;
    self->was_popular = *is_popular;
    self->n_readers = self->n_sets = self->n_batches = 0;
    pxi_map_init (&self->by_peer, PXI_SPREAD_READERS_MAX, snapshot);
    pxi_map_init (&self->by_page, SETS_MAX * PXI_ANSWER_PAGES, snapshot);
    return self;
}

void pxi_spread_free (pxi_spread **spread)
{
    pxi_spread *self = *spread;
    *spread = NULL;
    if (!self)
        return;
    for (size_t i = 0; i < self->n_sets; i++)
        free (self->sets[i]);
    pxi_map_fini (&self->by_peer);
    pxi_map_fini (&self->by_page);
    free (self);
}

uint32_t pxi_spread_join (pxi_spread *spread, uint64_t peer, bool is_cold)
{
    reader *next = &spread->readers[spread->n_readers];
    if (!pxi_map_pointer (&spread->by_peer, peer) &&
        pxi_map_put_pointer (&spread->by_peer, peer, next)) {
        *next = (reader){.follows = is_cold};
        spread->n_readers++;
    }
    PXI_ASSERT (spread->n_readers <= PXI_SPREAD_READERS_MAX);
    return spread->n_workers = (uint32_t)pxi_max (spread->n_workers, spread->n_readers);
}

static bool contains (const pxi_spread *self, const uint64_t *mask, const reader *one)
{
    return mask[(one - self->readers) / 64] >> (one - self->readers) % 64 & 1;
}

static void include (const pxi_spread *self, uint64_t *mask, const reader *one)
{
    mask[(one - self->readers) / 64] |= UINT64_C (1) << (one - self->readers) % 64;
}

/* Return the reader of a request; NULL = it gets everything from the submitter. */
static reader *reader_of (const pxi_spread *self, const pxi_page_request *request)
{
    return self->n_workers >= PXI_CROWD_MIN ? pxi_map_pointer (&self->by_peer, request->peer)
                                            : NULL;
}

static bool is_new (pxi_page_sum page)
{
    return !page.sum && !(page.address & (PXI_COMPARE_ONLY | PXI_HAS_CHANGED));
}

static size_t count_new (const pxi_page_request *request)
{
    size_t n = 0;
    for (size_t i = 0; i < request->question->n_pages; i++)
        n += is_new (request->pages[i]);
    return n;
}

/* ---- deciding --------------------------------------------------------------------------------- */

/* Return the set of a page, if the reader could be referred to it. */
static set *set_for (const pxi_spread *self, const reader *asker, pxi_page_sum page)
{
    set *found = page.address & PXI_COMPARE_ONLY
                     ? NULL
                     : pxi_map_pointer (&self->by_page, PXI_PAGE_OF (page.address));
    return found && !contains (self, found->has, asker) && (!found->leader || is_new (page)) ? found
                                                                                             : NULL;
}

static void count_reader (pxi_spread *self, const reader *asker, set *batch)
{
    if (4 * batch->n_asked < 3 * batch->question.n_pages || contains (self, batch->wants, asker))
        return;
    include (self, batch->wants, asker);
    if (++batch->n_readers >= PXI_CROWD_MIN)
        *self->is_popular = true;
    else if (!self->was_popular)
        include (self, batch->has, asker);
}

static bool is_worth (const pxi_spread *self, const reader *asker, const set *one)
{
    return one->leader ? asker->follows || asker->met == one
                       : contains (self, one->wants, asker) && !contains (self, one->has, asker);
}

/* Return when a request stops waiting for an open trail. */
static uint64_t held_until_ns (const pxi_page_request *request, const set *trail)
{
    const uint64_t quiet_ns = pxi_min (
        QUIET_MIN_NS + QUIET_TRIPS * (uint64_t)request->question->trip_us * 1000, QUIET_MAX_NS);
    return pxi_min (trail->leader->heard_ns + quiet_ns,
                    request->arrived_ns + HELD_QUIETS * quiet_ns);
}

static void choose (pxi_spread_decision *to, const pxi_page_request *request, set *one,
                    uint64_t now_ns)
{
    if (one->is_open && now_ns < held_until_ns (request, one))
        to->held_until_ns = pxi_max (to->held_until_ns, held_until_ns (request, one));
    else if (to->n_sets < PXI_REFERRAL_SETS_MAX)
        to->sets[to->n_sets++] = &one->question;
}

static void refer (const pxi_spread *self, reader *asker, const pxi_spread_decision *decision)
{
    for (size_t i = 0; i < decision->n_sets; i++) {
        set *one = (set *)((uintptr_t)decision->sets[i] - offsetof (set, question));
        PXI_ASSERT (!contains (self, one->has, asker));
        include (self, one->has, asker);
        one->is_open = false;
        asker->follows |= one->leader != NULL;
    }
}

/* A page that the worker has may be unchanged. So it is only compared, and the worker asks again if it differs. */
pxi_spread_decision pxi_spread_decide (pxi_spread *spread, const pxi_page_request *request,
                                       uint64_t now_ns)
{
    pxi_spread_decision decision = {0};
    reader *asker = reader_of (spread, request);
    const size_t n = asker && spread->n_sets ? request->question->n_pages : 0;
    set *found[PXI_QUESTION_PAGES];
    for (size_t i = 0; i < n; i++) {
        if ((found[i] = set_for (spread, asker, request->pages[i])))
            found[i]->n_asked++;
    }
    for (size_t i = 0; i < n; i++) {
        if (found[i] && !found[i]->leader)
            count_reader (spread, asker, found[i]);
        if (found[i] && request->pages[i].sum && is_worth (spread, asker, found[i]))
            request->pages[i].address |= PXI_COMPARE_ONLY;
    }
    for (size_t i = 0; i < n; i++) {
        if (found[i] && found[i]->n_asked && !request->pages[i].sum &&
            is_worth (spread, asker, found[i]))
            choose (&decision, request, found[i], now_ns);
        if (found[i])
            found[i]->n_asked = 0;
    }
    decision.n_sets = decision.held_until_ns ? 0 : decision.n_sets;
    refer (spread, asker, &decision);
    return decision;
}

/* If much more has changed than fits into an answer, the worker will fetch whole pieces. Pages that it has got directly
 * would leave the submitter once more in the pieces of other workers. */
bool pxi_spread_omits_pages (const pxi_spread *spread, const pxi_page_request *request,
                             uint8_t *states)
{
    const size_t n = reader_of (spread, request) ? request->question->n_pages : 0;
    size_t n_left = 0;
    for (size_t i = 0; i < n; i++)
        n_left += states[i] == PXI_PAGE_CHANGED && !(request->pages[i].address & PXI_COMPARE_ONLY);
    const bool omits = n_left >= PXI_SEGMENT_PAGES && count_new (request) < n;
    for (size_t i = 0; i < n && omits; i++)
        states[i] = states[i] == PXI_PAGE_SENT ? PXI_PAGE_CHANGED : states[i];
    return omits;
}

/* ---- learning --------------------------------------------------------------------------------- */

/* NULL = there is no room. */
static set *add_set (pxi_spread *self, const reader *owner, reader *leader)
{
    set *one = self->n_sets < SETS_MAX ? malloc (sizeof *one) : NULL;
    if (!one)
        return NULL;
    *one = (set){.leader = leader,
                 .is_open = leader != NULL,
                 .n_readers = 1,
                 .question = {.snapshot = self->snapshot, .kind = PXI_ASK_SHARED}};
    include (self, one->has, owner);
    if (!leader && !self->n_batches++)
        *self->is_popular = false;
    return self->sets[self->n_sets++] = one;
}

static void add_page (pxi_spread *self, set *to, uint64_t address)
{
    PXI_ASSERT (to->question.n_pages < PXI_ANSWER_PAGES);
    to->pages[to->question.n_pages++] = (pxi_page_sum){PXI_PAGE_OF (address), 0};
    pxi_map_put_pointer (&self->by_page, PXI_PAGE_OF (address), to);
    to->is_open &= to->question.n_pages < PXI_ANSWER_PAGES;
}

static void extend_trails (pxi_spread *self, reader *leader, const pxi_page_request *request)
{
    const set *met = NULL;
    for (size_t i = 0; i < request->question->n_pages; i++) {
        const pxi_page_sum page = request->pages[i];
        const set *known =
            is_new (page) ? pxi_map_pointer (&self->by_page, PXI_PAGE_OF (page.address)) : NULL;
        set **trail = &leader->trails[(page.address & PXI_IN_LIBRARY) != 0];
        met = known ? known : met;
        if (known || !is_new (page))
            continue;
        if ((*trail && (*trail)->is_open) || (*trail = add_set (self, leader, leader)))
            add_page (self, *trail, page.address);
    }
    leader->met = met;
    leader->follows = false;
}

/* The set of a shared question has all its pages, so that it has the same name. */
static void add_batches (pxi_spread *self, const reader *owner, const pxi_page_request *request,
                         const uint8_t *states, size_t size)
{
    const size_t n = request->question->n_pages;
    const bool is_shared = request->question->kind == PXI_ASK_SHARED;
    size_t n_sent = 0, n_unknown = 0;
    bool is_unknown[PXI_QUESTION_PAGES];
    for (size_t i = 0; i < n; i++) {
        n_sent += states[i] == PXI_PAGE_SENT;
        n_unknown += is_unknown[i] =
            states[i] == PXI_PAGE_SENT &&
            !pxi_map_pointer (&self->by_page, PXI_PAGE_OF (request->pages[i].address));
    }
    if (!n_unknown || size * n_unknown / n_sent * self->n_workers < SAVED_BYTES_MIN)
        return;
    set *batch = NULL;
    for (size_t i = 0; i < n; i++) {
        if (!is_shared && !is_unknown[i])
            continue;
        if ((batch && batch->question.n_pages < PXI_ANSWER_PAGES) ||
            (batch = add_set (self, owner, NULL)))
            add_page (self, batch, request->pages[i].address);
    }
}

void pxi_spread_note (pxi_spread *spread, const pxi_page_request *request, const uint8_t *answer,
                      size_t size, uint64_t now_ns)
{
    reader *asker = reader_of (spread, request);
    if (!asker || size < request->question->n_pages)
        return;
    if (request->question->kind == PXI_ASK_PAGES) {
        asker->heard_ns = now_ns;
        if (count_new (request) - 1 < FAULT_PAGES_MAX)
            extend_trails (spread, asker, request);
    }
    add_batches (spread, asker, request, answer, size);
}
