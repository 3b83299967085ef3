/* snapshot/spread: which questions for pages the submitter answers, holds or refers to other hosts. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/prng.h"
#include "core/limits.h"
#include "snapshot/spread.h"

enum { WORKERS = 16, PAGES = 8192, TRIP_US = 1000 };
#define TABLE UINT64_C (0x10000000)
#define QUIET_NS (5 * PXI_MS) /* for that round trip */

typedef struct rig {
    pxi_spread *spread;
    bool is_popular;
    uint64_t now_ns, arrived_ns;
    pxi_snapshot_question question;
    pxi_page_sum pages[PXI_QUESTION_PAGES];
    pxi_spread_decision decision;
} rig;

static void begin_snapshot (rig *self, uint32_t n_workers, bool are_cold)
{
    pxi_spread_free (&self->spread);
    self->spread = pxi_spread_new (7, n_workers, &self->is_popular);
    for (uint64_t peer = 1; peer <= n_workers; peer++)
        cr_assert_eq (pxi_spread_join (self->spread, peer, are_cold), n_workers);
}

static rig *new_rig (uint32_t n_workers, bool are_cold)
{
    static rig self;
    self = (rig){self.spread, .is_popular = true, .now_ns = PXI_SECOND};
    begin_snapshot (&self, n_workers, are_cold);
    return &self;
}

/* Decide on the question, and note the answer if the submitter gives one. All its pages have changed. */
static bool decide (rig *self, uint64_t peer)
{
    const pxi_page_request request = {peer, self->arrived_ns, &self->question, self->pages};
    uint8_t states[PXI_QUESTION_PAGES];
    size_t size = self->question.n_pages;
    self->decision = pxi_spread_decide (self->spread, &request, self->now_ns);
    if (self->decision.held_until_ns || self->decision.n_sets)
        return false;
    for (size_t i = 0; i < self->question.n_pages; i++) {
        states[i] = self->pages[i].address & PXI_COMPARE_ONLY ? PXI_PAGE_CHANGED : PXI_PAGE_SENT;
        size += states[i] == PXI_PAGE_SENT ? PXI_PAGE : 0;
    }
    pxi_spread_note (self->spread, &request, states, size, self->now_ns);
    return true;
}

/* Return whether the submitter answers. `page` has the flags and the checksum of each page. */
static bool ask_with (rig *self, uint64_t peer, size_t first, uint32_t n, pxi_page_sum page)
{
    self->question = (pxi_snapshot_question){7, PXI_ASK_PAGES, n, .trip_us = TRIP_US};
    self->arrived_ns = self->now_ns;
    for (size_t i = 0; i < n; i++)
        self->pages[i] = (pxi_page_sum){TABLE + (first + i) * PXI_PAGE + page.address, page.sum};
    return decide (self, peer);
}

static bool ask (rig *self, uint64_t peer, size_t first, uint32_t n)
{
    return ask_with (self, peer, first, n, (pxi_page_sum){0, 0});
}

static uint32_t n_referred (const rig *self)
{
    uint32_t n = 0;
    for (size_t i = 0; i < self->decision.n_sets; i++)
        n += self->decision.sets[i]->n_pages;
    return n;
}

Test (spread, followers_wait_for_the_whole_trail_of_the_first_worker)
{
    rig *self = new_rig (WORKERS, true);
    cr_assert (ask (self, 1, 0, 16));
    for (size_t i = 1; i < 10; i++, self->now_ns += QUIET_NS - 1) {
        cr_assert (!ask (self, 2, 0, 16) && self->decision.held_until_ns > self->now_ns);
        cr_assert (ask (self, 1, 100 * i, 16));
    }
    self->now_ns++;
    const pxi_snapshot_question *first = NULL;
    for (uint64_t peer = 2; peer <= WORKERS; peer++) {
        cr_assert (!ask (self, peer, 0, 16));
        cr_assert_eq (n_referred (self), 160);
        cr_assert (!first || first == self->decision.sets[0], "all hosts ask the same question");
        first = self->decision.sets[0];
        cr_assert (ask (self, 1, 2000 + 20 * peer, 16));
    }
}

Test (spread, a_slow_first_worker_holds_the_others_for_a_bounded_time)
{
    rig *self = new_rig (WORKERS, true);
    const uint64_t began_ns = self->now_ns;
    for (size_t i = 0; i < 100 && !n_referred (self); i++) {
        cr_assert (ask (self, 1, 10 * i, 1));
        ask (self, 2, 0, 1);
        self->now_ns += QUIET_NS - 1;
        self->arrived_ns = began_ns;
        decide (self, 2);
    }
    cr_assert_gt (n_referred (self), 10);
    cr_assert_leq (self->now_ns - began_ns, 17 * QUIET_NS);
}

Test (spread, two_workers_get_everything_from_the_submitter)
{
    rig *self = new_rig (2, true);
    cr_assert (ask (self, 1, 0, 16) && ask (self, 2, 0, 16));
    cr_assert (ask (self, 1, 256, 256) && ask (self, 2, 256, 256));
}

Test (spread, pages_of_libraries_have_trails_of_their_own)
{
    rig *self = new_rig (WORKERS, true);
    cr_assert (ask (self, 1, 0, 4) &&
               ask_with (self, 1, 100, 16, (pxi_page_sum){PXI_IN_LIBRARY, 0}));
    self->now_ns += QUIET_NS;
    cr_assert (!ask (self, 2, 0, 4) && n_referred (self) == 4);
}

