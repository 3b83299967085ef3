/* Notices of executors, as events of the core. The core gets TAKEN exactly once per TAKE and FINISHED exactly once
 * per RUN, also if the process that owes it is dead, and nothing that it has not asked for.
 *
 * An executor process runs task code and may say anything: ids and tokens are looked up, not believed. */
#include "agent/notices.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/device/bans.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/deaths.h"
#include "agent/process/executors.h"
#include "agent/process/lines.h"
#include "agent/process/pipe.h"
#include "agent/process/printing.h"
#include "agent/process/processes.h"
#include "agent/process/shutdown.h"
#include "agent/process/spare_text.h"
#include "agent/process/verdict.h"
#include "agent/requests.h"
#include "agent/root.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "base/findings.h"
#include "base/number.h"
#include "base/print.h"
#include "module/range.h"

/* Return a chain with one failure of a task at this peer. */
static pxi_bytes *failure_at (const char *peer, const pxi_module *module, uint32_t task,
                              uint32_t attempt, px_err code, const char *message)
{
    char name[PXI_FULL_NAME_SIZE] = "?";
    if (module)
        snprintf (name, sizeof name, "%s.%s", module->name,
                  task < module->n_tasks ? module->task_names[task] : "?");
    px_failure failure = {.code = code,
                          .attempt = attempt,
                          .task = name,
                          .peer = peer,
                          .file = "",
                          .message = message};
    return pxi_chain_encode (&(pxi_chain){.failures = &failure, .n_failures = 1});
}

pxi_bytes *pxi_notices_failure (pxi_agent *agent, const pxi_module *module, uint32_t task,
                                uint32_t attempt, px_err code, const char *message)
{
    return failure_at (agent->name, module, task, attempt, code, message);
}

/* Copy the first thing that a peer has said of a subtask, and return it as a reason. A task that differs there is no
 * fault of the peer, so that is only logged. */
static px_reason copy_word (pxi_agent *agent, const pxi_bytes *said, char word[PXI_TEXT_MAX])
{
    pxi_chain chain;
    word[0] = 0;
    if (pxi_bytes_size (said) == 0 || pxi_chain_decode (said, &chain) != PX_OK)
        return (px_reason){0};
    if (chain.n_failures && chain.failures[0].code == PX_EDIFFERS)
        pxi_log (&agent->log, PX_LOG_WARNING, "purity", "%s: %s", chain.failures[0].task,
                 chain.failures[0].message);
    else if (chain.n_failures)
        pxi_format (word, PXI_TEXT_MAX, "%s", chain.failures[0].message);
    const px_reason reason = chain.reason.code
                                 ? pxi_reason_of (chain.reason.code, chain.reason.detail)
                                 : pxi_reason_of (PX_REASON_OTHER, word);
    pxi_chain_fini (&chain);
    return reason;
}

pxi_bytes *pxi_notices_lost (pxi_agent *agent, const pxi_module *module, const pxi_action *action,
                             pxi_bytes *said)
{
    char word[PXI_TEXT_MAX], message[PXI_TEXT_MAX];
    const char *peer = pxi_mail_name (agent, action->peer);
    copy_word (agent, said, word);
    pxi_bytes_release (said);
    if (word[0])
        pxi_format (message, sizeof message,
                    "ended without a result on peer %s, and is not retried because it may run at "
                    "most once\n%s",
                    peer, word);
    else
        pxi_format (message, sizeof message,
                    "lost with peer %s, where it may have started; it is not retried because it "
                    "may run at most once",
                    peer);
    return failure_at (peer, module, action->task, action->attempts, PX_ELOST, message);
}

pxi_bytes *pxi_notices_survived (pxi_bytes *chain, const pxi_bytes *crash)
{
    pxi_chain own = {0}, before = {0};
    bool is_read =
        pxi_chain_decode (chain, &own) == PX_OK && pxi_chain_decode (crash, &before) == PX_OK;
    size_t n = own.n_failures + before.n_failures;
    pxi_chain both = own;
    both.has_device_fault |= before.has_device_fault;
    pxi_bytes *made = NULL;
    if (is_read && before.n_failures && (both.failures = calloc (n, sizeof *both.failures))) {
        for (both.n_failures = 0; both.n_failures < n; both.n_failures++) {
            size_t at = both.n_failures;
            both.failures[at] =
                at < before.n_failures ? before.failures[at] : own.failures[at - before.n_failures];
        }
        made = pxi_chain_encode (&both);
        free (both.failures);
    }
    pxi_chain_fini (&own);
    pxi_chain_fini (&before);
    if (made)
        pxi_bytes_release (chain);
    return made ? made : chain;
}

void pxi_notices_returned (pxi_agent *agent, const pxi_module *module, uint64_t peer,
                           const pxi_bytes *said)
{
    char word[PXI_TEXT_MAX];
    const px_reason reason = copy_word (agent, said, word);
    if (word[0])
        pxi_reasons_note (agent, peer, module->key, reason);
}

/* ---- runs ------------------------------------------------------------------------------------ */

