/* Results that are kept for later requests, within a bound of bytes. If a result did not travel to its home, the home
 * keeps which peer has it.
 *
 * The least valuable result goes first. The value is the time that the result saves for each KiB, plus the value of the
 * last result that had to go. So a result that nobody uses goes at some time, however long it took to compute
 * (GreedyDual-Size: Cao and Irani, 1997). The latest result is kept whatever its size, because subtasks wait for it.
 *
 * Outcomes of jobs with copies have rooms of their own, and a time. An heir that lacks the outcome would run the root
 * again, and the application that asks for it may come much later. The time goes on when another peer gets the outcome.
 * Small outcomes are in memory, and the oldest goes first. Large ones are on disk under a quota, and the largest goes
 * first. So no outcome is evicted for a much larger one.
 *
 * Invariants: each entry is in the map, the list and the heap of its room, whose n and bytes are the sums of them. */
#include "core/failover/failover.h"
#include "core/state.h"
#include "core/verify.h"

#define RUN_MAX_NS (3600 * PXI_SECOND) /* peers may say any number */
/* nobody has said what such a result took, and its entry is small */
#define HELD_ELSEWHERE_NS PXI_SECOND

static pxi_known *find (const pxi_core *core, const pxi_request_name *name)
{
    return pxi_request_entry (&core->requests->known, name);
}

static uint64_t cost_of (const pxi_known *known)
{
    return known->size_bytes + PXI_KNOWN_EXTRA;
}

static pxi_known_room *room_of (pxi_core *core, const pxi_known *known)
{
    return !pxi_is_outcome (&known->name)                ? &core->requests->results
           : known->size_bytes > PXI_OUTCOME_SMALL_BYTES ? &core->requests->large_outcomes
                                                         : &core->requests->small_outcomes;
}

static uint64_t value_of (const pxi_core *core, const pxi_known *known)
{
    uint64_t saved_ns = known->blob ? known->run_ns : HELD_ELSEWHERE_NS;
    return core->requests->least + saved_ns / (1 + known->size_bytes / 1024);
}

pxi_known *pxi_known_use (pxi_core *core, const pxi_request_name *name)
{
    pxi_known *known = find (core, name);
    if (known && !known->until_ns)
        pxi_heap_move (&core->requests->results.order, &known->order, value_of (core, known),
                       ++core->requests->n_ever);
    return known;
}

uint64_t pxi_core_knows (const pxi_core *core, const pxi_request_name *name)
{
    const pxi_known *known = find (core, name);
    return known ? known->blob : 0;
}

pxi_known *pxi_known_here (pxi_core *core, const pxi_request_name *name)
{
    pxi_known *known = pxi_known_use (core, name);
    return known && known->blob ? known : NULL;
}

/* Free an entry without its blob. */
static void known_free (pxi_core *core, pxi_known *known)
{
    pxi_known_room *room = room_of (core, known);
    pxi_map_remove (&core->requests->known, pxi_request_key (&known->name), NULL);
    pxi_heap_remove (&room->order, &known->order);
    pxi_list_remove (&known->in_all);
    pxi_list_remove (&known->in_large);
    room->n--;
    room->bytes -= cost_of (known);
    core->requests->n_here -= known->blob != 0;
    pxi_core_release (core, known, sizeof *known);
}

void pxi_known_forget (pxi_core *core, pxi_known *known)
{
    pxi_core_forget (core, known->blob);
    known_free (core, known);
}

/* The map does not grow for ever: it begins anew. */
static void note_dropped (pxi_core *core, const pxi_known *known)
{
    pxi_map *dropped = &core->requests->dropped;
    if (pxi_map_size (dropped) == PXI_DROPPED_MAX) {
        pxi_map_fini (dropped);
        pxi_map_init (dropped, PXI_DROPPED_MAX, core->config.seed);
    }
    if (known->blob)
        pxi_map_put (dropped, pxi_request_key (&known->name), 0);
}

