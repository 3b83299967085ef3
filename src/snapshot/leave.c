/* Gathers what payoff.c needs to decide whether a call becomes a branch, and learns from the call's rounds. */
#include "snapshot/call.h"

#include <stdlib.h>

#include "agent/agent.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/fixed.h"
#include "snapshot/round.h"

enum { ROUNDS_STOPPED_MAX = 2, PAUSE_CALLS_MAX = 64 };
/* Workers fill their caches in these rounds, so a loss says little. */
enum { STALLED_ROUNDS_FREE = 16 };

pxi_remotes pxi_remotes_find (pxi_agent *agent)
{
    pxi_remotes others = {.all = malloc (PXI_VIEW_MAX * sizeof *others.all)};
    const size_t n = others.all ? pxi_agent_others (agent, others.all, PXI_VIEW_MAX) : 0;
    for (size_t i = 0; i < n && i < PXI_VIEW_MAX; i++) {
        if (!others.all[i].unresponsive && !others.all[i].foreign_guest)
            others.slots += (others.all[others.n++] = others.all[i]).slots;
    }
    return others;
}

/* Hosts that the program has not met yet are taken to be one like this. */
static uint64_t cluster_slots (const pxi_call *of, const pxi_remotes *others)
{
    return of->hosts.slots + (others->slots ? others->slots : of->hosts.slots);
}

/* Return how many items of the enclosing loops could run beside the one that has called this loop. */
static double n_siblings (const pxi_call *of)
{
    double n = 1;
    for (const pxi_call *at = of->outer; at; at = at->outer) {
        const uint64_t width = at->width;
        n *= (double)pxi_max (
            width ? width : at->n_running + (at->will_leave ? pxi_loop_left (at->loop) : 0), 1);
    }
    return n;
}

/* Return the threads that would take part at once, if all were waiting. */
static uint32_t n_available (const pxi_call *of)
{
    return of->nests ? (uint32_t)pxi_min (1 + pxi_above (of->hosts.slots, pxi_overlap_n_threads ()),
                                          of->slots)
                     : of->slots;
}

static pxi_outlook outlook_of (const pxi_call *of, bool is_free)
{
    const uint32_t slots =
        is_free || !of->nests ? n_available (of) : (uint32_t)pxi_max (of->n_running, 1);
    return (pxi_outlook){pxi_loop_left (of->loop), slots, is_free ? slots : 0, of->unit_ns,
                         (double)of->elapsed_ns};
}

double pxi_loops_snapshot_ns (const pxi_loops *loops)
{
    const double measured_ns = loops->snapshot_ns;
    const double cost_ns =
        measured_ns > 0 ? measured_ns
                        : pxi_payoff_first_snapshot_ns ((double)pxi_capacity_resident_bytes (0));
    return pxi_payoff_delay_ns (cost_ns, pxi_team_processors (loops->team));
}

bool pxi_call_should_leave (pxi_call *call, bool is_free)
{
    if (!call->may_leave || call->hosts.is_forced)
        return call->may_leave;
    const pxi_outlook outlook = outlook_of (call, is_free);
    if (pxi_is_fixed (PXI_FIXED_PLACEMENT))
        return outlook.n_left > outlook.n_free &&
               pxi_agent_has_others (call->hosts.agent) == PXI_OTHERS_AT_HAND;
    if (!pxi_payoff_may_leave (&outlook) ||
        pxi_agent_has_others (call->hosts.agent) != PXI_OTHERS_AT_HAND ||
        (call->outer &&
         !pxi_payoff_may_nest (&outlook, call->outer->expected_unit_ns, call->loop->depth)) ||
        pxi_judge_keeps_local (call))
        return false;
    const pxi_remotes others = pxi_remotes_find (call->hosts.agent);
    const double share = (double)cluster_slots (call, &others) / n_siblings (call);
    const double snapshot_ns = pxi_loops_snapshot_ns (call->loops);
    free (others.all);
    if (call->outer && !pxi_payoff_has_idle_slots (&outlook, share, 1, false))
        return false;
    pthread_mutex_lock (&call->loops->sites.lock);
    const bool leaves =
        pxi_payoff_leaves (&call->site->payoff, &outlook, (uint64_t)share, snapshot_ns);
    pthread_mutex_unlock (&call->loops->sites.lock);
    return leaves;
}

/* The loop's next calls stay local, more of them after each stop. */
void pxi_call_give_up (pxi_call *call)
{
    pxi_site *site = call->site;
    pthread_mutex_lock (&call->loops->sites.lock);
    site->n_paused = site->pause;
    site->pause = (int)pxi_min (2 * (uint64_t)site->pause + 1, PAUSE_CALLS_MAX);
    pthread_mutex_unlock (&call->loops->sites.lock);
    call->may_leave = false;
    call->will_leave = false;
    if (pxi_sites_should_warn (&call->loops->sites, site->point))
        pxi_call_warn (call, "the loop '%s' continues on this host only: %s", site->point,
                       call->last ? call->last->why : px_err_text (PX_ENOMEM));
}

/* The first stop beside running items does not count, because one may have held a lock. Later rounds wait instead. Only
 * an outermost loop can end the program for its missing hosts. */