/* Add the job's scheduling overhead at this peer since the previous report to the account of a run. It then reaches the
 * root with the results, as the shares do. A root also gets the job's duplicate work: all slot time that is in no
 * share. */
static void add_overhead (pxi_agent *agent, const pxi_agent_run *run, uint64_t run_ns,
                          pxi_outcome *outcome)
{
    pxi_chain chain;
    pxi_agent_job *job = run->executor->job;
    const pxi_overhead now = pxi_core_overhead (agent->core, job->id);
    const uint64_t more_ns = pxi_above (now.scheduling_ns, job->reported.scheduling_ns);
    const uint64_t below_ns = run->root ? now.below_ns : 0;
    if (!(more_ns || below_ns) || pxi_chain_decode (outcome->chain, &chain) != PX_OK)
        return;
    chain.scheduling_ns += more_ns;
    chain.duplicate_ns = below_ns ? below_ns + run_ns : 0;
    for (size_t i = 0; i < chain.n_shares; i++)
        chain.duplicate_ns = pxi_above (chain.duplicate_ns, chain.shares[i].work_ns);
    pxi_bytes *made = pxi_chain_encode (&chain);
    pxi_chain_fini (&chain);
    if (!made)
        return;
    pxi_bytes_release (outcome->chain);
    outcome->chain = made;
    job->reported.scheduling_ns += more_ns;
}

void pxi_notices_finish_run (pxi_agent *agent, pxi_agent_run *run, pxi_result result,
                             uint64_t run_ns, pxi_outcome *outcome)
{
    pxi_tracing_run_ended (agent, run, result);
    pxi_printing_run_ended (agent, run, result);
    if (run->root)
        pxi_jobs_look_around (agent, run->attempt.job);
    pxi_agent_alarm_off (agent, &run->stop);
    pxi_list_remove (&run->in_executor);
    pxi_map_remove (&agent->runs, run->id, NULL);
    pxi_event event = {.kind = PXI_EV_FINISHED,
                       .run = run->id,
                       .result = result,
                       .run_ns = run_ns,
                       .digest = run->digest,
                       .task = run->culprit,
                       .device = run->attempt.device,
                       .device_failed = run->device_failed,
                       .device_banned = run->device_banned,
                       .device_refused = run->device_refused,
                       .first = run->first};
    bool is_kept = !run->attempt.stays || result != PXI_RESULT_OK ||
                   pxi_data_finished (agent, run, outcome, &event);
    if (result == PXI_RESULT_OK && run->executor)
        outcome->chain = pxi_bans_explain (agent, run->executor->job, outcome->chain);
    event.size_bytes = (uint32_t)pxi_bytes_size (outcome->value);
    pxi_spare_text_finish (agent, run, outcome, &event);
    bool shares = result == PXI_RESULT_OK && !run->bound && pxi_is_request (&run->attempt.request);
    pxi_bytes *copy = shares ? pxi_bytes_acquire (outcome->value) : NULL;
    event.blob =
        pxi_blobs_put (&agent->blobs, (pxi_blob){outcome->value, outcome->chain, outcome->code});
    if (shares && event.blob)
        event.copy = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = copy});
    else
        pxi_bytes_release (copy);
    if (run->root)
        event.outcome = pxi_outcomes_put (agent, run, &event);
    if (!event.blob || !is_kept) {
        const uint64_t blobs[] = {event.blob, event.whole, event.stayed.blob};
        for (size_t i = 0; i < sizeof blobs / sizeof *blobs; i++)
            pxi_blobs_forget (&agent->blobs, blobs[i]);
        event.result = PXI_RESULT_LOST;
        event.blob = event.whole = event.size_bytes = 0;
        event.stayed = (pxi_stayed){0};
    }
    free (run);
    pxi_agent_step (agent, &event);
}

/* Count the subtasks of a run, which may go on for hours, before it ends. */
static void count_on (pxi_agent *agent, pxi_agent_run *run, uint64_t n_here)
{
    if (n_here <= run->n_counted)
        return;
    agent->subtasks_run += n_here - run->n_counted;
    run->n_counted = n_here;
}

/* Count the subtasks that ran at this peer, the run itself among them, by the run's account. */
static void count_subtasks (pxi_agent *agent, pxi_agent_run *run, const pxi_note_finished *finished)
{
    pxi_chain chain;
    const pxi_bytes *bytes = finished->outcome.chain;
    uint64_t n_here = !bytes && finished->result == PXI_RESULT_OK;
    if (bytes && pxi_chain_decode (bytes, &chain) == PX_OK) {
        for (size_t i = 0; i < chain.n_shares; i++)
            n_here += chain.shares[i].peer_id == agent->id ? chain.shares[i].subtasks : 0;
        pxi_chain_fini (&chain);
    }
    count_on (agent, run, n_here);
}

