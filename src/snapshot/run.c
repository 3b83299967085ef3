/* A loop starts on the local team, which initializes lazy statics. The ticker watches it. If the rest pays for a
 * snapshot, the team pauses between two items, and the rest becomes a branch. After a remote stop the team goes on, and
 * the loop gets one more snapshot, because the cause may have been an initialization. After a second stop, it stays
 * local.
 *
 * If some members do not pause soon, the ticker runs that round itself while their items continue. That is safe with
 * several slots, where items must be thread-safe anyway. With a single slot, the round waits for the current item.
 *
 * Threads: the caller's. While the team runs, its members use run_ranges (), and the ticker owns all other fields. */
#include "snapshot/run.h"

#include <inttypes.h>
#include <stdlib.h>

#include "agent/monitor/sampler.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "core/limits.h"
#include "snapshot/payoff.h"
#include "snapshot/site.h"
#include "snapshot/slot.h"
#include "snapshot/team.h"
#include "snapshot/ticker.h"

enum { ROUNDS_STOPPED_MAX = 2, PAUSE_CALLS_MAX = 64 };
#define BATCH_NS 50000      /* a thread claims this much work at once, so claims cost under 0.2 % */
#define SMALL_BATCH_NS 5000 /* or 1 %, if other hosts may want that work */
#define CHECK_MIN_NS PXI_MS /* time from the start of a loop to its first estimate */
#define CHECK_MAX_NS (100 * PXI_MS)
#define PAUSE_NS (20 * PXI_MS) /* for the team to pause, before a round starts without it */
#define REPORTED_NS PXI_SECOND /* a loop that stays local for longer is worth an explanation */

/* One call of a loop. */
typedef struct call {
    pxi_loop loop;
    pxi_loops *loops;
    const pxi_loop_hosts *hosts;
    pxi_site *site;
    uint32_t slots;
    double unit_ns;
    bool may_leave;
    double declined_bytes; /* size of a snapshot that did not pay; 0 = none was considered */
    uint64_t first_ns;     /* when the team first ran; 0 = it has not */
    /* The rounds so far. */
    pxi_round *round; /* is filled by the first one */
    pxi_round_end end;
    uint32_t n_rounds, n_stopped;
    /* The team's work since the last round. */
    uint64_t began_ns, elapsed_ns, check_ns, n_before;
    /* The current run of the team. */
    pxi_units *ranges; /* the loop's work, until a round takes the rest of it */
    size_t n_ranges;
    uint64_t first_batch;
    bool has_others, is_brief;
    atomic_bool is_paused;
    _Atomic uint64_t batch_ns; /* time of a long batch that has ended a run; 0 = none */
} call;

struct pxi_loops {
    pxi_team *team;
    pxi_ticker ticker;
    pxi_stragglers stragglers;
    pxi_sites sites;
    pxi_payoff payoff;
    unsigned explained; /* a bit for each pxi_stay_cause */
    /* Not on the caller's stack, because the ticker still uses them after an item has left by longjmp (). */
    call running;
    pxi_loop_hosts hosts;
    pxi_round round;
};

pxi_loops *pxi_loops_new (void)
{
    pxi_loops *loops = calloc (1, sizeof *loops);
    if (!loops || !(loops->team = pxi_team_new (pxi_item_stack_guard ()))) {
        free (loops);
        return NULL;
    }
    pxi_ticker_init (&loops->ticker);
    pxi_stragglers_init (&loops->stragglers);
    return loops;
}

void pxi_loops_report (const pxi_loops *loops, pxi_log_sink *log)
{
    pxi_sites_report (&loops->sites, log);
}

/* ---- the decision ----------------------------------------------------------------------------- */

static uint64_t remote_slots (const call *of)
{
    px_peer_other *others = malloc (PXI_VIEW_MAX * sizeof *others);
    const size_t n = others ? pxi_agent_others (of->hosts->agent, others, PXI_VIEW_MAX) : 0;
    uint64_t slots = 0;
    for (size_t i = 0; i < n && i < PXI_VIEW_MAX; i++)
        slots += others[i].unresponsive || others[i].foreign_guest ? 0 : others[i].slots;
    free (others);
    return slots;
}

