/* Placing subtasks near their data.
 *
 * A subtask waits in the queue of the peer that has most of the bytes that it names. That peer is asked first, and
 * keeps a reservation if it is busy. A free slot takes from its peer's queue, then from the queue of subtasks that may
 * run anywhere. Only then it takes the newest subtask of another queue, if waiting costs more than moving the bytes:
 * either the queue has stood still for as long as they would travel, or it is known to need twice that time. The first
 * rule alone would leave a long queue of short subtasks to one peer (as in Spark's delay scheduling, SPARK-18886).
 *
 * A subtask whose data is lost leaves its queue until that has been computed again, which comes first.
 *
 * A subtask that is anchored at a peer goes to the front of that queue, and moves only if the peer cannot run it.
 *
 * Invariants: no queue of a peer is empty; n_queued counts the subtasks in queues. */
#include "core/adapt.h"
#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/bystander.h"
#include "core/cost.h"
#include "core/data/state.h"
#include "core/estimate.h"
#include "core/fit.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/place.h"
#include "core/reserve.h"
#include "core/slots.h"
#include "core/straggler.h"
#include "core/worker.h"

enum {
    HOLDERS_MAX = 32, /* that are compared for one subtask; with more, none has much */
    PAUSED_QUANTA = 2,
    ASKED_EACH = 3, /* questions and reservations for each subtask, as in core/place.c */
};
#define LOOK_NS (50 * PXI_MS) /* between two looks for peers that were of no use */

static uint64_t id_of (const pxi_core *core, const pxi_peer *peer)
{
    return peer ? peer->record.id : core->self.id;
}

/* ---- where the bytes are -------------------------------------------------------------------- */

static uint64_t holder_of (const pxi_core *core, const px_data *data)
{
    const pxi_recipe *recipe = pxi_recipe_find (core, data->id);
    return recipe ? id_of (core, recipe->holder) : data->holder;
}

static uint64_t bytes_at (const pxi_core *core, const pxi_recipe *recipe, uint64_t peer)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < recipe->n_named; i++)
        bytes += holder_of (core, &recipe->named[i]) == peer ? recipe->named[i].size : 0;
    return bytes;
}

/* Return the peer at which the subtask is anchored; 0 = none. */
static uint64_t anchor_of (const pxi_recipe *recipe)
{
    return recipe->subtask->is_anchored ? pxi_recipe_anchor (recipe)->holder : 0;
}

/* Return the peer that has most of the bytes, and set near_bytes. 0 = too few bytes to matter. */
static uint64_t find_nearest (const pxi_core *core, pxi_recipe *recipe)
{
    struct {
        uint64_t peer, bytes;
    } holders[HOLDERS_MAX] = {{0}};
    uint32_t n = 0, most = 0;
    for (uint32_t i = 0; i < recipe->n_named; i++) {
        uint64_t peer = holder_of (core, &recipe->named[i]);
        uint32_t at = 0;
        while (at < n && holders[at].peer != peer)
            at++;
        if (at == HOLDERS_MAX)
            continue;
        n += at == n;
        holders[at].peer = peer;
        holders[at].bytes += recipe->named[i].size;
        most = holders[at].bytes > holders[most].bytes ? at : most;
    }
    recipe->near_bytes = holders[most].bytes;
    return recipe->near_bytes >= PXI_BULK_BYTES ? holders[most].peer : 0;
}

/* ---- queues --------------------------------------------------------------------------------- */

static pxi_queue *find_queue (const pxi_job *job, uint64_t peer)
{
    return PXI_LIST_FIND (pxi_queue, queue, in_job, &job->data->queues, queue->peer == peer);
}

static void count (pxi_core *core, pxi_job *job, int32_t change)
{
    pxi_bystander_waits (core, job);
    job->data->n_queued += (uint32_t)change;
    core->data->n_queued += (uint32_t)change;
}

/* Without memory for a queue, the subtask joins the one that each job has for any peer. */
static pxi_queue *ensure_queue (pxi_core *core, pxi_job *job, uint64_t peer)
{
    pxi_queue *queue = find_queue (job, peer);
    if (queue || !peer || !(queue = pxi_core_alloc (core, sizeof *queue)))
        return queue ? queue : &job->data->anywhere;
    *queue = (pxi_queue){.peer = peer, .moved_ns = core->now_ns};
    pxi_list_init (&queue->recipes);
    pxi_list_add_last (&job->data->queues, &queue->in_job);
    return queue;
}

