/* Sending pages takes CPU time from local items, and may never pay. So questions for pages wait while the budget for
 * them is spent. All other questions pass them. */
#include "snapshot/answers.h"

#include <stdlib.h>

#include "agent/transfer/transfer.h"
#include "base/thread.h"
#include "core/limits.h"
#include "snapshot/payoff.h"

#define REFILL_NS (10 * PXI_MS)
#define AGENT_NS_MAX (10 * PXI_MS) /* for one question; the rest has had other causes */

struct pxi_answerer {
    pxi_capture *capture;
    uint32_t n_processors;
    pxi_idle_fn *is_idle;
    void *context;
    pthread_t thread;
    pthread_mutex_t lock; /* of the fields below */
    pthread_cond_t changed;
    pxi_pieces for_pages, others; /* the addresses of questions */
    double budget_ns;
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
           asked->n_pages <= PXI_QUESTION_PAGES &&
           question->size == sizeof *asked + asked->n_pages * sizeof (pxi_page_sum);
}

/* Return the CPU time of the snapshot's child. */
static uint64_t answer (const pxi_answerer *self, px_question *question)
{
    const pxi_snapshot_question *asked = question->bytes;
    pxi_snapshot *snapshot = pxi_snapshot_acquire (self->capture, asked->snapshot);
    pxi_bytes *bytes = NULL;
    uint64_t cpu_ns = 0;
    if (snapshot && asked->kind == PXI_ASK_SHARE)
        bytes = pxi_bytes_copy (&(pxi_share){snapshot->share, self->is_idle (self->context)},
                                sizeof (pxi_share));
    else if (snapshot && (asked->kind == PXI_ASK_LAYOUT || asked->kind == PXI_ASK_PAGES))
        bytes = pxi_snapshot_ask (snapshot, asked, &cpu_ns);
    if (snapshot)
        pxi_snapshot_release (snapshot);
    pxi_questions_answer_bytes (question, PX_OK, bytes ? bytes : pxi_bytes_new (0));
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

/* With the lock. NULL = the answerer has ended. */
static pxi_bytes *await_question (pxi_answerer *self)
{
    for (;;) {
        const bool may_send = has_budget (self);
        pxi_bytes *next = pxi_pieces_take (&self->others);
        if (next || (may_send && (next = pxi_pieces_take (&self->for_pages))) || self->is_ended)
            return next;
        pxi_wait (&self->lock, &self->changed, may_send ? PX_FOREVER : pxi_clock_ns () + REFILL_NS);
    }
}

static void *answer_all (void *argument)
{
    pxi_answerer *self = argument;
    uint64_t used_ns = 0;
    pthread_mutex_lock (&self->lock);
    for (pxi_bytes *next; (next = await_question (self));) {
        pthread_mutex_unlock (&self->lock);
        const uint64_t child_ns = answer (self, *(px_question **)pxi_bytes_data (next));
        const uint64_t own_ns = pxi_clock_thread_ns () - used_ns;
        used_ns += own_ns;
        pxi_bytes_release (next);
        pthread_mutex_lock (&self->lock);
        self->budget_ns -= (double)(child_ns + own_ns);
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
        self->budget_ns -= (double)pxi_min (cpu_ns - self->agent_cpu_ns, AGENT_NS_MAX);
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
    pxi_pieces *queue = asked->kind == PXI_ASK_PAGES ? &self->for_pages : &self->others;
    pxi_bytes *address = pxi_bytes_copy (&question, sizeof (px_question *));
    pthread_mutex_lock (&self->lock);
    charge_agent (self);
    const bool is_queued = address && !self->is_ended && pxi_pieces_add (queue, address);
    pthread_mutex_unlock (&self->lock);
    pthread_cond_signal (&self->changed);
    if (!is_queued)
        pxi_bytes_release (address);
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
                           .budget_ns = PXI_PAYOFF_FIRST_BUDGET_NS,
                           .refilled_ns = pxi_clock_ns (),
                           .refilled_cpu_ns = pxi_clock_process_ns ()};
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