/* Make the file of a result that stays its value. Without that, the run has failed. */
static void map_result (pxi_agent *agent, pxi_agent_run *run, pxi_note_finished *finished)
{
    char why[PXI_TEXT_MAX];
    pxi_outcome *outcome = &finished->outcome;
    pxi_bytes_release (outcome->value);
    outcome->value = pxi_bytes_map (finished->fd);
    run->is_file = outcome->value != NULL;
    if (run->is_file)
        return;
    pxi_format (why, sizeof why, "cannot store the task's result file: %s", strerror (errno));
    pxi_bytes_release (outcome->chain);
    finished->result = PXI_RESULT_FAILED;
    outcome->code = PX_ESYSTEM;
    outcome->chain = pxi_notices_failure (agent, run->module, run->attempt.task,
                                          run->attempt.key.attempt, PX_ESYSTEM, why);
}

static void on_finished (pxi_agent *agent, pxi_agent_executor *executor,
                         pxi_note_finished *finished)
{
    pxi_agent_run *run = pxi_map_pointer (&agent->runs, finished->run);
    if (!run || run->executor != executor || run->failure.is_held)
        return;
    pxi_lines_flush (agent, executor->process, run->id);
    if (!finished->is_discounted)
        count_subtasks (agent, run, finished);
    executor->quick = finished->run_ns < PXI_QUICK_NS;
    run->bound = finished->bound;
    run->sum = finished->sum;
    if (finished->fd && run->attempt.stays && finished->result == PXI_RESULT_OK)
        map_result (agent, run, finished);
    agent->result_due_ns = 0;
    pxi_outcome outcome = finished->outcome;
    if (run->root && !outcome.chain) { /* it had no subtasks */
        px_job_share one = {.peer_id = agent->id, .subtasks = 1, .work_ns = finished->run_ns};
        static_assert (sizeof one.peer_name >= sizeof agent->name, "a name fits");
        memcpy (one.peer_name, agent->name, sizeof agent->name);
        outcome.chain = pxi_chain_encode (&(pxi_chain){.shares = &one, .n_shares = 1});
    }
    if (pxi_bytes_size (outcome.chain) && executor->job)
        add_overhead (agent, run, finished->run_ns, &outcome);
    if ((finished->result == PXI_RESULT_OK) != (outcome.code == PX_OK))
        outcome.code = finished->result == PXI_RESULT_OK ? PX_OK : PX_EFAILED;
    finished->outcome = (pxi_outcome){0};
    if (finished->result == PXI_RESULT_FAILED)
        pxi_shutdown_fail_run (agent, run, finished->run_ns, &outcome);
    else
        pxi_notices_finish_run (agent, run, finished->result, finished->run_ns, &outcome);
}

static void on_progress (pxi_agent *agent, const pxi_agent_executor *executor,
                         const pxi_note_progress *progress)
{
    pxi_agent_run *run = pxi_map_pointer (&agent->runs, progress->run);
    if (!run || run->executor != executor)
        return;
    count_on (agent, run, progress->n_here);
    pxi_agent_job *job = executor->job;
    /* For a while, each thread counts only by itself what it opens. */
    uint64_t known = progress->n_known > progress->n_done ? progress->n_known : progress->n_done;
    if (run->root && job) {
        job->advanced_ns = progress->n_done > job->n_done ? pxi_clock_ns () : job->advanced_ns;
        job->n_done = progress->n_done;
        job->n_known = known;
    }
    if (run->root && job && job->root) {
        pthread_mutex_lock (&job->root->lock);
        job->root->progress.subtasks_done = progress->n_done;
        job->root->progress.subtasks_known = known;
        pthread_mutex_unlock (&job->root->lock);
    }
    pxi_event event = {.kind = PXI_EV_PROGRESS,
                       .run = progress->run,
                       .progress = progress->n_done,
                       .run_ns = progress->run_ns};
    pxi_agent_step (agent, &event);
}

/* A branch of which subtasks were handed over: the core hears when it is closed. */
typedef struct agent_branch {
    uint64_t id;
    pxi_bytes *shared; /* its shared input; NULL = none, or it has not come yet */
    pxi_shared_name shared_name;
    pxi_list in_executor;
} agent_branch;

/* ---- subtasks handed over -------------------------------------------------------------------- */

static bool is_of (const pxi_agent_executor *executor, uint64_t id)
{
    return id >> PXI_ID_BITS == executor->number;
}

/* Keep a branch, to close it if its process dies. Return NULL if out of memory. */
static agent_branch *note_branch (pxi_agent *agent, pxi_agent_executor *executor, uint64_t id)
{
    agent_branch *branch = pxi_map_pointer (&agent->branches, id);
    if (branch)
        return branch;
    branch = calloc (1, sizeof *branch);
    if (!branch || !pxi_map_put_pointer (&agent->branches, id, branch)) {
        free (branch);
        return NULL;
    }
    branch->id = id;
    pxi_list_add_last (&executor->branches, &branch->in_executor);
    return branch;
}

