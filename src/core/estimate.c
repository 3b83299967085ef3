/* Estimates of what a subtask takes here and at other peers, and what is learned from its result. The arithmetic is
 * in core/cost.h.
 *
 * The costs of a task are kept by module and task, over all jobs. Bandwidth and speed are kept with each peer. Run
 * times measured here say how long a task runs here; those measured at a peer then say how fast the peer is. If a task
 * has never run here, the run times of other peers count.
 *
 * A task that has had subtasks of its own (pxi_cost_task.nests) is sent as if its run time was unknown, because it is
 * as large as its subtasks. The oldest subtask leaves first, and is the largest. */
#include "core/bystander.h"
#include "core/estimate.h"
#include "core/forecast.h"
#include "core/members/view.h"
#include "core/state.h"
#include "core/straggler.h"

/* pause before a peer is asked again for a module whose subtask was too large for it */
#define TOO_LARGE_NS (10 * PXI_SECOND)

enum {
    /* run times for which a result is awaited that may be arriving; any other is awaited for one */
    ARRIVING_RUNS = 8,
    BULK_PART = 8,    /* of a round trip that the large inputs or results of a batch may take */
    TRAVELS_PART = 4, /* of a run time that a repeat has to gain if the input is on its way */
    SLOWER_PART =
        32, /* of its time by which a loop may be slower than alone, for lack of knowledge */
};
#define STAY_NS (100 * PXI_MS)
#define NOISE_NS PXI_MS /* by which times of tasks and messages vary on a real host */

static uint32_t n_slots_here (const pxi_core *core, const pxi_job *job)
{
    return pxi_max (pxi_min (job->slots.allowed, core->self.slots), 1);
}

static pxi_cost_task *find (const pxi_core *core, uint64_t module, uint32_t task)
{
    for (uint32_t i = 0; i < core->n_costs; i++) {
        if (core->costs[i]->task == task && core->costs[i]->module == module)
            return core->costs[i];
    }
    return NULL;
}

/* Return a new entry or, if there are PXI_COSTS_MAX, the one that was used longest ago. NULL = out of memory. */
static pxi_cost_task *room (pxi_core *core)
{
    if (!core->costs)
        core->costs = pxi_core_alloc (core, PXI_COSTS_MAX * sizeof (pxi_cost_task *));
    if (!core->costs)
        return NULL;
    if (core->n_costs < PXI_COSTS_MAX) {
        pxi_cost_task *made = pxi_core_alloc (core, sizeof *made);
        if (made)
            core->costs[core->n_costs++] = made;
        return made;
    }
    pxi_cost_task *oldest = core->costs[0];
    for (uint32_t i = 1; i < core->n_costs; i++)
        oldest = core->costs[i]->used < oldest->used ? core->costs[i] : oldest;
    return oldest;
}

/* Return the costs of the task; NULL = out of memory, so nothing is learned. */
static pxi_cost_task *find_or_make (pxi_core *core, uint64_t module, uint32_t task)
{
    pxi_cost_task *cost = find (core, module, task);
    if (!cost && (cost = room (core)))
        *cost = (pxi_cost_task){.module = module, .task = task};
    if (cost)
        cost->used = ++core->cost_uses;
    return cost;
}

static void learn_here (pxi_core *core, uint64_t module, const pxi_estimate_key *key,
                        uint64_t run_ns, uint64_t result_bytes)
{
    pxi_cost_task *cost = find_or_make (core, module, key->task);
    if (!cost)
        return;
    pxi_cost_span expected = pxi_cost_run (cost, key->size_bytes, key->declared);
    if (expected.n)
        pxi_cost_tell (cost, expected.mean, run_ns,
                       pxi_cost_result_bytes (cost, key->size_bytes, key->declared), result_bytes);
    pxi_cost_learn (cost, key->size_bytes, key->declared, run_ns, result_bytes);
    cost->ran_here = true;
}