/* Hosts that the program has not met yet are taken to be one like this. */
static uint64_t cluster_slots (const call *of)
{
    const uint64_t slots = remote_slots (of);
    return of->slots + (slots ? slots : of->slots);
}

static double state_bytes (void)
{
    const uint64_t all = pxi_capacity_resident_bytes (0);
    return (double)pxi_max (pxi_above (all, pxi_item_stacks_resident_bytes ()), 1);
}

static pxi_outlook outlook_of (const call *of, uint32_t n_free)
{
    return (pxi_outlook){pxi_loop_left (&of->loop), of->slots, n_free, of->unit_ns,
                         (double)of->elapsed_ns};
}

static bool should_leave (call *of, uint32_t n_free)
{
    if (!of->may_leave || of->hosts->is_forced)
        return of->may_leave;
    const pxi_outlook outlook = outlook_of (of, n_free);
    if (!pxi_payoff_may_leave (&outlook) ||
        pxi_agent_has_others (of->hosts->agent) != PXI_OTHERS_AT_HAND)
        return false;
    const double bytes = state_bytes ();
    const bool leaves = pxi_payoff_leaves (&of->loops->payoff, &outlook, cluster_slots (of), bytes);
    of->declined_bytes = leaves ? 0 : bytes;
    return leaves;
}

/* ---- on the cluster --------------------------------------------------------------------------- */

/* Warn once for each loop in the code. Its next calls stay local, more of them after each stop. */
static void give_up (call *of, char *why)
{
    pxi_site *at = of->site;
    pxi_log_sink *log = pxi_agent_log (of->hosts->agent);
    at->n_paused = at->pause;
    at->pause = (uint32_t)pxi_min (2 * at->pause + 1, PAUSE_CALLS_MAX);
    of->may_leave = false;
    if (at->has_warned)
        return;
    at->has_warned = true;
    pxi_print_plain (why);
    pxi_log (log, PX_LOG_WARNING, "loop", "the loop '%s' continues on this host only: %s",
             at->point, why);
    pxi_log_deliver (log, PXI_LOG_DELIVER_NS);
}

/* A stop beside the team does not count, because a running item may have held a lock. Later rounds wait instead. */
static void run_round (call *of, pxi_stragglers *stragglers)
{
    const pxi_loop_hosts *hosts = of->hosts;
    const pxi_outlook outlook = outlook_of (of, 0);
    pxi_module *module = pxi_registry_builtin (pxi_agent_registry (hosts->agent));
    pxi_payoff *payoff = &of->loops->payoff;
    pxi_round *round = of->round;
    if (!of->n_rounds++)
        *round = (pxi_round){.loop = &of->loop,
                             .point = of->site->point,
                             .has_bar = hosts->has_bar,
                             .may_run_here = !hosts->is_forced};
    round->stragglers = stragglers;
    round->unit_ns = pxi_payoff_unit_ns (&outlook);
    round->grain = pxi_payoff_grain (outlook.n_left, round->unit_ns,
                                     pxi_loop_unit_bytes (&of->loop), cluster_slots (of));
    if (module && !pxi_payoff_is_like_last (payoff, round->unit_ns * (double)round->grain))
        pxi_agent_forget_costs (hosts->agent, module->key);
    of->end = pxi_master_run (hosts->peer, module, round);
    payoff->chunk_ns = round->unit_ns * (double)round->grain;
    of->unit_ns = round->unit_ns > 0 ? round->unit_ns : of->unit_ns;
    of->began_ns = of->elapsed_ns = 0;
    payoff->has_sent |= round->n_remote > 0;
    if (round->changed_bytes)
        payoff->changed_bytes = (double)round->changed_bytes;
    of->n_stopped += of->end == PXI_ROUND_STOPPED && !stragglers;
    of->site->needs_pause |= of->end == PXI_ROUND_STOPPED && stragglers;
    if (of->end == PXI_ROUND_FAILED || of->n_stopped == ROUNDS_STOPPED_MAX)
        give_up (of, round->why);
}

