/* Stragglers: which attempts are late, and whether repeating them pays (docs/protocol.md, rule 6).
 *
 * Repeating an attempt needs three things.
 *
 * Evidence. Most of the job is done, at least SAMPLES_MIN run times of the same task are known, and the attempt is
 * older than their 95th percentile and than a multiple of their median. Or its worker answers no question
 * (core/members/handshake.c), or makes no progress (is_stuck ()). An attempt whose subtasks are being finished, or are
 * at other peers, is not late: only the nearest master judges.
 *
 * A free slot: an idle slot here, or an offer in hand. A reservation is not enough, so a saturated cluster repeats
 * nothing. A master that cannot run the job itself asks for a slot when a worker is silent.
 *
 * Budget. At most redo_percent of the attempts in flight are repeated, at least one; and the work at stake is at most
 * a twentieth of the work done, or half of it for the first. If the worker is silent or stuck, or has lost a race
 * before, an idle slot here is budget enough.
 *
 * In a tree, a duplicate adopts what other peers have of the first attempt (core/orphans/orphans.h). Below it, only a
 * silent worker is evidence. It races only until it is ahead, or until the first attempt gets on again. So duplicates
 * do not multiply with the depth of the tree.
 *
 * While a good part of a worker's slots has late attempts, nothing else goes there (pxi_pick_held_up ()). (After LATE:
 * Zaharia and others, 2008.) */
#include <stdlib.h>

#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/crashers.h"
#include "core/devices/devices.h"
#include "core/estimate.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/subtree.h"
#include "core/verify.h"
#include "core/worker.h"

enum {
    SAMPLES_KEPT = 32,
    SAMPLES_MIN = 5,
    MULTIPLE = 2,
    BUDGET_PART = 20,
    FIRST_PART = 2,
    DONE_PART = 3,        /* subtasks that must be done for each attempt in flight */
    ALIKE = 4,            /* largest ratio of 95th percentile to median for tasks of one size */
    CLOSE = 2,            /* the same, if the next run time is to be predicted */
    STUCK_HANDSHAKES = 3, /* least time without progress: a subtask below may just be long */
    OVERDUE_LOOKS = 256,  /* attempts checked each time that a slot here is idle */
    HURRY_MAX = 16,       /* attempts in flight of a job that is about to end */
};
/* Intervals between two checks: WATCH_NS, or half the shortest run time, up to the others. */
#define WATCH_NS (50 * PXI_MS)
#define NOISE_NS (50 * PXI_MS / 1000) /* shorter run times count as alike */
#define WATCH_HURRY_NS (100 * PXI_MS) /* while silent workers are asked out of turn */
#define WATCH_MAX_NS (400 * PXI_MS)
#define ANY_TASK UINT32_MAX
#define CHUNK_WATCH_NS (5 * PXI_MS) /* the first chunk of a device waits for its kernel */
#define CHUNK_AGE_MIN_NS (5 * PXI_MS)
#define AGE_MIN_NS (20 * PXI_MS) /* younger attempts are not worth repeating */

void pxi_straggler_sample (pxi_job *job, uint32_t task, uint64_t run_ns)
{
    uint32_t at = job->straggler->n_samples++ % SAMPLES_KEPT;
    job->straggler->samples[at].run_ns = run_ns;
    job->straggler->samples[at].task = task;
}

void pxi_straggler_forget (pxi_job *job)
{
    pxi_job_straggler *of = job->straggler;
    of->n_samples = of->alike_at = of->close_at = 0;
    of->alike_ns = 0;
    of->close = (pxi_cost_span){0};
}

void pxi_straggler_chunk (pxi_job *job, uint64_t n_items, uint64_t run_ns)
{
    uint64_t cost = pxi_speed_cost (n_items, run_ns);
    job->range->most_cost = pxi_max (cost, job->range->most_cost);
    job->range->last_cost = cost;
}

static int by_size (const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint32_t n_kept (const pxi_job *job)
{
    return pxi_min (job->straggler->n_samples, SAMPLES_KEPT);
}

/* Sort the run times of this task (ANY_TASK: of all tasks) and return their number. */
static uint32_t samples_of (const pxi_job *job, uint32_t task, uint64_t sorted[SAMPLES_KEPT])
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < n_kept (job); i++) {
        if (job->straggler->samples[i].task == task || task == ANY_TASK)
            sorted[n++] = job->straggler->samples[i].run_ns;
    }
    qsort (sorted, n, sizeof *sorted, by_size);
    return n;
}

