/* Upgrades of virtual peers. Messages between different versions are lost (sim/peer.c), and each side hears the
 * refusals of the other as often as an agent asks for them.
 *
 *   versions    a root does not run under two versions at once */
#include "sim/state.h"

static void check_roots (pxi_sim_peer *one, const pxi_sim_peer *other)
{
    const pxi_world *world = one->world;
    for (const pxi_sim_job *job = world->jobs; job < world->jobs + world->config.n_jobs; job++) {
        if (pxi_core_root (one->core, job->id).runs && pxi_core_root (other->core, job->id).runs)
            pxi_check_broken (one, "versions: the root of j%u also runs at %s", job->index + 1,
                              other->name);
    }
}

static void exchange_refusals (void *owner)
{
    pxi_world *world = owner;
    const pxi_sim_peer *end = world->peers + world->config.n_peers;
    for (pxi_sim_peer *peer = world->peers; peer < end; peer++) {
        for (const pxi_sim_peer *other = world->peers; other < end; other++) {
            if (!peer->up || !other->up || peer->n_upgrades == other->n_upgrades)
                continue;
            check_roots (peer, other);
            pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_MISMATCH,
                                                  .peer = other->id,
                                                  .address = pxi_sim_peer_address (other),
                                                  .count = pxi_sim_version (other)});
        }
    }
    pxi_alarm_set (&world->time, &world->refusals, exchange_refusals, world,
                   world->time.now_ns + world->config.core.detect_ns / 2);
}

uint16_t pxi_sim_version (const pxi_sim_peer *peer)
{
    return (uint16_t)(1 + peer->n_upgrades);
}

void pxi_sim_upgrade (pxi_sim_peer *peer)
{
    PXI_ASSERT (!peer->up);
    peer->n_upgrades++;
    if (!pxi_alarm_is_set (&peer->world->refusals))
        exchange_refusals (peer->world);
}
