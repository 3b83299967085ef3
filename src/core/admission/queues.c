/* The queues in which sized subtasks wait at their master. Subtasks share a queue only if they can run at the same
 * peers, so a large one never blocks a small one.
 *
 * Invariants: no queue in a job's list is empty; n_queued counts their subtasks. These are not in the job's
 * away.subtasks, which is searched for stragglers many times a second. */
#include <stdio.h>

#include "core/admission/state.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/members/view.h"

enum {
    MEMORY_STEPS = 32, /* a class spans at most a sixteenth of its memory */
    /* A queue is overdue when the job's running subtasks were replaced so often without it. */
    OVERDUE_TURNS = 2,
    OVERDUE_MIN = 4,
    SEARCHED_MAX = 64, /* waiting subtasks of a branch, for one of a given queue */
    UNUSED_PART = 10,  /* of a peer's slots, which subtasks of one estimate may leave idle */
};
#define AVOID_NS PXI_SECOND /* for which other peers come first after a crash */

/* ---- sizes ----------------------------------------------------------------------------------- */

uint64_t pxi_size_class (const pxi_resources *size)
{
    uint64_t shift = 0;
    while (size->memory_mib >> shift >= MEMORY_STEPS)
        shift++;
    return shift << 48 | (uint64_t)(size->memory_mib >> shift) << 40 | (uint64_t)size->flags << 32 |
           (uint64_t)size->pinned_gpu << 24 | (uint64_t)size->gpus << 16 | size->cpus;
}

bool pxi_size_covers (const pxi_resources *offered, const pxi_resources *size)
{
    return pxi_size_class (offered) == pxi_size_class (size) &&
           size->memory_mib <= offered->memory_mib;
}

bool pxi_size_fits (const pxi_resources *capacity, const pxi_resources *size)
{
    return size->lapse_s ||
           (size->memory_mib <= capacity->memory_mib && size->gpus <= capacity->gpus);
}

/* Idle CPUs cost more than shared ones, so an estimate is rounded down to a number that fills the host. */
pxi_resources pxi_size_at (const pxi_resources *capacity, pxi_resources size)
{
    if (!size.lapse_s)
        return size;
    size.memory_mib = pxi_min (size.memory_mib, capacity->memory_mib);
    size.cpus = (uint16_t)pxi_max (pxi_min (size.cpus, capacity->cpus), 1);
    while (size.cpus > 1 && capacity->cpus % size.cpus > capacity->cpus / UNUSED_PART)
        size.cpus--;
    return size;
}

void pxi_size_print (const pxi_resources *size, char *text, size_t text_size)
{
    char memory[32] = "", gpus[16] = "";
    if (size->memory_mib)
        snprintf (memory, sizeof memory, "%s %u MiB of memory", size->gpus ? "," : " and",
                  size->memory_mib);
    if (size->gpus)
        snprintf (gpus, sizeof gpus, " and %u GPU%s", size->gpus, size->gpus == 1 ? "" : "s");
    snprintf (text, text_size, "%u CPU%s%s%s", size->cpus, size->cpus == 1 ? "" : "s", memory,
              gpus);
}

/* ---- queues ---------------------------------------------------------------------------------- */

void pxi_sized_init (const pxi_core *core, pxi_job *job)
{
    PXI_LISTS_INIT (&job->sized->runs, &job->sized->queues, &job->sized->workers);
    job->sized->largest.cpus = 1;
    pxi_map_init (&job->sized->workers_by_id, 2 * PXI_VIEW_MAX, core->config.seed);
}

bool pxi_sized_awaits (pxi_core *core, uint64_t id)
{
    pxi_run *run = pxi_map_pointer (&core->runs, id);
    if (!run)
        return false;
    core->slots_pending |= run->spec.resources.cpus && !run->awaits;
    run->awaits = true;
    return run->spec.resources.cpus || (run->spec.resources.flags & PXI_RESOURCES_NESTED);
}

static bool is_nested (const pxi_subtask *subtask)
{
    return subtask->spec.resources.flags & PXI_RESOURCES_NESTED;
}

static void enlist (pxi_core *core, pxi_size_queue *queue, const pxi_subtask *member)
{
    pxi_job_sized *sized = member->job->sized;
    queue->served_ns = core->now_ns;
    queue->served_at = sized->n_started;
    (is_nested (member) ? pxi_list_add_first : pxi_list_add_last) (&sized->queues,
                                                                   &queue->base.in_job);
}

