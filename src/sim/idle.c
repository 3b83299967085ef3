/* The invariant against idle slots, which holds in every scenario while no fault is in effect.
 *
 *   stalled   no peer keeps a slot idle while a task waits that fits its free CPUs, memory and GPUs, except for the
 *             time that it takes to find the task, and for one drain
 *
 * A drain must be for a waiting task that does not fit yet, and ends when a task starts that needed it. It may wait
 * only for the tasks that were there when it began, and only for preempt_ns if other users' tasks can make the room.
 *
 * The executors say what computes and what waits. Two documented rules limit what fits: a user with a suspended task
 * starts nothing else at that peer, and the threads of a job count as its widest tasks. Subtasks that the cost model
 * may keep at their master do not count: short ones, those with data, and those behind links that take parts. */
#include <stdlib.h>

#include "sim/state.h"

enum {
    KINDS_MAX = 16, /* of the waiting tasks of one executor */
    WORTH_TRIPS =
        8, /* an ordinary task that is shorter than so many messages may stay at its master */
};
#define SHORT_NS (10 * PXI_MS) /* so may one that is shorter than this */
#define FRESH_NS PXI_SECOND    /* for which a subtask that waits at another peer does not count */

/* The findings of one sweep for one peer. */
typedef struct finding {
    pxi_resources room;
    const pxi_sim_job *job; /* of a waiting task that fits; NULL = there is none */
    pxi_resources size;     /* of that task */
    bool may_drain;
} finding;

/* The waiting tasks of one executor, one of each kind. */
typedef struct backlog {
    pxi_waiting all[KINDS_MAX];
    uint32_t n;
    const pxi_map *sent; /* subtasks that have an attempt */
    bool
        may_crash; /* then a subtask that the core has may be waiting for another peer to retry it */
} backlog;

/* ---- what is free ----------------------------------------------------------------------------- */

static uint32_t user_of (const pxi_sim_job *job)
{
    return job->config->owner.user;
}

/* Return the CPUs that a job pays for so many threads: those of its widest runs at the peer. */
static uint32_t cpus_of_threads (const pxi_sim_peer *peer, const pxi_sim_job *job, uint32_t n)
{
    uint32_t cpus = 0;
    for (uint32_t below = UINT32_MAX, widest; n; below = widest) {
        uint32_t n_widest = 0;
        widest = 1;
        PXI_LIST_EACH_OF (const pxi_sim_holding, held, in_peer, &peer->holdings) {
            if (held->job != job || held->cpus >= below || held->cpus < widest)
                continue;
            n_widest = held->cpus == widest ? n_widest + 1 : 1;
            widest = held->cpus;
        }
        n_widest = widest == 1 ? n : pxi_min (n, n_widest);
        cpus += n_widest * widest;
        n -= n_widest;
    }
    return cpus;
}

static uint32_t n_threads (const pxi_sim_executor *executor)
{
    pxi_virtual_look look = {0};
    if (executor)
        pxi_virtual_read (executor->virtual, &look);
    return executor ? pxi_above (look.executing, executor->n_suspended) : 0;
}

static uint32_t free_cpus (const pxi_sim_peer *peer)
{
    uint32_t cpus = 0;
    PXI_LIST_EACH_OF (const pxi_sim_executor, executor, in_peer, &peer->executors)
        cpus += cpus_of_threads (peer, executor->job, n_threads (executor));
    return pxi_above (peer->config->slots, cpus);
}

/* Return the memory and GPUs that runs from before this time do not hold. */
static pxi_resources free_space (const pxi_sim_peer *peer, uint64_t before_ns)
{
    uint64_t memory_mib = 0, gpus = 0;
    PXI_LIST_EACH_OF (const pxi_sim_holding, held, in_peer, &peer->holdings) {
        memory_mib += held->since_ns < before_ns ? held->memory_mib : 0;
        gpus |= held->since_ns < before_ns ? held->gpus : 0;
    }
    return (pxi_resources){
        .memory_mib = (uint32_t)pxi_above (peer->config->memory_mib, memory_mib),
        .gpus = (uint8_t)(peer->config->n_gpus - (uint32_t)__builtin_popcountll (gpus))};
}

/* Return what would be free if no task had started from this time on, and the peer had suspended what it may for this
 * user. */
