/* Slots among jobs: which are busy, and which job gets one that comes free.
 *
 * A job that is here may use `allowed` slots. Threads of its executor take and leave slots below that number without
 * asking, so local work costs no message. Used slots are threads that execute, plus runs that no thread has taken up
 * yet. Free slots = slots - used - leased.
 *
 * Every job that is here or has a reservation is a claimant, and core/shares.c deals the slots to them. An executor
 * over its allowance yields at the next task boundary. If that keeps another user waiting for too long, a task is
 * suspended. It resumes before its user starts anything new. Slots that are left over are lent to the jobs here, so
 * that they can grow without asking.
 *
 * Other peers of this host may use the same processors. Those slots are not offered, and jobs of other peers leave them
 * at their next task boundary, except for one. A peer with a job of its own keeps all slots.
 *
 * Subtasks with resources are admitted first (core/admission/). Their CPUs, and those of a drain, are not dealt.
 *
 * Invariant: no more slots are allowed or leased than there are, except for the permits of roots (core/permit.c). */
#include "core/admission/admission.h"
#include "core/bystander.h"
#include "core/lease.h"
#include "core/members/view.h"
#include "core/permit.h"
#include "core/shares.h"
#include "core/slots.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/worker.h"

enum {
    WASTED_LOOKS = 3,   /* half quanta between the turns of two jobs */
    LOOK_DOUBLINGS = 3, /* as much as core/shares.c charges at once */
};
/* for a job's shared input to arrive and its executor to start, even on an overloaded host */
#define STARTUP_NS (10 * PXI_SECOND)
#define FULL_OVER_NS PXI_SECOND
#define EARLY_STILL_NS (10 * PXI_MS) /* for which a busy host may not run an executor */

/* ---- busy or free --------------------------------------------------------------------------- */

uint32_t pxi_slots_busy (const pxi_job *job)
{
    uint64_t not_taken_up = job->slots.sent - job->slots.taken;
    return job->slots.active + pxi_min (not_taken_up, job->runs.n);
}

static uint32_t slots_used (const pxi_core *core)
{
    uint32_t used = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        used += pxi_max (pxi_slots_busy (job), job->sized->n_granted);
    return used;
}

/* Return the slots that are neither further CPUs of wide tasks nor drained. */
static uint32_t n_ordinary (const pxi_core *core)
{
    return pxi_above (core->self.slots, core->admission->n_extra + core->admission->n_withheld);
}

/* Return those of them whose processors no other peer of this host uses. */
static uint32_t n_open (const pxi_core *core)
{
    return pxi_above (n_ordinary (core), core->n_beside);
}

/* Return the slots that are dealt to the jobs here. */
static uint32_t n_dealt (const pxi_core *core)
{
    if (core->host_suspends)
        return 0;
    if (!core->n_beside)
        return n_ordinary (core);
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        if (job->runs.root)
            return n_ordinary (core);
    }
    return pxi_max (n_open (core), n_ordinary (core) > 0 && !core->admission->n_withheld);
}

/* A job with waiting subtasks is about to use all that it may. */
uint32_t pxi_core_slots_held (const pxi_core *core)
{
    uint32_t held = core->slots_leased + core->admission->n_extra;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        bool grows = job->place.surplus && !job->place.dry && !job->unfit_here;
        /* Runs that a drain keeps waiting must not hold up that drain. */
        const uint32_t n_busy =
            core->admission->n_withheld ? job->slots.active : pxi_slots_busy (job);
        held += pxi_max (pxi_max (n_busy, job->sized->n_granted), grows ? job->slots.allowed : 0);
    }
    return pxi_min (held, core->self.slots);
}

void pxi_slots_beside (pxi_core *core, const pxi_event *event)
{
    if (event->peer && event->peer != core->neighbours[0]) {
        core->neighbours[1] = core->neighbours[0];
        core->neighbours[0] = event->peer;
    }
    if (event->count != core->n_beside)
        SAY (core, "other peers of this host use %u slots", event->count);
    core->n_beside = event->count;
    if (event->beside) {
        core->admission->beside = *event->beside;
        core->admission->has_neighbours = true;
        core->admission->keeps_slots = event->flag;
    }
    core->slots_pending = true;
}