static void heed_end (pxi_call *of)
{
    const pxi_round *round = of->last;
    of->n_stopped +=
        round->end == PXI_ROUND_STOPPED && (!round->has_stragglers || of->site->needs_pause);
    if (round->end == PXI_ROUND_STOPPED && round->has_stragglers)
        of->site->needs_pause = true;
    if (round->end == PXI_ROUND_NOBODY && !of->outer)
        of->loop->err = PX_ENOBODY;
    else if (round->end >= PXI_ROUND_FAILED || of->n_stopped == ROUNDS_STOPPED_MAX)
        pxi_call_give_up (of);
}

static void plan_round (pxi_round *round, bool is_free)
{
    pxi_call *of = round->call;
    const pxi_outlook outlook = outlook_of (of, is_free);
    const pxi_remotes others = pxi_remotes_find (of->hosts.agent);
    round->has_stragglers = !is_free && of->n_running;
    round->n_free = outlook.n_free;
    round->share = (double)cluster_slots (of, &others) / n_siblings (of);
    round->unit_ns = pxi_payoff_unit_ns (&outlook);
    pthread_mutex_lock (&of->loops->sites.lock);
    if (of->site->homes)
        round->homes = *of->site->homes;
    round->yield = pxi_yield_after (&of->site->yield);
    pthread_mutex_unlock (&of->loops->sites.lock);
    const double unit_bytes = pxi_loop_unit_bytes (of->loop) + (double)of->loop->def.total_size;
    const uint64_t slots = pxi_max ((uint64_t)round->share, 1);
    round->grain = pxi_payoff_grain (outlook.n_left, round->unit_ns, unit_bytes, slots);
    if (round->homes.work_ns > 0)
        round->grain = pxi_payoff_coarsen (round->grain, outlook.n_left, unit_bytes, slots,
                                           round->homes.move_ns / round->homes.work_ns,
                                           round->homes.start_ns / round->homes.work_ns);
    pxi_homes_update (&round->homes, of->slots, others.all, others.n);
    free (others.all);
}

void pxi_call_leave (pxi_call *call, bool is_free)
{
    const bool has_crashed = call->last && call->last->has_crashed;
    pxi_round *round = call->last ? call->last : (call->last = malloc (sizeof *round));
    call->has_tried = true;
    call->n_rounds++;
    call->loops->n_rounds++;
    if (!round) {
        pxi_call_give_up (call);
        return;
    }
    *round = (pxi_round){.call = call, .has_crashed = has_crashed, .began_ns = pxi_clock_ns ()};
    plan_round (round, is_free);
    call->expected_unit_ns = round->unit_ns;
    if (call->hosts.module && !call->outer &&
        !pxi_payoff_is_like_last (call->loops->chunk_ns, round->unit_ns * (double)round->grain))
        pxi_agent_forget_costs (call->hosts.agent, call->hosts.module->key);
    if (pxi_master_open (round))
        call->round = round;
    else
        heed_end (call);
    pxi_judge_charge (call, round->began_ns);
    pxi_team_wake (call->loops->team);
}

/* With the lock of the sites. The time of items with long inner loops includes their waits for other hosts, so only
 * judge.c can judge such a loop. */
static void learn (const pxi_call *of, pxi_round *round)
{
    pxi_site *site = of->site;
    const double unit_items = (double)of->loop->n_items / (double)of->loop->n_units;
    const double local_ns =
        round->n_local ? (double)round->local_ns / (double)round->n_local : of->unit_ns;
    const double n_threads = (double)pxi_max (round->arbiter.n_threads, 1);
    const double alone_ns = pxi_payoff_alone_ns (local_ns, site->alone_item_ns * unit_items) *
                            (double)(round->n_local + round->n_remote) / n_threads;
    const double took_ns = (double)(pxi_clock_ns () - round->began_ns);
    if (!round->has_stragglers && !(of->nests && of->inner_ns) &&
        (!round->has_stalled || took_ns < alone_ns || site->payoff.n_losses ||
         ++site->n_stalled > STALLED_ROUNDS_FREE))
        pxi_payoff_sent (&site->payoff, alone_ns, took_ns);
    /* A worker that was filling its cache will be faster in the next call. */
    if (!round->is_filling)
        pxi_homes_learn (&round->homes,
                         (double)round->remote_ns * (double)round->grain /
                             (double)pxi_max (round->n_remote, 1),
                         (double)round->arbiter.longest_run_ns);
    if (site->homes || (site->homes = malloc (sizeof *site->homes)))
        *site->homes = round->homes;
    site->yield = round->yield;
}

void pxi_call_return (pxi_call *call)
{
    pxi_round *round = call->round;
    pxi_loops *loops = call->loops;
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_master_finish (round);
    pxi_judge_charge (call, began_ns);
    call->round = NULL;
    const uint64_t n_units = round->n_local + round->n_remote;
    if (n_units)
        call->unit_ns = (double)(round->local_ns + round->remote_ns + 1) / (double)n_units;
    if (!call->outer)
        loops->chunk_ns = call->unit_ns * (double)round->grain;
    loops->snapshot_ns = pxi_payoff_snapshot_ns (loops->snapshot_ns, (double)round->fork_ns);
    call->site->remote_ns = round->remote_ns;
    call->n_remote_items += round->n_remote_items;
    call->n_counted += round->n_remote_items;
    for (pxi_call *at = call->outer; at && round->n_remote_items; at = at->outer)
        at->has_remote_inner = true;
    call->began_ns = call->elapsed_ns = 0;
    pthread_mutex_lock (&loops->sites.lock);
    if (round->end == PXI_ROUND_DONE && n_units)
        learn (call, round);
    pthread_mutex_unlock (&loops->sites.lock);
    heed_end (call);
}
