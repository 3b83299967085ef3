/* The loop: the earliest alarm, what it wakes, and so on. Also the jobs, and the script of faults.
 *
 * Nothing here costs by the number of peers but the sweep of the checker and the end. */
#include "sim/world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/names.h"
#include "sim/state.h"

enum { HELD_MAX = 1 << 28 };
#define SWEEP_NS (100 * PXI_MS)
#define NODES_MAX 1000000
#define SUBMIT_AGAIN_NS (100 * PXI_MS)

/* A liveness bound: a few times what the work and its hand-overs need, and a few times what finding out and
 * backing off need. To be made smaller, never larger. */
enum { PATIENCE_WORK = 2, PATIENCE_WAITS = 8 };
enum { BEGUN_ANEW_MAX = 13 };
enum { HOPS_ELSEWHERE = 4 };
enum { RECONNECT_SHUFFLES = 50 };
#define BACKOFF_CAP_NS (250 * PXI_MS)
#define RESERVED_NS (2000 * PXI_MS)
#define VOLUNTEERS_NS(world) (64 * (hop_ns (world) + 20 * PXI_MS)) /* an idle peer's last tries */
/* the same if answers come after the leases have lapsed */
#define UNANSWERED_NS (64 * (PXI_SECOND + 20 * PXI_MS))

pxi_world_config pxi_world_config_default (void)
{
#define PEER .slots = 2, .speed_permille = 1000
    static const pxi_world_peer peers[4] = {{PEER}, {PEER}, {PEER}, {PEER}};
#undef PEER
    pxi_world_config config = {
        .seed = 1,
        .n_peers = 4,
        .peers = peers,
        .core = pxi_core_config_default (),
        .nodes_max = NODES_MAX,
        .sweep_ns = SWEEP_NS,
    };
    config.core.isolated = true;
    config.network.min_ns = PXI_MS / 2;
    return config;
}

pxi_world_config pxi_world_config_one_job (uint64_t seed, const pxi_world_peer *peers,
                                           uint32_t n_peers, const pxi_world_job *job)
{
    pxi_world_config config = pxi_world_config_default ();
    config.seed = seed;
    config.n_peers = n_peers;
    config.peers = peers;
    config.n_jobs = 1;
    config.jobs = job;
    return config;
}

bool pxi_world_without (pxi_core_config *core, const char *feature)
{
    static const char *const names[] = {
        "speculation", "inlining", "reservations", "volunteers", "backoff", "adaptation", NULL};
    bool *const features[] = {&core->speculation, &core->inlining, &core->reservations,
                              &core->volunteers,  &core->backoff,  &core->adaptation};
    int found = pxi_names_find (names, feature);
    if (found >= 0)
        *features[found] = false;
    return found >= 0;
}

/* ---- trace ------------------------------------------------------------------------------------ */

static void add_to_hash (uint64_t *hash, const char *text)
{
    for (; *text; text++)
        *hash = (*hash ^ (uint8_t)*text) * UINT64_C (0x100000001b3); /* FNV-1a */
}

void pxi_world_write (void *file, uint64_t now_ns, const char *who, const char *line)
{
    fprintf (file, "%12.6f %-6s %s\n", (double)now_ns / 1e9, who, line);
}

void pxi_world_say (pxi_world *world, const char *who, const char *format, ...)
{
    if (!world->config.sink)
        return;
    char line[512];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (line, sizeof line, format, arguments);
    va_end (arguments);
    world->report.trace_hash ^= world->time.now_ns;
    add_to_hash (&world->report.trace_hash, who);
    add_to_hash (&world->report.trace_hash, line);
    world->config.sink (world->config.sink_context, world->time.now_ns, who, line);
}

/* ---- jobs ------------------------------------------------------------------------------------- */

pxi_sim_job *pxi_world_job_find (pxi_world *world, pxi_job_id id)
{
    uint64_t index = id.number & 0xffffffff;
    return index < world->config.n_jobs ? &world->jobs[index] : NULL;
}

void pxi_world_job_over (pxi_world *world, pxi_sim_job *job, pxi_sim_job_state state)
{
    if (job->state == PXI_JOB_DONE || job->state == PXI_JOB_ENDED)
        return;
    world->peers[job->config->peer].n_roots -= job->state == PXI_JOB_RUNS;
    job->state = state;
    job->done_ns = world->time.now_ns;
    world->n_jobs_over++;
    pxi_world_say (world, "job", "j%u %s", job->index + 1,
                   state == PXI_JOB_DONE ? "done" : "ended");
}

bool pxi_world_jobs_over (const pxi_world *world)
{
    return world->n_jobs_over == world->config.n_jobs && pxi_sim_files_over (world);
}

uint64_t pxi_world_job_ns (const pxi_world *world, uint32_t index)
{
    PXI_ASSERT (index < world->config.n_jobs);
    const pxi_sim_job *job = &world->jobs[index];
    return job->done_ns ? job->done_ns - job->config->at_ns : 0;
}

