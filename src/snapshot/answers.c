/* Sending pages takes CPU time from local items, and may never pay. So questions for pages wait while the budget for
 * them is spent. All other questions pass them. A question for pages may also be held or referred (spread.h). */
#include "snapshot/answers.h"

#include <stdlib.h>
#include <string.h>

#include "agent/transfer/transfer.h"
#include "base/list.h"
#include "base/thread.h"
#include "core/limits.h"
#include "snapshot/payoff.h"

#define REFILL_NS (10 * PXI_MS)
#define PASSED_NS_MAX PXI_SECOND   /* for which other hosts may go first */
#define AGENT_NS_MAX (10 * PXI_MS) /* for one question; the rest has had other causes */

enum { PASSED_PAGES_MAX = 2 * PXI_QUESTION_PAGES }; /* that other hosts may get first */

/* A question that has no answer yet. */
typedef struct pending {
    pxi_list in_queue;
    px_question *question;
    uint64_t peer, arrived_ns, held_until_ns;
    uint64_t n_earlier_pages; /* n_pages of the answerer at the arrival */
} pending;

struct pxi_answerer {
    pxi_capture *capture;
    uint32_t n_processors;
    pxi_idle_fn *is_idle;
    void *context;
    pthread_t thread;
    bool was_popular;    /* in the last snapshot with a batch (spread.h) */
    uint64_t sent_bytes; /* in all answers */
    pxi_list held;       /* the thread's own, as are its neighbours */
    struct {
        pxi_snapshot_question question;
        pxi_page_sum pages[PXI_QUESTION_PAGES];
    } asked;
    pthread_mutex_t lock; /* of the fields below */
    pthread_cond_t changed;
    pxi_list for_pages, others;
    double budget_ns;
    pxi_service service;
    uint64_t n_turns;   /* yield.h */
    uint64_t n_pages;   /* in the questions that have been taken from for_pages */
    uint64_t last_peer; /* that has asked for pages */
    uint64_t refilled_ns, refilled_cpu_ns;
    uint64_t children_ns; /* CPU time of the snapshots' children, which the process's clock omits */
    pthread_t agent_thread; /* that has passed the last question on, */
    uint64_t agent_cpu_ns;  /* and its CPU time then; 0 = there was none */
    bool is_ended;
};

static bool is_valid (const px_question *question)
{
    const pxi_snapshot_question *asked = question->bytes;
    return question->size >= sizeof *asked && asked->kind < PXI_ASK_FILES &&
           asked->n_pages <= PXI_QUESTION_PAGES && question->size == pxi_question_size (asked);
}

static bool is_for_pages (const pxi_snapshot_question *asked)
{
    return asked->kind == PXI_ASK_PAGES || asked->kind == PXI_ASK_SHARED;
}

static pxi_bytes *make_referral (const pxi_spread_decision *decision)
{
    size_t size = sizeof (pxi_referral);
    for (size_t i = 0; i < decision->n_sets; i++)
        size += pxi_question_size (decision->sets[i]);
    pxi_bytes *bytes = pxi_bytes_new (size);
    char *end = bytes ? mempcpy (pxi_bytes_data (bytes), &(pxi_referral){PXI_REFERRAL_MARK},
                                 sizeof (pxi_referral))
                      : NULL;
    for (size_t i = 0; end && i < decision->n_sets; i++)
        end = mempcpy (end, decision->sets[i], pxi_question_size (decision->sets[i]));
    return bytes;
}

