/* Gives a loop its place in a nest. Most inner loops are short, or have no idle thread beside them, and run as plain
 * loops. All others become a call (call.h). */
#include "snapshot/run.h"

#include <stdlib.h>

#include "agent/monitor/sampler.h"
#include "base/clock.h"
#include "snapshot/call.h"

enum { SAVED_REGISTERS_SIZE = 48 }; /* which x86-64 pushes below the frame's address */
enum { SAMPLED_PART = 8 };          /* of a plain loop, after which its estimate is checked */
#define COUNTED_NS 1e4   /* all threads would contend for the counters of shorter loops */
#define WATCHED_NS 5e5   /* of a long call, for each later one that is not run plainly */
#define HINTED_NS 200000 /* a shorter serial loop would gain little from other threads */

pxi_loops *pxi_loops_new (void)
{
    pxi_loops *loops = calloc (1, sizeof *loops);
    if (!loops || !(loops->team = pxi_team_new (pxi_item_stack_guard ()))) {
        free (loops);
        return NULL;
    }
    pxi_ticker_init (&loops->ticker);
    pxi_sites_init (&loops->sites);
    pthread_mutex_init (&loops->starting, NULL);
    pthread_mutex_init (&loops->traps.lock, NULL);
    return loops;
}

void pxi_loops_report (const pxi_loops *loops, pxi_log_sink *log)
{
    pxi_levels_report (loops->sites.levels, log);
}

/* Give the items the caller's thread-local variables, or else keep them in its thread. */
static void inherit_locals (pxi_call *call, pxi_local_pieces *pieces)
{
    pxi_site *site = call->site;
    pxi_locals_find (pieces, call->loop);
    const uint64_t began_ns = pieces->size ? pxi_clock_ns () : 0;
    call->locals = pieces;
    call->loop->locals = pieces->size ? pxi_locals_read (pieces) : NULL;
    const bool is_copied = !pieces->is_incomplete && (call->loop->locals || !pieces->size);
    const bool has_output = pxi_locals_have_output (pieces, &call->loop->def);
    if (has_output)
        call->locals_obstacle = "is an output of the loop";
    else if (call->slots > 1 && (site->fills_locals || pxi_locals_have_pointers (pieces)))
        call->locals_obstacle = "holds a pointer or owns memory";
    call->may_leave = call->may_leave && is_copied && !has_output;
    call->slots = is_copied && !call->locals_obstacle ? call->slots : 1;
    if (began_ns)
        site->locals_ns =
            pxi_payoff_locals_ns (site->locals_ns, pxi_clock_ns () - began_ns, pieces->size);
}

/* Return the items up to the batch that has ended the loop, if one has. */
static uint64_t n_started (const pxi_loop *loop)
{
    return pxi_loop_items (loop, 0, pxi_min (loop->limit, loop->n_units - 1) + 1);
}

/* Find out, once for each loop in the code, whether its items need the threads of OpenMP. */
static void examine_threads (const pxi_call *call)
{
    pxi_site *site = call->site;
    pxi_openmp runtime;
    const bool has_runtime = pxi_openmp_find (&runtime, call->loop->def.code);
    const pxi_traps *traps =
        has_runtime ? pxi_traps_find (&call->loops->traps, call->loop->def.code) : NULL;
    pthread_mutex_lock (&call->loops->sites.lock);
    if (site->threads == PXI_THREADS_UNKNOWN) {
        site->openmp = runtime;
        site->threads = !has_runtime || (traps && !traps->needs_openmp) ? PXI_THREADS_ANY
                        : traps && !traps->shares_work                  ? PXI_THREADS_OPENMP
                                                                        : PXI_THREADS_CALLER;
    }
    pthread_mutex_unlock (&call->loops->sites.lock);
}

/* Programs size their buffers by OpenMP's number of threads, so such a loop gets no more. A task cannot open a
 * region on its fiber. */
