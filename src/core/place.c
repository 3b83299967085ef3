/* Placing: finding peers for the subtasks that wait here (docs/protocol.md, rules 1 and 2).
 *
 * A probe carries the oldest small subtask. A free peer starts it at once and may lease further slots. A busy peer
 * drops it and keeps a reservation, and the subtask goes back to the executor, where any thread and any peer may take
 * it. Each offer, however it came about, gets the subtask that is the oldest at that moment. A peer that returns a
 * result and has a free slot is asked first. If no peer keeps a reservation, the pause before the next question grows
 * at random (full jitter).
 *
 * How much is asked at once depends on the job. In a loop, every subtask travels in a probe of its own, and probes
 * without one are sent besides. A refused subtask waits for RESERVE_EACH reservations, most of them quiet
 * (core/reserve.c). If the cluster is saturated, the loop begins with these. In a tree, subtasks open further ones
 * where they run, so a few questions feed many peers: one question at a time, and RESERVE_EACH reservations in all.
 *
 * Only one question to a peer is in flight at a time. Takes count as questions, because they pin their peer
 * (n_questions). */
#include "core/adapt.h"
#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/data/data.h"
#include "core/devices/devices.h"
#include "core/estimate.h"
#include "core/feed.h"
#include "core/fit.h"
#include "core/forecast.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/programs/programs.h"
#include "core/reserve.h"
#include "core/shares.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/verify.h"

enum {
    PARALLEL_MAX = 4,   /* questions of a tree before any peer was busy: they fill a free cluster */
    RESERVE_EACH = 3,   /* reservations for a tree, and for each subtask of a loop that waits */
    ANSWERED_PART = 20, /* subtasks of a loop that wait for each question that has to be answered */
    /* extra questions for each probe with a subtask that is likely to find a busy peer */
    HEDGE_FULL = 3,
    HALF_FULL = PXI_RATIO_ONE / 2,
    /* share of the time in which all slots here are taken: from then on, probes carry no subtasks */
    SATURATED = 360,
    /* share of busy answers: from then on, probes do not carry refused subtasks */
    BUSY_RATIO_HIGH = 256,
    BACKOFF_STEPS = 10,
};
#define BACKOFF_MIN_NS (1 * PXI_MS)
#define BACKOFF_MAX_NS (250 * PXI_MS)
#define JUST_FREE_NS (10 * PXI_MS) /* and two round trips: few peers become busy in that time */
#define CARRIED_NS                                                                                 \
    (PXI_MS / 2) /* a transfer that a busy peer may waste, however short the round trip */
#define CANNOT_MIN_NS PXI_SECOND
/* pause before a peer is asked again to which inputs are on their way */
#define INPUTS_PAUSE_NS (100 * PXI_MS)

void pxi_place_forget_peer (pxi_core *core, pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        pxi_reserve_end_at (job, peer);
    pxi_spread_forget_peer (core, peer);
}

void pxi_place_decline (pxi_core *core, const pxi_peer *to, pxi_job_id job, uint64_t lease,
                        uint64_t probe)
{
    SEND (core, to, PXI_DECLINE, .decline = {.job = job, .lease = lease, .probe = probe});
}

/* ---- pauses ---------------------------------------------------------------------------------- */

/* Pause the job's questions, with full jitter: of the known variants it needs the fewest calls (docs/protocol.md has
 * the figures). */
static void back_off (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    if (!core->config.backoff)
        return;
    uint64_t base_ns = 2 * peer->rtt_ns > BACKOFF_MIN_NS ? 2 * peer->rtt_ns : BACKOFF_MIN_NS;
    uint64_t span_ns = pxi_min (base_ns << job->place.backoff, BACKOFF_MAX_NS);
    job->place.backoff += job->place.backoff < BACKOFF_STEPS;
    job->place.backoff_until_ns = core->now_ns + 1 + pxi_prng_below (&core->prng, span_ns);
}

/* Return how many subtasks still need a peer: those that wait here, and of those that probes carry the share that
 * will be refused, as far as this peer can tell. If all of these counted, the first refusals would ask further peers
 * although most answers are still to come. */
static uint64_t unplaced (const pxi_core *core, const pxi_job *job)
{
    uint64_t waiting = job->place.surplus ? job->place.surplus : 1; /* or one that crashed */
    uint64_t refused = (uint64_t)job->place.n_carried * (uint64_t)core->full_ratio;
    return waiting + (refused + PXI_RATIO_ONE - 1) / PXI_RATIO_ONE;
}

/* True if no further question that has to be answered is needed: the job waits for reservations. */
static bool asked_enough (const pxi_core *core, const pxi_job *job)
{
    if (job->nests)
        return job->place.n_reserved >= RESERVE_EACH;
    uint64_t n_without = job->place.n_seeking - job->place.n_carried - job->place.n_taking;
    return job->place.n_reserved == PXI_RESERVE_MAX ||
           ((job->place.n_reserved || job->place.n_seeking) &&
            ANSWERED_PART * (job->place.n_busy + n_without) >= unplaced (core, job));
}

/* True if so many peers are busy that subtasks had better not travel in probes. Reservations that others have here show
 * it at once, the slots of this peer on average. */
static bool is_saturated (const pxi_core *core)
{
    return core->n_ring || core->full_ratio >= SATURATED;
}

void pxi_place_is_free (const pxi_core *core, pxi_peer *peer)
{
    peer->free_ns = core->now_ns;
    peer->feed.refused = false;
}

bool pxi_place_was_free (const pxi_core *core, const pxi_peer *peer)
{
    return peer->free_ns && core->now_ns - peer->free_ns < JUST_FREE_NS + 2 * peer->rtt_ns;
}

