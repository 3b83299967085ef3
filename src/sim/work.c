/* Invariants of the total work, in worlds of one job with a tree of forks, on equal hosts and a sound network.
 *
 *   work        without a fault, all hosts together compute at most 1.1 times the serial work. Each lost or paused host
 *               adds what it has computed itself, and one detection time for each slot
 *   accounted   the slot time that the root's peer reports is what all hosts have spent, exactly if no attempt was
 *               given up. The time of the others is estimated, and may be off by as much as may be wasted */
#include "core/members/detection.h"
#include "sim/state.h"

enum { SPARE_PART = 10 };

static bool is_loss (const pxi_fault *fault)
{
    return fault->kind == PXI_FAULT_CRASH || fault->kind == PXI_FAULT_PAUSE ||
           fault->kind == PXI_FAULT_DRAIN;
}

static bool applies (const pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    for (uint32_t i = 0; i < config->n_peers; i++) {
        if (config->peers[i].speed_permille != config->peers[0].speed_permille)
            return false;
    }
    return config->counts_work && config->n_jobs == 1 && config->jobs->tree.kind == PXI_TREE_FORK &&
           world->jobs->state == PXI_JOB_DONE && !world->work.is_unbounded &&
           !config->network.loss_ppm;
}

void pxi_sim_work_fault (pxi_world *world, const pxi_fault *fault)
{
    world->work.is_unbounded |= !is_loss (fault);
    if (!is_loss (fault))
        return;
    world->work.n_losses++;
    world->work.lost_ns += world->peers[fault->peer].worked_ns;
}

void pxi_sim_work_before_step (pxi_sim_peer *peer, const pxi_event *event)
{
    if (event->kind != PXI_EV_FINISHED)
        return;
    const pxi_sim_executor *executor = pxi_sim_peer_executor (peer, event->job);
    if (executor && executor->root == event->run)
        peer->world->report.reported_ns =
            event->run_ns + pxi_core_overhead (peer->core, event->job).below_ns;
}

void pxi_sim_work_check (pxi_world *world)
{
    if (!applies (world))
        return;
    const pxi_world_report *report = &world->report;
    const pxi_sim_peer *root = &world->peers[world->config.jobs->peer];
    uint64_t n_slots = 0;
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        n_slots += world->config.peers[i].slots;
    const uint64_t detected_ns = world->work.n_losses * n_slots * world->config.core.detect_ns;
    const uint64_t allowed_ns = report->done_ns / SPARE_PART + world->work.lost_ns + detected_ns;
    if (report->wasted_ns > allowed_ns)
        pxi_check_broken (root, "work: %llu ms are wasted beside %llu ms, and %llu ms may be",
                          (ull)(report->wasted_ns / PXI_MS), (ull)(report->done_ns / PXI_MS),
                          (ull)(allowed_ns / PXI_MS));
    const uint64_t spent_ns = report->done_ns + report->wasted_ns;
    const uint64_t error_ns =
        pxi_max (spent_ns, report->reported_ns) - pxi_min (spent_ns, report->reported_ns);
    const bool is_exact = !report->wasted_ns && !world->work.n_losses;
    if (error_ns > (is_exact ? 0 : allowed_ns))
        pxi_check_broken (root, "accounted: %llu ms of slot time are reported, for %llu ms",
                          (ull)(report->reported_ns / PXI_MS), (ull)(spent_ns / PXI_MS));
}