/* A subtask that has crashed comes back only if no other peer can try it (core/retry.c). */
static bool must_stay (const pxi_recipe *recipe)
{
    return !recipe->taken.number || recipe->subtask->crashes;
}

/* Subtasks of such a subtask come first, so that few tasks wait at once: a tree is walked in depth. */
static bool is_nested (const pxi_core *core, const pxi_subtask *subtask)
{
    const pxi_run *run = pxi_map_pointer (&core->runs, subtask->run);
    return run && run->redo;
}

void pxi_near_queue (pxi_core *core, pxi_subtask *subtask)
{
    pxi_recipe *recipe = subtask->recipe;
    pxi_job *job = subtask->job;
    PXI_ASSERT (!pxi_list_holds (&recipe->in_queue));
    uint64_t anchor = anchor_of (recipe);
    if (anchor && subtask->spec.once && pxi_recipe_anchor (recipe)->spare) {
        pxi_pinned_queue (core, subtask);
        return;
    }
    if (subtask->spec.resources.cpus) {
        pxi_sized_queue (core, subtask, anchor ? anchor : find_nearest (core, recipe));
        return;
    }
    pxi_queue *queue =
        must_stay (recipe)
            ? &job->data->here
            : ensure_queue (core, job, anchor ? anchor : find_nearest (core, recipe));
    subtask->state = SUBTASK_QUEUED;
    recipe->queue = queue;
    if (anchor || subtask->is_redone || subtask->spec.key.attempt || is_nested (core, subtask))
        pxi_list_add_first (&queue->recipes, &recipe->in_queue);
    else
        pxi_list_add_last (&queue->recipes, &recipe->in_queue);
    queue->n++;
    count (core, job, 1);
    core->seek_pending = true;
}

void pxi_near_remove (pxi_core *core, pxi_recipe *recipe)
{
    pxi_queue *queue = recipe->queue;
    pxi_list_remove (&recipe->in_queue);
    recipe->queue = NULL;
    if (!queue)
        return;
    count (core, recipe->job, -1);
    if (--queue->n || !queue->peer)
        return;
    pxi_list_remove (&queue->in_job);
    pxi_core_release (core, queue, sizeof *queue);
}

void pxi_near_unblock (pxi_core *core, pxi_recipe *recipe)
{
    PXI_LIST_EACH_OF_SAFE (pxi_recipe, waiting, in_queue, &recipe->blocked) {
        pxi_list_remove (&waiting->in_queue);
        pxi_near_queue (core, waiting->subtask);
    }
}

/* ---- which subtask a slot gets -------------------------------------------------------------- */

/* `peer` NULL = this one. */
static bool may_run (const pxi_recipe *recipe, const pxi_peer *peer)
{
    const pxi_subtask *subtask = recipe->subtask;
    if (!peer)
        return !subtask->job->unfit_here || must_stay (recipe);
    return !pxi_branch_full (subtask->branch);
}

static pxi_recipe *first_for (const pxi_queue *queue, const pxi_peer *peer)
{
    pxi_recipe *first = queue ? PXI_LIST_FIRST (pxi_recipe, in_queue, &queue->recipes) : NULL;
    return first && may_run (first, peer) ? first : NULL;
}

/* Return how much longer the bytes of a subtask travel if it runs at this peer. Only links of this peer are known. */
static uint64_t move_ns (const pxi_core *core, const pxi_recipe *recipe, const pxi_peer *peer,
                         const pxi_peer *holder)
{
    uint64_t bytes = pxi_above (recipe->near_bytes, bytes_at (core, recipe, id_of (core, peer)));
    uint64_t rate = UINT64_MAX;
    for (int i = 0; i < 2; i++) {
        const pxi_peer *end = i ? holder : peer;
        uint64_t known = end ? pxi_cost_link_rate (end->link, core->now_ns) : UINT64_MAX;
        rate = pxi_min (rate, known ? known : PXI_GUESSED_BYTES_PER_S);
    }
    return pxi_cost_move_ns (bytes, rate);
}

/* Return whether an anchored subtask can expect a slot at its peer. Only a peer that its owner has paused asks not to
 * be probed for longer than a few quanta. */
