/* Devices of other peers: which peers are asked for a device for an open range, and what is done with their answers.
 *
 * No peer has a list of the devices of a cluster. A peer that says it has devices is asked by a probe. It chooses among
 * its devices by its own measurements (core/devices/device.c) and offers a lease on one, or answers busy or cannot; it
 * is not asked again before the time that its answer states. So a task that copies more than it computes is refused by
 * the peers that have measured that.
 *
 * Invariants: n_questions of a peer counts its probes and takes for devices, n_chunks the chunks that are there. */

#include "core/branch.h"
#include "core/devices/devices.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/state.h"

enum {
    ASKED_MAX = 16, /* questions for devices in flight for one job: enough for a large cluster */
    WASTED_DOUBLINGS = 6,
};
#define WASTED_NS PXI_MS /* pause after an offer that found nothing to take */
#define CANNOT_MIN_NS PXI_MS
#define WRONG_NS (24 * 3600 * PXI_SECOND) /* in case the peer has not barred the task */
#define LOST_NS (100 * PXI_MS)
#define UNDONE_NS (100 * PXI_MS) /* a peer whose device did not do its chunk is not asked before */

static pxi_device_peer *known_of (pxi_core *core, pxi_peer *peer)
{
    if (!peer->devices)
        peer->devices = pxi_core_alloc (core, sizeof *peer->devices);
    return peer->devices;
}

void pxi_ask_forget_peer (pxi_core *core, pxi_peer *peer)
{
    pxi_core_release (core, peer->devices, sizeof *peer->devices);
    peer->devices = NULL;
}

static void refuse_until (pxi_core *core, pxi_peer *peer, uint64_t key, uint64_t until_ns)
{
    if (!known_of (core, peer))
        return;
    pxi_refusals_add (&peer->devices->refused, key, until_ns);
    pxi_device_wake_at (core, until_ns);
}

static bool may_offer (const pxi_core *core, const pxi_job *job, const pxi_peer *peer, uint64_t key)
{
    const pxi_device_peer *known = peer->devices;
    bool may_have = peer->record.flags & PXI_PEER_DEVICES || job->range->lacks_device ||
                    (known && known->is_willing);
    if (!may_have || peer->unresponsive || peer->leaving || job->range->flags & PXI_RANGE_LOCAL ||
        !pxi_pick_fits (core, peer, job) || !pxi_launch_may_try (job, peer, 0))
        return false;
    bool full = known && known->room && known->n_chunks >= known->room;
    return !known || (!known->n_questions && !full &&
                      !pxi_refusals_hold (&known->refused, key, core->now_ns));
}

static bool may_ask (const pxi_core *core, const pxi_job *job, const pxi_peer *peer, uint64_t key)
{
    const pxi_device_peer *known = peer->devices;
    bool wasted = known && known->wasted_moves == job->range->moves &&
                  pxi_same_job (known->wasted_job, job->id);
    wasted |=
        known && core->now_ns < known->wasted_until_ns && known->wasted_launch == job->range->id;
    return !wasted && may_offer (core, job, peer, key);
}

static void ask (pxi_core *core, pxi_job *job, pxi_peer *peer, uint32_t task, uint64_t n_items,
                 uint8_t flags)
{
    pxi_device_peer *known = known_of (core, peer);
    pxi_probe *probe = known ? pxi_place_question (core, job, peer) : NULL;
    if (!probe)
        return;
    probe->device_key = pxi_device_key (job->module, task);
    known->n_questions++;
    job->range->n_asked++;
    SEND (core, peer, PXI_PROBE,
          .probe = {.id = probe->id,
                    .job = job->id,
                    .module = job->module,
                    .n_slots = PXI_DEVICE_CHUNKS,
                    .for_device = true,
                    .needs_device = flags & PXI_RANGE_NEEDS_DEVICE,
                    .task = task,
                    .n_items = n_items,
                    .need = pxi_fit_need (job)});
    SAY (core, "range of t%u -> probe p%llu for a device to %s", task, SAY_ID (probe->id),
         pxi_core_name (peer));
}

