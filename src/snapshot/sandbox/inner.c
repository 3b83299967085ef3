/* Runs a loop that an item calls in a sandbox. It is a plain loop, in timed batches, unless payoff.c finds that slots
 * are idle and that its rest is worth a branch. As on the submitter, it gets a second branch after a stop, because the
 * cause may have been an initialization. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include "base/fixed.h"
#include "base/number.h"
#include "snapshot/nest.h"
#include "snapshot/payoff.h"

enum { STOPS_MAX = 2, BATCH_GROWTH = 8, SHARE_AGE_TRIPS = 100 };
#define BATCH_NS 2e6
#define UNTIMED_SNAPSHOT_NS 2e7 /* a costlier one waits until an item has been timed */
/* After this time, a long loop asks the submitter again whether slots are idle. */
#define SHARE_AGE_NS 2e7

/* One call of a loop. */
typedef struct call {
    pxi_loop *loop;
    inner_site *site;
    double unit_ns, elapsed_ns; /* the latter since the start or the last branch */
    uint64_t n_run;             /* units in that time */
    unsigned n_stops;
} call;

/* Reading a clock is a system call here, which would slow down short loops. */
static double now_ns (void)
{
    sandbox *self = SANDBOX;
    const double ticks = (double)(__builtin_ia32_rdtsc () - self->began_ticks);
    if (!(self->tick_ns > 0))
        self->tick_ns = (double)(pxi_sandbox_clock_ns (CLOCK_MONOTONIC) - self->began_ns) / ticks;
    return ticks * self->tick_ns + (double)self->work_offset_ns;
}

void pxi_inner_start_clock (void)
{
    SANDBOX->began_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC);
    SANDBOX->began_ticks = __builtin_ia32_rdtsc ();
}

static inner_site *site_of (const pxi_loop *loop)
{
    inner_site **bucket = &SANDBOX->site_buckets[loop->site % SITE_BUCKETS], *found = *bucket;
    while (found && found->id != loop->site)
        found = found->next;
    if (found)
        return found;
    found = pxi_sandbox_grow (&SANDBOX->sites, sizeof *found);
    *found = (inner_site){.next = *bucket,
                          .id = loop->site,
                          .tally = pxi_tally_of (loop, ""),
                          .is_recursive = pxi_loop_is_recursive (loop)};
    return *bucket = found;
}

static pxi_outlook outlook_of (const call *of)
{
    return (pxi_outlook){.n_left = pxi_loop_left (of->loop),
                         .slots = 1,
                         .n_free = 1,
                         .unit_ns = of->unit_ns,
                         .elapsed_ns = of->elapsed_ns};
}

static bool has_idle_slots (const call *of, const pxi_outlook *outlook)
{
    sandbox *self = SANDBOX;
    pxi_loop_chunk *chunk = &self->chunk;
    if (pxi_payoff_has_idle_slots (outlook, chunk->share, chunk->n_siblings,
                                   of->site->is_recursive))
        return true;
    const int64_t time_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC);
    if (self->share_trip_ns && (double)(time_ns - self->share_ns) <
                                   SHARE_AGE_NS + SHARE_AGE_TRIPS * (double)self->share_trip_ns)
        return false;
    pxi_sandbox_request (PXI_SANDBOX_NEEDS_SHARE);
    pxi_sandbox_read (&self->share, sizeof self->share);
    chunk->share = self->share.share;
    /* Nobody reports the end of a chunk's siblings, but a slot is idle only if none of them is waiting. */
    if (self->share.has_idle_slot)
        chunk->n_siblings = 1;
    self->share_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC);
    self->share_trip_ns = self->share_ns - time_ns;
    return pxi_payoff_has_idle_slots (outlook, chunk->share, chunk->n_siblings,
                                      of->site->is_recursive);
}

static uint64_t idle_slots (void)
{
    return (uint64_t)(SANDBOX->chunk.share / SANDBOX->chunk.n_siblings) + 1;
}

/* Count the time since the last call, and the loss of a branch that has ended in it. A sandbox has no credit, since
 * there are many of them, and the submitter has paid for the start of the workers. */
static void book (double lost_ns)
{
    sandbox *self = SANDBOX;
    const double time_ns = now_ns ();
    const pxi_period period = {
        .passed_ns = time_ns - self->booked_ns, .lost_ns = lost_ns, .slots = 1};
    self->booked_ns = time_ns;
    pxi_balance_book (&self->balance, &period, 0);
}

static bool is_resting (void)
{
    if (SANDBOX->balance.is_resting)
        book (0);
    return SANDBOX->balance.is_resting;
}

