/* Jobs and their runs at this peer, for the core's actions. An action names a run, a job, or a subtask or branch,
 * whose id has the number of its executor. If that executor is gone, the action is dropped: the core has heard that.
 *
 * Invariants: an executor has a job until CLOSE_JOB or its death, and again if the job comes back while it rests. A
 * run is in `runs` from RUN until FINISHED was told. */
#include "agent/jobs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/device/bans.h"
#include "agent/device/devices.h"
#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/sampler.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/notices.h"
#include "agent/process/deaths.h"
#include "agent/process/executors.h"
#include "agent/process/printing.h"
#include "agent/process/processes.h"
#include "agent/progress.h"
#include "agent/process/spare_text.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "agent/users.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/print.h"
#include "wire/chain.h"

#define STOP_NS (2 * PXI_SECOND) /* for a stopped run to end, before its process is ended */

uint64_t pxi_jobs_digest (const pxi_agent *agent, pxi_job_id job, const pxi_bytes *input)
{
    return pxi_core_remembers (agent->core, job) ? pxi_blob_digest (input) : 0;
}

/* ---- jobs ------------------------------------------------------------------------------------ */

pxi_agent_job *pxi_jobs_find (pxi_agent *agent, pxi_job_id id)
{
    pxi_job_entry *entry = pxi_job_entry_find (&agent->jobs, id);
    return entry ? PXI_LIST_ENTRY (entry, pxi_agent_job, by_id) : NULL;
}

static pxi_agent_job *job_ensure (pxi_agent *agent, pxi_job_id id)
{
    pxi_agent_job *job = pxi_jobs_find (agent, id);
    if (job)
        return job;
    job = calloc (1, sizeof *job);
    if (!job)
        return NULL;
    job->id = id;
    job->opened_ns = pxi_clock_ns ();
    if (!pxi_job_entry_add (&agent->jobs, &job->by_id)) {
        free (job);
        return NULL;
    }
    pxi_list_add_last (&agent->all_jobs, &job->in_agent);
    agent->n_jobs++;
    return job;
}

static void set_spec (pxi_agent *agent, pxi_agent_job *job, pxi_bytes *spec)
{
    job->spec = pxi_bytes_acquire (spec);
    job->priority = pxi_spec_owner (spec, job->user).priority;
    pxi_users_note (agent, job->user);
}

/* A job that was left alone keeps its time limit. */
static void root_let_go (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_root *root = job->root;
    if (!root)
        return;
    job->root = NULL;
    agent->n_roots--;
    if (!pxi_outcomes_are_awaited (agent, root))
        pxi_root_let_go (root);
    pxi_root_release (root);
    pthread_mutex_lock (&agent->lock);
    agent->n_submitted--;
    pthread_mutex_unlock (&agent->lock);
}

bool pxi_jobs_is_within (const pxi_agent_job *part, const pxi_agent_job *job)
{
    return part == job || (job->root && part->root && part->root->part_of == job->id.number);
}

static void job_free (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_roster_closes (agent, job);
    pxi_tracing_end (agent, job);
    pxi_printing_end (agent, job);
    pxi_starts_forget (agent, job);
    root_let_go (agent, job);
    pxi_agent_alarm_off (agent, &job->timeout);
    pxi_job_entry_remove (&agent->jobs, &job->by_id);
    pxi_list_remove (&job->in_agent);
    agent->n_jobs--;
    pxi_bytes_release (job->spec);
    free (job->description);
    free (job->ended_why);
    free (job);
}

void pxi_jobs_close (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    if (!job)
        return;
    while (job->executor)
        pxi_executors_rest (job->executor);
    job_free (agent, job);
}

/* ---- roots ----------------------------------------------------------------------------------- */

void pxi_jobs_look_around (pxi_agent *agent, pxi_job_id id)
{
    pxi_agent_job *job = pxi_jobs_find (agent, id);
    uint32_t n, n_there;
    if (job)
        pxi_summaries_count_lost (agent, job);
    if (!job || !job->root)
        return;
    pxi_unused *bystanders = pxi_bystanders_look (agent, job->root, &n, &n_there);
    pxi_root_set_bystanders (job->root, bystanders, n, n_there);
}

