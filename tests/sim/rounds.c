/* Rounds of parallel loops by seed: the arbiter of src/snapshot, with simulated threads, workers and faults.
 *
 *     rounds A..B
 *
 * A seed draws a loop, its hosts and the rates of faults, and then the order of all events. The checkers keep their own
 * record of each chunk, from the steps that the threads get. After some events the faults stop, and the round must end.
 * Threads sleep as they do in round.c, so a missing wake-up fails a seed too. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/prng.h"
#include "core/limits.h"
#include "snapshot/arbiter.h"

enum { THREADS_MAX = 6, PEERS_MAX = 5, UNITS_MAX = 600, RANGES_MAX = 4, CALLS = 3 };
enum { EVENTS_MAX = 1000000, SEEDS_FOR_ALL_CASES = 1000 };
/* The promise of docs/design/snapshots.md. */
enum { PASSES_MAX = 32, HELD_BYTES_MAX = 64 << 20 };

/* A range of seeds must contain all of these, or it proves little. */
/* clang-format off */
#define CASES(X) \
    X (whole_round) X (rest) X (late_result) X (given_back) X (speculation) X (kept_tail) \
    X (run_again) X (false_end) X (dropped) X (conflict) X (busy) X (given_up) X (pause) \
    X (wait) X (full) X (applied) X (written) X (refused) X (yield) X (awaited) \
    X (after_end)
/* clang-format on */
#define CASE_NUMBER(name) SAW_##name,
#define CASE_NAME(name) #name,
enum { CASES (CASE_NUMBER) N_CASES };
static uint64_t n_seen[N_CASES];

typedef enum phase {
    STRAGGLING, /* in an item from before the round */
    STRAYING,   /* counted as running, but it finds that the team has paused */
    AWAKE,
    ASKING,
    PERFORMING,
    WAITING,
    YIELDING,
    ASLEEP,
    GONE
} phase;

typedef struct thread {
    phase phase;
    uint64_t epoch;
    pxi_arbiter_step step;
    pxi_arbiter_verdict last;
} thread;

/* The checkers' record of a chunk. */
typedef struct record {
    uint64_t peer;      /* that has its attempt; 0 = none */
    uint64_t repeat_ns; /* when the core's local attempt asks again; 0 = there is none */
    uint64_t size_bytes;
    bool was_sent, is_frozen, was_repeated;
    bool is_spent; /* its attempt has ended without a result that counts */
    bool has_result, ends_loop, is_checked, is_refused;
    bool is_in_step, has_started, has_effects;
} record;

typedef struct rates {
    uint32_t loss, freeze, duplicate, repeat, stop, exception, invalid, conflict, busy, stray,
        yield;
} rates;

typedef struct world {
    pxi_prng prng;
    pxi_homes homes;
    /* The state of one round. */
    struct {
        pxi_loop loop;
        pxi_loop_chunks chunks;
        pxi_arbiter arbiter;
        pxi_arbiter_setup setup;
        rates ppm;
        uint32_t n_peers, peer_slots, local_ppm, brief_factor;
        uint64_t result_bytes_max, now_ns, epoch;
        thread threads[THREADS_MAX];
        record records[UNITS_MAX];
        bool was_left[UNITS_MAX];
        pxi_round_end end; /* that the events so far demand */
        uint64_t n_passed, held_bytes;
        bool is_refused[PEERS_MAX + 1]; /* the core asks no more for this worker */
        bool items_wait;                /* for all earlier ones, so each remote item stops */
        bool is_healed, is_closed, is_settling;
    } round;
} world;

static char replay[128];

static void print_replay (int signal)
{
    (void)!write (STDOUT_FILENO, replay, strlen (replay));
    _exit (1);
}

#define CHECK(condition, promise)                                                                  \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            printf ("# broken: %s (line %d)\n", promise, __LINE__);                                \
            fflush (stdout);                                                                       \
            print_replay (0);                                                                      \
        }                                                                                          \
    } while (0)

static uint64_t below (world *w, uint64_t n)
{
    return pxi_prng_below (&w->prng, n);
}