void pxi_estimate_ran (pxi_core *core, const pxi_event *event)
{
    pxi_estimate_key key = {
        .task = event->task, .size_bytes = event->size_bytes, .declared = event->declared};
    if (event->n_items)
        return;
    if (event->flag) {
        pxi_cost_task *cost = find_or_make (core, event->module, event->task);
        if (cost)
            cost->nests = true;
        return;
    }
    pxi_job *job = pxi_job_find (core, event->job);
    if (job)
        job->estimate.ran_ns = core->now_ns;
    learn_here (core, event->module, &key, event->run_ns, event->result_bytes);
}

pxi_estimate_key pxi_estimate_key_of (const pxi_subtask *subtask)
{
    return (pxi_estimate_key){.known = true,
                              .task = subtask->spec.task,
                              .size_bytes = subtask->spec.size_bytes,
                              .declared = subtask->declared};
}

/* How long it takes here: by the job's own ones, else by all of its task. */
static pxi_cost_span run_of (pxi_job *job, const pxi_cost_task *cost, const pxi_estimate_key *key)
{
    pxi_cost_span own = pxi_straggler_close (job, key->task);
    return own.n ? own : pxi_cost_run (cost, key->size_bytes, key->declared);
}

pxi_estimate_usual pxi_estimate_usual_of (const pxi_core *core, pxi_job *job)
{
    const pxi_estimate_key *key = &job->estimate.usual;
    const pxi_cost_task *cost = key->known ? find (core, job->module, key->task) : NULL;
    pxi_estimate_usual usual = {.in_bytes = key->size_bytes};
    if (!cost || cost->nests)
        return usual;
    pxi_cost_span run = run_of (job, cost, key);
    usual.run_ns = run.n ? run.mean : 0;
    usual.out_bytes = pxi_cost_result_bytes (cost, key->size_bytes, key->declared);
    return usual;
}

/* Estimate a subtask here and at the peer. `n_waiting` subtasks wait here, with this one. */
static pxi_cost_answer ask (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                            const pxi_estimate_key *key, uint32_t n_waiting, pxi_cost_queue *queue)
{
    const pxi_cost_task *cost = find (core, job->module, key->task);
    pxi_cost_question question = {
        .now_ns = core->now_ns,
        .trip_ns = peer->rtt_ns,
        .in_bytes = key->size_bytes,
        .nests = job->nests || (cost && cost->nests),
        .waited_ns = job->estimate.waits_ns ? core->now_ns - job->estimate.waits_ns : 0,
        .seen_ns = job->estimate.ran_ns > job->estimate.waits_ns
                       ? core->now_ns - job->estimate.ran_ns
                       : UINT64_MAX,
        .n_waiting = n_waiting,
        .n_slots = n_slots_here (core, job),
        .n_away = peer->n_away,
    };
    if (cost) {
        question.run = run_of (job, cost, key);
        question.out_bytes = pxi_cost_result_bytes (cost, key->size_bytes, key->declared);
    }
    *queue = question.queue = pxi_forecast (core, peer, question.run.mean, question.out_bytes);
    return pxi_cost_ask (peer->link, &question);
}

static bool not_sent (const pxi_core *core, pxi_peer *peer, const pxi_subtask *subtask,
                      uint32_t err)
{
    peer->cannot_module = subtask->spec.module;
    peer->cannot_until_ns = core->now_ns + TOO_LARGE_NS;
    pxi_bystander_cannot (subtask->job, peer, err);
    return false;
}

/* Return whether the peer can fetch large broadcast data of this size, and its owner allows it. */
static bool takes_broadcast (const pxi_peer *peer, uint64_t size_bytes)
{
    const pxi_peer_record *there = &peer->record;
    return peer->is_trusted &&
           (there->flags & PXI_PEER_ANY_BROADCAST || size_bytes <= there->input_max);
}

