/* Outcomes of jobs that may end at another peer: as bytes, for the heirs of their roots; and for the applications of
 * this peer that wait for them.
 *
 * The root of a job with copies is awaited here from its submission. So its application hears the outcome also if the
 * peer was cut off and an heir has ended the job. An attached root has no job here at all. */
#include <stdlib.h>

#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/failover/state.h"
#include "agent/loop.h"
#include "agent/mismatches.h"
#include "agent/monitor/monitor.h"
#include "agent/process/executors.h"
#include "agent/process/printing.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/chain.h"
#include "wire/id.h"

#define FIRST_NS (200 * PXI_MS) /* time to the first question: many jobs have ended by then */

/* An application's root that waits for its outcome. One that names a series stays until it is freed, so that it can
 * still cancel the series after its occurrence has ended. */
typedef struct observer {
    pxi_list in_agent;
    pxi_root *root;
} observer;

/* ---- for heirs ------------------------------------------------------------------------------- */

/* Return a copy of a root's chain with the job's description, and its next start if it has one. */
static pxi_bytes *complete_chain (pxi_agent *agent, const pxi_agent_job *job, uint32_t code,
                                  const pxi_bytes *bytes, uint64_t begun_ns)
{
    pxi_schedule schedule;
    pxi_chain chain;
    if (pxi_chain_decode (bytes, &chain) != PX_OK)
        chain = (pxi_chain){0};
    if (pxi_job_is_periodic (job->id) && code != PX_ECANCELLED &&
        pxi_spec_schedule (job->spec, &schedule))
        chain.next_s = pxi_periodic_next_s (job->id, &schedule);
    char *text = NULL;
    pxi_description *ended = malloc (sizeof *ended);
    if (ended) {
        pxi_description_end (agent, job, code, &chain, ended);
        /* A root that has stopped in favour of another peer's does not end the job. */
        if (pxi_core_root (agent->core, job->id).runs)
            pxi_summaries_publish (agent, job, ended, begun_ns);
        chain.description = text = pxi_description_print (ended, false);
    }
    pxi_bytes *made = pxi_chain_encode (&chain);
    pxi_chain_fini (&chain);
    free (ended);
    free (text);
    return made;
}

uint64_t pxi_outcomes_put (pxi_agent *agent, const pxi_agent_run *root, pxi_event *finished)
{
    if (!finished->blob || !pxi_core_root (agent->core, root->attempt.job).tells_outcome)
        return 0;
    pxi_blob blob = pxi_blobs_get (&agent->blobs, finished->blob);
    const pxi_agent_job *job = pxi_jobs_find (agent, root->attempt.job);
    if (root->stopped && blob.code != PX_OK) /* counts as cancelled */
        blob = (pxi_blob){.code = job && job->ended_as != PX_OK ? job->ended_as : PX_ECANCELLED};
    pxi_bytes *chain =
        job ? complete_chain (agent, job, blob.code, blob.second, root->begun_ns) : NULL;
    const pxi_ended ended = {blob.code, blob.first, chain ? chain : blob.second,
                             pxi_printing_last (job)};
    pxi_bytes *frame = pxi_outcome_encode (&ended);
    pxi_bytes_release (chain);
    pxi_bytes_release (ended.printed);
    finished->err = blob.code;
    finished->outcome_bytes = (uint32_t)pxi_bytes_size (frame);
    return frame ? pxi_blobs_put (&agent->blobs, (pxi_blob){.first = frame}) : 0;
}

void pxi_outcomes_keep (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_kept *kept)
{
    const pxi_asked asked = {.name = kept->name};
    pxi_event event = {.kind = PXI_EV_KEEP,
                       .job = executor->job_id,
                       .requests = &asked,
                       .n_requests = 1,
                       .size_bytes = (uint32_t)pxi_bytes_size (kept->value),
                       .run_ns = kept->run_ns};
    event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = kept->value});
    kept->value = NULL;
    if (event.blob)
        pxi_agent_step (agent, &event);
}

void pxi_outcomes_recall (pxi_agent *agent, const pxi_agent_executor *executor,
                          const pxi_note_kept *kept)
{
    const pxi_asked asked = {.subtask = kept->subtask, .name = kept->name};
    pxi_event event = {
        .kind = PXI_EV_RECALL, .job = executor->job_id, .requests = &asked, .n_requests = 1};
    if (pxi_executors_of (agent, kept->subtask) == executor)
        pxi_agent_step (agent, &event);
}

/* ---- for applications ------------------------------------------------------------------------ */

static void observer_free (pxi_agent *agent, observer *gone)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, gone->root->id);
    if (!job || job->root != gone->root)
        pxi_root_let_go (gone->root);
    pxi_root_release (gone->root);
    pxi_list_remove (&gone->in_agent);
    agent->lasting->n_observers--;
    free (gone);
}

void pxi_outcomes_await (pxi_agent *agent, void *awaited)
{
    pxi_root *root = awaited;
    if (root->is_attached)
        pxi_mismatches_note_attached (agent);
    if (root->names_series && pxi_core_is_cancelled (agent->core, root->id)) {
        pxi_root_finish (root, &(pxi_outcome){.code = PX_ECANCELLED}, agent->name,
                         "the periodic job was cancelled");
        pxi_root_let_go (root);
        pxi_root_release (root);
        return;
    }
    observer *added =
        agent->lasting->n_observers < PXI_KEPT_ROOTS_MAX ? calloc (1, sizeof *added) : NULL;
    if (!added && root->is_attached)
        pxi_root_finish (root, &(pxi_outcome){.code = PX_EFULL}, agent->name, NULL);
    if (!added) {
        pxi_root_release (root);
        return;
    }
    added->root = root;
    pxi_list_add_last (&agent->lasting->observers, &added->in_agent);
    agent->lasting->n_observers++;
    if (!pxi_heap_holds (&agent->lasting->follow.node))
        pxi_agent_alarm_after (agent, &agent->lasting->follow, pxi_outcomes_alarm, agent, FIRST_NS);
    if (root->is_attached)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_OUTCOME, .job = root->id});
}

