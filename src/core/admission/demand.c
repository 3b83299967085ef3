/* The master's side of claims: it tells each worker which sizes wait, and answers offers.
 *
 * Workers are asked a few at a time, until nothing waits or all have a claim. After that a worker hears only of changes
 * in the set of sizes, and gets a renewal now and then, however many subtasks wait. Only about as many workers may
 * drain as there are subtasks, and one more each time that the wait doubles. */
#include <stdio.h>

#include "core/adapt.h"
#include "core/admission/state.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/estimate.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/permit.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/programs/programs.h"

enum {
    ASKED_EACH = 3,    /* probes in flight for each waiting subtask */
    CANNOT_MAX = 3,    /* refused subtasks in a row, after which nobody waits for that worker */
    FAILED_MAX = 1024, /* subtasks of a job in one step, whose actions are limited */
    WHY_SIZE = 256,
};
#define TELL_EACH_NS (PXI_MS / 10) /* between two passes over the workers, for each of them */
#define CHANGE_NS (50 * PXI_MS)    /* between two changes of one claim */
#define LOOK_NS PXI_SECOND         /* for peers whose pause is over */
/* For which subtasks that fit no host wait for one in a new job. One that has run or is detached has PXI_RETURN_NS. */
#define MET_NS PXI_SECOND

static void look_at (pxi_job *job, uint64_t at_ns)
{
    job->sized->due_ns = pxi_min (job->sized->due_ns, at_ns);
}

static bool is_usable (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return !peer->unresponsive && !peer->leaving && pxi_pick_is_able (core, peer, job);
}

/* ---- the list of workers --------------------------------------------------------------------- */

static void forget (pxi_core *core, pxi_job *job, pxi_asked_worker *worker)
{
    pxi_map_remove (&job->sized->workers_by_id, worker->peer, NULL);
    pxi_list_remove (&worker->in_job);
    pxi_core_release (core, worker, sizeof *worker);
}

/* Follow the view. New peers are added from a random place, so that masters drain different hosts. */
static void list_workers (pxi_core *core, pxi_job *job)
{
    pxi_job_sized *sized = job->sized;
    uint32_t rank = 0;
    PXI_LIST_EACH_OF_SAFE (pxi_asked_worker, worker, in_job, &sized->workers) {
        const pxi_peer *peer = pxi_view_find (core, worker->peer);
        if (peer && peer->in_view && peer->record.incarnation == worker->incarnation)
            worker->rank = rank++;
        else
            forget (core, job, worker);
    }
    const uint64_t from = rank < core->n_view ? pxi_prng_below (&core->prng, core->n_view) : 0;
    for (uint32_t i = 0; i < core->n_view && rank < core->n_view; i++) {
        const pxi_peer *peer = core->view[(from + i) % core->n_view];
        pxi_asked_worker *worker =
            pxi_sized_worker (job, peer)
                ? NULL
                : pxi_core_alloc_in (core, &sized->workers_by_id, peer->record.id, sizeof *worker);
        if (!worker)
            continue;
        *worker = (pxi_asked_worker){
            .peer = peer->record.id, .incarnation = peer->record.incarnation, .rank = rank};
        rank++;
        pxi_list_add_last (&sized->workers, &worker->in_job);
    }
}

static void choose_drains (pxi_core *core, const pxi_job *job, pxi_size_queue *queue)
{
    const pxi_subtask *first = pxi_sized_first (queue);
    uint32_t n_more = 1, n = 0;
    for (uint64_t waited_s = (core->now_ns - queue->served_ns) / PXI_SECOND; waited_s;
         waited_s /= 2)
        n_more++;
    PXI_LIST_EACH_OF (const pxi_asked_worker, worker, in_job, &job->sized->workers) {
        const pxi_peer *peer = pxi_view_find (core, worker->peer);
        if (!is_usable (core, job, peer) || !pxi_sized_may_fit (core, first, peer))
            continue;
        if (++n <= n_more)
            queue->n_overdue = worker->rank + 1;
        const bool are_many = n >= n_more && queue->base.n >= core->n_view;
        queue->n_drain = are_many ? UINT32_MAX : worker->rank + 1;
        if (are_many || n + 1 >= queue->base.n + n_more)
            return;
    }
}

/* ---- subtasks that fit no host --------------------------------------------------------------- */

void pxi_core_expect_hosts (pxi_core *core, bool are_starting)
{
    core->admission->expects_hosts = are_starting;
}