/* Take the units that no member has claimed, while members may still try to. False: out of memory. */
static bool take_rest (call *of)
{
    pxi_units *rest = aligned_alloc (_Alignof(pxi_units), of->n_ranges * sizeof *rest);
    if (!rest)
        return false;
    for (size_t i = 0; i < of->n_ranges; i++) {
        const uint64_t end = of->ranges[i].end;
        rest[i] = (pxi_units){.next = atomic_exchange (&of->ranges[i].next, end), .end = end};
    }
    of->loop.work = rest;
    return true;
}

/* ---- on the team ------------------------------------------------------------------------------ */

static void measure (call *of, uint64_t now_ns)
{
    const uint64_t n_claimed = pxi_above (of->n_before, pxi_loop_left (&of->loop));
    of->elapsed_ns = pxi_max (now_ns - of->began_ns, 1);
    if (n_claimed)
        of->unit_ns =
            (double)of->elapsed_ns * (double)pxi_min (of->slots, n_claimed) / (double)n_claimed;
}

/* In the ticker's thread. */
static void check (void *context)
{
    call *of = context;
    pxi_stragglers *stragglers = &of->loops->stragglers;
    const uint64_t now_ns = pxi_clock_ns ();
    if (of->is_paused || now_ns < of->check_ns)
        return;
    measure (of, now_ns);
    of->check_ns = now_ns + pxi_min (of->elapsed_ns / 2, CHECK_MAX_NS);
    if (!should_leave (of, 0))
        return;
    pxi_stragglers_begin (stragglers, of->slots);
    of->is_paused = true;
    if (of->slots == 1 || of->site->needs_pause ||
        pxi_stragglers_wait_until (stragglers, now_ns + PAUSE_NS) || !pxi_loop_left (&of->loop))
        return;
    measure (of, pxi_clock_ns ());
    if (take_rest (of))
        run_round (of, stragglers);
}

typedef struct part {
    call *of;
    uint32_t member;
} part;

/* Each member begins with a range of its own, so it touches the same data in every call, and then helps with the
 * others. Claims shrink towards the end of a range, where their time no longer matters. */
static void run_ranges (void *context)
{
    call *of = ((const part *)context)->of;
    const uint32_t member = ((const part *)context)->member;
    const uint64_t wanted_ns = of->has_others ? SMALL_BATCH_NS : BATCH_NS;
    pxi_loop *loop = &of->loop;
    size_t at = member * of->n_ranges / of->slots;
    uint64_t batch = of->first_batch, before_ns = pxi_clock_ns (), n_last = 0, n_untimed = 0;
    if (member)
        fesetenv (&loop->modes);
    for (size_t i = 0; i < of->n_ranges && !of->is_paused;) {
        pxi_units *range = &of->ranges[at];
        uint64_t next = range->next;
        const uint64_t left = pxi_above (pxi_min (range->end, loop->limit), next);
        if (!left) {
            i++;
            at = at + 1 < of->n_ranges ? at + 1 : 0;
            continue;
        }
        const uint64_t n = pxi_payoff_claim (left, batch, i ? of->slots : 2, of->has_others);
        if (!atomic_compare_exchange_weak (&range->next, &next, next + n))
            continue;
        pxi_loop_run (loop, next, next + n);
        n_last = n;
        if (of->is_brief && !member)
            of->is_paused = true;
        n_untimed += n;
        if (of->is_paused || (of->has_others && n < batch))
            continue;
        const uint64_t now_ns = pxi_clock_ns ();
        batch = pxi_min (4 * pxi_max (n, batch / 4),
                         n_untimed * wanted_ns / (now_ns - before_ns + 1) + 1);
        before_ns = now_ns;
        n_untimed = 0;
    }
    if (of->is_paused && n_last > 1 && pxi_clock_ns () - before_ns >= REPORTED_NS)
        of->batch_ns = pxi_clock_ns () - before_ns;
}

/* Garbage collectors and interpreters expect a thread to stay on its stack. Only a team with large stacks leaves them,
 * because those would become a part of snapshots. */
