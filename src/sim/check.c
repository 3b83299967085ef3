/* The invariants, from outside: what every step must leave true, whatever the core thinks.
 *
 * After each step only the peer that stepped can have changed, so that looking at this one is a full
 * check; it costs by the size of that peer. What relates peers is looked for at a stated interval, by
 * sim/sweep. The first thing that breaks ends the world.
 *
 *   answer      the root's result is the serial one
 *   once        an outcome comes for a subtask that is away, once (sim/virtual tells). A subtask that may start only
 *               once does (sim/peer tells), and is lost only if something went wrong
 *   conserved   what the executors handed over is what the core has in hand
 *   number      never more remote subtasks of a branch than its branch number
 *   attempts    at most two of a subtask at once, none twice at one peer; extra ones within the budget
 *   slots       threads that may execute and leases are within the slots, but for one of each root;
 *               nobody else is allowed more while others, as far as the core has heard, still hold it
 *   lease       never more starts than it is for; under a lapsed one, than its master has another for, or than slots
 *               are free, or one that has a large input
 *   held        nor does a lease lapse while its input arrives, unless something goes wrong
 *   reserved    no offer comes of a reservation that has lapsed
 *   remembered  what has crashed here PXI_CRASHES_MAX times is not started again; what has not, is
 *   former      what concerns a former self changes nothing
 *   devices     what is held of them is leased, taken for or run on, and never more than they have;
 *               a launch fails only if no device can run it
 *   fetched     nobody asks for a shared input that is here; while nothing is disturbed it comes once
 *   trust       programs and files are exchanged with trusted peers only (sim/mail tells)
 *   bounded     timers and memory, programs on their way
 *   quiet       nothing is left when all is over
 *
 * and those of sim/custody, sim/data, sim/idle, sim/resources, sim/sweep and sim/work. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <peerexec/error.h>

#include "base/print.h"
#include "core/idle.h"
#include "sim/state.h"

enum {
    ATTEMPTS_AT_ONCE = 2,
    REASONS_MAX = 24,
};
/* Memory of one core: at rest, for results that are kept to be sent again, and for each object. */
#define MEMORY_REST_BYTES (UINT64_C (64) << 10)
#define MEMORY_SENT_BYTES (UINT64_C (4096) * 160)
#define MEMORY_PEER_BYTES UINT64_C (1024)
#define MEMORY_OBJECT_BYTES UINT64_C (512)
#define MEMORY_JOB_BYTES UINT64_C (2048)
#define MEMORY_DEVICES_BYTES (UINT64_C (160) << 10) /* what a task takes on each, for 256 of them */
#define RESERVED_FOR_NS (2000 * PXI_MS)
#define LEASE_STEP_NS (50 * PXI_MS) /* by which a lease is prolonged */

void pxi_check_broken (const pxi_sim_peer *peer, const char *format, ...)
{
    pxi_world *world = peer->world;
    if (world->report.verdict != PXI_VERDICT_FINE || world->report.corrupted)
        return;
    char text[512];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (text, sizeof text, format, arguments);
    va_end (arguments);
    world->report.verdict = PXI_VERDICT_BROKEN;
    pxi_format (world->report.why, sizeof world->report.why, "at %.6f s, %s: %s",
                (double)world->time.now_ns / (double)PXI_SECOND, peer->name, text);
    pxi_world_say (world, "check", "%s", world->report.why);
}

/* If an answer may be lost, or slower than the asker's patience, a peer asks twice and may get two answers. */
bool pxi_check_is_undisturbed (const pxi_world *world)
{
    return !world->config.calm_ns && !world->config.short_of_memory &&
           4 * world->slowest_ns < world->config.core.detect_ns / 5;
}

/* ---- answer ----------------------------------------------------------------------------------- */

/* Return whether a device that never fails is within reach of the job. */
static bool has_device (const pxi_world *world, const pxi_sim_job *job)
{
    const pxi_tree *tree = &job->config->tree;
    const pxi_node root = pxi_workload_root (tree);
    pxi_shape shape;
    pxi_workload_shape (tree, &root, &shape);
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        const pxi_world_peer *peer = &world->config.peers[i];
        bool is_reached = i == job->config->peer || (shape.number && !peer->absent);
        for (uint32_t d = 0; is_reached && d < peer->n_devices; d++) {
            if (!peer->devices[d].refuses && !peer->devices[d].fails_ppm)
                return true;
        }
    }
    return false;
}