uint64_t pxi_straggler_median_ns (const pxi_job *job, uint32_t task)
{
    uint64_t sorted[SAMPLES_KEPT];
    uint32_t n = samples_of (job, task, sorted);
    return n ? sorted[n / 2] : 0;
}

static uint64_t alike_ns_of (const pxi_job *job)
{
    uint64_t sorted[SAMPLES_KEPT];
    uint32_t n = samples_of (job, ANY_TASK, sorted);
    if (n < SAMPLES_MIN)
        return 0;
    uint64_t median_ns = sorted[n / 2] ? sorted[n / 2] : 1;
    uint64_t alike_ns = ALIKE * median_ns > NOISE_NS ? ALIKE * median_ns : NOISE_NS;
    return sorted[n * 3 / 4] <= alike_ns ? median_ns : 0; /* a quarter may have been interrupted */
}

/* Cached, because it is needed several times per message and changes only with new samples. */
uint64_t pxi_straggler_alike_ns (pxi_job *job)
{
    if (job->straggler->alike_at != job->straggler->n_samples)
        job->straggler->alike_ns = alike_ns_of (job);
    job->straggler->alike_at = job->straggler->n_samples;
    return job->straggler->alike_ns;
}

/* Predict from the job's own samples, if they are close to each other. Otherwise sizes or peers differ, and the costs
 * that are kept by input size predict better. */
static pxi_cost_span close_of (const pxi_job *job, uint32_t task)
{
    uint64_t sorted[SAMPLES_KEPT];
    uint32_t n = samples_of (job, task, sorted);
    if (n < SAMPLES_MIN)
        return (pxi_cost_span){0};
    uint64_t least_ns = sorted[n / 20], most_ns = sorted[(n * 95 + 99) / 100 - 1];
    if (most_ns > CLOSE * least_ns)
        return (pxi_cost_span){0};
    return (pxi_cost_span){n, least_ns, sorted[n / 2], most_ns + most_ns / n};
}

pxi_cost_span pxi_straggler_close (pxi_job *job, uint32_t task)
{
    if (job->straggler->close_at != job->straggler->n_samples || job->straggler->close_task != task)
        job->straggler->close = close_of (job, task);
    job->straggler->close_at = job->straggler->n_samples;
    job->straggler->close_task = task;
    return job->straggler->close;
}

bool pxi_straggler_is_new (const pxi_job *job)
{
    return job->straggler->n_samples < SAMPLES_MIN;
}

bool pxi_straggler_agree (const pxi_job *job)
{
    uint64_t sorted[SAMPLES_KEPT];
    uint32_t n = samples_of (job, ANY_TASK, sorted);
    return !n || sorted[n - 1] <= CLOSE * sorted[0];
}

/* Cache for late_after_ns (): the subtasks of a job are checked in turn, and most are of the same task. */
typedef struct verdict {
    bool known;
    uint32_t task;
    uint64_t late_ns;
} verdict;

/* Return the age from which an attempt of `task` is late; UINT64_MAX = no evidence. If run times vary widely, the job
 * may be a tree. Until a worker has reported on that, there is no evidence either. */
static uint64_t late_after_ns (const pxi_job *job, uint32_t task)
{
    uint64_t sorted[SAMPLES_KEPT];
    uint32_t n = samples_of (job, task, sorted);
    if (n < SAMPLES_MIN)
        return UINT64_MAX;
    uint64_t median_ns = sorted[n / 2], p95_ns = sorted[(n * 95 + 99) / 100 - 1];
    if (!job->heard_of && p95_ns > ALIKE * median_ns)
        return UINT64_MAX;
    uint64_t late_ns = pxi_max (MULTIPLE * median_ns, p95_ns);
    return pxi_max (late_ns, AGE_MIN_NS);
}

static uint64_t late_ns_of (const pxi_job *job, uint32_t task, verdict *last)
{
    if (!last->known || last->task != task)
        *last = (verdict){true, task, late_after_ns (job, task)};
    return last->late_ns;
}