/* Return whether some peer fits the subtask, or may turn out to. Otherwise *most has the largest capacities. */
static bool has_hope (pxi_core *core, const pxi_subtask *subtask, pxi_resources *most)
{
    const pxi_job *job = subtask->job;
    bool is_too_small = !job->unfit_here || !subtask->branch->given;
    *most = is_too_small ? pxi_ledger_capacity (core) : (pxi_resources){0};
    if (pxi_sized_may_fit (core, subtask, NULL) ||
        (core->admission->expects_hosts && subtask->branch->given))
        return true;
    PXI_LIST_EACH_OF (const pxi_asked_worker, worker, in_job, &job->sized->workers) {
        const pxi_peer *peer = pxi_view_find (core, worker->peer);
        if (!subtask->branch->given || peer->leaving || worker->refuses ||
            worker->n_cannot >= CANNOT_MAX || !pxi_fit_may_ask (core, job, peer))
            continue;
        if (pxi_sized_may_fit (core, subtask, peer) &&
            (worker->has_answered || pxi_pick_is_able (core, peer, job) ||
             pxi_spread_may_get (core, job, peer)))
            return true;
        is_too_small |= worker->has_answered;
        most->memory_mib = pxi_max (most->memory_mib, worker->capacity.memory_mib);
        most->gpus = (uint8_t)pxi_max (most->gpus, worker->capacity.gpus);
    }
    return !is_too_small; /* then the job has no host at all, which core/bystander.c reports */
}

static void fail (pxi_core *core, pxi_subtask *subtask, const pxi_resources *most)
{
    char size[64], *why = pxi_core_scratch (core, WHY_SIZE);
    const pxi_returned outcome =
        subtask->crashed_at ? subtask->crash : (pxi_returned){.result = PXI_RESULT_FAILED};
    pxi_size_print (&subtask->spec.resources, size, sizeof size);
    if (why)
        snprintf (why, WHY_SIZE,
                  "no usable host has %s: hosts have at most %u MiB and %u GPUs. Request less, "
                  "or add a larger host",
                  size, most->memory_mib, most->gpus);
    SAY (core, "no host has %s -> s%llu fails", size, SAY_ID (subtask->id));
    subtask->unfit = subtask->crashed_at ? NULL
                     : why               ? why
                           : "no usable host has the resources that the subtask requests: request "
                             "less, or add a larger host";
    subtask->crash.blob = 0;
    pxi_branch_complete (core, subtask, &outcome, NULL);
}

/* Return whether a worker that was given up runs a subtask after all. */
static bool is_on_trial (pxi_core *core, const pxi_job *job)
{
    return PXI_LIST_FIND (const pxi_asked_worker, worker, in_job, &job->sized->workers,
                          worker->n_cannot >= CANNOT_MAX &&
                              pxi_view_find (core, worker->peer)->n_away);
}

/* Fail one subtask that has waited in vain, and return whether there was one. */
static bool fail_one (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF (pxi_size_queue, queue, base.in_job, &job->sized->queues) {
        pxi_resources most;
        if (has_hope (core, pxi_sized_first (queue), &most)) {
            queue->hoped_ns = core->now_ns;
            continue;
        }
        const bool is_patient =
            job->id.origin != core->self.id ||
            pxi_size_fits (&job->sized->largest, &pxi_sized_first (queue)->spec.resources);
        if (core->now_ns >= queue->hoped_ns + (is_patient ? PXI_RETURN_NS : MET_NS) &&
            !is_on_trial (core, job)) {
            fail (core, pxi_sized_first (queue), &most);
            return true;
        }
    }
    return false;
}

/* ---- claims ---------------------------------------------------------------------------------- */

/* Order and counts do not matter: the next offer corrects them. */
static uint64_t digest_of (const pxi_demand *demands, uint32_t n)
{
    uint64_t digest = 0;
    for (const pxi_demand *one = demands; one < demands + n; one++)
        digest +=
            pxi_mix64 (4 * pxi_size_class (&one->each) + 2 * one->may_drain + one->is_overdue);
    return digest;
}

static uint32_t demands_for (pxi_core *core, pxi_job *job, const pxi_peer *peer,
                             pxi_demand *demands)
{
    if (core->now_ns < peer->returned_until_ns) {
        look_at (job, peer->returned_until_ns);
        return 0;
    }
    return is_usable (core, job, peer) && pxi_branch_room (core)
               ? pxi_sized_demands (core, job, peer, demands)
               : 0;
}

/* Without memory the message has no demands, and the worker is asked again. */
static pxi_demand_list list_demands (pxi_core *core, pxi_job *job, const pxi_peer *to)
{
    pxi_asked_worker *worker = pxi_sized_worker (job, to);
    pxi_demand *demands =
        worker ? pxi_core_scratch (core, PXI_DEMANDS_MAX * sizeof *demands) : NULL;
    const uint32_t n = demands ? demands_for (core, job, to, demands) : 0;
    if (worker)
        worker->digest = demands ? digest_of (demands, n) : 0;
    return (pxi_demand_list){demands, n};
}

