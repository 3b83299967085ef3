/* A loop starts on the local team, which times it and initializes lazy statics. If the rest pays for a snapshot, the
 * team pauses between two items, and the rest becomes a branch. After a remote stop the team goes on, and the loop gets
 * one more snapshot, because the cause may have been an initialization. After a second stop, it stays local.
 *
 * Threads: the caller's, except for run_ranges (). */
#include "snapshot/run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/monitor/sampler.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "core/limits.h"
#include "snapshot/payoff.h"
#include "snapshot/slot.h"
#include "snapshot/team.h"

enum { ROUNDS_STOPPED_MAX = 2, PAUSE_CALLS_MAX = 64, SITE_BUCKETS = 64 };
#define BATCH_NS 50000      /* a thread claims this much work at once, so claims cost under 0.2 % */
#define CHECK_MIN_NS PXI_MS /* time from the start of a loop to its first estimate */
#define CHECK_MAX_NS (100 * PXI_MS)
#define REPORTED_NS 1e9 /* a loop that stays local for longer is worth an explanation */

/* A loop in the program's code. */
typedef struct site {
    struct site *next;
    void (*code) (void);
    int64_t line;
    char point[PX_POINT_SIZE_MAX + 1];
    double item_ns;           /* slot time of an item in the last call; 0 = unknown */
    uint32_t pause, n_paused; /* calls that stay local after a stop, and those left of them */
    bool has_warned;
    char name[];
} site;

struct pxi_loops {
    pxi_team *team;
    site *sites[SITE_BUCKETS];
    pxi_payoff payoff;
    bool has_explained;
};

/* One call of a loop. */
typedef struct call {
    pxi_loop loop;
    pxi_loops *loops;
    const pxi_loop_hosts *hosts;
    site *site;
    uint32_t slots;
    double unit_ns;
    bool may_leave;
    double declined_bytes; /* size of a snapshot that did not pay; 0 = none was considered */
    /* The current run of the team. */
    uint64_t began_ns, check_ns, n_before, first_batch;
    atomic_bool is_paused;
} call;

pxi_loops *pxi_loops_new (void)
{
    pxi_loops *loops = calloc (1, sizeof *loops);
    if (!loops || !(loops->team = pxi_team_new ())) {
        free (loops);
        return NULL;
    }
    return loops;
}

static site *find_site (pxi_loops *loops, const px_loop *def)
{
    site **bucket = &loops->sites[(uintptr_t)def->code / 16 % SITE_BUCKETS], *found = *bucket;
    while (found && (found->code != def->code || found->line != def->line ||
                     strcmp (found->name, def->name) != 0))
        found = found->next;
    if (found || !(found = malloc (sizeof *found + strlen (def->name) + 1)))
        return found;
    *found = (site){.next = *bucket, .code = def->code, .line = def->line};
    memcpy (found->name, def->name, strlen (def->name) + 1);
    const char *slash = strrchr (def->name, '/');
    pxi_format (found->point, sizeof found->point, def->line ? "%.46s:%d" : "%.56s",
                slash ? slash + 1 : def->name, (int)def->line);
    return *bucket = found;
}

/* ---- the decision ----------------------------------------------------------------------------- */

static bool has_peers (const call *of)
{
    return pxi_agent_wait_peers (of->hosts->agent, 1, 0) == PX_OK;
}

static uint64_t cluster_slots (const call *of)
{
    px_peer_other *others = malloc (PXI_VIEW_MAX * sizeof *others);
    const size_t n = others ? pxi_agent_others (of->hosts->agent, others, PXI_VIEW_MAX) : 0;
    uint64_t slots = of->slots;
    for (size_t i = 0; i < n && i < PXI_VIEW_MAX; i++)
        slots += others[i].unresponsive || others[i].foreign_guest ? 0 : others[i].slots;
    free (others);
    return slots;
}

