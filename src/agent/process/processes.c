/* Executor processes: found or started for a job, kept warm a while after it, watched until they
 * have died and been waited for. Each lies in all_processes from its start until its burial, which
 * comes at the end of a pass, since events of the same pass may still name it.
 *
 * A process that hosts a job is known to that job's executor; its death is told there as a notice,
 * through the inbox, so that nothing that it had said before comes after. */
#include "agent/process/processes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/event_loop.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/monitor/monitor.h"
#include "agent/process/accounts.h"
#include "agent/process/executors.h"
#include "agent/process/lines.h"
#include "agent/process/printing.h"
#include "agent/process/verdict.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "wire/chain.h"

enum {
    NOTICES_MAX = 128, /* of one process in one pass */
    WARM_MAX = 4,      /* idle processes */
};
#define WARM_NS (10 * PXI_SECOND) /* the next job of a session of somebody's comes within it */
#define END_NS (1 * PXI_SECOND)   /* to read the end of its pipe and go */

/* ---- starting -------------------------------------------------------------------------------- */

static bool watch (pxi_agent *agent, int fd, int operation, uint32_t events, pxi_watch *watch)
{
    struct epoll_event event = {.events = events, .data.ptr = watch};
    return epoll_ctl (agent->loop->turn.epoll, operation, fd, &event) == 0;
}

/* Return the event that executors of a module do not start: so the peer takes no more subtasks for them. */
static pxi_event unable (const pxi_module *module)
{
    return (pxi_event){.kind = PXI_EV_MODULE, .module = module->key, .flag = true};
}

static pxi_agent_process *start (pxi_agent *agent, const pxi_module *module,
                                 const pxi_unix_account *account, char *why)
{
    char home[PATH_MAX];
    pxi_program program = agent->program;
    if (account) {
        pxi_accounts_home (agent, account, home);
        program.rights.user = account->login;
        program.rights.home = home;
    }
    const uint64_t sizes[] = {agent->config.input_size_max, agent->config.result_size_max};
    uint64_t part_size_max = sizes[0] > sizes[1] ? sizes[0] : sizes[1];
    part_size_max = part_size_max > PXI_CHAIN_SIZE_MAX ? part_size_max : PXI_CHAIN_SIZE_MAX;
    pxi_event failed = unable (module);
    pxi_agent_process *process = calloc (1, sizeof *process);
    if (!process)
        return NULL;
    if (pxi_process_start (&program, module, part_size_max, &process->client, why) != PX_OK) {
        free (process);
        pxi_reasons_note (agent, agent->id, module->key, pxi_reason_of (PX_REASON_OTHER, why));
        pxi_agent_step (agent, &failed);
        return NULL;
    }
    process->account = account;
    process->pipe = (pxi_watch){.kind = PXI_WATCH_PIPE, .process = process};
    process->death = (pxi_watch){.kind = PXI_WATCH_DEATH, .process = process};
    pxi_list_add_last (&agent->all_processes, &process->in_agent);
    if (!pxi_lines_begin (agent, process) ||
        !watch (agent, process->client->pipe.channel.fd, EPOLL_CTL_ADD, EPOLLIN, &process->pipe) ||
        !watch (agent, process->client->child.fd, EPOLL_CTL_ADD, EPOLLIN, &process->death)) {
        pxi_fail (PX_ESYSTEM, why, "cannot monitor the process that runs tasks: %s",
                  strerror (errno));
        pxi_process_kill (process->client); /* pxi_processes_pass () finds its death by asking */
        return NULL;
    }
    pxi_log (&agent->log, PX_LOG_DEBUG, "executor", "process %d started for module %s",
             (int)process->client->child.pid, module->name);
    return process;
}

static bool are_same (const pxi_limits *one, const pxi_limits *other)
{
    return one->job_memory_mib == other->job_memory_mib &&
           one->job_processes == other->job_processes && one->task_ms == other->task_ms &&
           one->task_files == other->task_files;
}

