/* Needs of virtual jobs. Checked after each step of a peer:
 *
 *   need      only the root runs at a peer that does not fit
 *   guest     a guest runs only the jobs that were submitted to it
 *   stranded  a subtask that has crashed is not given back to an executor that may not run it: real executors never
 *             hand it over again */
#include "core/need.h"
#include "sim/state.h"

bool pxi_sim_need_fits (const pxi_world *world, uint32_t peer, const pxi_world_job *job)
{
    const char *facts = world->config.peers[peer].facts;
    return !job->need || !pxi_need_distance (job->need, facts ? facts : "");
}

void pxi_sim_need_runs (const pxi_sim_peer *peer, const pxi_sim_job *job, const pxi_action *run)
{
    bool may_stay = false; /* with a branch number of 0 */
    for (uint32_t i = 0; i < job->config->tree.n_numbers; i++)
        may_stay |= !job->config->tree.numbers[i] && run->attempt.resources.cpus && !run->peer;
    if (!run->root && !may_stay && !pxi_sim_need_fits (peer->world, peer->index, job->config))
        pxi_check_broken (peer, "need: a subtask at a peer without %s", job->config->need);
    if (peer->config->guest && job->config->peer != peer->index)
        pxi_check_broken (peer, "guest: runs a subtask of j%u", job->index + 1);
}

void pxi_sim_need_given_back (const pxi_sim_peer *peer, const pxi_sim_job *job,
                              const pxi_action *back)
{
    if (back->crashes && !back->flag && !pxi_sim_need_fits (peer->world, peer->index, job->config))
        pxi_check_broken (peer, "stranded: s%llu has crashed, and cannot run here",
                          (ull)back->subtask);
}

void pxi_sim_need_sent (const pxi_sim_peer *from, const pxi_message *message)
{
    if (message->kind != PXI_PROBE && !pxi_message_attempts (message).n)
        return;
    const pxi_sim_job *job = pxi_world_job_find (from->world, pxi_message_job (message));
    const char *need = message->kind == PXI_PROBE      ? message->probe.need
                       : message->kind == PXI_DISPATCH ? message->dispatch.need
                                                       : message->inherit.need;
    if (job && job->config->need && !need)
        pxi_check_broken (from, "need: %s without it", pxi_message_name (message->kind));
}
