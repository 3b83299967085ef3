/* peer-run and Python hand a job only the next few of their tasks, so the core knows the sizes of queued tasks, and the
 * job's description their number. */
#include "agent/load.h"

#include <stdlib.h>

#include "agent/description.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/monitor/monitor.h"
#include "agent/process/executors.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/number.h"
#include "core/queued.h"

static pxi_amount amount_of (pxi_resources resources)
{
    return (pxi_amount){resources.cpus, resources.memory_mib, resources.gpus};
}

static uint64_t count_surplus (const pxi_agent *agent, const pxi_agent_job *job)
{
    uint64_t n = 0;
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        if (executor->job != job || !executor->port)
            continue;
        if (!executor->process)
            n += pxi_pool_count_surplus (executor->port);
        else if (!executor->active.none_waits)
            n += executor->n_waiting;
    }
    return n;
}

/* Add the subtasks that wait in a job, and return their number. Unless there are none, set *typical to the most
 * frequent size. */
static uint64_t add_waiting (const pxi_agent *agent, const pxi_agent_job *job, pxi_load *to,
                             pxi_resources *typical)
{
    pxi_queued_look look;
    uint64_t n_most = 0;
    pxi_core_queued (agent->core, job->id, count_surplus (agent, job), &look);
    *typical = look.away.cpus ? look.away : *typical;
    for (uint32_t i = 0; i < look.n_sizes; i++) {
        pxi_load_add (to->queued, amount_of (look.sizes[i].each), look.sizes[i].n);
        *typical = look.sizes[i].n > n_most ? look.sizes[i].each : *typical;
        n_most = pxi_max (n_most, look.sizes[i].n);
    }
    return look.n_all;
}

/* Return whether the tasks that a job's description calls queued could start, although none waits in the core. That is
 * so for commands under --halt, which get only as far as there are slots. A count of subtasks includes those that wait
 * for their children. A driver of persistent workers counts calls that wait for other calls, but hands over more than
 * there are slots if it can. */
static bool holds_back (const pxi_agent *agent, const pxi_agent_job *job,
                        const pxi_description *description, uint64_t n_away)
{
    const bool has_persistent_workers =
        PXI_LIST_FIND (const pxi_agent_executor, executor, in_agent, &agent->all_executors,
                       executor->job == job && executor->rest_ns);
    return description->is_reported && (!has_persistent_workers || n_away > description->running);
}

/* Add a job with its parts. */
static void add_job (pxi_agent *agent, const pxi_agent_job *job, pxi_load *to)
{
    pxi_resources typical = {0};
    uint64_t n_waiting = add_waiting (agent, job, to, &typical);
    pxi_description *description = job->root ? malloc (sizeof *description) : NULL;
    if (!description)
        return;
    PXI_LIST_EACH_OF (const pxi_agent_job, part, in_agent, &agent->all_jobs) {
        if (part->root && part->root->part_of == job->id.number)
            n_waiting += add_waiting (agent, part, to, &typical);
    }
    pxi_description_of (agent, job, description);
    if (n_waiting || holds_back (agent, job, description, to->n_running))
        pxi_load_add (to->queued, amount_of (typical), pxi_above (description->queued, n_waiting));
    free (description);
}

static bool is_listed_elsewhere (const pxi_agent *agent, const pxi_agent_job *job)
{
    return job->root && job->root->part_of &&
           PXI_LIST_FIND (const pxi_agent_job, whole, in_agent, &agent->all_jobs,
                          whole->root && whole->id.number == job->root->part_of);
}

static bool knows_guest (pxi_agent *agent)
{
    uint32_t n = 0, i = 0;
    pxi_peer_look *peers = pxi_members_read (agent, &n);
    while (i < n && !(peers[i].record.flags & PXI_PEER_GUEST && peers[i].rtt_ns))
        i++;
    free (peers);
    return i < n;
}

static void read_load (pxi_agent *agent, void *argument)
{
    pxi_load *load = argument;
    px_stats stats = {.size = sizeof stats};
    const pxi_resources_look resources = pxi_core_resources (agent->core);
    pxi_core_stats (agent->core, &stats);
    *load = (pxi_load){.capacity = amount_of (resources.capacity),
                       .used = amount_of (resources.reserved),
                       .n_running = stats.attempts_away,
                       .n_finished = agent->subtasks_run,
                       .is_reached = stats.probes_received || knows_guest (agent)};
    /* Between two short tasks, a slot is free although the next one is there. */
    load->used.cpus = pxi_max (stats.slots_used, stats.attempts_here);
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!is_listed_elsewhere (agent, job))
            add_job (agent, job, load);
    }
}

void pxi_agent_load (pxi_agent *agent, pxi_load *load)
{
    *load = (pxi_load){0};
    pxi_agent_call (agent, read_load, load);
}
