/* A loop starts on the local team, which initializes lazy statics. The ticker watches it. If the rest pays for a
 * snapshot, the team pauses between two items, and the rest becomes a branch, whose chunks the same threads share with
 * other hosts. After a remote stop the team goes on, and the loop gets one more snapshot, because the cause may have
 * been an initialization. After a second stop, it stays local.
 *
 * If some members do not pause soon, the round starts while their items continue. That is safe with several slots,
 * where items must be thread-safe anyway. With a single slot, the round waits for the current item.
 *
 * A caller that waits helps only with the loops inside its own. So it never starts an item that a serial program could
 * not have started at that point, and is free again when its loop has ended. */
#include "snapshot/call.h"

#include <stdlib.h>

#include "agent/agent.h"
#include "base/clock.h"
#include "snapshot/round.h"

#define BATCH_NS 50000      /* a thread claims this much work at once, so claims cost under 0.2 % */
#define SMALL_BATCH_NS 5000 /* or 1 %, if other hosts may want that work */
#define CHECK_MIN_NS PXI_MS /* time from the start of a loop to its first estimate */
#define CHECK_MAX_NS (100 * PXI_MS)
#define PAUSE_NS (20 * PXI_MS) /* for the team to pause, before a round starts without it */
#define STUCK_NS                                                                                   \
    PXI_SECOND /* the same for a loop that needs the pause, plus the time of some units */
#define STUCK_UNITS 4
#define BAR_NS (200 * PXI_MS)

static void count_thread (const pxi_call *of, bool is_busy)
{
    pxi_overlap_count_thread (is_busy);
    pxi_master_note_threads (of->hosts.module);
}

void pxi_call_wait (const pxi_call *call, uint64_t epoch, uint64_t deadline_ns)
{
    count_thread (call, false);
    pxi_team_wait (call->loops->team, epoch, call->nests ? call->loop : NULL, deadline_ns);
    count_thread (call, true);
}

/* ---- members ---------------------------------------------------------------------------------- */

typedef struct part {
    pxi_call *of;
    uint32_t member;
    bool is_caller;
} part;

/* Each member begins with a range of its own, so it touches the same data in every call, and then helps with the
 * others. Claims shrink towards the end of a range, where their time no longer matters. */
