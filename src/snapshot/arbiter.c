/* A local chunk writes to the program's memory, so it must run at most once, although the core may start a subtask
 * several times. The first to take a chunk wins: a local thread when it starts, a remote attempt when its result
 * arrives.
 *
 * An ordered loop always runs its lowest chunk that is not taken, even if that is away. With one local slot, all
 * effects of items then happen in the order of a serial loop. That discards the worker's progress, so the thread first
 * waits for the result, at most as long as its last chunk took.
 *
 * If outputs may overlap, a result counts only if what it relies on still has its value from the snapshot. It is then
 * the same as if the chunk ran at that moment, so no local item that could use those values may be running. Pausing the
 * local slots for each result would leave them idle, so results are held until those slots pause anyway, or until too
 * many wait. */
#include "snapshot/arbiter.h"

#include <assert.h>
#include <stdlib.h>

#include "base/assert.h"
#include "core/limits.h"
#include "snapshot/payoff.h"

#define RECHECK_NS (100 * PXI_MS)
#define NONE SIZE_MAX
enum { HELD_BYTES_MAX = 64 << 20 };
/* Chunks that each local slot may start while results are held. A pause costs it about half a chunk. */
enum { PASSES_MAX = 32 };
enum { SLOWED_MAX = 4 }; /* factor by which serving workers can slow down a local chunk */

typedef enum state {
    /* The chunk is open: nobody has taken it. */
    KEPT, /* for the local threads */
    WAITING,
    AWAY,
    RUNNING, /* in a local thread */
    /* It has a remote result. */
    ARRIVED,
    CHECKING,
    HELD,
    APPLYING,
    /* These are final. */
    DONE,
    DROPPED,   /* an earlier item has ended the loop */
    DISCARDED, /* it runs after the round */
} state;
static_assert (DISCARDED + 1 == PXI_ARBITER_STATES, "each state has a counter");

/* No state follows DONE, so the effects of a chunk happen at most once. */
static const unsigned successors[PXI_ARBITER_STATES] = {
    [KEPT] = 1 << KEPT | 1 << WAITING | 1 << RUNNING | 1 << ARRIVED,
    [WAITING] = 1 << KEPT | 1 << AWAY | 1 << RUNNING | 1 << ARRIVED,
    [AWAY] = 1 << KEPT | 1 << WAITING | 1 << RUNNING | 1 << ARRIVED,
    [RUNNING] = 1 << DONE,
    [ARRIVED] = 1 << CHECKING | 1 << DROPPED,
    [CHECKING] = 1 << HELD | 1 << APPLYING | 1 << DISCARDED,
    [HELD] = 1 << APPLYING | 1 << DROPPED | 1 << DISCARDED,
    [APPLYING] = 1 << DONE | 1 << HELD | 1 << DISCARDED};

typedef struct pxi_arbiter_entry {
    state state;
    bool is_wanted;              /* it is open, and is to run locally */
    bool ends_loop;              /* it has done so on a worker */
    uint64_t peer, began_ns;     /* of its last attempt; peer 0 = it is not away */
    uint64_t size_bytes, run_ns; /* of its result */
    uint64_t awaited_until_ns;   /* by an ordered loop; 0 = it has not been */
    size_t below;                /* in its stack */
} entry;

/* ---- states ----------------------------------------------------------------------------------- */

static bool is_open (const pxi_arbiter *arbiter, size_t index)
{
    return arbiter->entries[index].state <= AWAY;
}

static size_t n_open (const pxi_arbiter *arbiter)
{
    return arbiter->n_in[KEPT] + arbiter->n_in[WAITING] + arbiter->n_in[AWAY];
}

static bool has_ended_early (const pxi_arbiter *arbiter)
{
    return arbiter->end != PXI_ROUND_DONE || arbiter->facts.limit != arbiter->setup.limit;
}

/* Items may wait for earlier ones, as in OpenMP. The rest of the loop runs only after the round, which would then
 * never end. */
static bool may_be_awaited (const pxi_arbiter *arbiter)
{
    return arbiter->end != PXI_ROUND_DONE && arbiter->end != PXI_ROUND_NOBODY &&
           arbiter->facts.limit == arbiter->setup.limit && n_open (arbiter) &&
           (arbiter->n_stragglers || arbiter->first_open < arbiter->running_end);
}

static void update_running_end (pxi_arbiter *arbiter)
{
    while (arbiter->end != PXI_ROUND_DONE && arbiter->running_end &&
           arbiter->entries[arbiter->running_end - 1].state != RUNNING)
        arbiter->running_end--;
}