Test (spread, a_worker_that_meets_a_trail_by_chance_does_not_follow_it)
{
    rig *self = new_rig (WORKERS, false);
    for (size_t i = 0; i < 100; i++)
        cr_assert (ask (self, 1, 10 * i, 1));
    self->now_ns += QUIET_NS;
    cr_assert (ask (self, 2, 10, 1) && ask (self, 2, 15, 1) && ask (self, 2, 20, 1));
    cr_assert (!ask (self, 2, 30, 1) && n_referred (self) == 100);
}

Test (spread, changed_pages_that_all_read_leave_twice)
{
    const pxi_page_sum cached = {PXI_HAS_CHANGED, 1}, outdated = {PXI_HAS_CHANGED, 0};
    rig *self = new_rig (WORKERS, false);
    cr_assert (ask_with (self, 1, 0, 100, cached) && !(self->pages->address & PXI_COMPARE_ONLY));
    for (uint64_t peer = 2; peer <= WORKERS; peer++) {
        cr_assert (ask_with (self, peer, 0, 100, cached) &&
                   self->pages->address & PXI_COMPARE_ONLY);
        cr_assert (!ask_with (self, peer, 0, 100, outdated) && n_referred (self) == 100);
    }
}

Test (spread, the_ranges_of_a_stencil_are_not_relayed)
{
    const pxi_page_sum outdated = {PXI_HAS_CHANGED, 0};
    rig *self = new_rig (WORKERS, false);
    for (uint64_t peer = 1; peer <= WORKERS; peer++)
        cr_assert (ask_with (self, peer, 200 * peer, 250, outdated));
    /* Each batch has two readers, and then three. */
    begin_snapshot (self, WORKERS, false);
    cr_assert (ask_with (self, 1, 0, 250, outdated) && ask_with (self, 2, 0, 250, outdated));
    cr_assert (!ask_with (self, 3, 0, 250, outdated));
    begin_snapshot (self, WORKERS, false);
    cr_assert (ask_with (self, 1, 0, 250, outdated) && !ask_with (self, 2, 0, 250, outdated));
}

typedef struct worker {
    bool has[PAGES];
    size_t first, n; /* its open question; 0 pages = none */
    uint64_t arrived_ns, n_tries;
} worker;

static void try_question (rig *self, worker *asker, uint64_t peer)
{
    self->question = (pxi_snapshot_question){7, PXI_ASK_PAGES, .trip_us = TRIP_US};
    self->arrived_ns = asker->arrived_ns;
    for (size_t i = asker->first; i < asker->first + asker->n; i++) {
        if (!asker->has[i])
            self->pages[self->question.n_pages++] = (pxi_page_sum){TABLE + i * PXI_PAGE, 0};
    }
    if (!self->question.n_pages || decide (self, peer)) {
        memset (asker->has + asker->first, true, asker->n);
        asker->n = 0;
        return;
    }
    cr_assert_lt (++asker->n_tries, 1000, "a question is answered in the end");
    cr_assert_leq (self->decision.held_until_ns, asker->arrived_ns + 16 * QUIET_NS);
    for (size_t i = 0; i < self->decision.n_sets; i++) {
        const pxi_snapshot_question *set = self->decision.sets[i];
        const pxi_page_sum *pages = (const pxi_page_sum *)(set + 1);
        cr_assert (set->kind == PXI_ASK_SHARED && set->n_pages <= PXI_ANSWER_PAGES);
        for (size_t at = 0; at < set->n_pages; at++)
            asker->has[(pages[at].address - TABLE) / PXI_PAGE] = true;
    }
}

Test (spread, any_order_of_questions_is_answered)
{
    static worker workers[WORKERS];
    for (uint64_t seed = 1; seed <= 50; seed++) {
        pxi_prng prng;
        pxi_prng_init (&prng, seed);
        rig *self = new_rig (WORKERS, seed % 2);
        const size_t n_read = 300 + pxi_prng_below (&prng, PAGES - 300);
        memset (workers, 0, sizeof workers);
        for (int i = 0; i < 3000; i++) {
            const uint64_t peer = 1 + pxi_prng_below (&prng, WORKERS);
            worker *asker = &workers[peer - 1];
            self->now_ns += pxi_prng_below (&prng, PXI_MS);
            if (!asker->n) {
                asker->n = 1 + pxi_prng_below (&prng, pxi_prng_below (&prng, 8) ? 16 : 256);
                asker->first = pxi_prng_below (&prng, n_read - asker->n);
                asker->arrived_ns = self->now_ns;
                asker->n_tries = 0;
            }
            try_question (self, asker, peer);
        }
    }
}

Test (spread, an_answer_omits_its_pages_if_whole_pieces_have_changed)
{
    uint8_t states[1000];
    rig *self = new_rig (WORKERS, false);
    ask_with (self, 1, 0, sizeof states, (pxi_page_sum){PXI_HAS_CHANGED, 1});
    const pxi_page_request request = {1, 0, &self->question, self->pages};
    memset (states, PXI_PAGE_SAME, sizeof states);
    memset (states, PXI_PAGE_SENT, 256);
    memset (states + 256, PXI_PAGE_CHANGED, 100);
    cr_assert (!pxi_spread_omits_pages (self->spread, &request, states) &&
               *states == PXI_PAGE_SENT);
    memset (states + 256, PXI_PAGE_CHANGED, 600);
    cr_assert (pxi_spread_omits_pages (self->spread, &request, states));
    cr_assert (*states == PXI_PAGE_CHANGED && states[999] == PXI_PAGE_SAME);
}
