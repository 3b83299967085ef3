/* The virtual executor. A thread is a number: `executing` of them are in a burst, at most `allowed`.
 * A thread takes its next work in a pool's order: the subtasks of the branch it is in, newest first; a
 * task that can go on; its own other subtasks, newest first; a run that has not started; and, for a
 * thread that was idle, the oldest subtask, as a thief takes it.
 *
 * Branches with waiting subtasks stand in two lists in the order of their opening: `open` for threads,
 * `takeable` for the agent (not capped, branch number not 0). So taking and stealing cost nothing per
 * subtask that is not taken.
 *
 * Invariants: a subtask is in exactly one state; n_away == size of the map `away`; a branch is freed
 * only when every subtask has its outcome or it was cancelled. One thread, the world's. */
#include "sim/virtual.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/list.h"
#include "base/map.h"
#include "base/number.h"
#include "core/devices/cut.h"
#include "core/devices/rank.h"
#include "sim/memory.h"

enum {
    AWAY_MAX = 1 << 20,
    DURATIONS_EVERY_MS = 10, /* at most 100 samples a second, as the port says */
    PROGRESS_EVERY_MS = 100,
    RESULT_BYTES = 16,
    NAMED_MAX = 3,       /* drawn parts that one subtask names */
    READS_MAX = 1 << 16, /* of one task */
    KEPT_FROM_MS = 10,   /* shorter subtasks of a root are not kept for a repetition */
};

/* A broken contract of the core. */
#define BROKEN(executor, ...) (executor)->port->broken ((executor)->port->context, __VA_ARGS__)

typedef struct vbranch vbranch;

/* ASKING: until its request is answered */
typedef enum vstate { WAITING, STARTED, AWAY, DONE, ASKING } vstate;

typedef struct vsubtask {
    pxi_list in_waiting, in_away;
    vbranch *branch;
    struct frame *frame;
    uint64_t id, hash;
    vstate state;
    pxi_result result;
    uint32_t index, attempts, crashes; /* index: of a chunk, in what was cut */
    pxi_made made;
    bool computes; /* its request, so that the core is told its outcome */
    uint64_t answered_ns;
    uint64_t size_bit;             /* of a leaf with resources, once it was handed over */
    pxi_resources stated;          /* once it was handed over */
    uint32_t first_named, n_named; /* as in pxi_node */
    pxi_list in_chunks;            /* of a range: in memory of its own */
} vsubtask;

/* A data-parallel branch. */
typedef struct vrange {
    pxi_list in_ranges, chunks; /* chunks: that have no outcome */
    vbranch *owner;
    pxi_cut cut;
    uint64_t sum;     /* of the hashes of what is done */
    bool refused;     /* somebody was, since a chunk ended last */
    uint32_t n_local; /* chunks in slots here */
} vrange;

struct vbranch {
    pxi_list in_open, in_takeable;
    vbranch *earlier; /* among the branches of its task that are open for their data */
    pxi_list waiting; /* oldest first */
    struct frame *owner;
    uint64_t id, opened_ns;
    uint32_t number, n_subtasks, n_done, n_waiting;
    bool capped, handed_over, stays;
    vrange *range; /* NULL: its subtasks are these */
    vsubtask subtasks[];
};

typedef struct vrun {
    pxi_list in_runs, in_new;
    uint64_t id, started_ns;
    struct frame *root;
    bool stopped, finished;
    bool cyclic;          /* as in pxi_payload */
    uint32_t n_executing; /* frames in a burst: the run is freed after the last */
    uint64_t done, reported_ns;
    pxi_node node;
} vrun;

typedef enum phase { BEFORE, BETWEEN, AFTER } phase;

struct frame { /* a started task */
    pxi_burst burst;
    pxi_list in_ready, in_executing;
    vrun *run;
    vsubtask *subtask;  /* NULL: the root of its run, or cancelled */
    vbranch *branch;    /* open one */
    vbranch *staying;   /* the last one that is open for its data */
    px_data *made_data; /* by these, in the order of their subtasks; id 0 = none */
    uint32_t n_read;    /* of the data that it names */
    bool reads;         /* the next one; it executes meanwhile, unless it has given its slot back */
    pxi_node node;
    pxi_shape shape;
    phase phase;
    uint32_t round;
    bool executing, cancelled;
    pxi_made made;
    bool evaluates; /* a request, and has not ended */
    uint64_t hash, started_ns;
};

struct pxi_virtual {
    pxi_virtual_config config;
    const pxi_virtual_port *port;
    pxi_list runs, new_runs, ready, executing;
    pxi_list over; /* finished runs, some with a cancelled task that still executes */
    pxi_list open, takeable, ranges;
    uint32_t use;   /* pxi_rank_use of slots for ranges */
    pxi_map asking; /* subtask id -> vsubtask, as is the next */
    pxi_map away;
    pxi_map branches;  /* id -> vbranch, of which something was handed over */
    pxi_map answered;  /* ids of subtasks that no longer ask, until the core knows */
    pxi_map cancelled; /* ids whose branch closed while they were away, until the core knows */
    pxi_list all_away;
    uint64_t extra_for; /* root for which `allowed` is a permit; 0 = none */
    uint32_t n_runs, n_executing, allowed, n_waiting, n_takeable, n_branches;
    uint32_t reported_executing, reported_wanted;
    uint64_t taker; /* the first peer that has asked for subtasks; 0 = none has */
    uint32_t n_new; /* runs that no thread has taken up yet */
    uint64_t runs_received, reported_runs, reported_duration_ns;
    bool reported_surplus, reported_nests;
    bool silent;        /* being freed */
    bool elsewhere;     /* only subtasks that may not leave run here */
    uint64_t kept_root; /* run: results of its subtasks are kept; 0 = none */
    bool repeats;       /* and asked for first */
    uint64_t again;     /* run: a root that has run before; 0 = none */
    vbranch *hint;      /* where the thread that is looking for work comes from */
    uint64_t best;      /* as in px_best () */
};

/* ---- notices ---------------------------------------------------------------------------------- */

/* A thread has it, or nobody ever will. */
static void take_up (pxi_virtual *executor, vrun *run)
{
    executor->n_new -= pxi_list_holds (&run->in_new);
    pxi_list_remove (&run->in_new);
}

static uint64_t runs_taken_up (const pxi_virtual *executor)
{
    return executor->runs_received - executor->n_new;
}

static void notice (pxi_virtual *executor, pxi_event event)
{
    if (executor->silent)
        return;
    event.job = executor->config.job;
    executor->port->notice (executor->port->context, &event);
}

static uint64_t now_ns (const pxi_virtual *executor)
{
    return executor->port->now_ns (executor->port->context);
}

/* The oldest with something to cut; NULL = none. */
static vbranch *oldest_range (const pxi_virtual *executor)
{
    const vrange *oldest =
        PXI_LIST_FIND (vrange, range, in_ranges, &executor->ranges, pxi_cut_left (&range->cut));
    return oldest ? oldest->owner : NULL;
}

static bool needs_device (const pxi_virtual *executor, const vbranch *branch)
{
    return branch->range && executor->config.tree->range_flags & PXI_RANGE_NEEDS_DEVICE;
}

static bool runs_here (const pxi_virtual *executor, const vbranch *branch)
{
    return (!executor->elsewhere || !branch->number) && !needs_device (executor, branch);
}

/* Return the oldest or the newest branch with waiting subtasks that may run here; NULL = none. */
static vbranch *find_open (const pxi_virtual *executor, bool newest)
{
    for (const pxi_list *link = newest ? executor->open.previous : executor->open.next;
         link != &executor->open; link = newest ? link->previous : link->next) {
        vbranch *branch = PXI_LIST_ENTRY (link, vbranch, in_open);
        if (runs_here (executor, branch))
            return branch;
    }
    return NULL;
}

static uint32_t n_wanted (const pxi_virtual *executor)
{
    const vbranch *open = executor->elsewhere ? find_open (executor, false) : NULL;
    uint64_t n = !executor->elsewhere ? executor->n_waiting : open ? open->n_waiting : 0;
    const vbranch *range = oldest_range (executor);
    n += range && executor->use == PXI_RANK_YES && runs_here (executor, range)
             ? pxi_cut_left (&range->range->cut)
             : 0;
    n += executor->n_new;
    PXI_LIST_EACH (link, &executor->ready) {
        if (++n >= executor->config.slots)
            break;
    }
    return (uint32_t)pxi_min (n, pxi_above (executor->config.slots, executor->n_executing));
}

