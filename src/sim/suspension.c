/* Suspended tasks, as commands have them: the youngest bursts of an executor stand still, except cancelled ones. */
#include "sim/state.h"

void pxi_sim_suspension_apply (pxi_sim_executor *executor)
{
    pxi_sim_peer *peer = executor->peer;
    pxi_time *time = &peer->world->time;
    uint32_t n_left = executor->n_suspended;
    PXI_LIST_EACH_OF (pxi_burst, burst, in_executor, &executor->bursts) {
        const bool stands = n_left && !burst->cancelled;
        n_left -= stands;
        if (stands && !burst->left_ns) {
            burst->left_ns = pxi_above (pxi_alarm_at_ns (&burst->alarm), time->now_ns) + 1;
            burst->from_ns -= pxi_sim_peer_own_ns (peer);
            pxi_alarm_clear (time, &burst->alarm);
        } else if (!stands && burst->left_ns) {
            burst->from_ns += pxi_sim_peer_own_ns (peer);
            pxi_sim_peer_set_burst (peer, burst, time->now_ns + burst->left_ns);
            burst->left_ns = 0;
            pxi_sim_idle_starts (peer, &(pxi_resources){.cpus = burst->cpus});
        }
    }
}

uint32_t pxi_world_n_running (const pxi_world *world, uint32_t job)
{
    uint32_t n = 0;
    for (const pxi_sim_peer *peer = world->peers; peer < world->peers + world->config.n_peers;
         peer++) {
        const pxi_sim_executor *executor =
            peer->up ? pxi_sim_peer_executor (peer, world->jobs[job].id) : NULL;
        if (!executor)
            continue;
        PXI_LIST_EACH_OF (const pxi_burst, burst, in_executor, &executor->bursts)
            n += !burst->left_ns;
    }
    return n;
}