static void set_wanted (pxi_arbiter *arbiter, size_t index, bool is_wanted)
{
    arbiter->n_wanted += (size_t)(is_wanted - arbiter->entries[index].is_wanted);
    arbiter->entries[index].is_wanted = is_wanted;
}

static void move (pxi_arbiter *arbiter, size_t index, state to)
{
    PXI_ASSERT (index < arbiter->setup.chunks->n);
    entry *chunk = &arbiter->entries[index];
    PXI_ASSERT (successors[chunk->state] & 1u << to);
    PXI_ASSERT (!is_open (arbiter, index) || to <= WAITING || !has_ended_early (arbiter) ||
                may_be_awaited (arbiter));
    arbiter->n_in[chunk->state]--;
    arbiter->n_in[chunk->state = to]++;
    arbiter->is_waiting[index] = to == WAITING;
    arbiter->held_ns += to == HELD ? chunk->run_ns : 0;
    set_wanted (arbiter, index, chunk->is_wanted && to <= AWAY);
    while (arbiter->first_open < arbiter->setup.chunks->n &&
           !is_open (arbiter, arbiter->first_open))
        arbiter->first_open++;
}

static void push (pxi_arbiter *arbiter, size_t *stack, size_t index, state to)
{
    move (arbiter, index, to);
    arbiter->entries[index].below = *stack;
    *stack = index;
}

static size_t pop (pxi_arbiter *arbiter, size_t *stack, state to)
{
    const size_t index = *stack;
    move (arbiter, index, to);
    arbiter->held_ns -= stack == &arbiter->held ? arbiter->entries[index].run_ns : 0;
    *stack = arbiter->entries[index].below;
    return index;
}

static void count_result (pxi_arbiter *arbiter, size_t index, uint64_t peer)
{
    arbiter->longest_ns =
        pxi_max (arbiter->longest_ns, arbiter->facts.now_ns - arbiter->entries[index].began_ns);
    pxi_homes_count (arbiter->setup.homes, peer, arbiter->facts.now_ns - arbiter->setup.first_ns);
}

/* The local threads then run what is left. */
static bool refuses (const pxi_arbiter *arbiter)
{
    return arbiter->setup.may_run_here && !arbiter->setup.nests &&
           pxi_homes_is_late (arbiter->setup.homes,
                              arbiter->facts.now_ns - arbiter->setup.first_ns);
}

bool pxi_arbiter_init (pxi_arbiter *arbiter, size_t chunks_max)
{
    *arbiter = (pxi_arbiter){.ending = NONE, .arrived = NONE, .held = NONE};
    arbiter->entries = calloc (chunks_max, sizeof (entry));
    arbiter->is_waiting = calloc (chunks_max, sizeof (bool));
    return arbiter->entries && arbiter->is_waiting;
}

void pxi_arbiter_fini (pxi_arbiter *arbiter)
{
    free (arbiter->entries);
    free (arbiter->is_waiting);
}

void pxi_arbiter_begin (pxi_arbiter *arbiter, const pxi_arbiter_setup *setup)
{
    const size_t n = arbiter->n_in[KEPT] = setup->chunks->n;
    arbiter->setup = *setup;
    arbiter->validates = setup->may_overlap || setup->nests;
    arbiter->facts.limit = setup->limit;
    arbiter->n_stragglers = setup->n_free ? 0 : setup->slots - 1;
    arbiter->n_kept = setup->may_run_here ? pxi_min (setup->n_free, n) : 0;
    for (size_t i = arbiter->n_kept; i < n; i++)
        move (arbiter, i, WAITING);
    pxi_homes_divide (setup->homes, n, arbiter->n_kept, setup->may_run_here);
}

void pxi_arbiter_observe (pxi_arbiter *arbiter, pxi_arbiter_facts facts)
{
    PXI_ASSERT (facts.limit <= arbiter->facts.limit);
    arbiter->has_news |= facts.limit != arbiter->facts.limit;
    arbiter->facts = facts;
    const uint32_t n_stragglers = (uint32_t)pxi_above (facts.n_running, arbiter->n_in[RUNNING]);
    arbiter->has_news |= arbiter->n_stragglers && !n_stragglers && arbiter->end != PXI_ROUND_DONE;
    arbiter->n_stragglers = (uint32_t)pxi_min (arbiter->n_stragglers, n_stragglers);
    arbiter->has_offer |= arbiter->has_refused && !refuses (arbiter);
    arbiter->has_refused &= !arbiter->has_offer;
}