/* Cut a number of free slots to the room for attempts. A subtask beyond it would only go back, and come again. */
static uint32_t with_room (const pxi_core *core, uint32_t n_slots)
{
    uint64_t held = (uint64_t)core->n_attempts + pxi_map_size (&core->runs) + core->slots_leased;
    uint64_t room = held < core->config.attempts_max ? core->config.attempts_max - held : 0;
    return n_slots < room ? n_slots : (uint32_t)room;
}

uint32_t pxi_slots_free (const pxi_core *core)
{
    uint32_t taken = slots_used (core) + core->slots_leased;
    return with_room (core, pxi_above (n_open (core), taken));
}

/* Attempts of a job may come while earlier ones still run, so that its slots are not idle for a round trip after each.
 * Not if another job wants the slots. And if no attempt of the job has come or ended for a while, its attempts are not
 * as short as the master thinks. Only the master knows when long attempts are due (core/feed.c). */
bool pxi_slots_take_early (pxi_core *core, const pxi_probe_message *probe)
{
    const pxi_job *job = pxi_job_find (core, probe->job);
    if (!job || !probe->n_attempts || !probe->each_ns || !n_open (core) ||
        pxi_admission_is_active (core) ||
        core->n_ring > (probe->early ? job->account->n_claims : 0) ||
        job->runs.n >= PXI_EARLY_MAX + (uint32_t)core->self.slots)
        return false;
    PXI_LIST_EACH_OF (const pxi_job, other, in_core, &core->all_jobs) {
        if (other != job && pxi_slots_busy (other) + other->slots.wanted > 0)
            return false;
    }
    uint64_t still_ns = core->now_ns - pxi_max (job->runs.came_ns, job->runs.ended_ns);
    if (probe->early)
        return still_ns < EARLY_STILL_NS + 2 * probe->each_ns;
    return still_ns < PXI_EARLY_NS &&
           job->runs.n * probe->each_ns < PXI_EARLY_NS * core->self.slots;
}

uint32_t pxi_slots_free_soon (const pxi_core *core, const pxi_job *job)
{
    bool others_wait = pxi_slots_busy (job) > job->slots.active; /* runs that came with it */
    if (core->n_ring || core->draining || core->host_busy || job->place.surplus || others_wait)
        return 0;
    PXI_LIST_EACH_OF (const pxi_job, other, in_core, &core->all_jobs) {
        if (other->slots.wanted)
            return 0;
    }
    return pxi_slots_free (core) + (job->slots.active > 0);
}

bool pxi_slots_idle (const pxi_core *core, const pxi_job *job)
{
    return !job->unfit_here && (!job->place.surplus || job->place.dry) && !job->slots.wanted &&
           pxi_slots_free (core) > 0;
}

static uint32_t n_held (const pxi_core *core)
{
    uint32_t held = core->slots_leased + core->admission->n_extra;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        held += job->slots.active;
    return held;
}

uint32_t pxi_slots_unheld (const pxi_core *core)
{
    return pxi_above (core->self.slots, n_held (core));
}

/* ---- dealing --------------------------------------------------------------------------------- */

/* Sample how much of the time all slots work for other peers: it is likely the same elsewhere. Time with a job of our
 * own does not count. */
static void note_full (pxi_core *core)
{
    uint64_t passed_ns = core->now_ns - core->full_ns;
    int64_t now = core->was_full ? PXI_RATIO_ONE : 0;
    core->full_ns = core->now_ns;
    if (!core->had_root)
        core->full_ratio += (int32_t)((now - core->full_ratio) * (int64_t)passed_ns /
                                      (int64_t)(passed_ns + FULL_OVER_NS));
    core->was_full = !pxi_slots_free (core);
    core->had_root = false;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        core->had_root |= job->runs.root != 0;
}

/* Return the slots of the job's allowance beyond `n` and its threads. */
static uint32_t n_unused (const pxi_job *job, uint32_t n)
{
    return job->slots.allowed == UINT32_MAX
               ? 0
               : pxi_above (job->slots.allowed, pxi_max (n, job->slots.active));
}

/* Return the slots for runs that have just come and that no thread has taken up. A run that waits for longer, because
 * its job has had its share, does not keep slots from others. But a run that has a slot keeps it while its executor
 * or thread starts: if the slot were offered again, one of two subtasks would queue here while other peers are idle. */
