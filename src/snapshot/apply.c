/* Checks and applies remote results on the submitter, when the arbiter says so. */
#include "snapshot/round.h"

#include "snapshot/explain.h"
#include "snapshot/memcheck.h"
#include "snapshot/result.h"

static void warn_of_inner_loop (const pxi_call *call, pxi_inner_stop inner)
{
    char why[PXI_LOG_TEXT_MAX];
    if (!pxi_sites_should_warn (&call->loops->sites, inner.point))
        return;
    pxi_stop_explain (&inner.stop, NULL, &(px_loop){.code = inner.code}, inner.peer, why,
                      sizeof why);
    pxi_call_warn (call, "the loop '%s' continues serially in its outer item: %s", inner.point,
                   why);
}

/* A result omits the bytes that already had their new value by chance, so valgrind would take them as uninitialized. */
static void define_outputs (const pxi_round *round, const pxi_chunk_units *chunk)
{
    const pxi_loop *loop = round->call->loop;
    pxi_extent row;
    PXI_EACH_MEMORY (at, &loop->def) {
        pxi_rows rows =
            pxi_rows_of (at, pxi_loop_item (loop, chunk->begin), pxi_loop_item (loop, chunk->end));
        while (pxi_rows_next (&rows, &row))
            pxi_memcheck_define (row);
        if (at->kind == PX_MEMORY_ANYWHERE && !round->n_remote)
            pxi_memcheck_define (pxi_memory_array (at));
    }
}

/* Complete a result whose bytes are written. */
static void unpack (pxi_round *round, const pxi_chunk_result *result)
{
    pxi_call *call = round->call;
    const pxi_chunk_units *chunk = &round->chunks.all[result->index];
    const uint64_t n_items = pxi_loop_items (call->loop, chunk->begin, chunk->end);
    if (pxi_memcheck_is_running ())
        define_outputs (round, chunk);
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

static pxi_arbiter_verdict refuse (const pxi_round *round, size_t index, pxi_stop_kind kind,
                                   uint64_t address, pxi_stop *why)
{
    const pxi_call *call = round->call;
    *why =
        pxi_loop_stop (call->loop, &round->chunks.all[index],
                       kind == PXI_STOP_BUSY && !call->nests ? PXI_STOP_CONFLICT : kind, address);
    return kind == PXI_STOP_BUSY       ? PXI_ARBITER_BUSY
           : kind == PXI_STOP_CONFLICT ? PXI_ARBITER_CONFLICT
                                       : PXI_ARBITER_INVALID;
}

/* Outputs need not be initialized. */
static uintptr_t find_conflict (const pxi_chunk_result *result)
{
    pxi_memcheck_mute (true);
    const uintptr_t address = pxi_result_find_conflict (result);
    pxi_memcheck_mute (false);
    return address;
}

static pxi_arbiter_verdict check (const pxi_round *round, const pxi_chunk_result *result,
                                  bool compares, pxi_stop *why)
{
    const pxi_chunk_units *chunk = &round->chunks.all[result->index];
    uint64_t address;
    if (!pxi_result_is_valid (result, round->call->loop, chunk->begin, chunk->end)) {
        *why = pxi_result_stop (result);
        return PXI_ARBITER_INVALID;
    }
    if (!pxi_snapshot_check_files (round->snapshot, &address))
        return refuse (round, result->index, PXI_STOP_FILE, address, why);
    if (compares && (address = find_conflict (result)))
        return refuse (round, result->index, PXI_STOP_CONFLICT, address, why);
    return PXI_ARBITER_OK;
}

static pxi_arbiter_verdict apply (pxi_round *round, const pxi_chunk_result *result, pxi_stop *why)
{
    const uintptr_t busy = pxi_overlap_lock (round->call->loop);
    if (busy)
        return refuse (round, result->index, PXI_STOP_BUSY, busy, why);
    const uintptr_t conflict = find_conflict (result);
    if (!conflict)
        pxi_result_write (result);
    pxi_overlap_unlock ();
    if (conflict)
        return refuse (round, result->index, PXI_STOP_CONFLICT, conflict, why);
    unpack (round, result);
    return PXI_ARBITER_OK;
}

pxi_arbiter_verdict pxi_round_use_result (pxi_round *round, pxi_arbiter_step step, pxi_stop *why)
{
    const pxi_chunk_result *result = pxi_bytes_data (round->results[step.index]);
    if (step.action == PXI_ARBITER_CHECK)
        return check (round, result, step.compares, why);
    if (step.action == PXI_ARBITER_APPLY)
        return apply (round, result, why);
    pxi_result_write (result);
    unpack (round, result);
    return PXI_ARBITER_OK;
}
