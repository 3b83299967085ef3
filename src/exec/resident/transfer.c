/* Carrying out moves. Those between the same two places form batches. One step reads a batch from its device, and
 * another writes it, whose peer fetches the first one's resident result. The batches of all pairs of places take turns
 * in a pipeline, which bounds the memory in flight. */
#include <stdlib.h>
#include <string.h>

#include "exec/resident/state.h"

enum {
    IN_FLIGHT = 4
}; /* batches in each of the two stages, and two more for each further device */

typedef struct batch {
    pxi_move *moves;
    size_t n, turn;
    pxi_sent *read, *written;
} batch;

static int pair_of (const pxi_move *move)
{
    return move->to << 9 | move->from << 1 | (move->exported != NULL);
}

static int compare_moves (const void *a, const void *b)
{
    const pxi_move *x = a, *y = b;
    return pair_of (x) != pair_of (y) ? pair_of (x) - pair_of (y)
                                      : (x->order > y->order) - (x->order < y->order);
}

static int compare_batches (const void *a, const void *b)
{
    const batch *x = a, *y = b;
    return x->turn != y->turn ? (x->turn > y->turn) - (x->turn < y->turn)
                              : compare_moves (x->moves, y->moves);
}

static size_t form_batches (pxi_moves *moves, batch *batches)
{
    size_t n = 0, size = 0;
    qsort (moves->all, moves->n, sizeof *moves->all, compare_moves);
    for (size_t i = 0; i < moves->n; i++) {
        pxi_move *move = &moves->all[i];
        const batch *last = n && pair_of (move - 1) == pair_of (move) ? &batches[n - 1] : NULL;
        if (!last || last->n == PXI_STEP_COPIES_MAX ||
            size + pxi_move_size (move) > PXI_STEP_BYTES_MAX) {
            batches[n++] = (batch){.moves = move, .turn = last ? last->turn + 1 : 0};
            size = 0;
        }
        batches[n - 1].n++;
        size += pxi_move_size (move);
    }
    qsort (batches, n, sizeof *batches, compare_batches);
    return n;
}

static px_err begin_read (pxi_resident *all, batch *one)
{
    const pxi_move *first = one->moves;
    const pxi_step_spec spec = {.kind = PXI_STEP_WORK,
                                .device = first->from,
                                .reads = first,
                                .n_reads = one->n,
                                .stays = first->to != PXI_HOST};
    return first->from == PXI_HOST || first->exported ? PX_OK
                                                      : pxi_sent_begin (all, &spec, &one->read);
}

static px_err begin_write (pxi_resident *all, batch *one)
{
    const pxi_step_spec spec = {
        .kind = PXI_STEP_WORK, .device = one->moves->to, .writes = one->moves, .n_writes = one->n};
    if (one->read)
        PX_TRY (pxi_sent_wait (all, one->read, NULL));
    for (size_t i = 0, at = 0; one->read && i < one->n; at += one->moves[i++].span.size) {
        pxi_move *move = &one->moves[i];
        move->exported = one->read;
        move->offset = at;
        if (move->to == PXI_HOST)
            memcpy (move->memory, (const char *)pxi_sent_result (one->read) + at, move->span.size);
    }
    return spec.device == PXI_HOST ? PX_OK : pxi_sent_begin (all, &spec, &one->written);
}

static px_err run_batches (pxi_resident *all, batch *batches, size_t n)
{
    const size_t depth = IN_FLIGHT + 2 * ((size_t)all->n_devices - 1);
    px_err err = PX_OK;
    for (size_t i = 0; i < n + 2 * depth; i++) {
        if (i < n && err == PX_OK)
            err = begin_read (all, &batches[i]);
        if (i >= depth && i - depth < n && err == PX_OK)
            err = begin_write (all, &batches[i - depth]);
        if (i < 2 * depth)
            continue;
        batch *oldest = &batches[i - 2 * depth];
        if (oldest->written && err == PX_OK)
            err = pxi_sent_wait (all, oldest->written, NULL);
        pxi_sent_release (&oldest->written);
        pxi_sent_release (&oldest->read);
    }
    return err;
}

px_err pxi_moves_run (pxi_resident *all, pxi_moves *moves, px_err err)
{
    if (err == PX_OK && moves->n) {
        batch *batches = calloc (moves->n, sizeof *batches);
        err = batches ? run_batches (all, batches, form_batches (moves, batches)) : PX_ENOMEM;
        free (batches);
    }
    free (moves->all);
    *moves = (pxi_moves){0};
    return err;
}