void pxi_check_root (pxi_world *world, pxi_sim_job *job, const pxi_action *action,
                     const pxi_payload *payload)
{
    const pxi_sim_peer *peer = &world->peers[job->config->peer];
    if (job->state != PXI_JOB_RUNS) {
        pxi_check_broken (peer, "answer: job j%u ends twice", job->index + 1);
        return;
    }
    const pxi_tree *tree = &job->config->tree;
    if (payload && payload->cyclic) {
        if (!tree->back_to)
            pxi_check_broken (peer, "cycle: job j%u fails, and has none", job->index + 1);
        pxi_world_job_over (world, job, PXI_JOB_DONE);
        return;
    }
    bool has_answer = payload && !payload->cancelled && action->result <= PXI_RESULT_FAILED;
    if (!has_answer) {
        /* A peer that is full cannot start a root, nor start it again. */
        bool full = world->config.core.attempts_max < PXI_ATTEMPTS_MAX &&
                    (action->err == PX_EFULL || job->config->crash_times);
        full = full || world->config.short_of_memory;
        bool may =
            job->cancelled || peer->leaving || full || job->config->crash_times >= PXI_CRASHES_MAX;
        if (!may)
            pxi_check_broken (peer, "answer: job j%u ends without one (result %d, err %u)",
                              job->index + 1, action->result, action->err);
        pxi_world_job_over (world, job, PXI_JOB_ENDED);
        return;
    }
    if (payload->made.lost && tree->range_flags) {
        if (pxi_check_is_undisturbed (world) && !world->config.n_faults && has_device (world, job))
            pxi_check_broken (peer, "devices: the launch of job j%u fails, and a device can run it",
                              job->index + 1);
        pxi_world_job_over (world, job, PXI_JOB_DONE);
        return;
    }
    if (payload->made.lost) {
        bool is_calm = pxi_check_is_undisturbed (world) && !world->config.n_faults &&
                       !job->config->crash_times &&
                       !(tree->impure_ppm && tree->rounds == PXI_ROUNDS_RELEASED);
        bool may_differ = tree->data_ppm && (tree->impure_ppm || job->config->crash_times);
        bool may_starve = tree->data_ppm && world->config.short_of_memory;
        if (((!tree->once_levels && !may_differ) || is_calm) && !may_starve)
            pxi_check_broken (peer,
                              tree->once_levels
                                  ? "once: job j%u lacks a subtask, and nothing went wrong"
                                  : "read: job j%u lacks data, and nothing went wrong",
                              job->index + 1);
        pxi_world_job_over (world, job, PXI_JOB_DONE);
        return;
    }
    bool same = payload->hash == job->serial.hash && action->result == job->serial.result;
    if (!same && job->config->crash_times < PXI_CRASHES_MAX && !world->falsified)
        pxi_check_broken (peer, "answer: job j%u gives %016llx (%d), serial gives %016llx (%d)",
                          job->index + 1, (ull)payload->hash, action->result, (ull)job->serial.hash,
                          job->serial.result);
    pxi_world_job_over (world, job, PXI_JOB_DONE);
}

/* ---- steps ------------------------------------------------------------------------------------ */

/* Return whether a message is from or for a former self, as far as this peer can know. */
static bool is_stale (const pxi_sim_peer *peer, const pxi_message *message)
{
    if (message->to == peer->id && message->to_incarnation != peer->incarnation)
        return true;
    uint64_t from = message->from - 1;
    if (from >= peer->world->config.n_peers)
        return false;
    bool outlived = peer->world->peers[from].incarnation > message->from_incarnation;
    const pxi_peer_look *look = outlived ? pxi_sim_peer_find (peer, message->from) : NULL;
    return look && look->record.incarnation > message->from_incarnation;
}

/* A lease lasts while bytes arrive from its master, and as long after as the core remembers that: not less, and up to
 * one step more. */
static uint64_t lasts_until_ns (const pxi_sim_peer *peer, const pxi_sim_lease *lease)
{
    const uint64_t own_ns = peer->config->detect_ns;
    uint64_t arrived_ns = 0, kept_ns = (own_ns ? own_ns : peer->world->config.core.detect_ns) / 2;
    bool came = pxi_map_get (&peer->arrived, lease->master, &arrived_ns);
    return came ? pxi_max (arrived_ns + kept_ns, lease->until_ns) : lease->until_ns;
}

/* The core ends leases when it runs its timers: until then, one that is due holds its slots. */
static void see_leases_lapse (pxi_sim_peer *peer)
{
    PXI_LIST_EACH_OF_SAFE (pxi_sim_lease, lease, in_peer, &peer->leases) {
        uint64_t until_ns = lasts_until_ns (peer, lease);
        until_ns += until_ns > lease->until_ns ? LEASE_STEP_NS : 0;
        if (until_ns > pxi_sim_peer_now_ns (peer))
            continue;
        pxi_list_remove (&lease->in_peer);
        free (lease);
        peer->n_leases_due++;
    }
}

static uint64_t crashed_key (pxi_job_id job, uint64_t digest)
{
    return pxi_mix64 (job.number ^ pxi_mix64 (job.origin)) ^ digest;
}

