#include "commands/policy/pacing.h"

#include "base/number.h"

#define MS UINT64_C (1000000)
#define HALVING_NS (100 * MS) /* of the expectation for an unknown kind */
#define SETTLE_NS (50 * MS)   /* without growth, beyond twice the longest pause of the kind */
#define LATE_NS (2000 * MS)   /* the same, for a task with an estimate of its own */
#define SLACK_NS (1000 * MS)  /* beyond twice a saved run time */
#define RISING_NS (8000 * MS) /* a task that would double within this time is growing */

enum {
    ENDS_KNOWN = 2,     /* after which a host trusts what it has seen of a kind */
    UNKNOWN_PART = 4,   /* of a large host, for each of the first tasks */
    UNKNOWN_MIB = 1024, /* the same on a small host */
    SPREAD_PART = 4,    /* of the host, at most, stays free for a task that is larger than usual */
    GROWTH_PART = 16,   /* less than this part of a task's size is no growth, */
    GROWTH_MIB = 2,     /* nor is less than this */
    TINY_WEIGHT = 10,   /* of the time in which a tiny task sleeps */
    ONCE_PART = 8,      /* of the time counts for a task that must not be killed */
    MEAN_TASKS = 16,    /* that make up the mean of a kind */
    FORGET_PART = 32,   /* of a kind's peak and pause, at each end */
};

void pacing_prepare (pacing *host, pacing_task *task, uint64_t key, const estimate *expected,
                     uint64_t used_mib, uint64_t now_ns)
{
    pacing_kind *kind = host->kinds;
    for (pacing_kind *at = host->kinds; at < host->kinds + PACING_KINDS_MAX; at++) {
        if (at->used_ns && at->key == key) {
            kind = at;
            break;
        }
        kind = at->used_ns < kind->used_ns ? at : kind;
    }
    if (!kind->used_ns || kind->key != key)
        *kind = (pacing_kind){.key = key};
    kind->used_ns = pxi_max (now_ns, 1);
    *task = (pacing_task){.expected = *expected, .kind = kind, .used_mib = used_mib};
}

/* Return the estimate of a task, which is empty if it was dropped. */
static const estimate *estimate_of (const pacing_task *task)
{
    static const estimate none;
    const estimate *told = &task->expected;
    const bool is_dropped =
        estimate_is_vague (told) ? task->kind->drops_vague : task->kind->drops_all;
    return (told->flags & ESTIMATE_IS_SAVED) && is_dropped ? &none : told;
}

static bool is_known (const pacing_task *task)
{
    return (estimate_of (task)->flags & ESTIMATE_IS_KNOWN) || task->kind->n_ended >= ENDS_KNOWN;
}

static bool is_once (const pacing_task *task)
{
    return task->expected.flags & ESTIMATE_IS_ONCE;
}

/* The size that a task is expected to reach, and one that it may reach. */
typedef struct outlook {
    uint64_t usual_mib, high_mib;
} outlook;

static outlook expect (const pacing_task *task, uint64_t capacity_mib)
{
    const estimate *told = estimate_of (task);
    const pacing_kind *kind = task->kind;
    if (told->flags & ESTIMATE_IS_SPECIFIC)
        return (outlook){told->usual_mib, told->high_mib};
    const uint64_t seen_mib = pxi_max (told->high_mib, kind->peak_mib);
    if (is_known (task))
        return (outlook){pxi_max (told->usual_mib, kind->mean_mib), seen_mib};
    const uint64_t first_mib =
        pxi_max (capacity_mib / UNKNOWN_PART, pxi_min (capacity_mib, UNKNOWN_MIB));
    const uint64_t mib = pxi_max (seen_mib, first_mib >> pxi_min (kind->calm_ns / HALVING_NS, 63));
    return (outlook){mib, mib};
}

/* Return whether a task has had the time to reach its saved size. One that sleeps may be waiting for a task that its
 * estimate keeps out, so it gets less time, especially if it can run again. */
