/* A local chunk writes to the program's memory, so it must run at most once, although the core may start a subtask
 * several times. The first to take a chunk wins: a local attempt when it starts, a remote one when its result arrives.
 *
 * Chunks are added in descending order. So the root, which takes the newest subtask, works from the front of the loop,
 * and other peers from its end. With one local slot, all effects of items then happen in the order of a serial loop. */
#include "snapshot/round.h"

#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "snapshot/explain.h"
#include "snapshot/slot.h"

enum { CHUNKS_MAX = 1 << 16 };
#define STEP_NS 1000.0 /* least time of one call in a sandbox */

typedef struct pxi_round_chunk {
    uint64_t begin, end;
    atomic_bool is_taken;
} chunk;

void pxi_branching_init (pxi_branching *of, pxi_round *round, uint64_t snapshot)
{
    *of = (pxi_branching){.round = round, .snapshot = snapshot, .limit = round->loop->limit};
    pthread_mutex_init (&of->order, NULL);
}

static void count_time (pxi_branching *of, const chunk *done, uint64_t ns)
{
    of->ns += ns;
    of->n_timed += done->end - done->begin;
}

/* ---- local chunks ----------------------------------------------------------------------------- */

static void run_chunk (pxi_branching *of, chunk *taken)
{
    pxi_loop *loop = of->round->loop;
    const uint64_t began_ns = pxi_clock_ns ();
    fenv_t before;
    if (taken->begin >= loop->limit)
        return;
    fegetenv (&before);
    fesetenv (&loop->modes);
    pxi_slot_run_chunk (loop, taken->begin, taken->end);
    fesetenv (&before);
    count_time (of, taken, pxi_clock_ns () - began_ns);
}

/* An ordered loop runs its lowest chunk instead of the given one, which is then left for the next round. */
void pxi_branching_run_here (pxi_branching *of, const pxi_loop_chunk *given)
{
    chunk *wanted = &of->chunks[given->index];
    if (!of->round->loop->is_ordered) {
        if (!atomic_exchange (&wanted->is_taken, true))
            run_chunk (of, wanted);
        return;
    }
    pthread_mutex_lock (&of->order);
    while (!wanted->is_taken && of->chunks[of->n_taken].is_taken)
        of->n_taken++;
    if (!wanted->is_taken) {
        of->chunks[of->n_taken].is_taken = true;
        run_chunk (of, &of->chunks[of->n_taken]);
    }
    pthread_mutex_unlock (&of->order);
}

/* ---- remote results --------------------------------------------------------------------------- */

/* Return the note after `note`, or the first one if that is NULL. NULL: there is none, or it is cut short. */
static const pxi_chunk_note *next_note (const pxi_chunk_result *result, const pxi_chunk_note *note)
{
    const uint64_t at = note ? (uint64_t)((const char *)note - (const char *)result) +
                                   pxi_chunk_note_size (note->kind, note->size)
                             : sizeof *result;
    note = (const pxi_chunk_note *)(const void *)((const char *)result + at);
    return at + sizeof *note <= result->size &&
                   at + pxi_chunk_note_size (note->kind, note->size) <= result->size
               ? note
               : NULL;
}

/* Return whether all changes lie in the chunk's rows, and each total is there once. */
static bool is_valid (const pxi_loop *loop, const chunk *of, const pxi_chunk_result *result)
{
    pxi_rows rows = pxi_loop_rows (loop, of->begin, of->end);
    pxi_extent row = {0, 0};
    uint64_t unit = loop->def.pack ? of->begin : of->end;
    for (const pxi_chunk_note *note = NULL; (note = next_note (result, note));) {
        if (note->kind == PXI_CHUNK_PACKED && (unit == of->end || note->where != unit))
            return false;
        if (note->kind == PXI_CHUNK_PACKED)
            unit = loop->def.make_total ? unit + 1 : of->end;
        while (note->kind == PXI_CHUNK_CHANGE &&
               (note->where < row.begin || note->size > pxi_above (row.end, note->where))) {
            if (!pxi_rows_next (&rows, &row))
                return false;
        }
    }
    return unit == of->end;
}