/* Before the step that hears it: what it decides is decided with this crash. */
static void hear_crash (pxi_sim_peer *peer, const pxi_event *event)
{
    pxi_run_look *looks = peer->world->run_looks;
    uint32_t n = event->digest ? pxi_core_runs (peer->core, looks, SIM_LOOKS_MAX) : 0;
    for (uint32_t i = 0; i < n && i < SIM_LOOKS_MAX; i++) {
        if (looks[i].run != event->run)
            continue;
        uint64_t key = crashed_key (looks[i].job, event->digest), before = 0;
        pxi_map_get (&peer->crashed, key, &before);
        pxi_map_put (&peer->crashed, key, before + 1);
    }
}

void pxi_check_before_step (pxi_sim_peer *peer, const pxi_event *event, pxi_check_before *before)
{
    pxi_core_sizes_read (peer->core, &before->sizes);
    before->stale = event->kind == PXI_EV_MESSAGE && is_stale (peer, event->message);
    before->gathers = pxi_core_gathers (peer->core);
    if (event->kind == PXI_EV_TICK)
        see_leases_lapse (peer);
    if (event->kind == PXI_EV_ARRIVING)
        pxi_map_put (&peer->arrived, event->peer, event->now_ns);
    hear_crash (peer, event);
    pxi_custody_before_step (peer, event);
}

static uint32_t count_actions (const pxi_actions *actions, pxi_action_kind kind)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < actions->n; i++)
        n += actions->items[i].kind == kind;
    return n;
}

/* Results that were gathered are sent in whatever step comes next, and kept from then on. */
static void check_former (pxi_sim_peer *peer, const pxi_event *event,
                          const pxi_check_before *before_step, const pxi_actions *actions)
{
    const pxi_core_sizes *before = &before_step->sizes;
    pxi_core_sizes after;
    pxi_core_sizes_read (peer->core, &after);
    bool same = after.runs == before->runs && after.subtasks == before->subtasks &&
                after.attempts == before->attempts && after.branches == before->branches &&
                after.leases == before->leases && after.reservations == before->reservations &&
                after.probes == before->probes && after.jobs == before->jobs &&
                after.takes == before->takes &&
                (after.timers == before->timers || before_step->gathers) &&
                after.runs_waiting == before->runs_waiting && after.shared == before->shared &&
                after.programs == before->programs;
    for (uint32_t i = 0; i < actions->n; i++) {
        pxi_action_kind kind = actions->items[i].kind;
        same = same && (kind == PXI_DO_SEND || kind == PXI_DO_FORGET);
    }
    if (!same)
        pxi_check_broken (peer, "former: %s from w%llu changes something",
                          pxi_message_name (event->message->kind), (ull)event->message->from);
}

/* One for each job of a master, by its latest probe: an earlier one may have gone unseen. */
static bool is_of (const pxi_sim_reserved *reserved, const pxi_message *probe)
{
    return reserved->master == probe->from && pxi_same_job (reserved->job, probe->probe.job);
}

static void see_reserved (pxi_sim_peer *peer, const pxi_message *probe)
{
    uint64_t now_ns = pxi_sim_peer_now_ns (peer);
    if (!peer->reserved)
        peer->reserved = pxi_sim_zeroed (SIM_RESERVED_MAX, sizeof *peer->reserved);
    pxi_sim_reserved *place = &peer->reserved[0];
    for (uint32_t i = 0; i < SIM_RESERVED_MAX && !is_of (place, probe); i++) {
        pxi_sim_reserved *one = &peer->reserved[i];
        if (is_of (one, probe) || one->until_ns < place->until_ns)
            place = one;
    }
    peer->reserved_unsure |= !is_of (place, probe) && place->until_ns > now_ns;
    *place = (pxi_sim_reserved){probe->from, probe->probe.id,
                                now_ns + RESERVED_FOR_NS + peer->world->config.core.preempt_ns,
                                probe->probe.job};
}

/* An offer for a probe that this step did not bring comes of a reservation. */
static void check_reserved (pxi_sim_peer *peer, const pxi_event *event, const pxi_message *offer)
{
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_PROBE &&
        event->message->probe.id == offer->offer.probe && event->message->from == offer->to)
        return;
    for (uint32_t i = 0; peer->reserved && i < SIM_RESERVED_MAX; i++) {
        pxi_sim_reserved *one = &peer->reserved[i];
        if (one->master != offer->to || one->probe != offer->offer.probe ||
            one->until_ns < pxi_sim_peer_now_ns (peer))
            continue;
        one->until_ns = 0;
        return;
    }
    if (peer->reserved_unsure)
        return;
    pxi_check_broken (peer, "reserved: an offer to w%llu for p%llu, long lapsed", (ull)offer->to,
                      (ull)offer->offer.probe);
}

static void see_answers (pxi_sim_peer *peer, const pxi_event *event, bool stale,
                         const pxi_actions *actions)
{
    bool keeps_quietly = event->kind == PXI_EV_MESSAGE && !stale &&
                         event->message->kind == PXI_PROBE && event->message->probe.quiet;
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_message *message = &actions->items[i].message;
        if (actions->items[i].kind != PXI_DO_SEND)
            continue;
        if (keeps_quietly && message->to == event->message->from &&
            pxi_message_answers (message) == event->message->probe.id)
            keeps_quietly = false;
        if (message->kind == PXI_BUSY && message->busy.is_reserved)
            see_reserved (peer, event->message);
        else if (message->kind == PXI_OFFER && message->offer.probe)
            check_reserved (peer, event, message);
    }
    if (keeps_quietly)
        see_reserved (peer, event->message);
}