static bool is_warm (const pxi_agent_process *process)
{
    return !process->dead && !process->executor && process->client->state == PXI_PROCESS_IDLE;
}

static void end (pxi_agent *agent, pxi_agent_process *process)
{
    pxi_process_end (process->client);
    pxi_agent_alarm_after (agent, &process->warm, pxi_processes_alarm, process, END_NS);
}

/* An account can go to the next user only once it has no process. */
static void end_warm_of_others (pxi_agent *agent, const pxi_unix_account *account)
{
    PXI_LIST_EACH_OF (pxi_agent_process, other, in_agent, &agent->all_processes) {
        if (is_warm (other) && other->account && other->account != account)
            end (agent, other);
    }
}

pxi_agent_process *pxi_processes_get (pxi_agent *agent, const pxi_module *module,
                                      const struct pxi_agent_job *job, char *why)
{
    const pxi_unix_account *account = NULL;
    if (agent->accounts && job && !(account = pxi_accounts_for_job (agent, job, why)))
        return NULL;
    pxi_agent_process *process =
        PXI_LIST_FIND (pxi_agent_process, at, in_agent, &agent->all_processes,
                       is_warm (at) && at->client->module == module && at->account == account &&
                           (!at->changed_by || !job || at->changed_by == job->id.origin) &&
                           are_same (&at->client->limits, &agent->program.limits));
    if (!process) {
        process = start (agent, module, account, why);
        if (account && !pxi_accounts_have_spare (agent))
            end_warm_of_others (agent, account);
        return process;
    }
    pxi_agent_alarm_off (agent, &process->warm);
    process->last_words.size = 0; /* another job's, maybe of somebody else */
    return process;
}

/* ---- ending ---------------------------------------------------------------------------------- */

static void keep_warm (pxi_agent *agent, pxi_agent_process *process)
{
    pxi_agent_alarm_after (agent, &process->warm, pxi_processes_alarm, process, WARM_NS);
}

/* Jobs that are cancelled one after the other each need a process, as the former one is still ending. */
void pxi_processes_put (pxi_agent *agent, pxi_agent_process *process)
{
    uint32_t n_warm = 0;
    PXI_ASSERT (process->executor == NULL);
    if (process->dead)
        return;
    PXI_LIST_EACH_OF (const pxi_agent_process, other, in_agent, &agent->all_processes)
        n_warm += is_warm (other);
    if (agent->ending || (process->account && !pxi_accounts_have_spare (agent)) ||
        process->client->state != PXI_PROCESS_IDLE || n_warm > WARM_MAX)
        end (agent, process);
    else
        keep_warm (agent, process);
}

void pxi_processes_alarm (pxi_agent *agent, void *owner)
{
    pxi_agent_process *process = owner;
    if (process->dead)
        return;
    if (process->client->state == PXI_PROCESS_IDLE)
        end (agent, process);
    else
        pxi_process_kill (process->client);
}

void pxi_processes_end_all (pxi_agent *agent)
{
    PXI_LIST_EACH_OF (pxi_agent_process, process, in_agent, &agent->all_processes) {
        if (!process->dead)
            end (agent, process);
    }
}

/* ---- events ---------------------------------------------------------------------------------- */

static void reap (pxi_agent *agent, pxi_agent_process *process)
{
    if (process->dead || !pxi_process_reap (process->client))
        return;
    process->dead = true;
    process->more = false;
    pxi_lines_close (agent, process);
    epoll_ctl (agent->loop->turn.epoll, EPOLL_CTL_DEL, process->client->child.fd, NULL);
    epoll_ctl (agent->loop->turn.epoll, EPOLL_CTL_DEL, process->client->pipe.channel.fd, NULL);
    agent->activity++;
    if (!process->client->refused[0])
        return;
    pxi_log (&agent->log, PX_LOG_ERROR, "executor", "%s", process->client->refused);
    pxi_reasons_note (agent, agent->id, process->client->module->key,
                      process->client->lacked.code
                          ? process->client->lacked
                          : pxi_reason_of (PX_REASON_OTHER, process->client->refused));
    pxi_event failed = unable (process->client->module);
    failed.err = process->client->refused_err;
    pxi_agent_step (agent, &failed);
}