bool pxi_core_dropped (const pxi_core *core, const pxi_request_name *name)
{
    return pxi_map_get (&core->requests->dropped, pxi_request_key (name), NULL);
}

static pxi_known *first_of (const pxi_known_room *room)
{
    return PXI_LIST_ENTRY (pxi_heap_first (&room->order), pxi_known, order);
}

static void make_room_for_result (pxi_core *core, uint64_t bytes)
{
    const pxi_known_room *room = &core->requests->results;
    while (room->n &&
           (room->n >= PXI_KNOWN_MAX || room->bytes + bytes > core->config.known_bytes_max)) {
        core->requests->least = pxi_heap_deadline (&room->order);
        note_dropped (core, first_of (room));
        pxi_known_forget (core, first_of (room));
    }
}

/* ---- outcomes of jobs ----------------------------------------------------------------------- */

static void drop_outcome (pxi_core *core, pxi_known *outcome, pxi_outcome_fate fate)
{
    if (outcome->blob)
        ACT (core, PXI_DO_FORGET, .blob = outcome->blob, .size_bytes = outcome->size_bytes,
             .count = fate, .token = pxi_request_key (&outcome->name), .job = outcome->written);
    known_free (core, outcome);
}

/* Evict one large outcome if all of them, or with `in_memory` those that no disk has taken, exceed their limit. Return
 * false if none has to go. The latest outcome always stays, because heirs and applications are about to fetch it. If it
 * is the largest, it does not count, and is evicted when the next one arrives. */
static bool evict_largest (pxi_core *core, bool in_memory)
{
    const pxi_list *all = &core->requests->all_large;
    pxi_known *largest = NULL;
    const pxi_known *latest = NULL;
    uint64_t n = 0, bytes = 0;
    PXI_LIST_EACH_OF (pxi_known, at, in_large, all) {
        latest = at;
        if (at->in_large.next == all || (in_memory && !at->in_memory))
            continue;
        n++;
        bytes += at->size_bytes;
        largest = !largest || at->size_bytes > largest->size_bytes ? at : largest;
    }
    if (!largest)
        return false;
    if (latest->size_bytes <= largest->size_bytes && (!in_memory || latest->in_memory)) {
        n++;
        bytes += latest->size_bytes;
    }
    if (n <= PXI_OUTCOMES_MAX &&
        bytes <= (in_memory ? PXI_OUTCOMES_MEMORY_BYTES : core->config.outcomes_bytes_max))
        return false;
    drop_outcome (core, largest, PXI_OUTCOME_EVICTED);
    return true;
}

static void enforce_quota (pxi_core *core)
{
    while (evict_largest (core, false) || evict_largest (core, true))
        continue;
}

void pxi_known_unspilled (pxi_core *core, const pxi_event *event)
{
    PXI_LIST_EACH_OF (pxi_known, at, in_large, &core->requests->all_large)
        at->in_memory |= at->blob == event->blob;
    enforce_quota (core);
}

/* A journal gives the outcomes of its jobs files of their own, so those need no second copy. */
static void move_to_disk (pxi_core *core, pxi_known *outcome)
{
    pxi_list_add_last (&core->requests->all_large, &outcome->in_large);
    outcome->in_memory = !core->config.spills_outcomes;
    if (!outcome->in_memory && !outcome->written.origin &&
        !pxi_kept_is_written (core, &outcome->name))
        ACT (core, PXI_DO_SPILL, .blob = outcome->blob, .flag = true);
    enforce_quota (core);
}

static void outcomes_lapse (pxi_core *core, void *owner);

static void set_timer (pxi_core *core)
{
    uint64_t at_ns = pxi_min (pxi_heap_deadline (&core->requests->small_outcomes.order),
                              pxi_heap_deadline (&core->requests->large_outcomes.order));
    if (at_ns != UINT64_MAX)
        pxi_timer_set (core, &core->lasting->outcome_timer, outcomes_lapse, core, at_ns);
}