size_t pxi_arbiter_n_offered (const pxi_arbiter *arbiter)
{
    return has_ended_early (arbiter) ? 0 : arbiter->n_in[WAITING];
}

size_t pxi_arbiter_n_unfinished (const pxi_arbiter *arbiter)
{
    return n_open (arbiter) + arbiter->n_in[RUNNING];
}

size_t pxi_arbiter_n_open (const pxi_arbiter *arbiter)
{
    return n_open (arbiter);
}

uint64_t pxi_arbiter_away_ns (const pxi_arbiter *arbiter, size_t *index)
{
    uint64_t began_ns = arbiter->facts.now_ns;
    for (size_t i = arbiter->first_open; i < arbiter->setup.chunks->n; i++) {
        if (arbiter->entries[i].state == AWAY && arbiter->entries[i].began_ns < began_ns)
            began_ns = arbiter->entries[ *index = i].began_ns;
    }
    return arbiter->facts.now_ns - began_ns;
}

static bool may_run_ending (const pxi_arbiter *arbiter)
{
    return arbiter->ending != NONE && is_open (arbiter, arbiter->ending) &&
           (!arbiter->setup.is_ordered || arbiter->ending == arbiter->first_open);
}

/* Return whether a chunk waits that has come back from a worker. */
static bool has_urgent_chunk (const pxi_arbiter *arbiter)
{
    return arbiter->n_wanted || may_run_ending (arbiter);
}

static bool has_local_chunk (const pxi_arbiter *arbiter)
{
    if (has_ended_early (arbiter))
        return may_be_awaited (arbiter);
    return arbiter->first_open < arbiter->n_kept || has_urgent_chunk (arbiter) ||
           (arbiter->setup.may_run_here && arbiter->n_in[WAITING]);
}

bool pxi_arbiter_has_work (const pxi_arbiter *arbiter)
{
    return arbiter->arrived != NONE || has_local_chunk (arbiter);
}

bool pxi_arbiter_is_over (const pxi_arbiter *arbiter)
{
    return !n_open (arbiter) || (has_ended_early (arbiter) && !may_be_awaited (arbiter));
}

/* ---- the cluster ------------------------------------------------------------------------------ */

/* Leave the last chunks to the local threads, if these can share their inner loops. */
static void keep_tail (pxi_arbiter *arbiter)
{
    const pxi_arbiter_setup *setup = &arbiter->setup;
    if (!setup->may_run_here || !arbiter->longest_ns || setup->slots < 2 ||
        !pxi_payoff_keeps_tail (arbiter->n_in[WAITING], arbiter->facts.n_running, setup->slots,
                                (double)arbiter->facts.brief_ns,
                                (double)(arbiter->facts.now_ns - setup->first_ns)))
        return;
    for (size_t i = arbiter->first_open; arbiter->n_in[WAITING]; i++) {
        if (arbiter->is_waiting[i]) {
            move (arbiter, i, KEPT);
            set_wanted (arbiter, i, true);
        }
    }
}

bool pxi_arbiter_pick (pxi_arbiter *arbiter, uint64_t peer, size_t *index)
{
    keep_tail (arbiter);
    if (!pxi_arbiter_n_offered (arbiter))
        return false;
    if (!pxi_homes_pick (arbiter->setup.homes, peer, arbiter->is_waiting, refuses (arbiter),
                         index)) {
        PXI_ASSERT (refuses (arbiter));
        arbiter->has_refused = true;
        return false;
    }
    move (arbiter, *index, AWAY);
    arbiter->entries[*index].peer = peer;
    arbiter->entries[*index].began_ns = arbiter->facts.now_ns;
    return true;
}

void pxi_arbiter_give_back (pxi_arbiter *arbiter, size_t index)
{
    PXI_ASSERT (index < arbiter->setup.chunks->n);
    if (arbiter->entries[index].state != AWAY)
        return;
    move (arbiter, index, WAITING);
    arbiter->entries[index].peer = 0;
    pxi_homes_give_back (arbiter->setup.homes, index);
    arbiter->has_news = true;
}

/* A chunk that has ended the loop remotely runs again here, where its exception belongs. The round ends in any case
 * then, so workers need no later chunk. */