static bool should_leave (call *of)
{
    const uint64_t n_left = pxi_loop_left (&of->loop);
    const double left_ns = of->unit_ns * (double)n_left / of->slots;
    if (!of->may_leave || !n_left || of->hosts->is_forced)
        return of->may_leave && n_left;
    if (n_left <= of->slots || (of->unit_ns > 0 && left_ns < PXI_PAYOFF_MIN_NS) || !has_peers (of))
        return false;
    if (!(of->unit_ns > 0))
        return pxi_payoff_is_few (n_left, cluster_slots (of));
    const double bytes = (double)pxi_max (
        pxi_above (pxi_capacity_resident_bytes (0), pxi_item_stacks_resident_bytes ()), 1);
    const bool pays = pxi_payoff_pays (&of->loops->payoff, left_ns, of->slots, bytes);
    of->declined_bytes = pays ? 0 : bytes;
    return pays;
}

/* ---- on the team ------------------------------------------------------------------------------ */

static void measure (call *of, uint64_t now_ns)
{
    const uint64_t n_claimed = pxi_above (of->n_before, pxi_loop_left (&of->loop));
    if (n_claimed)
        of->unit_ns = (double)pxi_max (now_ns - of->began_ns, 1) *
                      (double)pxi_min (of->slots, n_claimed) / (double)n_claimed;
}

static void check (call *of, uint64_t now_ns)
{
    of->check_ns = now_ns + pxi_min (now_ns - of->began_ns, CHECK_MAX_NS);
    measure (of, now_ns);
    of->is_paused = should_leave (of);
}

typedef struct part {
    call *of;
    uint32_t member;
} part;

/* Each member begins with a range of its own, so it touches the same data in every call, and then helps with the
 * others. Claims shrink towards the end of a range. */
static void run_ranges (void *context)
{
    call *of = ((const part *)context)->of;
    const uint32_t member = ((const part *)context)->member;
    pxi_loop *loop = &of->loop;
    const size_t first = member * loop->n_work / of->slots;
    uint64_t batch = of->first_batch, before_ns = pxi_clock_ns ();
    if (member)
        fesetenv (&loop->modes);
    for (size_t i = 0; i < loop->n_work && !of->is_paused;) {
        pxi_units *range = &loop->work[(first + i) % loop->n_work];
        uint64_t next = range->next;
        const uint64_t left = pxi_above (pxi_min (range->end, loop->limit), next);
        const uint64_t share = pxi_max (left / (i ? of->slots : 2), batch / 32 + 1);
        const uint64_t n = pxi_min (pxi_min (batch, share), left);
        i += !left;
        if (!left || !atomic_compare_exchange_weak (&range->next, &next, next + n))
            continue;
        pxi_loop_run (loop, next, next + n);
        const uint64_t now_ns = pxi_clock_ns ();
        batch = pxi_min (4 * pxi_max (n, batch / 4), n * BATCH_NS / (now_ns - before_ns + 1) + 1);
        before_ns = now_ns;
        if (!member && of->may_leave && now_ns >= of->check_ns)
            check (of, now_ns);
    }
}

static void take_part (void *context, uint32_t member)
{
    pxi_slot_call (member ? PXI_STACK_SEPARATE : PXI_STACK_OF_CALLER, run_ranges,
                   &(part){context, member});
}

/* Run units until none is left, or the rest should leave. */
static void run_locally (call *of)
{
    of->began_ns = pxi_clock_ns ();
    of->check_ns = of->began_ns + (of->hosts->is_forced ? 0 : CHECK_MIN_NS);
    of->n_before = pxi_loop_left (&of->loop);
    of->first_batch = (uint64_t)(of->unit_ns > 0 ? BATCH_NS / of->unit_ns : 0) + 1;
    of->is_paused = false;
    pxi_sampler_note_loop (of->hosts->agent, of->slots);
    if (of->slots > 1 && of->n_before > 1)
        pxi_team_run (of->loops->team, of->slots, take_part, of);
    else
        take_part (of, 0);
    pxi_sampler_note_loop (of->hosts->agent, 0);
    measure (of, pxi_clock_ns ());
}

/* ---- on the cluster --------------------------------------------------------------------------- */