static bool is_faulty (world *w, uint32_t ppm)
{
    return !w->round.is_healed && pxi_prng_chance (&w->prng, ppm);
}

/* ---- what the checkers know ------------------------------------------------------------------- */

static uint32_t n_in_phase (const world *w, phase wanted)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < w->round.setup.slots; i++)
        n += w->round.threads[i].phase == wanted;
    return n;
}

static uint32_t n_performing (const world *w, pxi_arbiter_action action, bool compares)
{
    uint32_t n = 0;
    for (const thread *at = w->round.threads; at < w->round.threads + w->round.setup.slots; at++)
        n += at->phase == PERFORMING && at->step.action == action && at->step.compares == compares;
    return n;
}

static uint32_t n_in_items (const world *w)
{
    return n_in_phase (w, STRAGGLING) + n_performing (w, PXI_ARBITER_RUN, false);
}

static bool has_ended_early (const world *w)
{
    return w->round.end != PXI_ROUND_DONE || w->round.loop.limit != w->round.setup.limit;
}

static bool is_validated (const world *w)
{
    return w->round.setup.may_overlap || w->round.setup.nests;
}

static bool is_held (const record *chunk)
{
    return chunk->is_checked && !chunk->has_effects && !chunk->is_refused;
}

static bool is_full (const world *w)
{
    return w->round.n_passed > (uint64_t)PASSES_MAX * w->round.setup.slots ||
           w->round.held_bytes > HELD_BYTES_MAX;
}

static void expect_end (world *w, pxi_round_end end)
{
    w->round.end = end > w->round.end ? end : w->round.end;
}

/* ---- the driver's lock ------------------------------------------------------------------------ */

static pxi_arbiter *enter (world *w)
{
    pxi_arbiter_observe (&w->round.arbiter,
                         (pxi_arbiter_facts){w->round.now_ns, w->round.loop.limit,
                                             w->round.now_ns * w->round.brief_factor,
                                             n_in_items (w) + n_in_phase (w, STRAYING),
                                             is_faulty (w, w->round.ppm.yield) ? PX_FOREVER : 0});
    return &w->round.arbiter;
}

static void leave (world *w)
{
    pxi_arbiter *arbiter = &w->round.arbiter;
    size_t n_unfinished = 0, n_free = 0;
    w->round.epoch += arbiter->has_news;
    arbiter->has_news = false;
    for (const record *at = w->round.records; at < w->round.records + w->round.chunks.n; at++) {
        n_unfinished += (!at->has_result || at->ends_loop) && !at->has_effects;
        n_free += !at->has_result && !at->has_started && !at->peer;
    }
    CHECK (arbiter->end == w->round.end, "the round ends for the gravest reason so far");
    CHECK (pxi_arbiter_n_unfinished (arbiter) == n_unfinished, "unfinished chunks are counted");
    CHECK (pxi_arbiter_n_offered (arbiter) <= (has_ended_early (w) ? 0 : n_free),
           "only free chunks are offered, and none after an early end");
    for (const thread *at = w->round.threads; at < w->round.threads + w->round.setup.slots; at++) {
        if (at->phase != ASLEEP || at->epoch != w->round.epoch)
            continue;
        CHECK (!pxi_arbiter_has_work (arbiter) || is_full (w), "threads are woken for work");
        CHECK (at != w->round.threads || !pxi_arbiter_is_over (arbiter),
               "the caller is woken when the round is over");
    }
}

/* ---- the cluster ------------------------------------------------------------------------------ */