static void see_offers (pxi_sim_peer *peer, const pxi_actions *actions)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_message *message = &actions->items[i].message;
        if (actions->items[i].kind != PXI_DO_SEND || message->kind != PXI_OFFER ||
            !message->offer.lease)
            continue;
        pxi_sim_lease *lease = pxi_sim_zeroed (1, sizeof *lease);
        lease->lease = message->offer.lease;
        lease->n_slots = message->offer.n_slots;
        lease->master = message->to;
        lease->device = message->offer.device;
        lease->given_ns = pxi_sim_peer_now_ns (peer);
        lease->until_ns = lease->given_ns + message->offer.lease_ns;
        pxi_list_add_last (&peer->leases, &lease->in_peer);
    }
}

/* Use up the lease with this id, or (id 0) the largest one of slots that the master has, and return its slots. 0 =
 * there is none, or it has lapsed or was used before. */
static uint32_t lease_used (pxi_sim_peer *peer, uint64_t master, uint64_t id)
{
    pxi_sim_lease *used = NULL;
    PXI_LIST_EACH_OF (pxi_sim_lease, lease, in_peer, &peer->leases) {
        if (lease->master != master || (id ? lease->lease != id : lease->device != 0))
            continue;
        used = used && used->n_slots >= lease->n_slots ? used : lease;
    }
    uint32_t n_slots = used ? used->n_slots : 0;
    if (used)
        pxi_list_remove (&used->in_peer);
    free (used);
    return n_slots;
}

static void check_lease (pxi_sim_peer *peer, const pxi_message *message,
                         const pxi_check_before *before, const pxi_actions *actions)
{
    uint32_t n_runs = count_actions (actions, PXI_DO_RUN);
    uint64_t n_slots = lease_used (peer, message->from, message->dispatch.lease);
    if (!n_slots) {
        /* at most: leases may lapse in the step itself */
        uint64_t n_free = pxi_above (peer->config->slots, before->sizes.slots_used);
        n_slots = pxi_max (lease_used (peer, message->from, 0), n_free);
        if (!n_slots && message->dispatch.n_attempts)
            n_slots = message->dispatch.attempts[0].size_bytes > PXI_INLINE_SIZE_MAX;
    }
    if (n_runs > n_slots * PXI_BATCH_MAX)
        pxi_check_broken (peer, "lease: %u runs start under a lease for %u", n_runs,
                          (unsigned)n_slots);
}

/* Return whether there is a lease that may lapse now; it is not counted again. */
static bool may_lapse (pxi_sim_peer *peer)
{
    if (peer->n_leases_due) {
        peer->n_leases_due--;
        return true;
    }
    PXI_LIST_EACH_OF (pxi_sim_lease, lease, in_peer, &peer->leases) {
        uint64_t arrived_ns = 0;
        /* NOLINTNEXTLINE(*.Malloc): a freed lease has left the list */
        pxi_map_get (&peer->arrived, lease->master, &arrived_ns);
        /* The core may have forgotten what came before the lease, if the master was in no view. */
        uint64_t until_ns =
            arrived_ns > lease->given_ns ? lasts_until_ns (peer, lease) : lease->until_ns;
        if (until_ns > pxi_sim_peer_now_ns (peer))
            continue;
        pxi_list_remove (&lease->in_peer);
        free (lease);
        return true;
    }
    return false;
}

/* While nothing goes wrong a lease is declined, used, or lapses in its time: not while its input arrives. */
static void check_lapsed (pxi_sim_peer *peer, const pxi_event *event, const pxi_core_sizes *before,
                          const pxi_core_sizes *after)
{
    if (!pxi_thrift_applies (peer->world))
        return;
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_DECLINE &&
        event->message->decline.lease)
        lease_used (peer, event->message->from, event->message->decline.lease);
    for (uint32_t n = after->leases; event->kind == PXI_EV_TICK && n < before->leases; n++) {
        if (!may_lapse (peer))
            pxi_check_broken (peer, "held: a lease lapses while its input arrives");
    }
}

static bool sends_attempts (const pxi_actions *actions)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        if (actions->items[i].kind == PXI_DO_SEND &&
            pxi_message_attempts (&actions->items[i].message).n)
            return true;
    }
    return false;
}

