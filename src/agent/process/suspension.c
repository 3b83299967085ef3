/* A module whose tasks drive programs stops these itself, one by one (pxi_suspension in agent/process/verdict.h).
 * Threads cannot be stopped safely one by one, since they share locks. So any other executor is stopped as a whole, by
 * SIGSTOP, for the part of each period that its suspended tasks are of all that it executes. Its reaper goes on. */
#include "agent/process/suspension.h"

#include <signal.h>

#include "agent/jobs.h"
#include "agent/process/executors.h"
#include "agent/process/processes.h"
#include "agent/process/verdict.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/descendants.h"
#include "base/number.h"

#define PERIOD_NS (200 * PXI_MS)

/* Return how many tasks of the executor stand still. A job's youngest executors come first. */
static uint32_t n_suspended (const pxi_agent_executor *executor)
{
    uint32_t n = executor && executor->job ? executor->job->n_suspended : 0;
    if (!n)
        return 0;
    PXI_LIST_EACH_OF (const pxi_agent_executor, other, in_agent, &executor->agent->all_executors) {
        if (other->job == executor->job && other->number > executor->number)
            n = (uint32_t)pxi_above (n, other->active.executing);
    }
    return pxi_min (n, executor->active.executing);
}

/* Stop or continue a process, and return when to look at it again; UINT64_MAX = never. */
static uint64_t apply (pxi_agent_process *process, uint64_t now_ns)
{
    pxi_suspension *shared = pxi_verdict_suspension (process->client->page);
    const uint32_t n = n_suspended (process->executor);
    const bool is_handled = shared->is_handled;
    const uint64_t phase_ns = now_ns % PERIOD_NS;
    const uint64_t stop_ns =
        n && !is_handled ? PERIOD_NS * n / process->executor->active.executing : 0;
    const bool stops = phase_ns < stop_ns;
    if (process->suspended_ns)
        shared->total_ns += now_ns - process->suspended_ns;
    process->suspended_ns = stops || (n && is_handled) ? now_ns : 0;
    if (atomic_exchange (&shared->n_tasks, n) != n)
        pxi_executors_wake (process->executor);
    if (stops != process->is_stopped)
        pxi_descendants_signal (process->client->child.pid, stops ? SIGSTOP : SIGCONT);
    process->is_stopped = stops;
    return n ? now_ns - phase_ns + (stops ? stop_ns : PERIOD_NS) : UINT64_MAX;
}

static void apply_all (pxi_agent *agent, void *unused)
{
    uint64_t now_ns = pxi_clock_ns (), next_ns = UINT64_MAX;
    PXI_LIST_EACH_OF (pxi_agent_process, process, in_agent, &agent->all_processes) {
        if (!process->dead)
            next_ns = pxi_min (next_ns, apply (process, now_ns));
    }
    if (next_ns != UINT64_MAX)
        pxi_agent_alarm_set (agent, &agent->suspension, apply_all, agent, next_ns);
}

void pxi_suspension_set (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    if (job)
        job->n_suspended = action->count;
    apply_all (agent, NULL);
}