void pxi_world_operate (pxi_world *world, uint32_t peer, const pxi_event *event)
{
    pxi_sim_peer_event (&world->peers[peer], event);
}

pxi_address pxi_world_address (const pxi_world *world, uint32_t peer)
{
    return pxi_sim_peer_address (&world->peers[peer]);
}

void pxi_world_fetching (pxi_world *world, uint32_t index, uint32_t worker, bool is_fetching)
{
    const pxi_sim_job *job = &world->jobs[index];
    const pxi_event event = {.kind = PXI_EV_FETCHING,
                             .job = job->id,
                             .peer = world->peers[worker].id,
                             .flag = is_fetching};
    pxi_sim_peer_event (&world->peers[job->config->peer], &event);
}

static void submit (void *owner)
{
    pxi_sim_job *job = owner;
    pxi_world *world = job->world;
    pxi_sim_peer *peer = &world->peers[job->config->peer];
    if (!peer->up || peer->leaving) {
        pxi_world_job_over (world, job, PXI_JOB_ENDED);
        return;
    }
    if (peer->paused_until_ns) { /* its application stands still as well */
        pxi_alarm_set (&world->time, &job->alarm, submit, job,
                       world->time.now_ns + SUBMIT_AGAIN_NS);
        return;
    }
    job->state = PXI_JOB_RUNS;
    peer->n_roots++;
    job->id = (pxi_job_id){peer->id, (uint64_t)1 << 32 | job->index};
    if (job->index + 1 < world->config.n_jobs && job->config[1].recurs)
        job->id.number |= PXI_JOB_PERIODIC;
    pxi_payload input = {.node = pxi_workload_root (&job->config->tree), .size_bytes = 64};
    pxi_world_say (world, "job", "j%u submitted at %s", job->index + 1, peer->name);
    pxi_event event = {.kind = PXI_EV_SUBMIT,
                       .job = job->id,
                       .need = job->config->need,
                       .copies = job->config->copies,
                       .flag = job->config->start_ns || job->config->leave_ns,
                       .module = pxi_sim_program_module (job->config),
                       .attempt = {.key = {0, 1}, /* as the agent numbers it */
                                   .job = job->id,
                                   .module = pxi_sim_program_module (job->config),
                                   .size_bytes = input.size_bytes,
                                   .verify_ppm = job->config->verify_ppm,
                                   .owner = job->config->owner,
                                   .blob = pxi_sim_peer_blob (peer, &input)}};
    pxi_sim_peer_event (peer, &event);
    if (job->config->all_loops)
        pxi_sim_peer_event (peer, &(pxi_event){.kind = PXI_EV_NUMBER,
                                               .job = job->id,
                                               .token = PXI_ALL_POINTS,
                                               .count = job->config->all_loops});
}

static void cancel (pxi_world *world, uint32_t index)
{
    pxi_sim_job *job = &world->jobs[index];
    pxi_sim_peer *peer = &world->peers[job->config->peer];
    if (job->state != PXI_JOB_RUNS || !peer->up || peer->paused_until_ns)
        return;
    job->cancelled = true;
    pxi_event event = {.kind = PXI_EV_JOB_CANCEL, .job = job->id};
    pxi_sim_peer_event (peer, &event);
}

const pxi_core *pxi_world_core (const pxi_world *world, uint32_t peer)
{
    PXI_ASSERT (peer < world->config.n_peers);
    return world->peers[peer].up ? world->peers[peer].core : NULL;
}

/* ---- faults ----------------------------------------------------------------------------------- */

/* The end of a fault, which is not in the script: a peer starts again, a partition heals, ... */
struct ending {
    pxi_alarm alarm;
    pxi_world *world;
    pxi_fault fault;
    uint64_t number;
};

static void host_busy (pxi_sim_peer *peer, bool busy, pxi_host_wish wish)
{
    pxi_event event = {.kind = PXI_EV_HOST_BUSY, .flag = busy, .count = wish};
    if (peer->up && !peer->paused_until_ns)
        pxi_sim_peer_event (peer, &event);
}

static void use_beside (pxi_sim_peer *peer, uint32_t n_slots, const pxi_sim_peer *by)
{
    pxi_event event = {.kind = PXI_EV_NEIGHBOURS, .count = n_slots, .peer = by ? by->id : 0};
    if (peer->up && !peer->paused_until_ns)
        pxi_sim_peer_event (peer, &event);
}

