/* Roots of jobs with a start time.
 *
 * For the core, such a root runs from its submission. So its outcome has a claim at its home, and heirs wait as for any
 * other root. The driver holds the root back until its host's wall clock has reached the start. If its peer is lost, an
 * heir takes over the wait.
 *
 * A root begins once. The peer that runs it then tells its heirs so, and an heir whose clock is behind does not wait
 * again. The time limit of a job counts from its beginning. */
#include "core/failover/failover.h"
#include "core/fit.h"
#include "core/need.h"
#include "core/shares.h"
#include "core/slots.h"
#include "core/state.h"

enum {
    STARVED_MAX = 2
}; /* jobs of a user that have begun here and are ready for the next free slot */
#define OPENING_NS (250 * PXI_MS) /* for a root to open its first branch */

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
    root->started_ns = core->now_ns;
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

/* Return whether the root of a job has begun here, and nothing of the job runs anywhere. */
static bool is_starved (const pxi_core *core, const pxi_job *job)
{
    const pxi_run *root = job->runs.root ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
    return root && !root->held && job->away.n_attempts <= job->place.n_carried &&
           (job->slots.taken < job->slots.sent || core->now_ns - root->started_ns < OPENING_NS ||
            (!job->slots.active && job->place.surplus));
}

/* A root that begins costs two processes. So a long queue of detached jobs waits here, held back. */
bool pxi_core_is_queued (const pxi_core *core, pxi_job_id id)
{
    const pxi_job_entry *entry = pxi_job_entry_find (&core->jobs, id);
    const pxi_job *job = entry ? PXI_LIST_ENTRY (entry, const pxi_job, by_id) : NULL;
    uint32_t n = 0;
    if (!job)
        return false;
    const char *need = pxi_fit_need (job);
    PXI_LIST_EACH_OF (const pxi_job, other, in_core, &core->all_jobs) {
        const char *others = pxi_fit_need (other);
        n += other != job && other->account->user == job->account->user &&
             other->account->priority >= job->account->priority && is_starved (core, other) &&
             (!others || pxi_need_includes (need ? need : "", others));
    }
    return n >= STARVED_MAX;
}
