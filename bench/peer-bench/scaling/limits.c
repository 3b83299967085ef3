/* Each idle slot of each moment is charged to one cause:
 *
 *     the program's peer names an obstacle              that one (core/idle.h)
 *     no subtask exists                                 the serial part
 *     subtasks wait                                     transfers: they are on their way, or not worth sending
 *     the slot had a subtask since the last new one     the last task
 *     it had none                                       too few tasks
 *
 * Busy slots are lost too: to transfers while they wait for bytes, to the last task while they repeat a straggler, and
 * to slower tasks as far as the same work takes longer than in the base run. A command waits for its files inside its
 * run time, which no peer can tell from computing. So slower tasks count as transfers while bulk data flows, or
 * waits for a link. While the submitter is saturated, busy slots wait for it rather than for transfers.
 *
 * A search does other work on more hosts: subtasks that are cancelled once it has a solution, and subtasks that the
 * base run has pruned or never reached. That is extra work. Only the remaining growth of busy time is a slowdown. */
#include "peer-bench/scaling/limits.h"

#include <math.h>

#define SMALL_SHARE 0.1
#define LARGE_SHARE 0.25
#define GOOD_EFFICIENCY 0.895 /* which is printed as 90 % */
#define HIDDEN_RATIO 10
#define HIDDEN_BYTES_MIN 1000000
/* Subtasks that are so many times shorter are smaller parts of the same work. */
#define SPLIT_RATIO 2
#define WINDOW_S 0.1
#define BULK_BYTES_PER_S 5e5 /* more than messages about tasks usually take */

/* Slot seconds. */
typedef struct account {
    double lost[LIMITS];
    double busy;       /* by subtasks, with their overhead */
    double roots;      /* by roots in the serial part */
    double stalled;    /* by subtasks that only wait */
    double in_tail;    /* of all slots, while no subtask waits for one */
    double unreported; /* by subtasks that no total of a job contains */
    double saturated;  /* while the submitter is saturated; at the end, as a share of `busy` */
    double elapsed_s, serial_s;
    double first_s, last_s; /* when the first subtask began, and the last one ended */
} account;

/* Charge the idle slots whose obstacles are named, and return their number. The peer also counts slots of hosts that
 * the run does not use, so its numbers may be too large. */
static double charge_named (account *to, const moment *at, double idle)
{
    double named = 0;
    for (limit of = LIMIT_OTHER_WORK; of < LIMITS; of++)
        named += at->idle.slots[limits_cause (of)];
    for (limit of = LIMIT_OTHER_WORK; of < LIMITS && named > 0; of++)
        to->lost[of] += at->idle.slots[limits_cause (of)] * fmin (idle / named, 1) * at->s;
    return fmin (named, idle);
}

static void charge (account *to, const moment *at, double slots, double peak)
{
    const double held = fmin ((double)at->running, slots);
    const double stalled = fmin (at->idle.n_stalled, held), busy = held - stalled;
    const double rest = slots - busy - charge_named (to, at, slots - busy);
    const bool waits =
        at->waiting || at->idle.slots[PX_IDLE_TRANSFER] || at->idle.slots[PX_IDLE_SHORT];
    const double unfed = waits ? 0 : fmin (fmax (slots - peak, 0), rest);
    to->busy += busy * at->s;
    to->stalled += stalled * at->s;
    to->in_tail += at->waiting ? 0 : slots * at->s;
    to->saturated += at->idle.n_saturated ? busy * at->s : 0;
    to->lost[waits ? LIMIT_TRANSFERS : LIMIT_LAST_TASK] += (rest - unfed) * at->s;
    to->lost[LIMIT_FEW_TASKS] += unfed * at->s;
}

/* The submitter does not see the subtasks that remote tasks run beside them, but the jobs' totals include those. To the
 * submitter, they look like other work at first. */
static void add_unseen (account *to, const timeline *run)
{
    const double all = run->work_s + run->scheduling_s + run->duplicate_s;
    const double seen = to->roots + to->busy + to->stalled, unseen = fmax (all - seen, 0);
    to->unreported = fmax (seen - all, 0);
    const double as_other = fmin (unseen, to->lost[LIMIT_OTHER_WORK]);
    to->lost[LIMIT_OTHER_WORK] -= as_other;
    double idle = 0;
    for (limit of = LIMIT_TRANSFERS; of < LIMITS; of++)
        idle += to->lost[of];
    const double as_idle = fmin (unseen - as_other, idle);
    for (limit of = LIMIT_TRANSFERS; of < LIMITS && as_idle > 0; of++)
        to->lost[of] *= 1 - as_idle / idle;
    to->busy += as_other + as_idle;
}