static bool pick (world *w, uint64_t peer)
{
    size_t index, n_attempts = 0;
    for (size_t i = 0; i < w->round.chunks.n; i++)
        n_attempts += w->round.records[i].peer == peer && !w->round.records[i].is_frozen;
    if (n_attempts >= w->round.peer_slots || w->round.is_refused[peer] ||
        !pxi_arbiter_n_offered (&w->round.arbiter))
        return false;
    if (pxi_arbiter_pick (enter (w), peer, &index)) {
        CHECK (index < w->round.chunks.n, "a worker gets a chunk of the round");
        record *chunk = &w->round.records[index];
        CHECK (!has_ended_early (w), "nothing is picked after an early end");
        CHECK (!chunk->peer && !chunk->has_result && !chunk->has_started,
               "a worker gets a chunk that nobody has");
        CHECK (!w->round.setup.may_run_here || index >= w->round.setup.n_free,
               "the first chunks are for the free local threads");
        chunk->peer = peer;
        chunk->was_sent = true;
        chunk->is_frozen = is_faulty (w, w->round.ppm.freeze);
    } else if (pxi_arbiter_n_offered (&w->round.arbiter)) {
        n_seen[SAW_refused]++;
        w->round.is_refused[peer] = true;
        CHECK (w->round.setup.may_run_here,
               "a worker is refused only if local threads can run the rest");
    } else {
        n_seen[SAW_kept_tail] += !has_ended_early (w);
    }
    leave (w);
    return true;
}

static void end_attempt (record *chunk)
{
    chunk->peer = chunk->repeat_ns = 0;
    chunk->is_frozen = false;
}

static void give_back (world *w, size_t index)
{
    n_seen[SAW_given_back]++;
    w->round.records[index].is_spent = false;
    end_attempt (&w->round.records[index]);
    pxi_arbiter_give_back (enter (w), index);
    leave (w);
}

static void stop (world *w, pxi_round_end end)
{
    expect_end (w, end);
    pxi_arbiter_stop (enter (w), end);
    leave (w);
}

static void arrive (world *w, size_t index)
{
    record *chunk = &w->round.records[index];
    const bool ends_loop = is_faulty (w, w->round.ppm.exception);
    const uint64_t size_bytes = below (w, w->round.result_bytes_max);
    const bool is_first = !chunk->has_result && !chunk->has_started && !has_ended_early (w);
    chunk->is_spent |= chunk->peer && !is_first;
    end_attempt (chunk);
    pxi_chunk_result result = {size_bytes,
                               .outcome = ends_loop ? PXI_CHUNK_ENDS_LOOP : PXI_CHUNK_DONE};
    result.run_ns = below (w, 100 * PXI_MS);
    result.wait_ns = below (w, 8) ? 0 : below (w, PXI_SECOND);
    const bool counts = pxi_arbiter_arrive (enter (w), index, &result);
    CHECK (counts == is_first, "a result counts if it is the first to take its chunk");
    n_seen[SAW_late_result] += !counts;
    if (counts) {
        chunk->has_result = true;
        chunk->ends_loop = ends_loop;
        chunk->size_bytes = size_bytes;
    }
    leave (w);
}

static void repeat (world *w, size_t index)
{
    record *chunk = &w->round.records[index];
    const uint64_t wait_ns = pxi_arbiter_repeat (enter (w), index, (pxi_worker_state)below (w, 3));
    CHECK (!wait_ns == chunk->has_effects || chunk->has_result,
           "a local attempt lasts until its chunk has run");
    chunk->was_repeated = true;
    chunk->repeat_ns = wait_ns == PX_FOREVER ? PX_FOREVER : w->round.now_ns + wait_ns;
    if (!wait_ns)
        end_attempt (chunk);
    leave (w);
}

/* Return false if the chunk's attempt waits for something else. The core repeats a frozen attempt sooner or later. */
static bool advance_attempt (world *w, size_t index)
{
    record *chunk = &w->round.records[index];
    if (!chunk->peer) {
        const bool is_duplicate = chunk->was_sent && is_faulty (w, w->round.ppm.duplicate);
        if (is_duplicate)
            (below (w, 2) ? arrive : give_back) (w, index);
        return is_duplicate;
    }
    if (is_faulty (w, w->round.ppm.loss)) {
        give_back (w, index);
    } else if (w->round.items_wait || is_faulty (w, w->round.ppm.stop)) {
        end_attempt (chunk);
        chunk->is_spent = true;
        stop (w, w->round.items_wait || below (w, 8) ? PXI_ROUND_STOPPED : PXI_ROUND_NOBODY);
    } else if (!chunk->is_frozen && !is_faulty (w, w->round.ppm.repeat)) {
        arrive (w, index);
    } else if (chunk->repeat_ns == PX_FOREVER) {
        return !chunk->is_frozen;
    } else {
        w->round.now_ns = pxi_max (w->round.now_ns, chunk->repeat_ns);
        repeat (w, index);
    }
    return true;
}