static void run_ranges (void *context)
{
    const part own = *(const part *)context;
    pxi_call *of = own.of;
    const uint64_t wanted_ns = of->has_others ? SMALL_BATCH_NS : BATCH_NS;
    pxi_loop *loop = of->loop;
    const bool is_large = pxi_loop_has_large_totals (loop);
    size_t at = is_large ? 0 : own.member % of->slots * loop->n_work / of->slots;
    uint64_t batch = of->first_batch, before_ns = pxi_clock_ns (), n_last = 0, n_untimed = 0;
    for (size_t i = 0; i < loop->n_work && !of->is_paused;) {
        pxi_units *range = &loop->work[at];
        uint64_t next = range->next;
        const uint64_t left = pxi_above (pxi_min (range->end, loop->limit), next);
        if (!left) {
            i++;
            at = at + 1 < loop->n_work ? at + 1 : 0;
            continue;
        }
        const uint64_t n =
            is_large ? 1 : pxi_payoff_claim (left, batch, i ? of->slots : 2, of->has_others);
        if (!atomic_compare_exchange_weak (&range->next, &next, next + n))
            continue;
        pxi_loop_run (loop, next, next + n);
        n_last = n;
        if (of->is_brief && own.is_caller)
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
    if (of->is_paused && n_last > 1 && pxi_clock_ns () - before_ns >= PXI_REPORTED_NS)
        of->batch_ns = pxi_clock_ns () - before_ns;
}

static void claim_units (part own)
{
    const uint32_t n = ++own.of->n_running;
    if (own.of->nests && n > own.of->n_members)
        own.of->n_members = n;
    pxi_slot_call (own.of->loop, run_ranges, &own);
    own.of->n_running--;
    if (own.of->is_paused)
        pxi_team_wake (own.of->loops->team);
}

/* A thread of the program would run the destructors of thread-local objects twice if it constructed them in borrowed
 * variables. The team's threads never exit. */
static bool may_help (const pxi_call *of, const pxi_loop *waiter)
{
    return !waiter ||
           (pxi_loop_encloses (waiter, of->loop) && pxi_locals_are_current (of->loop->locals));
}

static void help (void *context, uint32_t member, const void *waiter)
{
    pxi_call *of = context;
    pxi_round *round = of->round;
    pxi_locals *own = NULL;
    fenv_t modes;
    const bool has_work = round ? pxi_round_has_work (round)
                                : !of->is_paused && (!of->nests || pxi_loop_left (of->loop));
    if (!has_work || !may_help (of, waiter) ||
        (!waiter && of->loop->locals && !(own = pxi_locals_read (of->locals))))
        return;
    if (waiter)
        fegetenv (&modes);
    fesetenv (&of->loop->modes);
    pxi_locals_write (own ? of->loop->locals : NULL);
    count_thread (of, true);
    if (!round)
        claim_units ((part){of, member, false});
    if ((round = of->round))
        pxi_round_work (round);
    count_thread (of, false);
    /* Objects that the items have constructed in the copy are lost, so later calls must not repeat that. */
    if (own && !pxi_locals_are_current (of->loop->locals) && pxi_locals_have_pointers (of->locals))
        of->site->fills_locals = true;
    pxi_locals_write (own);
    free (own);
    if (waiter)
        fesetenv (&modes);
}

/* ---- loops of tasks --------------------------------------------------------------------------- */

static atomic_uint *task_helpers (pxi_call *of)
{
    return of->hosts.task.cpus ? &of->outermost->n_granted_helpers : &of->loops->n_task_helpers;
}

static uint32_t task_helpers_max (const pxi_call *of)
{
    return of->hosts.task.cpus ? of->hosts.task.cpus - 1
                               : pxi_pool_idle_slots (of->hosts.task.pool);
}

/* A thread that waits for an enclosing loop is already counted. */
static void help_task (void *context, uint32_t member, const void *waiter)
{
    atomic_uint *n_helpers = task_helpers (context);
    const uint32_t n_max = task_helpers_max (context);
    unsigned n = *n_helpers;
    while (!waiter && n < n_max && !atomic_compare_exchange_weak (n_helpers, &n, n + 1))
        continue;
    if (!waiter && n >= n_max)
        return;
    help (context, member, waiter);
    *n_helpers -= !waiter;
}

static pxi_team_offer *open_offer (pxi_call *of)
{
    if (!of->hosts.task.pool)
        return pxi_team_open (of->loops->team, of->outermost->crew, of->slots, help, of);
    return (task_helpers_max (of) ? pxi_team_open : pxi_team_open_quietly) (
        of->loops->team, NULL, (uint32_t)pxi_max (of->slots, of->hosts.task.slots), help_task, of);
}

/* ---- the ticker ------------------------------------------------------------------------------- */

static void measure (pxi_call *of, uint64_t now_ns)
{
    const uint64_t n_claimed = pxi_above (of->n_before, pxi_loop_left (of->loop));
    const uint64_t n_threads = of->nests ? pxi_max (of->n_members, 1) : of->slots;
    of->elapsed_ns = pxi_max (now_ns - of->began_ns, 1);
    if (n_claimed)
        of->unit_ns =
            (double)of->elapsed_ns * (double)pxi_min (n_threads, n_claimed) / (double)n_claimed;
}

/* An item may wait for another one, which does not start while the team pauses. */
static bool is_stuck (const pxi_call *of, uint64_t now_ns)
{
    return (double)(now_ns - of->check_ns) > (double)STUCK_NS + STUCK_UNITS * of->unit_ns;
}

static void check (void *context)
{
    pxi_call *of = context;
    const uint64_t now_ns = pxi_clock_ns ();
    if (now_ns < of->check_ns)
        return;
    if (of->hosts.task.pool) {
        if (pxi_loop_left (of->loop) && *task_helpers (of) < task_helpers_max (of))
            pxi_team_wake (of->loops->team);
        of->check_ns = now_ns + pxi_min ((now_ns - of->began_ns) / 8, CHECK_MAX_NS);
    } else if (of->round) {
        pxi_master_draw (of->round);
        of->check_ns = now_ns + BAR_NS;
    } else if (!of->is_paused) {
        measure (of, now_ns);
        of->is_paused = pxi_call_should_leave (of, false);
        of->check_ns =
            now_ns + (of->is_paused ? PAUSE_NS : pxi_min (of->elapsed_ns / 2, CHECK_MAX_NS));
    } else if (of->slots > 1 && !of->has_tried && pxi_loop_left (of->loop) &&
               (!of->site->needs_pause || is_stuck (of, now_ns))) {
        measure (of, now_ns);
        pxi_call_leave (of, false);
    }
}

/* ---- the caller ------------------------------------------------------------------------------- */

/* With other hosts, no estimate sizes the first batch. A forced loop leaves again after that batch. */
static void prepare_team (pxi_call *of, uint64_t now_ns)
{
    if (!of->began_ns) {
        of->began_ns = now_ns;
        of->n_before = pxi_loop_left (of->loop);
    }
    of->check_ns = now_ns + CHECK_MIN_NS;
    of->is_brief = of->may_leave && of->hosts.is_forced;
    of->has_others = of->may_leave && pxi_agent_has_others (of->hosts.agent) != PXI_OTHERS_NONE;
    of->first_batch =
        (uint64_t)(of->unit_ns > 0 && !of->has_others ? BATCH_NS / of->unit_ns : 0) + 1;
    atomic_store_explicit (&of->is_paused, of->round != NULL, memory_order_relaxed);
}

/* Claim units until none is left, or until the team has paused or the ticker has started a round. */
static void run_locally (pxi_call *of)
{
    pxi_loops *loops = of->loops;
    const bool is_watched = of->hosts.task.pool ? of->slots > 1 : of->may_leave && !of->is_brief;
    if (is_watched)
        pxi_ticker_add (&loops->ticker, &of->tick);
    claim_units ((part){of, 0, true});
    while (of->is_paused) {
        const uint64_t epoch = pxi_team_epoch (loops->team);
        if (!of->n_running || of->round)
            break;
        pxi_call_wait (of, epoch, PX_FOREVER);
    }
    if (is_watched)
        pxi_ticker_remove (&loops->ticker, &of->tick);
}

static void run_round (pxi_call *of)
{
    const bool draws = of->hosts.has_bar;
    if (draws)
        pxi_ticker_add (&of->loops->ticker, &of->tick);
    for (;;) {
        const uint64_t epoch = pxi_team_epoch (of->loops->team);
        pxi_round_work (of->round);
        if (pxi_round_is_over (of->round))
            break;
        pxi_judge_await (of, epoch, pxi_round_watch_flags (of->round));
    }
    if (draws)
        pxi_ticker_remove (&of->loops->ticker, &of->tick);
    pxi_master_close (of->round);
}

/* Run units with the team, or the round that is open. */
static void run_with_team (pxi_call *of)
{
    pxi_team *team = of->loops->team;
    const uint64_t now_ns = pxi_clock_ns ();
    of->first_ns = of->first_ns ? of->first_ns : now_ns;
    prepare_team (of, now_ns);
    pxi_team_offer *offer =
        of->slots > 1 && (of->round || of->n_before > 1) ? open_offer (of) : NULL;
    if (!of->round)
        run_locally (of);
    if (of->round)
        run_round (of);
    if (offer) {
        count_thread (of, false);
        pxi_team_close (team, offer, of->nests ? of->loop : NULL);
        count_thread (of, true);
    }
    if (of->round)
        pxi_call_return (of);
    else
        measure (of, pxi_clock_ns ());
}

void pxi_call_run (pxi_call *call)
{
    call->tick = (pxi_tick){.function = check, .context = call};
    if (!call->outer)
        count_thread (call, true);
    if (call->nests)
        pxi_overlap_enter (&call->listing, call->loop, true);
    pxi_judge_begin (call);
    for (bool may_leave_now = true; pxi_loop_left (call->loop) && call->loop->err != PX_ENOBODY;) {
        call->has_tried = false;
        if (may_leave_now && pxi_call_should_leave (call, true))
            pxi_call_leave (call, true);
        if (call->loop->err != PX_ENOBODY)
            run_with_team (call);
        may_leave_now = !call->has_tried || (call->last && call->last->end == PXI_ROUND_DONE);
    }
    pxi_judge_end (call);
    pxi_overlap_leave (&call->listing);
    pxi_call_review (call);
    free (call->last);
    if (!call->outer)
        count_thread (call, false);
}