/* Add the shared input of a branch. Return false if it has one that is not here. */
static bool give_shared (pxi_agent *agent, const agent_branch *branch, pxi_attempt *attempt)
{
    bool has_one = attempt->shared.size_bytes != 0;
    attempt->shared = (pxi_shared_name){0};
    attempt->shared_blob = attempt->broadcast_bytes = 0;
    if (!has_one)
        return true;
    if (!branch->shared)
        return false;
    const px_file *file = pxi_broadcast_file (branch->shared);
    attempt->broadcast_bytes = file ? file->size : 0;
    attempt->shared = branch->shared_name;
    attempt->shared_blob =
        pxi_blobs_put (&agent->blobs, (pxi_blob){.second = pxi_bytes_acquire (branch->shared)});
    return attempt->shared_blob != 0;
}

/* Complete a subtask that an executor hands over. Return false if it cannot leave. */
static bool complete_taken (pxi_agent *agent, pxi_agent_executor *executor, pxi_taken *taken,
                            pxi_bytes *input, pxi_bytes *shared)
{
    pxi_agent_job *job = executor->job;
    bool valid = job && is_of (executor, taken->subtask) && is_of (executor, taken->branch) &&
                 taken->attempt.task < executor->module->n_tasks &&
                 taken->attempt.stays <= PXI_STAYS_THERE &&
                 taken->attempt.n_data <= pxi_bytes_size (input) / sizeof (px_data);
    agent_branch *branch = valid ? note_branch (agent, executor, taken->branch) : NULL;
    if (branch && !branch->shared && shared &&
        pxi_bytes_size (shared) <= agent->config.input_size_max) {
        branch->shared = pxi_bytes_acquire (shared);
        branch->shared_name = pxi_blob_shared_name (shared);
    }
    if (!branch || !give_shared (agent, branch, &taken->attempt)) {
        pxi_bytes_release (input);
        return false;
    }
    job->has_broadcast |= taken->attempt.broadcast_bytes != 0;
    const uint32_t number = (uint32_t)taken->attempt.job.number;
    taken->attempt.key.subtask = taken->subtask;
    taken->attempt.job = executor->job_id;
    taken->attempt.module = executor->module->key;
    taken->attempt.device = 0; /* not the executor's to say, as is the next */
    taken->attempt.has_orphans = false;
    taken->attempt.request = pxi_requests_name (agent, taken->subtask);
    taken->attempt.parent = pxi_requests_parent (agent, taken->parent, taken->run);
    taken->attempt.size_bytes = (uint32_t)pxi_bytes_size (input);
    taken->attempt.digest = pxi_jobs_digest (agent, executor->job_id, input);
    taken->attempt.blob =
        pxi_blobs_put (&agent->blobs, (pxi_blob){pxi_bytes_acquire (job->spec), input, number});
    if (!taken->attempt.blob)
        pxi_blobs_forget (&agent->blobs, taken->attempt.shared_blob);
    return taken->attempt.blob != 0;
}

void pxi_notices_want (pxi_agent_executor *executor, pxi_agent_take *take)
{
    pxi_cmd_take part = take->wanted;
    if (executor->process && part.count > PXI_PIPE_TAKEN_MAX)
        part.count = PXI_PIPE_TAKEN_MAX;
    take->asked = part.count;
    take->wanted.count -= part.count;
    pxi_command command = {.kind = PXI_CMD_TAKE, .take = part};
    pxi_executors_submit (executor, command);
}

/* Hold subtasks until the rest has been asked for. Return false if the core is told now: nothing more is to come, or
 * there is no memory. */
static bool hold (pxi_agent_executor *executor, pxi_agent_take *take, const pxi_note_taken *batch,
                  uint32_t n)
{
    bool more = batch->n == take->asked && take->wanted.count;
    if (more && !take->held)
        take->held = malloc ((take->asked + take->wanted.count) * sizeof *take->held);
    if (!take->held)
        return false;
    memcpy (&take->held[take->n_held], batch->items, n * sizeof *batch->items);
    take->n_held += n;
    if (more)
        pxi_notices_want (executor, take);
    return more;
}

static void free_take (pxi_agent_take *take)
{
    free (take->held);
    free (take);
}

/* Forget a held subtask, or those of a branch: the core never hears of them. */
static void forget_held (pxi_agent *agent, const pxi_agent_executor *executor, uint64_t id)
{
    PXI_LIST_EACH_OF (pxi_agent_take, take, in_executor, &executor->takes) {
        uint32_t n = 0;
        for (uint32_t i = 0; i < take->n_held; i++) {
            if (take->held[i].branch != id && take->held[i].subtask != id) {
                take->held[n++] = take->held[i];
                continue;
            }
            pxi_blobs_forget (&agent->blobs, take->held[i].attempt.blob);
            pxi_blobs_forget (&agent->blobs, take->held[i].attempt.shared_blob);
        }
        take->n_held = n;
    }
}

/* Return the event for the subtasks that wait in all executors of the job. */
static pxi_event surplus_of (const pxi_agent *agent, pxi_agent_job *job)
{
    job->surplus = 0;
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors)
        job->surplus += executor->job == job ? executor->surplus : 0;
    const pxi_agent_executor *executor = pxi_executors_with_range (agent, job);
    const pxi_note_surplus range = executor ? executor->range : (pxi_note_surplus){0};
    return (pxi_event){.kind = PXI_EV_SURPLUS,
                       .job = job->id,
                       .count = job->surplus,
                       .task = range.task,
                       .n_items = range.n_items,
                       .token = range.launch,
                       .range_flags = (uint8_t)range.range_flags};
}

