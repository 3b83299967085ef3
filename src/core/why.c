/* Sentences for people: why work that waits at this peer does not move, and why a job is not faster. Nothing is decided
 * here. */
#include <stdio.h>

#include "core/data/data.h"
#include "core/programs/programs.h"
#include "core/state.h"
#include "core/verify.h"

static uint32_t n_waiting (const pxi_job *job)
{
    return job->place.surplus + job->data->n_queued;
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
    if (!core->n_view)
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

/* The job's subtasks at other peers. */
static void print_away (const pxi_job *job, uint64_t now_ns, char *text, uint32_t text_size)
{
    const pxi_subtask *subtask = PXI_LIST_FIRST (pxi_subtask, in_job, &job->away.subtasks);
    const pxi_attempt_state *first =
        PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts);
    snprintf (text, text_size, "waits for %u attempts at other peers, the oldest at %s for %u ms",
              job->away.n_attempts, first ? pxi_core_name (first->peer) : "nobody yet",
              first ? (uint32_t)((now_ns - first->sent_ns) / PXI_MS) : 0);
}

void pxi_core_why (const pxi_core *core, uint64_t now_ns, char *text, uint32_t text_size)
{
    snprintf (text, text_size, "nothing waits");
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        if (n_waiting (job)) {
            snprintf (text, text_size, "%u subtasks wait: %s", n_waiting (job),
                      why_waiting (core, job));
            return;
        }
        if (!pxi_list_is_empty (&job->away.subtasks)) {
            print_away (job, now_ns, text, text_size);
            return;
        }
        if (job->runs.n && !job->slots.active)
            snprintf (text, text_size, "%u attempts wait for a slot (%u allowed of %u)",
                      job->runs.n, job->slots.allowed, core->self.slots);
    }
}

void pxi_core_why_job (const pxi_core *core, uint64_t now_ns, pxi_job_id id, char *text,
                       uint32_t text_size)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, pxi_job, by_id) : NULL;
    text[0] = 0;
    if (!job)
        return;
    if (n_waiting (job))
        snprintf (text, text_size, "%u subtasks wait: %s", n_waiting (job),
                  why_waiting (core, job));
    else if (job->runs.n && !job->slots.active && !job->away.n_attempts)
        snprintf (text, text_size, "%u attempts wait for a slot: %s", job->runs.n,
                  core->host_busy  ? "this host's owner wants it for himself"
                  : core->n_beside ? "other programs of this host use its processors"
                                   : "other jobs have the slots here");
    else if (!job->slots.active && !pxi_list_is_empty (&job->away.subtasks))
        print_away (job, now_ns, text, text_size);
    else if (job->slots.active && job->runs.root)
        snprintf (text, text_size,
                  "no subtask waits: %u run here, %u at other peers, and more slots would not help",
                  job->slots.active, job->away.n_attempts);
}
