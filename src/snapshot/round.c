/* A local chunk writes to the program's memory, so it must run at most once, although the core may start a subtask
 * several times. The first to take a chunk wins: a local thread when it starts, a remote attempt when its result
 * arrives.
 *
 * An ordered loop always runs its lowest chunk that is not taken, even if that is away. With one local slot, all
 * effects of items then happen in the order of a serial loop. */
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

#define RECHECK_NS (100 * PXI_MS)

typedef struct pxi_chunk_state {
    uint64_t peer, sent_ns; /* peer 0 = it is not away */
    bool is_wanted;         /* it is to run locally */
    bool is_finished;
} chunk_state;

/* ---- the states of chunks; with the lock ------------------------------------------------------ */

static bool has_ended_early (const pxi_round *round)
{
    return round->end != PXI_ROUND_DONE || round->call->loop->limit != round->limit;
}

static void set_waiting (pxi_round *round, size_t index, bool is_waiting)
{
    round->proxy.n_waiting += (uint32_t)(is_waiting - round->is_waiting[index]);
    round->is_waiting[index] = is_waiting;
}

static void take (pxi_round *round, size_t index)
{
    set_waiting (round, index, false);
    round->n_wanted -= round->states[index].is_wanted;
    round->states[index].is_wanted = false;
    round->chunks.all[index].is_taken = true;
    round->n_untaken--;
    while (round->first_untaken < round->chunks.n &&
           round->chunks.all[round->first_untaken].is_taken)
        round->first_untaken++;
}

static void set_width (pxi_round *round)
{
    const size_t width = pxi_max (pxi_min (round->n_unfinished, round->width_max), 1);
    round->call->width = width;
    round->snapshot->share = round->share / (double)width;
}

static void finish (pxi_round *round, size_t index, uint64_t peer, uint64_t took_ns)
{
    chunk_state *state = &round->states[index];
    round->n_unfinished -= !state->is_finished;
    round->longest_ns = pxi_max (round->longest_ns, took_ns);
    state->is_finished = true;
    pxi_homes_count (&round->homes, peer);
    set_width (round);
}

static void stop (pxi_round *round, pxi_round_end end, const char *peer, const pxi_stop *why)
{
    if (end <= round->end)
        return;
    round->end = end;
    round->stop = *why;
    pxi_format (round->peer, sizeof round->peer, "%s", peer);
}

/* ---- the proxy: in the agent's loop ----------------------------------------------------------- */

static pxi_round *lock_round (pxi_proxy *proxy)
{
    pxi_round *round = PXI_LIST_ENTRY (proxy, pxi_round, proxy);
    pthread_mutex_lock (&round->lock);
    return round;
}

static void unlock_and_wake (pxi_round *round)
{
    pthread_mutex_unlock (&round->lock);
    pxi_team_wake (round->call->loops->team);
}

/* With the lock. Leave the last chunks to the local threads, if these can share their inner loops. */
static void keep_tail (pxi_round *round)
{
    const pxi_call *call = round->call;
    if (!round->may_run_here || !round->longest_ns || call->slots < 2 ||
        !pxi_payoff_keeps_tail (round->proxy.n_waiting, call->n_running, call->slots,
                                (double)call->brief_ns, (double)(pxi_clock_ns () - call->first_ns)))
        return;
    for (size_t i = round->first_untaken; i < round->chunks.n; i++) {
        round->n_wanted += round->is_waiting[i] && !round->states[i].is_wanted;
        round->states[i].is_wanted |= round->is_waiting[i];
        set_waiting (round, i, false);
    }
}

static bool pick (pxi_proxy *proxy, uint64_t peer, size_t *index, void *input)
{
    pxi_round *round = lock_round (proxy);
    keep_tail (round);
    const bool has_chunk =
        !has_ended_early (round) && pxi_homes_pick (&round->homes, peer, round->is_waiting, index);
    if (has_chunk) {
        pxi_loop_chunk chunk = pxi_loop_chunk_input (round->unit, &round->chunks, *index);
        chunk.share = round->snapshot->share;
        memcpy (input, &chunk, sizeof chunk);
        set_waiting (round, *index, false);
        round->states[*index].peer = peer;
        round->states[*index].sent_ns = pxi_clock_ns ();
    } else {
        proxy->n_waiting = 0; /* and after an early end, nothing takes a chunk any more */
    }
    pthread_mutex_unlock (&round->lock);
    return has_chunk;
}

static void give_back (pxi_proxy *proxy, size_t index)
{
    pxi_round *round = lock_round (proxy);
    round->states[index].peer = 0;
    if (!round->chunks.all[index].is_taken) {
        set_waiting (round, index, true);
        pxi_homes_give_back (&round->homes, index);
    }
    unlock_and_wake (round);
}