static pxi_resources free_after_drain (const pxi_sim_peer *peer, uint64_t before_ns, uint32_t user)
{
    pxi_resources room = free_space (peer, before_ns);
    uint32_t cpus = 0;
    PXI_LIST_EACH_OF (const pxi_sim_executor, executor, in_peer, &peer->executors) {
        uint32_t n_old = 0;
        if (peer->world->config.core.preempt_ns && user_of (executor->job) != user)
            continue;
        PXI_LIST_EACH_OF (const pxi_burst, burst, in_executor, &executor->bursts)
            n_old += burst->began_ns < before_ns;
        cpus += cpus_of_threads (peer, executor->job, n_old);
    }
    room.cpus = (uint16_t)pxi_above (peer->config->slots, cpus);
    return room;
}

static bool covers (const pxi_resources *room, const pxi_resources *size)
{
    return size->cpus <= room->cpus && size->memory_mib <= room->memory_mib &&
           size->gpus <= room->gpus;
}

void pxi_sim_idle_starts (pxi_sim_peer *peer, const pxi_resources *size)
{
    if (peer->stall.since_ns && (!covers (&peer->stall.least_free, size) || !free_cpus (peer)))
        peer->stall = (pxi_sim_stall){0};
}

/* ---- what waits ------------------------------------------------------------------------------- */

static bool is_alike (const pxi_waiting *a, const pxi_waiting *b)
{
    return a->may_stay == b->may_stay && a->may_leave == b->may_leave &&
           a->size.cpus == b->size.cpus && a->size.gpus == b->size.gpus &&
           a->size.memory_mib == b->size.memory_mib;
}

static void add_waiting (void *context, const pxi_waiting *task)
{
    backlog *tasks = context;
    if (task->subtask && tasks->may_crash)
        return;
    for (uint32_t i = 0; i < tasks->n; i++) {
        if (is_alike (&tasks->all[i], task))
            return;
    }
    if (tasks->n < KINDS_MAX && !(task->subtask && pxi_map_get (tasks->sent, task->subtask, NULL)))
        tasks->all[tasks->n++] = *task;
}

static bool has_suspended (const pxi_sim_peer *peer, uint32_t user)
{
    return PXI_LIST_FIND (const pxi_sim_executor, executor, in_peer, &peer->executors,
                          executor->n_suspended &&user_of (executor->job) == user);
}

/* Note whether a task fits the peer, or explains a drain. A task that is at the peer already has no size of its own. */
static void try_task (const pxi_sim_peer *peer, const pxi_sim_job *job, pxi_resources size,
                      finding *found)
{
    const pxi_resources capacity = free_space (peer, 0);
    const uint32_t n = n_threads (pxi_sim_peer_executor (peer, job->id));
    size.cpus =
        (uint16_t)pxi_max (pxi_min (size.cpus, peer->config->slots),
                           cpus_of_threads (peer, job, n + 1) - cpus_of_threads (peer, job, n));
    if (covers (&found->room, &size)) {
        found->job = job;
        found->size = size;
    } else if (size.memory_mib <= capacity.memory_mib && size.gpus <= capacity.gpus) {
        const uint64_t old_ns = peer->stall.since_ns + pxi_sweep_find_ns (peer->world);
        const pxi_resources room = free_after_drain (peer, old_ns, user_of (job));
        found->may_drain |= !covers (&room, &size);
    }
}

static bool has_room_for_attempts (const pxi_sim_peer *peer)
{
    pxi_core_sizes sizes;
    pxi_core_sizes_read (peer->core, &sizes);
    return sizes.attempts + sizes.runs + peer->config->slots <
           peer->world->config.core.attempts_max;
}

/* Return whether the peer would run a task of the job for a master that knows it. */
static bool may_work (const pxi_sim_peer *peer, const pxi_sim_job *job, const pxi_waiting *task)
{
    const pxi_world *world = peer->world;
    const pxi_tree *tree = &job->config->tree;
    const uint64_t run_ns = pxi_workload_divides (tree) ? tree->leaf_ns : tree->leaf.mean_ns;
    const bool is_worth =
        task->size.cpus || (pxi_sweep_must_find_idle (world) &&
                            run_ns >= pxi_max (WORTH_TRIPS * world->slowest_ns, SHORT_NS));
    return task->may_leave && is_worth && world->time.now_ns >= task->since_ns + FRESH_NS &&
           !peer->config->guest && !peer->config->other_user &&
           (peer->programs & pxi_sim_program_bit (pxi_sim_program_module (job->config))) &&
           pxi_sim_need_fits (world, peer->index, job->config) &&
           !has_suspended (peer, user_of (job));
}

