/* Finds why work that waits at this peer does not move, and why a job is not faster. Nothing is decided here. */
#include "core/why.h"

#include "core/admission/state.h"
#include "core/data/data.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/verify.h"

static uint32_t n_waiting (const pxi_job *job)
{
    return (job->place.dry ? 0 : job->place.surplus) + job->data->n_queued;
}

/* Return whether the view has a peer that has not announced its departure. */
static bool knows_staying_peer (const pxi_core *core)
{
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (!core->view[i]->leaving)
            return true;
    }
    return false;
}

/* Return the slots that people see idle: neither those that tasks have reserved, nor those that may run the subtasks of
 * remote tasks. */
static pxi_idle find_unused (const pxi_core *core, uint64_t now_ns, const pxi_job *job,
                             const pxi_idle_hints *hints)
{
    pxi_idle idle = pxi_core_idle (core, now_ns, job->id, hints);
    const uint32_t n_requested = pxi_min (idle.n_reserved, idle.slots[PX_IDLE_REQUESTED]);
    PXI_ASSERT (idle.n_reserved - n_requested <= idle.slots[PX_IDLE_LEARNED]);
    idle.slots[PX_IDLE_REQUESTED] -= n_requested;
    idle.slots[PX_IDLE_LEARNED] -= idle.n_reserved - n_requested;
    idle.slots[PX_IDLE_BUSY] -= idle.n_unseen;
    idle.slots[PX_IDLE_OPTION] = pxi_max (idle.slots[PX_IDLE_OPTION], idle.n_capped);
    return idle;
}

/* Return why subtasks of the job that wait do not leave. */
static uint32_t cause_of_waiting (const pxi_core *core, uint64_t now_ns, const pxi_job *job)
{
    if (!knows_staying_peer (core))
        return PXI_IDLE_NO_PEER;
    if (!core->n_responsive)
        return PXI_IDLE_NO_ANSWER;
    if (!pxi_list_is_empty (&job->data->queues))
        return PXI_IDLE_DATA_ELSEWHERE;
    pxi_idle idle = find_unused (core, now_ns, job, &(pxi_idle_hints){0});
    if (idle.n_slots) /* else no host at all can run the job */
        idle.slots[PX_IDLE_UNUSABLE] = 0;
    return pxi_idle_largest (&idle);
}

/* Return the two largest causes of idle slots; n = 0 if there is none. Hosts that cannot run the job have a line of
 * their own. */
static pxi_holdup of_idle (pxi_idle idle)
{
    pxi_holdup found = {.code = PXI_HOLDUP_IDLE};
    idle.slots[PX_IDLE_UNUSABLE] = 0;
    found.cause = pxi_idle_largest (&idle);
    found.n = idle.slots[found.cause];
    idle.slots[found.cause] = 0;
    found.more_cause = pxi_idle_largest (&idle);
    found.n_more = idle.slots[found.more_cause];
    return found;
}

/* The job has subtasks that wait for a slot or for resources. */
static pxi_holdup of_waiting (const pxi_core *core, uint64_t now_ns, const pxi_job *job)
{
    if (!job->sized->n_queued)
        return (pxi_holdup){.code = PXI_HOLDUP_WAITING,
                            .n = n_waiting (job),
                            .cause = cause_of_waiting (core, now_ns, job)};
    const pxi_subtask *first =
        pxi_sized_first (PXI_LIST_ENTRY (job->sized->queues.next, pxi_size_queue, base.in_job));
    return (pxi_holdup){.code = PXI_HOLDUP_SIZED, .size = first->spec.resources};
}

/* The job has at least one subtask at other peers. */
static pxi_holdup of_away (const pxi_job *job, uint64_t now_ns)
{
    const pxi_subtask *subtask = PXI_LIST_ENTRY (job->away.subtasks.next, pxi_subtask, in_job);
    const pxi_attempt_state *first =
        PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
    return (pxi_holdup){.code = PXI_HOLDUP_AWAY,
                        .n = job->away.n_attempts,
                        .peer = first ? pxi_core_name (first->peer) : NULL,
                        .age_ms = first ? (now_ns - first->sent_ns) / PXI_MS : 0};
}