/* True if an input of this size may travel in a probe to the peer (NULL = to any peer). A large one saves a round
 * trip, and is sent for nothing if the peer is busy. */
static bool fits_probe (const pxi_core *core, const pxi_peer *peer, uint64_t size_bytes)
{
    if (!core->config.inlining || size_bytes <= PXI_INLINE_SIZE_MAX)
        return core->config.inlining;
    if (!peer || !pxi_place_was_free (core, peer))
        return false;
    uint64_t rate = pxi_cost_hope (&peer->link->out, &peer->link->in, core->now_ns);
    return pxi_cost_move_ns (size_bytes, rate) <= pxi_max (peer->rtt_ns / 2, CARRIED_NS);
}

/* True if subtasks travel in probes to the peer (NULL = to any peer). If most peers are busy, they stay takeable here
 * instead, because an offer may come first. */
static bool carries_subtasks (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return fits_probe (core, peer, job->place.large) &&
           (job->nests ||
            (!is_saturated (core) && (!job->place.refused || core->busy_ratio < BUSY_RATIO_HIGH)));
}

static bool has_work (const pxi_job *job)
{
    return (job->place.surplus || !pxi_list_is_empty (&job->away.retry)) &&
           !pxi_branch_all_full (job);
}

bool pxi_place_has_work (const pxi_job *job)
{
    return has_work (job) || job->data->n_queued || job->sized->n_queued;
}