static bool advance_cluster (world *w)
{
    const size_t n = w->round.chunks.n + w->round.n_peers;
    const size_t first = below (w, 2) ? w->round.chunks.n + below (w, PEERS_MAX) : below (w, n + 1);
    for (size_t i = 0; i < n && !w->round.is_closed; i++) {
        const size_t at = (first + i) % n;
        if (at < w->round.chunks.n ? advance_attempt (w, at) : pick (w, at - w->round.chunks.n + 1))
            return true;
    }
    return false;
}

/* ---- steps ------------------------------------------------------------------------------------ */

static void check_run (world *w, const thread *self)
{
    const record *chunk = &w->round.records[self->step.index];
    bool has_held = false, has_repeats = false;
    for (const record *at = w->round.records; at < w->round.records + w->round.chunks.n; at++) {
        has_held |= is_held (at);
        has_repeats |= at->was_repeated;
        /* If another loop uses the outputs, the program has other threads, and so no order. */
        CHECK (!w->round.setup.is_ordered || at >= chunk || at->has_effects ||
                   (is_held (at) && self->last == PXI_ARBITER_BUSY),
               "an ordered loop runs a chunk after all earlier ones");
    }
    CHECK (!has_ended_early (w) || (n_in_items (w) + n_in_phase (w, STRAYING) &&
                                    w->round.loop.limit == w->round.setup.limit),
           "after an early end, a chunk starts only while other items may wait for it");
    n_seen[SAW_after_end] += has_ended_early (w);
    CHECK (!chunk->has_result || chunk->ends_loop, "a chunk with a result does not run");
    CHECK (!n_performing (w, PXI_ARBITER_APPLY, false), "no chunk starts during a validation");
    CHECK (w->round.setup.may_run_here || chunk->was_repeated || chunk->ends_loop ||
               has_ended_early (w) ||
               ((w->round.setup.is_ordered || w->round.setup.may_wait) && has_repeats),
           "a host that is not to run items runs only what it must");
    CHECK (self->step.was_away == (chunk->peer || chunk->ends_loop || chunk->is_spent),
           "a chunk that was sent is counted once");
    CHECK (!is_full (w), "local slots pause if too many results wait");
    w->round.n_passed += has_held;
    n_seen[SAW_speculation] += chunk->was_repeated;
    n_seen[SAW_run_again] += chunk->ends_loop;
}

static void check_use (world *w, pxi_arbiter_step step)
{
    const record *chunk = &w->round.records[step.index];
    CHECK (chunk->has_result && !chunk->ends_loop, "only a complete result is used");
    CHECK (chunk->is_checked == (step.action != PXI_ARBITER_CHECK), "it is first checked, once");
    CHECK (step.action == PXI_ARBITER_WRITE ||
               w->round.chunks.all[step.index].begin < w->round.loop.limit,
           "a result after the end of the loop is not used");
    CHECK (step.action != PXI_ARBITER_WRITE || !is_validated (w), "results are validated");
    if (step.compares || step.action == PXI_ARBITER_APPLY)
        CHECK (!n_performing (w, PXI_ARBITER_APPLY, false), "nothing disturbs a validation");
    if (step.action != PXI_ARBITER_APPLY)
        return;
    CHECK (is_validated (w), "results are validated only if that is needed");
    CHECK (!n_performing (w, PXI_ARBITER_CHECK, true), "no result is applied during a comparison");
    CHECK (!w->round.setup.may_overlap || !n_in_items (w),
           "no result is applied while a local item runs, if outputs overlap");
    n_seen[SAW_full] += is_full (w);
    w->round.n_passed = w->round.held_bytes = 0;
}