static void finish_root (pxi_agent *agent, pxi_root *root, pxi_outcome *outcome,
                         const char *message)
{
    char text[PXI_LOG_TEXT_MAX];
    const uint32_t code = outcome->code;
    const bool is_first = !pxi_root_is_done (root), is_news = is_first && code != PX_ECANCELLED;
    if (is_first) /* before the application wakes, since it may exit without closing its peer */
        pxi_summaries_end_root (agent, root, code, outcome->chain);
    pxi_root_finish (root, outcome, agent->name, message);
    if (is_first)
        pxi_sampler_end_root (agent, root);
    if (is_news && pxi_root_print_bystanders (root, text, sizeof text) &&
        pxi_bystanders_are_news (agent, root))
        pxi_log (&agent->log, PX_LOG_WARNING, "help", "%s", text);
    if (is_news)
        pxi_why_tell (agent, root);
    if (is_news && outcome->code == PX_OK)
        pxi_compare_summary (agent, root);
}

static void root_fails (pxi_agent *agent, pxi_root *root, px_err code, const char *message)
{
    pxi_outcome outcome = {.code = code};
    finish_root (agent, root, &outcome, message);
}

static void submit_to_core (pxi_agent *agent, const pxi_root *root)
{
    pxi_blob blob = {pxi_bytes_acquire (root->spec), pxi_bytes_acquire (root->input), PX_OK};
    pxi_event event = {.kind = PXI_EV_SUBMIT,
                       .count = root->n_wanted,
                       .refusals_last = root->refusals_last,
                       .need = root->need,
                       .copies = root->n_copies,
                       .flag = root->start_ns || root->leave_ns,
                       .limit_ns = root->timeout_ns};
    event.attempt = (pxi_attempt){.key = {0, 1},
                                  .job = root->id,
                                  .module = root->module->key,
                                  .task = root->task,
                                  .size_bytes = (uint32_t)pxi_bytes_size (root->input),
                                  .verify_ppm = (uint32_t)(root->compared.wanted * 1e6 + 0.5),
                                  .owner = pxi_spec_owner (root->spec, NULL)};
    event.attempt.blob = pxi_blobs_put (&agent->blobs, blob);
    pxi_roster_note (agent, root->id, &event.attempt);
    pxi_agent_step (agent, &event);
}

void pxi_jobs_submit (pxi_agent *agent, void *submitted)
{
    pxi_root *root = submitted;
    pxi_agent_job *job = job_ensure (agent, root->id);
    if (!job) {
        root_fails (agent, root, PX_ENOMEM, NULL);
        pxi_root_release (root);
        pthread_mutex_lock (&agent->lock);
        agent->n_submitted--;
        pthread_mutex_unlock (&agent->lock);
        return;
    }
    job->root = root;
    job->module = root->module;
    root->refusals_last = root->module->is_builtin;
    set_spec (agent, job, root->spec);
    pxi_tracing_begin (agent, job);
    /* Whether any host fits may be known at once. */
    uint64_t pause_ns = root->need[0] ? 0 : PXI_PROGRESS_NS;
    if (agent->n_roots++ == 0 || !pause_ns)
        pxi_agent_alarm_after (agent, &agent->progress, pxi_progress_alarm, agent, pause_ns);
    if (root->timeout_ns && !root->start_ns)
        pxi_agent_alarm_after (agent, &job->timeout, pxi_jobs_timeout, job, root->timeout_ns);
    if (root->n_copies)
        pxi_outcomes_await (agent, pxi_root_acquire (root));
    submit_to_core (agent, root);
}

/* Tell those that wait for the job at once. Its runs here and elsewhere are stopped, and it stays until they have
 * ended. */
void pxi_jobs_cancel (pxi_agent *agent, pxi_root *root, px_err code, const char *message)
{
    pxi_job_id id = root->id;
    pxi_jobs_look_around (agent, id);
    root_fails (agent, root, code, message);
    if (root->n_copies && !pxi_core_root (agent->core, id).runs)
        pxi_cancel_elsewhere (agent, root);
    if (pxi_jobs_find (agent, id))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_JOB_CANCEL, .job = id});
    else
        pxi_outcomes_forget (agent, root);
}

