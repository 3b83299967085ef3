/* Launches of kernels (PXI_RANGE_LAUNCH): which devices are still worth trying, and when a launch that needs a device
 * fails because none is left.
 *
 * A device may refuse one launch and run the next, for example if its work groups are too large. So the master does not
 * judge the reasons. It counts the tries of each device and each peer since their last result, and stops after
 * TRIES_MAX. That also bounds every other way in which a chunk can come back again and again.
 *
 * A launch that needs a device fails when none of its chunks is away, and no candidate has been left for the time in
 * which a lost peer is noticed. That is long enough to meet the peers of a cluster, too. A record may be older than its
 * peer's search for devices, so in that time the peers that claim to have none are asked as well. If the
 * host of the job's last result is away, or has lost its devices, it has PXI_RETURN_NS to come back. */
#include "core/bystander.h"
#include "core/devices/devices.h"
#include "core/fit.h"
#include "core/members/handshake.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/straggler.h"

enum { TRIES_MAX = 5, TRIED_MAX = 4 * PXI_VIEW_MAX };
#define LOOK_NS (250 * PXI_MS)
#define PROGRAM_NS (120 * PXI_SECOND) /* for a peer with devices to get the program */

static uint64_t key_of (const pxi_peer *peer, uint32_t device)
{
    return peer ? pxi_mix64 (peer->record.id) : device;
}

static uint64_t tries_of (const pxi_job *job, const pxi_peer *peer, uint32_t device)
{
    uint64_t n = 0;
    if (job->range->tries)
        pxi_map_get (job->range->tries, key_of (peer, device), &n);
    return n;
}

bool pxi_launch_may_try (const pxi_job *job, const pxi_peer *peer, uint32_t device)
{
    return tries_of (job, peer, device) < TRIES_MAX;
}

/* Without memory the try is not counted, and so it is repeated. */
void pxi_launch_tried (pxi_core *core, pxi_job *job, const pxi_peer *peer, uint32_t device)
{
    if (!job->range->tries) {
        job->range->tries = pxi_core_alloc (core, sizeof *job->range->tries);
        if (!job->range->tries)
            return;
        pxi_map_init (job->range->tries, TRIED_MAX, core->config.seed);
    }
    pxi_map_put (job->range->tries, key_of (peer, device), tries_of (job, peer, device) + 1);
    job->range->choose = true;
}

void pxi_launch_served (pxi_core *core, pxi_job *job, const pxi_peer *peer, uint32_t device)
{
    if (job->range->tries)
        pxi_map_remove (job->range->tries, key_of (peer, device), NULL);
    if (job->range->id && !job->range->n_items &&
        job->away.n_attempts > 1) /* it could repeat a chunk */
        pxi_timer_set (core, &job->straggler->timer, pxi_straggler_timer, job, core->now_ns + 1);
    job->range->served_ns = core->now_ns;
    job->range->server = peer ? peer->record.id : core->self.id;
}

void pxi_launch_forget (pxi_core *core, pxi_job *job)
{
    if (job->range->tries)
        pxi_map_fini (job->range->tries);
    pxi_core_release (core, job->range->tries, sizeof *job->range->tries);
    job->range->tries = NULL;
    job->range->lacks_device = false;
    job->range->served_ns = core->now_ns;
}

/* Two open ranges may be reported in turn. The counts start again only for a new one, so they reach their limit. */
void pxi_launch_reported (pxi_core *core, pxi_job *job, const pxi_event *event)
{
    pxi_job_range *range = job->range;
    range->id = event->token;
    job->bystanders->wants_devices |= (range->flags & PXI_RANGE_NEEDS_DEVICE) != 0;
    if (event->token && event->token <= range->newest)
        return;
    range->newest = pxi_max (range->newest, event->token);
    pxi_launch_forget (core, job);
}

/* The chunk is not repeated on another peer for --verify: the device checks it, and so no further bytes are sent. */
void pxi_launch_cut (pxi_subtask *subtask, const pxi_take *take)
{
    subtask->range_flags = take->range_flags;
    if (!(take->range_flags & PXI_RANGE_LAUNCH))
        return;
    subtask->spec.verify_ppm = subtask->sampled ? PXI_CHUNK_VERIFIED : 0;
    subtask->sampled = false;
}

bool pxi_launch_is_newer (const pxi_job *job, const pxi_take *take)
{
    return job->range->flags && take->n_reports != job->range->n_reports;
}

/* ---- no device ------------------------------------------------------------------------------- */

static bool is_candidate (const pxi_core *core, const pxi_job *job, const pxi_peer *peer,
                          uint64_t key)
{
    bool has_devices = peer->record.flags & PXI_PEER_DEVICES;
    if (peer->leaving || peer->gone || !pxi_fit_may_ask (core, job, peer) ||
        !pxi_launch_may_try (job, peer, 0) ||
        (peer->devices && pxi_refusals_hold (&peer->devices->cannot, key, core->now_ns)))
        return false;
    if (peer->unresponsive)
        return has_devices &&
               pxi_silent_ns (core, peer->heard_ns) < 2 * pxi_detection_ns (core, peer);
    if (pxi_pick_is_able (core, peer, job))
        return has_devices || (peer->devices && peer->devices->is_willing);
    return has_devices && pxi_spread_may_get (core, job, peer) &&
           core->now_ns - job->range->served_ns < PROGRAM_NS;
}

static bool may_go_on (const pxi_core *core, const pxi_job *job)
{
    uint64_t key = pxi_device_key (job->module, job->range->task);
    if (!job->unfit_here && pxi_device_is_candidate (core, job, key))
        return true;
    for (uint32_t i = 0; !(job->range->flags & PXI_RANGE_LOCAL) && i < core->n_view; i++) {
        if (is_candidate (core, job, core->view[i], key))
            return true;
    }
    return PXI_LIST_FIND (const pxi_subtask, subtask, in_job, &job->away.subtasks,
                          subtask->range_flags && subtask->spec.task == job->range->task) != NULL;
}

static bool is_away (pxi_core *core, uint64_t id)
{
    const pxi_peer *peer = id == core->self.id ? NULL : pxi_view_find (core, id);
    if (id == core->self.id)
        return !(core->self.flags & PXI_PEER_DEVICES);
    return !peer || peer->leaving || peer->gone || peer->unresponsive ||
           !(peer->record.flags & PXI_PEER_DEVICES);
}

void pxi_launch_look (pxi_core *core, pxi_job *job)
{
    pxi_job_range *range = job->range;
    if (!(range->flags & PXI_RANGE_NEEDS_DEVICE))
        return;
    /* A device that found nothing to take waits until the range moves. Here no slot would ever move it. */
    if (core->now_ns - range->retried_ns >= LOOK_NS) {
        range->retried_ns = core->now_ns;
        range->moves++;
        range->wasted = 0;
    }
    bool lacked = range->lacks_device;
    range->lacks_device = !may_go_on (core, job);
    if (!lacked)
        range->lacks_since_ns = core->now_ns;
    const uint64_t patience_ns = range->server && is_away (core, range->server) ? PXI_RETURN_NS : 0;
    if (!range->lacks_device || pxi_silent_ns (core, range->lacks_since_ns) <
                                    pxi_max (patience_ns, core->config.detect_ns)) {
        pxi_device_wake_at (core, core->now_ns + LOOK_NS);
        return;
    }
    SAY (core, "no device can run t%u -> its launch fails", range->task);
    ACT (core, PXI_DO_RANGE, .job = job->id, .task = range->task, .count = PXI_RANK_NO,
         .token = range->id);
    range->n_items = 0;
    pxi_launch_forget (core, job);
}