/* Set the timer for the time when the job may ask again. */
static void wake_later (pxi_core *core, pxi_job *job)
{
    uint64_t at_ns = 0;
    if (job->place.short_until_ns > core->now_ns)
        at_ns = job->place.short_until_ns;
    else if (job->place.backoff_until_ns > core->now_ns)
        at_ns = job->place.backoff_until_ns;
    else if (job->estimate.home_until_ns > core->now_ns)
        at_ns = job->estimate.home_until_ns;
    else if (asked_enough (core, job))
        at_ns = pxi_reserve_until_ns (job);
    else if (!job->place.n_seeking && core->n_responsive)
        at_ns = core->now_ns + BACKOFF_MAX_NS; /* no peer fits now, but CANNOT answers lapse */
    uint64_t neighbour_ns = pxi_pick_neighbour_ns (core, job);
    if (neighbour_ns > core->now_ns && (at_ns <= core->now_ns || neighbour_ns < at_ns))
        at_ns = neighbour_ns;
    if (at_ns > core->now_ns && has_work (job))
        pxi_timer_set (core, &job->place.seek, pxi_core_seek, job, at_ns);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static bool may_ask (pxi_core *core, pxi_job *job)
{
    if (!has_work (job) || core->now_ns < job->place.short_until_ns ||
        core->now_ns < job->place.backoff_until_ns || core->now_ns < job->estimate.home_until_ns ||
        !pxi_branch_room (core))
        return false;
    if (asked_enough (core, job))
        return false;
    uint32_t waiting = job->place.surplus ? job->place.surplus : 1; /* or one that crashed */
    if (!job->nests)
        return job->place.n_seeking < PXI_PROBES_MAX &&
               (!carries_subtasks (core, job, NULL) ||
                job->place.n_seeking - job->place.n_carried < waiting);
    return job->place.n_seeking <
           pxi_min (waiting, job->place.backoff || job->place.n_reserved ? 1 : PARALLEL_MAX);
}

static void question_begin (pxi_job *job, pxi_peer *peer)
{
    job->place.n_seeking++;
    peer->n_questions++;
}

static void question_end (pxi_core *core, pxi_job_id id, pxi_peer *peer)
{
    pxi_job *job = pxi_job_find (core, id);
    if (job)
        job->place.n_seeking -= job->place.n_seeking > 0;
    peer->n_questions--;
}

pxi_take *pxi_place_take (pxi_core *core, pxi_job *job, const pxi_take *what, pxi_action **action)
{
    uint64_t token = pxi_core_new_id (core);
    pxi_take *take = pxi_core_alloc_in (core, &core->takes, token, sizeof *take);
    if (!take)
        return NULL;
    *take = *what;
    take->token = token;
    take->job = job->id;
    take->n_reports = job->range->n_reports;
    take->range_flags = job->range->flags;
    take->incarnation = what->peer ? what->peer->record.incarnation : 0;
    pxi_list_add_last (&core->all_takes, &take->in_core);
    *action =
        ACT (core, PXI_DO_TAKE, .job = job->id, .token = token, .count = take->n_slots,
             .peer = what->peer ? what->peer->record.id : core->self.id, .device = take->device);
    return take;
}

static pxi_take *take_begin (pxi_core *core, pxi_job *job, pxi_peer *peer, uint64_t lease_id,
                             uint32_t n_slots)
{
    pxi_action *action;
    const pxi_take what = {.lease = lease_id, .peer = peer, .n_slots = n_slots};
    pxi_take *take = pxi_place_take (core, job, &what, &action);
    if (!take)
        return NULL;
    job->place.n_taking++;
    job->place.n_asked += n_slots;
    question_begin (job, peer);
    return take;
}

/* True if a probe to this peer should ask for a reservation. If most peers have a free slot, the next peer asked will
 * have one, and the reservation would only have to be given back. */
static bool may_reserve (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    bool likely_free = !job->nests && core->now_ns >= peer->busy_until_ns &&
                       core->busy_ratio < HALF_FULL && core->full_ratio < HALF_FULL;
    uint32_t most = job->nests ? RESERVE_EACH : PXI_RESERVE_MAX;
    return core->config.reservations && !likely_free && job->place.n_reserved < most;
}

/* Return how many slots a probe asks for. In a loop: one for the subtask that travels in it, plus an equal share of the
 * subtasks for which no further probe may be sent. */
static uint32_t slots_wanted (const pxi_core *core, const pxi_job *job)
{
    uint32_t questions = pxi_min (core->n_responsive, PXI_PROBES_MAX);
    uint32_t waiting = job->place.surplus ? job->place.surplus : 1;
    return pxi_min (job->nests ? waiting : 1 + waiting / (questions + 1), PXI_DISPATCH_MAX);
}

pxi_probe *pxi_place_question (pxi_core *core, const pxi_job *job, pxi_peer *peer)
{
    uint64_t id = pxi_core_new_id (core);
    pxi_probe *probe = pxi_core_alloc_in (core, &core->probes, id, sizeof *probe);
    if (!probe)
        return NULL;
    probe->id = id;
    probe->job = job->id;
    probe->peer = peer;
    probe->sent_ns = core->now_ns;
    pxi_list_add_last (&core->all_probes, &probe->in_core);
    core->stats.probes_sent++;
    pxi_timer_set (core, &probe->timer, pxi_place_probe_lost, probe,
                   core->now_ns + pxi_view_patience_ns (core, peer));
    return probe;
}

pxi_probe_message *pxi_place_probe (pxi_core *core, const pxi_job *job, const pxi_probe *probe)
{
    return &SEND (core, probe->peer, PXI_PROBE,
                  .probe = {.id = probe->id,
                            .job = job->id,
                            .module = job->module,
                            .n_slots = slots_wanted (core, job),
                            .reserve = probe->reserve,
                            .need = pxi_fit_need (job),
                            .owner = pxi_owner_of (job)})
                ->probe;
}

bool pxi_place_ask (pxi_core *core, pxi_job *job, pxi_peer *peer, uint32_t n_slots)
{
    pxi_probe *probe = pxi_place_question (core, job, peer);
    if (!probe)
        return false;
    question_begin (job, peer);
    probe->reserve = core->config.reservations;
    pxi_place_probe (core, job, probe)->n_slots = pxi_min (n_slots, PXI_DISPATCH_MAX);
    SAY (core, "subtasks with data or at a silent worker -> probe p%llu to %s", SAY_ID (probe->id),
         pxi_core_name (peer));
    return true;
}

/* Send a probe with n_inlined subtasks; 0 = only the question. */
static void send_probe (pxi_core *core, pxi_job *job, pxi_peer *peer,
                        pxi_attempt_state *const *inlined, uint32_t n_inlined, bool ahead)
{
    pxi_probe *probe = pxi_place_question (core, job, peer);
    if (!probe)
        return; /* the next handshakes find that its attempts are missing */
    if (ahead)
        peer->feed.n_probes++;
    else
        question_begin (job, peer);
    probe->early = ahead;
    probe->reserve = !ahead && may_reserve (core, job, peer);
    pxi_probe_message *message = pxi_place_probe (core, job, probe);
    pxi_attempt *specs = n_inlined ? pxi_core_scratch (core, n_inlined * sizeof *specs) : NULL;
    if (specs) {
        job->place.n_carried += !ahead;
        for (uint32_t i = 0; i < n_inlined; i++) {
            specs[i] = inlined[i]->subtask->spec;
            probe->inlined[i] = specs[i].key;
            probe->bytes += specs[i].size_bytes;
            inlined[i]->carried = true;
        }
        probe->n_inlined = n_inlined;
        message->attempts = specs;
        message->n_attempts = n_inlined;
        message->orphans = pxi_adopt_attach (core, specs, n_inlined);
        message->early = ahead;
        message->each_ns = ahead        ? inlined[0]->expected_ns
                           : job->nests ? 0
                                        : pxi_straggler_alike_ns (job);
    }
    SAY (core, "%s -> probe p%llu to %s%s", ahead ? "slot free soon" : "surplus",
         SAY_ID (probe->id), pxi_core_name (peer),
         !specs          ? ""
         : n_inlined > 1 ? " with subtasks"
                         : " with a subtask");
}

static void probe_inline (pxi_core *core, pxi_job *job, pxi_peer *peer,
                          pxi_subtask *const *subtasks, uint32_t n_subtasks, bool ahead)
{
    pxi_attempt_state *attempts[PXI_CARRIED_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < n_subtasks; i++) {
        /* Each subtask of a batch counts as a worker of its branch. */
        bool room = !pxi_branch_full (subtasks[i]->branch) || PXI_MUTANT (BATCH_UNCOUNTED);
        attempts[n] = room ? pxi_branch_attempt (core, subtasks[i], peer, false) : NULL;
        if (!attempts[n]) {
            pxi_retry_put_back (core, subtasks[i]);
            continue;
        }
        subtasks[i]->state = SUBTASK_PLACING;
        n++;
    }
    if (n)
        send_probe (core, job, peer, attempts, n, ahead);
}

/* Return a subtask of core/retry.c that this peer may get; NULL = none. */
static pxi_subtask *retry_for (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_subtask, subtask, in_retry, &job->away.retry) {
        if (pxi_retry_avoids (subtask) != peer->record.id && !pxi_branch_full (subtask->branch) &&
            !pxi_adopt_is_seeking (core, subtask))
            return subtask;
    }
    return NULL;
}

/* Return how many subtasks the job may still send if it has only one branch; UINT32_MAX = it has more. A take for more
 * would make the executor search for subtasks that it may not hand over. */
static uint32_t room_of (const pxi_job *job)
{
    const pxi_branch *branch = PXI_LIST_FIRST (pxi_branch, in_job, &job->away.branches);
    if (!branch || branch->in_job.next != &job->away.branches)
        return UINT32_MAX;
    uint32_t held = branch->held + job->place.n_asked;
    return held < branch->number ? branch->number - held : 1;
}

