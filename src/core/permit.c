/* A root mostly coordinates. If it had to queue for a slot, its job could neither spread nor end while long tasks of
 * others fill its peer. So it gets a permit to execute beside them, under which no subtask starts.
 *
 * The permit is short. A root that computes for longer is suspended until it is dealt a slot, if it has a process of
 * its own. It may have been about to spread, so it gets further permits after growing pauses. */
#include "core/permit.h"

#include "core/admission/admission.h"
#include "core/slots.h"

enum { DOUBLINGS_MAX = 6 };
#define PERMIT_NS PXI_SECOND
#define PAUSE_NS (15 * PXI_SECOND)

static const pxi_run *root_of (const pxi_core *core, const pxi_job *job)
{
    return job->runs.root ? pxi_map_pointer (&core->runs, job->runs.root) : NULL;
}

/* Return whether the job was submitted here and may start one subtask, so that a cluster does not make it wait on its
 * own host. All jobs of this peer together exceed its slots by one at most, and not at all without other peers. */
static bool may_overdraw (const pxi_core *core, const pxi_job *job)
{
    uint32_t n_own = 0;
    PXI_LIST_EACH_OF (const pxi_job, other, in_core, &core->all_jobs) {
        if (other != job && other->id.origin == core->self.id)
            n_own +=
                pxi_max (other->slots.active, other->slots.allowed != UINT32_MAX &&
                                                  other->slots.allowed && !other->slots.extra_for);
    }
    return job->id.origin == core->self.id &&
           n_own < core->self.slots + (uint32_t)(core->n_responsive > 0) &&
           !pxi_admission_is_active (core);
}

/* Cancelled subtasks need a thread to end. On a host that does not fit the job, hardly any other starts. */
uint64_t pxi_permit_run (const pxi_core *core, const pxi_job *job)
{
    const pxi_run *root = root_of (core, job);
    return !root || root->stopped || job->unfit_here || may_overdraw (core, job) ? 0 : root->id;
}

static void look_again (pxi_core *core, void *job)
{
    core->slots_pending = true;
}

static void end_after (pxi_core *core, pxi_job *job, uint64_t ns)
{
    pxi_timer_set (core, &job->permit.timer, look_again, job, core->now_ns + ns);
}

/* Suspend a root whose permit has run out, or give it the next one. A root with subtasks away is coordinating. */
static void limit (pxi_core *core, pxi_job *job, const pxi_run *root)
{
    const bool is_paused = job->permit.is_paused;
    if (!core->config.isolated ||
        (pxi_timer_is_set (&job->permit.timer) && !(is_paused && root->stopped)))
        return;
    if (is_paused || !job->permit.is_timed || job->away.n_attempts || root->stopped) {
        pxi_slots_suspend (core, job, 0);
        job->permit.is_timed = true;
        end_after (core, job, PERMIT_NS);
        return;
    }
    SAY (core, "root computes without a slot -> suspended");
    job->permit.is_paused = true;
    pxi_slots_suspend (core, job, 1);
    end_after (core, job, PAUSE_NS << job->permit.n_pauses);
    job->permit.n_pauses += job->permit.n_pauses < DOUBLINGS_MAX;
}

void pxi_permit_end_pause (pxi_core *core, pxi_job *job)
{
    if (job->permit.is_paused)
        end_after (core, job, 0);
}

bool pxi_permit_update (pxi_core *core, pxi_job *job, uint32_t n_slots, bool is_over)
{
    const pxi_run *root = root_of (core, job);
    /* A sized run could resume under the permit, so its grant has to bring the thread. */
    const bool may = root && !root->held && !core->host_suspends && !job->sized->n_runs;
    const bool is_limited = job->slots.extra_for || job->unfit_here;
    const bool executes = is_limited && job->slots.active == 1 && !job->slots.suspended && is_over;
    if (may && job->permit.is_held && (executes || job->permit.is_paused)) {
        limit (core, job, root);
        return !job->permit.is_paused && (n_slots || pxi_permit_run (core, job));
    }
    pxi_timer_clear (core, &job->permit.timer);
    job->permit.is_timed = false;
    job->permit.is_held = may && !n_slots && !job->slots.active && !job->slots.suspended &&
                          (job->slots.taken < job->slots.sent ||
                           (job->slots.wanted &&
                            (!job->place.surplus || root->stopped || pxi_permit_run (core, job))));
    return job->permit.is_held;
}