static uint32_t n_arrived (const pxi_core *core, const pxi_job *job)
{
    const uint64_t age_ns = core->now_ns - job->runs.came_ns;
    const uint32_t n_waiting = pxi_slots_busy (job) - job->slots.active;
    if (age_ns < core->config.quantum_ns)
        return n_waiting;
    if (job->runs.root || age_ns >= STARTUP_NS)
        return 0;
    /* A job has no allowance while all its runs wait for their shared input. Other runs without one may preempt. */
    const bool awaits_input = job->runs.n_waiting && !job->slots.taken && !job->slots.active;
    return pxi_min (n_waiting, pxi_max (n_unused (job, 0), awaits_input));
}

/* Return whether a further thread of the job could resume a task with resources, and so needs a grant. */
static bool lacks_grant (const pxi_job *job)
{
    return job->sized->n_granted < job->sized->n_runs;
}

/* Return the threads that a job needs beyond its grants, if ordinary subtasks occupy these. */
static uint32_t n_displaced (const pxi_job *job)
{
    const uint32_t n_new = lacks_grant (job) || job->slots.suspended
                               ? 0
                               : pxi_above (job->sized->n_new, job->runs.n_waiting);
    return pxi_above (n_new, pxi_above (job->sized->n_granted, job->slots.active));
}

/* Return the slots that are kept for threads which do not execute yet. */
static uint32_t promised (const pxi_core *core, const pxi_job *job)
{
    return pxi_max (pxi_above (job->sized->n_granted, job->slots.active) + n_displaced (job),
                    lacks_grant (job) ? 0 : n_arrived (core, job));
}

uint32_t pxi_slots_promised (const pxi_core *core)
{
    uint32_t held = core->slots_leased;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        held += job->slots.active + promised (core, job);
    return held;
}

static uint32_t n_revoked (const pxi_core *core)
{
    return core->now_ns < core->admission->revoked_ns ? core->admission->n_revoked : 0;
}

uint32_t pxi_slots_uncertain (const pxi_core *core)
{
    uint32_t n = n_revoked (core);
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs) {
        const uint32_t n_sure = job->slots.active + promised (core, job);
        if (!job->permit.is_held && n_unused (job, n_sure))
            n += lacks_grant (job) ? core->self.slots : n_unused (job, n_sure);
    }
    return n;
}

/* Return whether the job's user has a suspended or a larger task that goes first. */
static bool defers (const pxi_core *core, const pxi_account *account)
{
    return account->user->n_suspended || (account->defers && pxi_admission_is_active (core));
}

bool pxi_slots_defers (const pxi_core *core, const pxi_probe_message *probe)
{
    return pxi_admission_is_active (core) &&
           PXI_LIST_FIND (
               const pxi_account, account, in_shares, &core->shares->accounts,
               account->user->id == probe->owner.user && defers (core, account) &&
                   (account->user->n_suspended || account->priority >= probe->owner.priority));
}

bool pxi_slots_defers_any (const pxi_core *core)
{
    return PXI_LIST_FIND (const pxi_account, account, in_shares, &core->shares->accounts,
                          defers (core, account));
}

/* Return the most threads that a job may have, whatever is free. */
static uint32_t n_threads_max (const pxi_core *core, const pxi_job *job)
{
    if (lacks_grant (job))
        return job->sized->n_granted;
    if (!defers (core, job->account))
        return job->slots.is_narrow && !job->runs.root ? job->runs.n : UINT32_MAX;
    if (job->slots.suspended)
        return job->slots.active + job->slots.suspended;
    return pxi_min (job->slots.active, job->sized->n_granted) + promised (core, job);
}

/* A subtask that travels in a question may come back at once, so its job also demands a slot for it. Otherwise peers
 * with one subtask each would lend each other their slots for ever. */
static void add_threads (const pxi_core *core, pxi_claimant *one, uint32_t *n_slots)
{
    const pxi_job *job = one->account->job;
    const uint32_t n_granted = job->sized->n_granted, active = job->slots.active;
    const uint32_t n_due = pxi_above (n_granted, active);
    const uint32_t first = pxi_min (promised (core, job) - n_due, *n_slots);
    const uint32_t n_wanted = pxi_slots_busy (job) + job->slots.wanted + job->place.n_carried;
    /* Until its new threads have started, a job keeps the others, too: its allowance covers both. */
    const bool is_growing = first && !n_granted && !job->runs.root && n_unused (job, 0);
    const uint32_t n_kept = pxi_min (first + (is_growing ? active : 0), *n_slots);
    *n_slots -= n_kept;
    one->held += active + n_due + first;
    one->demand += pxi_max (pxi_min (n_wanted, n_threads_max (core, job)), active + n_due + first);
    one->fill += n_granted + n_kept;
}