static void tell_active (pxi_virtual *executor)
{
    uint32_t wanted = n_wanted (executor);
    if (executor->reported_executing == executor->n_executing &&
        executor->reported_wanted == wanted && executor->reported_runs == runs_taken_up (executor))
        return;
    executor->reported_executing = executor->n_executing;
    executor->reported_wanted = wanted;
    executor->reported_runs = runs_taken_up (executor);
    notice (executor, (pxi_event){.kind = PXI_EV_ACTIVE,
                                  .count = executor->n_executing,
                                  .wanted = wanted,
                                  .runs = executor->reported_runs});
}

/* Chunks that peers may come for: as many as there may be takers. */
static uint32_t n_chunks_takeable (const pxi_virtual *executor, const vbranch *branch)
{
    if (!branch || needs_device (executor, branch) || !branch->number || branch->capped ||
        branch->range->refused)
        return 0;
    return (uint32_t)pxi_min (pxi_cut_left (&branch->range->cut), PXI_TAKERS_MAX);
}

/* A range is told again after each chunk that ends once somebody was refused. */
static void tell_surplus (pxi_virtual *executor)
{
    bool idles = executor->n_executing < executor->allowed;
    const vbranch *range = oldest_range (executor);
    uint32_t n_takeable = executor->n_takeable + n_chunks_takeable (executor, range);
    uint64_t n_items = range ? pxi_cut_left (&range->range->cut) : 0;
    bool for_device = n_items && !range->range->refused;
    if ((n_takeable || for_device) && !executor->reported_surplus) {
        executor->reported_surplus = true;
        uint8_t flags = range ? executor->config.tree->range_flags : 0;
        flags |= flags && !range->number ? PXI_RANGE_LOCAL : 0;
        notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS,
                                      .count = n_takeable,
                                      .n_items = n_items,
                                      .range_flags = flags,
                                      .token = flags ? range->id : 0});
    } else if (!n_takeable && !n_items && executor->reported_surplus && idles) {
        executor->reported_surplus = false;
        notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS, .count = 0});
    }
}

static void tell_progress (pxi_virtual *executor, vrun *run)
{
    if (now_ns (executor) - run->reported_ns < PROGRESS_EVERY_MS * PXI_MS || run->finished)
        return;
    run->reported_ns = now_ns (executor);
    notice (executor, (pxi_event){.kind = PXI_EV_PROGRESS, .run = run->id, .progress = run->done});
}

static uint32_t result_size (const pxi_virtual *executor)
{
    uint32_t size = executor->config.tree->result_size;
    return size ? size : RESULT_BYTES;
}

static void tell_duration (pxi_virtual *executor, const struct frame *frame)
{
    if (now_ns (executor) - executor->reported_duration_ns < DURATIONS_EVERY_MS * PXI_MS)
        return;
    executor->reported_duration_ns = now_ns (executor);
    notice (executor, (pxi_event){.kind = PXI_EV_DURATION,
                                  .module = executor->config.module,
                                  .n_items = frame->node.n_items,
                                  .size_bytes = frame->shape.size_bytes,
                                  .result_bytes = result_size (executor),
                                  .flag = frame->shape.n_rounds > 0,
                                  .run_ns = now_ns (executor) - frame->started_ns});
}

static void tell_nests (pxi_virtual *executor)
{
    if (executor->reported_nests)
        return;
    executor->reported_nests = true;
    notice (executor,
            (pxi_event){.kind = PXI_EV_DURATION, .module = executor->config.module, .flag = true});
}

/* ---- runs ------------------------------------------------------------------------------------- */

static void free_runs_over (pxi_virtual *executor)
{
    PXI_LIST_EACH_OF_SAFE (vrun, run, in_runs, &executor->over) {
        if (run->n_executing)
            continue;
        pxi_list_remove (&run->in_runs);
        free (run);
    }
}

uint64_t pxi_virtual_digest (const pxi_node *node)
{
    /* a request may have several shared inputs */
    return pxi_mix64 (node->state ^ node->shared.digest[0]) | 1;
}

static void run_finished (pxi_virtual *executor, vrun *run, pxi_result result,
                          const pxi_payload *payload)
{
    PXI_ASSERT (!run->finished);
    run->finished = true;
    run->root = NULL;
    pxi_list_remove (&run->in_runs);
    take_up (executor, run);
    pxi_list_add_last (&executor->over, &run->in_runs);
    executor->n_runs--;
    uint64_t blob = payload ? executor->port->blob_new (executor->port->context, payload) : 0;
    pxi_request_name name;
    bool known = result == PXI_RESULT_OK && !payload->made.unsure &&
                 pxi_workload_request (executor->config.tree, &run->node, &name);
    uint64_t run_ns = run->started_ns ? now_ns (executor) - run->started_ns : 0;
    notice (
        executor,
        (pxi_event){.kind = PXI_EV_FINISHED,
                    .run = run->id,
                    .result = result,
                    .run_ns = run_ns,
                    .blob = blob,
                    .flag = result == PXI_RESULT_OK && run->node.stays && executor->config.names,
                    .copy = known ? executor->port->blob_new (executor->port->context, payload) : 0,
                    .digest = result == PXI_RESULT_CRASHED ? pxi_virtual_digest (&run->node) : 0,
                    .size_bytes = payload ? payload->size_bytes : 0});
}

static void run_stopped (pxi_virtual *executor, vrun *run)
{
    pxi_payload nothing = {.cancelled = !run->cyclic,
                           .cyclic = run->cyclic,
                           .result = PXI_RESULT_FAILED,
                           .size_bytes = 8};
    run_finished (executor, run, PXI_RESULT_FAILED, &nothing);
}

static vrun *run_find (const pxi_virtual *executor, uint64_t id)
{
    return PXI_LIST_FIND (vrun, run, in_runs, &executor->runs, run->id == id);
}

/* ---- branches --------------------------------------------------------------------------------- */

/* Into the list of its kind, by age: nearly always at one of the ends. */
static void insert_by_age (pxi_list *list, pxi_list *link, const vbranch *branch, bool takeable)
{
    pxi_list *at = list->previous;
    while (at != list) {
        const vbranch *other = takeable ? PXI_LIST_ENTRY (at, vbranch, in_takeable)
                                        : PXI_LIST_ENTRY (at, vbranch, in_open);
        if (other->id < branch->id)
            break;
        at = at->previous;
    }
    pxi_list_add_after (at, link);
}

static bool is_takeable (const vbranch *branch)
{
    return branch->n_waiting && branch->number && !branch->capped;
}

static void relist (pxi_virtual *executor, vbranch *branch)
{
    if (branch->n_waiting && !pxi_list_holds (&branch->in_open))
        insert_by_age (&executor->open, &branch->in_open, branch, false);
    else if (!branch->n_waiting)
        pxi_list_remove (&branch->in_open);
    if (is_takeable (branch) && !pxi_list_holds (&branch->in_takeable))
        insert_by_age (&executor->takeable, &branch->in_takeable, branch, true);
    else if (!is_takeable (branch))
        pxi_list_remove (&branch->in_takeable);
}

static void count_waiting (pxi_virtual *executor, vbranch *branch, int32_t change)
{
    if (is_takeable (branch))
        executor->n_takeable -= branch->n_waiting;
    branch->n_waiting = (uint32_t)((int32_t)branch->n_waiting + change);
    executor->n_waiting = (uint32_t)((int32_t)executor->n_waiting + change);
    if (is_takeable (branch))
        executor->n_takeable += branch->n_waiting;
    relist (executor, branch);
}

static pxi_node node_of (const pxi_virtual *executor, const vsubtask *subtask);

/* The subtask waits for an answer of the core. */
static void await_answer (pxi_virtual *executor, vsubtask *subtask)
{
    subtask->state = ASKING;
    pxi_list_remove (&subtask->in_waiting);
    bool put = pxi_map_put_pointer (&executor->asking, subtask->id, subtask);
    PXI_ASSERT (put);
}

/* Return whether results of this branch's subtasks are kept for a repetition of their root. Requests are known by their
 * homes. */
static bool is_kept (const pxi_virtual *executor, const vbranch *branch)
{
    const vrun *run = branch->owner->run;
    return executor->kept_root && run->id == executor->kept_root && run->root == branch->owner &&
           !branch->range && !pxi_workload_shares (executor->config.tree) &&
           !executor->config.tree->once_levels && !branch->owner->shape.stays;
}

static uint32_t index_of (const vsubtask *subtask);

/* A subtask of a root is known by its place. */
static pxi_asked kept_name (const pxi_virtual *executor, const vsubtask *subtask)
{
    return (pxi_asked){.subtask = subtask->id,
                       .name = {{node_of (executor, subtask).state, 1 + index_of (subtask)}}};
}