void pxi_ask_others (pxi_core *core, pxi_job *job)
{
    uint64_t key = pxi_device_key (job->module, job->range->task);
    uint32_t n_can = 0;
    for (uint32_t i = 0; i < core->n_view; i++)
        n_can += may_ask (core, job, core->view[i], key);
    if (!n_can)
        return;
    uint32_t from = (uint32_t)pxi_prng_below (&core->prng, core->n_view);
    for (uint32_t i = 0; i < core->n_view && job->range->n_asked < ASKED_MAX; i++) {
        pxi_peer *peer = core->view[(from + i) % core->n_view];
        if (pxi_branch_room (core) && may_ask (core, job, peer, key))
            ask (core, job, peer, job->range->task, job->range->n_items, job->range->flags);
    }
}

/* Return the fastest device of the peer. Its speed is left out while it has a chunk of ours. */
static pxi_repeater repeater_of (const pxi_peer *peer, uint64_t key)
{
    const pxi_device_peer *known = peer->devices;
    if (!known || known->fastest_key != key ||
        PXI_LIST_FIND (const pxi_attempt_state, attempt, at_peer, &peer->away,
                       attempt->device == known->fastest.device))
        return (pxi_repeater){.peer = peer};
    return known->fastest;
}

void pxi_ask_repeat (pxi_core *core, pxi_job *job, uint64_t key)
{
    for (uint32_t i = 0; i < core->n_view && job->range->n_asked < ASKED_MAX; i++) {
        pxi_peer *peer = core->view[i];
        if (!pxi_branch_room (core) || !may_offer (core, job, peer, key))
            continue;
        const pxi_repeater repeater = repeater_of (peer, key);
        const pxi_subtask *late = pxi_repeat_find (core, job, key, &repeater);
        if (late)
            ask (core, job, peer, late->spec.task, late->spec.n_items, late->range_flags);
    }
}

void pxi_ask_count (pxi_peer *peer, int32_t change)
{
    PXI_ASSERT (change > 0 || peer->devices->n_chunks > 0);
    peer->devices->n_chunks += (uint32_t)change;
    if (change < 0) /* the device may be idle now */
        peer->devices->wasted_until_ns = peer->devices->fastest.free_ns = 0;
}

void pxi_ask_undone (pxi_core *core, pxi_peer *peer, const pxi_attempt *spec)
{
    refuse_until (core, peer, pxi_device_key (spec->module, spec->task), core->now_ns + UNDONE_NS);
}

static uint64_t wrong_key (uint64_t module, uint32_t task, uint32_t device)
{
    return pxi_mix64 (pxi_device_key (module, task) + device);
}

static void tell_wrong (pxi_core *core, const pxi_peer *peer, uint32_t device, uint64_t module,
                        uint32_t task, uint64_t lease)
{
    SEND (core, peer, PXI_DECLINE,
          .decline = {.device = device, .lease = lease, .module = module, .task = task});
    SAY (core, "t%u on device %u of %s computes what C does not -> told, not sent there again",
         task, device, pxi_core_name (peer));
}

/* Begin an attempt of a chunk on a device of the peer. NULL = there is no room for it. */
static pxi_attempt_state *attempt_at (pxi_core *core, pxi_subtask *subtask, pxi_peer *peer,
                                      uint32_t device, bool is_repeat, pxi_attempt *spec)
{
    pxi_attempt_state *attempt = pxi_branch_attempt (core, subtask, peer, is_repeat);
    if (!attempt)
        return NULL;
    attempt->device = device;
    pxi_ask_count (peer, 1);
    subtask->state = SUBTASK_AWAY;
    *spec = subtask->spec;
    spec->device = device;
    SAY (core, "device %u of %s free -> s%llu.%u sent%s", device, pxi_core_name (peer),
         SAY_ID (subtask->id), attempt->number, is_repeat ? " again" : "");
    return attempt;
}

