/* Drives the arbiter of a round from the agent's loop, the job's tasks and the loop's threads. The lock is held only
 * for calls of the arbiter, so the agent's loop never waits for an item, or for a result that is being applied. */
#include "snapshot/round.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/print.h"
#include "exec/state.h"
#include "snapshot/explain.h"
#include "snapshot/result.h"
#include "snapshot/worker/worker.h"

/* ---- the lock --------------------------------------------------------------------------------- */

static void observe (pxi_round *round, uint64_t yield_until_ns)
{
    const pxi_call *call = round->call;
    pxi_arbiter_observe (&round->arbiter,
                         (pxi_arbiter_facts){pxi_clock_ns (), call->loop->limit, call->brief_ns,
                                             call->n_running, yield_until_ns});
}

static void lock (pxi_round *round)
{
    pthread_mutex_lock (&round->lock);
    observe (round, 0);
}

/* Update what other threads read without the lock. */
static void publish (pxi_round *round)
{
    const size_t width =
        pxi_max (pxi_min (pxi_arbiter_n_unfinished (&round->arbiter), round->width_max), 1);
    round->proxy.n_waiting = (uint32_t)pxi_arbiter_n_offered (&round->arbiter);
    if (round->call->width != width) {
        round->call->width = width;
        round->snapshot->share = round->share / (double)width;
    }
}

static void unlock (pxi_round *round)
{
    const bool has_news = round->arbiter.has_news;
    round->arbiter.has_news = false;
    if (round->arbiter.has_offer)
        round->proxy.has_offer = true;
    round->arbiter.has_offer = false;
    publish (round);
    pthread_mutex_unlock (&round->lock);
    if (has_news)
        pxi_team_wake (round->call->loops->team);
}

/* With the lock. Keep the reason if the last event has changed how the round ends. */
static void note_end (pxi_round *round, const char *peer, const pxi_stop *why, pxi_bytes *result)
{
    if (round->end == round->arbiter.end)
        return;
    round->end = round->arbiter.end;
    round->stop = *why;
    pxi_bytes_release (round->stopped);
    round->stopped = result ? pxi_bytes_acquire (result) : NULL;
    pxi_format (round->peer, sizeof round->peer, "%s", peer);
}

void pxi_round_stop (pxi_round *round, pxi_round_end end, const char *peer, pxi_stop why)
{
    lock (round);
    pxi_arbiter_stop (&round->arbiter, end);
    note_end (round, peer, &why, NULL);
    unlock (round);
}

/* ---- the proxy: in the agent's loop ----------------------------------------------------------- */

static bool pick (pxi_proxy *proxy, uint64_t peer, size_t *index, void *input)
{
    pxi_round *round = PXI_LIST_ENTRY (proxy, pxi_round, proxy);
    lock (round);
    const bool has_chunk = pxi_arbiter_pick (&round->arbiter, peer, index);
    unlock (round);
    if (has_chunk) {
        pxi_loop_chunk chunk = pxi_loop_chunk_input (round->unit, &round->chunks, *index);
        chunk.share = round->snapshot->share;
        memcpy (input, &chunk, sizeof chunk);
    }
    return has_chunk;
}

static void give_back (pxi_proxy *proxy, size_t index)
{
    pxi_round *round = PXI_LIST_ENTRY (proxy, pxi_round, proxy);
    lock (round);
    pxi_arbiter_give_back (&round->arbiter, index);
    unlock (round);
}

/* A stop ends the branch at once, although all local threads may be busy. */
static void arrive (pxi_proxy *proxy, size_t index, const px_outcome *outcome, pxi_bytes *value)
{
    pxi_round *round = PXI_LIST_ENTRY (proxy, pxi_round, proxy);
    pxi_failure_result failure;
    if (outcome->code == PX_OK && !outcome->bytes_size) /* of a local attempt */
        return;
    const pxi_chunk_result *result = pxi_result_of_outcome (outcome, index, &failure);
    lock (round);
    if (result->outcome > PXI_CHUNK_ENDS_LOOP) {
        const pxi_stop why = pxi_result_stop (result);
        pxi_arbiter_stop (&round->arbiter, PXI_ROUND_STOPPED);
        note_end (round, result->peer, &why, result == &failure.head ? NULL : value);
    } else if (pxi_arbiter_arrive (&round->arbiter, index, result)) {
        round->results[index] = pxi_bytes_acquire (value);
        round->new_bytes += result->new_bytes;
        round->call->outermost->judge.remote_ns += result->run_ns;
        round->call->loops->is_warm = true;
        pxi_answerer_grant (round->answerer, pxi_payoff_earned_ns ((double)result->run_ns));
    }
    unlock (round);
}