static void begin_step (world *w, thread *self, pxi_arbiter_step step)
{
    CHECK (step.index < w->round.chunks.n, "a thread gets a chunk of the round");
    record *chunk = &w->round.records[step.index];
    CHECK (!chunk->has_effects, "the effects of a chunk happen at most once");
    CHECK (!chunk->is_in_step, "only one thread has a chunk");
    CHECK (!chunk->is_refused, "a refused result stays refused");
    self->step = step;
    if (step.action == PXI_ARBITER_RUN)
        check_run (w, self);
    else
        check_use (w, step);
    chunk->is_in_step = chunk->has_started = true;
    self->phase = PERFORMING;
}

static void throw_in (world *w, uint64_t begin, uint64_t end)
{
    w->round.loop.limit = pxi_min (w->round.loop.limit, begin + below (w, end - begin));
}

static pxi_arbiter_verdict draw_verdict (world *w, pxi_arbiter_step step)
{
    const rates *ppm = &w->round.ppm;
    if (step.action == PXI_ARBITER_CHECK && is_faulty (w, ppm->invalid))
        return PXI_ARBITER_INVALID;
    if (step.action == PXI_ARBITER_APPLY && pxi_prng_chance (&w->prng, ppm->busy))
        return PXI_ARBITER_BUSY; /* other loops need not heal */
    if ((step.action == PXI_ARBITER_APPLY || step.compares) && is_faulty (w, ppm->conflict))
        return PXI_ARBITER_CONFLICT;
    return PXI_ARBITER_OK;
}

static void take_effect (world *w, size_t index)
{
    record *chunk = &w->round.records[index];
    const pxi_chunk_units *units = &w->round.chunks.all[index];
    chunk->has_effects = true;
    if (chunk->ends_loop ? below (w, 4) : is_faulty (w, w->round.ppm.exception))
        throw_in (w, units->begin, units->end);
    if (chunk->ends_loop && w->round.loop.limit >= units->end) {
        n_seen[SAW_false_end]++;
        expect_end (w, PXI_ROUND_STOPPED);
    }
}

/* When a round settles, the arbiter chooses the moment at which it gives up. */
static void note_busy (world *w)
{
    n_seen[SAW_busy]++;
    if (!w->round.is_settling || w->round.arbiter.end != PXI_ROUND_FAILED)
        return;
    n_seen[SAW_given_up]++;
    expect_end (w, PXI_ROUND_FAILED);
}

static void end_step (world *w, thread *self)
{
    const pxi_arbiter_step step = self->step;
    record *chunk = &w->round.records[step.index];
    self->last = draw_verdict (w, step);
    chunk->is_in_step = false;
    chunk->is_refused = self->last == PXI_ARBITER_INVALID || self->last == PXI_ARBITER_CONFLICT;
    if (chunk->is_refused) {
        expect_end (w, self->last == PXI_ARBITER_INVALID ? PXI_ROUND_STOPPED : PXI_ROUND_FAILED);
    } else if (step.action == PXI_ARBITER_CHECK) {
        chunk->is_checked = true;
        w->round.held_bytes += is_validated (w) ? chunk->size_bytes : 0;
    } else if (self->last == PXI_ARBITER_OK) {
        take_effect (w, step.index);
    }
    const pxi_arbiter_step next = pxi_arbiter_report (enter (w), step, self->last);
    n_seen[SAW_conflict] += self->last == PXI_ARBITER_CONFLICT;
    n_seen[SAW_applied] += step.action == PXI_ARBITER_APPLY && chunk->has_effects;
    n_seen[SAW_written] += step.action == PXI_ARBITER_WRITE;
    if (self->last == PXI_ARBITER_BUSY)
        note_busy (w);
    if (step.action == PXI_ARBITER_RUN && step.was_away && chunk->repeat_ns)
        chunk->repeat_ns = w->round.now_ns;
    self->phase = ASKING;
    if (next.action != PXI_ARBITER_IDLE)
        begin_step (w, self, next);
    leave (w);
}

/* ---- threads ---------------------------------------------------------------------------------- */

static void fall_asleep (world *w, thread *self)
{
    const bool is_caller = self == w->round.threads;
    w->round.is_closed |= is_caller && pxi_arbiter_is_over (&w->round.arbiter);
    self->phase = is_caller && w->round.is_closed ? GONE : ASLEEP;
}

static const record *first_open (const world *w)
{
    return &w->round.records[w->round.arbiter.first_open];
}