/* Remember the offered device if it is the peer's fastest, and return it. */
static pxi_repeater note_offer (const pxi_core *core, pxi_peer *from, uint64_t key,
                                const pxi_offer_message *offer)
{
    pxi_device_peer *known = from->devices;
    const pxi_repeater offered = {
        .peer = from,
        .device = offer->device,
        .speed = {.fixed_ns = offer->fixed_ns, .item_cost = offer->item_cost, .wave = offer->wave},
        .free_ns = core->now_ns + pxi_min (offer->queue_ns, UINT64_MAX / 4)};
    if (offer->item_cost && (known->fastest_key != key || known->fastest.device == offer->device ||
                             offer->item_cost < known->fastest.speed.item_cost)) {
        known->fastest = offered;
        known->fastest_key = key;
    }
    return offered;
}

/* Use an offer for a chunk that is late on another device. False = there is none. */
static bool repeat_late (pxi_core *core, pxi_job *job, pxi_peer *from, uint64_t key,
                         const pxi_offer_message *offer)
{
    const pxi_repeater offered = note_offer (core, from, key, offer);
    pxi_subtask *subtask = job && !from->leaving && !from->unresponsive
                               ? pxi_repeat_find (core, job, key, &offered)
                               : NULL;
    pxi_attempt *spec = subtask ? pxi_core_scratch (core, sizeof *spec) : NULL;
    if (!spec || !attempt_at (core, subtask, from, offer->device, true, spec))
        return false;
    pxi_launch_tried (core, job, from, 0);
    SEND (
        core, from, PXI_DISPATCH,
        .dispatch = {
            .lease = offer->lease, .attempts = spec, .n_attempts = 1, .need = pxi_fit_need (job)});
    return true;
}

static void use_lease (pxi_core *core, pxi_job *job, pxi_peer *from, const pxi_offer_message *offer)
{
    pxi_action *action;
    if (job && from->devices &&
        pxi_refusals_hold (&from->devices->wrong,
                           wrong_key (job->module, job->range->task, offer->device),
                           core->now_ns)) {
        tell_wrong (core, from, offer->device, job->module, job->range->task, offer->lease);
        return;
    }
    uint64_t trip_ns = pxi_view_trip_ns (from);
    const pxi_take what = {
        .lease = offer->lease,
        .peer = from,
        .n_slots = pxi_min (offer->n_slots, PXI_DISPATCH_MAX),
        .device = offer->device,
        .until_ns = core->now_ns + offer->lease_ns - pxi_min (offer->lease_ns, trip_ns),
    };
    bool wanted = job && job->range->n_items && !from->leaving &&
                  pxi_map_size (&core->takes) < PXI_LEASES_MAX;
    pxi_device_peer *known = wanted ? known_of (core, from) : NULL;
    if (!known || !pxi_place_take (core, job, &what, &action)) {
        pxi_place_decline (core, from, offer->job, offer->lease, 0);
        return;
    }
    known->n_questions++;
    if (known->n_chunks + offer->n_slots > known->room)
        known->room = 0;
    action->task = job->range->task;
    action->wave = offer->wave;
    action->fixed_ns = offer->fixed_ns;
    action->item_cost = offer->item_cost;
    action->queue_ns = offer->queue_ns;
    action->memory_bytes = offer->memory_bytes;
}

/* Note what an answer says about the peer as a candidate for a launch. Its program may be missing only for now. */
static void note_answer (pxi_core *core, pxi_job *job, pxi_peer *from, uint64_t key,
                         const pxi_message *message)
{
    from->devices->is_willing =
        job && job->range->flags & PXI_RANGE_NEEDS_DEVICE && message && message->kind != PXI_CANNOT;
    if (!job || !(job->range->flags & PXI_RANGE_NEEDS_DEVICE) || !message ||
        message->kind != PXI_CANNOT)
        return;
    pxi_refusals_add (&from->devices->cannot, key, core->now_ns + message->cannot.pause_ns);
    pxi_launch_tried (core, job, from, 0);
}

/* Handle the answer to a probe for a device; message NULL = no answer came in time. If the probe is gone, the offer
 * came too late, and its lease is declined. */