bool pxi_round_cut (pxi_round *round)
{
    static const pxi_proxy_ops ops = {pick, give_back, arrive};
    static_assert (sizeof (pxi_loop_chunk) <= ITEM_INPUT_INLINE, "an input fits into an item");
    static_assert (sizeof (pxi_chunk_result) > ITEM_RESULT_INLINE, "a result has bytes of its own");
    const pxi_call *call = round->call;
    pxi_loop *loop = call->loop;
    const pxi_arbiter_setup setup = {.chunks = &round->chunks,
                                     .homes = &round->homes,
                                     .limit = loop->limit,
                                     .first_ns = call->first_ns ? call->first_ns : pxi_clock_ns (),
                                     .slots = call->slots,
                                     .n_free = round->n_free,
                                     .may_run_here = round->may_run_here,
                                     .is_ordered = loop->is_ordered,
                                     .may_overlap = round->overlap != PXI_OVERLAP_NONE,
                                     .nests = call->nests,
                                     .may_wait = round->may_wait};
    const size_t n_max = pxi_loop_chunks_max (loop, &round->grain);
    round->results = calloc (n_max, sizeof (pxi_bytes *));
    if (!pxi_arbiter_init (&round->arbiter, n_max) || !round->results ||
        !pxi_loop_cut (loop, round->grain, &round->chunks)) {
        pxi_arbiter_fini (&round->arbiter);
        free ((void *)round->results);
        return false;
    }
    pxi_arbiter_begin (&round->arbiter, &setup);
    round->proxy = (pxi_proxy){&ops, call->site->point, pxi_loop_task_at (loop->depth),
                               round->chunks.n, .input_size = sizeof (pxi_loop_chunk)};
    publish (round);
    round->unit = pxi_loop_unit_input (loop, round->unit_ns);
    round->unit.snapshot = round->snapshot->number;
    round->unit.step = round->has_crashed ? 1 : round->unit.step;
    round->unit.is_validated = round->arbiter.validates;
    pthread_mutex_init (&round->lock, NULL);
    pthread_cond_init (&round->resumed, NULL);
    return true;
}

/* ---- local threads ---------------------------------------------------------------------------- */

/* With the lock. Return until when the thread should yield; 0 = it should not. */
static uint64_t yield_until_ns (pxi_round *round)
{
    if (!round->may_yield || round->is_yielding)
        return 0;
    pxi_yield_facts facts = {.now_ns = pxi_clock_ns (),
                             .slots = round->call->slots,
                             .work_ns = round->work_ns / round->call->slots,
                             .remote_ns =
                                 (double)(round->remote_ns + round->call->site->remote_ns)};
    pxi_answerer_read (round->answerer, &facts);
    for (size_t i = 0; i < PXI_READERS_MAX; i++)
        facts.n_stalled += round->snapshot->readers[i].is_stalled;
    return pxi_yield_until_ns (&round->yield, &facts);
}

/* The thread keeps its slot, so that the core repeats no chunk for it. */
static void yield (pxi_round *round, uint64_t epoch, uint64_t until_ns)
{
    pxi_team_wait (round->call->loops->team, epoch, NULL, until_ns);
    lock (round);
    round->is_yielding = false;
    unlock (round);
}

static pxi_arbiter_step next_step (pxi_round *round, pxi_arbiter_verdict last)
{
    pxi_arbiter_step step;
    pthread_mutex_lock (&round->lock);
    observe (round, yield_until_ns (round));
    while ((step = pxi_arbiter_next (&round->arbiter, last)).action == PXI_ARBITER_WAIT) {
        pthread_cond_wait (&round->resumed, &round->lock);
        observe (round, 0);
    }
    if (step.action != PXI_ARBITER_APPLY)
        pthread_cond_broadcast (&round->resumed);
    if (step.action == PXI_ARBITER_RUN)
        round->call->n_running++;
    round->is_yielding |= step.action == PXI_ARBITER_YIELD;
    unlock (round);
    return step;
}