/* Return how many subtasks of a loop to send together: if their run times are alike, as many as take a few round
 * trips, but few enough to leave some for other peers. */
static uint32_t batch_for (const pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    uint64_t run_ns = job->nests ? 0 : pxi_straggler_alike_ns (job);
    if (!run_ns)
        return 1;
    uint64_t fit = pxi_estimate_batch (core, job, peer, run_ns, PXI_BATCH_TRIPS * peer->rtt_ns);
    uint64_t share = job->place.surplus / (2 * (core->n_responsive + 1));
    uint32_t batch = 1 + pxi_min (pxi_min (fit, share), PXI_CARRIED_MAX - 1);
    return pxi_min (room_of (job), batch);
}

static void ask (pxi_core *core, pxi_job *job, pxi_peer *peer)
{
    pxi_subtask *again = retry_for (core, job, peer);
    /* A list of orphans is too large to be sent to a peer that may be busy. */
    if (again && again->crashed_at && fits_probe (core, peer, again->spec.size_bytes)) {
        pxi_list_remove (&again->in_retry);
        probe_inline (core, job, peer, &again, 1, false);
    } else if (again || !carries_subtasks (core, job, peer)) {
        send_probe (core, job, peer, NULL, 0, false);
    } else {
        take_begin (core, job, peer, 0, batch_for (core, job, peer));
    }
}

/* Send some probes without a subtask besides those that carry one: more of them if this peer sees more busy ones.
 * Their offers arrive in time for the refused subtasks, which would else cost the job a round trip. In a
 * saturated cluster, reservations find slots instead. */
static void hedge (pxi_core *core, pxi_job *job)
{
    if (!job->place.n_carried)
        job->place.n_hedged = 0;
    if (job->nests || job->place.n_taking || job->place.refused || is_saturated (core) ||
        !pxi_branch_room (core))
        return;
    uint32_t full = (uint32_t)core->full_ratio;
    uint32_t wanted =
        job->place.n_carried / 2 + HEDGE_FULL * job->place.n_carried * full / PXI_RATIO_ONE;
    for (; job->place.n_hedged < wanted && job->place.n_seeking < PXI_PROBES_MAX;
         job->place.n_hedged++) {
        pxi_peer *peer = pxi_pick_peer (core, job, 0);
        if (!peer)
            return;
        send_probe (core, job, peer, NULL, 0, false);
    }
}

/* Return a random peer to which sending pays; NULL = none. */
static pxi_peer *pick_for (pxi_core *core, pxi_job *job)
{
    /* If only subtasks that crashed wait, the peer where the first of them did need not be asked. */
    const pxi_subtask *crashed = PXI_LIST_FIRST (pxi_subtask, in_retry, &job->away.retry);
    bool avoids = !job->place.surplus && crashed;
    pxi_peer *peer = pxi_pick_peer (core, job, avoids ? pxi_retry_avoids (crashed) : 0);
    if (!peer || !job->place.surplus ||
        pxi_estimate_leaves (core, job, peer, NULL, job->place.surplus))
        return peer;
    if (!job->place.n_seeking) /* else a peer with a question in flight may be worth it */
        pxi_estimate_stay (core, job);
    return NULL;
}

/* Ask further peers for reservations for a loop if its subtasks would hardly find a free peer. */
static void reserve_more (pxi_core *core, pxi_job *job)
{
    bool pauses = core->now_ns < job->place.short_until_ns ||
                  core->now_ns < job->place.backoff_until_ns ||
                  core->now_ns < job->estimate.home_until_ns;
    bool awaits = !job->place.surplus || pauses || !asked_enough (core, job);
    bool hopeful = !job->place.refused && !is_saturated (core);
    if (job->nests || !core->config.reservations || awaits || hopeful)
        return;
    pxi_reserve_ask (core, job, pxi_min (RESERVE_EACH * unplaced (core, job), PXI_RESERVE_MAX));
}

static void seek (pxi_core *core, pxi_job *job)
{
    pxi_retry_look (core, job);
    pxi_reserve_lapse (core, job);
    while (may_ask (core, job)) {
        pxi_peer *peer = pick_for (core, job);
        if (!peer || (!job->place.surplus && !retry_for (core, job, peer)))
            break;
        ask (core, job, peer);
    }
    reserve_more (core, job);
    wake_later (core, job);
}

static bool may_send (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    return job->place.surplus && core->now_ns >= job->place.short_until_ns && !peer->unresponsive &&
           !peer->leaving && pxi_pick_fits (core, peer, job) && !pxi_pick_is_passed (peer, job) &&
           pxi_branch_room (core) && !pxi_branch_all_full (job) &&
           pxi_estimate_leaves (core, job, peer, NULL, job->place.surplus);
}

static bool may_ask_of (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    return !peer->n_questions && pxi_feed_job (core, peer) != job && may_send (core, job, peer);
}

void pxi_place_free_at (pxi_core *core, pxi_job *job, pxi_peer *peer)
{
    if (may_ask_of (core, job, peer))
        ask (core, job, peer);
}

void pxi_place_send_early (pxi_core *core, pxi_job *job, pxi_peer *peer, uint32_t n)
{
    const pxi_attempt_state *oldest = PXI_LIST_FIRST (pxi_attempt_state, at_peer, &peer->away);
    PXI_ASSERT (oldest);
    pxi_adapt_widen (core, oldest->subtask->branch, n);
    uint32_t share = 1 + job->place.surplus / (2 * (core->n_responsive + 1));
    n = pxi_min (pxi_min (n, share), pxi_min (PXI_CARRIED_MAX, room_of (job)));
    bool may = !pxi_pick_held_up (peer) && may_send (core, job, peer);
    pxi_take *take = may ? take_begin (core, job, peer, 0, n) : NULL;
    if (take)
        take->early = peer->feed.taking = true;
}

