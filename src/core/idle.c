/* Each slot that runs no task of this peer gets one cause, as long as a job has tasks that wait. The cause is the first
 * obstacle on the way of a task to that slot. Nothing is decided here.
 *
 * A slot without a cause is not counted: it is in use, or the job has no task for it. */
#include "core/idle.h"

#include "core/admission/state.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/cost.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/reserve.h"

/* The facts of a job that are the same for all peers. */
typedef struct outlook {
    const pxi_core *core;
    const pxi_job *job;
    uint64_t now_ns;
    px_idle_cause held;       /* why the core has no subtask that it may send */
    const pxi_subtask *sized; /* the next one that waits for resources; NULL = none */
    uint32_t n_cpus;          /* as in pxi_idle_hints */
    bool may_send;
    bool is_crowded; /* peers that the job has not asked are probably busy, too */
} outlook;

static bool is_at_number (const pxi_job *job)
{
    return pxi_branch_all_full (job) ||
           PXI_LIST_FIND (const pxi_branch, branch, in_job, &job->away.branches,
                          pxi_branch_full (branch));
}

static outlook look (const pxi_core *core, uint64_t now_ns, const pxi_job *job,
                     const pxi_idle_hints *hints)
{
    outlook at = {core, job, now_ns, .held = hints->held, .n_cpus = hints->n_cpus};
    if (job->sized->n_queued)
        at.sized =
            pxi_sized_first (PXI_LIST_ENTRY (job->sized->queues.next, pxi_size_queue, base.in_job));
    const bool has_surplus = job->place.surplus && !job->place.dry;
    at.may_send = at.sized ? !pxi_branch_full (at.sized->branch)
                           : (has_surplus || job->data->n_queued) && !pxi_branch_all_full (job);
    if (at.sized ? !at.may_send : !at.may_send && !hints->is_exhausted && is_at_number (job))
        at.held = PX_IDLE_NUMBER;
    at.is_crowded = now_ns < job->place.backoff_until_ns ||
                    (job->place.n_reserved && !pxi_reserve_behind_ours ((pxi_core *)core, job));
    return at;
}

static px_idle_cause cause_of_size (const pxi_subtask *sized)
{
    return sized && sized->spec.resources.lapse_s ? PX_IDLE_LEARNED : PX_IDLE_REQUESTED;
}

/* The resources that tasks of this peer hold. */
typedef struct holdings {
    uint64_t cpus, memory_mib, gpus;
} holdings;

/* Add the attempts at a peer. Those without resources take one CPU. */
static void add_holdings (holdings *to, const pxi_peer *peer, const pxi_resources *capacity)
{
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, at_peer, &peer->away) {
        const pxi_resources size = pxi_size_at (capacity, attempt->subtask->spec.resources);
        to->cpus += pxi_max (size.cpus, 1);
        to->memory_mib += size.memory_mib;
        to->gpus += size.gpus;
    }
}

static bool is_same_host (const pxi_peer_record *one, const pxi_peer_record *other)
{
    pxi_address moved = other->address;
    moved.port = one->address.port;
    return one == other || (moved.kind && pxi_address_same (&one->address, &moved));
}

/* Return whether the next sized subtask would fit beside those of ours, if the peer had no other work. The peers of a
 * host reserve from the same CPUs, memory and GPUs, so our tasks at any of them count. */
static bool fits_beside_ours (const outlook *at, const pxi_peer *peer,
                              const pxi_resources *capacity)
{
    const pxi_core *core = at->core;
    const pxi_resources next = pxi_sized_at (core, at->sized, peer);
    holdings ours = {.cpus = is_same_host (&peer->record, &core->self) ? at->job->sized->cpus : 0};
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (core->view[i]->n_away && is_same_host (&peer->record, &core->view[i]->record))
            add_holdings (&ours, core->view[i], capacity);
    }
    return (!ours.cpus || ours.cpus + next.cpus <= capacity->cpus) &&
           ours.memory_mib + next.memory_mib <= capacity->memory_mib &&
           ours.gpus + next.gpus <= capacity->gpus;
}

/* While large inputs fill the link, the peer's slots are leased to us, and it answers busy. */
static bool awaits_inputs (const outlook *at, const pxi_peer *peer)
{
    return at->now_ns < peer->returned_until_ns ||
           PXI_LIST_FIND (const pxi_attempt_state, attempt, at_peer, &peer->away,
                          !attempt->confirmed && !attempt->received &&
                              attempt->subtask->spec.size_bytes >= PXI_BULK_BYTES);
}