/* `why` is the reason if the step ends the round, which only a chunk with a result can do. */
static pxi_arbiter_step report (pxi_round *round, pxi_arbiter_step step,
                                pxi_arbiter_verdict verdict, const pxi_stop *why)
{
    pxi_bytes *result = round->results[step.index];
    lock (round);
    const pxi_arbiter_step next = pxi_arbiter_report (&round->arbiter, step, verdict);
    if (result)
        note_end (round, ((const pxi_chunk_result *)pxi_bytes_data (result))->peer, why, NULL);
    if (step.action == PXI_ARBITER_RUN)
        round->call->n_running--;
    unlock (round);
    return next;
}

static void run_chunk (pxi_round *round, pxi_arbiter_step step)
{
    pxi_loop *loop = round->call->loop;
    const pxi_loop_chunk input = pxi_loop_chunk_input (round->unit, &round->chunks, step.index);
    pxi_proxy_stint stint = {.input = &input, .was_away = step.was_away};
    pxi_bytes *result = round->results[step.index];
    const pxi_stop why = result ? pxi_result_stop (pxi_bytes_data (result)) : (pxi_stop){0};
    pxi_master_note_chunk (round, &stint, false);
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_slot_run (loop, input.begin, input.end);
    round->local_ns += pxi_clock_ns () - began_ns;
    round->n_local += input.end - input.begin;
    const uint64_t n_items = pxi_loop_items (loop, input.begin, input.end);
    round->call->n_counted += n_items;
    pxi_level_count (round->call->site->level, NULL, 0, n_items);
    report (round, step, PXI_ARBITER_OK, &why);
    pxi_master_note_chunk (round, &stint, true);
}

/* A result that is applied is freed at once. The others are freed with the round, which they end. */
static pxi_arbiter_verdict use_result (pxi_round *round, pxi_arbiter_step step)
{
    pxi_arbiter_verdict verdict = PXI_ARBITER_OK;
    pxi_stop why = {0};
    const uint64_t began_ns = pxi_clock_ns ();
    for (; step.action != PXI_ARBITER_IDLE; step = report (round, step, verdict, &why)) {
        verdict = pxi_round_use_result (round, step, &why);
        if (verdict == PXI_ARBITER_OK && step.action != PXI_ARBITER_CHECK) {
            pxi_bytes_release (round->results[step.index]);
            round->results[step.index] = NULL;
        }
    }
    if (!round->arbiter.is_settling) /* pxi_call_return () counts that time */
        pxi_judge_charge (round->call, began_ns);
    return verdict;
}

void pxi_round_work (pxi_round *round)
{
    pxi_arbiter_verdict last = PXI_ARBITER_OK;
    for (pxi_team *team = round->call->loops->team;;) {
        const uint64_t epoch = pxi_team_epoch (team);
        const pxi_arbiter_step step = next_step (round, last);
        last = PXI_ARBITER_OK;
        if (step.action == PXI_ARBITER_IDLE)
            return;
        if (step.action == PXI_ARBITER_RUN)
            run_chunk (round, step);
        else if (step.action == PXI_ARBITER_PAUSE)
            pxi_call_wait (round->call, pxi_team_epoch (team), pxi_clock_ns () + PXI_MS);
        else if (step.action == PXI_ARBITER_YIELD)
            yield (round, epoch, step.until_ns);
        else
            last = use_result (round, step);
    }
}

bool pxi_round_has_work (pxi_round *round)
{
    lock (round);
    const bool has_work = pxi_arbiter_has_work (&round->arbiter);
    unlock (round);
    return has_work;
}

bool pxi_round_is_over (pxi_round *round)
{
    lock (round);
    const bool is_over = pxi_arbiter_is_over (&round->arbiter);
    unlock (round);
    return is_over;
}

uint64_t pxi_round_away_ns (pxi_round *round, size_t *index)
{
    lock (round);
    const uint64_t away_ns = pxi_arbiter_away_ns (&round->arbiter, index);
    unlock (round);
    return away_ns;
}

