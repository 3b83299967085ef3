/* A slot that reports its result and then waits for the next subtask is idle for a round trip and a transfer. If that
 * is a noticeable part of the run time, the master sends the next subtask early, so that it arrives when the slot comes
 * free (core/forecast.c knows when). The subtask travels in a probe, and the worker may refuse it like any other.
 *
 * A subtask leaves only when it is due, short ones a few at a time. But each message costs CPU time at both ends. So
 * while a loop has many small, short subtasks left, a worker gets a stock of them in batches, and returns their results
 * in batches. As in guided self-scheduling, the stock shrinks with the rest of the loop. If some subtasks turn out to
 * be long, the worker hands back those that wait behind them (core/worker.c).
 *
 * A worker whose slots another job wants answers busy, and is not fed until it has slots to spare again
 * (pxi_peer.feed.refused). */
#include "core/estimate.h"
#include "core/feed.h"
#include "core/forecast.h"
#include "core/members/view.h"
#include "core/place.h"
#include "core/straggler.h"

enum {
    WORTH_PART = 16,   /* of the run time: a shorter pause of a slot is not worth the risk */
    VARIED_PART = 2,   /* the same if run times vary */
    BATCH_PART = 8,    /* of a long round trip: subtasks that are due within it leave together */
    MARGIN_PART = 8,   /* of a transfer, by which it may take longer than expected */
    STOCK_PART = 8,    /* of an even share of the waiting subtasks, which a batch may have */
    STOCKED_TRIPS = 4, /* for which a worker whose stock has run out still gets batches */
    STOCK_MAX = PXI_EARLY_MAX - 2 * PXI_CARRIED_MAX,
};
#define EAGER_NS (5 * PXI_MS) /* with longer pauses, feeding does not wait for five run times */
#define NOISE_NS (PXI_MS / 4) /* by which timers and messages are late on a real host */

/* The times of one subtask at a peer. */
typedef struct passage {
    pxi_estimate_usual usual;
    uint64_t in_ns, run_ns, out_ns;
    uint32_t n_stock; /* subtasks of a batch; 0 = they leave when they are due */
} passage;

static uint32_t stock_of (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                          const passage *course)
{
    uint64_t run_ns = pxi_max (course->run_ns, pxi_straggler_alike_ns (job));
    if (run_ns > PXI_STOCK_NS ||
        pxi_max (course->usual.in_bytes, course->usual.out_bytes) > PXI_INLINE_SIZE_MAX ||
        !pxi_straggler_alike_ns (job))
        return 0;
    uint64_t n = pxi_min (peer->record.slots * PXI_STOCK_NS / run_ns,
                          job->place.surplus / (STOCK_PART * (core->n_responsive + 1)));
    return n > 1 ? (uint32_t)pxi_min (n, STOCK_MAX) : 0;
}

/* Return whether the peer is fed, and fill in `course` if so. If run times vary widely, a subtask may wait behind a
 * long one. That costs nothing only while enough others wait here. */
static bool is_fed (const pxi_core *core, pxi_job *job, const pxi_peer *peer, passage *course)
{
    const pxi_attempt_state *last =
        PXI_LIST_AT (peer->away.previous, &peer->away, pxi_attempt_state, at_peer);
    const bool is_full = peer->n_away >= peer->record.slots;
    if (!core->config.inlining || !last || last->subtask->job != job || job->nests ||
        !peer->record.slots || (!is_full && core->now_ns >= peer->feed.stocked_ns) ||
        peer->feed.refused || last->subtask->spec.n_items || last->subtask->spec.once ||
        last->subtask->recipe)
        return false;
    const pxi_cost_link *link = peer->link;
    course->usual = pxi_estimate_usual_of (core, job);
    course->run_ns = pxi_cost_there_ns (link, course->usual.run_ns);
    course->in_ns = pxi_cost_move_ns (course->usual.in_bytes,
                                      pxi_cost_hope (&link->out, &link->in, core->now_ns));
    course->out_ns = pxi_cost_move_ns (course->usual.out_bytes,
                                       pxi_cost_hope (&link->in, &link->out, core->now_ns));
    if ((course->n_stock = stock_of (core, job, peer, course)))
        return true;
    uint64_t pause_ns = link->trip_ns + course->in_ns + course->out_ns;
    if (!is_full || !course->run_ns || WORTH_PART * pause_ns < course->run_ns)
        return false;
    if (pxi_straggler_is_new (job))
        return pause_ns >= EAGER_NS && pxi_straggler_agree (job);
    return pxi_straggler_close (job, last->subtask->spec.task).n ||
           (VARIED_PART * pause_ns >= course->run_ns && pxi_straggler_alike_ns (job) &&
            job->place.surplus > job->away.n_attempts);
}