void pxi_jobs_cancel_all (pxi_agent *agent)
{
    for (bool found = true; found;) {
        found = false;
        PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
            if (!job->root)
                continue;
            pxi_root *root = pxi_root_acquire (job->root);
            pxi_agent_alarm_off (agent, &job->timeout);
            root_let_go (agent, job);
            pxi_jobs_cancel (agent, root, PX_ECANCELLED, "the peer that ran the job was closed");
            pxi_root_release (root);
            found = true; /* the list may have changed */
            break;
        }
    }
}

void pxi_jobs_detach (pxi_agent *agent, const pxi_root *root)
{
    pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    if (job && job->root == root)
        root_let_go (agent, job);
}

void pxi_jobs_end (pxi_agent *agent, pxi_agent_job *job, px_err code, const char *message)
{
    job->ended_as = code;
    free (job->ended_why);
    /* Monitors show this without the token, so it must not quote the output of a launcher. */
    const bool quotes_launcher = code == PX_ENOBODY && agent->why_no_hosts[0];
    job->ended_why = quotes_launcher
                         ? strdup ("no hosts could be started; the submitter has printed why")
                     : message ? strdup (message)
                               : NULL;
    if (job->root)
        pxi_jobs_cancel (agent, job->root, code, message);
    else
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_JOB_CANCEL, .job = job->id});
}

void pxi_jobs_timeout (pxi_agent *agent, void *owner)
{
    pxi_agent_job *job = owner;
    char message[64] = "";
    if (job->root) {
        pxi_format (message, sizeof message,
                    "not finished after %.3g s, which is the job's time limit",
                    (double)job->root->timeout_ns / 1e9);
        pxi_log (&agent->log, PX_LOG_NOTICE, "job", "%s: %s", job->root->full_name, message);
    }
    pxi_jobs_end (agent, job, PX_ETIMEOUT, message);
}

static void complete_root (pxi_agent *agent, const pxi_action *action)
{
    pxi_blob blob = pxi_blobs_take (&agent->blobs, action->blob);
    pxi_outcome outcome = {
        .code = action->blob ? blob.code : action->err, .value = blob.first, .chain = blob.second};
    pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    if (job && job->root) {
        pxi_outcome own = {outcome.code, pxi_bytes_acquire (blob.first),
                           pxi_bytes_acquire (blob.second)};
        finish_root (agent, job->root, &own, NULL);
    }
    bool is_ended = job && job->ended_as != PX_OK && outcome.code == PX_ECANCELLED;
    if (is_ended) { /* as other peers hear it */
        pxi_bytes_release (outcome.chain);
        outcome = (pxi_outcome){.code = job->ended_as, .value = outcome.value};
    }
    pxi_outcomes_tell (agent, action->job, &outcome, is_ended ? px_err_text (outcome.code) : NULL);
    if (!job)
        return;
    pxi_agent_alarm_off (agent, &job->timeout);
    root_let_go (agent, job);
}

/* ---- runs ------------------------------------------------------------------------------------ */

/* End a run that never began. First tell the core that no thread has taken it up, so that its slot is free again. */
static void cannot_run (pxi_agent *agent, const pxi_action *action, const pxi_module *module,
                        pxi_result result, px_err code, const char *why)
{
    pxi_log (&agent->log, result == PXI_RESULT_RETURNED ? PX_LOG_DEBUG : PX_LOG_WARNING, "job",
             "%s", why);
    pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    if (job)
        pxi_notices_tell_active (agent, job);
    pxi_event event = {.kind = PXI_EV_FINISHED, .run = action->run, .result = result};
    pxi_bytes *chain = pxi_notices_failure (agent, module, action->attempt.task,
                                            action->attempt.key.attempt, code, why);
    if (chain)
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){NULL, chain, code});
    pxi_agent_step (agent, &event);
}

pxi_agent_run *pxi_jobs_run_new (pxi_agent *agent, const pxi_module *module,
                                 const pxi_action *action)
{
    pxi_agent_run *run = calloc (1, sizeof *run);
    if (!run || !pxi_map_put_pointer (&agent->runs, action->run, run)) {
        free (run);
        return NULL;
    }
    run->id = action->run;
    run->module = module;
    run->attempt = action->attempt;
    run->root = action->root;
    run->master = action->peer;
    run->begun_ns = pxi_clock_ns ();
    pxi_list_init (&run->in_executor);
    pxi_agent_job *job = run->master ? pxi_jobs_find (agent, run->attempt.job) : NULL;
    if (job && job->masters[0] != run->master) {
        memmove (&job->masters[1], &job->masters[0], sizeof job->masters - sizeof job->masters[0]);
        job->masters[0] = run->master;
    }
    pxi_tracing_run_begins (agent, run);
    return run;
}

