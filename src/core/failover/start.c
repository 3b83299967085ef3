/* Roots of jobs with a start time.
 *
 * For the core, such a root runs from its submission. So its outcome has a claim at its home, and heirs wait as for any
 * other root. The driver holds the root back until its host's wall clock has reached the start. If its peer is lost, an
 * heir takes over the wait.
 *
 * A root begins once. The peer that runs it then tells its heirs so, and an heir whose clock is behind does not wait
 * again. The time limit of a job counts from its beginning. */
#include "core/failover/failover.h"
#include "core/slots.h"
#include "core/state.h"

void pxi_start_set_limit (const pxi_core *core, pxi_kept_root *kept, uint64_t limit_ns)
{
    kept->limit_ns = limit_ns;
    kept->until_ns =
        limit_ns && kept->begun ? core->now_ns + pxi_min (limit_ns, UINT64_MAX - core->now_ns) : 0;
}

uint64_t pxi_start_limit_ns (const pxi_core *core, const pxi_kept_root *kept)
{
    if (!kept || !kept->until_ns)
        return kept ? kept->limit_ns : 0;
    return pxi_max (pxi_above (kept->until_ns, core->now_ns), 1);
}

/* The journal has no results of its subtasks yet. */
void pxi_start_begun (pxi_core *core, pxi_kept_root *kept)
{
    if (kept->begun)
        return;
    kept->begun = true;
    pxi_start_set_limit (core, kept, kept->limit_ns);
    if (kept->is_written)
        pxi_kept_write_root (core, kept, kept->runs ? core->self.id : kept->runner);
}

static void begins (pxi_core *core, pxi_run *root)
{
    pxi_kept_root *kept = pxi_kept_find (core, root->job->id);
    root->job->slots.sent += root->held;
    root->held = false;
    if (!kept || kept->begun)
        return;
    SAY (core, "start of the job has come -> root begins, and its heirs hear that");
    pxi_start_begun (core, kept);
    pxi_heir_hand_on (core, kept);
}

void pxi_start_event (pxi_core *core, const pxi_event *event)
{
    pxi_run *root = pxi_map_pointer (&core->runs, event->run);
    if (!root)
        return;
    core->slots_pending = true;
    if (!event->flag) {
        begins (core, root);
        return;
    }
    PXI_ASSERT (!root->held);
    SAY (core, "start of the job has not come -> root waits");
    root->held = true;
    pxi_slots_unsent (core, root->job);
}