uint32_t pxi_slots_claimants (pxi_core *core, pxi_claimant *all, uint32_t *n_slots)
{
    uint32_t n = 0;
    /* Else a reservation would be dealt a slot that cannot be offered. */
    bool may_claim = n_dealt (core) == n_open (core);
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        *n_slots = pxi_above (*n_slots, job->sized->n_granted);
    PXI_LIST_EACH_OF (pxi_account, account, in_shares, &core->shares->accounts) {
        all[n] =
            (pxi_claimant){.account = account,
                           .held = account->n_leased,
                           .demand = account->n_leased,
                           .claims = may_claim && !defers (core, account) ? account->n_claims : 0,
                           .fill = account->n_leased};
        if (account->job)
            add_threads (core, &all[n], n_slots);
        n++;
    }
    return n;
}

/* Return the slots that were dealt for a job's threads here. */
static uint32_t own_slots (const pxi_claimant *one)
{
    return pxi_min (one->fill, one->demand) - one->account->n_leased;
}

/* Return the index of the reservation to serve: of the most entitled user, the oldest one whose job was dealt a slot
 * for it. n_ring = there is none. */
static uint32_t next_reservation (const pxi_core *core, const pxi_claimant *all, uint32_t n)
{
    uint32_t best = core->n_ring;
    for (const pxi_claimant *one = all; one < all + n; one++) {
        if (best < core->n_ring && core->ring[best].account->user != one->account->user)
            break;
        for (uint32_t i = 0; one->fill > one->demand && i < best; i++)
            best = core->ring[i].account == one->account ? i : best;
    }
    return best;
}

/* Return how many free slots are reserved for jobs that run here. They are not leased. */
static uint32_t dealt_here (const pxi_claimant *all, uint32_t n)
{
    uint32_t n_slots = 0;
    for (uint32_t i = 0; i < n; i++)
        n_slots += pxi_above (pxi_min (all[i].fill, all[i].demand), all[i].held);
    return n_slots;
}

/* Offer a free slot to a reservation whose job is due. */
static bool serve_reservation (pxi_core *core, const pxi_claimant *all, uint32_t n)
{
    uint32_t n_slots = with_room (core, pxi_above (n_open (core), pxi_slots_promised (core)));
    uint32_t n_kept = dealt_here (all, n);
    if (!n_slots || core->draining || core->host_busy)
        return false;
    const uint32_t at = next_reservation (core, all, n);
    if (at == core->n_ring)
        return false;
    pxi_reservation due = core->ring[at];
    pxi_peer *master = pxi_view_find (core, due.peer);
    bool there = !master->unresponsive && !pxi_lease_is_wasted (master);
    uint32_t n_lent = core->n_ring > 1 || n_slots <= n_kept ? 1 : n_slots - n_kept;
    pxi_lease *lease = there ? pxi_lease_give (core, master, n_lent, 0, 0) : NULL;
    if (lease)
        pxi_lease_assign (lease, due.account);
    pxi_lease_unreserve (core, at);
    if (!lease)
        return !there; /* look again without it */
    SAY (core, "slot free -> offered to %s, who reserved", pxi_core_name (master));
    pxi_lease_offer (core, lease, due.probe, due.job);
    return true;
}

/* Without this, the slot of a short task would go to a long one while the next short one is a round trip away. */
void pxi_slots_anticipate (pxi_core *core, pxi_peer *master, const pxi_job *job)
{
    if (!pxi_shares_is_owed (core, job->account) || job->account->n_claims > job->slots.active)
        return;
    const pxi_reservation next = {.peer = master->record.id,
                                  .until_ns = core->now_ns + core->config.quantum_ns,
                                  .job = job->id};
    pxi_lease_keep (core, master, &next);
}

/* A root whose permit has run out never had a slot, so it keeps no other job waiting. */
static void count_suspended (const pxi_core *core)
{
    PXI_LIST_EACH_OF (const pxi_account, account, in_shares, &core->shares->accounts)
        account->user->n_suspended = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        job->account->user->n_suspended += job->permit.is_paused ? 0 : job->slots.suspended;
}

void pxi_slots_suspend (pxi_core *core, pxi_job *job, uint32_t n)
{
    if (n == job->slots.suspended)
        return;
    core->stats.tasks_suspended += pxi_above (n, job->slots.suspended);
    job->slots.active += job->slots.suspended - n;
    job->slots.wanted += n - job->slots.suspended;
    job->slots.suspended = n;
    job->permit.is_paused &= n > 0;
    pxi_ledger_grant (core, job, 0);
    count_suspended (core);
    core->slots_pending |= !n; /* other jobs of its user may go on */
    ACT (core, PXI_DO_SUSPEND, .job = job->id, .count = n);
}