static pxi_size_queue *ensure_queue (pxi_core *core, const pxi_subtask *subtask, uint64_t near)
{
    pxi_job_sized *sized = subtask->job->sized;
    const uint64_t places = pxi_mix64 (near ^ pxi_mix64 (subtask->crashed_at)) +
                            4 * (uint64_t)(subtask->spec.resources.lapse_s != 0) +
                            2 * subtask->is_anchored + !subtask->branch->given;
    const uint64_t key = pxi_size_class (&subtask->spec.resources) ^ pxi_mix64 (places);
    pxi_size_queue *queue =
        PXI_LIST_FIND (pxi_size_queue, one, base.in_job, &sized->queues, one->key == key);
    if (!queue && !(queue = pxi_core_alloc (core, sizeof *queue)))
        queue = &sized->spare;
    if (queue->base.n)
        return queue;
    *queue = (pxi_size_queue){
        .base = {.peer = near, .moved_ns = core->now_ns}, .key = key, .hoped_ns = core->now_ns};
    pxi_list_init (&queue->base.recipes);
    enlist (core, queue, subtask);
    return queue;
}

static void count (pxi_core *core, const pxi_subtask *subtask, int32_t change)
{
    pxi_bystander_waits (core, subtask->job);
    subtask->queue->base.n += (uint32_t)change;
    subtask->job->sized->n_queued += (uint32_t)change;
    core->admission->n_queued += (uint32_t)change;
    subtask->job->sized->has_changed = core->seek_pending = core->slots_pending = true;
}

static void restart_wait (const pxi_core *core, pxi_job_sized *sized)
{
    sized->started_ns = core->now_ns;
    sized->is_stalled = false;
}

/* The running tasks may be waiting for one that its estimate keeps out. So the next one starts without its estimate. */
void pxi_sized_find_stall (pxi_core *core, pxi_job *job)
{
    pxi_job_sized *sized = job->sized;
    PXI_LIST_EACH_OF (const pxi_size_queue, queue, base.in_job, &sized->queues) {
        const uint64_t lapse_ns = pxi_sized_first (queue)->spec.resources.lapse_s * PXI_SECOND;
        if (lapse_ns && !sized->is_stalled && core->now_ns >= sized->started_ns + lapse_ns)
            sized->is_stalled = core->slots_pending = true;
    }
}

/* Children go first, so that a tree is walked in depth. Any task may be waiting for a memoized result. */
void pxi_sized_queue (pxi_core *core, pxi_subtask *subtask, uint64_t near)
{
    const bool goes_first = is_nested (subtask) || subtask->spec.key.attempt;
    if (pxi_is_request (&subtask->spec.request) || pxi_is_request (&subtask->spec.parent))
        subtask->spec.resources.flags |= PXI_RESOURCES_NESTED;
    if (!subtask->job->sized->n_queued)
        restart_wait (core, subtask->job->sized);
    subtask->state = SUBTASK_QUEUED;
    subtask->queue = ensure_queue (core, subtask, subtask->branch->given ? near : 0);
    (goes_first ? pxi_list_add_first : pxi_list_add_last) (&subtask->queue->base.recipes,
                                                           &subtask->in_sized);
    pxi_list_remove (&subtask->in_job);
    count (core, subtask, 1);
}

void pxi_sized_remove (pxi_core *core, pxi_subtask *subtask)
{
    pxi_size_queue *queue = subtask->queue;
    if (!queue)
        return;
    pxi_list_remove (&subtask->in_sized);
    pxi_list_add_last (&subtask->job->away.subtasks, &subtask->in_job);
    count (core, subtask, -1);
    subtask->queue = NULL;
    if (queue->base.n)
        return;
    pxi_list_remove (&queue->base.in_job);
    if (queue != &subtask->job->sized->spare)
        pxi_core_release (core, queue, sizeof *queue);
}

/* ---- what a peer may get --------------------------------------------------------------------- */

pxi_asked_worker *pxi_sized_worker (const pxi_job *job, const pxi_peer *peer)
{
    pxi_asked_worker *worker = pxi_map_pointer (&job->sized->workers_by_id, peer->record.id);
    return worker && worker->incarnation == peer->record.incarnation ? worker : NULL;
}

bool pxi_sized_may_fit (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *peer)
{
    const bool may_leave = subtask->branch->given;
    if (!peer) {
        const pxi_resources capacity = pxi_ledger_capacity (core);
        return (!subtask->job->unfit_here || !may_leave) &&
               (!subtask->crashes || core->config.isolated) &&
               pxi_size_fits (&capacity, &subtask->spec.resources);
    }
    const pxi_asked_worker *worker = pxi_sized_worker (subtask->job, peer);
    return may_leave && (!worker || !worker->has_answered ||
                         pxi_size_fits (&worker->capacity, &subtask->spec.resources));
}

pxi_resources pxi_sized_at (const pxi_core *core, const pxi_subtask *subtask, const pxi_peer *peer)
{
    const pxi_resources *size = &subtask->spec.resources;
    if (!size->lapse_s)
        return *size;
    if (subtask->job->sized->is_stalled)
        return (pxi_resources){.cpus = 1, .flags = size->flags, .lapse_s = size->lapse_s};
    const pxi_resources own = pxi_ledger_capacity (core);
    const pxi_asked_worker *worker = peer ? pxi_sized_worker (subtask->job, peer) : NULL;
    return !peer                            ? pxi_size_at (&own, *size)
           : worker && worker->has_answered ? pxi_size_at (&worker->capacity, *size)
                                            : *size;
}