/* Name the request that a subtask is. False: it is none. */
static bool request_name (const pxi_virtual *executor, const vsubtask *subtask, pxi_asked *asked)
{
    const pxi_tree *tree = executor->config.tree;
    pxi_node node = node_of (executor, subtask);
    asked->subtask = subtask->id;
    asked->run = subtask->branch->owner->run->id;
    if (!pxi_workload_request (tree, &node, &asked->name))
        return false;
    pxi_workload_request (tree, &subtask->branch->owner->node, &asked->parent);
    snprintf (asked->step, sizeof asked->step, "%04x", (unsigned)(node.state & 0xffff));
    return true;
}

/* Tell the core what the subtasks of a new branch ask for: requests, or what a repeated root has kept. Return how many
 * do. */
static uint32_t ask (pxi_virtual *executor, vbranch *branch)
{
    uint32_t n = 0;
    bool recalls = executor->repeats && is_kept (executor, branch);
    if (!recalls && !pxi_workload_shares (executor->config.tree))
        return 0;
    pxi_asked *asked = pxi_sim_zeroed (branch->n_subtasks + 1, sizeof *asked);
    for (uint32_t i = 0; i < branch->n_subtasks; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        if (recalls)
            asked[n] = kept_name (executor, subtask);
        else if (!request_name (executor, subtask, &asked[n]))
            continue;
        await_answer (executor, subtask);
        n++;
    }
    if (n)
        notice (executor, (pxi_event){.kind = recalls ? PXI_EV_RECALL : PXI_EV_REQUESTS,
                                      .requests = asked,
                                      .n_requests = n});
    else
        free (asked);
    return n;
}

static void tell_kept (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                       uint64_t run_ns)
{
    if (run_ns < KEPT_FROM_MS * PXI_MS || subtask->made.unsure || executor->silent ||
        !is_kept (executor, subtask->branch))
        return;
    const pxi_payload payload = {.hash = hash, .size_bytes = result_size (executor)};
    pxi_event kept = {.kind = PXI_EV_KEEP,
                      .requests = calloc (1, sizeof *kept.requests),
                      .n_requests = 1,
                      .run_ns = run_ns,
                      .size_bytes = payload.size_bytes,
                      .blob = executor->port->blob_new (executor->port->context, &payload)};
    PXI_ASSERT (kept.requests);
    *(pxi_asked *)kept.requests = kept_name (executor, subtask);
    notice (executor, kept);
}

static void tell_settled (pxi_virtual *executor, const vsubtask *subtask, uint64_t hash,
                          pxi_result result)
{
    const pxi_payload payload = {.hash = hash,
                                 .result = result,
                                 .size_bytes = result_size (executor),
                                 .made = subtask->made};
    bool known = result == PXI_RESULT_OK && !subtask->made.unsure && !executor->silent;
    notice (
        executor,
        (pxi_event){
            .kind = PXI_EV_SETTLED,
            .subtask = subtask->id,
            .result = result == PXI_RESULT_OK && subtask->made.unsure ? PXI_RESULT_FAILED : result,
            .run_ns = now_ns (executor) - subtask->answered_ns,
            .size_bytes = payload.size_bytes,
            .blob = known ? executor->port->blob_new (executor->port->context, &payload) : 0});
}

/* An answer may be on its way. */
static void settled (pxi_virtual *executor, vsubtask *subtask)
{
    subtask->computes = false;
    pxi_map_remove (&executor->asking, subtask->id, NULL);
    pxi_map_put (&executor->answered, subtask->id, 1);
}

/* ---- data ------------------------------------------------------------------------------------- */

static void add_name (pxi_virtual *executor, vsubtask *subtask, px_data data, uint64_t offset,
                      uint64_t size)
{
    pxi_names *names = executor->config.names;
    if (!data.id)
        return;
    if (names->n == names->capacity) {
        names->capacity = 2 * names->capacity + 64;
        names->all = realloc (names->all, names->capacity * sizeof *names->all);
        PXI_ASSERT (names->all);
    }
    if (!subtask->n_named++)
        subtask->first_named = names->n;
    names->all[names->n++] = px_data_part (data, offset, size);
}

static void add_drawn (pxi_virtual *executor, vsubtask *subtask, px_data data, pxi_prng *prng)
{
    uint64_t offset = pxi_prng_below (prng, 2) ? 0 : pxi_prng_below (prng, data.size + 1);
    uint64_t left = data.size - offset;
    add_name (executor, subtask, data, offset,
              pxi_prng_below (prng, 2) ? left : pxi_prng_below (prng, left + 1));
}

/* Give a subtask data of the earlier branches of its task, or some of those that the task was given. */
static void name_data (pxi_virtual *executor, vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    uint32_t n = owner->shape.n_children, n_made = owner->made_data ? owner->round * n : 0;
    uint32_t n_named = executor->config.tree->n_named;
    pxi_prng prng;
    pxi_prng_init (&prng, owner->node.state + index_of (subtask));
    if (owner->node.n_named && !n_named && pxi_prng_below (&prng, 2))
        add_drawn (executor, subtask, executor->config.names->all[owner->node.first_named], &prng);
    if (!n_made)
        return;
    const px_data *before = &owner->made_data[n_made - n];
    const uint32_t oldest = executor->config.tree->rounds == PXI_ROUNDS_CLOSED ? n_made - n : 0;
    if (n_named == 1)
        add_name (executor, subtask, before[subtask->index], 0, before[subtask->index].size);
    for (uint32_t i = 0; n_named > 1 && i < n; i++)
        add_name (executor, subtask, before[i], before[i].size / n * subtask->index,
                  before[i].size / n);
    for (uint64_t i = n_named ? 0 : pxi_prng_between (&prng, 1, NAMED_MAX); i > 0; i--)
        add_drawn (executor, subtask,
                   owner->made_data[oldest + pxi_prng_below (&prng, n_made - oldest)], &prng);
}

static bool waits_in_core (const pxi_virtual *executor, const vsubtask *subtask)
{
    return subtask->branch->stays || subtask->n_named ||
           (executor->config.tree->sized_ppm && node_of (executor, subtask).is_sized);
}

static void hand_over (pxi_virtual *executor, vsubtask *subtask, pxi_taken *taken);

/* Hand over a subtask with data or resources. */
static void hand_to_core (pxi_virtual *executor, vsubtask *subtask)
{
    pxi_taken *taken = pxi_sim_zeroed (1, sizeof *taken);
    px_data *named = pxi_sim_zeroed (subtask->n_named + 1, sizeof *named);
    if (subtask->n_named)
        memcpy (named, &executor->config.names->all[subtask->first_named],
                subtask->n_named * sizeof *named);
    pxi_list_remove (&subtask->in_waiting);
    hand_over (executor, subtask, taken);
    notice (executor, (pxi_event){.kind = PXI_EV_HANDED, .taken = taken, .data = named});
}

/* Hand over the subtasks of a new branch that have data or resources. Return how many do. */
static uint32_t hand_data (pxi_virtual *executor, vbranch *branch)
{
    struct frame *owner = branch->owner;
    const pxi_shape *shape = &owner->shape;
    uint32_t n = 0;
    if (!executor->config.names ||
        !(executor->config.tree->data_ppm || executor->config.tree->sized_ppm))
        return 0;
    branch->stays = shape->stays && owner->round + 1 < shape->n_rounds;
    if (branch->stays && !owner->made_data)
        owner->made_data =
            pxi_sim_zeroed (shape->n_rounds * shape->n_children, sizeof *owner->made_data);
    for (uint32_t i = 0; i < branch->n_subtasks; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        name_data (executor, subtask);
        if (subtask->state == ASKING || !waits_in_core (executor, subtask))
            continue;
        hand_to_core (executor, subtask);
        n++;
    }
    return n;
}

static uint64_t token_of (const struct frame *frame)
{
    return frame->run->id * READS_MAX + frame->n_read;
}

static const px_data *next_named (const pxi_virtual *executor, const struct frame *frame)
{
    return &executor->config.names->all[frame->node.first_named + frame->n_read];
}

static void tell_read (pxi_virtual *executor, struct frame *frame, bool reads)
{
    frame->reads = reads;
    if (executor->silent)
        return;
    px_data *data = pxi_sim_zeroed (1, sizeof *data);
    *data = *next_named (executor, frame);
    notice (executor, (pxi_event){.kind = PXI_EV_READ,
                                  .run = frame->run->id,
                                  .token = token_of (frame),
                                  .data = data,
                                  .flag = !reads});
}

/* ---- beginning and end of branches ------------------------------------------------------------ */