/* Free a slot for a user who has waited too long. Return whether one was freed. */
static bool preempt (pxi_core *core, pxi_claimant *all, uint32_t n)
{
    pxi_job *victim = core->shares->has_rivals ? pxi_shares_victim (core, all, n) : NULL;
    if (!victim || pxi_slots_unheld (core) || core->draining || core->host_busy)
        return false;
    SAY (core, "another user has waited too long for a slot -> a task is suspended");
    pxi_slots_suspend (core, victim, victim->slots.suspended + 1);
    return true;
}

/* Return the slots that a thread may still take when the allowance falls to `n`. Those in use count, too: a thread may
 * have left its slot and taken it again, and the slot looks free between the two reports. */
static uint32_t n_withdrawn (const pxi_job *job, uint32_t n)
{
    return job->runs.n && job->slots.allowed != UINT32_MAX ? pxi_above (job->slots.allowed, n)
                                                           : n_unused (job, n);
}

/* The driver does not know a job yet whose runs have all waited so far. */
static void allow (pxi_core *core, pxi_job *job, uint32_t allowed, uint64_t extra_for)
{
    if ((job->slots.allowed == allowed && job->slots.extra_for == extra_for) ||
        job->runs.n_waiting == job->slots.sent)
        return;
    if (n_withdrawn (job, allowed) && !job->slots.extra_for) {
        const uint32_t n = lacks_grant (job) ? core->self.slots : n_withdrawn (job, allowed);
        core->admission->n_revoked = pxi_min (n_revoked (core) + n, core->self.slots);
        core->admission->revoked_ns = core->now_ns + PXI_REVOKE_NS;
    }
    job->slots.allowed = allowed;
    job->slots.extra_for = extra_for;
    ACT (core, PXI_DO_SLOTS, .job = job->id, .count = allowed, .run = extra_for);
}

void pxi_slots_unsent (pxi_core *core, pxi_job *job)
{
    if (job->slots.sent == 1)
        allow (core, job, 0, 0); /* the driver hears no more of it until there is a run again */
    job->slots.sent--;
}

/* Return the granted threads that do not execute yet. */
static uint32_t n_starting (const pxi_core *core)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        n += pxi_above (job->sized->n_granted, job->slots.active);
    return n;
}

/* If threads were reported late, the CPUs of a grant may be in use. Its run then asks for them again. */
static void withdraw_grants (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        while (job->sized->n_granted > job->slots.active &&
               (job->sized->n_granted > job->slots.allowed || job->slots.allowed == UINT32_MAX) &&
               n_held (core) + n_starting (core) > core->self.slots)
            pxi_ledger_grant (core, job, job->sized->n_granted - 1);
    }
}

/* Resume suspended tasks of jobs that have unused grants. Such a task keeps its thread, so no other run of the job
 * could start under the grant. */
static void resume_granted (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        const uint32_t n_granted = job->sized->n_granted;
        if (!job->slots.suspended || n_granted <= job->slots.active ||
            PXI_MUTANT (MIX_GRANT_UNUSED))
            continue;
        pxi_slots_suspend (core, job,
                           pxi_above (job->slots.suspended, n_granted - job->slots.active));
        pxi_ledger_grant (core, job, n_granted);
    }
}