static int order (uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_branch_and_peer (const void *a, const void *b)
{
    const pxi_away_look *x = a, *y = b;
    int by_branch = order (x->branch, y->branch);
    return by_branch ? by_branch : order (x->peer, y->peer);
}

static int by_job_and_subtask (const void *a, const void *b)
{
    const pxi_away_look *x = a, *y = b;
    int by_origin = order (x->job.origin, y->job.origin);
    int by_job = by_origin ? by_origin : order (x->job.number, y->job.number);
    return by_job ? by_job : order (x->key.subtask, y->key.subtask);
}

static void check_number (pxi_sim_peer *peer, pxi_away_look *looks, uint32_t n)
{
    qsort (looks, n, sizeof *looks, by_branch_and_peer);
    for (uint32_t from = 0, to; from < n; from = to) {
        uint32_t n_workers = 0, number = PXI_NUMBER_MAX;
        uint64_t last = 0;
        for (to = from; to < n && looks[to].branch == looks[from].branch; to++) {
            if (looks[to].adopts || looks[to].peer == peer->id || looks[to].peer == last)
                continue;
            last = looks[to].peer;
            n_workers++;
        }
        pxi_sim_executor *executor = pxi_sim_peer_executor (peer, looks[from].job);
        if (executor)
            pxi_virtual_number (executor->virtual, looks[from].branch, &number);
        if (n_workers > number)
            pxi_check_broken (peer, "number: %u workers for branch b%llu, whose is %u", n_workers,
                              (ull)looks[from].branch, number);
    }
}

/* The attempts of one job: *begun = one beside another has just been started. */
static uint32_t extra_ones (pxi_sim_peer *peer, const pxi_away_look *looks, uint32_t n, bool *begun)
{
    uint64_t now_ns = pxi_sim_peer_now_ns (peer);
    uint32_t n_extra = 0;
    *begun = false;
    for (uint32_t from = 0, to; from < n; from = to) {
        bool is_new = false;
        for (to = from; to < n && looks[to].key.subtask == looks[from].key.subtask; to++)
            is_new |= looks[to].sent_ns == now_ns;
        n_extra += to - from - 1;
        *begun |= is_new && to - from > 1;
        if (to - from > ATTEMPTS_AT_ONCE)
            pxi_check_broken (peer, "attempts: %u of s%llu at once", to - from,
                              (ull)looks[from].key.subtask);
    }
    return n_extra;
}

/* The budget is each job's own, and at least one, or as many as slots that have nothing else to do. */
static void check_attempts (pxi_sim_peer *peer, pxi_away_look *looks, uint32_t n, bool more_extra)
{
    qsort (looks, n, sizeof *looks, by_job_and_subtask);
    for (uint32_t from = 0, to; from < n; from = to) {
        for (to = from; to < n && pxi_same_job (looks[to].job, looks[from].job); to++) {
        }
        bool begun;
        uint32_t n_extra = extra_ones (peer, looks + from, to - from, &begun);
        uint32_t budget = (to - from) * peer->world->config.core.redo_percent / 100 + 1;
        if (more_extra && begun && n_extra > pxi_max (budget, peer->config->slots))
            pxi_check_broken (peer, "attempts: %u extra ones beside %u", n_extra, to - from);
    }
}

static void check_away (pxi_sim_peer *peer, bool more_extra)
{
    pxi_away_look *looks = peer->world->away_looks;
    uint32_t n = pxi_core_away (peer->core, looks, SIM_LOOKS_MAX);
    if (n <= SIM_LOOKS_MAX) {
        check_number (peer, looks, n);
        check_attempts (peer, looks, n, more_extra);
        if (more_extra)
            pxi_thrift_extra (peer, looks, n);
    }
}

/* Read from the actions how many slots a job holds and may use after them. */
static void slots_after (const pxi_actions *actions, pxi_job_id job, uint32_t *held,
                         uint32_t *allowed, uint32_t *suspended)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *action = &actions->items[i];
        if (!pxi_same_job (action->job, job))
            continue;
        if (action->kind == PXI_DO_SLOTS)
            *allowed = action->count;
        else if (action->kind == PXI_DO_SUSPEND)
            *suspended = action->count;
        else if (action->kind == PXI_DO_CLOSE_JOB)
            *held = *allowed = 0;
    }
}

/* A thread over its job's allowance holds its slot to the next boundary. That a job grows into its
 * allowance while the core takes it away is no fault (the core hears of it later): only a raise is. */
static void check_raise (pxi_sim_peer *peer, const pxi_actions *actions)
{
    pxi_core_sizes sizes;
    uint32_t slots = peer->config->slots, n_held = 0;
    bool raise = false;
    PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
        pxi_virtual_look look;
        pxi_virtual_read (executor->virtual, &look);
        uint32_t allowed = look.allowed, held = executor->heard_active,
                 suspended = executor->n_suspended;
        slots_after (actions, executor->job->id, &held, &allowed, &suspended);
        held = (uint32_t)pxi_above (held, suspended);
        bool has_root = executor->job->config->copies ? executor->root
                                                      : executor->job->config->peer == peer->index;
        bool root_alone = has_root && allowed == 1;
        raise = raise || (allowed > look.allowed && allowed > held && !root_alone);
        n_held += allowed > held ? allowed : held;
    }
    if (!raise)
        return;
    pxi_core_sizes_read (peer->core, &sizes);
    if (n_held + sizes.slots_leased > slots + sizes.roots)
        pxi_check_broken (peer,
                          "slots: a job is allowed more while %u are held and %u leased of %u",
                          n_held, sizes.slots_leased, slots);
}