static vbranch *branch_new (pxi_virtual *executor, struct frame *frame, uint32_t n_subtasks)
{
    vbranch *branch = pxi_sim_zeroed (1, sizeof *branch + n_subtasks * sizeof branch->subtasks[0]);
    branch->id = (*executor->config.next_id)++;
    branch->opened_ns = now_ns (executor);
    branch->owner = frame;
    branch->number = frame->shape.number;
    branch->n_subtasks = n_subtasks;
    PXI_LISTS_INIT (&branch->in_open, &branch->in_takeable, &branch->waiting);
    frame->branch = branch;
    executor->n_branches++;
    return branch;
}

static void branch_open (pxi_virtual *executor, struct frame *frame)
{
    uint32_t n = frame->shape.n_children;
    vbranch *branch = branch_new (executor, frame, n);
    for (uint32_t i = 0; i < n; i++) {
        vsubtask *subtask = &branch->subtasks[i];
        subtask->branch = branch;
        subtask->index = i;
        subtask->id = (*executor->config.next_id)++;
        pxi_list_init (&subtask->in_away);
        pxi_list_add_last (&branch->waiting, &subtask->in_waiting);
    }
    if (frame->subtask)
        tell_nests (executor);
    n -= ask (executor, branch);
    count_waiting (executor, branch, (int32_t)(n - hand_data (executor, branch)));
    executor->hint = branch;
}

static void range_free (vrange *range)
{
    if (!range)
        return;
    PXI_ASSERT (pxi_list_is_empty (&range->chunks));
    pxi_list_remove (&range->in_ranges);
    pxi_cut_fini (&range->cut);
    free (range);
}

static void range_open (pxi_virtual *executor, struct frame *frame)
{
    vbranch *branch = branch_new (executor, frame, 0);
    vrange *range = pxi_sim_zeroed (1, sizeof *range);
    branch->range = range;
    PXI_LISTS_INIT (&range->chunks, &range->in_ranges);
    range->owner = branch;
    pxi_cut_init (&range->cut, 0, executor->config.tree->n_items, executor->config.tree->granule);
    range->cut.plan.trial_unit = 1;
    pxi_list_add_last (&executor->ranges, &range->in_ranges);
    executor->use = executor->config.devices ? PXI_RANK_NO : PXI_RANK_YES;
}

static void chunk_free (vsubtask *chunk)
{
    pxi_list_remove (&chunk->in_chunks);
    free (chunk);
}

static void branch_free (pxi_virtual *executor, vbranch *branch)
{
    PXI_ASSERT (!branch->n_waiting);
    range_free (branch->range);
    if (executor->hint == branch)
        executor->hint = NULL;
    branch->owner->branch = NULL;
    executor->n_branches--;
    if (branch->handed_over)
        pxi_map_remove (&executor->branches, branch->id, NULL);
    if (branch->handed_over)
        notice (executor, (pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .branch = branch->id});
    free (branch);
}

static void away_remove (pxi_virtual *executor, vsubtask *subtask)
{
    pxi_map_remove (&executor->away, subtask->id, NULL);
    pxi_list_remove (&subtask->in_away);
}

static void evaluation (const pxi_virtual *executor, struct frame *frame, pxi_evaluation what)
{
    pxi_request_name name;
    bool is_request = pxi_workload_request (executor->config.tree, &frame->node, &name);
    if (!is_request || (what != PXI_EVALUATION_BEGUN && !frame->evaluates))
        return;
    frame->evaluates = what == PXI_EVALUATION_BEGUN;
    executor->port->evaluation (executor->port->context, &name, what);
}

/* ---- frames ----------------------------------------------------------------------------------- */

/* Close the branches that a task has kept open for their data. */
static void close_staying (pxi_virtual *executor, struct frame *frame)
{
    for (vbranch *branch; (branch = frame->staying);) {
        frame->staying = branch->earlier;
        branch_free (executor, branch);
    }
}

/* Give up the results of the round before the one that has just ended. */
static void replace_round (pxi_virtual *executor, struct frame *frame)
{
    const pxi_rounds rounds = executor->config.tree->rounds;
    const uint32_t n = frame->shape.n_children;
    vbranch *before = frame->staying->earlier;
    if (before && rounds == PXI_ROUNDS_CLOSED) {
        frame->staying->earlier = NULL;
        branch_free (executor, before);
    }
    for (uint32_t i = 0; before && rounds == PXI_ROUNDS_RELEASED && i < n; i++) {
        px_data *data = pxi_sim_zeroed (1, sizeof *data);
        *data = frame->made_data[(frame->round - 1) * n + i];
        notice (executor,
                (pxi_event){.kind = PXI_EV_ADVICE, .count = PXI_ADVICE_RELEASE, .data = data});
    }
}

static void frame_free (struct frame *frame)
{
    free (frame->made_data);
    PXI_ASSERT (!frame->executing);
    PXI_ASSERT (!frame->branch);
    pxi_list_remove (&frame->in_ready);
    if (frame->run->root == frame)
        frame->run->root = NULL;
    free (frame);
}

static void frame_cancel (pxi_virtual *executor, struct frame *frame);
static void burst_over (pxi_virtual *executor, struct frame *frame);

/* Cancels what has no outcome. The frames of started subtasks forget the branch: an executing one goes
 * on to its next boundary, as a task of a real pool does. */
static void subtask_cancel (pxi_virtual *executor, vsubtask *subtask)
{
    if (subtask->state == ASKING || (subtask->computes && subtask->state != DONE)) {
        tell_settled (executor, subtask, 0, PXI_RESULT_LOST);
        settled (executor, subtask);
    }
    if (subtask->state == STARTED) {
        frame_cancel (executor, subtask->frame);
    } else if (subtask->state == AWAY) {
        away_remove (executor, subtask);
        pxi_map_put (&executor->cancelled, subtask->id, 1);
    }
}

static void branch_cancel (pxi_virtual *executor, vbranch *branch)
{
    count_waiting (executor, branch, -(int32_t)branch->n_waiting);
    for (uint32_t i = 0; i < branch->n_subtasks; i++)
        subtask_cancel (executor, &branch->subtasks[i]);
    for (pxi_list *link; branch->range && (link = pxi_list_first (&branch->range->chunks));) {
        vsubtask *chunk = PXI_LIST_ENTRY (link, vsubtask, in_chunks);
        subtask_cancel (executor, chunk);
        chunk_free (chunk);
    }
    branch_free (executor, branch);
}

static void frame_cancel (pxi_virtual *executor, struct frame *frame)
{
    evaluation (executor, frame, PXI_EVALUATION_LOST);
    frame->cancelled = true;
    frame->subtask = NULL;
    if (frame->branch)
        branch_cancel (executor, frame->branch);
    close_staying (executor, frame);
    if (frame->reads && frame->executing)
        burst_over (executor, frame);
    if (frame->reads)
        tell_read (executor, frame, false);
    frame->burst.cancelled = true;
    if (frame->executing)
        executor->port->burst_cancel (executor->port->context, &frame->burst);
    else
        frame_free (frame);
}

static struct frame *frame_new (const pxi_virtual *executor, vrun *run, vsubtask *subtask,
                                const pxi_node *node)
{
    struct frame *frame = pxi_sim_zeroed (1, sizeof *frame);
    frame->run = run;
    frame->subtask = subtask;
    frame->node = *node;
    frame->started_ns = now_ns (executor);
    PXI_LISTS_INIT (&frame->in_ready, &frame->in_executing);
    pxi_workload_shape (executor->config.tree, node, &frame->shape);
    pxi_workload_cut (node, executor->best, &frame->shape);
    frame->hash = pxi_workload_own (node, &frame->shape);
    return frame;
}

static void deliver (pxi_virtual *executor, vsubtask *subtask, uint64_t hash, pxi_result result);
static void chunk_done (pxi_virtual *executor, vsubtask *chunk, uint64_t hash, const pxi_who *who,
                        bool measured);

/* The result of an impure task depends on when it ran, and where. */
static void make (pxi_virtual *executor, struct frame *frame)
{
    uint64_t state = frame->node.state, where = executor->config.processor;
    if (pxi_workload_is_impure (executor->config.tree, &frame->node))
        where = pxi_mix64 (now_ns (executor) ^
                           pxi_mix64 (executor->config.peer ^ pxi_mix64 (frame->run->id)));
    frame->made.print = pxi_mix64 (frame->made.print ^ pxi_mix64 (state ^ pxi_mix64 (where)));
    frame->made.processors |= 1u << executor->config.processor;
}