/* Read notices. The first one may tell the tasks of a program that another peer has brought. The job for which the
 * program came may be over, so the process then waits no longer than others for a job. */
static bool step (pxi_agent *agent, pxi_agent_process *process)
{
    bool was_ready = process->client->ready, more = pxi_process_step (process->client, NOTICES_MAX);
    if (!process->client->ready || was_ready)
        return more;
    if (!process->executor && process->client->state == PXI_PROCESS_IDLE)
        keep_warm (agent, process);
    pxi_programs_ready (agent, process);
    return more;
}

void pxi_processes_event (pxi_agent *agent, const pxi_watch *watch, bool waited)
{
    pxi_agent_process *process = watch->process;
    if (process->dead)
        return;
    if (watch->kind == PXI_WATCH_PRINTED)
        pxi_lines_event (agent, watch);
    else if (watch->kind == PXI_WATCH_DEATH)
        reap (agent, process);
    else
        process->more = !waited || step (agent, process);
}

void pxi_processes_flush (pxi_agent *agent)
{
    PXI_LIST_EACH_OF (pxi_agent_process, process, in_agent, &agent->all_processes) {
        if (process->dead)
            continue;
        if (agent->draining && process->client->page &&
            !atomic_exchange (&pxi_verdict_shutdown (process->client->page)->is_leaving, 1))
            pxi_executors_wake (process->executor);
        pxi_process_flush (process->client);
        bool wanted = process->client->writable_wanted;
        if (wanted != process->polled_for_writing)
            watch (agent, process->client->pipe.channel.fd, EPOLL_CTL_MOD,
                   wanted ? EPOLLIN | EPOLLOUT : EPOLLIN, &process->pipe);
        process->polled_for_writing = wanted;
    }
}

/* Log what a program has printed before it called px_main (): no task has printed that. */
static void log_beginning (pxi_agent *agent, pxi_process *client)
{
    pxi_output piece = {.stream = 1,
                        .text = pxi_bytes_data (client->printed_first),
                        .size = pxi_bytes_size (client->printed_first)};
    if (!piece.size)
        return;
    memcpy (piece.peer, agent->name, sizeof piece.peer);
    snprintf (piece.task, sizeof piece.task, "%s", client->module->name);
    pxi_printing_take (agent, (pxi_job_id){0}, &piece, 0);
    pxi_bytes_release (client->printed_first);
    client->printed_first = NULL;
}

bool pxi_processes_pass (pxi_agent *agent)
{
    bool more = false;
    PXI_LIST_EACH_OF_SAFE (pxi_agent_process, process, in_agent, &agent->all_processes) {
        log_beginning (agent, process->client);
        if (process->dead && !process->executor) {
            pxi_agent_alarm_off (agent, &process->warm);
            pxi_list_remove (&process->in_agent);
            pxi_process_free (&process->client);
            free (process);
            continue;
        }
        if (process->dead)
            continue;
        if (process->client->state == PXI_PROCESS_ENDING)
            reap (agent, process);
        pxi_process_insist (process->client);
        if (process->more)
            process->more = step (agent, process);
        more |= process->more;
    }
    if (agent->ending && pxi_list_is_empty (&agent->all_processes) &&
        pxi_list_is_empty (&agent->all_executors) && !agent->emptied) {
        pthread_mutex_lock (&agent->lock);
        agent->emptied = true;
        pthread_cond_broadcast (&agent->changed);
        pthread_mutex_unlock (&agent->lock);
    }
    return more;
}
