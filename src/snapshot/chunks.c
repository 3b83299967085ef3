/* A chunk never spans two ranges of the loop's work, since the units between them have run. */
#include "snapshot/chunks.h"

#include <stdlib.h>

#include "base/number.h"

enum { CHUNKS_MAX = 1 << 16 };
#define STEP_NS 1000.0 /* least time of one call in a sandbox */

size_t pxi_loop_chunks_max (const pxi_loop *loop, uint64_t *grain)
{
    const uint64_t n_left = pxi_loop_left (loop);
    *grain = pxi_max (*grain, n_left / CHUNKS_MAX + 1);
    return n_left / *grain + loop->n_work;
}

bool pxi_loop_cut (pxi_loop *loop, uint64_t grain, pxi_loop_chunks *chunks)
{
    *chunks =
        (pxi_loop_chunks){.all = calloc (pxi_loop_chunks_max (loop, &grain), sizeof *chunks->all)};
    for (pxi_units *range = loop->work; chunks->all && range < loop->work + loop->n_work; range++) {
        const uint64_t end = pxi_min (range->end, loop->limit);
        for (uint64_t at = atomic_exchange (&range->next, range->end), n; at < end; at += n) {
            n = pxi_min (grain, end - at);
            chunks->all[chunks->n++] = (pxi_chunk_units){.begin = at, .end = at + n};
        }
    }
    return chunks->all != NULL;
}

void pxi_loop_keep_rest (pxi_loop *loop, pxi_loop_chunks *chunks)
{
    free (loop->work);
    loop->work = aligned_alloc (_Alignof(pxi_units), (chunks->n + 1) * sizeof *loop->work);
    loop->n_work = 0;
    for (const pxi_chunk_units *at = chunks->all; at < chunks->all + chunks->n; at++) {
        if (at->is_taken)
            continue;
        if (!loop->work)
            loop->err = PX_ENOMEM;
        else if (loop->n_work && loop->work[loop->n_work - 1].end == at->begin)
            loop->work[loop->n_work - 1].end = at->end;
        else
            loop->work[loop->n_work++] = (pxi_units){.next = at->begin, .end = at->end};
    }
    free (chunks->all);
    *chunks = (pxi_loop_chunks){0};
}

pxi_loop_chunk pxi_loop_unit_input (const pxi_loop *loop, double unit_ns)
{
    const double item_ns = unit_ns * (double)loop->n_units / (double)loop->n_items;
    return (pxi_loop_chunk){.step = item_ns > 0 ? (uint64_t)(STEP_NS / item_ns) + 1 : 1,
                            .work_s = unit_ns / 1e9,
                            .result_bytes = pxi_loop_unit_bytes (loop),
                            .site = loop->site,
                            .n_siblings = 1};
}

pxi_loop_chunk pxi_loop_chunk_input (pxi_loop_chunk unit, const pxi_loop_chunks *chunks,
                                     size_t index)
{
    unit.index = index;
    unit.begin = chunks->all[index].begin;
    unit.end = chunks->all[index].end;
    unit.work_s *= (double)(unit.end - unit.begin);
    unit.result_bytes *= (double)(unit.end - unit.begin);
    return unit;
}

pxi_stop pxi_loop_stop (const pxi_loop *loop, const pxi_chunk_units *chunk, pxi_stop_kind kind,
                        uint64_t address)
{
    return (pxi_stop){.kind = kind,
                      .address = address,
                      .trace = {.item = pxi_loop_item (loop, chunk->begin),
                                .end = pxi_loop_item (loop, chunk->end)}};
}
