/* The reaper, the executor and the peer each write their part of the evidence to the page that they share. */
#include "agent/process/shutdown.h"

#include "agent/notices.h"
#include "agent/process/executors.h"
#include "agent/process/processes.h"
#include "agent/process/verdict.h"
#include "agent/state.h"
#include "base/number.h"

/* NULL: the run is in this process. */
static const pxi_shutdown *evidence_of (const pxi_agent_run *run)
{
    const pxi_agent_process *process = run->executor->process;
    return process ? pxi_verdict_shutdown (process->client->page) : NULL;
}

static bool was_signalled (const pxi_agent_run *run)
{
    const pxi_shutdown *evidence = evidence_of (run);
    return evidence && evidence->signalled_ns > run->begun_ns;
}

/* An ordinary subtask gets the benefit of the doubt: if the failure is its own, it fails again on another host. A root,
 * or a subtask that starts at most once, keeps its failure unless there is evidence. */
bool pxi_shutdown_is_cause (const pxi_agent *agent, const pxi_agent_run *run, px_err code)
{
    if (!agent->draining || run->stopped || run->talks)
        return false;
    return was_signalled (run) || (run->master && (!run->attempt.once || code == PX_ELOST));
}

static void finish (pxi_agent *agent, void *owner)
{
    pxi_agent_run *run = owner;
    pxi_outcome outcome = run->failure.outcome;
    bool is_lost = pxi_shutdown_is_cause (agent, run, outcome.code);
    pxi_agent_alarm_off (agent, &run->failure.alarm);
    outcome.code = is_lost ? PX_ELOST : outcome.code;
    pxi_notices_finish_run (agent, run, is_lost ? PXI_RESULT_LOST : PXI_RESULT_FAILED,
                            run->failure.run_ns, &outcome);
}

/* Nobody but the task knows how its child process has ended. So any failure of such a task is held, but for no longer
 * than the task has run. */
static uint64_t hold_ns (const pxi_agent *agent, const pxi_agent_run *run)
{
    const pxi_shutdown *evidence = evidence_of (run);
    if (!evidence || agent->draining || run->stopped || run->talks)
        return 0;
    if (was_signalled (run))
        return PXI_SHUTDOWN_GRACE_NS;
    return run->master && evidence->has_children
               ? pxi_min (run->failure.run_ns, PXI_SHUTDOWN_GRACE_NS)
               : 0;
}

void pxi_shutdown_fail_run (pxi_agent *agent, pxi_agent_run *run, uint64_t run_ns,
                            const pxi_outcome *outcome)
{
    run->failure.outcome = *outcome;
    run->failure.run_ns = run_ns;
    uint64_t wait_ns = hold_ns (agent, run);
    run->failure.is_held = wait_ns > 0;
    if (wait_ns)
        pxi_agent_alarm_after (agent, &run->failure.alarm, finish, run, wait_ns);
    else
        finish (agent, run);
}

void pxi_shutdown_release (pxi_agent *agent, pxi_agent_executor *executor)
{
    for (pxi_agent_run *held; (held = PXI_LIST_FIND (pxi_agent_run, run, in_executor,
                                                     &executor->runs, run->failure.is_held));)
        finish (agent, held);
}