/* Return how many tasks of the job could execute now if they had a thread. */
static uint32_t n_ready (const pxi_job *job)
{
    uint32_t n_unstarted = pxi_slots_busy (job) - job->slots.active;
    return pxi_max (pxi_above (n_unstarted, job->runs.n_waiting), job->slots.wanted);
}

static bool lacks_slot (const pxi_job *job)
{
    return n_ready (job) && !job->slots.allowed;
}

static uint32_t n_on_devices (const pxi_core *core, const pxi_job *job)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_run, run, in_core, &core->all_runs)
        n += run->job == job && run->spec.device;
    return n;
}

static uint32_t cause_of_no_slot (const pxi_core *core)
{
    return core->host_busy               ? PXI_IDLE_OWNER
           : core->admission->n_withheld ? PXI_IDLE_DRAINING
           : core->n_beside              ? PXI_IDLE_OTHER_PROGRAMS
                                         : PXI_IDLE_OTHER_JOBS;
}

/* Return why no thread executes a task of a job that has runs at this peer. */
static pxi_holdup of_inactive (const pxi_core *core, const pxi_job *job)
{
    const pxi_run *root = job->runs.root ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
    const uint32_t n_chunks = n_on_devices (core, job);
    if (root && root->held)
        return (pxi_holdup){.code = pxi_core_is_queued (core, job->id) ? PXI_HOLDUP_EARLIER_JOBS
                                                                       : PXI_HOLDUP_START_TIME};
    if (job->permit.is_paused)
        return (pxi_holdup){.code = PXI_HOLDUP_ROOT_SUSPENDED, .cause = PXI_IDLE_OTHER_JOBS};
    if (job->slots.suspended)
        return (pxi_holdup){.code = PXI_HOLDUP_SUSPENDED,
                            .n = job->slots.suspended,
                            .cause = core->host_suspends ? PXI_IDLE_OWNER : PXI_IDLE_OTHER_USER};
    if (lacks_slot (job))
        return (pxi_holdup){
            .code = PXI_HOLDUP_NO_SLOT, .n = n_ready (job), .cause = cause_of_no_slot (core)};
    if (n_ready (job))
        return (pxi_holdup){.code = PXI_HOLDUP_STARTING, .n = n_ready (job)};
    if (job->runs.n_waiting)
        return (pxi_holdup){.code = PXI_HOLDUP_BROADCAST, .n = job->runs.n_waiting};
    if (n_chunks)
        return (pxi_holdup){.code = PXI_HOLDUP_ON_DEVICES, .n = n_chunks};
    return (pxi_holdup){.code = PXI_HOLDUP_SLEEPING, .n = job->runs.n};
}

pxi_holdup pxi_core_holdup (const pxi_core *core, uint64_t now_ns)
{
    const pxi_job *inactive = NULL; /* one that is short of slots matters most */
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        if (job->sized->n_queued || n_waiting (job))
            return of_waiting (core, now_ns, job);
        if (!pxi_list_is_empty (&job->away.subtasks))
            return of_away (job, now_ns);
        if (job->runs.n && !job->slots.active && (!inactive || lacks_slot (job)))
            inactive = job;
    }
    return inactive ? of_inactive (core, inactive) : (pxi_holdup){.code = PXI_HOLDUP_NONE};
}

pxi_holdup pxi_core_job_holdup (const pxi_core *core, uint64_t now_ns, pxi_job_id id,
                                const pxi_idle_hints *hints)
{
    const pxi_holdup unknown = {.code = PXI_HOLDUP_UNKNOWN};
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    if (!job)
        return unknown;
    const pxi_holdup idle =
        job->runs.root ? of_idle (find_unused (core, now_ns, job, hints)) : unknown;
    if (idle.n)
        return idle;
    /* The core learns that the last subtask was taken only when it asks for one. */
    if (job->sized->n_queued || (n_waiting (job) && !hints->is_exhausted))
        return of_waiting (core, now_ns, job);
    if (job->runs.n && !job->slots.active && !job->away.n_attempts)
        return of_inactive (core, job);
    if (!job->slots.active && !pxi_list_is_empty (&job->away.subtasks))
        return of_away (job, now_ns);
    if (job->slots.active && job->runs.root)
        return (pxi_holdup){
            .code = PXI_HOLDUP_RUNNING, .n = job->slots.active, .n_more = job->away.n_attempts};
    return unknown;
}