bool pxi_arbiter_arrive (pxi_arbiter *arbiter, size_t index, const pxi_chunk_result *result)
{
    PXI_ASSERT (index < arbiter->setup.chunks->n);
    entry *chunk = &arbiter->entries[index];
    if (!is_open (arbiter, index) || chunk->ends_loop || has_ended_early (arbiter))
        return false;
    arbiter->has_news = true;
    if (result->outcome == PXI_CHUNK_ENDS_LOOP) {
        chunk->ends_loop = true;
        move (arbiter, index, KEPT);
        for (size_t i = index; i < pxi_min (arbiter->ending, arbiter->setup.chunks->n); i++) {
            if (arbiter->is_waiting[i])
                move (arbiter, i, KEPT);
        }
        arbiter->ending = pxi_min (arbiter->ending, index);
        return true;
    }
    chunk->size_bytes = result->size;
    chunk->run_ns = result->run_ns;
    arbiter->longest_run_ns = pxi_max (arbiter->longest_run_ns, result->run_ns);
    pxi_homes_note_wait (arbiter->setup.homes, chunk->peer, index, result->wait_ns);
    push (arbiter, &arbiter->arrived, index, ARRIVED);
    count_result (arbiter, index, chunk->peer);
    return true;
}

void pxi_arbiter_stop (pxi_arbiter *arbiter, pxi_round_end end)
{
    PXI_ASSERT (end != PXI_ROUND_DONE);
    arbiter->end = end > arbiter->end ? end : arbiter->end;
    arbiter->has_news = true;
    update_running_end (arbiter);
}

/* A local attempt discards the remote one. In a nest, the core takes an outer chunk for stuck during its serial phases,
 * because it compares them with inner chunks. So the chunk must also be late among those of its own loop. */
static bool is_late (const pxi_arbiter *arbiter, const entry *chunk, bool is_working)
{
    if (!arbiter->setup.nests || !is_working)
        return true;
    return arbiter->longest_ns ? arbiter->facts.now_ns - chunk->began_ns > 2 * arbiter->longest_ns
                               : !arbiter->facts.n_running;
}

uint64_t pxi_arbiter_repeat (pxi_arbiter *arbiter, size_t index, pxi_worker_state worker)
{
    if (index >= arbiter->setup.chunks->n || arbiter->entries[index].state > RUNNING)
        return 0;
    const entry *chunk = &arbiter->entries[index];
    if (chunk->state == RUNNING || chunk->is_wanted)
        return PX_FOREVER;
    if (!is_late (arbiter, chunk, worker == PXI_WORKER_RUNS))
        return pxi_min (RECHECK_NS, pxi_max (arbiter->longest_ns / 4, RECHECK_NS / 20));
    if (worker == PXI_WORKER_FETCHES) /* its wait is not over, so it counts twice */
        pxi_homes_note_wait (arbiter->setup.homes, chunk->peer, index,
                             2 * (arbiter->facts.now_ns - chunk->began_ns));
    set_wanted (arbiter, index, true);
    arbiter->has_news = true;
    return PX_FOREVER;
}

bool pxi_arbiter_recall (pxi_arbiter *arbiter)
{
    const size_t n_before = arbiter->n_wanted;
    for (size_t i = arbiter->first_open; i < arbiter->setup.chunks->n; i++) {
        if (arbiter->entries[i].state == AWAY)
            set_wanted (arbiter, i, true);
    }
    arbiter->has_news |= arbiter->n_wanted != n_before;
    return arbiter->n_wanted != n_before;
}

uint64_t pxi_arbiter_peer (const pxi_arbiter *arbiter, size_t index)
{
    return index < arbiter->setup.chunks->n ? arbiter->entries[index].peer : 0;
}

/* ---- the steps of threads --------------------------------------------------------------------- */

static bool is_gated (const pxi_arbiter *arbiter)
{
    return arbiter->setup.may_overlap && arbiter->facts.n_running;
}

static bool is_applying (const pxi_arbiter *arbiter)
{
    return arbiter->validates && arbiter->n_in[APPLYING];
}

static bool is_full (const pxi_arbiter *arbiter)
{
    return arbiter->held_bytes > HELD_BYTES_MAX ||
           arbiter->n_passed > (uint64_t)PASSES_MAX * arbiter->setup.slots;
}

/* Return whether a stack has a result that the loop still needs. */
static bool has_result (pxi_arbiter *arbiter, size_t *stack)
{
    while (*stack != NONE && arbiter->setup.chunks->all[*stack].begin >= arbiter->facts.limit)
        pop (arbiter, stack, DROPPED);
    return *stack != NONE;
}

/* The comparison races with local items. It only saves the workers from running the whole loop in vain, and a value
 * that an item is changing is a conflict anyway. */