pxi_job *pxi_feed_job (const pxi_core *core, const pxi_peer *peer)
{
    const pxi_attempt_state *first = PXI_LIST_FIRST (pxi_attempt_state, at_peer, &peer->away);
    pxi_job *job = first ? first->subtask->job : NULL;
    return job && is_fed (core, job, peer, &(passage){0}) ? job : NULL;
}

/* Return the time at which the next subtask should leave: it then waits neither for the link, nor for a slot, nor for
 * the results before its own. */
static uint64_t due_ns (const pxi_peer *peer, const passage *course, const pxi_cost_queue *queue)
{
    uint64_t margin_ns = NOISE_NS + course->in_ns / MARGIN_PART;
    uint64_t starts_ns =
        pxi_max (queue->slot_ns, pxi_above (queue->results_ns,
                                            peer->link->trip_ns + course->run_ns + course->out_ns));
    return pxi_above (pxi_max (queue->link_ns, pxi_above (starts_ns, course->in_ns)), margin_ns);
}

/* Return how many subtasks leave together: short ones share a message. */
static uint32_t n_together (const pxi_peer *peer, const passage *course)
{
    uint64_t trip_ns = peer->link->trip_ns;
    uint64_t span_ns =
        pxi_max (pxi_min (PXI_BATCH_TRIPS * peer->rtt_ns, PXI_EARLY_NS), trip_ns / BATCH_PART);
    uint64_t each_ns =
        pxi_max (course->run_ns / peer->record.slots, pxi_max (course->in_ns, course->out_ns));
    uint64_t n = span_ns / pxi_max (each_ns, 1);
    return 1 + pxi_min (n, PXI_CARRIED_MAX - 1);
}

static void feed_again (pxi_core *core, void *peer)
{
    pxi_feed (core, peer);
}

void pxi_feed (pxi_core *core, pxi_peer *peer)
{
    const pxi_attempt_state *first = PXI_LIST_FIRST (pxi_attempt_state, at_peer, &peer->away);
    pxi_timer_clear (core, &peer->feed.timer);
    if (!first)
        return;
    pxi_job *job = first->subtask->job;
    passage course;
    if (!job->place.surplus || peer->feed.taking || !is_fed (core, job, peer, &course))
        return;
    if (first->carried && !first->confirmed && !pxi_place_was_free (core, peer))
        return; /* the peer may be busy */
    if (course.n_stock && peer->n_away >= peer->record.slots)
        peer->feed.stocked_ns = core->now_ns + STOCKED_TRIPS * (PXI_STOCK_NS + peer->rtt_ns);
    if (course.n_stock && peer->n_away <= peer->record.slots + course.n_stock) {
        pxi_place_send_early (core, job, peer, course.n_stock);
        return;
    }
    if (course.n_stock && peer->link->trip_ns < course.run_ns * course.n_stock / peer->record.slots)
        return; /* results will come before the stock is used up */
    const pxi_cost_queue queue =
        pxi_forecast (core, peer, course.usual.run_ns, course.usual.out_bytes);
    uint64_t at_ns = due_ns (peer, &course, &queue);
    if (at_ns > core->now_ns)
        pxi_timer_set (core, &peer->feed.timer, feed_again, peer, at_ns);
    else
        pxi_place_send_early (core, job, peer,
                              pxi_max (n_together (peer, &course), course.n_stock));
}

void pxi_feed_all (pxi_core *core, const pxi_job *job)
{
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, &job->away.subtasks) {
        const pxi_attempt_state *attempt =
            PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
        if (attempt && attempt->peer && attempt->peer->away.next == &attempt->at_peer)
            pxi_feed (core, attempt->peer);
    }
}