static void end (void *owner)
{
    struct ending *ending = owner;
    pxi_world *world = ending->world;
    pxi_sim_peer *peer = &world->peers[ending->fault.peer];
    switch (ending->fault.kind) {
    case PXI_FAULT_CRASH:
    case PXI_FAULT_DRAIN:
        if (!peer->up && !world->calm)
            pxi_sim_peer_start (peer);
        break;
    case PXI_FAULT_PARTITION:
    case PXI_FAULT_ISOLATE:
        if (!world->calm)
            pxi_network_heal (&world->network, (uint32_t)ending->number);
        break;
    case PXI_FAULT_SLOW:
        peer->speed_permille = peer->config->speed_permille;
        break;
    case PXI_FAULT_SLOW_LINK:
        pxi_network_slow (&world->network, peer->index, true, true, 1);
        break;
    case PXI_FAULT_UNABLE:
        peer->unable = false;
        break;
    case PXI_FAULT_NEIGHBOUR:
        use_beside (peer, 0, NULL);
        break;
    default:
        host_busy (peer, false, PXI_HOST_FINISHES);
        break;
    }
    pxi_world_say (world, "fault", "%s %s over", pxi_fault_name (ending->fault.kind), peer->name);
    free (ending);
}

static void ending_set (pxi_world *world, const pxi_fault *fault, uint64_t number)
{
    struct ending *ending = pxi_sim_zeroed (1, sizeof *ending);
    *ending = (struct ending){
        .alarm = {.frees_owner = true}, .world = world, .fault = *fault, .number = number};
    pxi_alarm_set (&world->time, &ending->alarm, end, ending,
                   world->time.now_ns + fault->duration_ns);
}

static void cut_off (pxi_world *world, const pxi_fault *fault, uint64_t seed)
{
    uint8_t *side = pxi_sim_zeroed (1, world->config.n_peers);
    pxi_prng prng;
    pxi_prng_init (&prng, pxi_mix64 (seed + fault->peer));
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        side[i] =
            fault->kind == PXI_FAULT_ISOLATE ? i == fault->peer : pxi_prng_chance (&prng, 500000);
    uint32_t number = pxi_network_cut (&world->network, side, fault->way != 2, fault->way != 1);
    free (side);
    if (number < PXI_PARTITIONS_MAX)
        ending_set (world, fault, number);
}

static void crash (pxi_world *world, pxi_sim_peer *peer, const pxi_fault *fault)
{
    if (!peer->up)
        return;
    world->report.n_crashes++;
    peer->returns = fault->duration_ns != 0;
    peer->refuses = fault->way == 1;
    pxi_sim_peer_stop (peer);
    if (fault->duration_ns)
        ending_set (world, fault, 0);
}

/* `peer` is among those that start again. */
static void cut_power (pxi_world *world, const pxi_fault *fault)
{
    const uint64_t step_ns = 100 * PXI_MS;
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        bool stays_down = i != fault->peer && fault->factor && i % fault->factor == 0;
        const pxi_fault own = {.kind = PXI_FAULT_CRASH,
                               .peer = i,
                               .duration_ns = stays_down ? 0 : fault->duration_ns + i * step_ns};
        crash (world, &world->peers[i], &own);
    }
}

static void leave (pxi_world *world, pxi_sim_peer *peer, const pxi_fault *fault)
{
    if (!peer->up || peer->leaving || peer->paused_until_ns)
        return;
    peer->leaving = true;
    peer->returns = fault->duration_ns != 0;
    pxi_event drain = {.kind = PXI_EV_DRAIN, .flag = fault->way == 1};
    if (fault->duration_ns)
        ending_set (world, fault, 0);
    pxi_sim_peer_event (peer, &drain);
}

static void mass_join (pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        if (world->config.peers[i].absent && !world->peers[i].incarnation)
            pxi_sim_peer_start (&world->peers[i]);
    }
}