static void ask (world *w, thread *self)
{
    const pxi_arbiter_step step = pxi_arbiter_next (enter (w), self->last);
    if (step.action == PXI_ARBITER_WAIT) {
        n_seen[SAW_wait]++;
        self->phase = WAITING;
        leave (w);
        return;
    }
    for (uint32_t i = 0; i < w->round.setup.slots && step.action != PXI_ARBITER_APPLY; i++) {
        if (w->round.threads[i].phase == WAITING)
            w->round.threads[i].phase = ASKING;
    }
    if (step.action == PXI_ARBITER_PAUSE) {
        CHECK (w->round.is_settling && w->round.setup.nests, "only a nest waits for other loops");
        n_seen[SAW_pause]++;
        w->round.now_ns += PXI_MS;
    } else if (step.action == PXI_ARBITER_YIELD) {
        const bool awaits = step.until_ns != w->round.arbiter.facts.yield_until_ns;
        CHECK (!awaits || (w->round.setup.is_ordered && first_open (w)->peer),
               "a thread yields only if it is asked to, or if its next chunk is away");
        CHECK (step.until_ns > w->round.now_ns, "a thread yields until a later time");
        n_seen[awaits ? SAW_awaited : SAW_yield]++;
        self->phase = YIELDING;
    } else if (step.action == PXI_ARBITER_IDLE) {
        fall_asleep (w, self);
    } else {
        begin_step (w, self, step);
    }
    self->last = PXI_ARBITER_OK;
    leave (w);
}

/* Return whether an item must wait for some of the first `n` chunks. */
static bool is_blocked (const world *w, size_t n)
{
    for (size_t i = 0; w->round.items_wait && i < n; i++) {
        if (!w->round.records[i].has_effects)
            return true;
    }
    return false;
}

/* Return false if the thread cannot go on. As in a team, only later threads wait in items from before the round. */
static bool advance_thread (world *w, thread *self)
{
    const bool is_caller = self == w->round.threads;
    switch (self->phase) {
    case STRAGGLING:
        if (is_blocked (w, w->round.chunks.n * (size_t)(self - w->round.threads) /
                               w->round.setup.slots))
            return false;
        if (is_faulty (w, w->round.ppm.exception))
            throw_in (w, 0, w->round.setup.limit);
        /* fall through */
    case STRAYING:
    case YIELDING:
        self->epoch = w->round.epoch;
        self->phase = ASKING;
        return true;
    case AWAKE:
        self->epoch = w->round.epoch;
        self->phase = is_caller || pxi_arbiter_has_work (enter (w)) ? ASKING : ASLEEP;
        if (!is_caller)
            leave (w);
        return true;
    case ASKING:
        ask (w, self);
        return true;
    case PERFORMING:
        if (self->step.action == PXI_ARBITER_RUN && is_blocked (w, self->step.index))
            return false;
        if (self->step.action != PXI_ARBITER_RUN || pxi_prng_chance (&w->prng, w->round.local_ppm))
            end_step (w, self);
        return true;
    case ASLEEP:
        if (w->round.is_closed || self->epoch != w->round.epoch) {
            self->phase = w->round.is_closed ? GONE : AWAKE;
            return true;
        }
        if (!is_faulty (w, w->round.ppm.stray))
            return false;
        self->phase = !is_caller && below (w, 2) ? STRAYING : AWAKE;
        return true;
    default:
        return false;
    }
}

static bool advance_threads (world *w)
{
    const uint32_t n = w->round.setup.slots, first = (uint32_t)below (w, n);
    for (uint32_t i = 0; i < n; i++) {
        if (advance_thread (w, &w->round.threads[(first + i) % n]))
            return true;
    }
    return false;
}

/* ---- a round ---------------------------------------------------------------------------------- */

/* Most seeds have only a few kinds of faults, so that these get deep into a round. */
static uint32_t draw_rate (world *w, uint32_t most_ppm)
{
    return below (w, 3) ? 0 : most_ppm >> below (w, 6);
}