void pxi_place_seek_all (pxi_core *core)
{
    core->seek_pending = false;
    PXI_LIST_EACH_OF_SAFE (pxi_job, job, in_core, &core->all_jobs) {
        if (has_work (job))
            seek (core, job);
        if (!pxi_list_is_empty (&job->data->pinned))
            pxi_pinned_seek (core, job);
        if (job->data->n_queued)
            pxi_near_seek (core, job);
        if (job->sized->n_queued || job->sized->has_changed)
            pxi_demand_seek (core, job);
        if (pxi_place_has_work (job) || job->range->n_items || pxi_spread_wants (job))
            pxi_spread_seek (core, job);
        if (job->range->n_items)
            pxi_device_seek (core, job);
        if (job->place.n_seeking) {
            hedge (core, job);
        } else if (!pxi_place_has_work (job) && !job->nests) {
            pxi_reserve_end (core, job); /* nothing waits that could use an offer */
            job->place.refused = false;
            job->place.n_busy = 0;
        }
    }
    /* Giving subtasks back sets seek_pending again: the next step seeks. */
}

/* ---- dispatch under a lease ------------------------------------------------------------------ */

bool pxi_place_still_there (const pxi_take *take)
{
    return take->peer->record.incarnation == take->incarnation && !take->peer->unresponsive &&
           !take->peer->leaving;
}

/* Send an attempt under the lease. Return false if there is no room for it. */
static bool add_to_dispatch (pxi_core *core, pxi_attempt *spec, pxi_subtask *subtask,
                             const pxi_take *take, bool speculative)
{
    pxi_peer *peer = take->peer;
    pxi_attempt_state *attempt = pxi_branch_attempt (core, subtask, peer, speculative);
    if (!attempt)
        return false;
    attempt->late = core->now_ns >= take->until_ns;
    pxi_list_remove (&subtask->in_retry);
    subtask->state = SUBTASK_AWAY;
    pxi_adapt_widen (core, subtask->branch, 1);
    *spec = subtask->spec;
    SAY (core, "%s free -> s%llu.%u sent%s", pxi_core_name (peer), SAY_ID (subtask->id),
         attempt->number, speculative ? " beside a straggler" : "");
    return true;
}

/* True if this subtask should go to the peer. `n_waiting` subtasks wait here, with this one. */
static bool leaves (pxi_core *core, pxi_job *job, pxi_peer *peer, const pxi_subtask *subtask,
                    uint32_t n_waiting)
{
    if (!pxi_estimate_fits (core, peer, subtask))
        return false;
    if (pxi_estimate_leaves (core, job, peer, subtask, n_waiting))
        return true;
    job->estimate.usual = pxi_estimate_key_of (subtask);
    pxi_estimate_stay (core, job);
    return false;
}

/* Ask a peer for more that has just offered slots and has others that we do not use, although enough peers keep a
 * reservation. If a loop has as many subtasks as the cluster has slots, the last ones would otherwise wait behind their
 * own siblings while slots of this peer stand idle. This probe carries no subtask, so any other offer may take one. */
static void ask_on (pxi_core *core, pxi_job *job, pxi_peer *peer)
{
    if (!job->nests && peer->n_away < peer->record.slots && asked_enough (core, job) &&
        pxi_reserve_behind_ours (core, job) && may_ask_of (core, job, peer))
        send_probe (core, job, peer, NULL, 0, false);
}

static void dispatch_taken (pxi_core *core, pxi_job *job, const pxi_take *take,
                            const pxi_event *event)
{
    pxi_attempt *specs = pxi_core_scratch (core, PXI_DISPATCH_MAX * sizeof *specs);
    uint32_t n = 0;
    bool there = specs && pxi_place_still_there (take);
    pxi_subtask *again = there ? retry_for (core, job, take->peer) : NULL;
    if (again)
        n += add_to_dispatch (core, &specs[n], again, take, false);
    for (uint32_t i = 0; i < event->n_taken; i++) {
        pxi_subtask *subtask = pxi_branch_subtask (core, job, &event->taken[i]);
        if (!subtask)
            continue;
        bool room = there && n < take->n_slots;
        if (room && !pxi_branch_full (subtask->branch) &&
            leaves (core, job, take->peer, subtask, event->count + event->n_taken - i))
            n += add_to_dispatch (core, &specs[n], subtask, take, false);
        if (pxi_list_is_empty (&subtask->attempts))
            pxi_branch_give_back (core, subtask);
    }
    if (!there)
        return;
    pxi_subtask *late = n ? NULL : pxi_straggler_pick (core, job, take->peer);
    if (late)
        n += add_to_dispatch (core, &specs[n], late, take, true);
    if (!n) {
        SAY (core, "%s free, nothing left to take -> declined", pxi_core_name (take->peer));
        if (event->n_taken)
            pxi_reserve_pass_over (core, job, take->peer);
        pxi_place_decline (core, take->peer, job->id, take->lease, 0);
        return;
    }
    SEND (core, take->peer, PXI_DISPATCH,
          .dispatch = {.lease = take->lease,
                       .attempts = specs,
                       .n_attempts = n,
                       .need = pxi_fit_need (job),
                       .orphans = pxi_adopt_attach (core, specs, n)});
    ask_on (core, job, take->peer);
}