/* The core takes the answer of one executor for that of the job. So tell it what waits in the others. */
static void tell_others (pxi_agent *agent, pxi_agent_executor *executor, uint32_t n_left)
{
    executor->surplus = n_left;
    pxi_event event = surplus_of (agent, executor->job);
    if (event.count > n_left)
        pxi_agent_step (agent, &event);
}

/* Complete the subtask at this place of a notice, or give it back. Return whether it has left. */
static bool take_item (pxi_agent *agent, pxi_agent_executor *executor, const pxi_note_taken *batch,
                       uint32_t at)
{
    pxi_taken *taken = &batch->items[at];
    pxi_bytes *input = batch->inputs[taken->attempt.blob];
    batch->inputs[taken->attempt.blob] = NULL;
    if (complete_taken (agent, executor, taken, input, batch->shared ? batch->shared[at] : NULL))
        return true;
    if (executor->job && is_of (executor, taken->subtask))
        pxi_executors_submit (executor,
                              PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken->subtask,
                                           .attempts = taken->attempts, .crashes = taken->crashes));
    return false;
}

/* Take subtasks with data or resources, and those that adopt an orphan. */
static void on_handed (pxi_agent *agent, pxi_agent_executor *executor, const pxi_note_taken *batch)
{
    for (uint32_t i = 0; i < batch->n; i++) {
        if (!take_item (agent, executor, batch, i))
            continue;
        const pxi_taken *taken = &batch->items[i];
        executor->job->has_resources |= taken->attempt.resources.cpus != 0;
        const pxi_bytes *input = pxi_blobs_get (&agent->blobs, taken->attempt.blob).second;
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_HANDED,
                                            .job = executor->job_id,
                                            .taken = taken,
                                            .data = pxi_bytes_data (input)});
    }
}

static bool is_kernel (const pxi_module *module, uint32_t task)
{
    return task < module->n_tasks && module->range_of[task] &&
           pxi_range_def_is_kernel (module->range_of[task]);
}

static void on_taken (pxi_agent *agent, pxi_agent_executor *executor, const pxi_note_taken *batch)
{
    pxi_agent_take *take = PXI_LIST_FIND (pxi_agent_take, at, in_executor, &executor->takes,
                                          at->wanted.token == batch->token);
    if (!take || batch->n > take->asked)
        return;
    uint32_t n = 0;
    for (uint32_t i = 0; i < batch->n; i++) {
        pxi_attempt *attempt = &batch->items[i].attempt;
        /* Other subtasks with data are handed over unasked, so an executor is not believed here. */
        attempt->n_data = is_kernel (executor->module, attempt->task) ? attempt->n_data : 0;
        attempt->stays = 0;
        if (take_item (agent, executor, batch, i))
            batch->items[n++] = batch->items[i];
    }
    executor->n_waiting = batch->n_waiting;
    if (hold (executor, take, batch, n))
        return;
    pxi_event event = {.kind = PXI_EV_TAKEN,
                       .job = executor->job_id,
                       .token = batch->token,
                       .taken = take->held ? take->held : batch->items,
                       .count = batch->n_waiting,
                       .flag = batch->n < take->asked && batch->n_waiting,
                       .n_taken = take->held ? take->n_held : n};
    pxi_list_remove (&take->in_executor);
    pxi_agent_step (agent, &event);
    if (executor->is_slot && executor->job)
        tell_others (agent, executor, batch->n_waiting);
    free_take (take);
}

static void taken_nothing (pxi_agent *agent, pxi_agent_executor *executor)
{
    for (pxi_list *link; (link = pxi_list_first (&executor->takes));) {
        pxi_agent_take *take = PXI_LIST_ENTRY (link, pxi_agent_take, in_executor);
        pxi_event event = {
            .kind = PXI_EV_TAKEN, .job = executor->job_id, .token = take->wanted.token};
        pxi_list_remove (link);
        free_take (take);
        pxi_agent_step (agent, &event);
    }
}

/* Branches and subtasks draw their ids from the same counter. */
static void on_branch_closed (pxi_agent *agent, const pxi_agent_executor *executor, uint64_t id)
{
    forget_held (agent, executor, id);
    agent_branch *branch = pxi_map_remove_pointer (&agent->branches, id);
    if (!branch) {
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .subtask = id});
        return;
    }
    pxi_list_remove (&branch->in_executor);
    pxi_bytes_release (branch->shared);
    free (branch);
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .branch = id});
    pxi_offers_close_branch (agent, id);
}

/* ---- small news ------------------------------------------------------------------------------ */

/* Return whether the task has a kernel. */
static bool is_for_devices (const pxi_agent_executor *executor, uint32_t task)
{
    const pxi_module *module = executor->module;
    return task < module->n_tasks && module->range_of[task] && module->range_of[task]->source;
}