static pxi_arbiter_step take_arrival (pxi_arbiter *arbiter)
{
    const size_t index = pop (arbiter, &arbiter->arrived, CHECKING);
    const bool compares = is_gated (arbiter) && !is_applying (arbiter);
    arbiter->n_comparing += compares;
    return (pxi_arbiter_step){PXI_ARBITER_CHECK, index, .compares = compares};
}

static pxi_arbiter_step apply_held (pxi_arbiter *arbiter)
{
    if (arbiter->n_comparing)
        return (pxi_arbiter_step){.action = PXI_ARBITER_WAIT};
    PXI_ASSERT (!arbiter->setup.may_overlap || !arbiter->n_in[RUNNING]);
    arbiter->has_news |= is_full (arbiter);
    arbiter->held_bytes = arbiter->n_passed = 0;
    return (pxi_arbiter_step){PXI_ARBITER_APPLY, .index = pop (arbiter, &arbiter->held, APPLYING)};
}

static size_t choose_chunk (pxi_arbiter *arbiter)
{
    size_t index = arbiter->first_open;
    if (index < arbiter->n_kept || arbiter->setup.is_ordered || arbiter->setup.may_wait ||
        (arbiter->setup.may_run_here &&
         pxi_homes_pick (arbiter->setup.homes, PXI_HOME_LOCAL, arbiter->is_waiting, false, &index)))
        return index;
    PXI_ASSERT (arbiter->n_wanted);
    while (!arbiter->entries[index].is_wanted)
        index++;
    return index;
}

static pxi_arbiter_step claim (pxi_arbiter *arbiter)
{
    const size_t index = has_ended_early (arbiter)  ? arbiter->first_open
                         : may_run_ending (arbiter) ? arbiter->ending
                                                    : choose_chunk (arbiter);
    entry *chunk = &arbiter->entries[index];
    const bool was_away = chunk->state == AWAY || chunk->ends_loop;
    PXI_ASSERT (!is_applying (arbiter));
    PXI_ASSERT (!arbiter->setup.is_ordered || index == arbiter->first_open);
    PXI_ASSERT (!arbiter->setup.is_ordered || !(arbiter->n_in[RUNNING] + arbiter->n_in[ARRIVED]));
    move (arbiter, index, RUNNING);
    arbiter->running_end = pxi_max (arbiter->running_end, index + 1);
    chunk->began_ns = arbiter->facts.now_ns;
    arbiter->n_passed += arbiter->held != NONE;
    arbiter->n_threads = (uint32_t)pxi_max (arbiter->n_threads, arbiter->facts.n_running + 1);
    arbiter->has_news |= pxi_arbiter_is_over (arbiter);
    return (pxi_arbiter_step){PXI_ARBITER_RUN, index, .was_away = was_away};
}

/* Return until when the thread waits for the result of the lowest open chunk; 0 = it does not. */
static uint64_t await_until_ns (pxi_arbiter *arbiter)
{
    entry *chunk = &arbiter->entries[arbiter->first_open];
    if (!arbiter->setup.is_ordered || arbiter->setup.nests || chunk->state != AWAY ||
        chunk->is_wanted)
        return 0;
    if (!chunk->awaited_until_ns)
        chunk->awaited_until_ns = pxi_min (arbiter->facts.now_ns + arbiter->last_local_ns,
                                           chunk->began_ns + 2 * arbiter->longest_ns);
    return arbiter->facts.now_ns < chunk->awaited_until_ns ? chunk->awaited_until_ns : 0;
}

static pxi_arbiter_step yield_or_claim (pxi_arbiter *arbiter)
{
    const uint64_t until_ns = pxi_max (
        has_urgent_chunk (arbiter) ? 0 : arbiter->facts.yield_until_ns, await_until_ns (arbiter));
    return until_ns ? (pxi_arbiter_step){.action = PXI_ARBITER_YIELD, .until_ns = until_ns}
                    : claim (arbiter);
}

/* Results come first, since one may precede the next chunk of an ordered loop. */
pxi_arbiter_step pxi_arbiter_next (pxi_arbiter *arbiter, pxi_arbiter_verdict last)
{
    PXI_ASSERT (arbiter->facts.n_running >= arbiter->n_in[RUNNING]);
    if (has_result (arbiter, &arbiter->arrived))
        return take_arrival (arbiter);
    if (is_applying (arbiter))
        return (pxi_arbiter_step){.action = PXI_ARBITER_WAIT};
    if (last != PXI_ARBITER_BUSY && !is_gated (arbiter) && has_result (arbiter, &arbiter->held))
        return apply_held (arbiter);
    if (has_local_chunk (arbiter) && !is_full (arbiter))
        return yield_or_claim (arbiter);
    const bool pauses = arbiter->is_settling && arbiter->held != NONE;
    return (pxi_arbiter_step){.action = pauses ? PXI_ARBITER_PAUSE : PXI_ARBITER_IDLE};
}

