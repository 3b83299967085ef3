/* Applies remote results on the submitter.
 *
 * If outputs may overlap, a result counts only if what it relies on still has its value from the snapshot. It is then
 * the same as if the chunk ran at that moment, so no local item that could use those values may be running. Pausing the
 * local slots for each result would leave them idle, so results are held until those slots pause anyway, or until too
 * many wait. */
#include "snapshot/round.h"

#include <stdlib.h>

#include "base/clock.h"
#include "snapshot/explain.h"
#include "snapshot/result.h"

enum { HELD_BYTES_MAX = 64 << 20 };
/* Chunks that each local slot may start while results are held. A pause costs it about half a chunk. */
enum { PASSES_MAX = 32 };

static const pxi_chunk_result *result_of (const pxi_arrival *arrival)
{
    return pxi_bytes_data (arrival->bytes);
}

static void free_arrival (pxi_arrival *arrival)
{
    pxi_bytes_release (arrival->bytes);
    free (arrival);
}

/* The chunk runs again locally, with the rest of the loop. */
static void discard (pxi_round *round, const pxi_chunk_result *result, pxi_stop why)
{
    pxi_round_stop (round,
                    why.kind == PXI_STOP_CONFLICT || why.kind == PXI_STOP_BUSY ? PXI_ROUND_FAILED
                                                                               : PXI_ROUND_STOPPED,
                    result->peer, why);
    pxi_round_untake (round, result->index);
}

static void discard_at (pxi_round *round, const pxi_chunk_result *result, pxi_stop_kind kind,
                        uint64_t address)
{
    discard (round, result,
             pxi_loop_stop (round->call->loop, &round->chunks.all[result->index], kind, address));
}

static void warn_of_inner_loop (const pxi_call *call, pxi_inner_stop inner)
{
    char why[PXI_LOG_TEXT_MAX];
    if (!pxi_sites_should_warn (&call->loops->sites, inner.point))
        return;
    pxi_stop_explain (&inner.stop, &(px_loop){.code = inner.code}, inner.peer, why, sizeof why);
    pxi_call_warn (call, "the loop '%s' continues serially in its outer item: %s", inner.point,
                   why);
}

/* Complete a result whose bytes are written. */
static void unpack (pxi_round *round, const pxi_chunk_result *result)
{
    pxi_call *call = round->call;
    const pxi_chunk_units *chunk = &round->chunks.all[result->index];
    const uint64_t n_items = pxi_loop_items (call->loop, chunk->begin, chunk->end);
    pxi_result_unpack (result, call->loop, chunk->begin, chunk->end);
    round->n_remote += chunk->end - chunk->begin;
    round->n_remote_items += n_items;
    round->remote_ns += result->run_ns;
    call->inner_ns += result->inner_ns;
    pxi_level_count (call->site->level, result->peer, 0, n_items);
    for (const pxi_chunk_note *note = NULL;
         call->nests && (note = pxi_result_next (result, note));) {
        if (note->kind == PXI_CHUNK_INNER_STOP)
            warn_of_inner_loop (call, pxi_note_inner_stop (result, note));
        if (note->kind != PXI_CHUNK_LEVEL)
            continue;
        const pxi_level_note level = pxi_note_level (result, note);
        pxi_level_count (pxi_levels_find (call->loops->sites.levels, level.point, level.parent,
                                          (uint32_t)level.depth),
                         level.peer, level.n_calls, level.n_items);
    }
}

/* ---- the gate --------------------------------------------------------------------------------- */

static bool is_wanted (const pxi_round *round, const pxi_chunk_result *result)
{
    return round->chunks.all[result->index].begin < round->call->loop->limit;
}

static bool is_gated (const pxi_round *round)
{
    return round->overlap != PXI_OVERLAP_NONE && round->call->n_running;
}

static bool is_full (const pxi_round *round)
{
    return round->held_bytes > HELD_BYTES_MAX ||
           round->n_passed > (uint64_t)PASSES_MAX * round->call->slots;
}