static void choose_threads (pxi_call *call, pxi_crew *crew)
{
    const pxi_site *site = call->site;
    if (site->threads == PXI_THREADS_UNKNOWN)
        examine_threads (call);
    if (site->threads == PXI_THREADS_ANY)
        return;
    const uint32_t n_threads = site->threads == PXI_THREADS_OPENMP && !call->hosts.task.pool
                                   ? pxi_openmp_threads (&site->openmp)
                                   : 1;
    call->n_unused_slots = (uint32_t)pxi_above (call->hosts.slots, n_threads);
    call->hosts.slots -= call->n_unused_slots;
    call->crew = n_threads > 1 ? crew : NULL;
}

static void run_in_region (void *call)
{
    pxi_call_run (call);
}

static __attribute__ ((noinline)) void run_call (pxi_call *call, bool inherits)
{
    pxi_loop *loop = call->loop;
    pxi_site *site = call->site;
    pxi_local_pieces pieces;
    __builtin_unwind_init ();
    loop->callers = (uintptr_t)__builtin_frame_address (0) - SAVED_REGISTERS_SIZE;
    loop->call = call;
    call->slots = call->hosts.slots;
    call->may_leave = call->hosts.peer && (site->n_paused <= 0 || site->n_paused-- <= 0);
    if (inherits)
        inherit_locals (call, &pieces);
    atomic_init (&call->will_leave, call->may_leave && call->slots > 1);
    atomic_init (&call->expected_unit_ns, call->unit_ns);
    pxi_loop_divide (loop, call->slots);
    call->slots = loop->is_ordered ? 1 : call->slots;
    pxi_level_count (site->level, NULL, 1, 0);
    if (call->crew)
        pxi_openmp_run (&site->openmp, call->loops->team, call->crew, call->slots, run_in_region,
                        call);
    else
        pxi_call_run (call);
    free (loop->locals);
    pxi_site_measure (site, loop, call->unit_ns);
    pxi_level_count (site->level, NULL, 0, pxi_above (n_started (loop), call->n_counted));
}

/* The call is not on the caller's stack, because the ticker still uses it after an item has left by longjmp (). */
px_err pxi_loops_run (pxi_loops *loops, const pxi_loop_hosts *hosts, const px_loop *def,
                      void **total)
{
    struct {
        pxi_loop loop;
        pxi_call call;
        pxi_crew crew;
    } *of = malloc (sizeof *of);
    if (!of)
        return PX_ENOMEM;
    pxi_call *call = &of->call;
    *call = (pxi_call){.loop = &of->loop, .loops = loops, .hosts = *hosts, .nests = hosts->nests};
    call->outermost = call;
    call->hosts.slots = hosts->slots ? hosts->slots : pxi_team_processors (loops->team);
    pxi_slots_fix (call->hosts.slots);
    const bool has_begun = pxi_loop_begin (&of->loop, def, call->hosts.slots);
    pxi_loop_nest (&of->loop, NULL);
    if (has_begun && (call->site = pxi_sites_find (&loops->sites, &of->loop))) {
        call->unit_ns = pxi_site_unit_ns (call->site, &of->loop);
        of->crew = (pxi_crew){0};
        choose_threads (call, &of->crew);
        pxi_sampler_note_loop (hosts->agent, call->hosts.slots);
        run_call (call, px_call_stack_inline () != NULL);
        pxi_sampler_note_loop (hosts->agent, 0);
    } else {
        of->loop.err = PX_ENOMEM;
    }
    const px_err err = pxi_loop_end (&of->loop, total);
    free (of);
    return err;
}

/* ---- inner loops ------------------------------------------------------------------------------ */

/* Threads beyond the number of CPUs sleep, and waking them takes long. */
static bool is_plain (const pxi_call *outer, const pxi_site *site, double unit_ns, uint64_t n_units)
{
    return n_units <= 1 ||
           pxi_payoff_is_plain (unit_ns * (double)n_units, (double)site->locals_ns,
                                pxi_overlap_n_threads () < outer->hosts.slots &&
                                    outer->hosts.slots <= pxi_team_processors (outer->loops->team));
}