static void allow_all (pxi_core *core, const pxi_claimant *all, uint32_t n, uint32_t n_left)
{
    /* A job whose share fell keeps its threads until their next task boundary: what it still holds cannot be given to
     * another yet. Its ACTIVE event brings the rest. */
    uint32_t unheld = pxi_above (core->self.slots, n_held (core) + n_starting (core)), n_kept = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        n_kept = pxi_min (n_kept + n_displaced (job), unheld);
    unheld = pxi_above (unheld, n_kept + core->admission->n_withheld);
    for (uint32_t i = 0; i < n; i++) {
        pxi_job *job = all[i].account->job;
        if (!job)
            continue;
        uint32_t lent = pxi_min ((n_left + core->n_jobs - 1) / core->n_jobs, n_left);
        n_left -= lent;
        uint32_t target = pxi_min (own_slots (&all[i]) + lent, n_threads_max (core, job));
        const uint32_t n_added = pxi_min (n_displaced (job), n_kept);
        const uint32_t n_has = pxi_max (job->slots.active, job->sized->n_granted) + n_added;
        n_kept -= n_added;
        target = n_added ? pxi_max (target, n_has) : target;
        if (target > n_has) {
            uint32_t more = pxi_min (target - n_has, unheld);
            unheld -= more;
            target = n_has + more;
            pxi_slots_suspend (core, job, pxi_above (job->slots.suspended, more));
        }
        if (job->sized->n_granted &&
            target <= job->slots.active) /* threads that were reported late yield */
            target =
                pxi_above (target, pxi_above (n_held (core) + n_starting (core), core->self.slots));
        if (core->host_suspends) {
            pxi_slots_suspend (core, job, job->slots.suspended + job->slots.active);
            target = 0;
        }
        if (pxi_permit_update (core, job, target,
                               job->permit.is_held && n_held (core) > core->self.slots))
            allow (core, job, 1, pxi_permit_run (core, job));
        else
            allow (core, job, job->permit.is_paused ? 0 : target, 0);
    }
}

static void quantum_over (pxi_core *core, void *owner)
{
    core->slots_pending = core->quantum_due = true;
}

/* Look again later, because time alone changes which job is due. As long as nothing changes, the pauses grow. */
static void look_again (pxi_core *core, bool futile)
{
    core->n_wasted_looks = futile ? core->n_wasted_looks + 1 : 0;
    uint32_t beyond = pxi_min (pxi_above (core->n_wasted_looks, WASTED_LOOKS), LOOK_DOUBLINGS);
    uint64_t at_ns = core->now_ns + (core->config.quantum_ns / 2 << beyond);
    if (!pxi_timer_is_set (&core->quantum) || core->quantum.node.deadline > at_ns)
        pxi_timer_set (core, &core->quantum, quantum_over, core, at_ns);
}

static void deal (pxi_core *core)
{
    pxi_claimant all[PXI_CLAIMANTS_MAX];
    uint32_t n, n_left, n_actions = core->n_actions;
    bool contended, timed = core->quantum_due;
    core->quantum_due = false;
    pxi_shares_charge (core);
    pxi_lease_lapse (core);
    count_suspended (core);
    if (pxi_admission_is_active (core)) {
        withdraw_grants (core);
        resume_granted (core);
        pxi_admit (core, all);
    }
    core->slots_pending = false;
    do {
        n_left = pxi_above (n_dealt (core), core->slots_leased);
        n = pxi_slots_claimants (core, all, &n_left);
        contended = pxi_shares_deal (core, all, n, &n_left);
    } while (serve_reservation (core, all, n) || preempt (core, all, n));
    if (core->n_jobs)
        allow_all (core, all, n, n_left);
    if (pxi_admission_is_active (core))
        contended |= pxi_admit_weigh (core, all);
    note_full (core);
    pxi_worker_volunteer_soon (core, 0); /* also when a job or a lease has just gone */
    if (contended && n > 1)
        look_again (core, timed && core->n_actions == n_actions);
}

void pxi_slots_deal (pxi_core *core)
{
    deal (core);
    if (core->slots_pending) /* a task has resumed */
        deal (core);
    core->slots_pending = false;
}

void pxi_slots_active (pxi_core *core, const pxi_event *event)
{
    pxi_job *job = pxi_job_find (core, event->job);
    if (!job)
        return;
    pxi_shares_charge (core);
    pxi_slots_suspend (core, job, pxi_min (job->slots.suspended, event->count));
    if (event->count < job->slots.active + job->slots.suspended)
        core->admission->settles_ns = 0;
    job->slots.active = event->count - job->slots.suspended;
    job->slots.wanted = pxi_min (event->wanted, core->self.slots) + job->slots.suspended;
    pxi_bystander_waits (core, job);
    job->place.dry |= event->flag;
    if (event->runs > job->slots.taken && event->runs <= job->slots.sent)
        job->slots.taken = event->runs;
    pxi_ledger_grant (core, job, job->sized->n_granted);
    core->slots_pending = true;
    core->seek_pending |=
        core->devices && !job->slots.active; /* a trial of a device may wait for it */
    core->seek_pending |= !pxi_list_is_empty (&job->away.retry); /* a slot here may do */
    if (pxi_slots_free (core))
        pxi_worker_volunteer_soon (core, 0);
    pxi_straggler_idle (core, job);
}
