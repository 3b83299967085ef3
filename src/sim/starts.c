/* Start times of jobs, as the agent handles them (agent/failover/starts.c): a peer holds a root back until its wall
 * clock has reached the start.
 *
 *   start       no root begins before a wall clock has reached its start, and none that has begun waits again
 *
 * The wall clocks of peers differ, and faults set them. */
#include <stdlib.h>

#include "core/failover/start.h"
#include "sim/state.h"

#define EPOCH_NS (UINT64_C (1) << 60) /* Unix time at the beginning of the world */

typedef struct start {
    pxi_alarm alarm;
    pxi_list in_peer;
    pxi_sim_peer *peer;
    pxi_sim_job *job;
    pxi_action action;   /* RUN */
    pxi_action slots;    /* the last SLOTS of its job */
    uint64_t counted_ns; /* when intervals add up to the start, for PXI_WRONG_START */
} start_t;

static uint64_t wall_ns (const pxi_sim_peer *peer)
{
    return EPOCH_NS + peer->world->time.now_ns + (uint64_t)peer->wall_ahead_ns;
}

/* Return when the root may begin at the peer; 0 = at once. */
static uint64_t start_of (const pxi_sim_peer *peer, const pxi_sim_job *job)
{
    const pxi_world_job *config = job->config;
    bool is_left = config->leave_ns && peer == &peer->world->peers[config->peer];
    uint64_t left_ns = is_left ? config->at_ns + config->leave_ns : 0;
    uint64_t start_ns = pxi_max (left_ns, config->start_ns);
    return start_ns ? EPOCH_NS + start_ns : 0;
}

/* Return how long until the next look; 0 = the root begins. */
static uint64_t wait_ns (const start_t *start)
{
    const pxi_world *world = start->peer->world;
    if (world->config.wrong == PXI_WRONG_START)
        return pxi_above (start->counted_ns, world->time.now_ns);
    return pxi_start_wait_ns (start_of (start->peer, start->job), wall_ns (start->peer));
}

/* The core hears this before anything that the root does. */
static void begins (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action)
{
    if (!action->begun && wall_ns (peer) < start_of (peer, job))
        pxi_check_broken (peer, "start: the root of j%u begins %llu ms early", job->index + 1,
                          (ull)((start_of (peer, job) - wall_ns (peer)) / PXI_MS));
    job->n_begun++;
    pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_START, .run = action->run});
}

static void look (void *owner);

static void set_alarm (start_t *start)
{
    pxi_time *time = &start->peer->world->time;
    uint64_t at_ns = start->peer->paused_until_ns ? start->peer->paused_until_ns
                                                  : time->now_ns + wait_ns (start);
    pxi_alarm_set (time, &start->alarm, look, start, at_ns);
}

bool pxi_sim_start_holds (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *action)
{
    if (!job->config->start_ns && !job->config->leave_ns)
        return false;
    uint64_t left_ns = pxi_above (start_of (peer, job), wall_ns (peer));
    if (action->begun || !left_ns) {
        begins (peer, job, action);
        return false;
    }
    start_t *start = pxi_sim_zeroed (1, sizeof *start);
    start->peer = peer;
    start->job = job;
    start->action = *action;
    start->counted_ns = peer->world->time.now_ns + left_ns;
    pxi_list_add_last (&peer->starts, &start->in_peer);
    set_alarm (start);
    pxi_sim_peer_tell (peer, &(pxi_event){.kind = PXI_EV_START, .run = action->run, .flag = true});
    return true;
}

void pxi_sim_start_slots (pxi_sim_peer *peer, const pxi_action *action)
{
    PXI_LIST_EACH_OF (start_t, start, in_peer, &peer->starts) {
        if (pxi_same_job (start->action.job, action->job))
            start->slots = *action;
    }
}

void pxi_sim_start_executor (pxi_sim_peer *peer, pxi_sim_executor *executor)
{
    PXI_LIST_EACH_OF (start_t, start, in_peer, &peer->starts) {
        if (pxi_same_job (start->action.job, executor->job->id) &&
            start->slots.kind == PXI_DO_SLOTS)
            pxi_virtual_slots (executor->virtual, start->slots.count, start->slots.run);
    }
}

static void start_free (start_t *start)
{
    pxi_alarm_clear (&start->peer->world->time, &start->alarm);
    pxi_list_remove (&start->in_peer);
    free (start);
}

static void look (void *owner)
{
    start_t *start = owner;
    pxi_sim_peer *peer = start->peer;
    if (peer->paused_until_ns || wait_ns (start)) {
        set_alarm (start);
        return;
    }
    begins (peer, start->job, &start->action);
    pxi_sim_peer_run (peer, start->job, &start->action);
    start_free (start);
    pxi_sim_peer_notices_due (peer);
}

bool pxi_sim_start_stop (pxi_sim_peer *peer, uint64_t run)
{
    PXI_LIST_EACH_OF (start_t, start, in_peer, &peer->starts) {
        if (start->action.run != run)
            continue;
        pxi_event ended = {
            .kind = PXI_EV_FINISHED, .run = run, .result = PXI_RESULT_FAILED, .size_bytes = 8};
        ended.blob = pxi_sim_peer_blob (
            peer, &(pxi_payload){.result = PXI_RESULT_FAILED, .cancelled = true});
        if (start->job->config->copies) {
            ended.outcome = pxi_sim_heir_blob (peer, &ended);
            ended.outcome_bytes = ended.size_bytes;
        }
        pxi_sim_peer_tell (peer, &ended);
        start_free (start);
        return true;
    }
    return false;
}

void pxi_sim_start_forget (pxi_sim_peer *peer)
{
    for (pxi_list *link; (link = pxi_list_first (&peer->starts));)
        start_free (PXI_LIST_ENTRY (link, start_t, in_peer));
}

uint64_t pxi_sim_start_left_ns (const pxi_world *world)
{
    uint64_t most_ns = 0;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        const pxi_sim_job *job = &world->jobs[i];
        bool over = job->state == PXI_JOB_DONE || job->state == PXI_JOB_ENDED;
        for (uint32_t k = 0; k < world->config.n_peers && !over; k++) {
            const pxi_sim_peer *peer = &world->peers[k];
            most_ns = pxi_max (most_ns, pxi_above (start_of (peer, job), wall_ns (peer)));
        }
    }
    return most_ns;
}

uint32_t pxi_world_n_begun (const pxi_world *world, uint32_t job)
{
    PXI_ASSERT (job < world->config.n_jobs);
    return world->jobs[job].n_begun;
}
