/* Jobs with copies while the hosts of a cluster speak different versions of the protocol, as during an upgrade.
 *
 * A host that refuses this peer's version is alive, but cannot say whether it runs a root. Both sides would take each
 * other for lost, and run the job. So a peer does not take over a root while one of the job's hosts refuses. The
 * driver asks such hosts regularly and reports each refusal. The wait ends when the refusals have ended.
 *
 * The hosts of a job are the peer that runs its root, and the heirs. A root from the journal may have got any others
 * since it was written. Then every host counts that speaks the version under which it was written, or a later one.
 *
 * The host that is upgraded last has the most results of the job. So peers that were upgraded before it wait longer
 * after its last refusal than its restart usually takes, and do not claim the outcome meanwhile. */
#include "core/failover/failover.h"
#include "core/members/view.h"
#include "core/state.h"

/* for a host to restart with a new release, and for the others to call it again (agent/contacts.c) */
#define UPGRADE_NS (15 * PXI_SECOND)

/* A peer without a fixed name has another id after each start, but the same address. */
static bool has_refused (pxi_core *core, uint64_t id, const pxi_event *refusal)
{
    const pxi_peer *peer = pxi_view_find (core, id);
    return (id && id == refusal->peer) ||
           (peer && refusal->address.kind &&
            pxi_address_same (pxi_view_address (peer), &refusal->address));
}

static bool is_of_host (pxi_core *core, const pxi_kept_root *kept, const pxi_event *refusal)
{
    bool is_host = (kept->stored_version && refusal->count >= kept->stored_version) ||
                   has_refused (core, kept->runner, refusal);
    for (uint32_t i = 0; i < PXI_COPIES_MAX; i++)
        is_host |= has_refused (core, kept->co_heirs[i], refusal);
    return is_host;
}

static bool is_upgraded (const pxi_core *core, const pxi_kept_root *kept)
{
    return kept->stored_version && kept->stored_version != core->config.protocol;
}

static bool is_refused (const pxi_core *core, const pxi_kept_root *kept)
{
    const uint64_t wait_ns = PXI_MISMATCH_DETECTIONS * core->config.detect_ns +
                             (is_upgraded (core, kept) ? UPGRADE_NS : 0);
    return kept->refused_ns && core->now_ns - kept->refused_ns < wait_ns;
}

/* The first peer of a cluster may have no address of any other one. It hears their refusals only once they call it. */
static bool awaits_calls (const pxi_core *core, const pxi_kept_root *kept)
{
    return is_upgraded (core, kept) && core->config.has_fixed_port && !core->members->welcomed &&
           core->now_ns - core->started_ns < UPGRADE_NS;
}

void pxi_mismatch_event (pxi_core *core, const pxi_event *event)
{
    PXI_ASSERT (event->count > 0);
    PXI_ASSERT (event->count != core->config.protocol);
    core->lasting->refused_ns = core->now_ns;
    PXI_LIST_EACH_OF (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        if (!kept->has_root || kept->runs || !is_of_host (core, kept, event))
            continue;
        if (!is_refused (core, kept))
            SAY (core, "a host of the job speaks version %u -> root is not taken over",
                 event->count);
        kept->refused_ns = core->now_ns;
    }
}

/* The job may have ended under another version than that peer's, and no home of this version has heard of that. */
void pxi_mismatch_tell_outcome (pxi_core *core, const pxi_peer *to, pxi_job_id job)
{
    const pxi_request_name name = pxi_outcome_name (job);
    const pxi_known *outcome = pxi_known_here (core, &name);
    if (outcome)
        pxi_heir_send_outcome (core, to, outcome);
}

bool pxi_mismatch_postpones (const pxi_core *core, const pxi_kept_root *kept)
{
    return kept->has_root && !kept->runs &&
           (is_refused (core, kept) || awaits_calls (core, kept)) &&
           !pxi_core_is_cancelled (core, kept->job) && !pxi_core_outcome (core, kept->job);
}