/* Return how long the slowest taker of the range so far would need for this chunk; UINT64_MAX = not known. */
static uint64_t slowest_ns (const pxi_subtask *subtask)
{
    const pxi_speed slowest = {.item_cost = subtask->job->range->most_cost};
    return pxi_speed_ns (&slowest, subtask->spec.n_items);
}

/* Return the age from which a chunk is late: by the time expected when it was cut or, if the taker was unknown then, by
 * the slowest taker so far. */
static uint64_t chunk_late_ns (const pxi_subtask *subtask)
{
    uint64_t expect_ns = subtask->expect_ns ? subtask->expect_ns : slowest_ns (subtask);
    if (expect_ns > UINT64_MAX / (2 * MULTIPLE))
        return UINT64_MAX;
    uint64_t late_ns = MULTIPLE * expect_ns;
    return pxi_max (late_ns, CHUNK_AGE_MIN_NS);
}

/* Return the oldest attempt of a subtask that has one. */
static const pxi_attempt_state *first_of (const pxi_subtask *subtask)
{
    return PXI_LIST_ENTRY (subtask->attempts.next, pxi_attempt_state, in_subtask);
}

/* Return the only attempt of a subtask that is away and not being repeated; NULL otherwise. */
static const pxi_attempt_state *only_of (const pxi_subtask *subtask)
{
    return subtask->n_attempts == 1 && subtask->state == SUBTASK_AWAY ? first_of (subtask) : NULL;
}

/* Return the work that is lost if a new attempt wins: the time that the first has taken. The time of a device is not
 * that of a slot, so there it is at most the time that the new attempt takes. */
static uint64_t lost_ns (const pxi_core *core, const pxi_subtask *subtask)
{
    const pxi_attempt_state *first = first_of (subtask);
    uint64_t age_ns = core->now_ns - first->sent_ns;
    uint64_t again_ns = first->device ? slowest_ns (subtask) : UINT64_MAX;
    return pxi_min (age_ns, again_ns);
}

static uint64_t at_stake_now_ns (const pxi_core *core, const pxi_job *job)
{
    uint64_t sum_ns = 0;
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, &job->away.subtasks) {
        if (subtask->n_attempts > 1)
            sum_ns += lost_ns (core, subtask);
    }
    return sum_ns;
}

static bool slots_in_budget (const pxi_core *core, const pxi_job *job)
{
    uint32_t at_once = job->away.n_attempts * core->config.redo_percent / 100;
    return job->away.n_extra < (at_once ? at_once : 1) || PXI_MUTANT (BUDGET_IGNORED);
}

/* True if the time lost so far, plus the time at stake now, is within a twentieth of the work done; for the first
 * repeated attempt within a half, so that small jobs can have one. */
static bool work_in_budget (const pxi_job *job, uint64_t at_stake_ns)
{
    uint64_t extra_ns = job->away.extra_ns + at_stake_ns;
    uint32_t part = job->away.extra_started ? BUDGET_PART : FIRST_PART;
    return extra_ns <= job->away.work_ns / part || PXI_MUTANT (BUDGET_IGNORED);
}

static bool silent (const pxi_subtask *subtask)
{
    const pxi_peer *peer = first_of (subtask)->peer;
    return peer && pxi_handshake_silent (peer);
}

static uint64_t longest_ns (const pxi_job *job)
{
    uint64_t longest_ns = 0;
    for (uint32_t i = 0; i < n_kept (job); i++)
        longest_ns = pxi_max (job->straggler->samples[i].run_ns, longest_ns);
    return longest_ns;
}

/* Return the time until which the attempt is known to run. Bytes that arrive from its worker may be its result, which
 * is late only by what the link can do: then the worker's last report counts, and if that said that the attempt has
 * ended, it is not late at all. */
static uint64_t runs_until_ns (const pxi_core *core, const pxi_attempt_state *attempt)
{
    if (!attempt->peer || !pxi_view_arrives (core, attempt->peer) ||
        PXI_MUTANT (LARGE_RESULT_REPEATED))
        return core->now_ns;
    return attempt->returns ? 0 : attempt->runs_ns;
}

uint64_t pxi_straggler_age_ns (const pxi_core *core, const pxi_attempt_state *attempt)
{
    uint64_t from_ns =
        attempt->travels_ns > attempt->sent_ns ? attempt->travels_ns : attempt->sent_ns;
    uint64_t until_ns = runs_until_ns (core, attempt);
    return pxi_above (until_ns, from_ns);
}