/* NULL = there is no answer, or the question is held. */
static pxi_bytes *answer_pages (pxi_answerer *self, pxi_snapshot *snapshot, pending *one,
                                uint64_t *cpu_ns)
{
    const pxi_page_request request = {one->peer, one->arrived_ns, &self->asked.question,
                                      self->asked.pages};
    memcpy (&self->asked, one->question->bytes, one->question->size);
    if (snapshot->spread && request.question->kind == PXI_ASK_PAGES) {
        const pxi_spread_decision decision =
            pxi_spread_decide (snapshot->spread, &request, pxi_clock_ns ());
        if ((one->held_until_ns = decision.held_until_ns))
            return NULL;
        if (decision.n_sets)
            return make_referral (&decision);
    }
    pxi_bytes *bytes = pxi_snapshot_ask (snapshot, request.question, cpu_ns);
    if (bytes && snapshot->spread &&
        pxi_spread_omits_pages (snapshot->spread, &request, pxi_bytes_data (bytes))) {
        pxi_bytes *states = pxi_bytes_copy (pxi_bytes_data (bytes), request.question->n_pages);
        pxi_bytes_release (bytes);
        return states;
    }
    if (bytes && snapshot->spread)
        pxi_spread_note (snapshot->spread, &request, pxi_bytes_data (bytes), pxi_bytes_size (bytes),
                         pxi_clock_ns ());
    return bytes;
}

static pxi_bytes *answer_layout (pxi_answerer *self, pxi_snapshot *snapshot, const pending *one,
                                 uint64_t *cpu_ns)
{
    const pxi_snapshot_question *asked = one->question->bytes;
    pxi_bytes *bytes = pxi_snapshot_ask (snapshot, asked, cpu_ns);
    if (!snapshot->spread)
        snapshot->spread =
            pxi_spread_new (snapshot->number, snapshot->n_workers, &self->was_popular);
    if (bytes && snapshot->spread)
        ((pxi_layout *)pxi_bytes_data (bytes))->n_workers =
            pxi_spread_join (snapshot->spread, one->peer, !asked->signature);
    return bytes;
}

/* Answer a question or hold it. Return the CPU time of the snapshot's child. */
static uint64_t answer (pxi_answerer *self, pending *one)
{
    const pxi_snapshot_question *asked = one->question->bytes;
    pxi_snapshot *snapshot = pxi_snapshot_acquire (self->capture, asked->snapshot);
    pxi_bytes *bytes = NULL;
    uint64_t cpu_ns = 0;
    one->held_until_ns = 0;
    if (snapshot && asked->kind == PXI_ASK_SHARE)
        bytes = pxi_bytes_copy (&(pxi_share){snapshot->share, self->is_idle (self->context)},
                                sizeof (pxi_share));
    else if (snapshot && asked->kind == PXI_ASK_LAYOUT)
        bytes = answer_layout (self, snapshot, one, &cpu_ns);
    else if (snapshot && is_for_pages (asked))
        bytes = answer_pages (self, snapshot, one, &cpu_ns);
    self->sent_bytes += bytes ? pxi_bytes_size (bytes) : 0;
    if (bytes && asked->kind == PXI_ASK_LAYOUT)
        snapshot->n_readers++;
    if (bytes && asked->has_started)
        snapshot->sent_bytes += pxi_bytes_size (bytes);
    if (snapshot)
        pxi_snapshot_release (snapshot);
    if (one->held_until_ns) {
        pxi_list_add_last (&self->held, &one->in_queue);
        return cpu_ns;
    }
    pxi_questions_answer_bytes (one->question, PX_OK, bytes ? bytes : pxi_bytes_new (0));
    free (one);
    return cpu_ns;
}

static bool has_budget (pxi_answerer *self)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (self->n_processors && now_ns - self->refilled_ns >= REFILL_NS) {
        const uint64_t cpu_ns = pxi_clock_process_ns () + self->children_ns;
        self->budget_ns = pxi_payoff_refill (self->budget_ns, self->n_processors,
                                             (double)(now_ns - self->refilled_ns),
                                             (double)(cpu_ns - self->refilled_cpu_ns));
        self->refilled_ns = now_ns;
        self->refilled_cpu_ns = cpu_ns;
    }
    return !self->n_processors || self->budget_ns > 0 || self->is_ended;
}

/* Return the held question that is due first; NULL = there is none. */
static pending *first_held (const pxi_answerer *self)
{
    pending *first = NULL;
    PXI_LIST_EACH_OF (pending, one, in_queue, &self->held)
        first = first && first->held_until_ns <= one->held_until_ns ? first : one;
    return first;
}