static void outcomes_lapse (pxi_core *core, void *owner)
{
    const pxi_known_room *rooms[] = {&core->requests->small_outcomes,
                                     &core->requests->large_outcomes};
    for (size_t i = 0; i < sizeof rooms / sizeof *rooms; i++) {
        while (pxi_heap_deadline (&rooms[i]->order) <= core->now_ns)
            drop_outcome (core, first_of (rooms[i]), PXI_OUTCOME_EXPIRED);
    }
    set_timer (core);
}

/* ---- keeping -------------------------------------------------------------------------------- */

pxi_known *pxi_known_keep (pxi_core *core, const pxi_known *result)
{
    pxi_requests *requests = core->requests;
    pxi_known_room *room = room_of (core, result);
    bool of_outcomes = room != &requests->results;
    pxi_known *same = pxi_known_use (core, &result->name);
    if (same && !same->blob) { /* the latest word of who has it counts */
        pxi_known_forget (core, same);
        same = NULL;
    }
    if (!same && !of_outcomes)
        make_room_for_result (core, cost_of (result));
    if (!same && room == &requests->small_outcomes && room->n == PXI_OUTCOMES_MAX)
        drop_outcome (core, first_of (room), PXI_OUTCOME_EVICTED);
    pxi_known *known =
        same ? NULL : pxi_request_entry_new (core, &requests->known, &result->name, sizeof *known);
    if (!known) {
        pxi_core_forget (core, result->blob);
        return same;
    }
    *known = *result;
    if (of_outcomes && !known->until_ns)
        known->until_ns = core->now_ns + core->config.outcome_ns;
    pxi_list_init (&known->in_large);
    pxi_list_add_last (&requests->all_known, &known->in_all);
    bool added =
        pxi_heap_add (&room->order, &known->order,
                      of_outcomes ? known->until_ns : value_of (core, known), ++requests->n_ever);
    PXI_ASSERT (added);
    room->n++;
    room->bytes += cost_of (known);
    requests->n_here += known->blob != 0;
    if (room == &requests->large_outcomes)
        move_to_disk (core, known);
    if (of_outcomes)
        set_timer (core);
    return known;
}

void pxi_known_recall (pxi_core *core, const pxi_event *event)
{
    PXI_ASSERT (event->n_requests == 1);
    pxi_known *before = event->flag ? find (core, &event->requests[0].name) : NULL;
    if (before)
        pxi_known_forget (core, before);
    if (!event->blob)
        return;
    pxi_known_keep (core, &(pxi_known){.name = event->requests[0].name,
                                       .blob = event->blob,
                                       .size_bytes = event->size_bytes,
                                       .run_ns = event->run_ns});
    if (event->flag)
        pxi_request_replaced (core, &event->requests[0].name);
}

void pxi_known_tell (const pxi_core *core, pxi_message *message, const pxi_known *known)
{
    message->has_bytes = true;
    message->blob = known->blob;
    message->request.result_bytes = known->size_bytes;
    if (known->until_ns)
        message->request.kept_ns = pxi_max (pxi_above (known->until_ns, core->now_ns), 1);
    else
        message->request.run_ns = known->run_ns;
}

pxi_known *pxi_known_take (pxi_core *core, const pxi_message *message)
{
    if (!message->has_bytes || !message->blob || message->request.n_notes != 1) {
        pxi_core_forget (core, message->blob);
        return NULL;
    }
    pxi_known known = {.name = message->request.notes[0].name,
                       .blob = message->blob,
                       .size_bytes = message->request.result_bytes};
    const uint64_t kept_ns = message->request.kept_ns;
    if (!pxi_is_outcome (&known.name))
        known.run_ns = pxi_min (message->request.run_ns, RUN_MAX_NS);
    else if (kept_ns && kept_ns < core->config.outcome_ns)
        known.until_ns = core->now_ns + kept_ns;
    return pxi_known_keep (core, &known);
}