static observer *find (const pxi_agent *agent, const pxi_root *root)
{
    return PXI_LIST_FIND (observer, at, in_agent, &agent->lasting->observers, at->root == root);
}

bool pxi_outcomes_are_awaited (const pxi_agent *agent, const pxi_root *root)
{
    return find (agent, root) != NULL;
}

void pxi_outcomes_forget (pxi_agent *agent, const pxi_root *root)
{
    observer *gone = find (agent, root);
    if (gone)
        observer_free (agent, gone);
}

void pxi_outcomes_tell (pxi_agent *agent, pxi_job_id job, pxi_outcome *outcome, const char *message)
{
    PXI_LIST_EACH_OF_SAFE (observer, at, in_agent, &agent->lasting->observers) {
        if (!pxi_same_job (at->root->id, job))
            continue;
        pxi_outcome own = {outcome->code, pxi_bytes_acquire (outcome->value),
                           pxi_bytes_acquire (outcome->chain)};
        pxi_root_finish (at->root, &own, agent->name, message);
        if (!at->root->names_series)
            observer_free (agent, at);
    }
    pxi_bytes_release (outcome->value);
    pxi_bytes_release (outcome->chain);
}

/* Give all that wait for the job what its tasks printed last; NULL = nothing. */
static void print (const pxi_agent *agent, pxi_job_id job, const pxi_bytes *printed)
{
    pxi_output_batch *batch = printed ? malloc (sizeof *batch) : NULL;
    if (batch &&
        pxi_output_decode (pxi_bytes_data (printed), pxi_bytes_size (printed), batch) == PX_OK) {
        pxi_root *root = NULL;
        while ((root = pxi_outcomes_next (agent, job, root))) {
            for (uint32_t i = 0; i < batch->n; i++)
                pxi_root_print (root, &batch->pieces[i]);
        }
        pxi_output_fini (batch);
    }
    free (batch);
}

void pxi_outcomes_hear (pxi_agent *agent, const pxi_action *action)
{
    char why[PX_WHY_SIZE];
    pxi_retention_explain (agent, pxi_outcomes_next (agent, action->job, NULL), why);
    pxi_ended ended = {.code = action->blob ? PX_EMALFORMED : PX_ELOST};
    const pxi_blob blob = pxi_blobs_get (&agent->blobs, action->blob);
    if (blob.first)
        pxi_outcome_decode (blob.first, &ended);
    pxi_outcome outcome = {ended.code, ended.value, ended.chain};
    print (agent, action->job, ended.printed);
    pxi_bytes_release (ended.printed);
    pxi_outcomes_tell (agent, action->job, &outcome, action->blob ? NULL : why);
}

void pxi_outcomes_end_attached (pxi_agent *agent, pxi_job_id job, px_err code, const char *message)
{
    PXI_LIST_EACH_OF_SAFE (observer, at, in_agent, &agent->lasting->observers) {
        bool is_cancelled = at->root->is_cancelled;
        const bool is_meant = pxi_same_job (at->root->id, job) ||
                              (pxi_job_is_series (job) && pxi_job_precedes (job, at->root->id));
        if (!is_meant || !at->root->is_attached || is_cancelled != (code == PX_ECANCELLED))
            continue;
        pxi_root_finish (at->root, &(pxi_outcome){.code = code}, agent->name, message);
        observer_free (agent, at);
    }
}

pxi_root *pxi_outcomes_next (const pxi_agent *agent, pxi_job_id job, const pxi_root *after)
{
    bool is_due = !after;
    PXI_LIST_EACH_OF (observer, at, in_agent, &agent->lasting->observers) {
        if (is_due && pxi_same_job (at->root->id, job) && !pxi_root_is_done (at->root))
            return at->root;
        is_due |= at->root == after;
    }
    return NULL;
}

void pxi_outcomes_alarm (pxi_agent *agent, void *unused)
{
    PXI_LIST_EACH_OF_SAFE (observer, at, in_agent, &agent->lasting->observers) {
        char why[PX_WHY_SIZE];
        if (pxi_root_is_done (at->root))
            continue;
        if (!at->root->is_attached || !pxi_retention_is_gone (agent, at->root)) {
            pxi_follow_ask (agent, at->root);
            continue;
        }
        pxi_retention_explain (agent, at->root, why);
        pxi_root_finish (at->root, &(pxi_outcome){.code = PX_ELOST}, agent->name, why);
        observer_free (agent, at);
    }
    if (!pxi_list_is_empty (&agent->lasting->observers))
        pxi_agent_alarm_set (agent, &agent->lasting->follow, pxi_outcomes_alarm, agent,
                             pxi_clock_ns () + PXI_SECOND);
}

void pxi_outcomes_end (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (observer, left, in_agent, &agent->lasting->observers) {
        pxi_root_finish (left->root, &(pxi_outcome){.code = PX_ECANCELLED}, agent->name,
                         "the peer that ran the job was closed");
        observer_free (agent, left);
    }
}