static void withdraw (pxi_core *core, const pxi_job *job, pxi_asked_worker *worker)
{
    const pxi_peer *peer = worker->digest ? pxi_view_find (core, worker->peer) : NULL;
    if (peer && worker->probe)
        pxi_place_decline (core, peer, job->id, 0, worker->probe);
    worker->digest = 0;
}

static void ask (pxi_core *core, pxi_job *job, pxi_peer *peer, pxi_asked_worker *worker)
{
    pxi_probe *probe = pxi_place_question (core, job, peer);
    if (!probe)
        return;
    probe->reserve = true;
    peer->n_questions++;
    pxi_probe_message *message = pxi_place_probe (core, job, probe);
    message->demands = list_demands (core, job, peer);
    probe->claims = true;
    worker->is_asked = message->demands.n > 0;
    worker->probe = probe->id;
    worker->asked_ns = core->now_ns;
    SAY (core, "subtasks with resources -> probe p%llu to %s", SAY_ID (probe->id),
         pxi_core_name (peer));
}

static void tell_workers (pxi_core *core, pxi_job *job)
{
    uint64_t n_more = pxi_min ((uint64_t)ASKED_EACH * job->sized->n_queued, PXI_PROBES_MAX);
    PXI_LIST_EACH_OF (pxi_asked_worker, worker, in_job, &job->sized->workers) {
        pxi_demand demands[PXI_DEMANDS_MAX];
        pxi_peer *peer = pxi_view_find (core, worker->peer);
        const uint32_t n = n_more || worker->digest ? demands_for (core, job, peer, demands) : 0;
        const uint64_t pause_ns = !worker->digest                            ? 0
                                  : worker->digest != digest_of (demands, n) ? CHANGE_NS
                                                                             : PXI_CLAIM_RENEW_NS;
        if (!n)
            withdraw (core, job, worker);
        else if (core->now_ns < worker->asked_ns + pause_ns)
            look_at (job, worker->asked_ns + pause_ns);
        else if (!worker->is_asked)
            ask (core, job, peer, worker);
        n_more -= n_more && worker->is_asked;
    }
}

static void look_again (pxi_core *core, void *job)
{
    core->seek_pending = core->slots_pending = true;
}

void pxi_demand_seek (pxi_core *core, pxi_job *job)
{
    pxi_job_sized *sized = job->sized;
    if (sized->has_changed)
        look_at (job, sized->told_ns + TELL_EACH_NS * core->n_view);
    if (sized->n_queued && core->now_ns >= sized->due_ns) {
        list_workers (core, job);
        pxi_sized_skip_full (job);
        pxi_sized_find_stall (core, job);
        uint32_t n_failed = 0;
        while (n_failed < FAILED_MAX && fail_one (core, job))
            n_failed++;
        sized->has_changed = false;
        sized->told_ns = core->now_ns;
        sized->due_ns = core->now_ns + (n_failed < FAILED_MAX ? LOOK_NS : 0);
        PXI_LIST_EACH_OF (pxi_size_queue, queue, base.in_job, &sized->queues)
            choose_drains (core, job, queue);
        tell_workers (core, job);
        /* For the time from which a subtask may run here without its data. */
        pxi_sized_demands (core, job, NULL, (pxi_demand[PXI_DEMANDS_MAX]){0});
    }
    if (sized->n_queued)
        pxi_timer_set (core, &sized->timer, look_again, job, sized->due_ns);
    else
        pxi_demand_end (core, job);
}

void pxi_demand_end (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF (pxi_asked_worker, worker, in_job, &job->sized->workers)
        withdraw (core, job, worker);
    pxi_timer_clear (core, &job->sized->timer);
    job->sized->has_changed = false;
    job->sized->due_ns = 0;
}

void pxi_demand_free (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF_SAFE (pxi_asked_worker, worker, in_job, &job->sized->workers)
        forget (core, job, worker);
    for (const pxi_size_queue *queue;
         (queue = PXI_LIST_FIRST (pxi_size_queue, base.in_job, &job->sized->queues));)
        pxi_sized_remove (core, pxi_sized_first (queue));
    pxi_map_fini (&job->sized->workers_by_id);
}

/* ---- answers --------------------------------------------------------------------------------- */

static bool fits_any (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return PXI_LIST_FIND (const pxi_size_queue, queue, base.in_job, &job->sized->queues,
                          pxi_sized_may_fit (core, pxi_sized_first (queue), peer));
}

static bool has_estimates (const pxi_job *job)
{
    return PXI_LIST_FIND (const pxi_size_queue, queue, base.in_job, &job->sized->queues,
                          pxi_sized_first (queue)->spec.resources.lapse_s);
}

