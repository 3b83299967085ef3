/* Sentences for people: why work that waits at this peer does not move, and why a job is not faster. Nothing is decided
 * here. */
#include <stdio.h>

#include "core/admission/admission.h"
#include "core/data/data.h"
#include "core/programs/programs.h"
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
static const char *why_waiting (const pxi_core *core, const pxi_job *job)
{
    if (job->place.n_seeking)
        return "a probe is under way";
    if (job->place.n_reserved)
        return "every peer asked was busy; reservations wait there";
    if (core->now_ns < job->place.backoff_until_ns)
        return "every peer asked was busy; waiting to ask again";
    if (!knows_staying_peer (core))
        return "no other peer is known";
    if (!core->n_responsive)
        return "no known peer answers";
    if (job->spread->n)
        return "peers are getting the program";
    if (!pxi_list_is_empty (&job->data->queues))
        return "the peers that have their data are busy, and moving it would take longer";
    return job->need ? "no responsive peer fits what the job needs"
                     : "no responsive peer has the module";
}

/* The job's subtasks at other peers; there is at least one. */
static void print_away (const pxi_job *job, uint64_t now_ns, char *text, uint32_t text_size)
{
    const pxi_subtask *subtask = PXI_LIST_ENTRY (job->away.subtasks.next, pxi_subtask, in_job);
    const pxi_attempt_state *first =
        PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
    snprintf (text, text_size, "waits for %u attempts at other peers, the oldest at %s for %u ms",
              job->away.n_attempts, first ? pxi_core_name (first->peer) : "nobody yet",
              first ? (uint32_t)((now_ns - first->sent_ns) / PXI_MS) : 0);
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
                  pxi_core_is_queued (core, job->id) ? "earlier jobs of its user"
                                                     : "its start time");
    else if (job->permit.is_paused)
        snprintf (text, text_size, "the root task is suspended: other jobs have the slots here");
    else if (job->slots.suspended)
        snprintf (text, text_size, "%u tasks are suspended: %s", job->slots.suspended,
                  core->host_suspends ? "the owner uses this host" : "it is another user's turn");
    else if (lacks_slot (job))
        snprintf (text, text_size, "%u attempts wait for a slot: %s", n_ready (job),
                  core->host_busy               ? "this host's owner wants it for himself"
                  : core->admission->n_withheld ? "this host is draining for a larger task"
                  : core->n_beside              ? "other programs of this host use its processors"
                                                : "other jobs have the slots here");
    else if (n_ready (job))
        snprintf (text, text_size, "%u attempts are starting", n_ready (job));
    else if (job->runs.n_waiting)
        snprintf (text, text_size, "%u attempts wait for their broadcast data",
                  job->runs.n_waiting);
    else if (n_chunks)
        snprintf (text, text_size, "%u chunks run on devices", n_chunks);
    else
        snprintf (text, text_size, "%u attempts are suspended: they sleep, or wait for input",
                  job->runs.n);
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
            snprintf (text, text_size, "%u subtasks wait: %s", n_waiting (job),
                      why_waiting (core, job));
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

void pxi_core_why_job (const pxi_core *core, uint64_t now_ns, pxi_job_id id, char *text,
                       uint32_t text_size)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, pxi_job, by_id) : NULL;
    text[0] = 0;
    if (!job)
        return;
    if (job->sized->n_queued)
        pxi_sized_why (job, text, text_size);
    else if (n_waiting (job))
        snprintf (text, text_size, "%u subtasks wait: %s", n_waiting (job),
                  why_waiting (core, job));
    else if (job->runs.n && !job->slots.active && !job->away.n_attempts)
        print_inactive (core, job, text, text_size);
    else if (!job->slots.active && !pxi_list_is_empty (&job->away.subtasks))
        print_away (job, now_ns, text, text_size);
    else if (job->slots.active && job->runs.root)
        snprintf (text, text_size,
                  "no subtask waits: %u run here, %u at other peers, and more slots would not help",
                  job->slots.active, job->away.n_attempts);
}