static void task_finished (pxi_virtual *executor, struct frame *frame)
{
    make (executor, frame);
    close_staying (executor, frame);
    vrun *run = frame->run;
    vsubtask *subtask = frame->subtask;
    pxi_result result = frame->shape.fails ? PXI_RESULT_FAILED : PXI_RESULT_OK;
    uint64_t hash = frame->hash;
    pxi_made made = frame->made;
    evaluation (executor, frame,
                frame->shape.fails || made.unsure ? PXI_EVALUATION_LOST : PXI_EVALUATION_DONE);
    pxi_virtual_hear (executor, frame->shape.found ? frame->shape.found : UINT64_MAX);
    if (subtask) {
        uint64_t run_ns = now_ns (executor) - frame->started_ns;
        tell_duration (executor, frame);
        subtask->frame = NULL;
        subtask->made = made;
        frame_free (frame);
        if (subtask->branch->range) {
            subtask->branch->range->n_local--;
            chunk_done (executor, subtask, hash, &(pxi_who){executor->config.peer, 0}, true);
            return;
        }
        executor->hint = subtask->branch;
        if (result == PXI_RESULT_OK)
            tell_kept (executor, subtask, hash, run_ns);
        deliver (executor, subtask, hash, result);
        return;
    }
    frame_free (frame);
    pxi_payload payload = {
        .hash = hash, .result = result, .size_bytes = result_size (executor), .made = made};
    payload.made.unsure |= executor->config.tree->kind == PXI_TREE_SEARCH;
    if (run->node.stays && executor->config.tree->stayed_size)
        payload.size_bytes = executor->config.tree->stayed_size;
    run_finished (executor, run, result, &payload);
}

/* All that it waited for is there. */
static void branch_joined (pxi_virtual *executor, vbranch *branch)
{
    struct frame *owner = branch->owner;
    uint32_t n = owner->shape.first_only ? 1 : branch->n_subtasks;
    if (branch->range) {
        owner->hash += branch->range->sum;
        n = 0;
    }
    for (uint32_t i = 0; i < n; i++) {
        const vsubtask *subtask = &branch->subtasks[i];
        owner->hash = pxi_workload_fold (&owner->node, owner->hash, subtask->hash, subtask->result);
        owner->made.print = pxi_mix64 (owner->made.print + subtask->made.print);
        owner->made.processors |= subtask->made.processors;
        owner->made.unsure |= subtask->made.unsure || subtask->result > PXI_RESULT_FAILED;
        owner->made.lost |= subtask->made.lost;
    }
    if (branch->stays) {
        branch->earlier = owner->staying;
        owner->staying = branch;
        owner->branch = NULL;
        replace_round (executor, owner);
    } else if (branch->n_done < branch->n_subtasks) {
        branch_cancel (executor, branch);
    } else {
        branch_free (executor, branch);
    }
    owner->round++;
    owner->phase = owner->round < owner->shape.n_rounds ? BETWEEN : AFTER;
    pxi_list_add_last (&executor->ready, &owner->in_ready);
}

static void deliver (pxi_virtual *executor, vsubtask *subtask, uint64_t hash, pxi_result result)
{
    vbranch *branch = subtask->branch;
    PXI_ASSERT (subtask->state != DONE);
    if (subtask->computes) {
        tell_settled (executor, subtask, hash, result);
        settled (executor, subtask);
    }
    subtask->state = DONE;
    subtask->hash = hash;
    subtask->result = result;
    branch->n_done++;
    vrun *run = branch->owner->run;
    run->done++;
    tell_progress (executor, run);
    bool enough = branch->owner->shape.first_only && subtask->index == 0;
    if (enough || branch->n_done == branch->n_subtasks)
        branch_joined (executor, branch);
}

/* Among all subtasks of its owner. */
static uint32_t index_of (const vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    return owner->round * owner->shape.n_children + subtask->index;
}

static pxi_node node_of (const pxi_virtual *executor, const vsubtask *subtask)
{
    const struct frame *owner = subtask->branch->owner;
    if (subtask->branch->range) {
        const pxi_cut_chunk *cut = &subtask->branch->range->cut.chunks[subtask->index];
        return pxi_workload_chunk (&owner->node, executor->config.tree, cut->begin, cut->end);
    }
    pxi_node node =
        pxi_workload_child (executor->config.tree, &owner->node, &owner->shape, index_of (subtask));
    node.first_named = subtask->first_named;
    node.n_named = subtask->n_named;
    node.is_sized =
        executor->config.names && pxi_workload_resources (executor->config.tree, &node).cpus;
    return node;
}

/* A chunk has ended: who was refused may ask again. */
static void range_moved (pxi_virtual *executor, vrange *range)
{
    if (range->refused || executor->use == PXI_RANK_TRIAL)
        executor->reported_surplus = false;
    range->refused = false;
}

/* Take back all chunks that a wrong device has done. */
static void take_back (pxi_virtual *executor, vbranch *branch, const pxi_who *who)
{
    vrange *range = branch->range;
    for (uint32_t i = 0; i < range->cut.n_chunks; i++) {
        const pxi_cut_chunk *cut = &range->cut.chunks[i];
        bool his = cut->who.peer == who->peer && cut->who.device == who->device;
        pxi_node node =
            pxi_workload_chunk (&branch->owner->node, executor->config.tree, cut->begin, cut->end);
        if (his && cut->state == PXI_CUT_DONE)
            range->sum -= pxi_workload_begin (&node);
    }
    pxi_cut_wrong (&range->cut, who, now_ns (executor));
    notice (executor, (pxi_event){.kind = PXI_EV_DEVICE_WRONG,
                                  .module = executor->config.module,
                                  .peer = who->peer,
                                  .device = who->device});
}

/* Each is looked at, as a few items of some are in a real executor. */
static void chunk_done (pxi_virtual *executor, vsubtask *chunk, uint64_t hash, const pxi_who *who,
                        bool measured)
{
    vbranch *branch = chunk->branch;
    vrange *range = branch->range;
    pxi_node node = node_of (executor, chunk);
    if (hash != pxi_workload_begin (&node) && who->device)
        take_back (executor, branch, who);
    if (pxi_cut_done (&range->cut, chunk->index, who, now_ns (executor), measured))
        range->sum += hash;
    chunk_free (chunk);
    range_moved (executor, range);
    branch->owner->run->done++;
    tell_progress (executor, branch->owner->run);
    if (pxi_cut_is_done (&range->cut))
        branch_joined (executor, branch);
}

/* NULL: nothing for this one now. */
static vsubtask *chunk_for (pxi_virtual *executor, vbranch *branch, const pxi_who_look *look)
{
    uint32_t index;
    vrange *range = branch->range;
    if (!pxi_cut_next (&range->cut, look, now_ns (executor), &index)) {
        range->refused = true;
        return NULL;
    }
    vsubtask *chunk = pxi_sim_zeroed (1, sizeof *chunk);
    chunk->branch = branch;
    chunk->index = index;
    chunk->id = (*executor->config.next_id)++;
    PXI_LISTS_INIT (&chunk->in_away, &chunk->in_waiting);
    pxi_list_add_last (&range->chunks, &chunk->in_chunks);
    return chunk;
}

static vsubtask *chunk_for_slot (pxi_virtual *executor)
{
    const pxi_who_look look = {.who = {executor->config.peer, 0}};
    PXI_LIST_EACH_OF (vrange, range, in_ranges, &executor->ranges) {
        bool may =
            runs_here (executor, range->owner) &&
            (executor->use == PXI_RANK_YES || (executor->use == PXI_RANK_TRIAL && !range->n_local));
        vsubtask *chunk = may ? chunk_for (executor, range->owner, &look) : NULL;
        if (chunk) {
            range->n_local++;
            return chunk;
        }
    }
    return NULL;
}

/* Return whether subtasks of the branch that the task is about to open start at most once, and may have. */
static bool may_have_begun (const pxi_virtual *executor, const struct frame *frame)
{
    return executor->config.tree->once_levels && !frame->node.depth &&
           frame->run->id == executor->again;
}

static void phase_end (pxi_virtual *executor, struct frame *frame)
{
    if (frame->cancelled) {
        frame_free (frame);
        return;
    }
    bool branches = frame->phase == BETWEEN || (frame->phase == BEFORE && frame->shape.n_rounds);
    if (branches && may_have_begun (executor, frame)) {
        frame->made.lost = frame->made.unsure = true;
        task_finished (executor, frame);
    } else if (branches && executor->config.tree->kind == PXI_TREE_RANGE)
        range_open (executor, frame);
    else if (branches)
        branch_open (executor, frame);
    else
        task_finished (executor, frame);
}

/* ---- threads ---------------------------------------------------------------------------------- */

static vsubtask *pop (pxi_virtual *executor, vbranch *branch, bool newest)
{
    pxi_list *link = newest ? pxi_list_last (&branch->waiting) : pxi_list_first (&branch->waiting);
    pxi_list_remove (link);
    count_waiting (executor, branch, -1);
    return PXI_LIST_ENTRY (link, vsubtask, in_waiting);
}

