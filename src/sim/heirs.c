/* Jobs with copies:
 *
 *   answer      their outcome is the same wherever it is heard
 *   inherited   when all is calm: another peer has the root and all that had ended a while ago, if any can
 *   one         when all is calm: a root does not go on at two peers
 *
 * They end as long as a peer has their root, which is a matter of patience (sim/world.c).
 *
 * If a job was cancelled or its tasks crash, two roots that run at once may end differently, and each tells its own
 * peer. */
#include "sim/state.h"

/* Return the outcome of a root, for its heirs, and set its code. `ended`: it was cancelled or crashed. */
uint64_t pxi_sim_heir_blob (pxi_sim_peer *peer, pxi_event *finished)
{
    const pxi_payload *payload =
        finished->blob ? pxi_map_pointer (&peer->blobs, finished->blob) : NULL;
    pxi_payload outcome =
        payload ? *payload : (pxi_payload){.result = finished->result, .size_bytes = 8};
    outcome.ended = !payload || payload->cancelled;
    finished->err = outcome.cancelled ? PX_ECANCELLED : PX_OK;
    outcome.cancelled = false;
    return pxi_sim_peer_blob (peer, &outcome);
}

static void check_same (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_payload *payload)
{
    pxi_world *world = peer->world;
    bool lost = payload->made.lost && (job->config->tree.once_levels || job->config->tree.data_ppm);
    bool sure = !job->cancelled && !job->config->crash_times && !world->falsified && !lost;
    bool answer = !payload->ended && payload->hash == job->serial.hash &&
                  payload->result == job->serial.result;
    if (sure && !answer)
        pxi_check_broken (peer, "answer: job j%u gives %016llx (%d), serial gives %016llx (%d)",
                          job->index + 1, (ull)payload->hash, payload->result,
                          (ull)job->serial.hash, job->serial.result);
}

void pxi_sim_heir_complete (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action,
                            const pxi_payload *payload)
{
    const pxi_payload ended = {.ended = true, .result = action->result};
    bool crashed = action->result == PXI_RESULT_CRASHED;
    if (payload && !payload->cancelled)
        pxi_sim_heir_outcome (peer, job, payload);
    else if (crashed || job->cancelled)
        pxi_sim_heir_outcome (peer, job, &ended);
    else /* its peer leaves or is full, and an heir may go on */
        pxi_sim_heir_peer_lost (peer->world);
}

void pxi_sim_heir_outcome (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_payload *payload)
{
    check_same (peer, job, payload);
    pxi_world_say (peer->world, peer->name, "(its application hears the outcome)");
    job->n_informed++;
    pxi_world_job_over (peer->world, job, payload->ended ? PXI_JOB_ENDED : PXI_JOB_DONE);
}

/* Return whether a peer has the root, or has it on disk and will start again. */
static bool is_kept (const pxi_world *world, const pxi_sim_job *job)
{
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        if (peer->up ? pxi_core_root (peer->core, job->id).there
                     : peer->returns && !world->calm && pxi_sim_journal_has_root (peer, job->id))
            return true;
    }
    return false;
}

void pxi_sim_heir_peer_lost (pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        pxi_sim_job *job = &world->jobs[i];
        if (job->config->copies && job->state == PXI_JOB_RUNS && !is_kept (world, job))
            pxi_world_job_over (world, job, PXI_JOB_ENDED);
    }
}

void pxi_world_want_outcome (pxi_world *world, uint32_t index, uint32_t job)
{
    pxi_sim_peer *peer = &world->peers[index];
    const pxi_event want = {.kind = PXI_EV_OUTCOME, .job = world->jobs[job].id};
    PXI_ASSERT (peer->up);
    PXI_ASSERT (job < world->config.n_jobs);
    pxi_sim_peer_event (peer, &want);
}

uint32_t pxi_world_n_informed (const pxi_world *world, uint32_t job)
{
    PXI_ASSERT (job < world->config.n_jobs);
    return world->jobs[job].n_informed;
}

/* ---- when all is calm ------------------------------------------------------------------------ */