/* Run units for as long as the rest seems to be short, and return the estimate for a unit. */
static double run_plainly (pxi_loop *loop, pxi_site *site, double unit_ns)
{
    if (!is_plain (loop->call, site, unit_ns, loop->n_units) ||
        (loop->n_units > 1 && site->n_watched > 0 && site->n_watched-- > 0))
        return unit_ns;
    const uint64_t began_ns = pxi_clock_ns (), n_first = loop->n_units / SAMPLED_PART + 1;
    atomic_store_explicit (&loop->work->next, n_first, memory_order_relaxed);
    pxi_slot_run (loop, 0, n_first);
    unit_ns = (double)(pxi_clock_ns () - began_ns + 1) / (double)n_first;
    if (!is_plain (loop->call, site, unit_ns, loop->n_units - n_first))
        return unit_ns;
    atomic_store_explicit (&loop->work->next, loop->n_units, memory_order_relaxed);
    pxi_slot_run (loop, n_first, loop->n_units);
    return (double)(pxi_clock_ns () - began_ns + 1) / (double)loop->n_units;
}

static __attribute__ ((noinline)) void run_inner_call (pxi_loop *loop, pxi_site *site,
                                                       double unit_ns)
{
    pxi_call *outer = loop->call;
    pxi_call call = {.loop = loop,
                     .loops = outer->loops,
                     .hosts = outer->hosts,
                     .site = site,
                     .outer = outer,
                     .outermost = outer->outermost,
                     .nests = true,
                     .unit_ns = unit_ns};
    call.hosts.is_forced = false;
    run_call (&call, true);
    loop->call = outer;
}

static void run_nested (pxi_loop *loop, const pxi_loop *outer)
{
    pxi_slot_loan loan;
    pxi_loop_nest (loop, outer);
    loop->call = outer->call;
    pxi_site *site = pxi_sites_find (&loop->call->loops->sites, loop);
    if (!site) {
        loop->err = PX_ENOMEM;
        return;
    }
    if (!loop->call->outermost->site->has_inner_loops)
        loop->call->outermost->site->has_inner_loops = true;
    loop->loan = pxi_slot_lend (&loan);
    const double unit_ns = run_plainly (loop, site, pxi_site_unit_ns (site, loop));
    if (pxi_loop_left (loop)) {
        run_inner_call (loop, site, unit_ns);
    } else {
        pxi_site_measure (site, loop, unit_ns);
        if (loop->call->hosts.counts_all || unit_ns * (double)loop->n_units > COUNTED_NS)
            pxi_level_count (site->level, NULL, 1, n_started (loop));
    }
    const double work_ns = site->item_ns * (double)loop->n_items;
    if (pxi_payoff_is_brief (work_ns) && !site->confined_ns)
        loop->call->brief_ns += (uint64_t)work_ns;
    if (work_ns > HINTED_NS)
        pxi_judge_note_work (loop, work_ns);
    if (work_ns >= PXI_PAYOFF_MIN_NS)
        site->n_watched = (int64_t)(work_ns / WATCHED_NS);
    loop->loan = NULL;
}

static void run_all (void *context)
{
    pxi_loop *loop = context;
    pxi_loop_run (loop, 0, loop->n_units);
}

/* A loop of another thread may write the same elements as the one that has the team. */
static void run_serially (pxi_loop *loop, const pxi_loop *outer)
{
    pxi_listed_loop listing = {0};
    const bool is_beside = !px_call_stack_inline () && !pxi_slot_is_in_item ();
    const uint64_t began_ns = outer ? pxi_clock_ns () : 0;
    if (is_beside) {
        pxi_overlap_count_thread (true);
        pxi_overlap_enter (&listing, loop, false);
    }
    pxi_slot_call (NULL, run_all, loop);
    pxi_overlap_leave (&listing);
    if (is_beside)
        pxi_overlap_count_thread (false);
    const uint64_t took_ns = outer && loop->n_units > 1 ? pxi_clock_ns () - began_ns : 0;
    if (took_ns > HINTED_NS)
        outer->call->inner_ns += took_ns;
}

px_err pxi_loops_run_inside (const px_loop *def, void **total)
{
    const pxi_loop *outer = pxi_slot_loop ();
    pxi_loop loop;
    if (!pxi_loop_begin (&loop, def, 1))
        return pxi_loop_end (&loop, total);
    if (outer && outer->call->nests)
        run_nested (&loop, outer);
    else
        run_serially (&loop, outer);
    return pxi_loop_end (&loop, total);
}