/* A stop ends the branch at once, although all local threads may be busy. */
static void arrive (pxi_proxy *proxy, size_t index, const px_outcome *outcome, pxi_bytes *value)
{
    pxi_failure_result failure;
    if (outcome->code == PX_OK && !outcome->bytes_size) /* of a local attempt */
        return;
    const pxi_chunk_result *result = pxi_result_of_outcome (outcome, index, &failure);
    pxi_arrival *arrival = result->outcome <= PXI_CHUNK_ENDS_LOOP ? malloc (sizeof *arrival) : NULL;
    if (!arrival && result->outcome <= PXI_CHUNK_ENDS_LOOP)
        result = pxi_result_of_failure (&failure, index, "this host", px_err_text (PX_ENOMEM));
    pxi_round *round = lock_round (proxy);
    const chunk_state *state = &round->states[index];
    if (!arrival) {
        const pxi_stop why = pxi_result_stop (result);
        stop (round, PXI_ROUND_STOPPED, result->peer, &why);
    } else if (round->chunks.all[index].is_taken || has_ended_early (round)) {
        free (arrival);
    } else {
        *arrival = (pxi_arrival){round->arrivals, pxi_bytes_acquire (value)};
        round->arrivals = arrival;
        round->new_bytes += result->new_bytes;
        take (round, index);
        finish (round, index, state->peer, pxi_clock_ns () - state->sent_ns);
        pxi_answerer_grant (round->answerer, pxi_payoff_earned_ns ((double)result->run_ns));
    }
    unlock_and_wake (round);
}

bool pxi_round_cut (pxi_round *round)
{
    static const pxi_proxy_ops ops = {pick, give_back, arrive};
    static_assert (sizeof (pxi_loop_chunk) <= ITEM_INPUT_INLINE, "an input fits into an item");
    static_assert (sizeof (pxi_chunk_result) > ITEM_RESULT_INLINE, "a result has bytes of its own");
    pxi_loop *loop = round->call->loop;
    const size_t n_max = pxi_loop_chunks_max (loop, &round->grain);
    round->limit = loop->limit;
    round->is_waiting = calloc (n_max, sizeof *round->is_waiting);
    round->states = calloc (n_max, sizeof *round->states);
    if (!round->is_waiting || !round->states ||
        !pxi_loop_cut (loop, round->grain, &round->chunks)) {
        free (round->is_waiting);
        free (round->states);
        return false;
    }
    const size_t n = round->n_untaken = round->n_unfinished = round->chunks.n;
    round->n_kept = round->may_run_here ? pxi_min (round->n_free, n) : 0;
    round->proxy = (pxi_proxy){&ops, round->call->site->point, pxi_loop_task_at (loop->depth), n,
                               .input_size = sizeof (pxi_loop_chunk)};
    for (size_t i = round->n_kept; i < n; i++)
        set_waiting (round, i, true);
    pxi_homes_divide (&round->homes, n, round->n_kept, round->may_run_here);
    set_width (round);
    round->unit = pxi_loop_unit_input (loop, round->unit_ns);
    round->unit.snapshot = round->snapshot->number;
    round->unit.step = round->has_crashed ? 1 : round->unit.step;
    round->unit.is_validated = round->overlap != PXI_OVERLAP_NONE || round->call->nests;
    pthread_mutex_init (&round->lock, NULL);
    pthread_mutex_init (&round->gate, NULL);
    return true;
}

/* ---- local threads ---------------------------------------------------------------------------- */

/* With the lock. */
static bool has_chunk (const pxi_round *round)
{
    return round->n_untaken && !has_ended_early (round) &&
           (round->first_untaken < round->n_kept || round->n_wanted ||
            (round->may_run_here && round->proxy.n_waiting));
}

static size_t choose_chunk (pxi_round *round)
{
    size_t index = round->first_untaken;
    if (index < round->n_kept || round->call->loop->is_ordered ||
        (round->may_run_here &&
         pxi_homes_pick (&round->homes, PXI_HOME_LOCAL, round->is_waiting, &index)))
        return index;
    while (!round->states[index].is_wanted)
        index++;
    return index;
}

/* A result that has just arrived may precede the chunk in an ordered loop, and so must be taken first. */
static bool claim (pxi_round *round, size_t *index, bool *was_away)
{
    pthread_mutex_lock (&round->lock);
    const bool is_claimed =
        has_chunk (round) && !(round->call->loop->is_ordered && round->arrivals);
    if (is_claimed) {
        take (round, *index = choose_chunk (round));
        *was_away = round->states[*index].peer != 0;
        round->n_threads = (uint32_t)pxi_max (round->n_threads, round->call->n_running);
    }
    const bool is_last = is_claimed && !round->n_untaken;
    pthread_mutex_unlock (&round->lock);
    if (is_last)
        pxi_team_wake (round->call->loops->team);
    return is_claimed;
}

