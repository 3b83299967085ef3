/* The driver's part of periodic jobs (core/failover/periodic.c). The schedule is in the job's specification. The peer
 * where an occurrence ends writes the next start into the outcome, from which all peers make the next occurrence. */
#include <stdlib.h>

#include "agent/blob.h"
#include "agent/failover/failover.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/number.h"
#include "wire/chain.h"

uint32_t pxi_periodic_next_s (pxi_job_id job, const pxi_schedule *schedule)
{
    return pxi_schedule_next (schedule,
                              pxi_max (pxi_clock_unix_ns () / PXI_SECOND, (uint32_t)job.number));
}

/* Return the next start that an outcome names; 0 = none. */
static uint32_t read_outcome (const pxi_bytes *frame, pxi_last_run *last)
{
    pxi_chain chain;
    if (!pxi_outcome_chain (frame, &last->code, &chain))
        return 0;
    const uint32_t next_s = chain.next_s;
    pxi_description *ended = malloc (sizeof *ended);
    if (ended && pxi_description_parse (chain.description, ended)) {
        last->n_failed = (uint32_t)pxi_min (ended->counts.failed, UINT32_MAX);
        if (last->code == PX_OK && pxi_description_state (ended) == PX_JOB_FAILED)
            last->code = PX_EFAILED;
    }
    free (ended);
    pxi_chain_fini (&chain);
    return next_s;
}

void pxi_periodic_recur (pxi_agent *agent, const pxi_action *action)
{
    pxi_schedule schedule;
    pxi_entry next = *action->entry;
    const pxi_blob root = pxi_blobs_get (&agent->blobs, next.root.blob);
    pxi_last_run last = {.start_s = (uint32_t)next.job.number};
    const uint32_t next_s = read_outcome (pxi_blobs_get (&agent->blobs, next.blob).first, &last);
    if (last.code == PX_ECANCELLED)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_RECUR, .job = next.job});
    if (next_s <= last.start_s || !pxi_spec_schedule (root.first, &schedule))
        return;
    pxi_bytes *spec = pxi_spec_with_last (root.first, &last);
    next.job = next.root.job = pxi_job_occurrence (next.job, next_s);
    next.limit_ns = schedule.limit_ns;
    next.blob = 0;
    next.root.blob = spec ? pxi_blobs_put (&agent->blobs,
                                           (pxi_blob){spec, pxi_bytes_acquire (root.second), PX_OK})
                          : 0;
    if (!next.root.blob)
        return;
    pxi_roster_note (agent, next.job, &next.root);
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_RECUR, .entry = &next});
}

/* Within half the time for which outcomes are kept, the cluster still knows whether another peer has run it. */
bool pxi_periodic_is_missed (const pxi_agent *agent, pxi_job_id job)
{
    const uint64_t kept_ns = agent->config.outcomes_ns ? agent->config.outcomes_ns : PXI_OUTCOME_NS;
    return pxi_job_is_periodic (job) &&
           pxi_clock_unix_ns () > (uint32_t)job.number * PXI_SECOND + kept_ns / 2;
}