static void take_part (void *context, uint32_t member)
{
    call *of = context;
    const bool is_separate = of->slots > 1 && pxi_item_stack_size () > PXI_ITEM_STACK_MIN;
    pxi_slot_call (is_separate ? PXI_STACK_SEPARATE : PXI_STACK_OF_THREAD, run_ranges,
                   &(part){of, member});
    if (of->is_paused)
        pxi_stragglers_leave (&of->loops->stragglers, 1);
}

/* With other hosts, no estimate sizes the first batch. A forced loop leaves again after that batch. */
static void prepare_team (call *of)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (!of->began_ns) {
        of->began_ns = now_ns;
        of->n_before = pxi_loop_left (&of->loop);
    }
    of->first_ns = of->first_ns ? of->first_ns : now_ns;
    of->check_ns = now_ns + CHECK_MIN_NS;
    of->ranges = of->loop.work;
    of->n_ranges = of->loop.n_work;
    of->is_brief = of->may_leave && of->hosts->is_forced;
    of->has_others = of->may_leave && pxi_agent_has_others (of->hosts->agent) != PXI_OTHERS_NONE;
    of->first_batch =
        (uint64_t)(of->unit_ns > 0 && !of->has_others ? BATCH_NS / of->unit_ns : 0) + 1;
    atomic_store_explicit (&of->is_paused, false, memory_order_relaxed);
}

/* Run units until none is left, or the rest should leave. Return false if a round has run meanwhile. */
static bool run_locally (call *of)
{
    pxi_loops *loops = of->loops;
    const uint32_t n_rounds = of->n_rounds;
    prepare_team (of);
    const bool is_watched = of->may_leave && !of->is_brief;
    const bool has_team = of->slots > 1 && of->n_before > 1;
    if (is_watched)
        pxi_ticker_set (&loops->ticker, check, of);
    pxi_sampler_note_loop (of->hosts->agent, of->slots);
    if (has_team)
        pxi_team_run (loops->team, of->slots, take_part, of);
    else
        take_part (of, 0);
    pxi_sampler_note_loop (of->hosts->agent, 0);
    if (of->is_paused) /* also those that have not taken part */
        pxi_stragglers_leave (&loops->stragglers, of->slots);
    if (is_watched)
        pxi_ticker_set (&loops->ticker, NULL, NULL);
    if (of->n_rounds == n_rounds)
        measure (of, pxi_clock_ns ());
    else
        free (of->ranges);
    return of->n_rounds == n_rounds;
}

/* ---- a call ----------------------------------------------------------------------------------- */

static void print_cause (pxi_printer *to, const call *of, pxi_stay_cause cause, double loop_s)
{
    pxi_print (to, "the loop '%s' ran %son this host only: ", of->site->point,
               cause == PXI_STAY_BATCH ? "its longest items " : "");
    if (cause == PXI_STAY_FEW)
        pxi_print (to,
                   "it took %.1f s, but has no more items (%" PRIu64 ") than this host has slots "
                   "(%" PRIu32 "). To use other hosts, divide its work into more items",
                   loop_s, of->loop.n_items, of->slots);
    else if (cause == PXI_STAY_SHORT)
        pxi_print (to,
                   "it took %.1f s, which is too short to be worth sending a snapshot of %.0f MB "
                   "of the program's memory",
                   loop_s, state_bytes () / 1e6);
    else if (cause == PXI_STAY_LATE)
        pxi_print (to,
                   "it took %.1f s, but its last items had to start before its length or the other "
                   "hosts were known. To send loops from their start, pass --px-want 1",
                   loop_s);
    else
        pxi_print (to,
                   "they took %.1f s, and were started in one batch, because the items before them "
                   "were short. Put long items first, or into a loop of their own",
                   (double)of->batch_ns / 1e9);
}