static struct frame *start_subtask (pxi_virtual *executor, vsubtask *subtask)
{
    struct frame *owner = subtask->branch->owner;
    pxi_node node = node_of (executor, subtask);
    subtask->state = STARTED;
    subtask->frame = frame_new (executor, owner->run, subtask, &node);
    return subtask->frame;
}

static struct frame *start_run (pxi_virtual *executor)
{
    vrun *run = PXI_LIST_ENTRY (pxi_list_first (&executor->new_runs), vrun, in_new);
    take_up (executor, run);
    run->started_ns = now_ns (executor);
    run->root = frame_new (executor, run, NULL, &run->node);
    return run->root;
}

/* Return the task that the next thread runs; NULL = none. `continuing`: the thread has just left a task. */
static struct frame *pick (pxi_virtual *executor, bool continuing)
{
    vbranch *hint = continuing && !executor->extra_for ? executor->hint : NULL;
    executor->hint = NULL;
    if (hint && hint->n_waiting && runs_here (executor, hint))
        return start_subtask (executor, pop (executor, hint, true));
    pxi_list *ready = pxi_list_first (&executor->ready);
    if (ready) {
        pxi_list_remove (ready);
        return PXI_LIST_ENTRY (ready, struct frame, in_ready);
    }
    if (executor->extra_for) {
        const pxi_list *next = pxi_list_first (&executor->new_runs);
        bool is_root = next && PXI_LIST_ENTRY (next, const vrun, in_new)->id == executor->extra_for;
        return is_root ? start_run (executor) : NULL;
    }
    vbranch *newest = continuing ? find_open (executor, true) : NULL;
    if (newest)
        return start_subtask (executor, pop (executor, newest, true));
    if (pxi_list_first (&executor->new_runs))
        return start_run (executor);
    vbranch *oldest = find_open (executor, false);
    if (oldest)
        return start_subtask (executor, pop (executor, oldest, false));
    vsubtask *chunk = chunk_for_slot (executor);
    return chunk ? start_subtask (executor, chunk) : NULL;
}

static void take_slot (pxi_virtual *executor, struct frame *frame)
{
    frame->executing = true;
    frame->run->n_executing++;
    executor->n_executing++;
    pxi_list_add_last (&executor->executing, &frame->in_executing);
}

static void execute (pxi_virtual *executor, struct frame *frame)
{
    void *context = executor->port->context;
    if (frame->n_read < frame->node.n_named) {
        take_slot (executor, frame);
        tell_read (executor, frame, true);
        return;
    }
    if (frame->phase == BEFORE && pxi_workload_is_once (executor->config.tree, &frame->node))
        executor->port->starts_once (context, frame->node.state);
    if (frame->phase == BEFORE && executor->port->crashes (context, frame->node.state)) {
        /* Not executing and in no list: die () finds it through its run or branch. */
        pxi_virtual_die (executor, frame->run->id);
        return;
    }
    if (frame->phase == BEFORE)
        evaluation (executor, frame, PXI_EVALUATION_BEGUN);
    uint64_t length_ns = frame->phase == BEFORE  ? frame->shape.before_ns
                         : frame->phase == AFTER ? frame->shape.after_ns
                                                 : 0;
    if (!length_ns) {
        phase_end (executor, frame);
        return;
    }
    take_slot (executor, frame);
    frame->burst.executor = executor;
    frame->burst.cpus = frame->node.is_sized
                            ? pxi_workload_resources (executor->config.tree, &frame->node).cpus
                            : 0;
    frame->burst.length_ns = length_ns;
    frame->burst.work = pxi_mix64 (frame->node.state + frame->node.begin + (frame->phase == AFTER));
    executor->port->burst (context, &frame->burst);
}

/* After anything happened: threads look for work, then the agent is told. */
static void settle (pxi_virtual *executor, bool continuing)
{
    while (executor->n_executing < executor->allowed) {
        struct frame *next = pick (executor, continuing);
        if (!next)
            break;
        uint32_t n_before = executor->n_executing;
        execute (executor, next);
        /* A task of no time leaves its thread where it is, in the middle of work; after another it is
           the next thread that looks. */
        continuing = executor->n_executing <= n_before;
    }
    executor->hint = NULL;
    free_runs_over (executor);
    tell_surplus (executor);
    tell_active (executor);
}

static void burst_over (pxi_virtual *executor, struct frame *frame)
{
    frame->executing = false;
    pxi_list_remove (&frame->in_executing);
    executor->n_executing--;
    frame->run->n_executing--;
}

void pxi_virtual_burst_end (pxi_virtual *executor, pxi_burst *burst)
{
    struct frame *frame = PXI_LIST_ENTRY (burst, struct frame, burst);
    vrun *run = frame->run;
    burst_over (executor, frame);
    phase_end (executor, frame);
    if (run->stopped && !run->finished && !run->n_executing)
        run_stopped (executor, run);
    settle (executor, true);
}

/* ---- commands --------------------------------------------------------------------------------- */

/* A task of a branch with a shared input begins with it, and with no other. */
static bool has_shared (const pxi_virtual *executor, const pxi_node *node, uint64_t blob)
{
    const pxi_payload *shared = executor->port->blob (executor->port->context, blob);
    if (!node->shared.size_bytes)
        return blob == 0;
    return shared && pxi_same_shared (&shared->shared, &node->shared);
}

void pxi_virtual_run (pxi_virtual *executor, uint64_t id, uint64_t blob, uint64_t shared_blob)
{
    const pxi_payload *input = executor->port->blob (executor->port->context, blob);
    if (!input || run_find (executor, id)) {
        BROKEN (executor, "run %llu: %s", (unsigned long long)id,
                input ? "started twice" : "its input is not here");
        return;
    }
    if (!has_shared (executor, &input->node, shared_blob))
        BROKEN (executor, "run %llu begins without its shared input", (unsigned long long)id);
    vrun *run = pxi_sim_zeroed (1, sizeof *run);
    run->id = id;
    run->node = input->node;
    pxi_list_add_last (&executor->runs, &run->in_runs);
    pxi_list_add_last (&executor->new_runs, &run->in_new);
    executor->n_runs++;
    executor->runs_received++;
    executor->n_new++;
    settle (executor, false);
}

void pxi_virtual_expect (pxi_virtual *executor, const pxi_action *run, bool keeps)
{
    executor->elsewhere |= run->elsewhere;
    if (run->root && (run->begun || run->repeats))
        executor->again = run->run;
    if (!keeps)
        return;
    executor->kept_root = run->run;
    executor->repeats = run->repeats;
}

void pxi_virtual_refuse (pxi_virtual *executor, uint64_t id, pxi_result result)
{
    executor->runs_received++;
    settle (executor, false);
    notice (executor, (pxi_event){.kind = PXI_EV_FINISHED, .run = id, .result = result});
}

void pxi_virtual_stop (pxi_virtual *executor, uint64_t id)
{
    vrun *run = run_find (executor, id);
    if (!run || run->stopped) {
        if (run && !run->cyclic)
            BROKEN (executor, "run %llu stopped twice", (unsigned long long)id);
        return; /* finished, and the core has not heard of it yet */
    }
    run->stopped = true;
    if (run->root)
        frame_cancel (executor, run->root);
    if (!run->n_executing)
        run_stopped (executor, run);
    settle (executor, false);
}

void pxi_virtual_return (pxi_virtual *executor, uint64_t id)
{
    vrun *run = run_find (executor, id);
    if (!run || !pxi_list_holds (&run->in_new))
        return;
    run_finished (executor, run, PXI_RESULT_RETURNED, NULL);
    settle (executor, false);
}

/* As executors do, the whole run. */
static void fail_cyclic (pxi_virtual *executor, vrun *run)
{
    if (run->stopped)
        return;
    run->cyclic = true;
    pxi_virtual_stop (executor, run->id);
}

static pxi_cost_declared declared_of (const pxi_tree *tree, uint32_t index)
{
    return tree->n_declared ? tree->declared[index % tree->n_declared] : (pxi_cost_declared){0};
}

