/* Why a request has to be computed: what is different from the last job that asked for results of the same task. That
 * is remembered for each task, and noted in the store for later runs. So the answer costs little, and is as exact as
 * people need it: if a job uses several shared inputs, then the last one is compared. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/process/executors.h"
#include "agent/recall.h"
#include "agent/requests.h"
#include "agent/root.h"
#include "agent/state.h"
#include "module/files.h"
#include "store/results.h"

/* Fates of a task's results, for pxi_task_note.fate. */
enum { KEPT = 1, QUICK = 2, BOUND = 4 };

typedef struct asked_task {
    pxi_list in_agent;
    pxi_job_id job; /* latest job that has asked */
    /* a new program is a deliberate change: the task has a version, or one of its files has changed */
    bool is_meant;
    /* requests of earlier jobs, and of the latest one; program 0 = none */
    pxi_task_note before, now;
} asked_task;

static uint64_t key_of (const char *name)
{
    pxi_digest digest;
    pxi_digest_bytes (name, strlen (name), &digest);
    return pxi_digest_key (&digest);
}

/* Return the record of a task, for the job that asks now. NULL = out of memory, or too many tasks. */
static asked_task *find (pxi_agent *agent, const pxi_agent_executor *executor, uint32_t task)
{
    char full_name[PX_TASK_NAME_SIZE];
    snprintf (full_name, sizeof full_name, "%s.%s", executor->module->name,
              executor->module->task_names[task]);
    uint64_t name = key_of (full_name);
    asked_task *found = pxi_map_pointer (&agent->look->asked_tasks, name);
    if (!found && (found = calloc (1, sizeof *found))) {
        if (!pxi_map_put_pointer (&agent->look->asked_tasks, name, found)) {
            free (found);
            return NULL;
        }
        pxi_list_add_last (&agent->look->all_asked_tasks, &found->in_agent);
        found->now.task = name;
        if (agent->results)
            pxi_results_noted (agent->results, name, &found->now);
    }
    if (found && !pxi_same_job (found->job, executor->job_id)) {
        found->job = executor->job_id;
        found->before = found->now;
        found->now = (pxi_task_note){.task = name};
    }
    return found;
}

static void note (pxi_agent *agent, const asked_task *task)
{
    if (agent->results)
        pxi_results_note (agent->results, &task->now);
}

px_answer pxi_why (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_agent_ask *ask)
{
    asked_task *task = find (agent, executor, ask->task);
    if (!task)
        return PX_ANSWER_FIRST;
    const pxi_task_note *before = &task->before;
    uint64_t program = ask->version ? ask->version : executor->module->key;
    bool is_first = !task->now.program;
    task->is_meant = ask->version || (executor->module->files && executor->module->files->n);
    task->now.program = program;
    task->now.shared = ask->shared;
    if (is_first)
        note (agent, task);
    return executor->computes_again                     ? PX_ANSWER_AGAIN
           : pxi_core_dropped (agent->core, &ask->name) ? PX_ANSWER_ROOM
           : !before->program                           ? PX_ANSWER_FIRST
           : before->program != program                 ? PX_ANSWER_PROGRAM
           : before->shared != ask->shared              ? PX_ANSWER_SHARED
           : before->fate & BOUND                       ? PX_ANSWER_BOUND
           : before->fate == QUICK                      ? PX_ANSWER_QUICK
                                                        : PX_ANSWER_INPUT;
}

void pxi_why_settled (pxi_agent *agent, const pxi_agent_executor *executor,
                      const pxi_agent_ask *ask, const pxi_note_settled *settled)
{
    uint32_t fate = settled->bound                         ? BOUND
                    : settled->result != PXI_RESULT_OK     ? 0
                    : settled->run_ns >= PXI_RECALL_MIN_NS ? KEPT
                                                           : QUICK;
    asked_task *task = fate ? find (agent, executor, ask->task) : NULL;
    if (!task || !task->now.program || (task->now.fate & fate) == fate)
        return;
    task->now.fate |= fate;
    note (agent, task);
}

/* Return a hint for a user who can change why results are computed again; NULL = there is none. */
static const char *explain (const pxi_agent *agent, const char *name, px_answer answer)
{
    const asked_task *task = pxi_map_pointer (&agent->look->asked_tasks, key_of (name));
    switch (answer) {
    case PX_ANSWER_PROGRAM:
        if (task && task->is_meant)
            return NULL;
        return "because the program or a file that is shipped with it has changed: to keep results "
               "when the program is rebuilt, give the task a version in PX_TASK_MEMOIZED ()";
    case PX_ANSWER_ROOM:
        return "because they were evicted from the result cache: raise --results-mib";
    case PX_ANSWER_BOUND:
        return "because the task uses a file, the environment, px_tunable (), px_best () or px_for "
               "(): "
               "such results depend on their job, and cannot be reused by another job";
    default:
        return NULL;
    }
}

void pxi_why_tell (pxi_agent *agent, pxi_root *root)
{
    px_job_request requests[PXI_POINTS_MAX];
    size_t n = agent->results ? pxi_root_requests (root, requests, PXI_POINTS_MAX) : 0;
    for (size_t i = 0; i < n && i < PXI_POINTS_MAX; i++) {
        for (int answer = 0; answer < PX_ANSWERS_MAX; answer++) {
            const char *why =
                requests[i].n[answer] ? explain (agent, requests[i].task, (px_answer)answer) : NULL;
            if (why)
                pxi_log (&agent->log, PX_LOG_WARNING, "results",
                         "%" PRIu64 " result%s of %s had to be computed again, %s",
                         requests[i].n[answer], requests[i].n[answer] == 1 ? "" : "s",
                         requests[i].task, why);
        }
    }
}

void pxi_why_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (asked_task, task, in_agent, &agent->look->all_asked_tasks)
        free (task);
    pxi_map_fini (&agent->look->asked_tasks);
}