/* Each cause is explained once in a program. */
static void explain (call *of, pxi_stay_cause cause, double loop_ns)
{
    char text[PXI_LOG_TEXT_MAX];
    if ((of->loops->explained & 1u << cause) || !remote_slots (of))
        return;
    of->loops->explained |= 1u << cause;
    print_cause (&(pxi_printer){text, sizeof text, 0}, of, cause, loop_ns / 1e9);
    pxi_log (pxi_agent_log (of->hosts->agent), PX_LOG_WARNING, "loop", "%s", text);
    pxi_log_deliver (pxi_agent_log (of->hosts->agent), PXI_LOG_DELIVER_NS);
}

/* Account for a loop that has ended although other hosts have done little or nothing. */
static void review (call *of)
{
    pxi_payoff *payoff = &of->loops->payoff;
    const double loop_ns = (double)of->elapsed_ns;
    if (of->end == PXI_ROUND_STOPPED &&
        (of->n_stopped || pxi_clock_ns () - of->first_ns >= REPORTED_NS))
        give_up (of, of->round->why);
    else if (of->n_rounds && of->batch_ns && 2 * of->batch_ns > pxi_clock_ns () - of->first_ns)
        explain (of, PXI_STAY_BATCH, loop_ns);
    else if (!of->n_rounds && of->elapsed_ns >= REPORTED_NS)
        explain (
            of,
            pxi_payoff_stay_cause (payoff, of->loop.n_units, of->slots, loop_ns, state_bytes ()),
            loop_ns);
    if (!of->n_rounds && of->declined_bytes > 0)
        pxi_payoff_missed (payoff, loop_ns, of->declined_bytes);
}

/* Run until nothing is left, or the chosen hosts are missing. */
static void run_call (call *of)
{
    for (bool may_leave_now = true; pxi_loop_left (&of->loop);) {
        bool was_local = false;
        if (may_leave_now && should_leave (of, of->slots))
            run_round (of, NULL);
        else
            was_local = run_locally (of);
        if (of->end == PXI_ROUND_NOBODY) {
            of->loop.err = PX_ENOBODY;
            return;
        }
        may_leave_now = was_local || of->end == PXI_ROUND_DONE;
    }
    if (of->may_leave)
        review (of);
}

px_err pxi_loops_run (pxi_loops *loops, const pxi_loop_hosts *hosts, const px_loop *def,
                      void **total)
{
    call *of = &loops->running;
    loops->hosts = *hosts;
    *of = (call){.loops = loops,
                 .hosts = &loops->hosts,
                 .site = pxi_sites_find (&loops->sites, def),
                 .slots = hosts->slots ? hosts->slots : pxi_team_processors (loops->team),
                 .round = &loops->round};
    pxi_site *site = of->site;
    if (!site)
        return PX_ENOMEM;
    pxi_slots_fix (of->slots);
    if (!pxi_loop_begin (&of->loop, def, of->slots))
        return pxi_loop_end (&of->loop, total);
    enum { SAVED_REGISTERS_SIZE = 48 }; /* which x86-64 pushes below the frame's address */
    __builtin_unwind_init ();
    of->loop.callers = (uintptr_t)__builtin_frame_address (0) - SAVED_REGISTERS_SIZE;
    const double unit_items = (double)of->loop.n_items / (double)of->loop.n_units;
    if (!pxi_payoff_is_new_size (&site->sizes, of->loop.n_items))
        of->unit_ns = site->item_ns * unit_items;
    of->may_leave = hosts->peer && !site->n_paused;
    site->n_paused -= site->n_paused > 0;
    run_call (of);
    site->item_ns = of->unit_ns / unit_items;
    pxi_site_count (site, of->loop.n_items,
                    of->n_rounds ? (uint64_t)((double)of->round->n_remote * unit_items + 0.5) : 0);
    return pxi_loop_end (&of->loop, total);
}

static void run_all (void *context)
{
    pxi_loop *loop = context;
    pxi_loop_run (loop, 0, loop->n_units);
}

px_err pxi_loops_run_serially (const px_loop *def, void **total)
{
    pxi_loop loop;
    if (pxi_loop_begin (&loop, def, 1))
        pxi_slot_call (px_call_stack_inline () ? PXI_STACK_OF_TASK : PXI_STACK_OF_THREAD, run_all,
                       &loop);
    return pxi_loop_end (&loop, total);
}
