/* A local chunk writes to the program's memory, so it must run at most once, although the core may start a subtask
 * several times. The first to take a chunk wins: a local attempt when it starts, a remote one when its result arrives.
 *
 * Chunks are added in descending order. So the root, which takes the newest subtask, works from the front of the loop,
 * and other peers from its end. With one local slot, all effects of items then happen in the order of a serial loop.
 *
 * If outputs may overlap, a remote result counts only if what it relies on still has its value from the snapshot. It
 * is then the same as if the chunk ran at that moment, so no local item may be running. Pausing the local slots for
 * each result would leave them idle, so results are held until those slots pause anyway, or until too many wait. */
#include "snapshot/round.h"

#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/thread.h"
#include "snapshot/explain.h"
#include "snapshot/result.h"
#include "snapshot/slot.h"

enum { CHUNKS_MAX = 1 << 16, HELD_BYTES_MAX = 64 << 20 };
/* Chunks that each local slot may start while results are held. A pause costs it about half a chunk. */
enum { PASSES_MAX = 32 };
#define STEP_NS 1000.0 /* least time of one call in a sandbox */

typedef struct pxi_round_chunk {
    uint64_t begin, end;
    atomic_bool is_taken;
} chunk;

typedef struct pxi_held_result {
    struct pxi_held_result *next;
    chunk *from;
    _Alignas(pxi_chunk_result) char result[];
} held_result;

void pxi_branching_init (pxi_branching *of, pxi_round *round, uint64_t snapshot)
{
    *of = (pxi_branching){.round = round, .snapshot = snapshot, .limit = round->loop->limit};
    of->overlap = pxi_overlap_of (&round->loop->def);
    pthread_mutex_init (&of->order, NULL);
    pxi_wait_init (&of->gate, &of->is_idle);
}

static void count_time (pxi_branching *of, const chunk *done, uint64_t ns)
{
    of->ns += ns;
    of->n_timed += done->end - done->begin;
}

/* ---- the gate: all functions but the last two are called with its lock ------------------------ */

static bool is_open (const pxi_branching *of)
{
    pxi_stragglers *stragglers = of->overlap == PXI_OVERLAP_NONE ? NULL : of->round->stragglers;
    return !of->n_running && (!stragglers || pxi_stragglers_wait_until (stragglers, 0));
}

/* The chunk runs again locally, with the rest of the loop. */
static void discard (pxi_branching *of, chunk *from, const pxi_chunk_result *result,
                     uintptr_t conflict)
{
    const pxi_loop *loop = of->round->loop;
    from->is_taken = false;
    of->end = PXI_ROUND_FAILED;
    of->has_stop = true;
    of->stop = (pxi_stop){.kind = PXI_STOP_CONFLICT,
                          .address = conflict,
                          .trace = {.item = pxi_loop_item (loop, from->begin),
                                    .end = pxi_loop_item (loop, from->end)}};
    pxi_format (of->peer, sizeof of->peer, "%.*s", PX_NAME_SIZE_MAX, result->peer);
}

/* Change the outputs, or return an address in the one that another item has changed. */
static uintptr_t write_outputs (const pxi_branching *of, const pxi_chunk_result *result)
{
    if (of->overlap == PXI_OVERLAP_NONE) {
        pxi_result_write (result);
        return 0;
    }
    uintptr_t conflict = pxi_overlap_lock (&of->round->loop->def);
    if (!conflict && !(conflict = pxi_result_find_conflict (result)))
        pxi_result_write (result);
    pxi_overlap_unlock ();
    return conflict;
}

static void apply (pxi_branching *of, chunk *taken, const pxi_chunk_result *result)
{
    pxi_loop *loop = of->round->loop;
    fenv_t before;
    if (taken->begin >= loop->limit)
        return;
    const uintptr_t conflict = write_outputs (of, result);
    if (conflict) {
        discard (of, taken, result, conflict);
        return;
    }
    fegetenv (&before);
    fesetenv (&loop->modes);
    pxi_result_unpack (result, loop, taken->begin, taken->end);
    fesetenv (&before);
    of->round->n_remote += taken->end - taken->begin;
    count_time (of, taken, result->run_ns);
}