/* Return a subtask of the queue whose branch is below its number; NULL = none was found. */
static pxi_subtask *find_below_number (const pxi_job *job, const pxi_size_queue *queue)
{
    PXI_LIST_EACH_OF (const pxi_branch, branch, in_job, &job->away.branches) {
        uint32_t n = 0;
        PXI_LIST_EACH_OF (pxi_subtask, subtask, in_branch, &branch->subtasks) {
            if (pxi_branch_full (branch) || n == SEARCHED_MAX)
                break;
            if (subtask->queue == queue)
                return subtask;
            n += subtask->state == SUBTASK_QUEUED;
        }
    }
    return NULL;
}

void pxi_sized_skip_full (pxi_job *job)
{
    PXI_LIST_EACH_OF (pxi_size_queue, queue, base.in_job, &job->sized->queues) {
        const pxi_branch *branch = pxi_sized_first (queue)->branch;
        pxi_subtask *other =
            branch->held && pxi_branch_full (branch) ? find_below_number (job, queue) : NULL;
        if (!other)
            continue;
        pxi_list_remove (&other->in_sized);
        pxi_list_add_first (&queue->base.recipes, &other->in_sized);
    }
}

/* Return whether the first subtask of the queue may start at the peer now. If it may later, the job looks again. */
static bool may_start (pxi_core *core, const pxi_size_queue *queue, const pxi_peer *peer)
{
    const pxi_subtask *first = pxi_sized_first (queue);
    const uint64_t id = peer ? peer->record.id : core->self.id, near = queue->base.peer;
    uint64_t from_ns = 0;
    if (!pxi_sized_may_fit (core, first, peer) || (peer && pxi_branch_full (first->branch)))
        return false;
    if (first->crashed_at == id && core->n_responsive)
        from_ns = queue->base.moved_ns + AVOID_NS;
    else if (near && near != id && pxi_sized_may_fit (core, first, pxi_view_find (core, near)))
        from_ns = pxi_near_moves_ns (core, &queue->base, first, peer);
    if (from_ns > core->now_ns)
        first->job->sized->due_ns = pxi_min (first->job->sized->due_ns, from_ns);
    return from_ns <= core->now_ns;
}

uint32_t pxi_sized_demands (pxi_core *core, pxi_job *job, const pxi_peer *peer,
                            pxi_demand demands[PXI_DEMANDS_MAX])
{
    const pxi_asked_worker *worker = peer ? pxi_sized_worker (job, peer) : NULL;
    const uint64_t n_running = job->away.n_attempts;
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_size_queue, queue, base.in_job, &job->sized->queues) {
        if (n == PXI_DEMANDS_MAX)
            break;
        if (!may_start (core, queue, peer))
            continue;
        const bool is_home = !peer || peer->record.id == queue->base.peer;
        const bool is_overdue = (!n && !n_running) || job->sized->n_started - queue->served_at >=
                                                          OVERDUE_TURNS * n_running + OVERDUE_MIN;
        demands[n++] = (pxi_demand){
            .each = pxi_sized_at (core, pxi_sized_first (queue), peer),
            .count = (uint16_t)pxi_min (queue->base.n, PXI_SLOTS_MAX),
            .may_drain = is_home || (worker && worker->rank < queue->n_drain),
            .is_overdue = is_overdue && (is_home || (worker && worker->rank < queue->n_overdue))};
    }
    return n;
}

/* Subtasks whose data is at the peer come first. */
static pxi_size_queue *choose (pxi_core *core, const pxi_job *job, const pxi_peer *peer,
                               const pxi_resources *offered)
{
    pxi_size_queue *chosen = NULL;
    PXI_LIST_EACH_OF (pxi_size_queue, queue, base.in_job, &job->sized->queues) {
        const pxi_resources size = pxi_sized_at (core, pxi_sized_first (queue), peer);
        if (!pxi_size_covers (offered, &size) || !may_start (core, queue, peer))
            continue;
        if (queue->base.peer == (peer ? peer->record.id : core->self.id)) {
            queue->base.moved_ns = core->now_ns;
            return queue;
        }
        chosen = chosen ? chosen : queue;
    }
    return chosen;
}

pxi_subtask *pxi_sized_take (pxi_core *core, pxi_job *job, const pxi_peer *peer,
                             const pxi_resources *offered)
{
    for (pxi_size_queue *queue; (queue = choose (core, job, peer, offered));) {
        pxi_subtask *subtask = pxi_sized_first (queue);
        job->sized->n_started++;
        pxi_list_remove (&queue->base.in_job);
        enlist (core, queue, subtask);
        pxi_sized_remove (core, subtask);
        if (job->sized->is_stalled)
            subtask->spec.resources = pxi_sized_at (core, subtask, peer);
        restart_wait (core, job->sized);
        if (pxi_near_blocks (core, subtask))
            continue;
        subtask->state = SUBTASK_AWAY;
        return subtask;
    }
    return NULL;
}