void pxi_demand_answered (pxi_core *core, const pxi_probe *probe, const pxi_message *answer)
{
    pxi_job *job = pxi_job_find (core, probe->job);
    pxi_peer *peer = probe->peer;
    pxi_asked_worker *worker = job ? pxi_sized_worker (job, peer) : NULL;
    if (!worker || !worker->is_asked || worker->probe != probe->id)
        return;
    worker->is_asked = false;
    job->sized->has_changed = core->seek_pending = true;
    if (!answer || answer->kind == PXI_CANNOT) {
        worker->digest = 0;
        worker->refuses |= answer != NULL;
        return;
    }
    if (answer->kind == PXI_BUSY && answer->busy.coming_module)
        return; /* it fetches the program first */
    if (!worker->has_answered && has_estimates (job))
        worker->asked_ns = 0; /* they shrink to its capacity, which it hears at once */
    worker->refuses = false;
    worker->has_answered = true;
    worker->capacity = answer->kind == PXI_BUSY ? answer->busy.capacity : answer->offer.resources;
    if (answer->kind == PXI_BUSY)
        peer->busy_until_ns = core->now_ns + answer->busy.retry_ns;
    if (job->sized->n_queued && !fits_any (core, job, peer))
        pxi_bystander_too_small (job, peer);
}

void pxi_demand_result (const pxi_attempt_state *attempt, pxi_result result)
{
    const pxi_job *job = attempt->subtask->job;
    pxi_asked_worker *worker = attempt->peer ? pxi_sized_worker (job, attempt->peer) : NULL;
    pxi_resources *largest = &job->sized->largest;
    if (!worker)
        return;
    worker->n_cannot = result == PXI_RESULT_CANNOT ? worker->n_cannot + 1 : 0;
    if (result == PXI_RESULT_CANNOT || attempt->subtask->spec.resources.lapse_s)
        return;
    largest->memory_mib =
        pxi_max (largest->memory_mib, attempt->subtask->spec.resources.memory_mib);
    largest->gpus = (uint8_t)pxi_max (largest->gpus, attempt->subtask->spec.resources.gpus);
}

bool pxi_demand_fits (const pxi_subtask *subtask, const pxi_peer *peer)
{
    if (!subtask->spec.resources.cpus)
        return true;
    const pxi_asked_worker *worker = pxi_sized_worker (subtask->job, peer);
    return worker && worker->has_answered &&
           pxi_size_fits (&worker->capacity, &subtask->spec.resources);
}

/* Send one subtask under the lease. NULL = none was sent. */
static pxi_dispatch_message *dispatch (pxi_core *core, pxi_job *job, pxi_peer *to,
                                       const pxi_offer_message *offer)
{
    const bool may = is_usable (core, job, to) && core->now_ns >= to->returned_until_ns;
    pxi_attempt *spec = may ? pxi_core_scratch (core, sizeof *spec) : NULL;
    pxi_subtask *subtask = spec ? pxi_sized_take (core, job, to, &offer->resources) : NULL;
    if (!subtask)
        return NULL;
    const bool fits = pxi_estimate_fits (core, to, subtask);
    if (!fits || !pxi_branch_attempt (core, subtask, to, false)) {
        pxi_asked_worker *worker = pxi_sized_worker (job, to);
        if (worker && !fits)
            worker->n_cannot = CANNOT_MAX;
        pxi_near_queue (core, subtask);
        return NULL;
    }
    pxi_adapt_widen (core, subtask->branch, 1);
    pxi_sized_skip_full (job);
    pxi_permit_end_pause (core, job);
    *spec = subtask->spec;
    spec->resources = pxi_sized_at (core, subtask, to);
    SAY (core, "%s has room -> s%llu.%u sent", pxi_core_name (to), SAY_KEY (spec->key));
    return &SEND (core, to, PXI_DISPATCH,
                  .dispatch = {.lease = offer->lease,
                               .attempts = spec,
                               .n_attempts = 1,
                               .need = pxi_fit_need (job)})
                ->dispatch;
}

bool pxi_demand_offered (pxi_core *core, pxi_job *job, pxi_peer *from,
                         const pxi_offer_message *offer)
{
    if (offer->resources.cpus) {
        pxi_dispatch_message *sent = job ? dispatch (core, job, from, offer) : NULL;
        pxi_demand_list *demands =
            sent ? &sent->demands
                 : &SEND (core, from, PXI_DECLINE,
                          .decline = {.job = offer->job, .lease = offer->lease})
                        ->decline.demands;
        if (job)
            *demands = list_demands (core, job, from);
        return true;
    }
    if (!job || !job->sized->n_queued)
        return false;
    pxi_asked_worker *worker = pxi_sized_worker (job, from);
    job->sized->has_changed = true; /* the peer may just have got the program */
    if (worker && !worker->has_answered)
        worker->digest = 0; /* the offer has used up its reservation */
    return false;
}