static bool is_overdue (const pacing_task *task)
{
    return task->seen_ns - task->grown_ns > 2 * MS * task->expected.run_ms + SLACK_NS ||
           task->slept_ns > LATE_NS + (is_once (task) ? MS * task->expected.run_ms : SETTLE_NS);
}

/* Drop the saved estimates of a task's kind if the task has contradicted its own: by its size, or by sleeping for much
 * longer than it used to run. */
static void check_saved (const pacing_task *task, bool has_full_size)
{
    const estimate *told = estimate_of (task);
    if ((told->flags & ESTIMATE_IS_SAVED) &&
        (estimate_is_far_above (task->peak_mib, told->high_mib) ||
         (has_full_size && estimate_is_far_above (told->usual_mib, task->peak_mib)) ||
         task->slept_ns > 2 * MS * told->run_ms + SLACK_NS)) {
        task->kind->drops_vague = true;
        task->kind->drops_all |= !estimate_is_vague (told) || task->peak_mib > told->high_mib;
    }
}

/* Return whether a task has stopped growing. Until one of its kind has ended here, the pauses of that kind are not
 * known, so an estimate holds for the whole run time. */
static bool has_settled (const pacing_task *task)
{
    const estimate *told = estimate_of (task);
    const pacing_kind *kind = task->kind;
    const bool is_saved = told->flags & ESTIMATE_IS_SAVED;
    const uint64_t quiet_ns = task->seen_ns - task->grown_ns;
    const uint64_t pause_ns =
        pxi_max (kind->pause_ns, kind->n_ended || is_saved ? 0 : told->run_ms * MS);
    if (is_saved && ((told->flags & ESTIMATE_IS_SPECIFIC) ||
                     estimate_is_far_above (told->usual_mib, task->peak_mib)))
        return is_overdue (task);
    if (told->flags & ESTIMATE_IS_SPECIFIC)
        return quiet_ns > 2 * pxi_max (kind->pause_ns, told->run_ms * MS) +
                              (told->flags & ESTIMATE_WAS_KILLED ? PACING_STALL_NS : LATE_NS);
    return quiet_ns > 2 * pause_ns + SETTLE_NS * (is_once (task) ? ONCE_PART : 1) &&
           (is_known (task) || kind->calm_ns >= 4 * HALVING_NS);
}

bool pacing_is_small (const pacing_task *task)
{
    return is_known (task) && !(task->expected.flags & ESTIMATE_WAS_KILLED) &&
           pxi_above (expect (task, 0).high_mib, task->used_mib) <= PACING_SMALL_MIB;
}

uint64_t pacing_used_mib (const pacing *host)
{
    uint64_t sum_mib = 0;
    PXI_LIST_EACH_OF (const pacing_task, task, in_running, &host->running)
        sum_mib += task->used_mib;
    return sum_mib;
}

static bool is_stalled (const pacing *host, uint64_t now_ns)
{
    return !PXI_LIST_FIND (const pacing_task, task, in_running, &host->running,
                           now_ns - task->awake_ns < PACING_STALL_NS ||
                               now_ns - task->started_ns < 2 * MS * estimate_of (task)->run_ms);
}

bool pacing_admits (const pacing *host, const pacing_task *task, uint64_t free_mib, uint64_t now_ns)
{
    if (pxi_list_is_empty (&host->running) || pacing_is_small (task))
        return true;
    const uint64_t capacity_mib = free_mib + pacing_used_mib (host);
    const outlook own = expect (task, capacity_mib);
    uint64_t growth_mib = pxi_above (own.usual_mib, task->used_mib);
    uint64_t spread_mib = pxi_above (own.high_mib, pxi_max (own.usual_mib, task->used_mib));
    PXI_LIST_EACH_OF (const pacing_task, other, in_running, &host->running) {
        const outlook its = has_settled (other) ? (outlook){0} : expect (other, capacity_mib);
        growth_mib += pxi_above (its.usual_mib, other->used_mib);
        spread_mib = pxi_max (spread_mib,
                              pxi_above (its.high_mib, pxi_max (its.usual_mib, other->used_mib)));
    }
    return growth_mib + pxi_min (spread_mib, capacity_mib / (is_once (task) ? 1 : SPREAD_PART)) <=
               free_mib ||
           (!(task->expected.flags & ESTIMATE_WAS_KILLED) && is_stalled (host, now_ns));
}