static void apply_held (pxi_branching *of)
{
    for (held_result *held; (held = of->held); free (held)) {
        of->held = held->next;
        apply (of, held->from, (const pxi_chunk_result *)(const void *)held->result);
    }
    of->held_bytes = of->n_passed = 0;
}

static void enter_gate (pxi_branching *of)
{
    pthread_mutex_lock (&of->gate);
    while (of->n_running &&
           (of->held_bytes > HELD_BYTES_MAX || of->n_passed > (uint64_t)PASSES_MAX * of->n_running))
        pthread_cond_wait (&of->is_idle, &of->gate);
    of->n_passed += of->held != NULL;
    of->n_running++;
    pthread_mutex_unlock (&of->gate);
}

static void leave_gate (pxi_branching *of)
{
    pthread_mutex_lock (&of->gate);
    if (!--of->n_running)
        pthread_cond_broadcast (&of->is_idle);
    if (is_open (of))
        apply_held (of);
    pthread_mutex_unlock (&of->gate);
}

/* ---- local chunks ----------------------------------------------------------------------------- */

static void run_chunk (pxi_branching *of, chunk *taken)
{
    pxi_loop *loop = of->round->loop;
    const bool is_gated = of->overlap != PXI_OVERLAP_NONE;
    fenv_t before;
    if (taken->begin >= loop->limit)
        return;
    if (is_gated)
        enter_gate (of);
    const uint64_t began_ns = pxi_clock_ns ();
    fegetenv (&before);
    fesetenv (&loop->modes);
    pxi_slot_run_chunk (loop, taken->begin, taken->end);
    fesetenv (&before);
    count_time (of, taken, pxi_clock_ns () - began_ns);
    if (is_gated)
        leave_gate (of);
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

/* Without memory, the chunk is left for the next round. The first check races with local items. It only saves the
 * workers from running the whole loop in vain, and a value that an item is changing is a conflict anyway. */
static void take_done (pxi_branching *of, chunk *from, const pxi_chunk_result *result)
{
    if (is_open (of)) {
        apply_held (of);
        apply (of, from, result);
        return;
    }
    const uintptr_t conflict = pxi_result_find_conflict (result);
    held_result *held = conflict ? NULL : malloc (sizeof *held + result->size);
    if (conflict)
        discard (of, from, result, conflict);
    from->is_taken = held != NULL;
    if (!held)
        return;
    *held = (held_result){of->held, from};
    memcpy (held->result, result, result->size);
    of->held = held;
    of->held_bytes += result->size;
}

/* The first reason stands. */
static void stop (pxi_branching *of, const char *peer, const char *what)
{
    if (of->end != PXI_ROUND_DONE)
        return;
    of->end = PXI_ROUND_STOPPED;
    pxi_format (of->peer, sizeof of->peer, "%.*s", PX_NAME_SIZE_MAX, peer);
    pxi_format (of->round->why, sizeof of->round->why, "on %s, %s", of->peer, what);
}

/* A chunk that has ended the loop remotely runs again here, where its exception belongs. */
static void take_result (pxi_branching *of, chunk *from, const pxi_chunk_result *result)
{
    pxi_loop *loop = of->round->loop;
    const pxi_chunk_note *first = pxi_result_next (result, NULL);
    if (result->outcome == PXI_CHUNK_STOPPED && first && first->size == sizeof of->stop) {
        if (of->end == PXI_ROUND_DONE) {
            memcpy (&of->stop, first + 1, sizeof of->stop);
            of->has_stop = true;
        }
        stop (of, result->peer, "an item stops");
    } else if (result->outcome == PXI_CHUNK_ENDS_LOOP) {
        if (atomic_exchange (&from->is_taken, true))
            return;
        pthread_mutex_unlock (&of->gate);
        run_chunk (of, from);
        pthread_mutex_lock (&of->gate);
        if (loop->limit >= from->end)
            stop (of, result->peer,
                  "an item, or the serialization of its result, throws an exception that it "
                  "does not throw on this host");
    } else if (result->outcome != PXI_CHUNK_DONE ||
               !pxi_result_is_valid (result, loop, from->begin, from->end)) {
        stop (of, result->peer,
              "items return a malformed result. Check the loop's body for writes out of bounds");
    } else if (!atomic_exchange (&from->is_taken, true)) {
        take_done (of, from, result);
    }
}

/* A local attempt has an empty result. An error cancels the rest of the branch. */
static px_err react (void *context, uint64_t index, const px_outcome *outcome)
{
    pxi_branching *of = context;
    const pxi_chunk_result *result = outcome->bytes;
    const px_failure *failure = outcome->n_failures ? outcome->failures : NULL;
    const bool is_remote = outcome->code == PX_OK && outcome->bytes_size >= sizeof *result &&
                           outcome->bytes_size == result->size;
    if (is_remote)
        pthread_mutex_lock (&of->order);
    pthread_mutex_lock (&of->gate);
    if (is_remote)
        take_result (of, &of->chunks[of->n_chunks - 1 - index], result);
    else if (outcome->code != PX_OK)
        stop (of, failure && failure->peer ? failure->peer : "a worker",
              failure && failure->message ? failure->message : px_err_text (outcome->code));
    const bool goes_on = of->end == PXI_ROUND_DONE && of->round->loop->limit == of->limit;
    pthread_mutex_unlock (&of->gate);
    if (is_remote)
        pthread_mutex_unlock (&of->order);
    return goes_on ? PX_OK : PX_ECANCELLED;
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

/* The root of an ordered loop keeps the first chunk. If the core sent all chunks away and then repeated the last one
 * here, the first would run instead, and both remote attempts would be in vain. */
static px_err add_chunks (pxi_branching *of, px_branch branch, px_task_fn *function)
{
    const pxi_round *round = of->round;
    const double item_ns =
        round->unit_ns * (double)round->loop->n_units / (double)round->loop->n_items;
    const double unit_bytes = pxi_loop_unit_bytes (round->loop);
    pxi_loop_chunk input = {
        .snapshot = of->snapshot,
        .is_validated = of->overlap != PXI_OVERLAP_NONE,
        .step = item_ns > 0 && !round->has_crashed ? (uint64_t)(STEP_NS / item_ns) + 1 : 1};
    const size_t n_kept = round->loop->is_ordered && round->may_run_here && of->n_chunks;
    for (input.index = of->n_chunks; input.index-- > n_kept;) {
        input.begin = of->chunks[input.index].begin;
        input.end = of->chunks[input.index].end;
        input.work_s = round->unit_ns * (double)(input.end - input.begin) / 1e9;
        input.result_bytes = unit_bytes * (double)(input.end - input.begin);
        PX_TRY (px_branch_add (branch, function, &input, sizeof input));
    }
    pxi_stragglers_await_slot (round->stragglers);
    if (n_kept)
        pxi_branching_run_here (of, &(pxi_loop_chunk){.index = 0});
    return round->loop->limit == of->limit ? px_branch_join (branch) : PX_ECANCELLED;
}

void pxi_branching_run (pxi_branching *of, px_task *root, px_task_fn *function)
{
    char name[PX_POINT_SIZE_MAX + 1];
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_branch branch;
    if (of->overlap == PXI_OVERLAP_OBJECTS) {
        of->end = PXI_ROUND_FAILED;
        pxi_format (of->round->why, sizeof of->round->why,
                    "two of its outputs contain the same objects, which own memory. Declare each "
                    "object only once");
        return;
    }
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
    pthread_mutex_lock (&of->gate);
    if (err != PX_OK && of->end == PXI_ROUND_DONE && of->round->loop->limit == of->limit) {
        of->end = PXI_ROUND_FAILED;
        pxi_format (of->round->why, sizeof of->round->why,
                    "running the loop's items as subtasks failed: %s", px_err_text (err));
    }
    pthread_mutex_unlock (&of->gate);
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
    if (of->held)
        pxi_stragglers_await (round->stragglers, 0);
    apply_held (of);
    if (of->chunks)
        keep_rest (of);
    if (of->n_timed)
        round->unit_ns = (double)(of->ns + 1) / (double)of->n_timed;
    round->has_crashed = of->has_stop && of->stop.kind == PXI_STOP_CRASH;
    if (of->has_stop)
        pxi_stop_explain (&of->stop, &round->loop->def, of->peer, round->why, sizeof round->why);
    free (of->chunks);
    pthread_mutex_destroy (&of->order);
    pthread_mutex_destroy (&of->gate);
    pthread_cond_destroy (&of->is_idle);
    return of->end;
}
