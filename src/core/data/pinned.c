/* Steps: subtasks that work on the state of one device, and are pinned to it (docs/protocol.md, rule 18).
 *
 * The anchor of a step names the peer and the device. No other place could run it, so it is dispatched without a probe
 * or a lease, and waits in the device's queue. It starts at most once. If its device is lost, or does not take it
 * within the detection time, it ends as lost, and its task rebuilds the state elsewhere. */
#include "core/branch.h"
#include "core/bystander.h"
#include "core/data/state.h"
#include "core/devices/devices.h"
#include "core/fit.h"
#include "core/members/handshake.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/programs/programs.h"
#include "core/worker.h"

#define PAUSE_NS (20 * PXI_MS) /* between two tries */

static bool may_use_own (const pxi_core *core, const pxi_job *job)
{
    return !job->unfit_here && (core->searches_devices || core->self.flags & PXI_PEER_DEVICES);
}

static bool may_use (const pxi_core *core, const pxi_job *job, const pxi_peer *peer)
{
    return peer && !peer->leaving && !peer->gone && !peer->watch.is_dead &&
           pxi_fit_may_ask (core, job, peer) &&
           (pxi_pick_is_able (core, peer, job) || pxi_spread_may_get (core, job, peer));
}

uint32_t pxi_core_device_peers (pxi_core *core, pxi_job_id id, pxi_device_host *hosts,
                                uint32_t n_max)
{
    pxi_job *job = pxi_job_find (core, id);
    uint32_t n = 0;
    if (job)
        job->bystanders->wants_devices = true;
    if (job && n_max && may_use_own (core, job))
        hosts[n++] = (pxi_device_host){.peer = core->self.id};
    for (uint32_t i = 0; job && i < core->n_view && n < n_max; i++) {
        const pxi_peer *peer = core->view[i];
        if (!(peer->record.flags & PXI_PEER_DEVICES) || peer->unresponsive)
            continue;
        if (may_use (core, job, peer))
            hosts[n++] = (pxi_device_host){peer->record.id, peer->rtt_ns};
    }
    return n;
}

void pxi_pinned_queue (pxi_core *core, pxi_subtask *subtask)
{
    const pxi_run *run = pxi_map_pointer (&core->runs, subtask->run);
    const uint64_t drawn =
        pxi_mix64 (core->config.seed ^ pxi_mix64 (subtask->id)) % PXI_CHUNK_VERIFIED;
    subtask->state = SUBTASK_QUEUED;
    subtask->spec.n_items = 1;
    subtask->spec.verify_ppm = run && drawn < run->spec.verify_ppm ? PXI_CHUNK_VERIFIED : 0;
    if (!subtask->recipe->is_step)
        subtask->recipe->queued_ns = core->now_ns;
    subtask->recipe->is_step = true;
    pxi_list_add_last (&subtask->job->data->pinned, &subtask->recipe->in_queue);
    core->seek_pending = true;
}

/* An ordinary probe finds out whether a peer has what the job needs, and otherwise brings the reason. */
static bool dispatch (pxi_core *core, pxi_subtask *subtask, pxi_peer *peer, uint32_t device)
{
    pxi_job *job = subtask->job;
    if (!pxi_pick_is_able (core, peer, job))
        return false;
    if (pxi_fit_of (core, job, peer) != PXI_FITS) {
        if (!peer->n_questions)
            pxi_place_ask (core, job, peer, 1);
        return false;
    }
    pxi_attempt *spec =
        pxi_branch_full (subtask->branch) ? NULL : pxi_core_scratch (core, sizeof *spec);
    pxi_attempt_state *attempt = spec ? pxi_branch_attempt (core, subtask, peer, false) : NULL;
    if (!attempt)
        return false;
    *spec = subtask->spec;
    spec->device = attempt->device = device;
    SEND (
        core, peer, PXI_DISPATCH,
        .dispatch = {
            .lease = PXI_NO_LEASE, .attempts = spec, .n_attempts = 1, .need = pxi_fit_need (job)});
    return true;
}

static void try_step (pxi_core *core, pxi_recipe *recipe)
{
    pxi_subtask *subtask = recipe->subtask;
    const px_data *anchor = pxi_recipe_anchor (recipe);
    const uint32_t device = (uint32_t)anchor->spare;
    const bool is_own = anchor->holder == core->self.id;
    pxi_peer *peer = is_own ? NULL : pxi_view_find (core, anchor->holder);
    const bool may = anchor->spare <= PXI_DEVICES_MAX &&
                     (is_own ? may_use_own (core, recipe->job) : may_use (core, recipe->job, peer));
    recipe->retry_ns = core->now_ns + PAUSE_NS;
    if (is_own && core->searches_devices)
        recipe->queued_ns = core->now_ns;
    if (!may || pxi_silent_ns (core, recipe->queued_ns) > core->config.detect_ns) {
        SAY (core, "the device of step s%llu is not available -> lost", SAY_ID (subtask->id));
        pxi_branch_complete (core, subtask, &(pxi_returned){.result = PXI_RESULT_LOST}, peer);
    } else if (is_own ? pxi_device_takes_steps (core, device) &&
                            pxi_worker_redo (core, subtask, device, false)
                      : dispatch (core, subtask, peer, device)) {
        SAY (core, "step s%llu -> device %u of %s", SAY_ID (subtask->id), device,
             pxi_core_name (peer));
        subtask->state = SUBTASK_AWAY;
        pxi_list_remove (&recipe->in_queue);
    }
}

void pxi_pinned_seek (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF_SAFE (pxi_recipe, recipe, in_queue, &job->data->pinned) {
        if (core->now_ns >= recipe->retry_ns)
            try_step (core, recipe);
    }
    if (pxi_list_is_empty (&job->data->pinned))
        return;
    pxi_spread_seek (core, job);
    if (!pxi_timer_is_set (&job->data->timer) ||
        job->data->timer.node.deadline > core->now_ns + PAUSE_NS)
        pxi_timer_set (core, &job->data->timer, pxi_core_seek, job, core->now_ns + PAUSE_NS);
}
