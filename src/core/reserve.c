/* The master's side of reservations: which busy peers will offer a job their next free slot (docs/protocol.md, rule 2).
 * core/lease.c is the worker's side.
 *
 * A reservation begins with a "busy" that says so, or with a quiet question, which a busy peer does not answer. In a
 * saturated cluster, "busy" would be a third of all messages and tell nothing new. The master takes a quiet question
 * for a reservation at once. If it was lost, the reservation lapses, and another peer is asked.
 *
 * Invariant: a job has at most one reservation at a peer. */
#include "core/estimate.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/reserve.h"
#include "core/shares.h"
#include "core/state.h"

#define RESERVED_NS (2000 * PXI_MS) /* as long as the worker keeps a reservation */
/* pause before a peer is asked again that offered a slot for which no subtask was left */
#define UNUSED_NS (50 * PXI_MS)

static void end_one (pxi_job *job, uint32_t at)
{
    job->place.reserved[at] = job->place.reserved[--job->place.n_reserved];
}

void pxi_reserve_begin (pxi_core *core, pxi_job *job, uint64_t peer, uint64_t probe)
{
    if (job->place.n_reserved == PXI_RESERVE_MAX)
        return;
    pxi_view_find (core, peer)->reserved_at = (uint16_t)job->place.n_reserved;
    job->place.reserved[job->place.n_reserved++] =
        (pxi_asked_peer){peer, probe, core->now_ns + RESERVED_NS};
}

void pxi_reserve_pass_over (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    if (job->nests || job->place.n_reserved == PXI_RESERVE_MAX)
        return; /* a tree asks few peers */
    pxi_reserve_begin (core, job, peer->record.id, 0);
    job->place.reserved[job->place.n_reserved - 1].until_ns = core->now_ns + UNUSED_NS;
}

void pxi_reserve_ask (pxi_core *core, pxi_job *job, uint32_t n_wanted)
{
    while (job->place.n_reserved < n_wanted) {
        pxi_peer *peer = pxi_pick_peer (core, job, 0);
        if (!peer || pxi_fit_of (core, job, peer) != PXI_FITS ||
            !pxi_estimate_leaves (core, job, peer, NULL, job->place.surplus))
            return;
        uint64_t probe = pxi_core_new_id (core);
        SEND (core, peer, PXI_PROBE,
              .probe = {.id = probe,
                        .job = job->id,
                        .module = job->module,
                        .n_slots = 1,
                        .reserve = true,
                        .quiet = true,
                        .need = pxi_fit_need (job),
                        .owner = pxi_owner_of (job)});
        core->stats.probes_sent++;
        pxi_reserve_begin (core, job, peer->record.id, probe);
        SAY (core, "surplus -> quiet probe p%llu to %s", SAY_ID (probe), pxi_core_name (peer));
    }
}

pxi_job *pxi_reserve_refused (pxi_core *core, const pxi_peer *peer, uint64_t probe)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        for (uint32_t i = 0; i < job->place.n_reserved; i++) {
            if (job->place.reserved[i].peer != peer->record.id ||
                job->place.reserved[i].probe != probe)
                continue;
            end_one (job, i);
            return job;
        }
    }
    return NULL;
}

void pxi_reserve_end_at (pxi_job *job, const pxi_peer *peer)
{
    for (uint32_t i = job->place.n_reserved; i-- > 0;) {
        if (job->place.reserved[i].peer == peer->record.id)
            end_one (job, i);
    }
}

void pxi_reserve_lapse (const pxi_core *core, pxi_job *job)
{
    for (uint32_t i = job->place.n_reserved; i-- > 0;) {
        if (job->place.reserved[i].until_ns <= core->now_ns)
            end_one (job, i);
    }
}

uint64_t pxi_reserve_until_ns (const pxi_job *job)
{
    uint64_t first_ns = UINT64_MAX;
    for (uint32_t i = 0; i < job->place.n_reserved; i++) {
        if (job->place.reserved[i].until_ns < first_ns)
            first_ns = job->place.reserved[i].until_ns;
    }
    return first_ns;
}

bool pxi_reserve_behind_ours (pxi_core *core, const pxi_job *job)
{
    uint32_t n_behind = 0;
    for (uint32_t i = 0; i < job->place.n_reserved; i++) {
        const pxi_peer *peer = pxi_view_find (core, job->place.reserved[i].peer);
        n_behind += peer && pxi_pick_full_of_ours (peer);
    }
    return 2 * n_behind > job->place.n_reserved;
}

void pxi_reserve_end (pxi_core *core, pxi_job *job)
{
    for (uint32_t i = job->place.n_reserved; i-- > 0;) {
        uint64_t probe = job->place.reserved[i].probe;
        const pxi_peer *peer = pxi_view_find (core, job->place.reserved[i].peer);
        if (peer && probe)
            pxi_place_decline (core, peer, job->id, 0, probe);
        if (probe) /* else the peer is passed over for a while */
            end_one (job, i);
    }
}