static void try_executor (const pxi_sim_executor *executor, const pxi_map *sent, finding *found)
{
    const pxi_sim_peer *master = executor->peer;
    const pxi_world *world = master->world;
    const pxi_sim_job *job = executor->job;
    backlog tasks = {.sent = sent, .may_crash = job->config->crash_times > 0};
    bool may_leave = false;
    if (executor->n_suspended && found[master->index].room.cpus)
        try_task (master, job, (pxi_resources){0}, &found[master->index]);
    pxi_virtual_each_waiting (executor->virtual, add_waiting, &tasks);
    for (const pxi_waiting *task = tasks.all; task < tasks.all + tasks.n; task++) {
        may_leave |= task->may_leave;
        if (task->may_stay && found[master->index].room.cpus &&
            !has_suspended (master, user_of (job)))
            try_task (master, job, task->size, &found[master->index]);
    }
    for (uint32_t i = 0, n = may_leave ? pxi_sim_peer_view (master) : 0; i < n; i++) {
        const uint64_t at = world->peer_looks[i].record.id - 1;
        if (world->peer_looks[i].unresponsive || at >= world->config.n_peers ||
            !found[at].room.cpus)
            continue;
        for (const pxi_waiting *task = tasks.all; task < tasks.all + tasks.n; task++) {
            if (may_work (&world->peers[at], job, task))
                try_task (&world->peers[at], job, task->size, &found[at]);
        }
    }
}

static void try_master (const pxi_sim_peer *master, finding *found)
{
    pxi_away_look *looks = master->world->away_looks;
    const uint32_t n = pxi_core_away (master->core, looks, SIM_LOOKS_MAX);
    pxi_map sent;
    if (n > SIM_LOOKS_MAX)
        return;
    pxi_map_init (&sent, SIM_LOOKS_MAX, 1);
    for (uint32_t i = 0; i < n; i++)
        pxi_map_put (&sent, looks[i].key.subtask, 1);
    PXI_LIST_EACH_OF (const pxi_sim_executor, executor, in_peer, &master->executors)
        try_executor (executor, &sent, found);
    pxi_map_fini (&sent);
}

/* ---- the sweep -------------------------------------------------------------------------------- */

static void judge (pxi_sim_peer *peer, const finding *found)
{
    const pxi_world *world = peer->world;
    const uint64_t now_ns = world->time.now_ns;
    pxi_sim_stall *stall = &peer->stall;
    pxi_resources *least = &stall->least_free;
    if (!found->job || !stall->since_ns) {
        *stall = found->job ? (pxi_sim_stall){now_ns, now_ns, found->room} : (pxi_sim_stall){0};
        return;
    }
    least->cpus = pxi_min (least->cpus, found->room.cpus);
    least->memory_mib = pxi_min (least->memory_mib, found->room.memory_mib);
    least->gpus = pxi_min (least->gpus, found->room.gpus);
    stall->drained_ns = found->may_drain ? now_ns : stall->drained_ns;
    if (now_ns - stall->drained_ns > pxi_sweep_find_ns (world) + world->config.core.preempt_ns)
        pxi_check_broken (
            peer,
            "stalled: slots have been idle for %llu ms (now %u of %u), while a task of "
            "j%u fits that needs %u",
            (ull)((now_ns - stall->since_ns) / PXI_MS), found->room.cpus, peer->config->slots,
            found->job->index + 1, found->size.cpus);
}

/* Return whether no fault is in effect. Peers may need the detection time to notice the last one. */
static bool is_healthy (const pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    const pxi_network_config *network = &config->network;
    const bool is_disturbed = network->loss_ppm || network->spike_ppm || network->queue_bytes ||
                              config->damage_ppm || config->n_faults;
    return (world->calm || !is_disturbed) && !config->short_of_memory && !network->parts &&
           (!world->faulty_until_ns ||
            world->time.now_ns > world->faulty_until_ns + config->core.detect_ns);
}

static bool takes_part (const pxi_sim_peer *peer)
{
    return peer->up && !peer->leaving && (peer->world->calm || !peer->config->liar) &&
           has_room_for_attempts (peer);
}

void pxi_sim_idle_sweep (pxi_world *world)
{
    const uint32_t n = world->config.n_peers;
    const bool applies = is_healthy (world);
    finding *found = pxi_sim_zeroed (n, sizeof *found);
    for (const pxi_sim_peer *peer = world->peers; applies && peer < world->peers + n; peer++) {
        if (!takes_part (peer))
            continue;
        found[peer->index].room = free_space (peer, UINT64_MAX);
        found[peer->index].room.cpus = (uint16_t)free_cpus (peer);
    }
    for (const pxi_sim_peer *peer = world->peers; applies && peer < world->peers + n; peer++) {
        if (!pxi_list_is_empty (&peer->executors) && takes_part (peer))
            try_master (peer, found);
    }
    for (uint32_t i = 0; i < n; i++)
        judge (&world->peers[i], &found[i]);
    free (found);
}
