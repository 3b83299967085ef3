/* Says why slots have stayed idle during a long loop. Each cause is explained once in a program. */
#include "snapshot/call.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/agent.h"
#include "base/clock.h"
#include "base/print.h"
#include "snapshot/round.h"

/* Loops also run without a peer, and so without a log. */
void pxi_call_warn (const pxi_call *call, const char *format, ...)
{
    char text[PXI_LOG_TEXT_MAX];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (text, sizeof text, format, arguments);
    va_end (arguments);
    pxi_print_plain (text);
    if (!call->hosts.agent) {
        fprintf (stderr, "%s: %s\n", program_invocation_name, text);
        return;
    }
    pxi_log (pxi_agent_log (call->hosts.agent), PX_LOG_WARNING, "loop", "%s", text);
    pxi_log_deliver (pxi_agent_log (call->hosts.agent), PXI_LOG_DELIVER_NS);
}

static bool is_explained (const pxi_call *of, pxi_stay_cause cause)
{
    return of->loops->explained & 1u << cause;
}

static bool is_first (const pxi_call *of, pxi_stay_cause cause)
{
    return !is_explained (of, cause) &&
           !(atomic_fetch_or (&of->loops->explained, 1u << cause) & 1u << cause);
}

static uint64_t remote_slots (const pxi_call *of)
{
    const pxi_remotes others =
        of->hosts.peer ? pxi_remotes_find (of->hosts.agent) : (pxi_remotes){0};
    free (others.all);
    return others.slots;
}

