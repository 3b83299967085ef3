/* The sandbox's side of an inner branch (worker/branch.c). The sandbox knows what it may have changed, so the inner
 * snapshot needs no scan. It then only applies results, as changes of the outer item, which the audit checks as
 * usual. */
#include "snapshot/sandbox/state.h"

#include <sys/mman.h>

#include "base/number.h"
#include "base/print.h"
#include "snapshot/chunks.h"
#include "snapshot/overlap.h"
#include "snapshot/result.h"

typedef struct branching {
    pxi_loop *loop;
    pxi_inner_round *round;
    pxi_loop_chunks chunks;
    pxi_chunk_units *thrown; /* has ended the loop remotely; NULL = none has */
} branching;

/* ---- the snapshot ----------------------------------------------------------------------------- */

/* Insertion sort: segments are mostly used in ascending order, and few of them are written. */
static void add_extent (void *context, pxi_extent pages)
{
    area *list = context;
    pxi_extent *at = pxi_sandbox_grow (list, sizeof *at);
    for (; (uintptr_t)at > list->begin && at[-1].begin > pages.begin; at--)
        *at = at[-1];
    *at = pages;
}

static void add_size (void *context, pxi_extent pages)
{
    *(uint64_t *)context += pages.end - pages.begin;
}

static pxi_extent own_stack (void)
{
    return (pxi_extent){PXI_PAGE_OF ((uintptr_t)__builtin_frame_address (0)), SANDBOX->stack.end};
}

bool pxi_inner_can_branch (void)
{
    const uintptr_t frame = (uintptr_t)__builtin_frame_address (0);
    return !SANDBOX->is_branching && frame > SANDBOX->stack.begin && frame < SANDBOX->stack.end &&
           SANDBOX->stack.begin >= HEAP_LIMIT + PXI_ITEM_STACK_MAX;
}

uint64_t pxi_inner_changed_bytes (void)
{
    uint64_t size = 0;
    pxi_pager_each_opened (add_size, &size);
    pxi_heap_each_used (add_size, &size);
    add_size (&size, own_stack ());
    return size;
}

/* Return the grain; 0 = the worker has refused. Once the extents are listed, no page may fault. */
static __attribute__ ((noinline)) uint64_t send_snapshot (const pxi_loop *loop, uint64_t grain)
{
    area *list = &SANDBOX->received;
    pxi_inner_loop inner = {.depth = loop->depth, .grain = grain};
    pxi_loop_point (loop, inner.point);
    const pxi_extent stack = own_stack ();
    const uintptr_t heap_end = PXI_PAGE_OF (SANDBOX->heap.end + PXI_PAGE - 1);
    inner.inherited =
        (pxi_inherited){(uintptr_t)loop,
                        {HEAP_ADDRESS, heap_end, PROT_READ | PROT_WRITE},
                        {stack.begin, ITEM_STACK_END, (uint64_t)pxi_item_stack_protection ()},
                        SANDBOX->stack.begin};
    list->end = list->begin;
    pxi_pager_each_opened (add_extent, list);
    pxi_heap_each_used (add_extent, list);
    add_extent (list, stack);
    EACH_IN (const pxi_extent, at, list)
        inner.n_pages += (at->end - at->begin) / PXI_PAGE;
    pxi_sandbox_request (PXI_SANDBOX_BRANCHES);
    pxi_sandbox_write (&inner, sizeof inner);
    pxi_sandbox_read (&grain, sizeof grain);
    if (!grain)
        return 0;
    EACH_IN (const pxi_extent, at, list) {
        pxi_sandbox_write (at, sizeof *at);
        pxi_sandbox_write ((const void *)at->begin, at->end - at->begin);
    }
    return grain;
}

static void send_chunks (const branching *of, pxi_overlap overlap)
{
    sandbox *self = SANDBOX;
    pxi_loop_chunk unit = pxi_loop_unit_input (of->loop, of->round->unit_ns);
    unit.snapshot = self->chunk.snapshot;
    unit.is_validated = overlap != PXI_OVERLAP_NONE;
    unit.share = self->chunk.share;
    unit.n_siblings = self->chunk.n_siblings * (double)of->chunks.n;
    self->received.end = self->received.begin;
    pxi_loop_chunk *all = pxi_sandbox_grow (&self->received, of->chunks.n * sizeof unit);
    for (size_t i = 0; i < of->chunks.n; i++)
        all[i] = pxi_loop_chunk_input (unit, &of->chunks, i);
    self->request.index = of->chunks.n;
    pxi_sandbox_request (PXI_SANDBOX_CONTINUES);
    pxi_sandbox_write (all, of->chunks.n * sizeof unit);
}

