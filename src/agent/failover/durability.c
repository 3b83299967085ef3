/* Warns the submitter of a job with copies if the cluster has journals, and none of them has the job. The warning
 * follows from what the heirs have confirmed, so it needs no list of causes. */
#include "agent/failover/failover.h"
#include "agent/state.h"
#include "base/clock.h"

#define PATIENCE_NS (2 * PXI_SECOND) /* after the first heir, for one with a journal */

static const char *explain (pxi_durability durability, bool is_private)
{
    if (durability != PXI_JOURNALS_NONE && is_private)
        return "its commands use your environment variables ($NAME, ~, --env) or exported shell "
               "functions, and such commands are not saved in the on-disk journal; set the "
               "variables in a script instead, and unexport functions with 'export -nf NAME'";
    switch (durability) {
    case PXI_JOURNALS_UNFIT:
        return "no host that saves jobs to disk matches the job's constraints; start peerd with "
               "--journal on a matching host";
    case PXI_JOURNALS_PENDING:
        return "no host that saves jobs to disk (peerd --journal) has accepted the job so far; see "
               "the logs of those hosts";
    case PXI_JOURNALS_FAILING:
        return "the standby host, which keeps a replica of the job, cannot write to its journal; "
               "check that host's log and disk space";
    default:
        return NULL;
    }
}

bool pxi_durability_check (pxi_agent *agent, pxi_root *root, bool may_wait)
{
    if (root->is_checked)
        return true;
    const pxi_durability durability = pxi_core_durability (agent->core, root->id);
    const bool is_private = pxi_spec_is_private (root->spec);
    root->inherited_ns = root->inherited_ns ? root->inherited_ns : pxi_clock_ns ();
    if (may_wait && durability == PXI_JOURNALS_PENDING && !is_private &&
        pxi_clock_ns () - root->inherited_ns < PATIENCE_NS)
        return false;
    const char *why = explain (durability, is_private);
    if (why)
        pxi_log (&agent->log, PX_LOG_WARNING, "journal",
                 "the job would not survive a power cut of all hosts: %s", why);
    return true;
}