static void on_surplus (pxi_agent *agent, pxi_agent_executor *executor,
                        const pxi_note_surplus *surplus)
{
    if (!executor->job)
        return;
    executor->surplus = executor->n_waiting = surplus->count;
    executor->active.none_waits = false;
    executor->range = is_for_devices (executor, surplus->task) ? *surplus : (pxi_note_surplus){0};
    if (executor->range.n_items)
        pxi_bans_use (executor->job, surplus->task);
    pxi_event event = surplus_of (agent, executor->job);
    event.module = executor->module->key;
    pxi_agent_step (agent, &event);
}

void pxi_notices_tell_active (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_event event = {.kind = PXI_EV_ACTIVE,
                       .job = job->id,
                       .flag = job->executor != NULL,
                       .runs = job->n_runs_begun};
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        const pxi_note_active *said = &executor->active;
        if (executor->job != job)
            continue;
        event.count += said->executing;
        event.wanted += executor->is_slot ? said->wanted && !said->executing : said->wanted;
        event.flag = event.flag && said->none_waits;
        event.runs -= executor->n_runs - said->runs;
    }
    job->active = event.count;
    pxi_agent_step (agent, &event);
}

static void on_active (pxi_agent *agent, pxi_agent_executor *executor,
                       const pxi_note_active *active)
{
    executor->active = *active;
    if (executor->job)
        pxi_notices_tell_active (agent, executor->job);
}

static void on_duration (pxi_agent *agent, const pxi_agent_executor *executor,
                         const pxi_note_duration *duration)
{
    if (!executor->job)
        return;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_DURATION,
                                        .job = executor->job_id,
                                        .module = executor->module->key,
                                        .task = duration->task,
                                        .flag = duration->nests,
                                        .size_bytes = (uint32_t)duration->input_bytes,
                                        .result_bytes = (uint32_t)duration->result_bytes,
                                        .declared = duration->declared,
                                        .run_ns = duration->run_ns,
                                        .n_items = duration->n_items});
}

static void on_device_wrong (pxi_agent *agent, const pxi_agent_executor *executor,
                             const pxi_note_device_wrong *wrong)
{
    if (!is_for_devices (executor, wrong->task) || !wrong->who.device)
        return;
    pxi_event event = {.kind = PXI_EV_DEVICE_WRONG,
                       .job = executor->job_id,
                       .module = executor->module->key,
                       .task = wrong->task,
                       .peer = wrong->who.peer,
                       .device = wrong->who.device};
    pxi_log (
        &agent->log, PX_LOG_WARNING, "device",
        "%s.%s: device %u of peer %s computed what C does not: the kernel's results differ from "
        "those of the task's C function; correct the kernel, or declare a larger tolerance",
        executor->module->name, executor->module->task_names[wrong->task], wrong->who.device,
        wrong->who.peer == agent->id ? agent->name : pxi_mail_name (agent, wrong->who.peer));
    pxi_agent_step (agent, &event);
}

/* ---- endings --------------------------------------------------------------------------------- */

/* until a host with an old processor tries the program again */
#define TOO_OLD_NS (30 * PXI_SECOND)

/* Return true if the program of another peer's job was built for a newer processor. That is no crash of its task. */
static bool is_too_old (const pxi_agent_executor *executor)
{
    return executor->job_id.origin != executor->agent->id &&
           pxi_process_needs_newer (executor->process->client);
}

/* Return the result of a run whose process has died. The crash handler names the run that is to blame. If it names
 * none (killed from outside, or by _exit ()), all count as crashed, as a task that always does it must not be tried
 * for ever. If this peer has ended the process, none is to blame. */
static pxi_result verdict (const pxi_agent_executor *executor, const pxi_agent_run *run,
                           const pxi_note_died *died)
{
    if (run->talks && !run->stopped)
        return PXI_RESULT_FAILED; /* its application's words are lost */
    if (run->stopped || executor->process->client->killed)
        return PXI_RESULT_LOST;
    if (executor->process->client->refused[0])
        return run->root ? PXI_RESULT_FAILED : PXI_RESULT_CANNOT;
    if (executor->process->client->starved && run->root)
        return PXI_RESULT_FAILED; /* again, it would need as much */
    if (is_too_old (executor) && !run->root && !run->attempt.once)
        return PXI_RESULT_CANNOT;
    if (!died->run && pxi_shutdown_is_cause (executor->agent, run, PX_ELOST))
        return PXI_RESULT_LOST;
    return !died->run || died->run == run->id ? PXI_RESULT_CRASHED : PXI_RESULT_LOST;
}

/* Report a crash, which the executor cannot do any more. */
static void tell_crash (pxi_agent *agent, const pxi_agent_executor *executor,
                        const pxi_agent_run *run, const char *message)
{
    const pxi_module *module = executor->module;
    uint32_t task = run->digest ? run->culprit : run->attempt.task;
    char name[PXI_FULL_NAME_SIZE] = "";
    if (task < module->n_tasks)
        snprintf (name, sizeof name, "%s.%s", module->name, module->task_names[task]);
    pxi_sheets_fail (agent, executor->job_id, name, run->attempt.key.attempt, message);
}