/* ---- results ---------------------------------------------------------------------------------- */

/* NULL = the branch has ended. */
static const pxi_chunk_result *receive_result (void)
{
    area *buffer = &SANDBOX->received;
    buffer->end = buffer->begin;
    pxi_chunk_result *result = pxi_sandbox_grow (buffer, sizeof *result);
    pxi_sandbox_read (result, sizeof *result);
    pxi_watch_reset ();
    if (!result->size)
        return NULL;
    pxi_sandbox_read (pxi_sandbox_grow (buffer, result->size - sizeof *result),
                      result->size - sizeof *result);
    return result;
}

static void stop (const branching *of, const char *peer, pxi_stop why)
{
    of->round->has_stopped = true;
    of->round->stop.stop = why;
    pxi_format (of->round->stop.peer, sizeof of->round->stop.peer, "%s", peer);
}

/* Return whether the branch goes on. */
static bool take_result (branching *of, const pxi_chunk_result *result)
{
    pxi_loop *loop = of->loop;
    pxi_chunk_units *chunk = &of->chunks.all[result->index];
    const uint64_t limit = loop->limit;
    if (!pxi_result_is_valid (result, loop, chunk->begin, chunk->end)) {
        of->thrown = result->outcome == PXI_CHUNK_ENDS_LOOP ? chunk : NULL;
        stop (of, result->peer, pxi_result_stop (result));
        return false;
    }
    const uintptr_t conflict = pxi_result_find_conflict (result);
    if (conflict) {
        stop (of, result->peer, pxi_loop_stop (loop, chunk, PXI_STOP_CONFLICT, conflict));
        return false;
    }
    chunk->is_taken = true;
    pxi_result_write (result);
    pxi_result_unpack (result, loop, chunk->begin, chunk->end);
    pxi_tally_merge (result, loop, pxi_loop_items (loop, chunk->begin, chunk->end));
    of->round->work_ns += result->run_ns;
    of->round->n_units += chunk->end - chunk->begin;
    return loop->limit == limit;
}

/* A chunk that has ended the loop remotely runs again here, where its exception belongs. */
static void run_thrown (const branching *of)
{
    of->thrown->is_taken = true;
    pxi_loop_run (of->loop, of->thrown->begin, of->thrown->end);
    of->round->has_stopped = of->loop->limit >= of->thrown->end;
}

void pxi_inner_branch (pxi_loop *loop, pxi_inner_round *round)
{
    sandbox *self = SANDBOX;
    branching of = {.loop = loop, .round = round};
    const pxi_overlap overlap = pxi_overlap_of (&loop->def);
    const int64_t began_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC),
                  offset_ns = self->work_offset_ns;
    pxi_traps_end_section ();
    if (overlap == PXI_OVERLAP_OBJECTS) {
        pxi_stop why = {.kind = PXI_STOP_FAILURE};
        pxi_format (why.path, sizeof why.path, "%s", pxi_overlap_explain_objects (&loop->def));
        stop (&of, "", why);
        return;
    }
    const uint64_t grain = send_snapshot (loop, round->grain);
    if (!grain) {
        stop (&of, "",
              (pxi_stop){.kind = PXI_STOP_FAILURE,
                         .path = "there is too little free memory for a copy of what the outer "
                                 "item has allocated"});
        return;
    }
    self->is_branching = true;
    pxi_loop_cut (loop, grain, &of.chunks); /* an allocation never fails here */
    send_chunks (&of, overlap);
    for (const pxi_chunk_result *result; (result = receive_result ());)
        pxi_sandbox_request (take_result (&of, result) ? PXI_SANDBOX_CONTINUES
                                                       : PXI_SANDBOX_CANCELS);
    self->is_branching = false;
    round->elapsed_ns = (uint64_t)(pxi_sandbox_clock_ns (CLOCK_MONOTONIC) - began_ns);
    self->work_offset_ns = offset_ns + (int64_t)(round->work_ns - round->elapsed_ns);
    if (of.thrown)
        run_thrown (&of);
    pxi_loop_keep_rest (loop, &of.chunks);
}