static void begin (pxi_world *world, pxi_sim_peer *peer, const pxi_fault *fault)
{
    uint64_t until_ns = world->time.now_ns + fault->duration_ns;
    switch (fault->kind) {
    case PXI_FAULT_CRASH:
        crash (world, peer, fault);
        break;
    case PXI_FAULT_PAUSE:
        pxi_sim_peer_pause (peer, until_ns);
        break;
    case PXI_FAULT_PARTITION:
    case PXI_FAULT_ISOLATE:
        cut_off (world, fault, world->config.seed);
        break;
    case PXI_FAULT_SLOW:
        peer->speed_permille = peer->config->speed_permille / fault->factor + 1;
        ending_set (world, fault, 0);
        break;
    case PXI_FAULT_DIE:
        if (peer->up && !peer->paused_until_ns)
            pxi_sim_peer_die (peer);
        break;
    case PXI_FAULT_DRAIN:
        leave (world, peer, fault);
        break;
    case PXI_FAULT_HOST_BUSY:
    case PXI_FAULT_OWNER:
        host_busy (peer, true,
                   fault->kind != PXI_FAULT_OWNER ? PXI_HOST_FINISHES
                   : fault->way == 1              ? PXI_HOST_HANDS_BACK
                                                  : PXI_HOST_SUSPENDS);
        ending_set (world, fault, 0);
        break;
    case PXI_FAULT_NEIGHBOUR:
        use_beside (peer, fault->factor,
                    fault->way ? &world->peers[(fault->way - 1) % world->config.n_peers] : NULL);
        ending_set (world, fault, 0);
        break;
    case PXI_FAULT_CANCEL:
        cancel (world, fault->peer);
        break;
    case PXI_FAULT_SPIKE:
        pxi_network_spike (&world->network, fault->factor, until_ns);
        break;
    case PXI_FAULT_START:
        if (!peer->up)
            pxi_sim_peer_start (peer);
        break;
    case PXI_FAULT_SLOW_LINK:
        pxi_network_slow (&world->network, peer->index, fault->way != 2, fault->way != 1,
                          fault->factor);
        ending_set (world, fault, 0);
        break;
    case PXI_FAULT_MASS_JOIN:
        mass_join (world);
        break;
    case PXI_FAULT_UNABLE:
        peer->unable = true;
        ending_set (world, fault, 0);
        break;
    case PXI_FAULT_POWER_CUT:
        cut_power (world, fault);
        break;
    case PXI_FAULT_CLOCK:
        peer->wall_ahead_ns += (fault->way == 1 ? -1 : 1) * (int64_t)fault->duration_ns;
        break;
    case PXI_FAULT_MOVE:
        peer->n_moves++;
        peer->moved_ns = world->time.now_ns;
        break;
    case PXI_FAULT_UPGRADE:
        crash (world, peer,
               &(pxi_fault){.kind = PXI_FAULT_CRASH,
                            .peer = fault->peer,
                            .way = 1,
                            .duration_ns = fault->duration_ns});
        pxi_sim_upgrade (peer);
        break;
    case PXI_FAULT_KINDS:
        break;
    }
}

void pxi_world_fault (pxi_world *world, const pxi_fault *fault)
{
    bool of_job = fault->kind == PXI_FAULT_CANCEL;
    PXI_ASSERT (fault->peer < (of_job ? world->config.n_jobs : world->config.n_peers));
    pxi_sim_peer *peer = of_job ? NULL : &world->peers[fault->peer];
    pxi_world_say (world, "fault", "%s %s%u for %llu ms", pxi_fault_name (fault->kind),
                   of_job ? "j" : "w", fault->peer + 1,
                   (unsigned long long)(fault->duration_ns / PXI_MS));
    world->faulty_until_ns =
        pxi_max (world->faulty_until_ns, world->time.now_ns + fault->duration_ns);
    pxi_sim_work_fault (world, fault);
    begin (world, peer, fault);
}

/* The next fault of the script begins. */
static void fault_due (void *owner)
{
    pxi_world *world = owner;
    pxi_world_fault (world, &world->config.faults[world->next_fault++]);
    if (world->next_fault < world->config.n_faults && !world->calm)
        pxi_alarm_set (&world->time, &world->fault_alarm, fault_due, world,
                       world->config.faults[world->next_fault].at_ns);
}

/* A core of peers is healthy from here on: all that is up but those that are left behind for good, and the
 * roots' among it. Who is down stays down, who leaves leaves, liars tell the truth. A pause is not cut short:
 * play () waits for the last one. */