/* 0 = there is none. */
static uint64_t stalled_reader (const pxi_round *round)
{
    for (size_t i = 0; i < PXI_READERS_MAX; i++) {
        if (round->snapshot->readers[i].is_stalled)
            return round->snapshot->readers[i].peer;
    }
    return 0;
}

void pxi_round_update_prospect (pxi_round *round, uint64_t passed_ns)
{
    pxi_prospect *to = &round->prospect;
    size_t oldest = SIZE_MAX;
    lock (round);
    to->stalled_peer = stalled_reader (round);
    pxi_balance_watch (&to->traffic, (double)passed_ns, to->stalled_peer != 0,
                       round->snapshot->sent_bytes / pxi_max (round->snapshot->n_readers, 1));
    to->age_ns = (double)(pxi_clock_ns () - round->began_ns);
    to->away_ns = (double)pxi_arbiter_away_ns (&round->arbiter, &oldest);
    to->peer = pxi_arbiter_peer (&round->arbiter, oldest);
    to->n_chunks = round->chunks.n;
    to->n_open = pxi_arbiter_n_open (&round->arbiter);
    unlock (round);
}

/* Without the snapshot, workers fail with reasons of their own. */
static void explain_end (pxi_round *round)
{
    const char *loss = round->end < PXI_ROUND_NOBODY ? pxi_snapshot_loss (round->snapshot) : NULL;
    if (loss) {
        round->end = PXI_ROUND_FAILED;
        pxi_format (round->why, sizeof round->why, "%s", loss);
    } else if (round->end != PXI_ROUND_DONE) {
        pxi_stop_explain (&round->stop, round->stopped ? pxi_bytes_data (round->stopped) : NULL,
                          &round->call->loop->def, round->peer, round->why, sizeof round->why);
    }
}

void pxi_round_finish (pxi_round *round)
{
    pxi_loop *loop = round->call->loop;
    pxi_round_end_watch (round);
    observe (round, 0);
    pxi_arbiter_settle (&round->arbiter);
    pxi_round_work (round);
    pxi_arbiter_finish (&round->arbiter);
    for (size_t i = 0; i < round->chunks.n; i++)
        pxi_bytes_release (round->results[i]);
    pxi_loop_keep_rest (loop, &round->chunks);
    round->call->width = 0;
    if (round->end == PXI_ROUND_STOPPED && round->snapshot->is_void)
        round->end = PXI_ROUND_DONE;
    round->has_crashed = round->end != PXI_ROUND_DONE && round->stop.kind == PXI_STOP_CRASH;
    explain_end (round);
    pxi_bytes_release (round->stopped);
    pxi_arbiter_fini (&round->arbiter);
    free ((void *)round->results);
    pthread_mutex_destroy (&round->lock);
    pthread_cond_destroy (&round->resumed);
}

/* ---- speculation ------------------------------------------------------------------------------ */

static pxi_worker_state state_of (const pxi_round *round, uint64_t peer, const pxi_remotes *others)
{
    bool responds = false, is_stalled = false;
    for (size_t i = 0; i < others->n; i++)
        responds |= others->all[i].id == peer;
    for (size_t i = 0; i < PXI_READERS_MAX; i++)
        is_stalled |=
            round->snapshot->readers[i].peer == peer && round->snapshot->readers[i].is_stalled;
    return !responds ? PXI_WORKER_IS_SILENT : is_stalled ? PXI_WORKER_FETCHES : PXI_WORKER_RUNS;
}

bool pxi_round_recall (pxi_round *round)
{
    if (pxi_answerer_service (round->answerer).has_started &&
        (round->snapshot->sent_bytes || !stalled_reader (round)))
        return false;
    lock (round);
    const bool has_any = pxi_arbiter_recall (&round->arbiter);
    unlock (round);
    return has_any;
}

uint64_t pxi_round_repeat (pxi_round *round, size_t index, const pxi_remotes *others)
{
    lock (round);
    const uint64_t peer = pxi_arbiter_peer (&round->arbiter, index);
    const uint64_t wait_ns =
        pxi_arbiter_repeat (&round->arbiter, index, state_of (round, peer, others));
    unlock (round);
    return wait_ns;
}