static void hand_over (pxi_virtual *executor, vsubtask *subtask, pxi_taken *taken)
{
    vbranch *branch = subtask->branch;
    pxi_payload input = {.node = node_of (executor, subtask)};
    pxi_shape shape;
    pxi_workload_shape (executor->config.tree, &input.node, &shape);
    input.size_bytes = shape.size_bytes + subtask->n_named * (uint32_t)sizeof (px_data);
    subtask->state = AWAY;
    branch->handed_over = true;
    pxi_list_add_last (&executor->all_away, &subtask->in_away);
    bool put = pxi_map_put_pointer (&executor->away, subtask->id, subtask) &&
               pxi_map_put_pointer (&executor->branches, branch->id, branch);
    PXI_ASSERT (put);
    *taken = (pxi_taken){
        .subtask = subtask->id,
        .branch = branch->id,
        .point = input.node.depth,
        .run = branch->owner->run->id,
        .number = branch->number,
        .most = executor->config.tree->number_most,
        .n_subtasks = branch->n_subtasks,
        .n_done = branch->n_done,
        .attempts = subtask->attempts,
        .crashes = subtask->crashes,
        .declared = declared_of (executor->config.tree, index_of (subtask)),
        .attempt = {.key = {.subtask = subtask->id},
                    .job = executor->config.job,
                    .module = executor->config.module,
                    .size_bytes = input.size_bytes,
                    .stays = branch->stays ? PXI_STAYS_THERE : PXI_STAYS_NOT,
                    .n_data = subtask->n_named,
                    .digest = pxi_virtual_digest (&input.node),
                    .blob = executor->port->blob_new (executor->port->context, &input),
                    .shared = input.node.shared,
                    .n_items = input.node.n_items,
                    .once = pxi_workload_is_once (executor->config.tree, &input.node)},
    };
    pxi_workload_request (executor->config.tree, &input.node, &taken->attempt.request);
    if (input.node.is_sized) {
        taken->attempt.resources = pxi_workload_resources (executor->config.tree, &input.node);
        subtask->stated = taken->attempt.resources;
        subtask->size_bit =
            shape.n_rounds ? 0 : pxi_workload_size_bit (taken->attempt.resources.cpus);
    }
    if (branch->range)
        taken->expect_ns = branch->range->cut.chunks[subtask->index].expect_ns;
    if (!input.node.shared.size_bytes)
        return;
    pxi_payload shared = {.shared = input.node.shared, .size_bytes = input.node.shared.size_bytes};
    taken->attempt.shared_blob = executor->port->blob_new (executor->port->context, &shared);
}

/* Chunks for a device, or for slots elsewhere: how many there are. A device of this peer is under no number. */
static uint32_t take_chunks (pxi_virtual *executor, const pxi_action *take, pxi_taken *taken,
                             uint32_t n_most)
{
    const pxi_who_look look = {
        .who = {take->peer, take->device},
        .speed = {.fixed_ns = take->fixed_ns, .item_cost = take->item_cost, .wave = take->wave},
        .queue_ns = take->queue_ns,
    };
    vbranch *branch = oldest_range (executor);
    bool own = take->peer == executor->config.peer;
    if (!branch || (!take->device && needs_device (executor, branch)) ||
        (!own && (!branch->number || branch->capped)))
        return 0;
    uint32_t n = 0;
    for (vsubtask *chunk; n < n_most && (chunk = chunk_for (executor, branch, &look)); n++)
        hand_over (executor, chunk, &taken[n]);
    return n;
}

void pxi_virtual_take (pxi_virtual *executor, const pxi_action *take)
{
    uint32_t count = take->count, waiting = take->device ? 0 : executor->n_takeable;
    executor->taker = executor->taker ? executor->taker : take->peer;
    const bool keeps = waiting && executor->config.has_one_worker && take->peer != executor->taker;
    uint32_t n = keeps ? 0 : count < waiting ? count : waiting;
    pxi_taken *taken = pxi_sim_zeroed (count, sizeof *taken);
    for (uint32_t i = 0; i < n; i++) {
        vbranch *branch =
            PXI_LIST_ENTRY (pxi_list_first (&executor->takeable), vbranch, in_takeable);
        hand_over (executor, pop (executor, branch, false), &taken[i]);
    }
    n += take_chunks (executor, take, taken + n, count - n);
    if (n < count && !take->device && !keeps)
        executor->reported_surplus = false;
    notice (executor, (pxi_event){.kind = PXI_EV_TAKEN,
                                  .token = take->token,
                                  .taken = taken,
                                  .n_taken = n,
                                  .flag = keeps,
                                  .count = executor->n_takeable +
                                           n_chunks_takeable (executor, oldest_range (executor))});
    settle (executor, false); /* NOLINT(clang-analyzer-unix.Malloc): the notice owns the batch */
}

/* NULL: the branch was closed meanwhile (fine), or it never was away (told). */
static vsubtask *away_find (pxi_virtual *executor, uint64_t id, const char *what)
{
    vsubtask *subtask = pxi_map_pointer (&executor->away, id);
    if (subtask)
        return subtask;
    if (!pxi_map_remove (&executor->cancelled, id, NULL))
        BROKEN (executor, "%s for subtask s%llu, which is not away", what, (unsigned long long)id);
    return NULL;
}

void pxi_virtual_give_back (pxi_virtual *executor, uint64_t id, uint32_t attempts, uint32_t crashes)
{
    vsubtask *subtask = away_find (executor, id, "given back");
    if (!subtask)
        return;
    away_remove (executor, subtask);
    if (subtask->branch->range) {
        pxi_cut_back (&subtask->branch->range->cut, subtask->index, now_ns (executor));
        range_moved (executor, subtask->branch->range);
        chunk_free (subtask);
        settle (executor, false);
        return;
    }
    subtask->state = WAITING;
    subtask->attempts = attempts;
    subtask->crashes = crashes;
    if (waits_in_core (executor, subtask)) {
        hand_to_core (executor, subtask);
        return;
    }
    pxi_list_add_first (&subtask->branch->waiting, &subtask->in_waiting);
    count_waiting (executor, subtask->branch, 1);
    settle (executor, false);
}

void pxi_virtual_cap (pxi_virtual *executor, uint64_t id, bool on)
{
    vbranch *branch = pxi_map_pointer (&executor->branches, id);
    if (!branch)
        return; /* closed, and the core has not heard of it yet */
    int32_t n_waiting = (int32_t)branch->n_waiting;
    count_waiting (executor, branch, -n_waiting);
    branch->capped = on;
    count_waiting (executor, branch, n_waiting);
    settle (executor, false);
}

void pxi_virtual_range (pxi_virtual *executor, const pxi_action *action)
{
    vbranch *branch = oldest_range (executor);
    executor->use = action->count;
    if (action->token && branch &&
        branch->id == action->token) { /* its task goes on without the results */
        struct frame *owner = branch->owner;
        owner->made.lost = true;
        branch_cancel (executor, branch);
        owner->phase = AFTER;
        pxi_list_add_last (&executor->ready, &owner->in_ready);
    }
    settle (executor, false);
}

void pxi_virtual_complete (pxi_virtual *executor, const pxi_action *complete,
                           const pxi_payload *payload)
{
    uint64_t id = complete->subtask;
    vsubtask *subtask = away_find (executor, id, "outcome");
    if (!subtask)
        return;
    if (payload && payload->cancelled)
        BROKEN (executor, "subtask s%llu gets what a stopped attempt left", (unsigned long long)id);
    if (payload && payload->cyclic) {
        fail_cyclic (executor, subtask->branch->owner->run);
        return;
    }
    away_remove (executor, subtask);
    uint64_t hash = payload ? payload->hash : 0;
    subtask->made = payload ? payload->made : (pxi_made){0};
    subtask->made.lost |= complete->result == PXI_RESULT_LOST;
    if (subtask->branch->stays)
        subtask->branch->owner->made_data[index_of (subtask)] = complete->data;
    const pxi_who who = {complete->peer, complete->device};
    if (complete->result == PXI_RESULT_OK)
        tell_kept (executor, subtask, hash, complete->run_ns);
    if (subtask->branch->range)
        chunk_done (executor, subtask, hash, &who, !complete->first);
    else
        deliver (executor, subtask, hash, complete->result);
    settle (executor, false);
}

/* The result is known after all: what this subtask has done is lost. */
static void give_up (pxi_virtual *executor, vsubtask *subtask)
{
    if (subtask->state == WAITING) {
        pxi_list_remove (&subtask->in_waiting);
        count_waiting (executor, subtask->branch, -1);
    } else if (subtask->state == STARTED) {
        frame_cancel (executor, subtask->frame);
    } else if (subtask->state == AWAY) {
        away_remove (executor, subtask);
    }
}