static void draw_loop (world *w)
{
    pxi_loop *loop = &w->round.loop;
    loop->limit = loop->n_units = 1 + below (w, below (w, 4) ? 40 : UNITS_MAX);
    loop->n_work = 1 + below (w, RANGES_MAX);
    loop->work = aligned_alloc (_Alignof(pxi_units), loop->n_work * sizeof *loop->work);
    for (size_t i = 0; i < loop->n_work; i++) {
        const uint64_t end = loop->n_units * (i + 1) / loop->n_work;
        const uint64_t next = pxi_min (loop->n_units * i / loop->n_work + below (w, 3), end);
        loop->work[i] = (pxi_units){.next = next, .end = end};
        for (uint64_t unit = next; unit < end; unit++)
            w->round.was_left[unit] = true;
    }
    if (!below (w, 8))
        loop->limit = 1 + below (w, loop->n_units);
}

static void draw_hosts (world *w)
{
    px_peer_other others[PEERS_MAX];
    pxi_arbiter_setup *setup = &w->round.setup;
    size_t n_known = 0;
    w->round.n_peers = (uint32_t)below (w, PEERS_MAX + 1);
    w->round.peer_slots = 1 + (uint32_t)below (w, 4);
    for (uint64_t peer = 1; peer <= PEERS_MAX; peer++) {
        if (below (w, 4))
            others[n_known++] = (px_peer_other){.id = peer, .slots = (uint32_t)below (w, 5)};
    }
    *setup = (pxi_arbiter_setup){&w->round.chunks, &w->homes, .limit = w->round.loop.limit};
    setup->slots = below (w, 4) ? 1 + (uint32_t)below (w, THREADS_MAX) : 1;
    setup->is_ordered = setup->slots == 1 && below (w, 8);
    setup->may_run_here = !w->round.n_peers || below (w, 4);
    setup->may_overlap = below (w, 2);
    setup->nests = !below (w, 3);
    const bool has_stragglers = setup->slots > 1 && !below (w, 4);
    setup->n_free = has_stragglers ? 0 : (uint32_t)below (w, setup->slots + 1);
    for (uint32_t i = 0; i < setup->slots; i++)
        w->round.threads[i].phase = has_stragglers && below (w, 2) ? STRAGGLING : AWAKE;
    pxi_homes_update (&w->homes, setup->slots, others, n_known);
}

static void begin_round (world *w)
{
    rates *ppm = &w->round.ppm;
    memset (&w->round, 0, sizeof w->round);
    draw_loop (w);
    draw_hosts (w);
    ppm->loss = draw_rate (w, 500000);
    ppm->freeze = draw_rate (w, 500000);
    ppm->duplicate = draw_rate (w, 50000);
    ppm->repeat = draw_rate (w, 500000);
    ppm->stop = draw_rate (w, 50000);
    ppm->exception = draw_rate (w, 100000);
    ppm->invalid = draw_rate (w, 100000);
    ppm->conflict = draw_rate (w, 100000);
    ppm->busy = draw_rate (w, 1000000);
    ppm->stray = 2 * draw_rate (w, 400000);
    ppm->yield = draw_rate (w, 900000);
    w->round.items_wait = w->round.loop.limit == w->round.loop.n_units && !below (w, 8);
    w->round.setup.may_wait = w->round.items_wait || !below (w, 16);
    if (w->round.items_wait)
        *ppm = (rates){.loss = ppm->loss, .stray = ppm->stray, .yield = ppm->yield};
    w->round.local_ppm = 1000000 >> below (w, 5);
    w->round.brief_factor = (uint32_t)below (w, 2) * THREADS_MAX;
    w->round.result_bytes_max = below (w, 4) ? 4096 : HELD_BYTES_MAX / 2;
    uint64_t grain = 1 + below (w, 4);
    CHECK (pxi_arbiter_init (&w->round.arbiter, pxi_loop_chunks_max (&w->round.loop, &grain)) &&
               pxi_loop_cut (&w->round.loop, grain, &w->round.chunks),
           "there is memory");
    pxi_arbiter_begin (&w->round.arbiter, &w->round.setup);
}