/* With the lock. Several hosts may wait for a shared question. The others are served host by host, so that the first
 * can compute meanwhile, and always in the same order, so that their ranges can adapt to it. A host that keeps asking
 * for much would starve the last one, and large ranges are expensive to move. */
static pending *first_for_pages (const pxi_answerer *self)
{
    const uint64_t now_ns = pxi_clock_ns ();
    pending *first = NULL;
    PXI_LIST_EACH_OF (pending, one, in_queue, &self->for_pages) {
        if (now_ns - one->arrived_ns > PASSED_NS_MAX ||
            self->n_pages - one->n_earlier_pages > PASSED_PAGES_MAX ||
            ((const pxi_snapshot_question *)one->question->bytes)->kind == PXI_ASK_SHARED)
            return one;
        first = first && first->peer <= one->peer ? first : one;
    }
    return first;
}

/* With the lock. NULL = the answerer has ended. */
static pending *await_question (pxi_answerer *self)
{
    for (;;) {
        const bool may_send = has_budget (self);
        pending *held = first_held (self),
                *next = PXI_LIST_FIRST (pending, in_queue, &self->others);
        if (!next && held && (self->is_ended || held->held_until_ns <= pxi_clock_ns ()))
            next = held;
        if (!next && may_send)
            next = first_for_pages (self);
        if (next || self->is_ended)
            return next;
        pxi_wait (&self->lock, &self->changed,
                  pxi_min (may_send ? PX_FOREVER : pxi_clock_ns () + REFILL_NS,
                           held ? held->held_until_ns : PX_FOREVER));
    }
}

/* With the lock. */
static void count_turn (pxi_answerer *self, uint64_t peer)
{
    self->n_turns += self->last_peer != peer;
    self->last_peer = peer;
}

/* With the lock. */
static void spend (pxi_answerer *self, uint64_t cpu_ns)
{
    self->budget_ns -= (double)cpu_ns;
    self->service.cpu_ns += cpu_ns;
}

static void *answer_all (void *argument)
{
    pxi_answerer *self = argument;
    uint64_t used_ns = 0;
    pthread_mutex_lock (&self->lock);
    for (pending *next; (next = await_question (self));) {
        pxi_list_remove (&next->in_queue);
        const pxi_snapshot_question *asked = next->question->bytes;
        if (is_for_pages (asked)) {
            count_turn (self, next->peer);
            self->n_pages += asked->n_pages;
        }
        pthread_mutex_unlock (&self->lock);
        const uint64_t child_ns = answer (self, next);
        const uint64_t own_ns = pxi_clock_thread_ns () - used_ns;
        used_ns += own_ns;
        pthread_mutex_lock (&self->lock);
        spend (self, child_ns + own_ns);
        self->service.sent_bytes = self->sent_bytes;
        self->children_ns += child_ns;
    }
    pthread_mutex_unlock (&self->lock);
    return NULL;
}

static void note_reader (const pxi_answerer *self, const pxi_snapshot_question *report,
                         uint64_t peer)
{
    pxi_snapshot *snapshot = pxi_snapshot_acquire (self->capture, report->snapshot);
    if (!snapshot)
        return;
    struct pxi_reader *at = snapshot->readers;
    while (at < snapshot->readers + PXI_READERS_MAX - 1 && at->peer && at->peer != peer)
        at++;
    at->peer = peer;
    if (report->kind == PXI_ASK_MORE)
        at->wants_more = true;
    else
        at->is_stalled = report->kind == PXI_ASK_STALLED;
    pxi_snapshot_release (snapshot);
}

/* With the lock. The agent's thread has encrypted and sent the earlier answers. */
static void charge_agent (pxi_answerer *self)
{
    const uint64_t cpu_ns = pxi_clock_thread_ns ();
    if (self->agent_cpu_ns && pthread_equal (self->agent_thread, pthread_self ()))
        spend (self, pxi_min (cpu_ns - self->agent_cpu_ns, AGENT_NS_MAX));
    self->agent_thread = pthread_self ();
    self->agent_cpu_ns = cpu_ns;
}