bool pxi_estimate_fits (pxi_core *core, pxi_peer *peer, const pxi_subtask *subtask)
{
    const pxi_peer_record *there = &peer->record;
    pxi_estimate_key key = pxi_estimate_key_of (subtask);
    const pxi_cost_task *cost =
        there->result_max ? find (core, subtask->spec.module, key.task) : NULL;
    uint64_t result_bytes =
        cost && !cost->is_saved ? pxi_cost_result_bytes (cost, key.size_bytes, key.declared) : 0;
    uint64_t input_max = there->input_max ? there->input_max : UINT64_MAX;
    if (subtask->spec.size_bytes <= input_max && subtask->spec.shared.size_bytes <= input_max &&
        (!subtask->spec.broadcast_bytes || takes_broadcast (peer, subtask->spec.broadcast_bytes)) &&
        (!cost || result_bytes <= there->result_max))
        return true;
    SAY (core, "s%llu is too large for %s -> not sent", SAY_ID (subtask->id), pxi_core_name (peer));
    return not_sent (core, peer, subtask, PX_ETOOBIG);
}

uint32_t pxi_estimate_leaves (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                              const pxi_subtask *subtask, uint32_t n_waiting)
{
    pxi_estimate_key key = subtask ? pxi_estimate_key_of (subtask) : job->estimate.usual;
    if (!key.known || job->unfit_here || core->config.ignores_costs ||
        (subtask && subtask->spec.n_items))
        return UINT32_MAX;
    pxi_cost_answer answer =
        ask (core, job, peer, &key, n_waiting ? n_waiting : 1, &(pxi_cost_queue){0});
    return !answer.leaves ? 0 : answer.is_try ? 1 : UINT32_MAX;
}

uint32_t pxi_estimate_batch (const pxi_core *core, pxi_job *job, const pxi_peer *peer,
                             uint64_t run_ns, uint64_t fit_ns)
{
    const pxi_estimate_usual usual = pxi_estimate_usual_of (core, job);
    uint64_t bytes = pxi_max (usual.in_bytes, run_ns ? usual.out_bytes : 0);
    uint64_t move_ns = 1 + pxi_cost_move_ns (bytes, pxi_cost_link_rate (peer->link, core->now_ns));
    uint64_t fit = fit_ns / pxi_max (pxi_cost_there_ns (peer->link, run_ns), move_ns);
    if (run_ns && bytes >= PXI_BULK_BYTES) /* the first subtask would wait for the bytes of all */
        fit = pxi_min (fit, peer->rtt_ns / BULK_PART / move_ns);
    return pxi_min (fit, UINT32_MAX);
}

bool pxi_estimate_moves_much (const pxi_core *core, const pxi_subtask *subtask,
                              const pxi_peer *peer)
{
    const pxi_estimate_usual usual = pxi_estimate_usual_of (core, subtask->job);
    uint64_t bytes = subtask->spec.size_bytes + usual.out_bytes;
    return bytes >= PXI_BULK_BYTES && usual.run_ns && !subtask->job->unfit_here &&
           pxi_cost_move_ns (bytes, pxi_cost_link_rate (peer->link, core->now_ns)) > usual.run_ns;
}

void pxi_estimate_stay (pxi_core *core, pxi_job *job)
{
    if (core->now_ns >= job->estimate.home_until_ns)
        SAY (core, "subtasks are done sooner here -> stay for now");
    job->estimate.home_until_ns = core->now_ns + STAY_NS;
}

/* Return how long slots here may wait for attempts away before the loop is slower than alone: the work that other
 * peers have done, and `n_more` further runs. */
static uint64_t spare_ns (const pxi_core *core, const pxi_job *job, uint64_t run_ns,
                          uint32_t n_more)
{
    return (job->estimate.saved_ns + n_more * run_ns) / n_slots_here (core, job) +
           (core->now_ns - job->estimate.waits_ns + run_ns) / SLOWER_PART;
}

