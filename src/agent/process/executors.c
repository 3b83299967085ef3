/* Executors of jobs. The first run of a job makes one: in a process of its own if the peer has a program for that
 * and the module lies in a file that it can load, else in this process.
 *
 * A job has one executor, unless it wants a process for each slot. Then it has up to one for each.
 *
 * If another peer's job has nothing left here, its executor rests a while: threads and stacks are there for the next
 * subtask. A job whose tasks keep something there, such as programs, asks for a longer while, which ends early if
 * the job's peer leaves or is lost. */
#include "agent/process/executors.h"

#include <malloc.h>
#include <stdlib.h>

#include "agent/event_loop.h"
#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/process/processes.h"
#include "agent/process/verdict.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "module/values.h"

enum { RESTING_MAX = 4, LASTING_MAX = 64 /* that rest for as long as their submitters answer */ };
#define REST_NS (50 * PXI_MS) /* a master that sends one subtask after the other comes back */
#define REST_MAX_NS (60 * PXI_SECOND)
#define LOOK_NS (200 * PXI_MS) /* between two looks at whether the job goes on */

static void fill_config (pxi_agent_executor *executor, const pxi_spec *spec,
                         pxi_executor_config *config)
{
    const pxi_agent *agent = executor->agent;
    *config = (pxi_executor_config){
        .peer_name = agent->name,
        .peer_id = agent->id,
        .id_base = executor->number << PXI_ID_BITS,
        .slots = executor->is_slot ? 1 : agent->config.slots,
        .stack_size = agent->config.stack_size,
        .input_size_max = agent->config.input_size_max,
        .result_size_max = agent->config.result_size_max,
        .results_size = agent->config.results_size,
        .branch_number = spec->branch_number != PX_NUMBER_DEFAULT ? spec->branch_number
                                                                  : agent->config.branch_number,
        .devices = agent->devices != NULL,
        .has_broadcasts = agent->has_broadcasts,
        .bests = &executor->bests,
        .board = &executor->board,
        .origin = agent->origin,
        .notify = pxi_agent_notify,
        .notify_context = executor,
    };
    pxi_spec_configure (spec, executor->module, config);
    const pxi_root *root = executor->job_id.origin == agent->id ? executor->job->root : NULL;
    config->is_submitter = root != NULL;
    config->is_left = root && root->leave_ns;
    config->activity = pxi_sheet_table (executor->sheet, &config->n_lanes);
}

static px_err open_process (pxi_agent_executor *executor, const pxi_executor_config *config,
                            pxi_bytes *spec, char *why)
{
    pxi_agent_process *process =
        pxi_processes_get (executor->agent, executor->module, executor->job, why);
    if (!process)
        return PX_ESYSTEM;
    executor->sheet = pxi_sheets_lend (executor->agent, executor, process->client->sheet);
    px_err err = pxi_process_open (process->client, config, spec);
    if (err != PX_OK) {
        pxi_processes_put (executor->agent, process);
        return pxi_fail (err, why, "%s", px_err_text (err));
    }
    process->executor = executor;
    executor->process = process;
    executor->port = &process->client->executor;
    return PX_OK;
}

/* Return whether the job of `other` is about to make way for that of `executor`. A program's next job may arrive before
 * the message that stops the runs of its last one. */
static bool is_leaving (const pxi_agent_executor *other, const pxi_agent_executor *executor)
{
    return other->job_id.origin == executor->job_id.origin ||
           !PXI_LIST_FIND (const pxi_agent_run, run, in_executor, &other->runs, !run->stopped);
}

/* Set the variables that travel with the job. This process has one place for each. So a program that has jobs of its
 * own keeps its values, and jobs with other values go elsewhere until there is none with these. */
static px_err set_values (pxi_agent_executor *executor, const pxi_spec *spec, char *why)
{
    pxi_agent *agent = executor->agent;
    bool is_own = executor->job_id.origin == agent->id;
    executor->values_key = spec->values_key;
    if (!spec->values_key || is_own)
        return PX_OK;
    pthread_mutex_lock (&agent->lock);
    bool has_own_jobs = agent->last_job != 0;
    pthread_mutex_unlock (&agent->lock);
    if (agent->config.guest || has_own_jobs)
        return pxi_fail (PX_ESTATE, why,
                         "the peer cannot use the job's PX_GLOBAL () values, because it runs tasks "
                         "inside its own program, whose variables must not be overwritten");
    PXI_LIST_EACH_OF (const pxi_agent_executor, other, in_agent, &agent->all_executors) {
        if (other != executor && other->module == executor->module && other->job &&
            other->values_key != spec->values_key)
            return pxi_fail (
                is_leaving (other, executor) ? PX_EAGAIN : PX_ESTATE, why,
                "another job uses different PX_GLOBAL () values in this peer's process: wait for "
                "that job, or use a peerd, which runs each job in its own process");
    }
    if (!pxi_values_set (executor->module, spec->values, spec->values_size))
        return pxi_fail (PX_EMALFORMED, why,
                         "the job's PX_GLOBAL () variables do not match those of the program: use "
                         "the same build of the program on all hosts");
    agent->values_key = spec->values_key;
    return PX_OK;
}