void pxi_virtual_answer (pxi_virtual *executor, const pxi_action *answer, const pxi_payload *known)
{
    uint64_t id = answer->subtask;
    vsubtask *subtask = pxi_map_pointer (&executor->asking, id);
    if (!subtask) {
        if (!pxi_map_get (&executor->answered, id, NULL))
            BROKEN (executor, "answer for subtask s%llu, which does not ask",
                    (unsigned long long)id);
        return;
    }
    if (answer->err) {
        fail_cyclic (executor, subtask->branch->owner->run);
        return;
    }
    if (known) {
        subtask->computes = false;
        pxi_map_remove (&executor->asking, id, NULL);
        if (subtask->state == AWAY && !answer->flag)
            return; /* the core does not know yet that the subtask is away */
        give_up (executor, subtask);
        subtask->made = known->made;
        deliver (executor, subtask, known->hash, known->result);
    } else {
        subtask->answered_ns = now_ns (executor);
        subtask->computes = !is_kept (executor, subtask->branch);
        if (!subtask->computes)
            pxi_map_remove (&executor->asking, id, NULL);
        subtask->state = WAITING;
        if (waits_in_core (executor, subtask)) {
            hand_to_core (executor, subtask);
        } else {
            pxi_list_add_last (&subtask->branch->waiting, &subtask->in_waiting);
            count_waiting (executor, subtask->branch, 1);
        }
    }
    settle (executor, false);
}

static void check_mixed (pxi_virtual *executor, const px_data *named, const pxi_action *read,
                         const pxi_payload *bytes)
{
    const px_data *got = &read->data;
    bool is_whole = named->size == named->result_size && got->size == got->result_size;
    if (bytes->hash != got->sum || bytes->offset != named->offset || got->id != named->id ||
        (!is_whole && (got->sum != named->sum || got->size != named->size)))
        BROKEN (executor, "mixed: a task gets other bytes than it has asked for");
}

void pxi_virtual_data (pxi_virtual *executor, const pxi_action *read, const pxi_payload *bytes)
{
    const vrun *run = run_find (executor, read->token / READS_MAX);
    struct frame *frame = run ? run->root : NULL;
    if (!frame || !frame->reads || token_of (frame) != read->token)
        return; /* it was stopped, and the core has not heard yet that it reads no more */
    bool has_slot = frame->executing;
    if (has_slot)
        burst_over (executor, frame);
    frame->reads = read->flag;
    if (bytes) {
        check_mixed (executor, next_named (executor, frame), read, bytes);
        frame->made.unsure |= read->data.sum != next_named (executor, frame)->sum;
        frame->n_read++;
        if (has_slot)
            execute (executor, frame);
        else
            pxi_list_add_last (&executor->ready, &frame->in_ready);
    } else if (!read->flag) {
        frame->shape.fails = frame->made.lost = frame->made.unsure = true;
        task_finished (executor, frame);
    }
    settle (executor, true);
}

void pxi_virtual_slots (pxi_virtual *executor, uint32_t count, uint64_t extra_for)
{
    if (count > executor->config.slots)
        BROKEN (executor, "%u slots allowed of %u", count, executor->config.slots);
    executor->allowed = count;
    executor->extra_for = extra_for;
    settle (executor, false);
}

/* ---- life ------------------------------------------------------------------------------------- */

pxi_virtual *pxi_virtual_new (const pxi_virtual_config *config)
{
    pxi_virtual *executor = calloc (1, sizeof *executor);
    if (!executor)
        return NULL;
    executor->config = *config;
    executor->port = config->port;
    executor->best = UINT64_MAX;
    PXI_LISTS_INIT (&executor->runs, &executor->new_runs, &executor->ready, &executor->executing,
                    &executor->over, &executor->open, &executor->takeable, &executor->all_away,
                    &executor->ranges);
    pxi_map *maps[] = {&executor->asking, &executor->answered, &executor->away, &executor->branches,
                       &executor->cancelled};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], AWAY_MAX, 1);
    return executor;
}

static void drop_bursts (pxi_virtual *executor)
{
    for (pxi_list *link; (link = pxi_list_first (&executor->executing));) {
        struct frame *frame = PXI_LIST_ENTRY (link, struct frame, in_executing);
        if (!frame->reads)
            executor->port->burst_drop (executor->port->context, &frame->burst);
        burst_over (executor, frame);
        if (frame->cancelled)
            frame_free (frame);
    }
}

static void drop_runs (pxi_virtual *executor, uint64_t culprit)
{
    for (pxi_list *link; (link = pxi_list_first (&executor->runs));) {
        vrun *run = PXI_LIST_ENTRY (link, vrun, in_runs);
        if (run->root)
            frame_cancel (executor, run->root);
        bool did_it = run->id == culprit;
        run_finished (executor, run, did_it ? PXI_RESULT_CRASHED : PXI_RESULT_LOST, NULL);
    }
    free_runs_over (executor);
}

/* End the process. Its threads are gone before the core hears anything else, so that the core may give their slots to
 * others. */
void pxi_virtual_die (pxi_virtual *executor, uint64_t culprit)
{
    drop_bursts (executor);
    if (executor->reported_surplus)
        notice (executor, (pxi_event){.kind = PXI_EV_SURPLUS, .count = 0});
    executor->reported_surplus = false;
    executor->reported_executing = executor->reported_wanted = 0;
    executor->reported_runs = executor->runs_received;
    notice (executor, (pxi_event){.kind = PXI_EV_ACTIVE, .runs = executor->runs_received});
    drop_runs (executor, culprit);
    PXI_ASSERT (!executor->n_branches);
    executor->hint = NULL;
}

void pxi_virtual_free (pxi_virtual **executor_p)
{
    pxi_virtual *executor = *executor_p;
    if (!executor)
        return;
    *executor_p = NULL;
    executor->silent = true;
    drop_bursts (executor);
    drop_runs (executor, 0);
    pxi_map_fini (&executor->asking);
    pxi_map_fini (&executor->answered);
    pxi_map_fini (&executor->away);
    pxi_map_fini (&executor->branches);
    pxi_map_fini (&executor->cancelled);
    free (executor);
}

void pxi_virtual_hear (pxi_virtual *executor, uint64_t best)
{
    if (best >= executor->best)
        return;
    executor->best = best;
    notice (executor, (pxi_event){.kind = PXI_EV_BETTER});
}

uint64_t pxi_virtual_best (const pxi_virtual *executor)
{
    return executor->best;
}

void pxi_virtual_heard (pxi_virtual *executor)
{
    pxi_map_fini (&executor->cancelled);
    pxi_map_fini (&executor->answered);
}

/* ---- for checkers ----------------------------------------------------------------------------- */

void pxi_virtual_read (const pxi_virtual *executor, pxi_virtual_look *look)
{
    *look = (pxi_virtual_look){
        .executing = executor->n_executing,
        .allowed = executor->allowed,
        .runs = executor->n_runs,
        .away = pxi_map_size (&executor->away),
        .waiting = executor->n_waiting,
        .takeable = executor->n_takeable,
        .branches = executor->n_branches,
    };
}

uint64_t pxi_virtual_waiting_sizes (const pxi_virtual *executor)
{
    uint64_t sizes = find_open (executor, false) ? pxi_workload_size_bit (0) : 0;
    PXI_LIST_EACH_OF (const vsubtask, subtask, in_away, &executor->all_away)
        sizes |= subtask->size_bit;
    return sizes;
}

void pxi_virtual_each_waiting (const pxi_virtual *executor, pxi_virtual_on_waiting *visit,
                               void *context)
{
    const vbranch *takeable = PXI_LIST_FIRST (vbranch, in_takeable, &executor->takeable);
    if (executor->n_new || !pxi_list_is_empty (&executor->ready) || find_open (executor, false))
        visit (context, &(pxi_waiting){.may_stay = true});
    if (takeable)
        visit (context, &(pxi_waiting){.since_ns = takeable->opened_ns, .may_leave = true});
    PXI_LIST_EACH_OF (const vsubtask, subtask, in_away, &executor->all_away) {
        const vbranch *branch = subtask->branch;
        if (subtask->stated.cpus && !subtask->n_named)
            visit (context, &(pxi_waiting){.subtask = subtask->id,
                                           .since_ns = branch->opened_ns,
                                           .size = subtask->stated,
                                           .may_stay = runs_here (executor, branch),
                                           .may_leave = branch->number && !branch->capped});
    }
}

bool pxi_virtual_runs (const pxi_virtual *executor, uint64_t id)
{
    const vrun *run = run_find (executor, id);
    return run && !run->stopped;
}

bool pxi_virtual_number (const pxi_virtual *executor, uint64_t id, uint32_t *number)
{
    const vbranch *branch = pxi_map_pointer (&executor->branches, id);
    uint32_t most = executor->config.tree->number_most;
    if (branch)
        *number = branch->number > most ? branch->number : most;
    return branch != NULL;
}

void pxi_virtual_print_away (const pxi_virtual *executor, uint32_t max, pxi_printer *to)
{
    uint32_t n = 0;
    PXI_LIST_EACH_OF (vsubtask, subtask, in_away, &executor->all_away) {
        if (n++ == max)
            break;
        pxi_print (to, " s%llu of b%llu", (unsigned long long)subtask->id,
                   (unsigned long long)subtask->branch->id);
    }
}