/* True if the subtask may travel in a probe. If not, it has been given back. */
static bool may_be_carried (pxi_core *core, pxi_job *job, const pxi_take *take,
                            pxi_subtask *subtask, uint32_t n_waiting)
{
    bool fits = take->early ? !subtask->spec.once && !subtask->spec.n_items &&
                                  subtask->spec.size_bytes <=
                                      2 * job->estimate.usual.size_bytes + PXI_INLINE_SIZE_MAX
                            : fits_probe (core, take->peer, subtask->spec.size_bytes);
    if (pxi_place_still_there (take) && !pxi_branch_full (subtask->branch) && fits &&
        leaves (core, job, take->peer, subtask, n_waiting))
        return true;
    if (!fits && take->early)
        take->peer->feed.refused = true;
    else if (!fits)
        job->place.large = subtask->spec.size_bytes;
    pxi_branch_give_back (core, subtask);
    return false;
}

static void probe_taken (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event)
{
    pxi_subtask *carried[PXI_CARRIED_MAX];
    uint32_t n = 0;
    for (uint32_t i = 0; i < event->n_taken; i++) {
        pxi_subtask *subtask = pxi_branch_subtask (core, job, &event->taken[i]);
        if (subtask && may_be_carried (core, job, take, subtask, event->count + event->n_taken - i))
            carried[n++] = subtask;
    }
    if (n)
        probe_inline (core, job, take->peer, carried, n, take->early);
}

/* Free subtasks that were handed over after their job had ended. */
static void drop_taken (pxi_core *core, const pxi_event *event)
{
    for (uint32_t i = 0; i < event->n_taken; i++) {
        pxi_core_forget (core, event->taken[i].attempt.blob);
        pxi_core_forget (core, event->taken[i].attempt.shared_blob);
    }
}

void pxi_place_taken (pxi_core *core, const pxi_event *event)
{
    pxi_take *take = pxi_map_remove_pointer (&core->takes, event->token);
    if (!take) {
        drop_taken (core, event);
        return;
    }
    pxi_list_remove (&take->in_core);
    pxi_peer *peer = take->peer;
    pxi_job *job = pxi_job_find (core, take->job);
    PXI_ASSERT (peer || (take->device && !take->early));
    const bool is_for_device = take->device, is_early = take->early;
    const uint32_t n_away = peer ? peer->n_away : 0;
    if (is_for_device)
        pxi_device_taken (core, job, take, event);
    else
        question_end (core, take->job, peer);
    if (!job) {
        drop_taken (core, event);
    } else if (!is_for_device) {
        job->place.n_taking -= job->place.n_taking > 0;
        job->place.n_asked -=
            job->place.n_asked < take->n_slots ? job->place.n_asked : take->n_slots;
        pxi_bystander_waits (core, job);
        if (event->flag)
            peer->passed_offer = job->place.offer;
        if (event->n_taken < take->n_slots && !event->flag)
            job->place.surplus = 0;
        else if (event->count)
            job->place.surplus = event->count;
        else
            job->place.surplus -= job->place.surplus > event->n_taken ? event->n_taken : 0;
        if (take->lease)
            dispatch_taken (core, job, take, event);
        else
            probe_taken (core, job, take, event);
        core->seek_pending = true;
    }
    if (is_early)
        peer->feed.taking = false;
    if (job && !is_for_device && peer->n_away > n_away)
        pxi_feed (core, peer);
    pxi_core_release (core, take, sizeof *take);
    if (peer)
        pxi_view_unref (core, peer);
}

/* ---- answers --------------------------------------------------------------------------------- */

bool pxi_place_may_send_to (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return pxi_pick_fits (core, peer, job) && pxi_fit_of (core, job, peer) == PXI_FITS;
}

/* Return the most urgent job with waiting subtasks for this peer; NULL = none. */
static pxi_job *job_for (const pxi_core *core, const pxi_peer *peer)
{
    pxi_job *best = NULL;
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        if ((!best || job->account->priority > best->account->priority) && has_work (job) &&
            pxi_place_may_send_to (core, job, peer))
            best = job;
    }
    return best;
}

/* Return a job with a late subtask that this peer could repeat; NULL = none. */
static pxi_job *job_with_straggler (pxi_core *core, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        if (pxi_place_may_send_to (core, job, peer) && pxi_straggler_pick (core, job, peer))
            return job;
    }
    return NULL;
}

static void use_lease (pxi_core *core, pxi_job *job, pxi_peer *from, const pxi_offer_message *offer)
{
    if (pxi_demand_offered (core, job, from, offer))
        return;
    const pxi_job *fed = pxi_feed_job (core, from);
    if (fed && (!job || job == fed)) {
        SAY (core, "%s free, and fed already -> declined", pxi_core_name (from));
        pxi_place_decline (core, from, offer->job, offer->lease, 0);
        return;
    }
    /* If inputs for all slots of the peer are on their way to it, its lease for them has lapsed, so it offers the slots
     * again. More inputs would only delay those. */
    if (core->sending_ns && from->n_away >= from->record.slots &&
        !PXI_MUTANT (LARGE_INPUTS_PILE_UP)) {
        SAY (core, "%s free, and inputs for it on their way -> declined", pxi_core_name (from));
        from->returned_until_ns = core->now_ns + INPUTS_PAUSE_NS;
        pxi_place_decline (core, from, offer->job, offer->lease, 0);
        return;
    }
    if (core->data->n_queued && pxi_near_dispatch (core, job, from, offer))
        return;
    if (!job || !has_work (job))
        job = job_for (core, from);
    if (!job)
        job = job_with_straggler (core, from);
    if (!job && pxi_verify_dispatch (core, from, offer))
        return;
    /* Each offer starts a take. Bound them, because an executor may not answer. */
    if (!job || from->leaving || pxi_map_size (&core->takes) >= PXI_LEASES_MAX ||
        core->now_ns < from->returned_until_ns || pxi_pick_held_up (from)) {
        SAY (core, "%s free, nothing to do -> declined", pxi_core_name (from));
        pxi_place_decline (core, from, offer->job, offer->lease, 0);
        return;
    }
    uint64_t n = (uint64_t)offer->n_slots * pxi_min (batch_for (core, job, from), PXI_BATCH_MAX);
    uint32_t pays =
        job->place.surplus ? pxi_estimate_leaves (core, job, from, NULL, job->place.surplus) : 1;
    uint32_t most = pxi_estimate_batch (core, job, from, 0, offer->lease_ns);
    n = n < pays ? n : pays ? pays : 1;
    n = n < most ? n : most ? most : 1;
    pxi_take *take = take_begin (core, job, from, offer->lease, pxi_min (n, PXI_DISPATCH_MAX));
    uint64_t trip_ns = pxi_view_trip_ns (from);
    if (take && offer->lease_ns > trip_ns)
        take->until_ns = core->now_ns + offer->lease_ns - trip_ns;
}