void pacing_start (pacing *host, pacing_task *task, uint64_t now_ns)
{
    task->started_ns = task->grown_ns = task->seen_ns = task->awake_ns = now_ns;
    task->mark_mib = task->used_mib;
    /* If there are several others, they know it already. */
    pacing_task *other = PXI_LIST_FIRST (pacing_task, in_running, &host->running);
    if (other)
        task->has_shared = other->has_shared = true;
    pxi_list_add_last (&host->running, &task->in_running);
}

void pacing_observe (pacing_task *task, uint64_t used_mib, bool is_asleep, uint64_t now_ns)
{
    pacing_kind *kind = task->kind;
    const uint64_t passed_ns = now_ns - task->seen_ns;
    const uint64_t added_mib = pxi_above (used_mib, task->used_mib);
    const bool is_rising = added_mib >= GROWTH_MIB && added_mib * RISING_NS > used_mib * passed_ns;
    const bool has_grown =
        (is_rising && used_mib > task->mark_mib) ||
        used_mib > task->mark_mib + pxi_max (task->mark_mib / GROWTH_PART, GROWTH_MIB);
    const bool is_dormant = is_asleep && task->is_asleep && used_mib <= PACING_TINY_MIB;
    if (has_grown) {
        if (used_mib > PACING_SMALL_MIB)
            kind->pause_ns = pxi_max (kind->pause_ns, task->seen_ns - task->grown_ns);
        task->mark_mib = used_mib;
        task->grown_ns = now_ns;
    }
    const uint64_t calm_ns = is_dormant ? TINY_WEIGHT * passed_ns : passed_ns;
    task->calm_ns = has_grown ? 0 : task->calm_ns + calm_ns / (is_once (task) ? ONCE_PART : 1);
    kind->calm_ns =
        has_grown && used_mib > kind->peak_mib ? 0 : pxi_max (kind->calm_ns, task->calm_ns);
    kind->peak_mib = pxi_max (kind->peak_mib, used_mib);
    task->peak_mib = pxi_max (task->peak_mib, used_mib);
    task->used_mib = used_mib;
    task->is_asleep = is_asleep;
    task->awake_ns = is_asleep ? task->awake_ns : now_ns;
    task->slept_ns = has_grown ? 0 : task->slept_ns + (is_asleep ? passed_ns : 0);
    task->seen_ns = now_ns;
    check_saved (task, is_overdue (task));
}

void pacing_end (pacing_task *task, uint64_t peak_mib, bool has_finished)
{
    pacing_kind *kind = task->kind;
    pxi_list_remove (&task->in_running);
    task->peak_mib = pxi_max (task->peak_mib, peak_mib);
    /* A task that has failed may not have reached its size, unless failing is usual. */
    check_saved (task, has_finished && (!task->has_failed || kind->n_ended >= ENDS_KNOWN));
    if (has_finished) {
        const uint64_t n = pxi_min (++kind->n_ended, MEAN_TASKS);
        kind->mean_mib = (kind->mean_mib * (n - 1) + peak_mib) / n;
        kind->peak_mib -= pxi_ceil (kind->peak_mib, FORGET_PART);
        kind->pause_ns -= kind->pause_ns / FORGET_PART;
        kind->calm_ns += 2 * HALVING_NS;
    }
    kind->peak_mib = pxi_max (kind->peak_mib, peak_mib);
}
