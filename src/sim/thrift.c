/* Invariants of large payloads, in worlds where nothing goes wrong: what is on its way is neither given up nor done or
 * sent again.
 *
 *   kept        no attempt is given up
 *   repeated    no subtask begins anew whose result will have arrived within a part of its run time, unless programs
 *               travel too
 *   piled       no more inputs are on their way to a peer than it has slots, beside those that are sent early
 *
 * In sim/check also `fetched` and `held`. */

#include "sim/state.h"

enum { PAYS_PART = 4 };         /* the core's estimates of run and transfer may be off by two */
#define MOVES_NS (100 * PXI_MS) /* bytes that came so recently still do */

bool pxi_thrift_applies (const pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    return config->network.parts && !config->calm_ns && !config->short_of_memory;
}

static bool began_now (const pxi_sim_peer *peer, const pxi_away_look *looks, uint32_t n,
                       uint64_t subtask)
{
    for (uint32_t i = 0; i < n; i++) {
        if (looks[i].key.subtask == subtask && looks[i].sent_ns == pxi_sim_peer_now_ns (peer))
            return true;
    }
    return false;
}

/* Return the mean time of the shortest tasks. */
static uint64_t mean_ns (const pxi_world *world)
{
    uint64_t least_ns = UINT64_MAX / 1000;
    for (uint32_t i = 0; i < world->config.n_jobs; i++)
        least_ns = pxi_min (least_ns, world->config.jobs[i].tree.leaf.mean_ns);
    return least_ns;
}

/* Their files share the links: a result may need longer than its worker could have let expect. */
static bool programs_travel (const pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        if (world->config.jobs[i].program)
            return true;
    }
    return false;
}

void pxi_thrift_extra (pxi_sim_peer *peer, const pxi_away_look *looks, uint32_t n)
{
    pxi_world *world = peer->world;
    uint64_t now_ns = world->time.now_ns, said_ns = world->config.core.detect_ns / 2;
    uint64_t pays_ns = mean_ns (world) * 1000 / peer->config->speed_permille / PAYS_PART;
    if (!pxi_thrift_applies (world) || programs_travel (world))
        return;
    PXI_LIST_EACH_OF (pxi_parcel, parcel, in_transfers, &world->transfers) {
        bool moves = parcel->reported_ns && now_ns - parcel->reported_ns <= MOVES_NS;
        if (parcel->to != peer->index || pxi_message_results (&parcel->message).n != 1 || !moves ||
            now_ns - parcel->begun_ns < said_ns ||
            (double)parcel->left_bytes * (double)(now_ns - parcel->begun_ns) >
                (double)pays_ns * (double)(parcel->size_bytes - parcel->left_bytes))
            continue;
        uint64_t subtask = pxi_message_results (&parcel->message).items[0].key.subtask;
        if (began_now (peer, looks, n, subtask))
            pxi_check_broken (peer, "repeated: s%llu, whose result arrives from w%u", (ull)subtask,
                              parcel->from + 1);
    }
}

void pxi_thrift_input (pxi_world *world, const pxi_parcel *parcel)
{
    uint32_t n = 0, slots = world->config.peers[parcel->to].slots;
    if (!pxi_message_attempts (&parcel->message).n || world->config.notice_ns ||
        !pxi_thrift_applies (world))
        return;
    PXI_LIST_EACH_OF (pxi_parcel, other, in_transfers, &world->transfers) {
        n += other->from == parcel->from && other->to == parcel->to &&
             pxi_message_attempts (&other->message).n &&
             !(other->message.kind == PXI_PROBE && other->message.probe.early);
    }
    if (n > slots)
        pxi_check_broken (&world->peers[parcel->from],
                          "piled: %u inputs are on their way to w%u, which has %u slots", n,
                          parcel->to + 1, slots);
}

void pxi_thrift_quiet (const pxi_sim_peer *peer)
{
    px_stats stats = {0};
    pxi_core_stats (peer->core, &stats);
    if (stats.attempts_lost && pxi_thrift_applies (peer->world))
        pxi_check_broken (peer, "kept: %llu attempts are given up, though nothing went wrong",
                          (ull)stats.attempts_lost);
}