void pxi_world_calm (pxi_world *world)
{
    if (world->calm)
        return;
    pxi_world_say (world, "fault", "all is calm from here on");
    world->calm = true;
    world->calm_since_ns = world->time.now_ns;
    pxi_network_calm (&world->network);
    pxi_alarm_clear (&world->time, &world->fault_alarm);
    for (uint32_t i = 0; i < world->config.n_peers && world->report.verdict == PXI_VERDICT_FINE;
         i++) {
        pxi_sim_peer *peer = &world->peers[i];
        peer->speed_permille = world->config.peers[i].speed_permille;
        peer->unable = false;
        if (peer->up && world->config.peers[i].left_behind)
            pxi_sim_peer_stop (peer);
        else if (peer->up)
            host_busy (peer, false, PXI_HOST_FINISHES);
    }
    pxi_sim_heir_peer_lost (world);
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void sweep (void *owner)
{
    pxi_world *world = owner;
    pxi_sweep_all (world);
    pxi_alarm_set (&world->time, &world->sweep_alarm, sweep, world,
                   world->time.now_ns + world->config.sweep_ns);
}

static bool is_fine (const pxi_world *world)
{
    return world->report.verdict == PXI_VERDICT_FINE;
}

static bool run_one (pxi_world *world, uint64_t until_ns)
{
    pxi_alarm *first = pxi_alarm_first (&world->time, until_ns);
    if (!first)
        return false;
    pxi_alarm_clear (&world->time, first);
    world->time.now_ns = pxi_alarm_at_ns (first);
    first->ring (first->owner);
    return true;
}

bool pxi_world_run_until (pxi_world *world, uint64_t ns)
{
    while (is_fine (world) && run_one (world, ns)) {
    }
    if (is_fine (world) && world->time.now_ns < ns)
        world->time.now_ns = ns;
    return is_fine (world);
}

/* ---- the whole story -------------------------------------------------------------------------- */

/* Return the speed of the slowest peer; 1000 if none is slow. */
static uint64_t slowest_permille (const pxi_world *world)
{
    uint64_t slowest = 1000;
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        slowest = pxi_min (slowest, world->config.peers[i].speed_permille);
    return slowest;
}

/* A burst that began while its peer was slow: the longest one can be. */
static uint64_t longest_burst_ns (const pxi_world *world)
{
    uint64_t longest_ns = 0, factor = 1;
    for (uint32_t i = 0; i < world->config.n_jobs; i++)
        longest_ns = pxi_max (longest_ns, pxi_workload_longest_ns (&world->config.jobs[i].tree));
    for (uint32_t i = 0; i < world->config.n_faults; i++) {
        if (world->config.faults[i].kind == PXI_FAULT_SLOW)
            factor = pxi_max (factor, world->config.faults[i].factor);
    }
    return longest_ns * 1000 / slowest_permille (world) * factor;
}

static uint64_t speed_permille (const pxi_world_peer *peer)
{
    return (uint64_t)peer->slots * peer->speed_permille;
}

/* Return the least of a peer that fits what the job needs: others may not be found. If the job's own peer does not, it
 * still does what may not leave; and where a branch may have one subtask away, a single slot does all. */
static uint64_t slowest_fit (const pxi_world *world, const pxi_world_job *job)
{
    bool here = pxi_sim_need_fits (world, job->peer, job);
    uint64_t least = 0;
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_world_peer *peer = &world->config.peers[i];
        uint64_t speed = here ? speed_permille (peer) : peer->speed_permille;
        if ((i == job->peer || pxi_sim_need_fits (world, i, job)) && (!least || speed < least))
            least = speed;
    }
    return least;
}

/* Return how fast a job is worked on: by all peers that are up and have the module, or by the root's peer alone if a
 * branch number may keep the work at home. */
static uint64_t speed_for (const pxi_world *world, const pxi_sim_job *job)
{
    const pxi_tree *tree = &job->config->tree;
    uint64_t sum = 0;
    uint32_t known = world->config.core.view_max; /* perhaps nobody among them who can */
    if (tree->sized_ppm) /* its tasks may have to run one after the other */
        return slowest_permille (world);
    if (job->config->need || job->config->copies) /* its root may run anywhere */
        return slowest_fit (world, job->config);
    if (job->config->program) /* nobody else may take it */
        return speed_permille (&world->config.peers[job->config->peer]);
    for (uint32_t i = 0; i < tree->n_numbers; i++) {
        if (tree->numbers[i] < world->config.n_peers || known + 1 < world->config.n_peers)
            return speed_permille (&world->config.peers[job->config->peer]);
    }
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_world_peer *peer = &world->config.peers[i];
        if (world->peers[i].up && !world->peers[i].leaving && !peer->no_module)
            sum += speed_permille (peer);
    }
    return sum;
}

/* Return how long a hand-over may take, however short the task is. */
static uint64_t hop_ns (const pxi_world *world)
{
    const pxi_network_config *network = &world->config.network;
    uint64_t carried_ns = 0;
    for (uint32_t i = 0; i < world->config.n_jobs && network->bytes_per_s; i++)
        carried_ns += world->config.jobs[i].tree.size_max * PXI_SECOND / network->bytes_per_s;
    return 2 * (network->min_ns + network->extra.mean_ns + world->config.notice_ns + carried_ns);
}

/* A task that crashes takes a root that runs beside it along, which begins anew each time; where it crashes
 * whatever happens, a stated number of times. */
static uint64_t work_patience (const pxi_world *world)
{
    uint64_t most = 0;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        uint32_t crashes = world->config.jobs[i].crash_times;
        most = pxi_max (most, crashes < PXI_CRASHES_MAX ? crashes : BEGUN_ANEW_MAX);
    }
    return (most + 1) * PATIENCE_WORK;
}

/* If large messages travel in parts: how long the payloads of a job take, one after the other, there and back. */
static uint64_t moves_ns (const pxi_world *world, const pxi_sim_job *job)
{
    const pxi_tree *tree = &job->config->tree;
    uint64_t bytes = (uint64_t)tree->size_max + tree->result_size + tree->shared_size_max;
    uint64_t program_bytes = (uint64_t)world->config.n_peers * job->config->program_bytes;
    if (!world->config.network.parts)
        return 0;
    bytes = job->serial.n_all * bytes + program_bytes;
    return 2 * (bytes * 1000 / pxi_network_rate (&world->network) + job->serial.n_all) * PXI_MS;
}