static bool will_take (const pxi_core *core, const pxi_peer *peer, const pxi_job *job)
{
    return peer && !peer->unresponsive && !peer->leaving && pxi_pick_is_able (core, peer, job) &&
           peer->busy_until_ns <= core->now_ns + PAUSED_QUANTA * core->config.quantum_ns;
}

uint64_t pxi_near_moves_ns (pxi_core *core, const pxi_queue *queue, const pxi_subtask *subtask,
                            const pxi_peer *peer)
{
    const pxi_recipe *last = subtask->recipe;
    const pxi_job *job = last->job;
    const pxi_peer *holder = pxi_view_find (core, queue->peer);
    if (anchor_of (last)) {
        bool waits =
            queue->peer == core->self.id ? !job->unfit_here : will_take (core, holder, job);
        return waits ? UINT64_MAX : 0;
    }
    bool helps = queue->peer == core->self.id
                     ? !job->unfit_here
                     : holder && !holder->unresponsive && !holder->leaving &&
                           pxi_pick_fits (core, holder, job);
    if (!helps)
        return 0;
    uint64_t moves_ns = move_ns (core, last, peer, holder);
    uint64_t run_ns = pxi_straggler_median_ns (job, last->taken.attempt.task);
    uint32_t n_slots = holder ? holder->record.slots : core->self.slots;
    if (run_ns * queue->n / pxi_max (n_slots, 1) > 2 * moves_ns && queue->n > n_slots)
        return 0;
    return queue->moved_ns + moves_ns + 2 * (holder ? holder->rtt_ns : 0);
}

/* Return the subtask for a free slot of the peer (NULL = this one). NULL = none now; the job's timer is set if that
 * changes with time. */
static pxi_recipe *choose (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    pxi_recipe *chosen = peer ? NULL : first_for (&job->data->here, NULL);
    chosen = chosen ? chosen : first_for (find_queue (job, id_of (core, peer)), peer);
    chosen = chosen ? chosen : first_for (&job->data->anywhere, peer);
    if (chosen)
        return chosen;
    PXI_LIST_EACH_OF (const pxi_queue, queue, in_job, &job->data->queues) {
        pxi_recipe *last = PXI_LIST_ENTRY (queue->recipes.previous, pxi_recipe, in_queue);
        if ((chosen && chosen->queue->n >= queue->n) || !may_run (last, peer))
            continue;
        uint64_t from_ns = pxi_near_moves_ns (core, queue, last->subtask, peer);
        if (from_ns <= core->now_ns)
            chosen = last;
        else if (from_ns != UINT64_MAX && (!pxi_timer_is_set (&job->data->timer) ||
                                           from_ns < job->data->timer.node.deadline))
            pxi_timer_set (core, &job->data->timer, pxi_core_seek, job, from_ns);
    }
    return chosen;
}

bool pxi_near_blocks (pxi_core *core, const pxi_subtask *subtask)
{
    pxi_recipe *recipe = subtask->recipe;
    pxi_recipe *lost = NULL;
    for (uint32_t i = 0; i < recipe->n_named; i++) {
        pxi_recipe *named = pxi_recipe_find (core, recipe->named[i].id);
        if (named && !pxi_recipe_has_result (core, named) && named->subtask &&
            named->subtask->is_redone)
            lost = named;
    }
    if (!lost)
        return false;
    SAY (core, "s%llu names a lost result -> waits", SAY_ID (subtask->id));
    pxi_list_add_last (&lost->blocked, &recipe->in_queue);
    return true;
}

/* Take the subtask for a free slot out of its queue. NULL = there is none. */
static pxi_subtask *take (pxi_core *core, pxi_job *job, const pxi_peer *peer)
{
    for (pxi_recipe *recipe; (recipe = choose (core, job, peer));) {
        if (recipe->queue->peer == id_of (core, peer))
            recipe->queue->moved_ns = core->now_ns;
        pxi_near_remove (core, recipe);
        if (!pxi_near_blocks (core, recipe->subtask))
            return recipe->subtask;
    }
    return NULL;
}

/* ---- slots ---------------------------------------------------------------------------------- */

static void look_later (pxi_core *core, pxi_job *job)
{
    if (job->data->n_queued && !pxi_timer_is_set (&job->data->timer))
        pxi_timer_set (core, &job->data->timer, pxi_core_seek, job, core->now_ns + LOOK_NS);
}

/* Return whether the slot of a short subtask that has just ended goes directly to the next one. An idle thread keeps
 * its slot for up to a millisecond, so waiting until the slot is free would limit a thread to a thousand subtasks per
 * second. At most one subtask of a job waits for a thread in this way. */