/* Update the share of busy answers: a moving average over about 32 of them. */
static void heard_busy (pxi_core *core, bool busy)
{
    int32_t now = busy ? PXI_RATIO_ONE : 0;
    core->busy_ratio += (now - core->busy_ratio) / 32;
}

/* The subtasks that the probe carried run there, or come back. err: the reason, for people; 0 = none. */
static void inline_answered (pxi_core *core, const pxi_probe *probe, bool accepted, uint32_t err)
{
    for (uint32_t i = 0; i < probe->n_inlined; i++) {
        pxi_attempt_state *attempt = pxi_branch_find (core, probe->peer, probe->inlined[i]);
        if (!attempt)
            continue;
        pxi_subtask *subtask = attempt->subtask;
        if (accepted) {
            pxi_forecast_confirm (core, attempt);
            pxi_adapt_widen (core, subtask->branch, 1);
            subtask->state = SUBTASK_AWAY;
            SAY (core, "%s free -> s%llu.%u runs there", pxi_core_name (probe->peer),
                 SAY_ID (subtask->id), attempt->number);
            continue;
        }
        pxi_branch_attempt_free (core, attempt);
        if (pxi_list_is_empty (&subtask->attempts))
            pxi_branch_refused (core, subtask, err, probe->peer);
    }
}

/* Cancel the attempts in a probe without an answer: they may have started there. */
static void inline_lost (pxi_core *core, const pxi_probe *probe)
{
    pxi_key *keys = pxi_core_scratch (core, PXI_CARRIED_MAX * sizeof *keys);
    uint32_t n_keys = 0;
    for (uint32_t i = 0; i < probe->n_inlined; i++) {
        pxi_attempt_state *attempt = pxi_branch_find (core, probe->peer, probe->inlined[i]);
        if (!attempt || attempt->confirmed)
            continue;
        if (keys)
            keys[n_keys++] = probe->inlined[i];
        pxi_branch_lost (core, attempt);
    }
    if (!n_keys)
        return;
    SEND (core, probe->peer, PXI_CANCEL, .cancel = {.keys = keys, .n_keys = n_keys});
}

void pxi_place_question_free (pxi_core *core, pxi_probe *probe)
{
    pxi_timer_clear (core, &probe->timer);
    pxi_map_remove (&core->probes, probe->id, NULL);
    pxi_list_remove (&probe->in_core);
    pxi_core_release (core, probe, sizeof *probe);
}

/* Count the probe no longer, so that its job may ask other peers. */
static void uncount (pxi_core *core, const pxi_probe *probe)
{
    pxi_job *job = pxi_job_find (core, probe->job);
    if (job && probe->n_inlined)
        job->place.n_carried -= job->place.n_carried > 0;
    question_end (core, probe->job, probe->peer);
}

static void probe_free (pxi_core *core, pxi_probe *probe)
{
    PXI_ASSERT (probe);
    if (probe->early)
        probe->peer->feed.n_probes--;
    else if (probe->spreads || probe->repeats || probe->claims || probe->overdue)
        probe->peer->n_questions--;
    else
        uncount (core, probe);
    pxi_place_question_free (core, probe);
}

/* Wait on for the answer, until the handshakes say what has become of the subtasks or that the peer is lost. */
static void wait_on (pxi_core *core, pxi_probe *probe)
{
    if (!probe->overdue) {
        uncount (core, probe);
        probe->peer->n_questions++;
        probe->overdue = true;
    }
    pxi_timer_set (core, &probe->timer, pxi_place_probe_lost, probe,
                   core->now_ns + pxi_view_patience_ns (core, probe->peer));
}

static void on_offer (pxi_core *core, pxi_peer *from, pxi_probe *probe,
                      const pxi_offer_message *message)
{
    pxi_job *job = pxi_job_find (core, probe ? probe->job : message->job);
    if (job) {
        job->place.backoff = 0;
        job->place.backoff_until_ns = 0;
        if (probe)
            job->estimate.home_until_ns = 0; /* this peer was not among those refused */
        if (probe && core->busy_ratio < BUSY_RATIO_HIGH)
            job->place.n_busy = 0; /* else the earlier questions count for all subtasks */
        if (probe || !message->resources.cpus)
            pxi_reserve_end_at (job, from);
    }
    from->busy_until_ns = 0;
    if (probe) {
        core->stats.probes_free++;
        heard_busy (core, false);
        if (!probe->early)
            pxi_place_is_free (core, from);
        pxi_forecast_received (core, from, probe->sent_ns, probe->bytes);
        inline_answered (core, probe, message->has_started, PX_OK);
        probe_free (core, probe);
    }
    if (message->lease)
        use_lease (core, job, from, message);
    if (message->has_started)
        pxi_feed (core, from);
    core->seek_pending = true;
}