/* A process that the loop starts ends with the thread that has started it: there only its own thread runs it. */
static px_err open_pool (pxi_agent_executor *executor, pxi_executor_config *config, char *why)
{
    pxi_agent *agent = executor->agent;
    if (!agent->config.executor && !agent->devices)
        config->receiver = pxi_event_loop_receiver (agent->loop);
    px_err err = (px_err)pxi_pool_new (config, &executor->port);
    if (err != PX_OK)
        pxi_fail (err, why, "cannot start threads for the job: %s", px_err_text (err));
    return err;
}

static px_err open_executor (pxi_agent_executor *executor, pxi_bytes *bytes, char *why)
{
    pxi_spec *spec = malloc (sizeof *spec);
    if (!spec)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    /* Checked when it arrived, or made here. */
    bool valid = pxi_spec_decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), spec);
    PXI_ASSERT (valid);
    pxi_executor_config config;
    executor->computes_again = spec->compute_again;
    executor->is_slot = spec->has_processes;
    executor->prints_once = spec->prints_once;
    executor->rest_ns = spec->rest_ms * PXI_MS;
    bool apart =
        executor->agent->config.executor && (executor->module->image || executor->module->is_told);
    if (!apart)
        executor->sheet = pxi_sheets_lend (executor->agent, executor, NULL);
    fill_config (executor, spec, &config);
    px_err err = apart ? PX_OK : set_values (executor, spec, why);
    if (err == PX_OK)
        err = apart ? open_process (executor, &config, bytes, why)
                    : open_pool (executor, &config, why);
    free (spec);
    return err;
}

/* Tell an executor its slots. If the core has not told them yet, it will; an executor that was in use goes on
 * meanwhile. */
static void tell_slots (pxi_agent_executor *executor)
{
    const pxi_agent_job *job = executor->job;
    uint32_t n = job->has_slots ? job->slots : executor->agent->config.slots;
    pxi_executors_submit (
        executor, PXI_COMMAND (SLOTS, slots, executor->is_slot ? n > 0 : n, job->extra_for));
}

void pxi_executors_allow (const pxi_agent_job *job)
{
    if (!job->executor)
        return;
    PXI_LIST_EACH_OF (pxi_agent_executor, executor, in_agent,
                      &job->executor->agent->all_executors) {
        if (executor->job == job)
            tell_slots (executor);
    }
}

/* Return how many threads the executor could keep busy: those that run, and runs that it has not taken up. */
static uint64_t load_of (const pxi_agent_executor *executor)
{
    return pxi_list_is_empty (&executor->runs)
               ? 0
               : 1 + executor->active.executing + executor->n_runs - executor->active.runs;
}

pxi_agent_executor *pxi_executors_for_run (const pxi_agent_job *job)
{
    pxi_agent_executor *least = job->executor;
    uint32_t n = 0;
    if (!least || !least->is_slot || !least->process)
        return least;
    PXI_LIST_EACH_OF (pxi_agent_executor, executor, in_agent,
                      &job->executor->agent->all_executors) {
        n += executor->job == job;
        if (executor->job == job && load_of (executor) < load_of (least))
            least = executor;
    }
    return load_of (least) && n < least->agent->config.slots ? NULL : least;
}

pxi_agent_executor *pxi_executors_for_take (const pxi_agent_job *job)
{
    pxi_agent_executor *most = job->executor;
    if (!most || !most->is_slot)
        return most;
    PXI_LIST_EACH_OF (pxi_agent_executor, executor, in_agent,
                      &job->executor->agent->all_executors) {
        if (executor->job == job && executor->surplus > most->surplus)
            most = executor;
    }
    return most;
}

pxi_agent_executor *pxi_executors_with_range (const pxi_agent *agent, const pxi_agent_job *job)
{
    return PXI_LIST_FIND (pxi_agent_executor, executor, in_agent, &agent->all_executors,
                          executor->job == job && executor->range.n_items);
}