/* A peer offers a slot as soon as it has one for a reservation or a claim. So one that keeps either is busy. */
static px_idle_cause cause_at (const outlook *at, const pxi_peer *peer)
{
    const pxi_job *job = at->job;
    const bool is_able = pxi_pick_is_able (at->core, peer, job);
    const uint32_t told = pxi_bystander_told (job, peer);
    const bool may_get =
        !pxi_pick_names (peer, job->module) && pxi_spread_may_get (at->core, job, peer);
    if (peer->unresponsive || !pxi_fit_may_ask (at->core, job, peer) ||
        (told != PX_BYSTANDER_BUSY &&
         ((told && told != PX_BYSTANDER_LATE) || !(is_able || may_get))))
        return PX_IDLE_UNUSABLE;
    if (!at->may_send)
        return at->held;
    if (!at->sized && at->now_ns < job->estimate.home_until_ns)
        return PX_IDLE_SHORT;
    if (!is_able)
        return told == PX_BYSTANDER_BUSY ? PX_IDLE_BUSY : PX_IDLE_FETCHING;
    const pxi_asked_worker *worker = at->sized ? pxi_sized_worker (job, peer) : NULL;
    if (worker && worker->has_answered && !fits_beside_ours (at, peer, &worker->capacity))
        return cause_of_size (at->sized);
    if (!peer->n_questions && !awaits_inputs (at, peer) &&
        (worker ? worker->digest : at->is_crowded || pxi_pick_is_reserved (job, peer)))
        return PX_IDLE_BUSY;
    return at->held ? at->held : PX_IDLE_TRANSFER;
}

static void add_stall (pxi_idle *to, uint32_t cause, uint32_t n)
{
    to->slots[cause] += n;
    to->n_stalled += n;
    to->n_unstarted += cause == PX_IDLE_FETCHING ? 0 : n;
}

static void add_stalled (const outlook *at, const pxi_peer *peer, uint32_t n_held, pxi_idle *to)
{
    PXI_LIST_EACH_OF (const pxi_attempt_state, attempt, at_peer, &peer->away) {
        if (!n_held || !(attempt->lacks_data || at->now_ns < attempt->stalled_ns))
            continue;
        add_stall (to, attempt->lacks_data ? PX_IDLE_FETCHING : attempt->stall, 1);
        n_held--;
    }
}

/* The daemon of this host has the same CPUs as this peer, so only the slots of one of them count. */
static bool has_slots_that_count (const pxi_core *core, const pxi_peer *peer)
{
    return !peer->leaving && pxi_peer_serves (&peer->record, core->self.id) &&
           (!pxi_pick_is_neighbour (core, peer) || peer->record.flags & PXI_PEER_GUEST);
}

/* Return the slots of a peer that tasks of ours hold or have reserved. */
static uint32_t count_taken (const pxi_peer *peer)
{
    holdings ours = {0};
    add_holdings (&ours, peer, &(pxi_resources){.cpus = peer->record.slots});
    return (uint32_t)pxi_min (ours.cpus, peer->record.slots);
}

static void add_peer (const outlook *at, const pxi_peer *peer, pxi_idle *to)
{
    const pxi_peer_record *record = &peer->record;
    const uint32_t n_held = pxi_min (peer->n_away, record->slots);
    const px_idle_cause cause = cause_at (at, peer);
    to->n_slots += cause == PX_IDLE_UNUSABLE ? n_held : record->slots;
    add_stalled (at, peer, n_held, to);
    if (!at->may_send && !at->held)
        return;
    const uint32_t n_taken = cause == PX_IDLE_UNUSABLE ? n_held : count_taken (peer);
    PXI_ASSERT (n_held <= n_taken);
    to->slots[cause] += record->slots - n_taken;
    to->slots[cause_of_size (at->sized)] += n_taken - n_held;
    to->n_reserved += n_taken - n_held;
    if (cause != PX_IDLE_UNUSABLE && record->id == pxi_guest_id (at->core->self.id))
        to->n_capped = (uint32_t)pxi_above (at->n_cpus, record->slots);
}

