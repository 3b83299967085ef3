/* Requests of subtasks in executors, as events of the core, and the core's answers.
 *
 * The core is owed one SETTLED for each subtask that it told to compute, or that no longer asks. An executor says that
 * itself. For a process that has died the agent does, so it keeps a list of those that ask.
 *
 * If a job computes all again, its requests have names that no other job has. Each result then replaces the one that is
 * kept under its lasting name, and other peers forget theirs.
 *
 * An executor names a request by the digest of its input. The agent adds the digest of the program, with the files that
 * travel with it, so that no task can make up results of another program. Only tasks with a version of their own are
 * known by the name of their module; for them the executor adds the files (exec/reuse.c). */
#include "agent/requests.h"

#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/process/executors.h"
#include "agent/recall.h"
#include "agent/state.h"
#include "base/print.h"
#include "base/steps.h"
#include "module/files.h"
#include "store/results.h"
#include "wire/chain.h"

static void forget (pxi_agent *agent, const pxi_agent_executor *executor, pxi_agent_ask *ask)
{
    pxi_map_remove (&agent->requests->asks, ask->subtask, NULL);
    pxi_list_remove (&ask->in_executor);
    free (ask);
    if (agent->requests->n_replaced &&
        (!executor || (executor->computes_again && pxi_list_is_empty (&executor->asks))))
        agent->requests->replaced_are_due = true;
}

static pxi_request_name name_of (const pxi_module *module, const pxi_note_request *request)
{
    const bool has_files = module->files && module->files->n;
    struct {
        pxi_digest program;
        pxi_request_name name;
    } both = {.program = has_files ? module->given : module->digest, .name = request->name};
    pxi_digest digest;
    if (request->version)
        pxi_digest_bytes (module->name, strlen (module->name), &both.program);
    pxi_digest_bytes (&both, sizeof both, &digest);
    pxi_request_name name;
    memcpy (&name, digest.bytes, sizeof name);
    name.digest[1] &= ~PXI_REQUEST_PASSES;
    return name;
}

/* Return the name that the request has in this job only. */
static pxi_request_name name_in (pxi_job_id job, const pxi_request_name *name)
{
    const struct {
        pxi_job_id job;
        pxi_request_name name;
    } both = {job, *name};
    pxi_digest digest;
    pxi_digest_bytes (&both, sizeof both, &digest);
    pxi_request_name own;
    memcpy (&own, digest.bytes, sizeof own);
    own.digest[1] |= PXI_REQUEST_PASSES;
    return own;
}

static void tell_replaced (pxi_agent *agent)
{
    pxi_requests *requests = agent->requests;
    pxi_event event = {.kind = PXI_EV_REPLACED,
                       .replaced = requests->replaced,
                       .n_requests = requests->n_replaced};
    requests->n_replaced = 0;
    requests->replaced_are_due = false;
    pxi_agent_step (agent, &event);
}

/* The old result goes even if the new one is too quick or too large to be kept, or is a failure. */
static void replace (pxi_agent *agent, const pxi_request_name *name, const pxi_bytes *value,
                     bool is_shared)
{
    const pxi_request_note note = {*name, PXI_REQUEST_REPLACED,
                                   is_shared ? pxi_results_checksum (value) : 0};
    if (agent->requests->n_replaced == PXI_REQUESTS_MAX)
        tell_replaced (agent);
    agent->requests->replaced[agent->requests->n_replaced++] = note;
    pxi_recall_outdate (agent, &note);
}

void pxi_requests_flush (pxi_agent *agent)
{
    if (agent->requests->replaced_are_due)
        tell_replaced (agent);
    if (!agent->requests->n_pending)
        return;
    pxi_event event = {.kind = PXI_EV_REQUESTS,
                       .job = agent->requests->job,
                       .requests = agent->requests->pending,
                       .n_requests = agent->requests->n_pending};
    agent->requests->n_pending = 0;
    pxi_agent_step (agent, &event);
}