static void print_cause (pxi_printer *to, const pxi_call *of, pxi_stay_cause cause)
{
    const double loop_s = (double)of->elapsed_ns / 1e9;
    if (cause == PXI_STAY_FEW)
        pxi_print (to,
                   "it took %.1f s, but has no more items (%" PRIu64 ") than this host has slots "
                   "(%" PRIu32 "). To use other hosts, divide its work into more items",
                   loop_s, of->loop->n_items, of->slots);
    else if (cause == PXI_STAY_INNER)
        pxi_print (to,
                   "it has few items (%" PRIu64
                   "), and its inner loops are too small to be worth a "
                   "snapshot, which costs %.2f s. To use other hosts, give the outer loop more "
                   "items, or do more work in each inner loop",
                   of->loop->n_items, pxi_loops_snapshot_ns (of->loops) / 1e9);
    else if (cause == PXI_STAY_SHORT)
        pxi_print (to,
                   "it took %.1f s, which is too short to be worth sending a snapshot of the "
                   "program's memory: taking one costs %.2f s",
                   loop_s, pxi_loops_snapshot_ns (of->loops) / 1e9);
    else if (cause == PXI_STAY_SLOWER)
        pxi_print (to,
                   "its last calls were slower with other hosts, because its items compute little "
                   "for the memory that they use. It will try those hosts again later");
    else if (cause == PXI_STAY_FETCHING)
        pxi_print (to,
                   "the other hosts were still fetching the memory that its items read. They keep "
                   "that memory for later loops");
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

static void explain (const pxi_call *of, pxi_stay_cause cause)
{
    char text[PXI_LOG_TEXT_MAX];
    if (of->outer || of->site->has_lost || pxi_judge_keeps_local (of) || is_explained (of, cause) ||
        !remote_slots (of) || !is_first (of, cause))
        return;
    print_cause (&(pxi_printer){text, sizeof text, 0}, of, cause);
    pxi_call_warn (of, "the loop '%s' ran %son this host only: %s", of->site->point,
                   cause == PXI_STAY_BATCH   ? "its longest items "
                   : cause == PXI_STAY_INNER ? "most items "
                                             : "",
                   text);
}

/* Return whether the loop's items have mostly run inner loops, while slots had no outer item. */
static bool review_inner_loops (const pxi_call *of, uint64_t took_ns)
{
    if (2 * of->inner_ns < took_ns || of->nests || is_explained (of, PXI_STAY_SERIAL))
        return 2 * of->inner_ns >= took_ns;
    const uint64_t slots = of->slots + (of->may_leave ? remote_slots (of) : 0);
    const double work_ns =
        of->n_rounds ? of->unit_ns * (double)of->loop->n_units : (double)took_ns * (double)slots;
    if (of->loop->n_units >= slots && 2 * work_ns > (double)took_ns * (double)slots)
        return false;
    of->site->inner_ns += of->inner_ns;
    if (of->site->inner_ns >= PXI_REPORTED_NS && is_first (of, PXI_STAY_SERIAL))
        pxi_call_warn (
            of,
            "the loop '%s' has too few items (%" PRIu64 ") to keep %" PRIu64 " slots busy, and its "
            "inner loops run serially. If their items are independent too, call px_nest_loops () "
            "or pass --px-nest-loops",
            of->site->point, of->loop->n_items, slots);
    return true;
}

/* Return why a call has taken no snapshot. */
static pxi_stay_cause note_stay (const pxi_call *of)
{
    pxi_site *site = of->site;
    const double loop_ns = (double)of->elapsed_ns, snapshot_ns = pxi_loops_snapshot_ns (of->loops);
    of->loops->snapshot_ns = pxi_payoff_faded_ns (of->loops->snapshot_ns, loop_ns);
    pthread_mutex_lock (&of->loops->sites.lock);
    const pxi_stay_cause cause =
        pxi_payoff_stay_cause (&site->payoff, of->loop->n_units, of->slots, loop_ns, snapshot_ns);
    pxi_payoff_stayed (&site->payoff, loop_ns);
    site->alone_item_ns = of->unit_ns * (double)of->loop->n_units / (double)of->loop->n_items;
    pthread_mutex_unlock (&of->loops->sites.lock);
    return cause;
}

static void review_locals (const pxi_call *of)
{
    const uint64_t took_ns = pxi_clock_ns () - of->first_ns;
    if (of->n_remote_items ||
        (of->hosts.slots > 1 && pxi_overlap_n_threads () >= of->hosts.slots) ||
        (atomic_fetch_add (&of->site->confined_ns, took_ns) < PXI_REPORTED_NS &&
         (double)took_ns < PXI_PAYOFF_MIN_NS))
        return;
    if (is_first (of, PXI_STAY_LOCALS))
        pxi_call_warn (
            of,
            "the loop '%s' ran in one local thread only: a thread-local variable of its caller "
            "%s, and so cannot be copied to other threads. Use an ordinary local variable instead",
            of->site->point, of->locals_obstacle);
}

static void review_threads (const pxi_call *of)
{
    of->site->confined_ns += pxi_clock_ns () - of->first_ns;
    if (of->site->confined_ns < PXI_REPORTED_NS || !is_first (of, PXI_STAY_OPENMP))
        return;
    pxi_call_warn (of,
                   "the loop '%s' used only %" PRIu32 " of %" PRIu32
                   " local slots, because its items may use OpenMP's thread numbers or "
                   "threadprivate variables, and "
                   "so need its threads. %s",
                   of->site->point, of->hosts.slots, of->hosts.slots + of->n_unused_slots,
                   of->site->threads == PXI_THREADS_CALLER
                       ? "Remove directives such as 'omp for' from the functions that they call"
                       : "Raise OMP_NUM_THREADS, and call the loop outside of regions, tasks and "
                         "children of fork ()");
}

void pxi_call_review (pxi_call *call)
{
    if (call->n_unused_slots && call->first_ns)
        review_threads (call);
    if (call->locals_obstacle && call->first_ns)
        review_locals (call);
    if ((!call->n_rounds && (double)call->elapsed_ns < PXI_PAYOFF_MIN_NS) ||
        call->loop->err == PX_ENOBODY)
        return;
    const uint64_t took_ns = pxi_clock_ns () - call->first_ns;
    const bool has_inner_loops = review_inner_loops (call, took_ns),
               is_long = took_ns >= PXI_REPORTED_NS;
    if (call->outer)
        call->outer->inner_ns += took_ns;
    if (!call->may_leave)
        return;
    if (!call->n_rounds) {
        const pxi_stay_cause cause = note_stay (call);
        if (call->outer && !call->has_remote_inner)
            call->outer->stayed_ns += took_ns;
        if (is_long && !has_inner_loops && !call->has_remote_inner)
            explain (call, cause);
        else if (is_long && call->nests && 2 * call->stayed_ns > took_ns)
            explain (call, cause == PXI_STAY_FEW ? PXI_STAY_INNER : cause);
    } else if (call->last->end == PXI_ROUND_STOPPED && (call->n_stopped || is_long)) {
        pxi_call_give_up (call);
    } else if (2 * call->batch_ns > took_ns) {
        explain (call, PXI_STAY_BATCH);
    } else if (is_long && !call->n_remote_items && !call->has_remote_inner &&
               call->last->has_stalled) {
        explain (call, PXI_STAY_FETCHING);
    }
}

void pxi_call_explain_loss (const pxi_call *call, const pxi_balance *balance)
{
    if (balance->total_ns < PXI_REPORTED_NS || balance->gained_ns >= 0 ||
        atomic_exchange (&call->site->has_lost, true))
        return;
    pxi_call_warn (
        call,
        "%s '%s' %sstay on this host for now: other hosts made them slower, by %.1f s of %.1f s, "
        "because taking snapshots, sending memory and waiting for results cost more time than "
        "those hosts saved. They will be tried again later. To gain from a cluster, compute more "
        "for each byte that the items read or write, or use a faster network",
        call->hosts.is_forced ? "the inner loops of" : "the loop", call->site->point,
        call->hosts.is_forced ? "" : "and its inner loops ", -balance->gained_ns / 1e9,
        balance->total_ns / 1e9);
}
