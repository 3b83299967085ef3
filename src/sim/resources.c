/* Invariants of CPUs, memory and GPUs, which hold in every scenario.
 *
 *   stated      a subtask runs with the resources that it has stated, however it came to run; an estimate shrinks
 *   overcommit  the tasks that compute fit the slots of their peer, except for one of each root; the memory of all
 *               started tasks fits, and no two have the same GPU, unless one of them waits for subtasks
 *   starved     without faults, no size of a job waits for many times as long as the longest task, unless its user
 *               has a more urgent job */
#include <stdlib.h>

#include "sim/state.h"

enum { STARVED_RUNS = 64, STARVED_DETECTS = 4 };
#define STARVED_NS (20 * PXI_SECOND)

static void check_space (const pxi_sim_peer *peer, const pxi_action *run)
{
    const pxi_resources *size = &run->attempt.resources;
    uint64_t memory_mib = size->memory_mib, gpus = 0;
    const bool has_borrower =
        (size->flags & PXI_RESOURCES_NESTED) ||
        PXI_LIST_FIND (const pxi_sim_holding, other, in_peer, &peer->holdings, other->may_borrow);
    PXI_LIST_EACH_OF (const pxi_sim_holding, other, in_peer, &peer->holdings) {
        if ((other->may_lend && has_borrower) || peer->world->time.now_ns >= other->lapse_ns)
            continue;
        memory_mib += other->memory_mib;
        gpus |= other->gpus;
    }
    if (size->memory_mib && memory_mib > peer->config->memory_mib)
        pxi_check_broken (peer, "overcommit: %llu MiB of %u", (ull)memory_mib,
                          peer->config->memory_mib);
    if ((run->gpus & gpus) || run->gpus >> peer->config->n_gpus ||
        __builtin_popcountll (run->gpus) != size->gpus)
        pxi_check_broken (peer,
                          "overcommit: GPUs %llx for a task that needs %u, while %llx are in use",
                          (ull)run->gpus, size->gpus, (ull)gpus);
}

void pxi_sim_resources_run (pxi_sim_peer *peer, pxi_sim_job *job, const pxi_action *run)
{
    const pxi_payload *input = pxi_map_pointer (&peer->blobs, run->attempt.blob);
    if (!input || !input->node.is_sized)
        return;
    const pxi_resources stated = pxi_workload_resources (&job->config->tree, &input->node),
                        *got = &run->attempt.resources;
    job->served |= pxi_workload_size_bit (stated.cpus);
    const bool is_stated = stated.lapse_s
                               ? got->cpus <= stated.cpus && got->memory_mib <= stated.memory_mib
                               : got->cpus == pxi_min (stated.cpus, peer->config->slots) &&
                                     got->memory_mib == stated.memory_mib;
    if (!is_stated || got->gpus != stated.gpus)
        pxi_check_broken (peer, "stated: s%llu runs without its resources",
                          (ull)run->attempt.key.subtask);
    check_space (peer, run);
    pxi_shape shape;
    pxi_workload_shape (&job->config->tree, &input->node, &shape);
    pxi_sim_holding *held = pxi_sim_zeroed (1, sizeof *held);
    *held = (pxi_sim_holding){.job = job,
                              .run = run->run,
                              .since_ns = peer->world->time.now_ns,
                              .lapse_ns = stated.lapse_s ? peer->world->time.now_ns +
                                                               stated.lapse_s * PXI_SECOND
                                                         : UINT64_MAX,
                              .cpus = got->cpus,
                              .gpus = run->gpus,
                              .memory_mib = got->memory_mib,
                              .may_borrow = got->flags & PXI_RESOURCES_NESTED,
                              .may_lend = shape.n_rounds || input->node.n_named};
    pxi_list_add_last (&peer->holdings, &held->in_peer);
    pxi_sim_idle_starts (peer, got);
}

void pxi_sim_resources_release (pxi_sim_peer *peer, uint64_t run)
{
    PXI_LIST_EACH_OF_SAFE (pxi_sim_holding, held, in_peer, &peer->holdings) {
        if (run && held->run != run)
            continue;
        pxi_list_remove (&held->in_peer);
        free (held);
    }
}

/* Threads take allowed slots without asking. If the core withdraws one before it hears of that, nobody is at fault. */
void pxi_sim_resources_slots (pxi_sim_executor *executor, uint32_t allowed)
{
    pxi_virtual_look look;
    pxi_virtual_read (executor->virtual, &look);
    executor->has_raced =
        look.executing &&
        (executor->has_raced || look.executing > pxi_max (allowed, executor->heard_active));
}

void pxi_sim_resources_check (const pxi_sim_peer *peer, uint32_t n_roots)
{
    const uint32_t slots = peer->config->slots;
    uint32_t cpus = 0;
    PXI_LIST_EACH_OF (const pxi_sim_executor, executor, in_peer, &peer->executors) {
        const bool is_reserved = !executor->job->config->tree.least.lapse_s;
        PXI_LIST_EACH_OF (const pxi_burst, burst, in_executor, &executor->bursts) {
            if (!burst->left_ns && !burst->cancelled && !executor->has_raced)
                cpus += burst->cpus && is_reserved ? pxi_min (burst->cpus, slots) : 1;
        }
    }
    if (cpus > slots + n_roots && !peer->world->config.notice_ns)
        pxi_check_broken (peer, "overcommit: tasks compute on %u CPUs of %u", cpus, slots);
}

static bool is_outranked (const pxi_world *world, const pxi_world_job *job)
{
    for (const pxi_sim_job *other = world->jobs; other < world->jobs + world->config.n_jobs;
         other++) {
        if (other->state == PXI_JOB_RUNS && other->config->owner.user == job->owner.user &&
            other->config->owner.priority > job->owner.priority)
            return true;
    }
    return false;
}

static void see_sizes (const pxi_sim_peer *peer)
{
    PXI_LIST_EACH_OF (const pxi_sim_executor, executor, in_peer, &peer->executors) {
        executor->job->waiting |= pxi_virtual_waiting_sizes (executor->virtual);
        PXI_LIST_EACH_OF (const pxi_burst, burst, in_executor, &executor->bursts)
            executor->job->served |= burst->left_ns ? 0 : pxi_workload_size_bit (burst->cpus);
    }
}

/* A size starves if it has waited at each sweep of a whole period, and was never served in it. */
void pxi_sim_resources_sweep (pxi_world *world)
{
    const pxi_core_config *core = &world->config.core;
    const uint64_t unit_ns = world->longest_ns + world->slowest_ns + world->config.notice_ns;
    const uint64_t passed_ns = world->time.now_ns - world->period_ns;
    const bool is_over =
        pxi_above (passed_ns, STARVED_NS + STARVED_DETECTS * core->detect_ns + core->preempt_ns) /
            STARVED_RUNS >
        unit_ns;
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        see_sizes (&world->peers[i]);
    for (pxi_sim_job *job = world->jobs; job < world->jobs + world->config.n_jobs; job++) {
        job->starving &= job->waiting & ~job->served;
        if (job->starving &&
            ((world->config.n_faults && !world->calm) || is_outranked (world, job->config)))
            job->starving = 0;
        if (is_over && job->starving)
            pxi_check_broken (&world->peers[job->config->peer],
                              "starved: subtasks of j%u that state %d CPUs have waited for %llu s",
                              job->index + 1, __builtin_ctzll (job->starving),
                              (ull)(passed_ns / PXI_SECOND));
        job->starving = is_over ? job->waiting : job->starving;
        job->waiting = job->served = 0;
    }
    world->period_ns = is_over ? world->time.now_ns : world->period_ns;
}