/* True if the worker answers but hardly computes: nothing below the attempt has ended for longer than any task of the
 * job has taken, than its parent computed before it forked, and than the attempt made progress before. Run times of
 * similar attempts would not help, because an attempt is as large as its subtasks. */
static bool is_stuck (const pxi_core *core, const pxi_subtask *subtask)
{
    const pxi_job *job = subtask->job;
    const pxi_attempt_state *only = only_of (subtask);
    if (!only || !only->peer || !job->nests || !job->straggler->n_samples)
        return false;
    uint64_t until_ns = runs_until_ns (core, only);
    uint64_t still_ns = pxi_above (until_ns, only->progressed_ns);
    return still_ns > STUCK_HANDSHAKES * core->handshake_ns &&
           still_ns > MULTIPLE * pxi_max (longest_ns (job), subtask->serial_ns) &&
           still_ns > only->progressed_ns - only->sent_ns;
}

static bool is_late (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *target,
                     verdict *last)
{
    const pxi_attempt_state *only = only_of (subtask);
    bool is_chunk = only && subtask->spec.n_items;
    if (!only || subtask->spec.once || (!only->peer && !only->device) ||
        (only->peer == target && !only->device))
        return false;
    /* A remote slot repeats the chunk of a launch only after a fault. For devices see core/devices/repeat.c. */
    if (subtask->range_flags & PXI_RANGE_NEEDS_DEVICE ||
        (subtask->range_flags && target && !silent (subtask)))
        return false;
    if (target && (pxi_branch_full (subtask->branch) || !pxi_demand_fits (subtask, target) ||
                   pxi_estimate_moves_much (core, subtask, target)))
        return false;
    if (silent (subtask))
        return true;
    if (subtask->job->nests && pxi_subtree_is_duplicate (only))
        return false;
    if (is_stuck (core, subtask))
        return true;
    if (subtask->is_anchored)
        return false;
    uint64_t ran_ns = pxi_straggler_age_ns (core, only);
    /* Before most of a job is done, its finished subtasks are the short ones, and most others look late beside them. */
    const pxi_job *job = subtask->job;
    bool mostly_done = job->straggler->n_samples >= (uint64_t)DONE_PART * job->away.n_attempts;
    if (!is_chunk && (ran_ns <= AGE_MIN_NS || !mostly_done))
        return false;
    uint64_t limit_ns =
        is_chunk ? chunk_late_ns (subtask) : late_ns_of (subtask->job, subtask->spec.task, last);
    /* While subtasks below an attempt are being finished, it is at work, however old it is. Attempts without subtasks
     * report no progress and are judged by their age alone, and a frozen worker reports nothing at all. */
    bool gets_on =
        job->nests && core->now_ns - only->progressed_ns < STUCK_HANDSHAKES * core->handshake_ns;
    return limit_ns != UINT64_MAX && !gets_on && ran_ns > limit_ns;
}

/* Return the time from which an idle slot here is expected to have the result before the worker; UINT64_MAX = never. */
static uint64_t overdue_ns (const pxi_core *core, const pxi_subtask *subtask)
{
    /* The probe that carries it may not be answered yet. */
    bool one = subtask->n_attempts == 1 && subtask->state != SUBTASK_RETRY;
    const pxi_attempt_state *only = one ? first_of (subtask) : NULL;
    if (!only || !only->peer || subtask->spec.once || subtask->recipe || subtask->range_flags ||
        (subtask->crashes && !core->config.isolated))
        return UINT64_MAX;
    if (only->lacks_data)
        return core->now_ns; /* it has not begun there */
    return pxi_estimate_redo_ns (core, only, runs_until_ns (core, only) < core->now_ns);
}