/* How often a task of the job travels. Where its own peer does not fit, each comes from there, or is turned away
 * first. */
static uint32_t hops (const pxi_world *world, const pxi_sim_job *job)
{
    return pxi_sim_need_fits (world, job->config->peer, job->config) ? 1 : HOPS_ELSEWHERE;
}

uint64_t pxi_world_patience_ns (const pxi_world *world)
{
    uint64_t parallel_ns = 0, chain_ns = 0, late_ns = 0;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        const pxi_sim_job *job = &world->jobs[i];
        if (job->state == PXI_JOB_DONE || job->state == PXI_JOB_ENDED)
            continue;
        uint64_t speed = speed_for (world, job);
        /* A subtask of an exchange reads its parts one after the other. */
        const uint32_t n_reads = job->config->tree.n_named > 1 ? job->config->tree.fan_max : 0;
        uint64_t carried_ns = (hops (world, job) + n_reads / 2) * hop_ns (world);
        uint64_t all_ns = job->serial.all_ns + job->serial.n_all * carried_ns;
        parallel_ns += (speed ? all_ns / speed * 1000 : 0) + moves_ns (world, job);
        late_ns = hops (world, job) > 1 ? world->slowest_ns : late_ns;
        chain_ns = pxi_max (chain_ns, job->serial.critical_ns + job->serial.depth * carried_ns);
    }
    /* Later messages on the same link wait for a late one. */
    late_ns = pxi_max (late_ns, pxi_above (world->last_arrival_ns, world->time.now_ns));
    return work_patience (world) * (parallel_ns + chain_ns * 1000 / slowest_permille (world)) +
           longest_burst_ns (world) + late_ns +
           PATIENCE_WAITS * (world->config.core.detect_ns + BACKOFF_CAP_NS + RESERVED_NS) +
           pxi_sim_start_left_ns (world) + pxi_sim_files_left_ns (world);
}

/* Return how long peers keep the shared inputs of jobs, copies of their data, and claims; 0 = no job has any. */
static uint64_t shared_kept_ns (const pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        if (world->config.jobs[i].tree.shared_ppm || world->config.jobs[i].tree.data_ppm ||
            world->config.jobs[i].tree.sized_ppm)
            return PXI_SHARED_KEPT_NS;
    }
    return 0;
}

/* Return whether any task or chunk is still being computed, a slot is offered, a root waits for its start, or a large
 * message is on its way: also one that nobody waits for, until it ends. */
static bool computes (const pxi_world *world)
{
    if (!pxi_list_is_empty (&world->transfers))
        return true;
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        pxi_core_sizes sizes = {0};
        if (peer->core)
            pxi_core_sizes_read (peer->core, &sizes);
        if (sizes.leases || !pxi_list_is_empty (&peer->chunks) ||
            !pxi_list_is_empty (&peer->starts))
            return true;
        PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
            pxi_virtual_look look;
            pxi_virtual_read (executor->virtual, &look);
            if (look.executing)
                return true;
        }
    }
    return false;
}

/* A peer may be lost after its root has ended, and before others have heard the outcome: an heir then runs the root
 * again. Return how long that can take. */
static uint64_t repeated_ns (const pxi_world *world)
{
    uint64_t sum_ns = 0;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        const pxi_sim_job *job = &world->jobs[i];
        uint64_t speed = slowest_fit (world, job->config);
        sum_ns += job->config->copies ? PATIENCE_WORK * (job->serial.all_ns / speed * 1000) : 0;
    }
    return sum_ns;
}

/* Run until nothing has been computed or has arrived for `lapse_ns`. The longest burst that there can be only bounds
 * this: to wait for it in every world would simulate hours of idle peers. */
static bool run_quiet (pxi_world *world, uint64_t lapse_ns)
{
    uint64_t from_ns = pxi_max (world->last_arrival_ns, world->time.now_ns);
    uint64_t most_ns =
        from_ns + lapse_ns + longest_burst_ns (world) + repeated_ns (world) + UNANSWERED_NS;
    bool fine = true;
    while (fine && world->time.now_ns < most_ns) {
        bool at_work = computes (world);
        if (at_work)
            world->computed_ns = world->time.now_ns;
        uint64_t quiet_ns = lapse_ns + pxi_max (world->computed_ns, from_ns);
        if (!at_work && world->time.now_ns >= quiet_ns)
            break;
        fine = pxi_world_run_until (world, pxi_min (quiet_ns, most_ns));
    }
    return fine;
}