/* An attempt is repeated at once if its result is expected later than a run here would end, by a margin. The margin
 * is small if the link holds the attempt up, and vanishes if the loop would else be slower than alone. Any other
 * attempt is repeated one run time after its result should have been back, with all that is not known of it. */
uint64_t pxi_estimate_redo_ns (const pxi_core *core, const pxi_attempt_state *attempt, bool arrives)
{
    const pxi_subtask *subtask = attempt->subtask;
    const pxi_peer *peer = attempt->peer;
    pxi_job *job = subtask->job;
    pxi_estimate_key key = pxi_estimate_key_of (subtask);
    const pxi_cost_task *cost = find (core, subtask->spec.module, key.task);
    if (!cost || cost->nests || job->nests || !peer || subtask->spec.n_items)
        return UINT64_MAX;
    pxi_cost_span run = run_of (job, cost, &key);
    uint64_t out_bytes = pxi_cost_result_bytes (cost, key.size_bytes, key.declared);
    bool travels = key.size_bytes >= PXI_BULK_BYTES && pxi_forecast_travels (core, attempt);
    bool returns = arrives && (attempt->returns || out_bytes >= PXI_BULK_BYTES);
    if (run.n < (travels || returns ? 1 : PXI_COST_KNOWN))
        return UINT64_MAX;
    pxi_forecast (core, peer, run.mean, out_bytes);
    uint64_t margin_ns = 2 * run.high - run.mean;
    if (travels)
        margin_ns = pxi_min (run.mean / TRAVELS_PART, spare_ns (core, job, run.mean, 0));
    else if (returns)
        margin_ns = pxi_min (
            ARRIVING_RUNS * run.mean,
            spare_ns (core, job, run.mean, job->away.n_attempts - 2 * job->away.n_extra - 1));
    if (attempt->back_ns > core->now_ns + run.mean + margin_ns + NOISE_NS)
        return core->now_ns;
    if (travels || returns)
        return core->now_ns + NOISE_NS + run.mean / SLOWER_PART; /* look again */
    uint64_t due_ns =
        2 * attempt->moves_ns + pxi_cost_there_ns (peer->link, run.high) *
                                    (1 + attempt->n_before / pxi_max (peer->record.slots, 1));
    uint64_t from_ns = pxi_max (pxi_max (attempt->travels_ns, attempt->sent_ns),
                                attempt->received ? attempt->left_ns : 0);
    return from_ns + due_ns + (arrives ? ARRIVING_RUNS : 1) * run.mean + NOISE_NS;
}

void pxi_estimate_sent (pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_subtask *subtask = attempt->subtask;
    pxi_peer *peer = attempt->peer;
    pxi_estimate_key key = pxi_estimate_key_of (subtask);
    pxi_cost_queue queue;
    subtask->job->estimate.usual = key;
    attempt->n_before = peer->n_away;
    attempt->moves_ns = ask (core, subtask->job, peer, &key, 1, &queue).moves_ns;
    pxi_forecast_sent (core, attempt, queue);
    if (subtask->job->nests)
        return;
    const pxi_estimate_usual usual = pxi_estimate_usual_of (core, subtask->job);
    attempt->expected_ns = pxi_cost_there_ns (peer->link, usual.run_ns);
    attempt->expected_bytes = usual.out_bytes;
}

static void learn_there (pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns,
                         uint64_t result_bytes)
{
    pxi_peer *peer = attempt->peer;
    pxi_estimate_key key = pxi_estimate_key_of (attempt->subtask);
    pxi_forecast_returned (core, attempt, run_ns, result_bytes);
    attempt->subtask->job->estimate.saved_ns += pxi_cost_here_ns (peer->link, run_ns);
    pxi_cost_task *cost = find_or_make (core, attempt->subtask->spec.module, key.task);
    if (!cost || cost->nests)
        return;
    if (attempt->expected_ns)
        pxi_cost_tell (cost, attempt->expected_ns, run_ns, attempt->expected_bytes, result_bytes);
    if (cost->ran_here && attempt->expected_ns)
        pxi_cost_link_ran (peer->link, pxi_cost_run (cost, key.size_bytes, key.declared).mean,
                           run_ns);
    if (!cost->ran_here)
        pxi_cost_learn (cost, key.size_bytes, key.declared, pxi_cost_here_ns (peer->link, run_ns),
                        result_bytes);
}