/* Return NULL if there are no orphans, or no memory. */
static pxi_bytes *keys_of (pxi_orphan_list orphans)
{
    pxi_bytes *keys = orphans.n ? pxi_bytes_new (orphans.n * sizeof (uint64_t)) : NULL;
    for (uint32_t i = 0; keys && i < orphans.n; i++)
        ((uint64_t *)pxi_bytes_data (keys))[i] = orphans.items[i].key;
    return keys;
}

static void begin_run (pxi_agent *agent, pxi_agent_executor *executor, const pxi_action *action)
{
    pxi_blob blob = pxi_blobs_get (&agent->blobs, action->attempt.blob);
    pxi_bytes *input = pxi_bytes_aligned (blob.second);
    pxi_agent_run *run =
        input || !blob.second ? pxi_jobs_run_new (agent, executor->module, action) : NULL;
    if (!run) {
        pxi_bytes_release (input);
        cannot_run (agent, action, executor->module,
                    action->root ? PXI_RESULT_FAILED : PXI_RESULT_LOST, PX_ENOMEM,
                    px_err_text (PX_ENOMEM));
        return;
    }
    if (action->limit_ns && !executor->job->root)
        pxi_agent_alarm_set (agent, &executor->job->timeout, pxi_jobs_timeout, executor->job,
                             px_deadline_ns (action->limit_ns));
    run->executor = executor;
    pxi_list_add_last (&executor->runs, &run->in_executor);
    pxi_blob shared = pxi_blobs_get (&agent->blobs, action->attempt.shared_blob);
    executor->n_runs++;
    if (action->root)
        executor->job->root_executor = executor->number;
    run->talks = action->root && executor->job->root && executor->job->root->talks;
    pxi_command command = PXI_COMMAND (
        RUN, run, .run = run->id, .task = action->attempt.task,
        .attempt = action->attempt.key.attempt,
        .once = action->attempt.once || (action->root && !action->begun && !action->repeats),
        .is_asked =
            pxi_is_request (&action->attempt.request) || pxi_is_request (&action->attempt.parent),
        .more = agent->runs_follow, .elsewhere = action->elsewhere,
        .keeps = action->root && pxi_core_root (agent->core, action->job).tells_outcome,
        .repeats = action->repeats, .talks = run->talks, .stays = action->attempt.stays != 0,
        .n_data = action->attempt.n_data, .input = input,
        .shared = pxi_bytes_acquire (shared.second), .shared_id = action->attempt.shared_blob,
        .granted = {action->attempt.resources.cpus, action->attempt.resources.memory_mib,
                    action->gpus},
        .trail = action->attempt.trail, .orphans = keys_of (action->orphans));
    pxi_executors_submit (executor, command);
    if (run->talks)
        pxi_talk_begins (agent, executor->job->root, run);
    bool alone = executor->runs.next ==
                 executor->runs.previous; /* else its master may send more meanwhile */
    agent->result_due_ns =
        alone && executor->quick && run->master ? pxi_clock_ns () + PXI_RESULT_DUE_NS : 0;
}

static void learn_spec (pxi_agent *agent, pxi_agent_job *job, const pxi_action *action,
                        const pxi_module *module)
{
    if (job->spec)
        return;
    pxi_blob blob = pxi_blobs_get (&agent->blobs, action->attempt.blob);
    set_spec (agent, job, blob.first);
    job->module = module;
    pxi_tracing_begin (agent, job);
}

/* Tell the core of a limit on all loops of the job. With the number 0, its executors offer nothing, unless they
 * may run nothing: then it is as 1. */
static void limit_all_loops (pxi_agent *agent, const pxi_agent_job *job)
{
    const int32_t number = pxi_spec_all_loops (job->spec);
    if (number >= 0 && number < PXI_NUMBER_MAX)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_NUMBER,
                                            .job = job->id,
                                            .token = PXI_ALL_POINTS,
                                            .count = number ? (uint32_t)number : 1});
}