/* Wait for what lapses by itself: reservations, leases, results kept for sending again, relations. */
bool pxi_world_settle (pxi_world *world)
{
    uint64_t shuffled_ns = world->calm_since_ns + RECONNECT_SHUFFLES * world->config.core.gossip_ns;
    uint64_t lapse_ns =
        3 * world->config.core.detect_ns + 2 * RESERVED_NS + PXI_SECOND + VOLUNTEERS_NS (world) +
        shared_kept_ns (world) +
        world->config.core.relays * (PXI_RELAY_KEPT_DETECTIONS + 3) * world->config.core.detect_ns;
    bool fine = run_quiet (world, lapse_ns);
    if (fine && world->calm && !world->config.unchecked && shuffled_ns > world->time.now_ns)
        fine = pxi_world_run_until (world, shuffled_ns);
    if (fine && !world->config.unchecked) {
        pxi_check_quiet (world);
        pxi_sim_work_check (world);
    }
    if (world->calm && !world->config.unchecked)
        pxi_sweep_views (world);
    return is_fine (world);
}

/* Run until every job is over, `until_ns`, or `stop`, which may be NULL. */
static bool run_jobs_until (pxi_world *world, uint64_t until_ns, const volatile int *stop)
{
    while (is_fine (world) && !pxi_world_jobs_over (world)) {
        for (uint32_t i = 0; i < 4096 && !pxi_world_jobs_over (world); i++) {
            if (!is_fine (world) || !run_one (world, until_ns))
                return is_fine (world);
        }
        if (stop && *stop)
            return false;
        const pxi_world_progress progress = {world->time.now_ns, world->report.n_events,
                                             world->n_jobs_over};
        if (world->config.progress)
            world->config.progress (world->config.progress_context, &progress);
    }
    return is_fine (world);
}

bool pxi_world_run_jobs (pxi_world *world, uint64_t until_ns)
{
    return run_jobs_until (world, until_ns, NULL);
}

static uint64_t last_resume_ns (const pxi_world *world)
{
    uint64_t last_ns = world->time.now_ns;
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        last_ns = pxi_max (last_ns, world->peers[i].paused_until_ns);
    return last_ns;
}

void pxi_world_play (pxi_world *world, const volatile int *stop, pxi_world_report *report)
{
    bool fine = run_jobs_until (world, world->config.calm_ns, stop);
    if (fine && !pxi_world_jobs_over (world))
        fine = pxi_world_run_until (world, world->config.calm_ns);
    pxi_alarm_clear (&world->time, &world->fault_alarm); /* nothing more goes wrong */
    fine = fine && pxi_world_run_until (world, last_resume_ns (world));
    if (fine) {
        pxi_world_calm (world);
        world->report.patience_ns = pxi_world_patience_ns (world);
        fine = run_jobs_until (world, world->time.now_ns + world->report.patience_ns, stop);
        world->report.calm_took_ns = world->time.now_ns - world->calm_since_ns;
    }
    if (fine && !pxi_world_jobs_over (world))
        pxi_check_stuck (world);
    else if (fine && !world->config.unchecked) /* nobody would look at what is left */
        pxi_world_settle (world);
    pxi_world_read (world, report);
}

/* ---- reading ---------------------------------------------------------------------------------- */

void pxi_world_add_stats (px_stats *sum, const px_stats *stats)
{
#define ADD(name, text) sum->name += stats->name;
    PX_STATS (ADD)
#undef ADD
}

static void read_peer (const pxi_sim_peer *peer, pxi_world_report *report)
{
    px_stats stats = {0};
    report->slots_speed_permille += speed_permille (peer->config);
    if (peer->up) {
        pxi_core_sizes sizes;
        pxi_core_sizes_read (peer->core, &sizes);
        report->memory_bytes += sizes.memory_bytes;
        pxi_core_stats (peer->core, &stats);
    }
    pxi_world_add_stats (&report->stats, &stats);
}

void pxi_world_read (const pxi_world *world, pxi_world_report *report)
{
    *report = world->report;
    report->now_ns = world->time.now_ns;
    report->n_lost = world->network.n_lost;
    report->n_duplicated = world->network.n_duplicated;
    uint64_t from_ns = UINT64_MAX, to_ns = 0;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        const pxi_sim_job *job = &world->jobs[i];
        report->n_tasks += job->serial.n_nodes;
        report->work_ns += job->serial.work_ns;
        report->n_requests += job->serial.n_requests;
        report->verified.n_chosen += job->verified.n_chosen;
        for (int k = 0; k < PXI_COMPARISONS; k++)
            report->verified.n[k] += job->verified.n[k];
        report->critical_ns = pxi_max (report->critical_ns, job->serial.critical_ns);
        report->n_jobs_done += job->state == PXI_JOB_DONE;
        if (i < PXI_WORLD_JOBS_REPORTED)
            report->jobs_ns[i] = pxi_world_job_ns (world, i);
        report->n_jobs_ended += job->state == PXI_JOB_ENDED;
        from_ns = pxi_min (from_ns, job->config->at_ns);
        to_ns = pxi_max (to_ns, job->done_ns);
    }
    report->makespan_ns = pxi_above (to_ns, from_ns);
    for (uint32_t i = 0; i < world->config.n_peers; i++)
        read_peer (&world->peers[i], report);
}