static bool inherits_slot (const pxi_core *core, const pxi_job *job)
{
    return job->data->vacated_step == core->n_steps && job->slots.sent == job->slots.taken;
}

/* Free slots go to reservations first. A job that has no slot here starts one subtask, which then gets its share.
 * It does so even without room for attempts, as those that fill the room may all wait for this one. */
static void start_here (pxi_core *core, pxi_job *job)
{
    while (job->data->n_queued &&
           (!pxi_slots_busy (job) ||
            (!core->n_ring && (pxi_slots_free (core) || inherits_slot (core, job))))) {
        pxi_subtask *subtask = take (core, job, NULL);
        if (!subtask)
            return;
        subtask->state = SUBTASK_AWAY;
        core->data->overdraws = true;
        const pxi_run *run = pxi_worker_redo (core, subtask, 0, false);
        core->data->overdraws = false;
        if (!run) {
            pxi_near_queue (core, subtask);
            return;
        }
        SAY (core, "a slot free here -> s%llu runs", SAY_ID (subtask->id));
    }
}

void pxi_near_start_here (pxi_core *core)
{
    PXI_LIST_EACH_OF (pxi_job, job, in_core, &core->all_jobs)
        start_here (core, job);
}

static bool dispatch (pxi_core *core, pxi_job *job, pxi_peer *to, const pxi_offer_message *offer)
{
    uint32_t n = 0, n_most = pxi_min (offer->n_slots, PXI_DISPATCH_MAX);
    bool may = job->data->n_queued && pxi_place_may_send_to (core, job, to);
    pxi_attempt *specs = may ? pxi_core_scratch (core, n_most * sizeof *specs) : NULL;
    for (pxi_subtask *subtask; specs && n < n_most && (subtask = take (core, job, to));) {
        if (!pxi_estimate_fits (core, to, subtask) ||
            !pxi_branch_attempt (core, subtask, to, false)) {
            pxi_near_queue (core, subtask);
            break;
        }
        subtask->state = SUBTASK_AWAY;
        pxi_adapt_widen (core, subtask->branch, 1);
        specs[n++] = subtask->spec;
        SAY (core, "%s free -> s%llu.%u sent", pxi_core_name (to), SAY_KEY (subtask->spec.key));
    }
    if (n)
        SEND (core, to, PXI_DISPATCH,
              .dispatch = {.lease = offer->lease,
                           .attempts = specs,
                           .n_attempts = n,
                           .need = pxi_fit_need (job)});
    return n > 0;
}

bool pxi_near_dispatch (pxi_core *core, pxi_job *job, pxi_peer *to, const pxi_offer_message *offer)
{
    if (to->leaving || pxi_pick_held_up (to))
        return false;
    if (job && dispatch (core, job, to, offer))
        return true;
    if (job && job->place.surplus)
        return false;
    PXI_LIST_EACH_OF (pxi_job, other, in_core, &core->all_jobs) {
        if (other != job && dispatch (core, other, to, offer))
            return true;
    }
    return false;
}

static void ask_holders (pxi_core *core, pxi_job *job)
{
    PXI_LIST_EACH_OF (const pxi_queue, queue, in_job, &job->data->queues) {
        pxi_peer *holder = pxi_view_find (core, queue->peer);
        if (holder && !holder->unresponsive && !holder->leaving &&
            pxi_pick_may_ask (core, holder, job) && first_for (queue, holder) &&
            (core->now_ns >= holder->busy_until_ns || core->config.reservations))
            pxi_place_ask (core, job, holder, queue->n);
    }
}

void pxi_near_seek (pxi_core *core, pxi_job *job)
{
    uint64_t n_most = pxi_min ((uint64_t)ASKED_EACH * job->data->n_queued, PXI_PROBES_MAX);
    pxi_reserve_lapse (core, job);
    if (core->now_ns >= job->place.backoff_until_ns && pxi_branch_room (core)) {
        ask_holders (core, job);
        while (job->place.n_seeking + job->place.n_reserved < n_most) {
            pxi_peer *peer = pxi_pick_peer (core, job, 0);
            if (!peer || !choose (core, job, peer) ||
                !pxi_place_ask (core, job, peer,
                                1 + job->data->n_queued / (core->n_responsive + 1)))
                break;
        }
    }
    look_later (core, job);
}
