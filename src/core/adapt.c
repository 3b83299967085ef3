/* The number in force: how many subtasks one branch of a branch point may have at other peers now.
 *
 * It begins with the number that was set, which is also the maximum; if none was set, the maximum is higher. It is
 * halved when an attempt is lost, handed back after it was accepted, or so late that it is repeated. But it does not
 * fall below what one branch has really had away since the last fall. So if half of the workers leave, it falls to what
 * is left, and repeated losses do not lower it further at once. It rises by one with each result that paid while all
 * that the number allows was away. That doubles it in about the time of a subtask, since losses are rare and there is
 * no limit near which to be careful (unlike TCP's: Jacobson, SIGCOMM 1988; Chiu and Jain, Computer Networks and ISDN
 * Systems 17, 1989).
 *
 * Until its first fall, a number that nobody has set does not wait for results: it doubles whenever a loop has found
 * slots for all that it allows. Else a loop of long subtasks would fill a large cluster only after several of them.
 *
 * "Busy" does not lower the number. In a loaded cluster a branch waits in reservations anyway, and a lower number would
 * be too small when other jobs end.
 *
 * A job remembers the number per branch point from the first change on, because trees open a branch per node. */
#include "core/adapt.h"
#include "core/branch.h"
#include "core/state.h"

enum { TRIPS = 8 }; /* of which a batch may take four, and the results' way back one */

void pxi_adapt_down (pxi_adapt *adapt, uint32_t held)
{
    PXI_ASSERT (adapt->number > 0);
    uint32_t half = adapt->number > 1 ? adapt->number / 2 : 1;
    uint32_t least = pxi_max (adapt->peak, half);
    adapt->number = pxi_min (least, adapt->number);
    adapt->peak = held;
    adapt->has_fallen = true;
}

void pxi_adapt_up (pxi_adapt *adapt, uint32_t most)
{
    PXI_ASSERT (adapt->number > 0);
    adapt->number += adapt->number < most;
}

/* NULL: nothing has changed the number of this point. */
static pxi_adapt *find (const pxi_job *job, uint64_t point)
{
    for (uint32_t i = 0; point && job->adapts && i < PXI_ADAPTS_MAX; i++) {
        if (job->adapts[i].point == point)
            return &job->adapts[i];
    }
    return NULL;
}

/* Make the entry of a branch point. NULL: there is no room. */
static pxi_adapt *add (pxi_core *core, pxi_job *job, uint64_t point, uint32_t number)
{
    if (!job->adapts)
        job->adapts = pxi_core_alloc (core, PXI_ADAPTS_MAX * sizeof *job->adapts);
    for (uint32_t i = 0; job->adapts && i < PXI_ADAPTS_MAX; i++) {
        if (job->adapts[i].point)
            continue;
        job->adapts[i] = (pxi_adapt){.point = point, .number = number, .peak = number};
        return &job->adapts[i];
    }
    return NULL;
}

/* Return the entry of a branch point, or make one. NULL: the number does not adapt, nothing of the branch may leave, or
 * there is no room. */
static pxi_adapt *ensure (pxi_core *core, const pxi_branch *branch)
{
    pxi_adapt *adapt = find (branch->job, branch->point);
    if (adapt || !branch->point || !branch->given || !core->config.adaptation)
        return adapt;
    return add (core, branch->job, branch->point, branch->given);
}

static void take_number (pxi_core *core, pxi_branch *branch, const pxi_adapt *adapt)
{
    if (adapt->most && branch->given)
        branch->most = adapt->most;
    branch->number = pxi_min (adapt->number, branch->most);
    pxi_branch_cap (core, branch);
}

/* Apply the number to all branches of the point that have attempts away. */
static void take_numbers (pxi_core *core, pxi_job *job, const pxi_adapt *adapt)
{
    PXI_LIST_EACH_OF (pxi_branch, other, in_job, &job->away.branches) {
        if (other->point == adapt->point)
            take_number (core, other, adapt);
    }
}

