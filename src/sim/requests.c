/* Requests: how often each is evaluated, whoever asks for it.
 *
 * An evaluation is lost if it is cancelled or fails, if its peer crashes or stands still, or if its result is gone with
 * the only peer that had it. After each loss one more evaluation is due; any other one is a repetition. */
#include <stdlib.h>

#include "core/requests/name.h"
#include "sim/state.h"

struct pxi_evaluated {
    pxi_request_name name;
    uint32_t n_running, n_done; /* not counting those that were lost */
    uint32_t peer;              /* that began the last one */
};

static struct pxi_evaluated *find (pxi_world *world, const pxi_request_name *name)
{
    uint64_t number = 0;
    pxi_map_get (&world->evaluated_by_name, pxi_request_key (name), &number);
    if (number)
        return &world->evaluated[number - 1];
    uint32_t n = pxi_map_size (&world->evaluated_by_name);
    if ((n & (n - 1)) == 0) /* a power of two: it is full */
        world->evaluated = realloc (world->evaluated, (n ? 2 * n : 1) * sizeof *world->evaluated);
    PXI_ASSERT (world->evaluated);
    bool put = pxi_map_put (&world->evaluated_by_name, pxi_request_key (name), n + 1);
    PXI_ASSERT (put);
    world->evaluated[n] = (struct pxi_evaluated){.name = *name};
    return &world->evaluated[n];
}

/* Return whether nothing explains a repetition: all peers know each other, and nothing is lost, late or begun again. */
static bool is_exact (const pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    bool exact = !config->calm_ns && !config->n_faults && !config->short_of_memory &&
                 !config->core.speculation && config->core.view_max >= config->n_peers &&
                 20 * world->slowest_ns < config->core.detect_ns;
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        const pxi_world_job *job = &config->jobs[i];
        bool loses =
            job->tree.back_to || job->tree.fail_ppm || job->tree.first_ppm || job->crash_times;
        exact = exact && !loses && job->at_ns >= 5 * config->core.gossip_ns;
    }
    return exact;
}

static bool is_known (const pxi_world *world, const pxi_request_name *name,
                      const pxi_sim_peer *except)
{
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        if (peer != except && peer->up && !peer->paused_until_ns &&
            pxi_core_knows (peer->core, name))
            return true;
    }
    return false;
}

void pxi_sim_request_evaluated (pxi_sim_peer *peer, const pxi_request_name *name,
                                pxi_evaluation what)
{
    pxi_world *world = peer->world;
    struct pxi_evaluated *evaluated = find (world, name);
    if (what != PXI_EVALUATION_BEGUN) {
        world->report.n_evaluations_lost += what == PXI_EVALUATION_LOST && evaluated->n_running;
        evaluated->n_running -= evaluated->n_running > 0;
        evaluated->n_done += what == PXI_EVALUATION_DONE;
        return;
    }
    bool again = evaluated->n_running || evaluated->n_done;
    world->report.n_evaluations++;
    world->report.n_repeated += again;
    if (again && is_exact (world))
        pxi_check_broken (peer, "once: request %04x is evaluated again", pxi_request_mark (name));
    evaluated->n_running++;
    evaluated->peer = peer->index;
}

void pxi_sim_request_peer_lost (pxi_sim_peer *peer)
{
    pxi_world *world = peer->world;
    for (uint32_t i = 0; i < pxi_map_size (&world->evaluated_by_name); i++) {
        struct pxi_evaluated *evaluated = &world->evaluated[i];
        bool runs = evaluated->n_running && evaluated->peer == peer->index;
        bool gone = evaluated->n_done && !is_known (world, &evaluated->name, peer);
        world->report.n_evaluations_lost += runs + gone;
        evaluated->n_running -= runs;
        evaluated->n_done = gone ? 0 : evaluated->n_done;
    }
}