static void add_own_slots (const outlook *at, pxi_idle *to)
{
    const pxi_core *core = at->core;
    if (core->host_busy || at->job->unfit_here)
        return;
    uint32_t n_ours = 0;
    PXI_LIST_EACH_OF (const pxi_job, job, in_core, &core->all_jobs)
        n_ours += job->runs.root ? job->slots.active : 0;
    for (uint32_t i = 0; i < core->n_view; i++)
        n_ours += pxi_pick_is_neighbour (core, core->view[i]) ? core->view[i]->n_away : 0;
    const uint32_t n_free = (uint32_t)pxi_above (core->self.slots, n_ours);
    to->n_slots += core->self.slots;
    if (at->sized && !core->n_beside) {
        to->slots[cause_of_size (at->sized)] += n_free;
        to->n_reserved += pxi_min (n_free, core->admission->n_extra);
    } else if (at->may_send || at->held) {
        to->slots[PX_IDLE_BUSY] += pxi_min (n_free, core->n_beside);
    }
}

pxi_idle pxi_core_idle (const pxi_core *core, uint64_t now_ns, pxi_job_id id,
                        const pxi_idle_hints *hints)
{
    pxi_idle idle = {.n_slots = 0};
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    PXI_ASSERT ((uint32_t)hints->held < PXI_IDLE_CAUSES);
    if (!job)
        return idle;
    const outlook at = look (core, now_ns, job, hints);
    add_own_slots (&at, &idle);
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (has_slots_that_count (core, core->view[i]))
            add_peer (&at, core->view[i], &idle);
    }
    add_stall (&idle, hints->deferred.cause,
               pxi_min (hints->deferred.n, idle.n_slots - idle.n_stalled));
    idle.n_saturated = hints->is_saturated || hints->held == PX_IDLE_SUBMITTER;
    if (idle.n_saturated) {
        idle.slots[PX_IDLE_SUBMITTER] += idle.slots[PX_IDLE_TRANSFER];
        idle.slots[PX_IDLE_TRANSFER] = 0;
    }
    idle.slots[PX_IDLE_NONE] = 0;
    idle.n_unseen = job->nests ? idle.slots[PX_IDLE_BUSY] : 0;
    PXI_ASSERT (idle.n_stalled <= idle.n_slots);
    return idle;
}

uint32_t pxi_core_busy_peers (const pxi_core *core, uint64_t now_ns, pxi_job_id id,
                              const pxi_idle_hints *hints, uint64_t *peers, uint32_t max)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    pxi_idle own = {.n_slots = 0};
    uint32_t n = 0;
    PXI_ASSERT (max > 0);
    if (!job)
        return 0;
    const outlook at = look (core, now_ns, job, hints);
    add_own_slots (&at, &own);
    if (own.slots[PX_IDLE_BUSY])
        peers[n++] = core->self.id;
    for (uint32_t i = 0; i < core->n_view && n < max; i++) {
        const pxi_peer *peer = core->view[i];
        if (has_slots_that_count (core, peer) && cause_at (&at, peer) == PX_IDLE_BUSY &&
            count_taken (peer) < peer->record.slots)
            peers[n++] = peer->record.id;
    }
    return n;
}

void pxi_core_note_stall (pxi_core *core, uint64_t now_ns, uint64_t id, const pxi_stall *stall,
                          uint64_t size_bytes)
{
    pxi_peer *peer = pxi_view_find (core, id);
    PXI_ASSERT ((uint32_t)stall->cause < PXI_IDLE_CAUSES);
    if (!peer)
        return;
    const uint64_t arrives_ns =
        now_ns + peer->rtt_ns +
        pxi_cost_move_ns (size_bytes, pxi_cost_link_rate (peer->link, now_ns));
    uint64_t n_running = pxi_above (peer->n_away, stall->n); /* the oldest ones */
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, at_peer, &peer->away) {
        attempt->stall = (uint8_t)stall->cause;
        attempt->stalled_ns =
            n_running ? 0 : arrives_ns + pxi_min (stall->for_ns, UINT64_MAX - arrives_ns);
        n_running -= n_running > 0;
    }
}

px_idle_cause pxi_idle_largest (const pxi_idle *of)
{
    px_idle_cause largest = PX_IDLE_NONE;
    for (uint32_t cause = 0; cause < PXI_IDLE_CAUSES; cause++)
        largest = of->slots[cause] > of->slots[largest] ? (px_idle_cause)cause : largest;
    return largest;
}