static uint64_t n_of_kinds (const pxi_world_report *report, uint32_t first, uint32_t last)
{
    uint64_t n = 0;
    for (uint32_t kind = first; kind <= last; kind++)
        n += report->n_messages[kind];
    return n;
}

uint64_t pxi_world_n_work (const pxi_world_report *report)
{
    return n_of_kinds (report, PXI_REFUSED + 1, PXI_MESSAGE_LAST);
}

uint64_t pxi_world_n_handshakes (const pxi_world_report *report)
{
    return n_of_kinds (report, PXI_HANDSHAKE, PXI_HANDSHAKE_ACK);
}

uint64_t pxi_world_n_members (const pxi_world_report *report)
{
    return n_of_kinds (report, PXI_HELLO, PXI_REFUSED);
}

/* ---- life ------------------------------------------------------------------------------------- */

static bool make_jobs (pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    for (uint32_t i = 0; i < config->n_jobs; i++) {
        pxi_sim_job *job = &world->jobs[i];
        job->world = world;
        job->index = i;
        job->config = &config->jobs[i];
        job->crashes_left = job->config->crash_times;
        pxi_sim_peer *peer = &world->peers[job->config->peer];
        peer->own_programs |= pxi_sim_program_bit (pxi_sim_program_module (job->config));
        peer->programs |= peer->own_programs;
        if (!pxi_workload_serial (&job->config->tree, config->nodes_max, job->config->crash_pick,
                                  &job->serial))
            return false;
        if (!job->config->recurs)
            pxi_alarm_set (&world->time, &job->alarm, submit, job, job->config->at_ns);
    }
    return true;
}

pxi_world *pxi_world_new (const pxi_world_config *config)
{
    pxi_world *world = calloc (1, sizeof *world);
    if (!world)
        return NULL;
    world->config = *config;
    if (!world->config.sweep_ns)
        world->config.sweep_ns = SWEEP_NS;
    world->report.trace_hash = UINT64_C (0xcbf29ce484222325);
    pxi_time_init (&world->time);
    pxi_list_init (&world->transfers);
    pxi_network_init (&world->network, &config->network, config->n_peers,
                      pxi_mix64 (config->seed + 1));
    pxi_prng_init (&world->prng, pxi_mix64 (config->seed + 2));
    pxi_prng_init (&world->damage_prng, pxi_mix64 (config->seed + 3));
    pxi_map *maps[] = {&world->wanted,           &world->held,        &world->done,
                       &world->begun_once,       &world->connections, &world->calls,
                       &world->evaluated_by_name};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], HELD_MAX, 1);
    world->peers = calloc (config->n_peers, sizeof *world->peers);
    world->jobs = calloc (config->n_jobs ? config->n_jobs : 1, sizeof *world->jobs);
    for (uint32_t i = 0; world->peers && i < config->n_peers; i++)
        pxi_sim_peer_init (world, &world->peers[i], i);
    if (!world->peers || !world->jobs || !make_jobs (world) || !pxi_sim_files_begin (world)) {
        pxi_world_free (&world);
        return NULL;
    }
    for (uint32_t i = 0; i < config->n_peers; i++) {
        if (!config->peers[i].absent)
            pxi_sim_peer_start (&world->peers[i]);
    }
    if (config->n_faults)
        pxi_alarm_set (&world->time, &world->fault_alarm, fault_due, world,
                       config->faults[0].at_ns);
    if (!config->unchecked)
        sweep (world);
    return world;
}

static void drop_alarms (pxi_world *world)
{
    for (pxi_alarm *alarm; (alarm = pxi_alarm_first (&world->time, UINT64_MAX));) {
        pxi_alarm_clear (&world->time, alarm);
        if (alarm->frees_owner)
            free (alarm->owner);
    }
}

void pxi_world_free (pxi_world **world_p)
{
    pxi_world *world = *world_p;
    if (!world)
        return;
    *world_p = NULL;
    world->config.sink = NULL;
    for (uint32_t i = 0; world->peers && i < world->config.n_peers; i++) {
        pxi_sim_peer_stop (&world->peers[i]);
        pxi_liar_forget (&world->peers[i]);
        pxi_sim_journal_fini (&world->peers[i]);
    }
    drop_alarms (world);
    pxi_network_fini (&world->network);
    pxi_map_fini (&world->wanted);
    pxi_map_fini (&world->held);
    pxi_map_fini (&world->done);
    pxi_map_fini (&world->connections);
    pxi_map_fini (&world->calls);
    pxi_map_fini (&world->begun_once);
    pxi_map_fini (&world->evaluated_by_name);
    for (uint32_t i = 0; world->jobs && i < world->config.n_jobs; i++)
        free (world->jobs[i].names.all);
    free (world->evaluated);
    free (world->peers);
    free (world->jobs);
    free (world->wishes);
    free (world);
}