/* Return the oldest late subtask within the budget: the job waits for it first. */
pxi_subtask *pxi_straggler_pick (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    bool in_budget = slots_in_budget (core, job);
    bool may = in_budget || (!peer && job->away.n_extra < core->self.slots);
    if (!core->config.speculation || !may)
        return NULL;
    verdict last = {0};
    uint64_t at_stake_ns = UINT64_MAX; /* computed for the first late subtask */
    PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, &job->away.subtasks) {
        if (subtask->crashes && !peer && !core->config.isolated)
            continue;
        if (!is_late (core, subtask, peer, &last))
            continue;
        if (at_stake_ns == UINT64_MAX)
            at_stake_ns = at_stake_now_ns (core, job);
        const pxi_peer *where = first_of (subtask)->peer;
        const bool is_exempt =
            silent (subtask) || is_stuck (core, subtask) || (where && where->beaten);
        /* Repeating a late chunk costs less than it has taken already. */
        bool pays =
            subtask->spec.n_items || work_in_budget (job, at_stake_ns + lost_ns (core, subtask));
        if ((is_exempt || (in_budget && pays)) && pxi_adopt_seek (core, first_of (subtask)))
            return subtask;
    }
    return NULL;
}

/* Return the subtask that is overdue and the oldest, or else the newest one that has just become so: its worker would
 * finish it last. NULL = none, and *first_ns is the time when one may be. */
static pxi_subtask *overdue (pxi_core *core, pxi_job *job, uint64_t *first_ns)
{
    *first_ns = UINT64_MAX;
    pxi_subtask *found = NULL;
    uint32_t looks = OVERDUE_LOOKS;
    bool in_budget = slots_in_budget (core, job) || job->away.n_extra < core->self.slots;
    if (!core->config.speculation || !in_budget)
        return NULL;
    PXI_LIST_EACH_OF (pxi_subtask, subtask, in_job, &job->away.subtasks) {
        if (!looks--)
            break;
        uint64_t at_ns = overdue_ns (core, subtask);
        found = at_ns <= core->now_ns && at_ns <= *first_ns ? subtask : found;
        *first_ns = pxi_min (at_ns, *first_ns);
        if (at_ns < core->now_ns)
            break;
    }
    return found;
}

static uint64_t progress_of (const pxi_core *core, const pxi_attempt_state *attempt)
{
    const pxi_run *here = pxi_map_pointer (&core->runs, attempt->local);
    return here ? pxi_subtree_of (core, here).progress : attempt->progress;
}

/* One subtask that ends shows no more than that a worker is not frozen, so it takes two reports in a row. */
void pxi_straggler_reported (pxi_core *core, pxi_attempt_state *attempt, const pxi_report *report)
{
    pxi_subtask *subtask = attempt->subtask;
    const bool moves =
        report->progress > attempt->progress || (report->waits && !PXI_MUTANT (TREES_WAITING_LATE));
    const bool gets_on =
        moves && core->now_ns - attempt->progressed_ns < STUCK_HANDSHAKES * core->handshake_ns;
    attempt->progress = pxi_max (attempt->progress, report->progress);
    if (moves) {
        attempt->progressed_ns = core->now_ns;
        subtask->job->nests = true;
    }
    if (attempt != first_of (subtask) || subtask->first || subtask->n_attempts > 2)
        return;
    pxi_attempt_state *second =
        PXI_LIST_ENTRY (subtask->attempts.previous, pxi_attempt_state, in_subtask);
    if (second != attempt && report->run_ns && progress_of (core, second) > attempt->progress) {
        SAY (core, "s%llu.%u at %s is behind its duplicate -> cancelled", SAY_ID (subtask->id),
             attempt->number, pxi_core_name (attempt->peer));
        attempt->peer->beaten = true;
        pxi_branch_withdraw (core, attempt);
        return;
    }
    if (!gets_on)
        return;
    if (second != attempt) {
        SAY (core, "s%llu.%u at %s gets on again -> its duplicate is cancelled",
             SAY_ID (subtask->id), attempt->number, pxi_core_name (attempt->peer));
        pxi_branch_withdraw (core, second);
    }
    if (!pxi_list_is_empty (&subtask->searches) && pxi_subtree_family (core, attempt))
        pxi_adopt_end (core, subtask, pxi_subtree_family (core, attempt));
}

static void redo_here (pxi_core *core, pxi_subtask *subtask)
{
    const char *why = silent (subtask) ? "at a silent worker" : "late";
    if (!pxi_crashers_find (core, &subtask->spec) && pxi_worker_redo (core, subtask, 0, true))
        SAY (core, "s%llu %s and a slot free here -> redone here", SAY_ID (subtask->id), why);
}