static int by_key (const void *a, const void *b)
{
    const pxi_run_look *x = a, *y = b;
    int by_master = order (x->master, y->master);
    int by_subtask = by_master ? by_master : order (x->key.subtask, y->key.subtask);
    return by_subtask ? by_subtask : order (x->key.attempt, y->key.attempt);
}

/* A message that comes twice starts nothing twice. */
static void check_runs (pxi_sim_peer *peer)
{
    pxi_run_look *looks = peer->world->run_looks;
    uint32_t n = pxi_core_runs (peer->core, looks, SIM_LOOKS_MAX);
    if (n > SIM_LOOKS_MAX)
        return;
    qsort (looks, n, sizeof *looks, by_key);
    for (uint32_t i = 1; i < n; i++) {
        if (looks[i].master && !by_key (&looks[i - 1], &looks[i]))
            pxi_check_broken (peer, "attempts: s%llu.%u of w%llu runs twice here",
                              (ull)looks[i].key.subtask, looks[i].key.attempt,
                              (ull)looks[i].master);
    }
}

static bool forgets (const pxi_actions *actions, uint64_t blob)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        if (actions->items[i].kind == PXI_DO_FORGET && actions->items[i].blob == blob)
            return true;
    }
    return false;
}

static void see_shared_come (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions)
{
    const pxi_message *message = event->message;
    uint64_t digest = message->shared.name.digest[0];
    bool again = pxi_map_get (&peer->came, digest, NULL);
    if (again && (pxi_check_is_undisturbed (peer->world) || pxi_thrift_applies (peer->world)))
        pxi_check_broken (peer, "fetched: a shared input comes twice");
    if (!again && !forgets (actions, message->blob))
        pxi_map_put (&peer->came, digest, message->blob);
}

static void check_fetched (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions)
{
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_SHARED && event->message->blob)
        see_shared_come (peer, event, actions);
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *action = &actions->items[i];
        const pxi_payload *payload =
            action->kind == PXI_DO_FORGET ? pxi_map_pointer (&peer->blobs, action->blob) : NULL;
        uint64_t blob = 0;
        if (payload && payload->shared.size_bytes &&
            pxi_map_get (&peer->came, payload->shared.digest[0], &blob) && blob == action->blob)
            pxi_map_remove (&peer->came, payload->shared.digest[0], NULL);
        if (action->kind == PXI_DO_SEND && action->message.kind == PXI_FETCH &&
            pxi_map_get (&peer->came, action->message.shared.name.digest[0], NULL))
            pxi_check_broken (peer, "fetched: asks w%llu for what is here",
                              (ull)action->message.to);
    }
}

/* ---- remembered ------------------------------------------------------------------------------- */

static void check_remembered (pxi_sim_peer *peer, const pxi_actions *actions)
{
    bool unsure =
        pxi_map_size (&peer->crashed) > PXI_CRASHERS_MAX || peer->world->config.short_of_memory;
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *run = &actions->items[i];
        uint64_t times = 0;
        if (run->kind != PXI_DO_RUN || run->root)
            continue;
        pxi_map_get (&peer->crashed, crashed_key (run->job, run->attempt.digest), &times);
        if (run->flag != (times >= PXI_CRASHES_MAX) && (run->flag || !unsure))
            pxi_check_broken (peer, "remembered: s%llu.%u, which has crashed here %llu times, %s",
                              (ull)run->attempt.key.subtask, run->attempt.key.attempt, (ull)times,
                              run->flag ? "is not started" : "is started");
    }
}

/* ---- what a step left -------------------------------------------------------------------------- */

void pxi_check_after_step (pxi_sim_peer *peer, const pxi_event *event,
                           const pxi_check_before *before, const pxi_actions *actions)
{
    pxi_core_sizes after;
    if (before->stale)
        check_former (peer, event, before, actions);
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_DISPATCH && !before->stale)
        check_lease (peer, event->message, before, actions);
    if (count_actions (actions, PXI_DO_RUN))
        check_runs (peer);
    pxi_custody_after_step (peer, event, actions);
    check_fetched (peer, event, actions);
    pxi_sim_program_check (peer, event, actions,
                           pxi_check_is_undisturbed (peer->world) ||
                               pxi_thrift_applies (peer->world));
    check_remembered (peer, actions);
    see_answers (peer, event, before->stale, actions);
    see_offers (peer, actions);
    pxi_sim_executor *active =
        event->kind == PXI_EV_ACTIVE ? pxi_sim_peer_executor (peer, event->job) : NULL;
    if (active)
        active->heard_active = event->count;
    if (count_actions (actions, PXI_DO_SLOTS))
        check_raise (peer, actions);
    pxi_core_sizes_read (peer->core, &after);
    check_lapsed (peer, event, &before->sizes, &after);
    bool more_extra = after.n_speculative > before->sizes.n_speculative;
    if (more_extra || sends_attempts (actions))
        check_away (peer, more_extra);
}