static const char *hint_for (const pxi_agent *agent, const pxi_agent_run *run)
{
    uint64_t fault = pxi_process_fault (run->executor->process->client);
    const uint64_t inputs[] = {run->attempt.blob, run->attempt.shared_blob};
    for (size_t i = 0; i < sizeof inputs / sizeof *inputs; i++) {
        if (pxi_deaths_is_by_pointer (pxi_blobs_get (&agent->blobs, inputs[i]).second, fault))
            return "\nthe input contains a pointer, which is not valid on another host: pass the "
                   "data itself instead of its address";
    }
    return "";
}

static void end_run (pxi_agent *agent, const pxi_agent_executor *executor, pxi_agent_run *run,
                     const pxi_note_died *died)
{
    char message[PXI_TEXT_MAX];
    const char *refused = executor->process->client->refused;
    pxi_result result = verdict (executor, run, died);
    px_err code = refused[0]                           ? executor->process->client->refused_err
                  : executor->process->client->starved ? PX_ENOMEM
                  : result != PXI_RESULT_LOST          ? PX_ECRASH
                                                       : PX_ELOST;
    const char *words =
        result == PXI_RESULT_CRASHED ? pxi_lines_last_words (executor->process) : "";
    const uint64_t item = died->run == run->id ? pxi_process_item (executor->process->client) : 0;
    char at_item[48] = "";
    if (item)
        snprintf (at_item, sizeof at_item, ", at item %" PRIu64, item - 1);
    snprintf (message, sizeof message, "%s on peer %s%s%s%s%s", refused[0] ? refused : died->text,
              agent->name, at_item, died->run == run->id ? hint_for (agent, run) : "",
              words[0] ? "\n" : "", words);
    if (result == PXI_RESULT_CRASHED)
        pxi_process_add_backtrace (executor->process->client, message, sizeof message);
    if (result == PXI_RESULT_CRASHED && died->run == run->id) {
        /* so that the subtask does not come again */
        run->digest = pxi_blob_digest (pxi_blobs_get (&agent->blobs, run->attempt.blob).second);
        run->culprit = died->task;
        pxi_deaths_note (agent->deaths, executor->module, died->task, message);
    }
    if (result == PXI_RESULT_CRASHED)
        tell_crash (agent, executor, run, message);
    pxi_outcome outcome = {.code = code};
    outcome.chain = pxi_notices_failure (agent, executor->module, run->attempt.task,
                                         run->attempt.key.attempt, code, message);
    pxi_notices_finish_run (agent, run, result, pxi_clock_ns () - run->begun_ns, &outcome);
}

/* Let go of the job first: telling the core that a root has crashed starts it again at once, in a new executor. */
static void detach (pxi_agent *agent, pxi_agent_executor *executor)
{
    pxi_agent_job *job = executor->job;
    if (!job)
        return;
    pxi_executors_leave (executor);
    pxi_job_id id = job->id;
    pxi_event surplus = surplus_of (agent, job);
    pxi_agent_step (agent, &surplus);
    if ((job = pxi_jobs_find (agent, id)))
        pxi_notices_tell_active (agent, job);
}

/* Take back all that the core is owed from the executor, except for the runs that have not ended. */
static void let_go (pxi_agent *agent, pxi_agent_executor *executor)
{
    detach (agent, executor);
    for (pxi_list *link; (link = pxi_list_first (&executor->branches));)
        on_branch_closed (agent, executor, PXI_LIST_ENTRY (link, agent_branch, in_executor)->id);
    taken_nothing (agent, executor);
    pxi_requests_lost (agent, executor);
    pxi_files_forget (agent, executor->number, 0);
    if (executor->has_published)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_PUBLISH, .token = executor->number});
    pxi_asks_forget (agent, executor->number, 0);
    pxi_questions_checked (agent, executor->number, &(pxi_note_ask){0});
    pxi_shutdown_release (agent, executor);
}

/* End a run whose process has died after a task was refused the use of something (exec/purity/purity.h). */
static void hand_back (pxi_agent *agent, pxi_agent_run *run, const pxi_handback *handback)
{
    char why[sizeof handback->why];
    pxi_format (why, sizeof why, "%.*s", (int)sizeof why - 1, handback->why);
    pxi_print_plain (why);
    const bool is_meant = !run->stopped && (handback->task == run->attempt.task ||
                                            handback->task == PXI_HANDBACK_ALL);
    const bool fails =
        run->attempt.once || run->root || (run->attempt.trail.flags & PXI_TRAIL_HOMELESS);
    pxi_outcome outcome = {.code = is_meant ? PX_EDIFFERS : PX_ELOST};
    if (is_meant)
        outcome.chain = pxi_notices_failure (agent, run->module, run->attempt.task,
                                             run->attempt.key.attempt, PX_EDIFFERS, why);
    pxi_notices_finish_run (agent, run,
                            !is_meant ? PXI_RESULT_LOST
                            : fails   ? PXI_RESULT_FAILED
                                      : PXI_RESULT_CANNOT,
                            pxi_clock_ns () - run->begun_ns, &outcome);
}