static pxi_sim_holders find_holders (const pxi_world *world, const pxi_sim_job *job)
{
    pxi_sim_holders holders = {0};
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        const pxi_root_look look =
            peer->up ? pxi_core_root (peer->core, job->id) : (pxi_root_look){0};
        if (look.runs) {
            holders.n_running++;
            holders.runner = i;
            holders.n_finished = look.n_finished;
        } else if (look.there) {
            holders.n_others++;
            holders.n_inherited = (uint32_t)pxi_max (holders.n_inherited, look.n_finished);
        }
    }
    return holders;
}

static bool can_inherit (const pxi_sim_job *job, const pxi_peer_look *look)
{
    bool has_module = false;
    for (uint32_t i = 0; i < look->record.n_modules; i++)
        has_module |= look->record.modules[i] == pxi_sim_program_module (job->config);
    return has_module && !look->unresponsive && !look->leaving;
}

/* Return whether the peer knows another one that can go on with the job. One that is gone might be chosen first, so
 * then the answer is no. */
static bool knows_heir (const pxi_world *world, const pxi_sim_job *job, const pxi_sim_peer *peer)
{
    bool found = false;
    for (uint32_t i = 0, n = pxi_sim_peer_view (peer); i < n; i++) {
        const pxi_peer_look *look = &world->peer_looks[i];
        if (!can_inherit (job, look))
            continue;
        if (look->record.id > world->config.n_peers || !world->peers[look->record.id - 1].up)
            return false;
        found = true;
    }
    return found;
}

static uint32_t n_known (const pxi_world *world, const pxi_sim_peer *peer)
{
    uint32_t n_there = 0;
    for (uint32_t i = 0, n = pxi_sim_peer_view (peer); i < n; i++)
        n_there += !world->peer_looks[i].unresponsive && !world->peer_looks[i].leaving;
    return n_there;
}

/* Return whether all peers that run the root know all others: else they may ask different homes. */
static bool views_agree (const pxi_world *world, const pxi_sim_job *job)
{
    uint32_t n_up = 0;
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        n_up += world->peers[i].up && !world->peers[i].leaving;
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        if (peer->up && pxi_core_root (peer->core, job->id).runs &&
            n_known (world, peer) + 1 != n_up)
            return false;
    }
    return true;
}

/* One peer is found to be lost, another one chosen, and what it lacks travels there, a message at a time. */
static uint64_t settled_within_ns (const pxi_world *world, const pxi_sim_job *job)
{
    uint64_t n_trips = 2 + job->seen.n_finished / PXI_RESULTS_MAX;
    return 4 * n_trips * world->slowest_ns + 3 * world->config.core.detect_ns +
           8 * world->config.notice_ns + PXI_SECOND;
}

static void sweep_job (pxi_world *world, pxi_sim_job *job)
{
    const pxi_sim_holders holders = find_holders (world, job), seen = job->seen;
    const pxi_sim_peer *runner = &world->peers[holders.runner];
    bool same = holders.n_running && holders.n_running == seen.n_running &&
                holders.runner == seen.runner && !runner->leaving &&
                knows_heir (world, job, runner) &&
                (holders.n_running == 1 || views_agree (world, job)) && job->looked_ns;
    if (same && world->time.now_ns - job->looked_ns < settled_within_ns (world, job))
        return;
    job->looked_ns = world->time.now_ns;
    job->seen = holders;
    if (!same)
        return;
    if (holders.n_running > 1)
        pxi_check_broken (runner, "one: the root of j%u runs at %u peers", job->index + 1,
                          holders.n_running);
    if (!holders.n_others || holders.n_inherited < seen.n_finished)
        pxi_check_broken (runner, "inherited: %u peers have the root of j%u, with %u of %u results",
                          holders.n_others, job->index + 1, holders.n_inherited, seen.n_finished);
}

void pxi_sim_heir_sweep (pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_jobs;
         i++) { /* tombstones may arrive without the outcome */
        pxi_sim_job *job = &world->jobs[i];
        if (job->config->copies && job->cancelled && job->state == PXI_JOB_RUNS &&
            !is_kept (world, job))
            pxi_world_job_over (world, job, PXI_JOB_ENDED);
    }
    for (uint32_t i = 0; i < world->config.n_jobs && world->calm && !world->config.short_of_memory;
         i++) {
        pxi_sim_job *job = &world->jobs[i];
        if (job->config->copies && job->state == PXI_JOB_RUNS)
            sweep_job (world, job);
    }
}
