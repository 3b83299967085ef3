/* Periodic jobs, as the agent continues them: each occurrence is a job of the world that `recurs`. */
#include "sim/state.h"

void pxi_sim_periodic_recur (pxi_sim_peer *peer, const pxi_action *action)
{
    pxi_world *world = peer->world;
    const pxi_sim_job *last = pxi_world_job_find (world, action->job);
    if (!last || last->index + 1 == world->config.n_jobs || !last[1].config->recurs)
        return;
    const pxi_payload *outcome = pxi_map_pointer (&peer->blobs, action->entry->blob);
    if (last->cancelled && outcome && outcome->ended) {
        pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_RECUR, .job = last->id});
        return;
    }
    pxi_sim_job *next = &world->jobs[last->index + 1];
    if (next->state == PXI_JOB_WAITING) {
        next->state = PXI_JOB_RUNS;
        next->cancelled = last->cancelled;
        next->id = pxi_job_occurrence (last->id, next->index);
        world->peers[next->config->peer].n_roots++;
        pxi_world_say (world, "job", "j%u follows at %s", next->index + 1, peer->name);
    }
    pxi_entry *entry = pxi_sim_zeroed (1, sizeof *entry);
    const pxi_payload input = {.node = pxi_workload_root (&next->config->tree),
                               .size_bytes = action->entry->root.size_bytes};
    *entry = *action->entry;
    entry->job = entry->root.job = next->id;
    entry->need = next->config->need;
    entry->blob = 0;
    entry->root.blob = pxi_sim_peer_blob (peer, &input);
    pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_RECUR, .entry = entry});
}