static void apply_change (const pxi_chunk_note *note)
{
    uint8_t *to = (uint8_t *)note->where;
    const uint8_t *from = (const uint8_t *)(note + 1), *mask = from + note->size;
    for (size_t at = 0; at < note->size; at += 8) {
        unsigned bits = mask[at / 8] & (0xffu >> pxi_above (at + 8, note->size));
        if (bits == 0xff)
            memcpy (to + at, from + at, 8);
        for (bits = bits == 0xff ? 0 : bits; bits; bits &= bits - 1)
            to[at + (size_t)__builtin_ctz (bits)] = from[at + (size_t)__builtin_ctz (bits)];
    }
}

static void apply (pxi_branching *of, const chunk *taken, const pxi_chunk_result *result)
{
    pxi_loop *loop = of->round->loop;
    fenv_t before;
    fegetenv (&before);
    fesetenv (&loop->modes);
    for (const pxi_chunk_note *note = NULL; (note = next_note (result, note));) {
        if (note->kind == PXI_CHUNK_CHANGE)
            apply_change (note);
        else if (note->kind == PXI_CHUNK_TEXT)
            pxi_loop_print (loop, taken->begin, (int)note->where, note + 1, note->size);
        else if (note->kind == PXI_CHUNK_PACKED)
            pxi_loop_unpack (loop, note->where, loop->def.make_total ? note->where + 1 : taken->end,
                             note + 1, note->size);
    }
    fesetenv (&before);
    of->round->n_remote += taken->end - taken->begin;
    count_time (of, taken, result->run_ns);
}

static void stop (pxi_branching *of, const char *what)
{
    of->end = PXI_ROUND_STOPPED;
    pxi_format (of->round->why, sizeof of->round->why, "on %s, %s", of->peer, what);
}

/* A chunk that has ended the loop remotely runs again here, where its exception belongs. */
static void take_result (pxi_branching *of, chunk *from, const pxi_chunk_result *result)
{
    pxi_loop *loop = of->round->loop;
    const pxi_chunk_note *first = next_note (result, NULL);
    pxi_format (of->peer, sizeof of->peer, "%.*s", PX_NAME_SIZE_MAX, result->peer);
    if (result->outcome == PXI_CHUNK_STOPPED && first && first->size == sizeof of->stop) {
        memcpy (&of->stop, first + 1, sizeof of->stop);
        of->has_stop = true;
        of->end = PXI_ROUND_STOPPED;
    } else if (result->outcome == PXI_CHUNK_ENDS_LOOP) {
        if (atomic_exchange (&from->is_taken, true))
            return;
        run_chunk (of, from);
        if (loop->limit >= from->end)
            stop (of, "an item, or the serialization of its result, throws an exception that it "
                      "does not throw on this host");
    } else if (result->outcome != PXI_CHUNK_DONE || !is_valid (loop, from, result)) {
        stop (of,
              "items return a malformed result. Check the loop's body for writes out of bounds");
    } else if (!atomic_exchange (&from->is_taken, true) && from->begin < loop->limit) {
        apply (of, from, result);
    }
}

/* A local attempt has an empty result. An error cancels the rest of the branch. */
static px_err react (void *context, uint64_t index, const px_outcome *outcome)
{
    pxi_branching *of = context;
    const pxi_chunk_result *result = outcome->bytes;
    const px_failure *failure = outcome->n_failures ? outcome->failures : NULL;
    if (outcome->code != PX_OK) {
        pxi_format (of->peer, sizeof of->peer, "%s",
                    failure && failure->peer ? failure->peer : "a worker");
        stop (of, failure && failure->message ? failure->message : px_err_text (outcome->code));
    } else if (outcome->bytes_size >= sizeof *result && outcome->bytes_size == result->size) {
        pthread_mutex_lock (&of->order);
        take_result (of, &of->chunks[of->n_chunks - 1 - index], result);
        pthread_mutex_unlock (&of->order);
    }
    return of->end == PXI_ROUND_DONE && of->round->loop->limit == of->limit ? PX_OK : PX_ECANCELLED;
}

/* ---- the branch ------------------------------------------------------------------------------- */