/* The items of other loops pause only when they wait for inner loops. They may also be waiting for this one, so the
 * results are given up after a tenth of the time that it takes to compute them again. */
static void hold_again (pxi_arbiter *arbiter, size_t index)
{
    push (arbiter, &arbiter->held, index, HELD);
    if (!arbiter->is_settling)
        return;
    if (!arbiter->give_up_ns)
        arbiter->give_up_ns =
            arbiter->facts.now_ns + arbiter->held_ns / pxi_max (arbiter->n_threads, 1) / 10;
    if (arbiter->setup.nests && arbiter->facts.now_ns < arbiter->give_up_ns)
        return;
    while (arbiter->held != NONE)
        pop (arbiter, &arbiter->held, DISCARDED);
    pxi_arbiter_stop (arbiter, PXI_ROUND_FAILED);
}

pxi_arbiter_step pxi_arbiter_report (pxi_arbiter *arbiter, pxi_arbiter_step step,
                                     pxi_arbiter_verdict verdict)
{
    PXI_ASSERT (step.action >= PXI_ARBITER_RUN);
    PXI_ASSERT (arbiter->n_comparing >= step.compares);
    arbiter->n_comparing -= step.compares;
    if (step.action == PXI_ARBITER_RUN) {
        if (arbiter->entries[step.index].ends_loop &&
            arbiter->facts.limit >= arbiter->setup.chunks->all[step.index].end)
            pxi_arbiter_stop (arbiter, PXI_ROUND_STOPPED);
        move (arbiter, step.index, DONE);
        update_running_end (arbiter);
        arbiter->has_news |= arbiter->end != PXI_ROUND_DONE;
        count_result (arbiter, step.index, PXI_HOME_LOCAL);
        arbiter->last_local_ns = arbiter->facts.now_ns - arbiter->entries[step.index].began_ns;
        arbiter->longest_run_ns =
            pxi_max (arbiter->longest_run_ns, arbiter->last_local_ns / SLOWED_MAX);
    } else if (verdict == PXI_ARBITER_BUSY) {
        hold_again (arbiter, step.index);
    } else if (verdict != PXI_ARBITER_OK) {
        move (arbiter, step.index, DISCARDED);
        pxi_arbiter_stop (arbiter,
                          verdict == PXI_ARBITER_CONFLICT ? PXI_ROUND_FAILED : PXI_ROUND_STOPPED);
    } else if (step.action != PXI_ARBITER_CHECK) {
        move (arbiter, step.index, DONE);
    } else if (arbiter->validates) {
        push (arbiter, &arbiter->held, step.index, HELD);
        arbiter->held_bytes += arbiter->entries[step.index].size_bytes;
    } else {
        move (arbiter, step.index, APPLYING);
        return (pxi_arbiter_step){PXI_ARBITER_WRITE, .index = step.index};
    }
    return (pxi_arbiter_step){.action = PXI_ARBITER_IDLE};
}

void pxi_arbiter_settle (pxi_arbiter *arbiter)
{
    PXI_ASSERT (pxi_arbiter_is_over (arbiter));
    PXI_ASSERT (!arbiter->facts.n_running);
    arbiter->is_settling = true;
}

void pxi_arbiter_finish (pxi_arbiter *arbiter)
{
    size_t n_in[PXI_ARBITER_STATES] = {0}, n_wanted = 0;
    for (size_t i = 0; i < arbiter->setup.chunks->n; i++) {
        const state last = arbiter->entries[i].state;
        PXI_ASSERT (last <= AWAY || last >= DONE);
        PXI_ASSERT (last == DONE || has_ended_early (arbiter));
        arbiter->setup.chunks->all[i].is_taken = last == DONE || last == DROPPED;
        n_in[last]++;
        n_wanted += arbiter->entries[i].is_wanted;
    }
    for (size_t i = 0; i < PXI_ARBITER_STATES; i++)
        PXI_ASSERT (n_in[i] == arbiter->n_in[i]);
    PXI_ASSERT (n_wanted == arbiter->n_wanted);
    PXI_ASSERT (!arbiter->n_comparing);
    PXI_ASSERT (!arbiter->held_ns);
}