static px_err executor_for (pxi_agent *agent, pxi_agent_job *job, const pxi_action *action,
                            const pxi_module *module, pxi_agent_executor **found, char *why)
{
    learn_spec (agent, job, action, module);
    if (job->n_runs_begun == 1 || action->root)
        limit_all_loops (agent, job);
    *found = pxi_executors_for_run (job);
    if (*found || !job->spec)
        return *found ? PX_OK : PX_ENOMEM;
    if (agent->ending)
        return pxi_fail (PX_ESYSTEM, why, "peer %s is closing", agent->name);
    *found = pxi_executors_resume (agent, job);
    return *found ? PX_OK : pxi_executors_new (agent, job, found, why);
}

static void crashed_before (pxi_agent *agent, const pxi_action *action, const pxi_module *module)
{
    char why[PXI_TEXT_MAX];
    const char *death = pxi_deaths_find (agent->deaths, module, action->culprit);
    snprintf (why, sizeof why,
              "not retried: task %s.%s has crashed its process %d times on peer %s%s%s",
              module->name, module->task_names[action->culprit], PXI_CRASHES_MAX, agent->name,
              death ? ", most recently with " : "", death ? death : "");
    cannot_run (agent, action, module, PXI_RESULT_CRASHED, PX_ECRASH, why);
}

/* Run a chunk on a device. It is none of the runs that executors count. */
static void run_on_device (pxi_agent *agent, const pxi_action *action, const pxi_module *module,
                           pxi_agent_job *job)
{
    if (job)
        learn_spec (agent, job, action, module);
    if (job && pxi_device_runs_begin (agent, module, action))
        return;
    const pxi_attempt *attempt = &action->attempt;
    pxi_event event = {.kind = PXI_EV_FINISHED,
                       .run = action->run,
                       .device = attempt->device,
                       .result = PXI_RESULT_LOST,
                       .device_failed = true};
    pxi_bytes *chain = pxi_notices_failure (agent, module, attempt->task, attempt->key.attempt,
                                            PX_ELOST, "the device is no longer available");
    if (chain)
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){NULL, chain, PX_ELOST});
    pxi_agent_step (agent, &event);
}

void pxi_jobs_run (pxi_agent *agent, const pxi_action *action)
{
    char why[PX_WHY_SIZE] = "out of memory";
    const pxi_attempt *attempt = &action->attempt;
    const pxi_module *module = pxi_programs_find (agent, attempt->module);
    pxi_agent_job *job = job_ensure (agent, action->job);
    bool fits = module && attempt->task < module->n_tasks &&
                (!job || !job->module || job->module == module);
    if (attempt->device && fits) {
        run_on_device (agent, action, module, job);
        return;
    }
    if (job && fits && action->root) {
        learn_spec (agent, job, action, module);
        if (!job->root)
            pxi_progress_watch_left (agent);
        if (pxi_starts_hold (agent, job, action))
            return;
    }
    if (job)
        job->n_runs_begun++;
    if (!fits) {
        snprintf (why, sizeof why,
                  "this peer was asked to run task %u of module %016llx, but does not have that "
                  "module; please report this as a bug",
                  attempt->task, (unsigned long long)attempt->module);
        cannot_run (agent, action, NULL, PXI_RESULT_CANNOT, PX_ENOMODULE, why);
        return;
    }
    if (action->flag) {
        crashed_before (agent, action, module);
        return;
    }
    pxi_agent_executor *executor = NULL;
    const px_err err = job ? executor_for (agent, job, action, module, &executor, why) : PX_ENOMEM;
    if (err == PX_OK)
        begin_run (agent, executor, action);
    else if (err == PX_EAGAIN && action->peer) /* the master offers it again after a pause */
        cannot_run (agent, action, module, PXI_RESULT_RETURNED, err, why);
    else
        cannot_run (agent, action, module, action->root ? PXI_RESULT_FAILED : PXI_RESULT_CANNOT,
                    PX_ESYSTEM, why);
}

static void stop_now (pxi_agent *agent, void *owner)
{
    const pxi_agent_run *run = owner;
    pxi_executors_submit (run->executor, PXI_COMMAND (STOP, stop, run->id, false));
}