void pxi_round_run_chunk (pxi_round *round, size_t index, bool was_away)
{
    pxi_loop *loop = round->call->loop;
    const pxi_loop_chunk input = pxi_loop_chunk_input (round->unit, &round->chunks, index);
    pxi_proxy_stint stint = {.input = &input, .was_away = was_away};
    pxi_master_note_chunk (round, &stint, false);
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_slot_run (loop, input.begin, input.end);
    const uint64_t took_ns = pxi_clock_ns () - began_ns;
    round->n_local += input.end - input.begin;
    round->local_ns += took_ns;
    const uint64_t n_items = pxi_loop_items (loop, input.begin, input.end);
    round->call->n_counted += n_items;
    pxi_level_count (round->call->site->level, NULL, 0, n_items);
    pthread_mutex_lock (&round->lock);
    finish (round, index, PXI_HOME_LOCAL, took_ns);
    pthread_mutex_unlock (&round->lock);
    pxi_master_note_chunk (round, &stint, true);
}

static pxi_arrival *next_arrival (pxi_round *round)
{
    pthread_mutex_lock (&round->lock);
    pxi_arrival *next = round->arrivals;
    round->arrivals = next ? next->next : NULL;
    pthread_mutex_unlock (&round->lock);
    return next;
}

void pxi_round_work (pxi_round *round)
{
    for (bool goes_on = true; goes_on;) {
        size_t index;
        bool was_away;
        for (pxi_arrival *next; (next = next_arrival (round));)
            pxi_round_take (round, next);
        if (!pxi_round_enter_gate (round))
            break;
        if ((goes_on = claim (round, &index, &was_away)))
            pxi_round_run_chunk (round, index, was_away);
        pxi_round_leave_gate (round);
    }
    if (round->call->loop->limit != round->limit)
        pxi_team_wake (round->call->loops->team);
}

bool pxi_round_has_work (pxi_round *round)
{
    pthread_mutex_lock (&round->lock);
    const bool has_work = round->arrivals || has_chunk (round);
    pthread_mutex_unlock (&round->lock);
    return has_work;
}

bool pxi_round_is_over (pxi_round *round)
{
    pthread_mutex_lock (&round->lock);
    const bool is_over = !round->n_untaken || has_ended_early (round);
    pthread_mutex_unlock (&round->lock);
    return is_over;
}

void pxi_round_stop (pxi_round *round, pxi_round_end end, const char *peer, pxi_stop why)
{
    pthread_mutex_lock (&round->lock);
    stop (round, end, peer, &why);
    unlock_and_wake (round);
}

void pxi_round_untake (pxi_round *round, size_t index)
{
    pthread_mutex_lock (&round->lock);
    round->chunks.all[index].is_taken = false;
    pthread_mutex_unlock (&round->lock);
}

/* ---- speculation ------------------------------------------------------------------------------ */

static bool is_working (const pxi_round *round, uint64_t peer, const pxi_remotes *others)
{
    bool responds = false;
    for (size_t i = 0; i < others->n; i++)
        responds |= others->all[i].id == peer;
    for (size_t i = 0; i < PXI_READERS_MAX; i++)
        responds &=
            round->snapshot->readers[i].peer != peer || !round->snapshot->readers[i].is_stalled;
    return responds;
}

/* A local attempt discards the remote one. In a nest, the core takes an outer chunk for stuck during its serial phases,
 * because it compares them with inner chunks. So the chunk must also be late among those of its own loop. */
static bool is_late (const pxi_round *round, const chunk_state *state, const pxi_remotes *others)
{
    if (!round->call->nests || !is_working (round, state->peer, others))
        return true;
    return round->longest_ns ? pxi_clock_ns () - state->sent_ns > 2 * round->longest_ns
                             : !round->call->n_running;
}

uint64_t pxi_round_repeat (pxi_round *round, size_t index, const pxi_remotes *others)
{
    if (index >= round->chunks.n)
        return 0;
    pthread_mutex_lock (&round->lock);
    chunk_state *state = &round->states[index];
    const bool is_open = !round->chunks.all[index].is_taken && !state->is_wanted;
    if (is_open && is_late (round, state, others)) {
        state->is_wanted = true;
        round->n_wanted++;
    }
    const uint64_t wait_ns =
        state->is_finished ? 0
        : is_open && !state->is_wanted
            ? pxi_min (RECHECK_NS, pxi_max (round->longest_ns / 4, RECHECK_NS / 20))
            : PX_FOREVER;
    unlock_and_wake (round);
    return wait_ns;
}

void pxi_round_finish (pxi_round *round)
{
    pxi_loop *loop = round->call->loop;
    for (pxi_arrival *next; (next = next_arrival (round));)
        pxi_round_take (round, next);
    pxi_round_settle (round);
    pxi_loop_keep_rest (loop, &round->chunks);
    round->call->width = 0;
    if (round->end == PXI_ROUND_STOPPED && round->snapshot->is_void)
        round->end = PXI_ROUND_DONE;
    round->has_crashed = round->end != PXI_ROUND_DONE && round->stop.kind == PXI_STOP_CRASH;
    if (round->end != PXI_ROUND_DONE)
        pxi_stop_explain (&round->stop, &loop->def, round->peer, round->why, sizeof round->why);
    free (round->is_waiting);
    free (round->states);
    pthread_mutex_destroy (&round->lock);
    pthread_mutex_destroy (&round->gate);
}