static bool should_branch (const call *of)
{
    const pxi_outlook outlook = outlook_of (of);
    if (pxi_is_fixed (PXI_FIXED_PLACEMENT))
        return !of->site->has_given_up && outlook.n_left > outlook.n_free &&
               pxi_inner_can_branch ();
    if (of->site->has_given_up || !pxi_payoff_may_leave (&outlook) ||
        !pxi_payoff_may_nest (&outlook, SANDBOX->chunk.work_s * 1e9, of->loop->depth) ||
        is_resting () || !pxi_inner_can_branch () || !has_idle_slots (of, &outlook))
        return false;
    const double snapshot_ns = pxi_payoff_inner_snapshot_ns ((double)pxi_inner_changed_bytes ());
    return (of->unit_ns > 0 || snapshot_ns <= UNTIMED_SNAPSHOT_NS) &&
           pxi_payoff_leaves (&of->site->payoff, &outlook, idle_slots (), snapshot_ns);
}

/* Return whether the branch has ended without a stop. */
static __attribute__ ((noinline)) bool run_branch (call *of)
{
    const pxi_outlook outlook = outlook_of (of);
    pxi_inner_round round = {.unit_ns = pxi_payoff_unit_ns (&outlook),
                             .stop.code = of->loop->def.code};
    round.grain = pxi_payoff_grain (outlook.n_left, round.unit_ns, pxi_loop_unit_bytes (of->loop),
                                    idle_slots ());
    pxi_inner_branch (of->loop, &round);
    if (round.n_units)
        of->unit_ns = (double)(round.work_ns + 1) / (double)round.n_units;
    of->elapsed_ns = 0;
    of->n_run = 0;
    pxi_payoff_sent (&of->site->payoff, (double)round.work_ns, (double)round.elapsed_ns);
    book (pxi_balance_inner_loss_ns ((double)round.work_ns, (double)round.elapsed_ns,
                                     (double)pxi_inner_changed_bytes ()));
    if (round.work_ns <= round.elapsed_ns) /* the slots were not idle after all */
        SANDBOX->chunk.n_siblings = SANDBOX->n_first_siblings;
    if (round.has_stopped && (++of->n_stops == STOPS_MAX || pxi_loop_left (of->loop) <= 2)) {
        of->site->has_given_up = true;
        pxi_loop_point (of->loop, round.stop.point);
        pxi_tally_warn (&round.stop);
    }
    return !round.has_stopped;
}

static void run_batch (call *of)
{
    pxi_loop *loop = of->loop;
    pxi_units *range = loop->work;
    while (range->next == range->end)
        range++;
    const uint64_t begin = range->next;
    const uint64_t most = of->n_run ? BATCH_GROWTH * of->n_run : loop->n_units / BATCH_GROWTH + 1;
    const uint64_t n = of->unit_ns > 0 ? pxi_min ((uint64_t)(BATCH_NS / of->unit_ns) + 1, most) : 1;
    const uint64_t end = pxi_min (begin + n, pxi_min (range->end, loop->limit));
    const double began_ns = now_ns ();
    atomic_store_explicit (&range->next, end, memory_order_relaxed);
    pxi_loop_run (loop, begin, end);
    const double took_ns = now_ns () - began_ns;
    of->elapsed_ns += took_ns > 1 ? took_ns : 1;
    of->n_run += end - begin;
    of->unit_ns = of->elapsed_ns / (double)of->n_run;
    of->site->tally->n_items += pxi_loop_items (loop, begin, end);
}

static void run_nested (pxi_loop *loop)
{
    call of = {.loop = loop, .site = site_of (loop)};
    const double unit_items = (double)loop->n_items / (double)loop->n_units;
    if (!pxi_payoff_is_new_size (&of.site->sizes, loop->n_items))
        of.unit_ns = of.site->item_ns * unit_items;
    of.site->tally->n_calls++;
    for (bool may_branch = true; pxi_loop_left (loop);) {
        if (may_branch && should_branch (&of)) {
            may_branch = run_branch (&of);
        } else {
            run_batch (&of);
            may_branch = true;
        }
    }
    of.site->item_ns = of.unit_ns / unit_items;
    if (of.n_run == loop->n_units)
        pxi_payoff_stayed (&of.site->payoff, of.elapsed_ns);
}

static void run_serially (pxi_loop *loop)
{
    const double began_ns = now_ns ();
    pxi_loop_run (loop, 0, loop->n_units);
    const double took_ns = now_ns () - began_ns;
    if (took_ns >= PXI_PAYOFF_MIN_NS && loop->outer == SANDBOX->loop && loop->n_units > 1)
        SANDBOX->inner_ns += (uint64_t)took_ns;
}

px_err pxi_sandbox_run_loop (const px_loop *def, void **total)
{
    sandbox *self = SANDBOX;
    const bool nests = pxi_nest_is_enabled () && self->item != self->item_end;
    pxi_loop loop;
    if (!pxi_loop_begin (&loop, def, 1))
        return pxi_loop_end (&loop, total);
    loop.outer = self->innermost;
    self->innermost = &loop;
    if (nests) {
        pxi_loop_nest (&loop, loop.outer);
        run_nested (&loop);
    } else {
        run_serially (&loop);
    }
    self->innermost = loop.outer;
    return pxi_loop_end (&loop, total);
}

#endif