static void on_busy (pxi_core *core, pxi_peer *from, pxi_probe *probe,
                     const pxi_busy_message *message)
{
    from->busy_until_ns = core->now_ns + message->retry_ns;
    from->free_ns = 0;
    from->feed.refused |= probe && probe->early;
    if (!probe) {
        pxi_job *waiting =
            message->is_reserved ? NULL : pxi_reserve_refused (core, from, message->probe);
        if (waiting)
            back_off (core, waiting, from);
        core->seek_pending |= waiting != NULL;
        return;
    }
    core->stats.probes_busy++;
    const bool may_well_be =
        probe->early || probe->repeats; /* its answer says nothing of other peers */
    if (!may_well_be)
        heard_busy (core, true);
    SAY (core, "%s busy%s -> subtask takeable again", pxi_core_name (from),
         message->is_reserved ? ", keeps a reservation" : "");
    inline_answered (core, probe, false, PX_OK);
    pxi_job *job = pxi_job_find (core, probe->job);
    if (job && !may_well_be) {
        job->place.refused = true;
        job->place.n_busy += probe->reserve;
    }
    if (job && message->is_reserved)
        pxi_reserve_begin (core, job, from->record.id, probe->id);
    else if (job && (probe->reserve || !core->config.reservations))
        back_off (core, job, from);
    probe_free (core, probe);
    core->seek_pending = true;
}

static void on_cannot (pxi_core *core, pxi_peer *from, pxi_probe *probe,
                       const pxi_cannot_message *message)
{
    SAY (core, "%s cannot -> not asked again soon", pxi_core_name (from));
    pxi_job *job =
        probe ? pxi_job_find (core, probe->job) : pxi_reserve_refused (core, from, message->probe);
    core->seek_pending |= job != NULL;
    if (job && message->err != PX_ENOBODY) { /* else another job may use it */
        from->cannot_module = job->module;
        from->cannot_until_ns = core->now_ns + pxi_max (message->pause_ns, CANNOT_MIN_NS);
    }
    if (!probe)
        return;
    core->stats.probes_cannot++;
    inline_answered (core, probe, false, message->err == PX_ESYSTEM ? message->err : PX_OK);
    probe_free (core, probe);
    core->seek_pending = true;
}

void pxi_place_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    const uint64_t id = pxi_message_answers (message);
    pxi_probe *probe = id ? pxi_map_pointer (&core->probes, id) : NULL;
    if (probe && probe->peer != from)
        probe = NULL;
    if (probe && probe->bytes < PXI_BULK_BYTES)
        pxi_view_rtt (core, from, core->now_ns - probe->sent_ns);
    bool of_device =
        (message->kind == PXI_OFFER && message->offer.device) || (probe && probe->device_key);
    pxi_fit_answered (core, from, probe, message);
    if (!of_device)
        pxi_bystander_answered (core, from, probe, message);
    if (probe && probe->claims)
        pxi_demand_answered (core, probe, message);
    if (of_device)
        pxi_ask_answered (core, from, probe, message);
    else if (pxi_spread_answered (core, from, probe, message) ||
             (probe && probe->claims && message->kind == PXI_BUSY))
        probe_free (core, probe);
    else if (message->kind == PXI_OFFER)
        on_offer (core, from, probe, &message->offer);
    else if (message->kind == PXI_BUSY)
        on_busy (core, from, probe, &message->busy);
    else
        on_cannot (core, from, probe, &message->cannot);
}

/* True if an attempt of the probe is neither confirmed nor given up. Handshakes find out what has become of it. */
static bool is_in_flight (pxi_core *core, const pxi_probe *probe)
{
    for (uint32_t i = 0; i < probe->n_inlined; i++) {
        const pxi_attempt_state *attempt = pxi_branch_find (core, probe->peer, probe->inlined[i]);
        if (attempt && !attempt->confirmed)
            return true;
    }
    return false;
}

/* Handle a probe without an answer. If the peer has sent nothing else either, it gets no new work until it is heard. */
void pxi_place_probe_lost (pxi_core *core, void *owner)
{
    pxi_probe *probe = owner;
    pxi_peer *peer = probe->peer;
    if ((probe->early || probe->bytes >= PXI_BULK_BYTES) && is_in_flight (core, probe)) {
        pxi_timer_set (core, &probe->timer, pxi_place_probe_lost, probe,
                       core->now_ns + pxi_view_patience_ns (core, peer));
        return;
    }
    if (probe->early || probe->bytes >= PXI_BULK_BYTES) { /* its transfer may have been stopped */
        probe_free (core, probe);
        core->seek_pending = true;
        pxi_view_unref (core, peer);
        return;
    }
    bool waits = pxi_once_is_carried (core, probe);
    core->stats.probes_lost += !probe->overdue;
    if (!probe->overdue)
        SAY (core, "no answer to p%llu from %s -> %s", SAY_ID (probe->id), pxi_core_name (peer),
             waits ? "awaited, as its subtask may have started" : "placed elsewhere");
    if (peer->heard_ns <= probe->sent_ns && core->resumed_ns <= probe->sent_ns)
        pxi_view_unresponsive (core, peer);
    if (probe->device_key) {
        pxi_ask_answered (core, peer, probe, NULL);
    } else if (waits) {
        wait_on (core, probe);
    } else {
        inline_lost (core, probe);
        pxi_spread_lost (core, probe);
        pxi_demand_answered (core, probe, NULL);
        probe_free (core, probe);
    }
    core->seek_pending = true;
    pxi_view_unref (core, peer);
}