/* Return false if out of memory, or if the subtask has asked before. */
static bool note (pxi_agent *agent, pxi_agent_executor *executor, const pxi_note_request *request,
                  const pxi_request_name *name)
{
    uint64_t subtask = request->subtask;
    pxi_agent_ask *ask =
        pxi_map_pointer (&agent->requests->asks, subtask) ? NULL : calloc (1, sizeof *ask);
    if (!ask || !pxi_map_put_pointer (&agent->requests->asks, subtask, ask)) {
        free (ask);
        return false;
    }
    ask->subtask = subtask;
    ask->name = executor->computes_again ? name_in (executor->job_id, name) : *name;
    if (executor->computes_again)
        ask->lasting = *name;
    ask->task = request->task;
    ask->run = request->run;
    ask->version = request->version;
    ask->shared = request->shared;
    ask->parent = pxi_requests_parent (agent, request->parent, request->run);
    memcpy (ask->step, request->step, sizeof ask->step);
    pxi_list_add_last (&executor->asks, &ask->in_executor);
    return true;
}

/* Have the executor compute the subtask. `why` 0 = its result is not shared. */
static void have_computed (pxi_agent_executor *executor, uint64_t subtask, px_answer why)
{
    pxi_command command = PXI_COMMAND (GIVE_BACK, give_back, .subtask = subtask, .answer = why);
    pxi_executors_submit (executor, command);
}

/* Keep a question for the core. Those of one job go there together. */
static void ask_core (pxi_agent *agent, pxi_job_id job, const pxi_asked *asked)
{
    if (agent->requests->n_pending == PXI_REQUESTS_MAX || !pxi_same_job (agent->requests->job, job))
        pxi_requests_flush (agent);
    agent->requests->job = job;
    agent->requests->pending[agent->requests->n_pending++] = *asked;
}

static void ask_for (pxi_agent *agent, pxi_job_id job, const pxi_agent_ask *ask)
{
    pxi_asked asked = {.subtask = ask->subtask,
                       .task = ask->task,
                       .name = ask->name,
                       .parent = ask->parent,
                       .run = ask->run};
    memcpy (asked.step, ask->step, sizeof asked.step);
    ask_core (agent, job, &asked);
}

/* Another subtask waits for the same result. The core hears of it only if that could be part of a cycle. */
static void ask_again (pxi_agent *agent, const pxi_agent_executor *executor,
                       const pxi_note_request *request)
{
    const pxi_asked asked = {.subtask = request->subtask,
                             .task = request->task,
                             .name = pxi_requests_name (agent, request->subtask),
                             .parent = pxi_requests_parent (agent, request->parent, request->run),
                             .run = request->run,
                             .again = true};
    if (pxi_is_request (&asked.name) && pxi_is_request (&asked.parent))
        ask_core (agent, executor->job_id, &asked);
}

void pxi_requests_ask (pxi_agent *agent, pxi_agent_executor *executor,
                       const pxi_note_request *request)
{
    if (pxi_executors_of (agent, request->subtask) != executor ||
        request->task >= executor->module->n_tasks)
        return;
    if (request->again) {
        ask_again (agent, executor, request);
        return;
    }
    pxi_request_name name = name_of (executor->module, request);
    if (!executor->job || !note (agent, executor, request, &name)) {
        have_computed (executor, request->subtask, 0);
        return;
    }
    const pxi_agent_ask *ask = pxi_map_pointer (&agent->requests->asks, request->subtask);
    if (!pxi_recall_begin (agent, &ask->name, request->subtask))
        ask_for (agent, executor->job_id, ask);
}

void pxi_requests_recalled (pxi_agent *agent, uint64_t subtask, bool found)
{
    pxi_agent_ask *ask = pxi_map_pointer (&agent->requests->asks, subtask);
    const pxi_agent_executor *executor = pxi_executors_of (agent, subtask);
    if (!ask || !executor)
        return; /* it is no longer wanted */
    ask->from_disk = found;
    ask_for (agent, executor->job_id, ask);
    if (found)
        pxi_requests_flush (agent); /* while the result is in memory */
}

static void settle (pxi_agent *agent, const pxi_agent_executor *executor, pxi_agent_ask *ask,
                    const pxi_note_settled *settled, pxi_bytes *value)
{
    pxi_event event = {.kind = PXI_EV_SETTLED,
                       .subtask = ask->subtask,
                       .result = settled->result,
                       .run_ns = settled->run_ns,
                       .size_bytes = (uint32_t)pxi_bytes_size (value)};
    bool replaces = pxi_is_request (&ask->lasting);
    const pxi_request_name *name = replaces ? &ask->lasting : &ask->name;
    if (replaces && settled->result != PXI_RESULT_LOST)
        replace (agent, name, value, settled->result == PXI_RESULT_OK);
    if (settled->result == PXI_RESULT_OK) {
        pxi_recall_keep (agent, name, value, settled->run_ns);
        if (replaces)
            pxi_recall_tell (agent, name, value, settled->run_ns, true);
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = value});
    } else {
        pxi_bytes_release (value);
    }
    forget (agent, executor, ask);
    pxi_agent_step (agent, &event);
}