void pxi_jobs_stop (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_run *run = pxi_map_pointer (&agent->runs, action->run);
    if (action->flag && run && run->executor)
        pxi_executors_submit (run->executor, PXI_COMMAND (STOP, stop, run->id, true));
    if (action->flag || pxi_starts_stop (agent, action) || !run || run->stopped)
        return;
    run->stopped = true;
    if (run->device) { /* what computes it is not interrupted */
        run->device->look = true;
        return;
    }
    if (run->executor->process)
        pxi_agent_alarm_set (agent, &run->stop, pxi_jobs_overdue, run, pxi_clock_ns () + STOP_NS);
    if (pxi_printing_is_direct (run)) /* if a remote result follows, this run may have to go on */
        pxi_agent_alarm_set (agent, &run->stop, stop_now, run, pxi_clock_ns ());
    else
        stop_now (agent, run);
}

/* End the process of a task that ignores the stop, if nothing else runs there. */
void pxi_jobs_overdue (pxi_agent *agent, void *owner)
{
    pxi_agent_run *run = owner;
    const pxi_agent_executor *executor = run->executor;
    PXI_LIST_EACH_OF (const pxi_agent_run, other, in_executor, &executor->runs) {
        if (other->stopped)
            continue;
        pxi_agent_alarm_set (agent, &run->stop, pxi_jobs_overdue, run, pxi_clock_ns () + STOP_NS);
        return;
    }
    pxi_log (&agent->log, PX_LOG_INFO, "executor",
             "process %d was killed, because a cancelled task of module %s did not stop",
             (int)executor->process->client->child.pid, executor->module->name);
    if (!executor->process->dead)
        pxi_process_kill (executor->process->client);
}

/* ---- subtasks and branches ------------------------------------------------------------------- */

void pxi_jobs_take (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    pxi_agent_executor *executor =
        job && action->device ? pxi_executors_with_range (agent, job) : NULL;
    executor = job && !executor ? pxi_executors_for_take (job) : executor;
    pxi_agent_take *take = executor ? malloc (sizeof *take) : NULL;
    if (!take) { /* its executor is not there: nothing waits in it */
        pxi_event event = {.kind = PXI_EV_TAKEN, .job = action->job, .token = action->token};
        pxi_agent_step (agent, &event);
        return;
    }
    *take = (pxi_agent_take){.wanted = {.token = action->token,
                                        .count = action->count,
                                        .task = action->task,
                                        .who = {action->peer, action->device},
                                        .fixed_ns = action->fixed_ns,
                                        .item_cost = action->item_cost,
                                        .wave = action->wave,
                                        .queue_ns = action->queue_ns,
                                        .memory_bytes = action->memory_bytes}};
    pxi_list_add_last (&executor->takes, &take->in_executor);
    pxi_notices_want (executor, take);
}

/* Return a chain for a subtask that a peer has refused without a reason. */
static pxi_bytes *refusal (pxi_agent *agent, const pxi_agent_executor *executor,
                           const pxi_action *action)
{
    px_failure failure = {.code = (px_err)action->err,
                          .attempt = 1,
                          .task = executor->module->name,
                          .peer = pxi_mail_name (agent, action->peer),
                          .file = "",
                          .message = "the peer accepts no subtasks, because it cannot start the "
                                     "processes that run tasks: see its log"};
    const pxi_chain chain = {.failures = &failure, .n_failures = 1};
    return pxi_chain_encode (&chain);
}

void pxi_jobs_give_back (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->subtask);
    pxi_tracing_settle (agent, action->subtask, action->attempts);
    pxi_blob blob = pxi_blobs_take (&agent->blobs, action->blob);
    pxi_bytes_release (blob.first);
    if (!executor) {
        pxi_bytes_release (blob.second);
        return;
    }
    pxi_notices_returned (agent, executor->module, action->peer, blob.second);
    if (action->flag) {
        pxi_bytes_release (blob.second);
        return;
    }
    pxi_printing_settle (agent, executor, action);
    pxi_bytes *why = !action->blob && action->err ? refusal (agent, executor, action) : blob.second;
    pxi_command command =
        PXI_COMMAND (GIVE_BACK, give_back, .subtask = action->subtask, .attempts = action->attempts,
                     .crashes = action->crashes, .why = why);
    pxi_executors_submit (executor, command);
}