/* Apply the number that an attempt of this branch has changed. */
static void change (pxi_core *core, const pxi_branch *branch, const pxi_adapt *adapt)
{
    SAY (core, "b%llu: %u at once from now on", SAY_ID (branch->id), adapt->number);
    take_numbers (core, branch->job, adapt);
}

void pxi_adapt_begin (pxi_core *core, pxi_branch *branch)
{
    const pxi_adapt *adapt = find (branch->job, branch->point);
    if (adapt)
        take_number (core, branch, adapt);
}

void pxi_adapt_held (const pxi_branch *branch)
{
    pxi_adapt *adapt = find (branch->job, branch->point);
    if (adapt && adapt->peak < branch->held)
        adapt->peak = branch->held;
}

static uint32_t most_held (const pxi_branch *branch)
{
    uint32_t held = 0;
    PXI_LIST_EACH_OF (const pxi_branch, other, in_job, &branch->job->away.branches) {
        if (other->point == branch->point && other->held > held)
            held = other->held;
    }
    return held;
}

void pxi_adapt_broken (pxi_core *core, const pxi_branch *branch)
{
    pxi_adapt *adapt = ensure (core, branch);
    uint32_t before = adapt ? adapt->number : 0;
    if (!adapt)
        return;
    pxi_adapt_down (adapt, most_held (branch));
    if (adapt->number < before)
        change (core, branch, adapt);
}

/* Return whether the result paid: at least half of the time away was run time, not counting the way. The first result
 * of a message frees a place, so the others count as if they had come first. */
bool pxi_adapt_pays (const pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns)
{
    pxi_branch *branch = attempt->subtask->branch;
    uint64_t away_ns = core->now_ns - attempt->sent_ns;
    if (pxi_branch_full (branch))
        branch->full_ns = core->now_ns;
    return branch->full_ns == core->now_ns && away_ns <= 2 * run_ns + TRIPS * attempt->peer->rtt_ns;
}

void pxi_adapt_widen (pxi_core *core, const pxi_branch *branch, uint32_t n)
{
    const pxi_adapt *known = find (branch->job, branch->point);
    if (branch->held + n <= branch->number || branch->number >= branch->most ||
        branch->job->nests || (known && known->has_fallen))
        return;
    pxi_adapt *adapt = ensure (core, branch);
    if (!adapt)
        return;
    adapt->number = pxi_min (pxi_max (adapt->number, 2 * (branch->held + n)), branch->most);
    change (core, branch, adapt);
}

void pxi_adapt_paid (pxi_core *core, const pxi_branch *branch)
{
    pxi_adapt *adapt = branch->number < branch->most ? ensure (core, branch) : NULL;
    if (!adapt)
        return;
    pxi_adapt_up (adapt, branch->most);
    change (core, branch, adapt);
}

static void limit_job (pxi_core *core, pxi_job *job, uint32_t number)
{
    const bool is_limited = number < PXI_NUMBER_MAX;
    if (job->runs.root) {
        job->away.held_max = is_limited ? number : 0;
        SAY (core, "all loops together -> %u at once from now on", number);
    } else {
        job->slots.is_narrow = is_limited;
    }
    core->seek_pending = core->slots_pending = true;
}

void pxi_adapt_replace (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    const uint32_t number = pxi_min (event->count, PXI_NUMBER_MAX);
    PXI_ASSERT (number > 0);
    if (!job || !event->token)
        return;
    if (event->token == PXI_ALL_POINTS) {
        limit_job (core, job, number);
        return;
    }
    pxi_adapt *adapt = find (job, event->token);
    if (!adapt && !(adapt = add (core, job, event->token, number)))
        return;
    adapt->number = adapt->most = number;
    SAY (core, "branch number replaced -> %u at once from now on", number);
    take_numbers (core, job, adapt);
}