static pxi_round_end run_round (call *of, pxi_round *round)
{
    const pxi_loop_hosts *hosts = of->hosts;
    round->grain = pxi_payoff_grain (pxi_loop_left (&of->loop), of->unit_ns,
                                     pxi_loop_unit_bytes (&of->loop), cluster_slots (of));
    round->unit_ns = of->unit_ns;
    const pxi_round_end end = pxi_master_run (
        hosts->peer, pxi_registry_builtin (pxi_agent_registry (hosts->agent)), round);
    of->unit_ns = round->unit_ns;
    of->loops->payoff.has_sent |= round->n_remote > 0;
    if (round->changed_bytes)
        of->loops->payoff.changed_bytes = (double)round->changed_bytes;
    return end;
}

/* Warn once for each loop in the code. Its next calls stay local, more of them after each stop. */
static void give_up (call *of, char *why)
{
    site *at = of->site;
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

/* Run a loop that should leave now, until nothing is left. Return false if the chosen hosts are missing. */
static bool run_rounds (call *of)
{
    pxi_round round = {.loop = &of->loop, .point = of->site->point, .has_bar = of->hosts->has_bar};
    for (uint32_t n_stopped = 0; pxi_loop_left (&of->loop);) {
        const pxi_round_end end = run_round (of, &round);
        if (end == PXI_ROUND_NOBODY)
            return false;
        if (end == PXI_ROUND_FAILED ||
            (end == PXI_ROUND_STOPPED && ++n_stopped == ROUNDS_STOPPED_MAX))
            give_up (of, round.why);
        if (pxi_loop_left (&of->loop) && (end != PXI_ROUND_DONE || !should_leave (of)))
            run_locally (of);
        if (end == PXI_ROUND_STOPPED && of->may_leave && !pxi_loop_left (&of->loop))
            give_up (of, round.why);
    }
    return true;
}

/* Account for a loop that was too short for its snapshot. */
static void explain_local (call *of)
{
    pxi_loops *loops = of->loops;
    const double loop_ns = (double)(pxi_clock_ns () - of->began_ns);
    pxi_payoff_missed (&loops->payoff, loop_ns, of->declined_bytes);
    if (loops->has_explained || loop_ns < REPORTED_NS)
        return;
    loops->has_explained = true;
    pxi_log (pxi_agent_log (of->hosts->agent), PX_LOG_WARNING, "loop",
             "the loop '%s' ran on this host only: it took %.1f s, which is too short to be worth "
             "sending a snapshot of %.0f MB of the program's memory",
             of->site->point, loop_ns / 1e9, of->declined_bytes / 1e6);
    pxi_log_deliver (pxi_agent_log (of->hosts->agent), PXI_LOG_DELIVER_NS);
}

px_err pxi_loops_run (pxi_loops *loops, const pxi_loop_hosts *hosts, const px_loop *def,
                      void **total)
{
    call of = {.loops = loops,
               .hosts = hosts,
               .site = find_site (loops, def),
               .slots = hosts->slots ? hosts->slots : pxi_team_processors (loops->team)};
    if (!of.site)
        return PX_ENOMEM;
    pxi_slots_fix (of.slots);
    if (!pxi_loop_begin (&of.loop, def, of.slots))
        return pxi_loop_end (&of.loop, total);
    const double unit_items = (double)of.loop.n_items / (double)of.loop.n_units;
    of.unit_ns = of.site->item_ns * unit_items;
    of.may_leave = hosts->peer && !of.site->n_paused;
    of.site->n_paused -= of.site->n_paused > 0;
    if (!should_leave (&of))
        run_locally (&of);
    if (!pxi_loop_left (&of.loop) && of.declined_bytes > 0)
        explain_local (&of);
    if (pxi_loop_left (&of.loop) && !run_rounds (&of))
        of.loop.err = PX_ENOBODY;
    of.site->item_ns = of.unit_ns / unit_items;
    return pxi_loop_end (&of.loop, total);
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
        pxi_slot_call (px_call_stack_inline () ? PXI_STACK_OF_TASK : PXI_STACK_OF_CALLER, run_all,
                       &loop);
    return pxi_loop_end (&loop, total);
}
