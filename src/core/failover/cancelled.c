/* Tombstones of cancelled jobs and series.
 *
 * The outcome of a job is not enough to keep it cancelled. It expires, and a peer that was cut off derives further
 * occurrences of a series, which have other ids. So the peer where a job ends as cancelled gives all peers a tombstone,
 * which they keep in memory and in their journals. A peer with the tombstone stops the root, and neither takes it over
 * nor derives a successor.
 *
 * A peer can miss that message. So one that has a root asks a few random peers once per detection time, unless the
 * job's outcome would still reach it. Clusters without such roots send nothing. */
#include <string.h>

#include "core/failover/failover.h"
#include "core/members/view.h"
#include "core/state.h"
#include "core/worker.h"

enum { N_ASKED = 3 };

static pxi_job_id series_of (pxi_job_id job)
{
    return pxi_job_is_periodic (job) ? pxi_job_occurrence (job, 0) : job;
}

/* Convert between the id of a job and that of its tombstone in the journal, where it must not replace the outcome. */
static pxi_job_id flip (pxi_job_id job)
{
    return (pxi_job_id){~job.origin, job.number};
}

bool pxi_core_is_cancelled (const pxi_core *core, pxi_job_id job)
{
    for (uint32_t i = 0; i < core->lasting->n_cancelled; i++) {
        if (pxi_same_job (core->lasting->cancelled[i], series_of (job)))
            return true;
    }
    return false;
}

/* Without room, the oldest tombstone of a single job goes first: a series that returns would run for ever. */
static bool add (pxi_core *core, pxi_job_id job)
{
    if (!core->lasting->cancelled)
        core->lasting->cancelled = pxi_core_alloc (core, PXI_CANCELLED_MAX * sizeof (pxi_job_id));
    pxi_job_id *all = core->lasting->cancelled;
    if (!all)
        return false;
    if (pxi_core_is_cancelled (core, job))
        return false;
    if (core->lasting->n_cancelled == PXI_CANCELLED_MAX) {
        uint32_t at = 0;
        while (at < PXI_CANCELLED_MAX && pxi_job_is_periodic (all[at]))
            at++;
        at %= PXI_CANCELLED_MAX;
        pxi_kept_record (core, &(pxi_entry){.kind = PXI_ENTRY_GONE, .job = flip (all[at])});
        memmove (all + at, all + at + 1, (--core->lasting->n_cancelled - at) * sizeof *all);
    }
    all[core->lasting->n_cancelled++] = series_of (job);
    return true;
}

void pxi_cancelled_restore (pxi_core *core, const pxi_entry *entry)
{
    add (core, flip (entry->job));
}

static void learn (pxi_core *core, pxi_job_id job)
{
    if (add (core, job))
        pxi_kept_record (core,
                         &(pxi_entry){.kind = PXI_ENTRY_CANCELLED, .job = flip (series_of (job))});
    PXI_LIST_EACH_OF_SAFE (pxi_kept_root, kept, in_core, &core->lasting->roots) {
        if (kept->runs && pxi_same_job (series_of (kept->job), series_of (job)))
            pxi_worker_cancel_job (core, &(pxi_event){.job = kept->job});
    }
}

void pxi_cancelled_announce (pxi_core *core, pxi_job_id job)
{
    learn (core, job);
    for (uint32_t i = 0; i < core->n_view; i++) {
        if (pxi_view_responsive (core->view[i]))
            SEND (core, core->view[i], PXI_HEIR, .heir = {.word = PXI_HEIR_CANCELLED, .job = job});
    }
}

/* A root from the journal asks more often until it may be taken over. */
void pxi_cancelled_ask (pxi_core *core, pxi_kept_root *kept)
{
    if (!kept->has_root || core->now_ns < kept->check_ns)
        return;
    const uint64_t first = pxi_mix64 (core->now_ns ^ kept->ask) >> 1;
    for (uint32_t i = 0, n = 0; i < core->n_view && n < N_ASKED; i++) {
        const pxi_peer *peer = core->view[(first + i) % core->n_view];
        if (!pxi_view_responsive (peer))
            continue;
        SEND (core, peer, PXI_HEIR, .heir = {.word = PXI_HEIR_CHECKS, .job = kept->job});
        n++;
        if (core->now_ns >= kept->asks_from_ns)
            kept->check_ns = core->now_ns + core->config.detect_ns;
    }
}

bool pxi_cancelled_message (pxi_core *core, const pxi_peer *from, const pxi_heir_message *heir)
{
    if (heir->word == PXI_HEIR_CANCELLED)
        learn (core, heir->job);
    else if (heir->word != PXI_HEIR_CHECKS)
        return false;
    else if (pxi_view_responsive (from) && pxi_core_is_cancelled (core, heir->job))
        SEND (core, from, PXI_HEIR, .heir = {.word = PXI_HEIR_CANCELLED, .job = heir->job});
    else
        pxi_mismatch_tell_outcome (core, from, heir->job);
    return true;
}