void pxi_ask_answered (pxi_core *core, pxi_peer *from, pxi_probe *probe, const pxi_message *message)
{
    const pxi_offer_message *offer = message && message->kind == PXI_OFFER ? &message->offer : NULL;
    if (!probe || !probe->device_key) {
        if (offer && offer->lease)
            pxi_place_decline (core, from, offer->job, offer->lease, 0);
        return;
    }
    uint64_t key = probe->device_key;
    pxi_job *job = pxi_job_find (core, probe->job);
    if (job)
        job->range->n_asked -= job->range->n_asked > 0;
    from->devices->n_questions--;
    pxi_place_question_free (core, probe);
    core->seek_pending = true;
    note_answer (core, job, from, key, message);
    if (offer && offer->device) {
        if (!repeat_late (core, job, from, key, offer))
            use_lease (core, job, from, offer);
        return;
    }
    const bool is_busy = message && message->kind == PXI_BUSY;
    const uint64_t pause_ns = !message || offer ? LOST_NS
                              : is_busy         ? message->busy.retry_ns
                                                : message->cannot.pause_ns;
    if (is_busy &&
        from->devices->n_chunks) /* with our own chunks: ask again when one of them ends */
        from->devices->room = from->devices->n_chunks;
    else
        refuse_until (core, from, key, core->now_ns + pxi_max (pause_ns, CANNOT_MIN_NS));
    SAY (core, "%s has no device for this now -> not asked again soon", pxi_core_name (from));
}

/* The executor had nothing for a device of the peer, or only subtasks that its branch may not send. It may report the
 * same range again at once, and hear only later that the branch is full. So ask the peer again only if the range has
 * moved, after a pause that grows with each wasted offer. */
static void found_nothing (pxi_core *core, const pxi_job *job, const pxi_take *take)
{
    pxi_device_peer *known = take->peer->devices;
    known->wasted_job = job->id;
    known->wasted_moves = job->range->moves - pxi_launch_is_newer (job, take);
    known->wasted_launch = job->range->id;
    known->wasted_until_ns = core->now_ns + (WASTED_NS << known->n_wasted);
    pxi_device_wake_at (core, known->wasted_until_ns);
    known->n_wasted += known->n_wasted < WASTED_DOUBLINGS;
    if (pxi_place_still_there (take))
        pxi_place_decline (core, take->peer, job->id, take->lease, 0);
}

static bool send_there (pxi_core *core, pxi_subtask *subtask, const pxi_take *take,
                        pxi_attempt *spec)
{
    bool fits =
        pxi_place_still_there (take) && subtask->spec.n_items && !pxi_branch_full (subtask->branch);
    pxi_attempt_state *attempt =
        fits ? attempt_at (core, subtask, take->peer, take->device, false, spec) : NULL;
    if (!attempt) {
        pxi_branch_give_back (core, subtask);
        return false;
    }
    attempt->late = core->now_ns >= take->until_ns;
    return true;
}

void pxi_ask_taken (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event)
{
    pxi_attempt *specs = pxi_core_scratch (core, PXI_DISPATCH_MAX * sizeof *specs);
    uint32_t n = 0;
    for (uint32_t i = 0; i < event->n_taken; i++) {
        pxi_subtask *subtask = pxi_branch_subtask (core, job, &event->taken[i]);
        if (subtask)
            pxi_launch_cut (subtask, take);
        if (subtask && specs && n < take->n_slots)
            n += send_there (core, subtask, take, &specs[n]);
        else if (subtask)
            pxi_branch_give_back (core, subtask);
    }
    if (!n) {
        found_nothing (core, job, take);
        return;
    }
    take->peer->devices->n_wasted = 0;
    if (take->range_flags)
        pxi_launch_tried (core, job, take->peer, 0);
    SEND (
        core, take->peer, PXI_DISPATCH,
        .dispatch = {
            .lease = take->lease, .attempts = specs, .n_attempts = n, .need = pxi_fit_need (job)});
}

void pxi_ask_wrong (pxi_core *core, const pxi_event *event)
{
    pxi_peer *peer = pxi_view_find (core, event->peer);
    if (peer && event->device >= 1 && event->device <= PXI_DEVICES_MAX && known_of (core, peer)) {
        pxi_refusals_add (&peer->devices->wrong,
                          wrong_key (event->module, event->task, event->device),
                          core->now_ns + WRONG_NS);
        tell_wrong (core, peer, event->device, event->module, event->task, 0);
    }
}