static bool cut (pxi_branching *of, uint64_t grain)
{
    const pxi_loop *loop = of->round->loop;
    const uint64_t n_left = pxi_loop_left (loop);
    grain = pxi_max (grain, n_left / CHUNKS_MAX + 1);
    of->chunks = calloc (n_left / grain + loop->n_work, sizeof *of->chunks);
    for (const pxi_units *range = loop->work; of->chunks && range < loop->work + loop->n_work;
         range++) {
        const uint64_t end = pxi_min (range->end, loop->limit);
        for (uint64_t at = range->next, n; at < end; at += n) {
            n = pxi_min (grain, end - at);
            of->chunks[of->n_chunks++] = (chunk){.begin = at, .end = at + n};
        }
    }
    return of->chunks != NULL;
}

static px_err add_chunks (pxi_branching *of, px_branch branch, px_task_fn *function)
{
    const pxi_round *round = of->round;
    const double item_ns =
        round->unit_ns * (double)round->loop->n_units / (double)round->loop->n_items;
    const double unit_bytes = pxi_loop_unit_bytes (round->loop);
    pxi_loop_chunk input = {
        .snapshot = of->snapshot,
        .step = item_ns > 0 && !round->has_crashed ? (uint64_t)(STEP_NS / item_ns) + 1 : 1};
    for (input.index = of->n_chunks; input.index--;) {
        input.begin = of->chunks[input.index].begin;
        input.end = of->chunks[input.index].end;
        input.work_s = round->unit_ns * (double)(input.end - input.begin) / 1e9;
        input.result_bytes = unit_bytes * (double)(input.end - input.begin);
        PX_TRY (px_branch_add (branch, function, &input, sizeof input));
    }
    pxi_stragglers_await_slot (round->stragglers);
    return px_branch_join (branch);
}

void pxi_branching_run (pxi_branching *of, px_task *root, px_task_fn *function)
{
    char name[PX_POINT_SIZE_MAX + 1];
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    options.react = react;
    options.react_context = of;
    options.subtasks_max = UINT32_MAX;
    pxi_format (name, sizeof name, "%s.grain", of->round->point);
    px_err err = cut (of, px_tunable (root, name, of->round->grain))
                     ? px_branch_open (root, of->round->point, &options, &branch)
                     : PX_ENOMEM;
    if (err == PX_OK) {
        err = add_chunks (of, branch, function);
        px_branch_close (branch);
    }
    if (err != PX_OK && of->end == PXI_ROUND_DONE && of->round->loop->limit == of->limit) {
        of->end = PXI_ROUND_FAILED;
        pxi_format (of->round->why, sizeof of->round->why,
                    "running the loop's items as subtasks failed: %s", px_err_text (err));
    }
}

/* Replace the loop's work by the chunks that nobody has taken. */
static void keep_rest (const pxi_branching *of)
{
    pxi_loop *loop = of->round->loop;
    free (loop->work);
    loop->work = aligned_alloc (_Alignof(pxi_units), (of->n_chunks + 1) * sizeof *loop->work);
    loop->n_work = 0;
    for (const chunk *at = of->chunks; at < of->chunks + of->n_chunks; at++) {
        if (at->is_taken)
            continue;
        if (!loop->work)
            loop->err = PX_ENOMEM;
        else if (loop->n_work && loop->work[loop->n_work - 1].end == at->begin)
            loop->work[loop->n_work - 1].end = at->end;
        else
            loop->work[loop->n_work++] = (pxi_units){.next = at->begin, .end = at->end};
    }
}

pxi_round_end pxi_branching_end (pxi_branching *of)
{
    pxi_round *round = of->round;
    if (of->chunks)
        keep_rest (of);
    if (of->n_timed)
        round->unit_ns = (double)(of->ns + 1) / (double)of->n_timed;
    round->has_crashed = of->has_stop && of->stop.kind == PXI_STOP_CRASH;
    if (of->has_stop)
        pxi_stop_explain (&of->stop, &round->loop->def, of->peer, round->why, sizeof round->why);
    free (of->chunks);
    pthread_mutex_destroy (&of->order);
    return of->end;
}