/* ---- turns ------------------------------------------------------------------------------------ */

static void check_bounds (pxi_sim_peer *peer, const pxi_core_sizes *sizes)
{
    const pxi_core_config *config = &peer->world->config.core;
    uint32_t n_peers = peer->world->config.n_peers;
    uint32_t timers_max = 2 * n_peers + 2 * sizes->jobs + sizes->probes + sizes->leases +
                          sizes->shared + sizes->programs + sizes->reads + 13;
    if (sizes->recipes || sizes->held || sizes->copies)
        timers_max += sizes->jobs + 2;
    if (sizes->programs > PXI_BRINGS_MAX)
        pxi_check_broken (peer, "bounded: %u programs are brought at once", sizes->programs);
    if (sizes->timers > timers_max)
        pxi_check_broken (peer, "bounded: %u timers, %u explained", sizes->timers, timers_max);
    if (sizes->attempts > config->attempts_max + sizes->recipes)
        pxi_check_broken (peer, "bounded: %u attempts of %u", sizes->attempts,
                          config->attempts_max);
    uint64_t objects = (uint64_t)sizes->runs + sizes->subtasks + sizes->attempts + sizes->branches +
                       sizes->leases + sizes->probes + sizes->takes + sizes->shared +
                       sizes->requests + sizes->claims + sizes->needs + sizes->known +
                       sizes->finished + sizes->repeats + 2 * sizes->recipes + sizes->named / 8 +
                       sizes->held + sizes->reads + sizes->copies + sizes->orphans;
    uint64_t memory_bytes = MEMORY_REST_BYTES + MEMORY_SENT_BYTES + n_peers * MEMORY_PEER_BYTES +
                            config->view_max * sizeof (void *) + objects * MEMORY_OBJECT_BYTES +
                            (uint64_t)(sizes->jobs + sizes->kept_roots) * MEMORY_JOB_BYTES;
    if (peer->config->n_devices)
        memory_bytes += MEMORY_DEVICES_BYTES;
    if (sizes->memory_bytes > memory_bytes)
        pxi_check_broken (peer, "bounded: %llu bytes, %llu explained", (ull)sizes->memory_bytes,
                          (ull)memory_bytes);
}

static void check_devices (pxi_sim_peer *peer, const pxi_core_sizes *sizes)
{
    uint32_t n_slots = 0, n_runs = pxi_sim_count (&peer->chunks);
    for (uint32_t i = 0; i < peer->config->n_devices; i++)
        n_slots += peer->config->devices[i].slots;
    if (sizes->device_slots_held > n_slots || n_runs > n_slots)
        pxi_check_broken (peer, "devices: %u slots are held and %u used of %u",
                          sizes->device_slots_held, n_runs, n_slots);
    if (sizes->device_slots_held !=
        sizes->device_slots_leased + sizes->device_slots_taking + sizes->device_runs)
        pxi_check_broken (peer, "devices: %u slots are held, %u leased, %u taken for, %u run on",
                          sizes->device_slots_held, sizes->device_slots_leased,
                          sizes->device_slots_taking, sizes->device_runs);
    if (n_runs != sizes->device_runs)
        pxi_check_broken (peer, "devices: %u chunks on them, %u in the core's hands", n_runs,
                          sizes->device_runs);
}

/* No slot has two causes. */
static void check_idle (pxi_sim_peer *peer, pxi_job_id job)
{
    uint32_t n = 0;
    const pxi_idle idle =
        pxi_core_idle (peer->core, pxi_sim_peer_now_ns (peer), job, &(pxi_idle_hints){0});
    for (uint32_t cause = 0; cause < PXI_IDLE_CAUSES; cause++)
        n += cause == PX_IDLE_UNUSABLE ? 0 : idle.slots[cause];
    if (n > idle.n_slots)
        pxi_check_broken (peer, "idle: %u of %u slots have a cause", n, idle.n_slots);
}

void pxi_check_turn (pxi_sim_peer *peer)
{
    pxi_core_sizes sizes;
    uint32_t n_allowed = 0, n_away = 0, n_runs = 0;
    pxi_core_sizes_read (peer->core, &sizes);
    PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
        pxi_virtual_look look;
        pxi_virtual_read (executor->virtual, &look);
        n_allowed += look.allowed;
        n_away += look.away;
        n_runs += look.runs;
        if (sizes.roots)
            check_idle (peer, executor->job->id);
    }
    /* With late notices the core's word is late, too. */
    uint32_t slots = peer->config->slots;
    if (!peer->world->config.notice_ns && n_allowed + sizes.slots_leased > slots + sizes.roots)
        pxi_check_broken (peer, "slots: %u threads may execute and %u are leased of %u", n_allowed,
                          sizes.slots_leased, slots);
    check_bounds (peer, &sizes);
    pxi_sim_data_check (peer);
    pxi_sim_resources_check (peer, sizes.roots);
    if (n_away != sizes.subtasks)
        pxi_check_broken (peer, "conserved: %u subtasks away, %u in the core's hands", n_away,
                          sizes.subtasks);
    check_devices (peer, &sizes);
    n_runs += sizes.device_runs + pxi_sim_count (&peer->starts);
    if (n_runs + sizes.runs_waiting != sizes.runs)
        pxi_check_broken (peer, "conserved: %u runs, %u in the core's hands, of which %u wait",
                          n_runs, sizes.runs, sizes.runs_waiting);
}