void pxi_requests_settled (pxi_agent *agent, pxi_agent_executor *executor,
                           pxi_note_settled *settled)
{
    pxi_agent_ask *ask = pxi_map_pointer (&agent->requests->asks, settled->subtask);
    if (!ask || pxi_executors_of (agent, settled->subtask) != executor)
        return;
    pxi_bytes *value = settled->value;
    settled->value = NULL;
    pxi_why_settled (agent, executor, ask, settled);
    settle (agent, executor, ask, settled, value);
}

void pxi_requests_lost (pxi_agent *agent, pxi_agent_executor *executor)
{
    static const pxi_note_settled lost = {.result = PXI_RESULT_LOST};
    for (pxi_list *link; (link = pxi_list_first (&executor->asks));)
        settle (agent, executor, PXI_LIST_ENTRY (link, pxi_agent_ask, in_executor), &lost, NULL);
}

pxi_request_name pxi_requests_name (const pxi_agent *agent, uint64_t subtask)
{
    const pxi_agent_ask *ask = pxi_map_pointer (&agent->requests->asks, subtask);
    return ask ? ask->name : (pxi_request_name){{0}};
}

pxi_request_name pxi_requests_parent (const pxi_agent *agent, uint64_t subtask, uint64_t run)
{
    if (subtask)
        return pxi_requests_name (agent, subtask);
    const pxi_agent_run *of = pxi_map_pointer (&agent->runs, run);
    if (!of)
        return (pxi_request_name){{0}};
    return pxi_is_request (&of->attempt.request) ? of->attempt.request : of->attempt.parent;
}

/* Fail a subtask that waits for itself. The executor then fails all that has led to it. */
static void fail_cycle (const pxi_agent *agent, pxi_agent_executor *executor,
                        const pxi_agent_ask *ask, const pxi_action *action)
{
    char task[2 * PX_NAME_SIZE_MAX + 2], message[sizeof PXI_STEPS_SELF + PXI_STEPS_SIZE];
    pxi_format (task, sizeof task, "%s.%s", executor->module->name,
                executor->module->task_names[ask->task]);
    pxi_format (message, sizeof message, PXI_STEPS_SELF "%s", action->steps);
    px_failure failure = {
        .code = (px_err)action->err, .task = task, .peer = agent->name, .message = message};
    const pxi_chain chain = {.failures = &failure, .n_failures = 1};
    pxi_command command =
        PXI_COMMAND (COMPLETE, complete, .subtask = action->subtask,
                     .outcome = {PX_EFAILED, NULL, pxi_chain_encode (&chain)}, .known = true);
    pxi_executors_submit (executor, command);
}

/* Pass on the core's answer. A result may come while the subtask is computed already: then the executor drops it,
 * unless another peer has the subtask. */
void pxi_requests_answer (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->subtask);
    pxi_agent_ask *ask = pxi_map_pointer (&agent->requests->asks, action->subtask);
    if (action->err) {
        if (executor && ask)
            fail_cycle (agent, executor, ask, action);
        return;
    }
    if (!action->blob) {
        if (executor)
            have_computed (executor, action->subtask, ask ? pxi_why (agent, executor, ask) : 0);
        return;
    }
    px_answer answer = !ask             ? 0 /* an earlier run of the root had it */
                       : ask->from_disk ? PX_ANSWER_DISK
                       : action->peer   ? PX_ANSWER_PEER
                                        : PX_ANSWER_MEMORY;
    if (ask)
        forget (agent, executor, ask);
    if (!executor)
        return;
    pxi_bytes *value = pxi_bytes_acquire (pxi_blobs_get (&agent->blobs, action->blob).first);
    pxi_command command = PXI_COMMAND (COMPLETE, complete, .subtask = action->subtask,
                                       .outcome.value = value, .known = true, .answer = answer);
    pxi_executors_submit (executor, command);
}
