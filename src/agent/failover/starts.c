/* Roots whose job has a start time (core/failover/start.c). Such a root gets no executor until this host's clock says
 * that the time has come. Only the clock counts, however it is set meanwhile: no intervals are added up.
 *
 * A root whose application is about to leave it alone waits in the same way: it would begin here, and again at the peer
 * that goes on with the job. And detached jobs wait in a queue, without a process, while earlier ones get no slot. */
#include <stdlib.h>

#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/failover/state.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/loop.h"
#include "agent/notices.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/clock.h"
#include "core/failover/start.h"

#define QUEUE_LOOK_NS (100 * PXI_MS)

/* A root that waits. */
typedef struct pxi_start {
    pxi_action run;
    uint64_t at_ns;    /* Unix time */
    uint64_t limit_ns; /* time that the job has from its beginning; 0 = any */
    /* time that its application has to close this peer after it has left the job alone */
    uint64_t leave_ns;
    bool is_queued; /* its time has come */
    pxi_agent_alarm alarm;
} pxi_start;

static uint64_t wait_ns (uint64_t at_ns)
{
    return pxi_start_wait_ns (at_ns, pxi_clock_unix_ns ());
}

static void set_alarm (pxi_agent *agent, pxi_agent_job *job)
{
    pxi_agent_alarm_set (agent, &job->start->alarm, pxi_starts_alarm, job,
                         px_deadline_ns (wait_ns (job->start->at_ns)));
}

static void begins (pxi_agent *agent, pxi_agent_job *job, uint64_t limit_ns)
{
    if (limit_ns)
        pxi_agent_alarm_after (agent, &job->timeout, pxi_jobs_timeout, job, limit_ns);
}

uint64_t pxi_starts_at_ns (const pxi_agent_job *job)
{
    return job->start ? job->start->at_ns : 0;
}

static uint64_t later_ns (uint64_t at_ns, uint64_t leave_ns)
{
    uint64_t now_ns = pxi_clock_unix_ns ();
    uint64_t until_ns = !leave_ns                        ? 0
                        : leave_ns < UINT64_MAX - now_ns ? now_ns + leave_ns
                                                         : UINT64_MAX;
    return at_ns > until_ns ? at_ns : until_ns;
}

static uint64_t stated_ns (const pxi_agent_job *job)
{
    return pxi_job_is_periodic (job->id) ? (uint32_t)job->id.number * PXI_SECOND
           : job->spec                   ? pxi_spec_start_ns (job->spec)
                                         : 0;
}

static bool must_queue (const pxi_agent *agent, const pxi_agent_job *job)
{
    return pxi_heap_holds (&agent->lasting->queue.node) ||
           pxi_core_is_queued (agent->core, job->id);
}

bool pxi_starts_hold (pxi_agent *agent, pxi_agent_job *job, const pxi_action *run)
{
    uint64_t leave_ns = job->root && !run->begun ? job->root->leave_ns : 0;
    uint64_t at_ns = later_ns (run->begun ? 0 : stated_ns (job), leave_ns);
    if (!at_ns && !run->begun && !job->root && must_queue (agent, job))
        at_ns = pxi_clock_unix_ns ();
    uint64_t limit_ns = job->root ? job->root->timeout_ns : run->limit_ns;
    if (!at_ns && (run->begun || job->root))
        return false;
    /* the alarm also begins a root whose time has come: heirs hear of that first */
    pxi_start *start = at_ns ? calloc (1, sizeof *start) : NULL;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_START, .run = run->run, .flag = start});
    if (!start) {
        begins (agent, job, limit_ns);
        return false;
    }
    start->run = *run;
    start->at_ns = at_ns;
    start->limit_ns = limit_ns;
    start->leave_ns = leave_ns;
    job->start = start;
    set_alarm (agent, job);
    return true;
}

void pxi_starts_forget (pxi_agent *agent, pxi_agent_job *job)
{
    if (job->start)
        pxi_agent_alarm_off (agent, &job->start->alarm);
    free (job->start);
    job->start = NULL;
}

/* Begin a root whose time has come. The core hears of the start before it hears of the run's end. */
static void begin_root (pxi_agent *agent, pxi_agent_job *job)
{
    const pxi_start *start = job->start;
    pxi_action run = start->run;
    pxi_log (&agent->log, PX_LOG_INFO, "job", "a job has reached its start time");
    begins (agent, job, start->limit_ns);
    pxi_starts_forget (agent, job);
    run.attempt.once = !run.repeats; /* its first run, although it is no longer to wait */
    run.begun = true;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_START, .run = run.run});
    /* heirs hear that before the root begins: starting its process takes milliseconds */
    pxi_transport_hold (agent->transport, false);
    pxi_transport_flush (agent->transport);
    pxi_agent_act (agent, &run);
}

/* Begin the queued roots whose turn it is: by priority, and then in the order of their arrival. */
static void look_at_queue (pxi_agent *agent, void *unused)
{
    pxi_agent_job *first = NULL;
    bool any = false;
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!job->start || !job->start->is_queued)
            continue;
        any = true;
        if ((!first || job->priority > first->priority) &&
            !pxi_core_is_queued (agent->core, job->id))
            first = job;
    }
    if (any)
        pxi_agent_alarm_after (agent, &agent->lasting->queue, look_at_queue, agent,
                               first ? 0 : QUEUE_LOOK_NS);
    if (first)
        begin_root (agent, first);
}

void pxi_starts_alarm (pxi_agent *agent, void *owner)
{
    pxi_agent_job *job = owner;
    pxi_start *start = job->start;
    if (!job->root) { /* its application has left the job */
        start->at_ns = later_ns (start->at_ns, start->leave_ns);
        start->leave_ns = 0;
    }
    if (wait_ns (start->at_ns)) {
        set_alarm (agent, job);
    } else if (pxi_periodic_is_missed (agent, job->id)) {
        pxi_log (&agent->log, PX_LOG_WARNING, "job",
                 "one run of a periodic job is skipped, because it is long overdue: no host was "
                 "available at its start time");
        pxi_jobs_end (agent, job, PX_ETIMEOUT, "skipped: no host was available at its start time");
    } else if (job->root || !must_queue (agent, job)) {
        begin_root (agent, job);
    } else {
        start->is_queued = true;
        if (!pxi_heap_holds (&agent->lasting->queue.node))
            pxi_agent_alarm_after (agent, &agent->lasting->queue, look_at_queue, agent,
                                   QUEUE_LOOK_NS);
    }
}

bool pxi_starts_stop (pxi_agent *agent, const pxi_action *stop)
{
    pxi_agent_job *job = pxi_jobs_find (agent, stop->job);
    if (!job || !job->start || job->start->run.run != stop->run)
        return false;
    const pxi_attempt *attempt = &job->start->run.attempt;
    const pxi_agent_run root = {.attempt = *attempt, .root = true, .stopped = true};
    pxi_event event = {.kind = PXI_EV_FINISHED, .run = stop->run, .result = PXI_RESULT_FAILED};
    pxi_bytes *chain = pxi_notices_failure (agent, job->module, attempt->task, attempt->key.attempt,
                                            PX_ECANCELLED, "cancelled before its start time");
    if (chain)
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){NULL, chain, PX_ECANCELLED});
    event.outcome = pxi_outcomes_put (agent, &root, &event);
    pxi_starts_forget (agent, job);
    pxi_agent_step (agent, &event);
    return true;
}