static account account_of (const timeline *run, double slots)
{
    account sum = {.busy = 0};
    uint64_t peak = 0, known = 0;
    for (const moment *at = run->moments; at < run->moments + run->n; at++) {
        /* Subtasks that were open before they were counted are not new. */
        const int has_new = at->known > known && at->known > peak;
        peak = has_new || !at->open || at->open > peak ? at->open : peak;
        known = at->known;
        sum.elapsed_s += at->s;
        /* Tasks that the program holds back are not open yet, but they are no serial part. */
        if (at->open || charge_named (&(account){.busy = 0}, at, slots) > 0) {
            sum.first_s = sum.last_s > 0 ? sum.first_s : sum.serial_s;
            sum.last_s = sum.elapsed_s;
            charge (&sum, at, slots, (double)peak);
        } else {
            sum.serial_s += at->s;
            sum.roots += at->running ? at->s : 0;
        }
    }
    sum.lost[LIMIT_SERIAL] = (slots - 1) * sum.serial_s;
    add_unseen (&sum, run);
    const double overhead = run->scheduling_s + run->duplicate_s;
    const double seen = overhead > sum.busy ? sum.busy / overhead : 1;
    sum.saturated = sum.busy > 0 ? sum.saturated / sum.busy : 0;
    sum.lost[LIMIT_SUBMITTER] += sum.saturated * seen * run->scheduling_s;
    sum.lost[LIMIT_TRANSFERS] += (1 - sum.saturated) * seen * run->scheduling_s;
    /* A straggler is repeated only on a slot that has nothing else to do. Other unused attempts were cancelled. */
    const double repeated = run->repeats_nothing ? 0 : fmin (run->duplicate_s, sum.in_tail);
    sum.lost[LIMIT_LAST_TASK] += seen * repeated;
    sum.lost[LIMIT_EXTRA_WORK] += seen * (run->duplicate_s - repeated);
    sum.busy -= seen * overhead;
    return sum;
}

/* Return the busy slot seconds in which bulk data flows, or waits for a link. */
static double busy_in_bulk (const timeline *run)
{
    double sum = 0, window_s = 0, bytes = 0, busy = 0, held = 0;
    for (size_t i = 0; i < run->n; i++) {
        const moment *at = &run->moments[i];
        window_s += at->s;
        bytes += (double)at->bytes;
        busy += (double)at->running * at->s;
        held += at->is_sending ? (double)at->running * at->s : 0;
        if (window_s >= WINDOW_S || i + 1 == run->n) {
            sum += bytes >= BULK_BYTES_PER_S * window_s ? busy : held;
            window_s = bytes = busy = held = 0;
        }
    }
    return sum;
}

/* Return the slot seconds of cancelled subtasks that the jobs do not report as duplicate work, as older libraries do
 * not. The totals of some programs, such as those with parallel loops, are incomplete in the base run, too. */
static double cancelled_s (const account *now, const account *before)
{
    const bool is_complete = before->unreported < SMALL_SHARE * before->busy;
    return is_complete && now->unreported >= SMALL_SHARE * now->busy ? now->unreported : 0;
}

/* Return the slot seconds that the run's additional subtasks would have taken in the base run. */
static double additional_s (const timeline *run, const timeline *base)
{
    if (!base->n_subtasks || run->n_subtasks <= base->n_subtasks)
        return 0;
    const double each_s = base->work_s / (double)base->n_subtasks;
    const bool is_split = SPLIT_RATIO * run->work_s < each_s * (double)run->n_subtasks;
    return is_split ? 0 : each_s * (double)(run->n_subtasks - base->n_subtasks);
}

losses limits_divide (const timeline *run, uint32_t slots, const timeline *base,
                      uint32_t base_slots)
{
    account now = account_of (run, slots);
    const account before = account_of (base, base_slots);
    const double growth = fmax (now.busy - before.busy, 0);
    const double cancelled = cancelled_s (&now, &before);
    const double extra = fmin (growth, cancelled + additional_s (run, base));
    const double slower = growth - extra;
    const double fetching = fmin (slower, busy_in_bulk (run));
    now.lost[LIMIT_SUBMITTER] += now.saturated * fetching;
    now.lost[LIMIT_TRANSFERS] += (1 - now.saturated) * fetching;
    now.lost[LIMIT_SLOWER_TASKS] = slower - fetching;
    now.lost[LIMIT_EXTRA_WORK] += extra;
    /* No total contains their descendants either, which therefore look like other work. */
    if (cancelled > 0) {
        now.lost[LIMIT_EXTRA_WORK] += now.lost[LIMIT_OTHER_WORK];
        now.lost[LIMIT_OTHER_WORK] = 0;
    }
    losses found = {.serial_s = now.serial_s, .outer_s = now.first_s + now.elapsed_s - now.last_s};
    for (limit of = LIMIT_SERIAL; of < LIMITS && now.elapsed_s > 0; of++)
        found.shares[of] = now.lost[of] / (slots * now.elapsed_s);
    return found;
}

static double sum_of (const losses *of)
{
    double sum = 0;
    for (limit at = LIMIT_SERIAL; at < LIMITS; at++)
        sum += of->shares[at];
    return sum;
}

bool limits_scale_well (const losses *of, double efficiency)
{
    return efficiency >= GOOD_EFFICIENCY && sum_of (of) < LARGE_SHARE;
}

limit limits_largest (const losses *of, double efficiency)
{
    limit largest = LIMIT_SERIAL;
    for (limit at = LIMIT_SERIAL; at < LIMITS; at++)
        largest = of->shares[at] > of->shares[largest] ? at : largest;
    return limits_scale_well (of, efficiency) || sum_of (of) < SMALL_SHARE ? LIMIT_NONE : largest;
}

bool limits_hide_transfers (uint64_t warm_up_bytes, uint32_t warm_up_hosts, uint64_t bytes,
                            uint32_t hosts)
{
    return warm_up_bytes >= HIDDEN_BYTES_MIN &&
           warm_up_bytes * hosts > HIDDEN_RATIO * bytes * warm_up_hosts;
}