static void join (pxi_agent_executor *executor, pxi_agent_job *job)
{
    executor->job = job;
    job->executor = executor;
    job->prints_once = executor->prints_once;
}

void pxi_executors_leave (pxi_agent_executor *executor)
{
    pxi_agent_job *job = executor->job;
    executor->job = NULL;
    executor->surplus = 0;
    executor->range.n_items = 0;
    if (job && job->executor == executor)
        job->executor = PXI_LIST_FIND (pxi_agent_executor, other, in_agent,
                                       &executor->agent->all_executors, other->job == job);
}

px_err pxi_executors_new (pxi_agent *agent, pxi_agent_job *job, pxi_agent_executor **made,
                          char *why)
{
    pxi_agent_executor *executor = calloc (1, sizeof *executor);
    if (!executor || !pxi_map_put_pointer (&agent->executors, agent->last_executor + 1, executor)) {
        free (executor);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    executor->agent = agent;
    executor->number = ++agent->last_executor;
    executor->job = job;
    executor->job_id = job->id;
    executor->module = job->module;
    pxi_list_init (&executor->runs);
    pxi_list_init (&executor->takes);
    pxi_list_init (&executor->branches);
    pxi_list_init (&executor->asks);
    pxi_list_add_last (&agent->all_executors, &executor->in_agent);
    const px_err err = open_executor (executor, job->spec, why);
    if (err != PX_OK) {
        pxi_executors_free (executor);
        return err;
    }
    join (executor, job);
    if (job->has_slots)
        tell_slots (executor);
    *made = executor;
    return PX_OK;
}

/* ---- resting --------------------------------------------------------------------------------- */

static bool is_lasting (const pxi_agent_executor *executor)
{
    return executor->rest_ns == PXI_SPEC_REST_ALWAYS * PXI_MS;
}

static uint32_t *count_of (const pxi_agent_executor *executor)
{
    return is_lasting (executor) ? &executor->agent->n_lasting : &executor->agent->n_resting;
}

static void rest_ends (pxi_agent_executor *executor)
{
    *count_of (executor) -= executor->resting;
    executor->resting = false;
    pxi_agent_alarm_off (executor->agent, &executor->rest);
}

void pxi_executors_close (pxi_agent_executor *executor)
{
    rest_ends (executor);
    pxi_executors_leave (executor);
    pxi_command command = {.kind = PXI_CMD_CLOSE};
    pxi_executors_submit (executor, command);
}

/* Return whether the executor may rest. The job of a root here does not come back, and an executor with anything
 * left could not tell it from the next run. */
static bool may_rest (const pxi_agent_executor *executor)
{
    const pxi_agent *agent = executor->agent;
    return executor->job_id.origin != agent->id && !agent->draining && !agent->ending &&
           *count_of (executor) < (is_lasting (executor) ? LASTING_MAX : RESTING_MAX) &&
           pxi_list_is_empty (&executor->runs) && pxi_list_is_empty (&executor->takes) &&
           pxi_list_is_empty (&executor->branches) && pxi_list_is_empty (&executor->asks);
}

static void set_alarm (pxi_agent_executor *executor)
{
    uint64_t look_ns = pxi_clock_ns () + LOOK_NS;
    pxi_agent_alarm_set (executor->agent, &executor->rest, pxi_executors_alarm, executor,
                         look_ns < executor->rest_until_ns ? look_ns : executor->rest_until_ns);
}

void pxi_executors_rest (pxi_agent_executor *executor)
{
    if (!may_rest (executor)) {
        pxi_executors_close (executor);
        return;
    }
    pxi_executors_leave (executor);
    executor->resting = true;
    ++*count_of (executor);
    uint64_t rest_ns = executor->rest_ns < REST_MAX_NS ? executor->rest_ns : REST_MAX_NS;
    executor->rest_until_ns =
        is_lasting (executor) ? UINT64_MAX : pxi_clock_ns () + (rest_ns ? rest_ns : REST_NS);
    set_alarm (executor);
}

void pxi_executors_alarm (pxi_agent *agent, void *owner)
{
    pxi_agent_executor *executor = owner;
    if (pxi_clock_ns () < executor->rest_until_ns &&
        pxi_core_answers (agent->core, executor->job_id.origin))
        set_alarm (executor);
    else
        pxi_executors_close (executor);
}

/* Return whether a resting executor can serve this job. If its process has died, a new run would be taken for the
 * cause. If another job has set the variables of this process, its own are lost. */
static bool is_for (const pxi_agent_executor *executor, const pxi_agent_job *job)
{
    bool dead = executor->process
                    ? executor->process->dead
                    : executor->values_key && executor->values_key != executor->agent->values_key;
    return !dead && executor->module == job->module && pxi_same_job (executor->job_id, job->id);
}

pxi_agent_executor *pxi_executors_resume (pxi_agent *agent, pxi_agent_job *job)
{
    PXI_LIST_EACH_OF (pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        if (!executor->resting || !is_for (executor, job))
            continue;
        rest_ends (executor);
        join (executor, job);
        tell_slots (executor);
        return executor;
    }
    return NULL;
}

pxi_agent_executor *pxi_executors_of (const pxi_agent *agent, uint64_t id)
{
    return pxi_map_pointer (&agent->executors, id >> PXI_ID_BITS);
}

void pxi_executors_submit (pxi_agent_executor *executor, pxi_command command)
{
    executor->port->ops->submit (executor->port, &command);
}

/* No run has the id 0, so the command only wakes the waiting tasks. */
void pxi_executors_wake (pxi_agent_executor *executor)
{
    if (executor && executor->job && !pxi_list_is_empty (&executor->runs))
        pxi_executors_submit (executor, PXI_COMMAND (STOP, stop, .run = 0));
}

void pxi_executors_free (pxi_agent_executor *executor)
{
    pxi_agent *agent = executor->agent;
    PXI_ASSERT (pxi_list_is_empty (&executor->runs));
    PXI_ASSERT (pxi_list_is_empty (&executor->takes));
    PXI_ASSERT (pxi_list_is_empty (&executor->branches));
    PXI_ASSERT (pxi_list_is_empty (&executor->asks));
    rest_ends (executor);
    pxi_executors_leave (executor);
    if (executor->port)
        executor->port->ops->destroy (&executor->port);
    if (executor->process) {
        executor->process->executor = NULL;
        pxi_processes_put (agent, executor->process);
    }
    pxi_sheets_return (agent, executor->sheet);
    pxi_list_remove (&executor->in_agent);
    pxi_map_remove (&agent->executors, executor->number, NULL);
    free (executor);
}

void pxi_executors_trim (pxi_agent *agent)
{
    if (agent->config.executor && !pxi_map_size (&agent->executors))
        malloc_trim (0);
}

/* ---- best values and bulletins --------------------------------------------------------------- */

/* The best values of px_best () between peers. Tasks and the agent share a table for each executor, and the agent adds
 * the values of one job to each message about work, whatever else that says. If a value gets better, the core sends
 * such a message soon. Values that are lost come again with the next message, and a peer that never gets one only
 * computes more. A job's bulletin spreads in the same way. */

static pxi_bests *table_of (pxi_agent_executor *executor)
{
    return executor->process ? pxi_verdict_bests (executor->process->client->page)
                             : &executor->bests;
}

static pxi_board *board_of (pxi_agent_executor *executor)
{
    return executor->process ? pxi_verdict_board (executor->process->client->page)
                             : &executor->board;
}

void pxi_best_tell (pxi_agent *agent, pxi_message *message, pxi_best values[PXI_BESTS_MAX],
                    pxi_bulletin *bulletin)
{
    const pxi_job_id id = message->best_job.origin ? message->best_job : pxi_message_job (message);
    if (message->kind < PXI_PROBE)
        return;
    /* Results and handshakes name no job: they follow what an executor has just said. */
    const pxi_agent_job *job = id.origin ? pxi_jobs_find (agent, id) : NULL;
    pxi_agent_executor *executor =
        job ? job->executor : pxi_map_pointer (&agent->executors, agent->last_notifier);
    if (!executor)
        return;
    message->best_job = executor->job_id;
    message->n_bests = pxi_bests_read (table_of (executor), values);
    message->bests = values;
    *bulletin = pxi_board_read (board_of (executor));
    message->bulletin = bulletin->version ? bulletin : NULL;
}

void pxi_best_hear (pxi_agent *agent, const pxi_message *message)
{
    const pxi_agent_job *job =
        message->n_bests || message->bulletin ? pxi_jobs_find (agent, message->best_job) : NULL;
    if (!job || !job->executor)
        return;
    bool is_better = message->bulletin &&
                     pxi_board_write (board_of (job->executor), PXI_BOARD_AGENT, message->bulletin);
    for (uint32_t i = 0; i < message->n_bests; i++) {
        double best;
        is_better |= pxi_bests_lower (table_of (job->executor), message->bests[i].name,
                                      message->bests[i].value, &best);
    }
    if (is_better)
        pxi_executors_wake (job->executor);
    if (is_better) /* others that this peer works with may not have heard it */
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_BETTER, .job = message->best_job});
}