static void log_death (pxi_agent *agent, const pxi_process *process, const pxi_note_died *died)
{
    pxi_log (&agent->log, PX_LOG_WARNING, "executor", "process %d ended%s %s",
             (int)process->child.pid, process->starved ? ":" : " by", died->text);
    if (!died->run || process->starved)
        return;
    pxi_try_note ("crash", died->text);
    if (died->has_bad_pointer)
        pxi_try_note ("bad pointer", "");
}

static void on_died (pxi_agent *agent, pxi_agent_executor *executor, const pxi_note_died *died)
{
    const pxi_handback *handback = pxi_verdict_handback (executor->process->client->page);
    const bool hands_back = handback && handback->is_set && !executor->process->client->killed;
    if (!executor->process->client->killed && !hands_back)
        log_death (agent, executor->process->client, died);
    if (is_too_old (executor)) {
        pxi_reasons_note (agent, agent->id, executor->module->key,
                          pxi_reason_of (PX_REASON_OTHER, died->text));
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MODULE,
                                            .module = executor->module->key,
                                            .flag = true,
                                            .run_ns = TOO_OLD_NS});
    }
    let_go (agent, executor);
    for (pxi_agent_run *run;
         (run = PXI_LIST_FIRST (pxi_agent_run, in_executor, &executor->runs));) {
        if (hands_back)
            hand_back (agent, run, handback);
        else
            end_run (agent, executor, run, died); /* NOLINT(*.Malloc): a freed run has left */
    }
    pxi_executors_free (executor);
}

/* End an executor. A pool has answered each RUN and TAKE before; a process may not have. */
static void on_closed (pxi_agent *agent, pxi_agent_executor *executor)
{
    pxi_lines_flush (agent, executor->process, 0);
    let_go (agent, executor);
    for (pxi_list *link; (link = pxi_list_first (&executor->runs));) {
        pxi_outcome outcome = {.code = PX_ELOST};
        pxi_notices_finish_run (agent, PXI_LIST_ENTRY (link, pxi_agent_run, in_executor),
                                PXI_RESULT_LOST, 0, &outcome);
    }
    pxi_executors_free (executor);
}

void pxi_notices_take (pxi_agent *agent, uint64_t number, pxi_notice *notice)
{
    pxi_agent_executor *executor = pxi_map_pointer (&agent->executors, number);
    if (!executor) { /* it was closed, and its process died after that */
        pxi_notice_release (notice);
        return;
    }
    agent->last_notifier = number;
    if (notice->kind != PXI_NOTE_REQUEST)
        pxi_requests_flush (agent);
    switch (notice->kind) {
    case PXI_NOTE_SURPLUS:
        on_surplus (agent, executor, &notice->surplus);
        break;
    case PXI_NOTE_TAKEN:
        (notice->taken.token ? on_taken : on_handed) (agent, executor, &notice->taken);
        break;
    case PXI_NOTE_ACTIVE:
        on_active (agent, executor, &notice->active);
        break;
    case PXI_NOTE_FINISHED:
        on_finished (agent, executor, &notice->finished);
        break;
    case PXI_NOTE_BRANCH_CLOSED:
        if (is_of (executor, notice->branch_closed.branch))
            on_branch_closed (agent, executor, notice->branch_closed.branch);
        break;
    case PXI_NOTE_PROGRESS:
        on_progress (agent, executor, &notice->progress);
        break;
    case PXI_NOTE_DURATION:
        on_duration (agent, executor, &notice->duration);
        break;
    case PXI_NOTE_DEVICE_WRONG:
        on_device_wrong (agent, executor, &notice->device_wrong);
        break;
    case PXI_NOTE_BETTER:
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_BETTER, .job = executor->job_id});
        break;
    case PXI_NOTE_REQUEST:
        pxi_requests_ask (agent, executor, &notice->request);
        break;
    case PXI_NOTE_SETTLED:
        pxi_requests_settled (agent, executor, &notice->settled);
        break;
    case PXI_NOTE_KEEP:
        pxi_outcomes_keep (agent, executor, &notice->kept);
        break;
    case PXI_NOTE_RECALL:
        pxi_outcomes_recall (agent, executor, &notice->kept);
        break;
    case PXI_NOTE_TOLD:
        pxi_talk_told (agent, executor, &notice->told);
        break;
    case PXI_NOTE_FILE:
        pxi_files_ask (agent, executor, &notice->file);
        break;
    case PXI_NOTE_READ:
        pxi_data_ask (agent, executor, &notice->read);
        break;
    case PXI_NOTE_ASK:
        pxi_asks_take (agent, executor, &notice->ask);
        break;
    case PXI_NOTE_CHECKED:
        pxi_questions_checked (agent, executor->number, &notice->ask);
        break;
    case PXI_NOTE_CLOSED:
        on_closed (agent, executor);
        break;
    case PXI_NOTE_DIED:
        on_died (agent, executor, &notice->died);
        break;
    }
    pxi_notice_release (notice);
}
