/* Requests of applications about their jobs, on their way to the loop. */
#include "agent/agent.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/loop.h"
#include "agent/root.h"
#include "agent/state.h"

/* Posted under the lock: what comes before the closing comes before its letters, too. */
px_err pxi_agent_submit (pxi_agent *agent, pxi_root *root)
{
    pthread_mutex_lock (&agent->lock);
    px_err err = agent->closing                           ? PX_ESTATE
                 : agent->n_submitted >= PXI_JOBS_MAX / 2 ? PX_EFULL
                                                          : PX_OK;
    if (err == PX_OK) {
        root->id = (pxi_job_id){agent->id, agent->incarnation + ++agent->last_job};
        if (root->is_periodic)
            root->id = pxi_job_occurrence (
                (pxi_job_id){agent->id, pxi_mix64 (root->id.number) | PXI_JOB_PERIODIC},
                (uint32_t)(root->start_ns / PXI_SECOND));
        root->agent = agent;
        if (!pxi_agent_post (agent, pxi_jobs_submit, pxi_root_acquire (root))) {
            root->agent = NULL;
            pxi_root_release (root);
            err = PX_ENOMEM;
        }
    }
    agent->n_submitted += err == PX_OK;
    pthread_mutex_unlock (&agent->lock);
    return err;
}

/* In the order of letters, closing comes after this, too. */
px_err pxi_agent_attach (pxi_agent *agent, pxi_root *root)
{
    pthread_mutex_lock (&agent->lock);
    px_err err = agent->closing ? PX_ESTATE : PX_OK;
    root->agent = err == PX_OK ? agent : NULL;
    if (err == PX_OK && !pxi_agent_post (agent, pxi_outcomes_await, pxi_root_acquire (root))) {
        root->agent = NULL;
        pxi_root_release (root);
        err = PX_ENOMEM;
    }
    pthread_mutex_unlock (&agent->lock);
    return err;
}

static void detach (pxi_agent *agent, void *argument)
{
    pxi_root *root = argument;
    if (root->n_copies)
        pxi_durability_check (agent, root, false);
    pxi_outcomes_forget (agent, root);
    pxi_jobs_detach (agent, root);
    pxi_root_release (root);
}

/* Call `call` in the loop with a reference of the root, unless the job has ended or left the agent. */
static void post_root (pxi_root *root, pxi_call_fn *call)
{
    /* Under the lock the agent cannot go: it lets go of its roots before it ends. */
    pthread_mutex_lock (&root->lock);
    if (root->agent && (!root->done || root->names_series) &&
        !pxi_agent_post (root->agent, call, pxi_root_acquire (root)))
        pxi_root_release (root); /* without memory it runs on */
    pthread_mutex_unlock (&root->lock);
}

void pxi_agent_detach (pxi_root *root)
{
    post_root (root, detach);
}

static void cancel (pxi_agent *agent, void *argument)
{
    pxi_root *root = argument;
    if (root->is_attached)
        pxi_cancel_elsewhere (agent, root);
    else
        pxi_jobs_cancel (agent, root, PX_ECANCELLED, "cancelled by its submitter");
    pxi_root_release (root);
}

void pxi_agent_cancel (pxi_root *root)
{
    post_root (root, cancel);
}