/* ---- the end ---------------------------------------------------------------------------------- */

static void check_peer_quiet (const pxi_sim_peer *peer)
{
    pxi_core_sizes sizes;
    pxi_core_sizes_read (peer->core, &sizes);
    const struct {
        const char *what;
        uint64_t n;
    } left[] = {
        {"runs", sizes.runs},
        {"subtasks", sizes.subtasks},
        {"attempts", sizes.attempts},
        {"branches", sizes.branches},
        {"leases", sizes.leases},
        {"reservations", sizes.reservations},
        {"probes", sizes.probes},
        {"jobs", sizes.jobs},
        {"takes", sizes.takes},
        {"shared inputs", sizes.shared},
        {"programs on their way", sizes.programs},
        {"slots of devices", sizes.device_slots_held},
        {"slots used", sizes.slots_used},
        {"slots leased", sizes.slots_leased},
        {"executors", !pxi_list_is_empty (&peer->executors)},
        {"requests", sizes.requests},
        {"claims", sizes.claims},
        {"needs", sizes.needs},
        {"roots kept", sizes.kept_roots},
        {"recipes", sizes.recipes},
        {"results held", sizes.held},
        {"reads", sizes.reads},
        {"copies of data", sizes.copies},
        {"orphans", sizes.orphans},
        {"blobs", pxi_map_size (&peer->blobs) - sizes.known},
    };
    for (size_t i = 0; i < sizeof left / sizeof *left; i++) {
        if (left[i].n)
            pxi_check_broken (peer, "quiet: %llu %s left when all is over", (ull)left[i].n,
                              left[i].what);
    }
    pxi_thrift_quiet (peer);
}

void pxi_check_quiet (pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_peers; i++) {
        if (world->peers[i].up)
            check_peer_quiet (&world->peers[i]);
    }
}

static void add_peer (pxi_printer *reasons, const pxi_sim_peer *peer)
{
    char why[256];
    pxi_core_why (peer->core, pxi_sim_peer_now_ns (peer), why, sizeof why);
    pxi_print (reasons, "\n  %s: %s", peer->name, why);
    PXI_LIST_EACH_OF (pxi_sim_executor, executor, in_peer, &peer->executors) {
        pxi_virtual_look look;
        pxi_virtual_read (executor->virtual, &look);
        pxi_print (reasons, "; j%u: %u runs, %u of %u threads, %u waiting, %u away:",
                   executor->job->index + 1, look.runs, look.executing, look.allowed, look.waiting,
                   look.away);
        pxi_virtual_print_away (executor->virtual, 5, reasons);
    }
}

void pxi_check_stuck (pxi_world *world)
{
    pxi_printer reasons = {.text = world->report.why, .size = sizeof world->report.why};
    if (world->report.corrupted)
        return;
    world->report.verdict = PXI_VERDICT_STUCK;
    pxi_print (&reasons, "at %.3f s, %u of %u jobs not over though all was calm for %.3f s",
               (double)world->time.now_ns / (double)PXI_SECOND,
               world->config.n_jobs - world->n_jobs_over, world->config.n_jobs,
               (double)pxi_world_patience_ns (world) / (double)PXI_SECOND);
    uint32_t n = 0;
    for (uint32_t i = 0; i < world->config.n_peers && n < REASONS_MAX; i++) {
        const pxi_sim_peer *peer = &world->peers[i];
        if (!peer->up || pxi_list_is_empty (&peer->executors))
            continue;
        add_peer (&reasons, peer);
        n++;
    }
    pxi_world_say (world, "check", "%s", world->report.why);
}

void pxi_check_forget (pxi_sim_peer *peer)
{
    for (pxi_list *link; (link = pxi_list_first (&peer->leases));) {
        pxi_list_remove (link);
        free (PXI_LIST_ENTRY (link, pxi_sim_lease, in_peer));
    }
    pxi_map *const maps[] = {&peer->came,     &peer->crashed, &peer->arrived,
                             &peer->unwanted, &peer->nowhere, &peer->idle_there};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_fini (maps[i]);
    peer->idle = peer->waits = false;
    peer->n_leases_due = 0;
    free (peer->reserved);
    peer->reserved = NULL;
    free (peer->files);
    peer->files = NULL;
    peer->reserved_unsure = false;
}