void pxi_jobs_range (pxi_agent *agent, const pxi_action *action)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    if (!job || !job->executor)
        return;
    pxi_agent_executor *executor = pxi_executors_with_range (agent, job);
    pxi_bytes *why = action->token ? pxi_bans_reason (agent, job, action->task) : NULL;
    pxi_executors_submit (
        executor ? executor : job->executor,
        PXI_COMMAND (RANGE, range, action->task, (pxi_rank_use)action->count, action->token, why));
}

void pxi_jobs_cap (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->branch);
    if (!executor)
        return;
    pxi_command command =
        PXI_COMMAND (CAP, cap, action->branch, action->flag, (int32_t)action->count);
    pxi_executors_submit (executor, command);
}

/* Return the result, whose references are the caller's. With `flag`, the core keeps it, too. */
static pxi_blob result_of (pxi_agent *agent, const pxi_action *action)
{
    if (!action->flag)
        return pxi_blobs_take (&agent->blobs, action->blob);
    pxi_blob blob = pxi_blobs_get (&agent->blobs, action->blob);
    return (pxi_blob){pxi_bytes_acquire (blob.first), pxi_bytes_acquire (blob.second), blob.code};
}

static void complete_subtask (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->subtask);
    pxi_printing_adopted (agent, action);
    pxi_blob blob = result_of (agent, action);
    pxi_tracing_settle (agent, action->subtask, action->attempts);
    if (!executor) {
        pxi_bytes_release (blob.first);
        pxi_bytes_release (blob.second);
        return;
    }
    if (executor->job && action->attempts > 1)
        executor->job->redone += action->attempts - 1;
    bool is_lost = action->result == PXI_RESULT_LOST;
    px_err code = action->blob && !is_lost ? (px_err)blob.code : (px_err)action->err;
    pxi_outcome outcome = {code, blob.first, blob.second};
    if (is_lost)
        outcome.chain = pxi_notices_lost (agent, executor->module, action, blob.second);
    else if (!action->blob)
        outcome.chain = pxi_notices_failure (
            agent, executor->module, code == PX_ENOBODY ? action->task : UINT32_MAX,
            action->attempts, code, action->steps ? action->steps : px_err_text (code));
    else if (action->other_blob)
        outcome.chain = pxi_notices_survived (
            blob.second, pxi_blobs_get (&agent->blobs, action->other_blob).second);
    if (action->data.id) {
        pxi_bytes_release (outcome.value);
        outcome.value = pxi_bytes_copy (&action->data, sizeof action->data);
        outcome.code = outcome.value ? outcome.code : PX_ENOMEM;
    }
    pxi_command command = PXI_COMMAND (
        COMPLETE, complete, .subtask = action->subtask, .attempts = action->attempts,
        .outcome = outcome, .who = {action->peer, action->device}, .run_ns = action->run_ns);
    snprintf (command.complete.peer_name, sizeof command.complete.peer_name, "%s",
              pxi_mail_name (agent, action->peer));
    if (pxi_printing_hold (agent, executor, action, &command))
        return;
    pxi_printing_settle (agent, executor, action);
    pxi_executors_submit (executor, command);
}

void pxi_jobs_complete (pxi_agent *agent, const pxi_action *action)
{
    if (action->root)
        complete_root (agent, action);
    else
        complete_subtask (agent, action);
}

void pxi_jobs_slots (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_job *job = job_ensure (agent, action->job);
    if (!job)
        return;
    job->slots = action->count;
    job->extra_for = action->run;
    job->has_slots = true;
    pxi_executors_allow (job);
}

/* ---- the end --------------------------------------------------------------------------------- */

void pxi_jobs_close_all (pxi_agent *agent)
{
    agent->ending = true;
    PXI_LIST_EACH_OF (pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        if (executor->job || executor->resting)
            pxi_executors_close (executor);
    }
}

void pxi_jobs_fini (pxi_agent *agent)
{
    pxi_spare_text_fini (agent);
    PXI_LIST_EACH_OF_SAFE (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        PXI_ASSERT (job->executor == NULL);
        job_free (agent, job);
    }
}