bool pxi_answerer_take (px_question *question, uint64_t peer, int *is_fetching)
{
    pxi_answerer *self = question->context;
    const pxi_snapshot_question *asked = question->bytes;
    if (!is_valid (question))
        return false;
    if (asked->kind == PXI_ASK_STALLED || asked->kind == PXI_ASK_RUNNING)
        *is_fetching = asked->kind == PXI_ASK_STALLED;
    if (asked->kind >= PXI_ASK_STALLED)
        note_reader (self, asked, peer);
    pending *one = malloc (sizeof *one);
    pthread_mutex_lock (&self->lock);
    charge_agent (self);
    self->service.has_started |= asked->has_started != 0;
    if (is_for_pages (asked))
        count_turn (self, peer);
    const bool is_queued = one && !self->is_ended;
    if (is_queued) {
        *one = (pending){.question = question,
                         .peer = peer,
                         .arrived_ns = pxi_clock_ns (),
                         .n_earlier_pages = self->n_pages};
        pxi_list_add_last (is_for_pages (asked) ? &self->for_pages : &self->others, &one->in_queue);
    }
    pthread_mutex_unlock (&self->lock);
    pthread_cond_signal (&self->changed);
    if (!is_queued)
        free (one);
    return is_queued;
}

void pxi_answerer_open (pxi_answerer *answerer, double advance_ns, bool is_only_branch)
{
    pthread_mutex_lock (&answerer->lock);
    answerer->budget_ns = pxi_payoff_opening_ns (answerer->budget_ns, advance_ns, is_only_branch);
    answerer->agent_cpu_ns = 0;
    pthread_mutex_unlock (&answerer->lock);
}

void pxi_answerer_grant (pxi_answerer *answerer, double cpu_ns)
{
    pthread_mutex_lock (&answerer->lock);
    answerer->budget_ns += cpu_ns;
    pthread_mutex_unlock (&answerer->lock);
}

pxi_service pxi_answerer_service (pxi_answerer *answerer)
{
    pthread_mutex_lock (&answerer->lock);
    const pxi_service service = answerer->service;
    pthread_mutex_unlock (&answerer->lock);
    return service;
}

void pxi_answerer_read (pxi_answerer *answerer, pxi_yield_facts *facts)
{
    const uint64_t own_ns = pxi_clock_process_ns ();
    pthread_mutex_lock (&answerer->lock);
    facts->cpu_ns = own_ns + answerer->children_ns;
    facts->n_turns = answerer->n_turns;
    PXI_LIST_EACH_OF (pending, one, in_queue, &answerer->for_pages)
        facts->has_queue |= one->peer != answerer->last_peer;
    pthread_mutex_unlock (&answerer->lock);
}

pxi_answerer *pxi_answerer_new (pxi_capture *capture, uint32_t n_processors, pxi_idle_fn *is_idle,
                                void *context)
{
    pxi_answerer *self = malloc (sizeof *self);
    if (!self)
        return NULL;
    *self = (pxi_answerer){.capture = capture,
                           .n_processors = n_processors,
                           .is_idle = is_idle,
                           .context = context,
                           .was_popular = true,
                           .budget_ns = PXI_PAYOFF_FIRST_BUDGET_NS,
                           .refilled_ns = pxi_clock_ns (),
                           .refilled_cpu_ns = pxi_clock_process_ns ()};
    PXI_LISTS_INIT (&self->held, &self->for_pages, &self->others);
    pxi_wait_init (&self->lock, &self->changed);
    const int error = pxi_background_start (&self->thread, answer_all, self);
    if (error) {
        pxi_answerer_free (&self);
        errno = error;
    }
    return self;
}

void pxi_answerer_end (pxi_answerer *answerer)
{
    pthread_mutex_lock (&answerer->lock);
    answerer->is_ended = true;
    pthread_mutex_unlock (&answerer->lock);
    pthread_cond_signal (&answerer->changed);
    pthread_join (answerer->thread, NULL);
}

void pxi_answerer_free (pxi_answerer **answerer)
{
    if (!*answerer)
        return;
    pthread_mutex_destroy (&(*answerer)->lock);
    pthread_cond_destroy (&(*answerer)->changed);
    free (*answerer);
    *answerer = NULL;
}