void pxi_estimate_result (pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns,
                          uint64_t result_bytes)
{
    const pxi_subtask *subtask = attempt->subtask;
    if (subtask->job->nests || subtask->spec.n_items)
        return;
    pxi_estimate_key key = pxi_estimate_key_of (subtask);
    if (attempt->peer)
        learn_there (core, attempt, run_ns, result_bytes);
    else
        learn_here (core, subtask->spec.module, &key, run_ns, result_bytes);
}

void pxi_core_forget_costs (pxi_core *core, uint64_t module)
{
    for (uint32_t i = 0; i < core->n_costs; i++) {
        pxi_cost_task *cost = core->costs[i];
        if (cost->module == module)
            *cost = (pxi_cost_task){.module = module, .task = cost->task, .used = cost->used};
    }
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs) {
        if (job->module == module)
            pxi_straggler_forget (job);
    }
}

void pxi_core_restore_cost (pxi_core *core, const pxi_saved_cost *saved)
{
    pxi_cost_task *cost = find (core, saved->module, saved->task);
    if (cost && !cost->is_saved)
        return; /* a job of another peer has run the task already */
    if ((cost = find_or_make (core, saved->module, saved->task)))
        pxi_cost_restore (cost, saved->size_bytes,
                          (pxi_cost_stat){saved->n, saved->run_ns, saved->deviation_ns},
                          saved->result_bytes);
}

uint32_t pxi_core_save_costs (const pxi_core *core, uint64_t module,
                              pxi_saved_cost saved[PXI_SAVED_COSTS_MAX])
{
    static_assert (PXI_SAVED_COSTS_MAX == PXI_COSTS_MAX * PXI_COST_SIZES, "all fit");
    uint32_t n = 0;
    for (uint32_t i = 0; i < core->n_costs; i++) {
        const pxi_cost_task *cost = core->costs[i];
        for (uint32_t at = 0; cost->module == module && !cost->nests && at < PXI_COST_SIZES; at++) {
            const pxi_cost_stat *run = &cost->sizes[at].run;
            if (run->n)
                saved[n++] = (pxi_saved_cost){.module = module,
                                              .task = cost->task,
                                              .size_bytes = pxi_cost_class_bytes (at),
                                              .n = run->n,
                                              .is_new = !cost->is_saved,
                                              .run_ns = run->mean,
                                              .deviation_ns = run->deviation,
                                              .result_bytes = cost->sizes[at].result.mean};
        }
    }
    return n;
}

uint32_t pxi_core_costs (const pxi_core *core, pxi_cost_look *looks, uint32_t max)
{
    uint32_t n = pxi_min (core->n_costs, max);
    for (uint32_t i = 0; i < n; i++) {
        const pxi_cost_task *cost = core->costs[i];
        pxi_cost_span run = pxi_cost_run (cost, cost->size_bytes, (pxi_cost_declared){0});
        looks[i] = (pxi_cost_look){
            .module = cost->module,
            .task = cost->task,
            .n = cost->n_told,
            .expected_ns = cost->expected_ns,
            .real_ns = cost->real_ns,
            .expected_bytes = cost->expected_bytes,
            .real_bytes = cost->real_bytes,
            .quality_permille = (uint64_t)pxi_cost_quality (cost) * 1000 / PXI_COST_ONE,
            .n_known = run.n,
            .low_ns = run.low,
            .usual_ns = run.mean,
            .high_ns = run.high,
        };
    }
    return n;
}
