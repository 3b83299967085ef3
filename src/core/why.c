/* Sentences for people: why work that waits at this peer does not move, and why a job is not faster. Nothing is decided
 * here. */
#include <stdio.h>

#include "core/admission/admission.h"
#include "core/data/data.h"
#include "core/idle.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/verify.h"

static uint32_t n_waiting (const pxi_job *job)
{
    return job->place.surplus + job->data->n_queued;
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

/* Return why subtasks of the job that wait do not leave. */
static const char *why_waiting (const pxi_core *core, uint64_t now_ns, const pxi_job *job)
{
    if (!knows_staying_peer (core))
        return "no other peer is known";
    if (!core->n_responsive)
        return "no known peer answers";
    if (!pxi_list_is_empty (&job->data->queues))
        return "the peers that hold their input data are busy, and transferring the data would "
               "take longer than waiting";
    pxi_idle idle = pxi_core_idle (core, now_ns, job->id, &(pxi_idle_hints){0});
    idle.slots[PX_IDLE_BUSY] -= idle.n_unseen;
    if (idle.n_slots) /* else no host at all can run the job */
        idle.slots[PX_IDLE_UNUSABLE] = 0;
    return pxi_idle_explain (pxi_idle_largest (&idle));
}

/* Write the two largest causes of idle slots, and return false if there is none. Hosts that cannot run the job have a
 * line of their own. */
static bool print_idle (pxi_idle idle, char *text, uint32_t text_size)
{
    idle.slots[PX_IDLE_UNUSABLE] = 0;
    idle.slots[PX_IDLE_BUSY] -= idle.n_unseen;
    const px_idle_cause first = pxi_idle_largest (&idle);
    if (!first)
        return false;
    const int size = snprintf (text, text_size, "idle slots: %u, because %s", idle.slots[first],
                               pxi_idle_explain (first));
    idle.slots[first] = 0;
    const px_idle_cause second = pxi_idle_largest (&idle);
    if (second && (uint32_t)size < text_size)
        snprintf (text + size, text_size - (uint32_t)size, "; %u more, because %s",
                  idle.slots[second], pxi_idle_explain (second));
    return true;
}

/* The job's subtasks at other peers; there is at least one. */
static void print_away (const pxi_job *job, uint64_t now_ns, char *text, uint32_t text_size)
{
    const pxi_subtask *subtask = PXI_LIST_ENTRY (job->away.subtasks.next, pxi_subtask, in_job);
    const pxi_attempt_state *first =
        PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
    if (first)
        snprintf (
            text, text_size,
            "waiting for subtasks to finish (%u in progress); the oldest was sent to %s %u ms ago",
            job->away.n_attempts, pxi_core_name (first->peer),
            (uint32_t)((now_ns - first->sent_ns) / PXI_MS));
    else
        snprintf (text, text_size, "waiting for subtasks to finish (%u in progress)",
                  job->away.n_attempts);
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

/* Write why no thread executes a task of a job that has runs at this peer. */
static void print_inactive (const pxi_core *core, const pxi_job *job, char *text,
                            uint32_t text_size)
{
    const pxi_run *root = job->runs.root ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
    uint32_t n_chunks = n_on_devices (core, job);
    if (root && root->held)
        snprintf (text, text_size, "a job waits for %s",
                  pxi_core_is_queued (core, job->id) ? "earlier jobs of the same user"
                                                     : "its start time");
    else if (job->permit.is_paused)
        snprintf (text, text_size,
                  "the job's top-level task is suspended: other jobs are using this peer's slots");
    else if (job->slots.suspended)
        snprintf (text, text_size, "suspended tasks: %u, because %s", job->slots.suspended,
                  core->host_suspends ? "the owner is using this host"
                                      : "it is another user's turn");
    else if (lacks_slot (job))
        snprintf (text, text_size, "tasks that wait for a slot: %u, because %s", n_ready (job),
                  core->host_busy               ? "this host is paused by its owner"
                  : core->admission->n_withheld ? "this host is freeing slots for a larger task"
                  : core->n_beside              ? "other programs on this host are using its CPUs"
                                                : "other jobs are using this peer's slots");
    else if (n_ready (job))
        snprintf (text, text_size, "tasks starting: %u", n_ready (job));
    else if (job->runs.n_waiting)
        snprintf (text, text_size,
                  "tasks waiting for their broadcast data (shared input) to arrive: %u",
                  job->runs.n_waiting);
    else if (n_chunks)
        snprintf (text, text_size, "loop chunks running on OpenCL devices: %u", n_chunks);
    else
        snprintf (text, text_size, "tasks that are sleeping or waiting for input: %u", job->runs.n);
}

void pxi_core_why (const pxi_core *core, uint64_t now_ns, char *text, uint32_t text_size)
{
    const pxi_job *inactive = NULL; /* one that is short of slots matters most */
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        if (job->sized->n_queued) {
            pxi_sized_why (job, text, text_size);
            return;
        }
        if (n_waiting (job)) {
            snprintf (text, text_size, "subtasks waiting: %u, because %s", n_waiting (job),
                      why_waiting (core, now_ns, job));
            return;
        }
        if (!pxi_list_is_empty (&job->away.subtasks)) {
            print_away (job, now_ns, text, text_size);
            return;
        }
        if (job->runs.n && !job->slots.active && (!inactive || lacks_slot (job)))
            inactive = job;
    }
    if (inactive)
        print_inactive (core, inactive, text, text_size);
    else
        snprintf (text, text_size, "nothing waits");
}

void pxi_core_why_job (const pxi_core *core, uint64_t now_ns, pxi_job_id id,
                       const pxi_idle_hints *hints, char *text, uint32_t text_size)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, pxi_job, by_id) : NULL;
    text[0] = 0;
    if (!job ||
        (job->runs.root && print_idle (pxi_core_idle (core, now_ns, id, hints), text, text_size)))
        return;
    if (job->sized->n_queued)
        pxi_sized_why (job, text, text_size);
    else if (n_waiting (job))
        snprintf (text, text_size, "subtasks waiting: %u, because %s", n_waiting (job),
                  why_waiting (core, now_ns, job));
    else if (job->runs.n && !job->slots.active && !job->away.n_attempts)
        print_inactive (core, job, text, text_size);
    else if (!job->slots.active && !pxi_list_is_empty (&job->away.subtasks))
        print_away (job, now_ns, text, text_size);
    else if (job->slots.active && job->runs.root)
        snprintf (text, text_size,
                  "no subtask is waiting, so more slots would not help; running on this peer: %u, "
                  "on other peers: %u",
                  job->slots.active, job->away.n_attempts);
}