static void run_until_all_are_gone (world *w)
{
    const uint64_t n_faulty = below (w, 30 * w->round.chunks.n + 1);
    const uint32_t cluster_ppm = 800000 >> below (w, 5);
    for (uint64_t i = 0; n_in_phase (w, GONE) < w->round.setup.slots; i++) {
        CHECK (i < EVENTS_MAX, "the round ends after the faults have stopped");
        w->round.is_healed |= i >= n_faulty;
        w->round.now_ns += below (w, PXI_MS);
        const bool has_moved = pxi_prng_chance (&w->prng, cluster_ppm)
                                   ? advance_cluster (w) || advance_threads (w)
                                   : advance_threads (w) || advance_cluster (w);
        CHECK (has_moved, "some thread or worker can go on");
    }
}

static void check_rest (world *w)
{
    pxi_loop *loop = &w->round.loop;
    uint8_t n_runs[UNITS_MAX] = {0};
    for (size_t i = 0; i < w->round.chunks.n; i++) {
        const record *chunk = &w->round.records[i];
        const pxi_chunk_units *units = &w->round.chunks.all[i];
        const bool is_unused = chunk->has_result && !chunk->has_effects && !chunk->is_refused;
        n_seen[SAW_dropped] += is_unused && units->begin >= loop->limit;
        CHECK (!is_unused || chunk->ends_loop || units->begin >= loop->limit ||
                   (w->round.end >= PXI_ROUND_FAILED && w->round.ppm.busy),
               "no good result is wasted");
        for (uint64_t unit = units->begin; unit < units->end; unit++)
            n_runs[unit] += chunk->has_effects;
    }
    pxi_loop_keep_rest (loop, &w->round.chunks);
    CHECK (!loop->n_work || has_ended_early (w), "only an early end leaves a rest");
    n_seen[loop->n_work ? SAW_rest : SAW_whole_round]++;
    for (const pxi_units *range = loop->work; range < loop->work + loop->n_work; range++) {
        for (uint64_t unit = range->next; unit < range->end; unit++)
            n_runs[unit]++;
    }
    for (uint64_t unit = 0; unit < loop->n_units; unit++)
        CHECK (n_runs[unit] == w->round.was_left[unit] || (unit >= loop->limit && !n_runs[unit]),
               "each unit is done or left for the rest, exactly once");
}

static void play_round (world *w)
{
    begin_round (w);
    run_until_all_are_gone (w);
    pxi_arbiter_settle (enter (w));
    w->round.is_settling = true;
    w->round.threads->phase = ASKING;
    run_until_all_are_gone (w);
    pxi_arbiter_finish (&w->round.arbiter);
    check_rest (w);
    pxi_arbiter_fini (&w->round.arbiter);
    free (w->round.loop.work);
    pxi_homes_learn (&w->homes, 50.0 * PXI_MS, 100.0 * PXI_MS);
}

int main (int argc, char **argv)
{
    static const char *const names[] = {CASES (CASE_NAME)};
    static world w;
    char *dots = NULL;
    const uint64_t first = argc == 2 ? strtoull (argv[1], &dots, 10) : 0;
    if (!dots || strncmp (dots, "..", 2) != 0) {
        fprintf (stderr, "usage: rounds FIRST..LAST\n");
        return 2;
    }
    const uint64_t last = strtoull (dots + 2, NULL, 10);
    signal (SIGABRT, print_replay);
    for (uint64_t seed = first; seed <= last; seed++) {
        snprintf (replay, sizeof replay,
                  "not ok 1 - replay: rounds %" PRIu64 "..%" PRIu64 "\n1..1\n", seed, seed);
        pxi_prng_init (&w.prng, seed);
        w.homes = (pxi_homes){0};
        for (int i = 0; i < CALLS; i++)
            play_round (&w);
    }
    bool has_all = true;
    for (size_t i = 0; i < N_CASES; i++) {
        printf ("# %s: %" PRIu64 "\n", names[i], n_seen[i]);
        has_all &= n_seen[i] || last - first + 1 < SEEDS_FOR_ALL_CASES;
    }
    printf ("ok 1 - rounds keep their promises\n%sok 2 - the seeds reach each case\n1..2\n",
            has_all ? "" : "not ");
    return !has_all;
}