/* With the gate's lock. Return an address that the items of another loop may be using; 0 = nothing is held any more. */
static uintptr_t apply_held (pxi_round *round)
{
    if (is_full (round))
        pxi_team_wake (round->call->loops->team);
    round->held_bytes = round->n_passed = 0;
    for (pxi_arrival *held; (held = round->held); free_arrival (held)) {
        const pxi_chunk_result *result = result_of (held);
        const bool counts = is_wanted (round, result);
        const uintptr_t busy = counts ? pxi_overlap_lock (round->call->loop) : 0;
        if (busy)
            return busy;
        round->held = held->next;
        round->held_ns -= result->run_ns;
        if (!counts)
            continue;
        const uintptr_t conflict = pxi_result_find_conflict (result);
        if (!conflict)
            pxi_result_write (result);
        pxi_overlap_unlock ();
        if (conflict)
            discard_at (round, result, PXI_STOP_CONFLICT, conflict);
        else
            unpack (round, result);
    }
    return 0;
}

bool pxi_round_enter_gate (pxi_round *round)
{
    pthread_mutex_lock (&round->gate);
    if (!is_gated (round))
        apply_held (round);
    const bool may_enter = !is_full (round);
    round->n_passed += may_enter && round->held;
    round->call->n_running += may_enter;
    pthread_mutex_unlock (&round->gate);
    return may_enter;
}

void pxi_round_leave_gate (pxi_round *round)
{
    pthread_mutex_lock (&round->gate);
    if (!--round->call->n_running)
        apply_held (round);
    pthread_mutex_unlock (&round->gate);
}

/* The first check races with local items. It only saves the workers from running the whole loop in vain, and a value
 * that an item is changing is a conflict anyway. */
static void hold (pxi_round *round, pxi_arrival *arrival)
{
    const pxi_chunk_result *result = result_of (arrival);
    pthread_mutex_lock (&round->gate);
    const uintptr_t conflict = is_gated (round) ? pxi_result_find_conflict (result) : 0;
    if (conflict) {
        discard_at (round, result, PXI_STOP_CONFLICT, conflict);
        free_arrival (arrival);
    } else {
        arrival->next = round->held;
        round->held = arrival;
        round->held_bytes += result->size;
        round->held_ns += result->run_ns;
    }
    pthread_mutex_unlock (&round->gate);
}

/* The items of other loops pause only when they wait for inner loops. They may also be waiting for this one, so the
 * results are given up after a tenth of the time that it takes to compute them again. */
void pxi_round_settle (pxi_round *round)
{
    const uint64_t wait_ns = round->held_ns / pxi_max (round->n_threads, 1) / 10;
    const uint64_t until_ns = round->call->nests ? pxi_clock_ns () + wait_ns : 0;
    uintptr_t busy;
    while ((busy = apply_held (round)) && pxi_clock_ns () < until_ns)
        pxi_call_wait (round->call, pxi_team_epoch (round->call->loops->team),
                       pxi_clock_ns () + PXI_MS);
    for (pxi_arrival *held; (held = round->held); free_arrival (held)) {
        round->held = held->next;
        discard_at (round, result_of (held), round->call->nests ? PXI_STOP_BUSY : PXI_STOP_CONFLICT,
                    busy);
    }
}

/* ---- arrivals --------------------------------------------------------------------------------- */

/* A chunk that has ended the loop remotely runs again here, where its exception belongs. */
static void run_again (pxi_round *round, const pxi_chunk_result *result)
{
    pthread_mutex_lock (&round->gate);
    round->call->n_running++;
    pthread_mutex_unlock (&round->gate);
    pxi_round_run_chunk (round, result->index, true);
    pxi_round_leave_gate (round);
    if (round->call->loop->limit >= round->chunks.all[result->index].end)
        pxi_round_stop (round, PXI_ROUND_STOPPED, result->peer, pxi_result_stop (result));
}

void pxi_round_take (pxi_round *round, pxi_arrival *arrival)
{
    const pxi_chunk_result *result = result_of (arrival);
    const pxi_chunk_units *chunk = &round->chunks.all[result->index];
    uint64_t address;
    if (!is_wanted (round, result)) {
        free_arrival (arrival);
        return;
    }
    if (result->outcome == PXI_CHUNK_ENDS_LOOP) {
        run_again (round, result);
    } else if (!pxi_result_is_valid (result, round->call->loop, chunk->begin, chunk->end)) {
        discard (round, result, pxi_result_stop (result));
    } else if (!pxi_snapshot_check_files (round->snapshot, &address)) {
        discard_at (round, result, PXI_STOP_FILE, address);
    } else if (round->unit.is_validated) {
        hold (round, arrival);
        return;
    } else {
        pxi_result_write (result);
        unpack (round, result);
    }
    free_arrival (arrival);
}