static void watch (pxi_core *core, pxi_job *job, uint64_t pause_ns)
{
    bool wanted = core->config.speculation || !pxi_list_is_empty (&job->away.retry);
    if (wanted && !pxi_timer_is_set (&job->straggler->timer))
        pxi_timer_set (core, &job->straggler->timer, pxi_straggler_timer, job,
                       core->now_ns + pause_ns);
}

void pxi_straggler_watch (pxi_core *core, pxi_job *job)
{
    watch (core, job, job->range->moves ? CHUNK_WATCH_NS : WATCH_NS);
}

/* Return the time until the next check. Nothing is late before twice its usual time, so long tasks are checked less
 * often than short ones. */
static uint64_t pause_ns (const pxi_job *job, bool hurried)
{
    uint64_t most_ns = hurried ? WATCH_HURRY_NS : WATCH_MAX_NS, shortest_ns = UINT64_MAX;
    uint32_t n = n_kept (job);
    for (uint32_t i = 0; i < n; i++) {
        if (job->straggler->samples[i].run_ns < shortest_ns)
            shortest_ns = job->straggler->samples[i].run_ns;
    }
    if (!n || shortest_ns / 2 < WATCH_NS)
        return job->range->moves ? CHUNK_WATCH_NS : WATCH_NS;
    return shortest_ns / 2 < most_ns ? shortest_ns / 2 : most_ns;
}

/* Ask silent workers out of turn if the job waits for only a few attempts. Returns true if it does. */
static bool hurry (pxi_core *core, const pxi_job *job)
{
    const bool has_other_host = !job->unfit_here || core->n_view > 1;
    if (!core->config.speculation || job->away.n_attempts > HURRY_MAX || !has_other_host)
        return false;
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, &job->away.subtasks) {
        const pxi_attempt_state *only = only_of (subtask);
        if (only && only->peer)
            pxi_handshake_hurry (core, only->peer);
    }
    return true;
}

/* Ask for a slot for a subtask at a silent worker. Idle peers volunteer only a few times, and to random masters. */
static void ask_elsewhere (pxi_core *core, pxi_job *job)
{
    const pxi_subtask *stuck =
        PXI_LIST_FIND (const pxi_subtask, subtask, in_job, &job->away.subtasks,
                       only_of (subtask) && !subtask->spec.once && silent (subtask));
    if (!stuck || job->place.surplus || job->place.n_seeking || !slots_in_budget (core, job))
        return;
    pxi_peer *peer = pxi_pick_peer (core, job, first_of (stuck)->peer->record.id);
    if (peer)
        pxi_place_ask (core, job, peer, 1);
}

void pxi_straggler_idle (pxi_core *core, pxi_job *job)
{
    uint64_t first_ns;
    if (!job->away.n_attempts || !pxi_slots_idle (core, job))
        return;
    pxi_subtask *late = overdue (core, job, &first_ns);
    if (late)
        redo_here (core, late);
    else if (first_ns != UINT64_MAX && (!pxi_timer_is_set (&job->straggler->timer) ||
                                        first_ns < job->straggler->timer.node.deadline))
        pxi_timer_set (core, &job->straggler->timer, pxi_straggler_timer, job, first_ns);
}

void pxi_straggler_fetching (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    pxi_peer *worker = pxi_view_find (core, event->peer);
    if (!job || !worker)
        return;
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, at_peer, &worker->away) {
        if (attempt->subtask->job == job)
            attempt->lacks_data = event->flag;
    }
    pxi_straggler_idle (core, job);
}

void pxi_straggler_timer (pxi_core *core, void *owner)
{
    pxi_job *job = owner;
    pxi_retry_look (core, job);
    bool idle_here = pxi_slots_idle (core, job);
    bool hurried = (idle_here || job->unfit_here) && hurry (core, job);
    if (hurried && job->unfit_here)
        ask_elsewhere (core, job);
    pxi_subtask *late = idle_here ? pxi_straggler_pick (core, job, NULL) : NULL;
    if (late)
        redo_here (core, late);
    if (core->config.speculation && job->range->id)
        pxi_repeat_look (core, job);
    if (!pxi_list_is_empty (&job->away.subtasks))
        watch (core, job, pause_ns (job, hurried));
    if (!late)
        pxi_straggler_idle (core, job);
}
