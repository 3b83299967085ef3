/* An attempt passes three queues in the order in which it was sent: the link to its worker, the slots there, and the
 * link back. The forecast walks through them with the measured rates and run times. It is made anew from what has been
 * heard, so errors do not add up: an input is on its way until its worker confirms it, and an attempt runs until its
 * result comes. Whatever is overdue is expected to need as long again.
 *
 * Times at the worker are shifted by the delay of the way there. So an input that has left at time t starts at t, and a
 * result that leaves at t is here one round trip later. */
#include "core/forecast.h"
#include "core/members/view.h"

#define HANDLING_NS UINT64_C (5000) /* that a worker needs for an attempt beside its run */
#define PACE_NS (50 * PXI_MS) /* a message that has arrived for less time does not show its rate */

static pxi_attempt_state *next_of (const pxi_peer *peer, const pxi_attempt_state *attempt)
{
    return PXI_LIST_AT (attempt->at_peer.next, &peer->away, pxi_attempt_state, at_peer);
}

/* Return the time that was expected, or a later one if the event has not happened by `known_ns`. */
static uint64_t not_before (uint64_t expected_ns, uint64_t known_ns)
{
    return expected_ns >= known_ns ? expected_ns : 2 * known_ns - expected_ns;
}

/* A worker confirms a dispatch of large inputs at once, and any other one in its next handshake. */
bool pxi_forecast_travels (const pxi_core *core, const pxi_attempt_state *attempt)
{
    if (attempt->confirmed)
        return false;
    bool is_bulk = attempt->subtask->spec.size_bytes >= PXI_BULK_BYTES;
    return attempt->carried || is_bulk ||
           (attempt->travels_ns && core->now_ns - attempt->travels_ns < 2 * core->handshake_ns);
}

/* The same for all attempts of one forecast. */
typedef struct givens {
    uint64_t heard_ns; /* what has happened at the worker before this time has been heard */
    uint64_t out_rate, in_rate;
    uint64_t usual_ns, usual_bytes;
    uint64_t arrives_ns; /* of the large message that is arriving; 0 = none */
} givens;

/* Put the attempt behind those that the forecast has. */
static void append (const pxi_core *core, pxi_walk *walk, const givens *given,
                    pxi_attempt_state *attempt)
{
    const pxi_peer *peer = attempt->peer;
    pxi_cost_queue *queue = &walk->queue;
    uint64_t left_ns = attempt->left_ns, slot_ns = attempt->slot_ns;
    if (pxi_forecast_travels (core, attempt)) {
        uint64_t move_ns = pxi_cost_move_ns (attempt->subtask->spec.size_bytes, given->out_rate);
        left_ns = pxi_max (not_before (left_ns, given->heard_ns), queue->link_ns + move_ns);
    }
    queue->link_ns = pxi_max (queue->link_ns, left_ns);
    const uint32_t slots = pxi_max (peer->record.slots, 1);
    const bool waits = walk->n++ >= slots;
    if (waits)
        slot_ns = walk->next_free->ends_ns;
    walk->next_free = waits             ? next_of (peer, walk->next_free)
                      : walk->next_free ? walk->next_free
                                        : attempt;
    uint64_t out_bytes = attempt->expected_ns ? attempt->expected_bytes : given->usual_bytes;
    uint64_t out_ns = pxi_cost_move_ns (out_bytes, given->in_rate);
    bool may_arrive =
        given->arrives_ns && !waits && (out_bytes >= PXI_BULK_BYTES || attempt->returns);
    attempt->ends_ns = pxi_max (left_ns, slot_ns) +
                       (attempt->expected_ns ? attempt->expected_ns : given->usual_ns) +
                       HANDLING_NS;
    if (!may_arrive)
        attempt->ends_ns = not_before (attempt->ends_ns, pxi_above (given->heard_ns, out_ns));
    attempt->back_ns = pxi_max (attempt->ends_ns + peer->link->trip_ns, queue->results_ns) + out_ns;
    if (may_arrive && attempt->ends_ns <= given->heard_ns)
        attempt->back_ns = not_before (given->arrives_ns, core->now_ns);
    queue->results_ns = attempt->back_ns;
    queue->slot_ns = walk->n >= slots ? walk->next_free->ends_ns : 0;
    walk->last = attempt;
}

/* A batch asks once for each of its subtasks, so a forecast of the same moment is continued. */
pxi_cost_queue pxi_forecast (const pxi_core *core, const pxi_peer *peer, uint64_t usual_ns,
                             uint64_t usual_bytes)
{
    const pxi_cost_link *link = peer->link;
    pxi_walk *walk = peer->walk;
    if (walk->step != core->n_steps)
        *walk = (pxi_walk){.step = core->n_steps};
    if (walk->n == peer->n_away)
        return walk->queue;
    const givens given = {.heard_ns = pxi_above (core->now_ns, link->trip_ns),
                          .out_rate = pxi_cost_hope (&link->out, &link->in, core->now_ns),
                          .in_rate = pxi_cost_hope (&link->in, &link->out, core->now_ns),
                          .usual_ns = pxi_cost_there_ns (link, usual_ns),
                          .usual_bytes = usual_bytes,
                          .arrives_ns = pxi_view_arrives (core, peer) ? link->arrives_ns : 0};
    while (walk->n < peer->n_away)
        append (core, walk, &given,
                walk->last ? next_of (peer, walk->last)
                           : PXI_LIST_FIRST (pxi_attempt_state, at_peer, &peer->away));
    return walk->queue;
}

void pxi_forecast_forget (const pxi_peer *peer)
{
    *peer->walk = (pxi_walk){0};
}

void pxi_forecast_sent (const pxi_core *core, pxi_attempt_state *attempt, pxi_cost_queue queue)
{
    const pxi_cost_link *link = attempt->peer->link;
    uint64_t rate = pxi_cost_hope (&link->out, &link->in, core->now_ns);
    attempt->left_ns = pxi_max (queue.link_ns, core->now_ns) +
                       pxi_cost_move_ns (attempt->subtask->spec.size_bytes, rate);
}

void pxi_forecast_confirm (const pxi_core *core, pxi_attempt_state *attempt)
{
    pxi_forecast_forget (attempt->peer);
    attempt->confirmed = attempt->received = true;
    attempt->left_ns =
        pxi_max (pxi_above (core->now_ns, attempt->peer->link->trip_ns), attempt->sent_ns);
}

/* A message that was behind another one had the link from that one's arrival on. If both shared the link instead, the
 * second seems to take no time: so it counts as twice as fast at most. */
void pxi_forecast_received (const pxi_core *core, pxi_peer *peer, uint64_t sent_ns, uint64_t bytes)
{
    pxi_cost_link *link = peer->link;
    uint64_t took_ns = pxi_above (core->now_ns, sent_ns + link->trip_ns);
    uint64_t rate = pxi_cost_rate (&link->out, core->now_ns);
    if (rate && link->received_ns > sent_ns + link->trip_ns)
        took_ns = pxi_max (core->now_ns - link->received_ns, pxi_cost_move_ns (bytes, rate) / 2);
    link->received_ns = core->now_ns;
    pxi_cost_moved (&link->out, core->now_ns, bytes, took_ns, true);
}

/* Give the slot of an attempt that ended at `ended_ns` to the first one that waits for a slot. */
static void pass_slot_on (const pxi_core *core, const pxi_attempt_state *attempt, uint64_t ended_ns)
{
    const pxi_peer *peer = attempt->peer;
    pxi_attempt_state *next = PXI_LIST_FIRST (pxi_attempt_state, at_peer, &peer->away);
    if (peer->n_away <= peer->record.slots)
        return;
    for (uint32_t i = 0; i < peer->record.slots; i++)
        next = next_of (peer, next);
    next->slot_ns = ended_ns;
    next->turn_ns = core->now_ns;
}

/* The time of a result is what remains beside all else. If the worker has not confirmed its large input, the two ways
 * cannot be told apart. */
void pxi_forecast_returned (const pxi_core *core, const pxi_attempt_state *attempt, uint64_t run_ns,
                            uint64_t result_bytes)
{
    pxi_cost_link *link = attempt->peer->link;
    uint64_t in_bytes = attempt->received ? 0 : attempt->subtask->spec.size_bytes;
    uint64_t began_ns = attempt->received ? attempt->left_ns : attempt->sent_ns;
    uint64_t ended_ns = pxi_max (began_ns, attempt->slot_ns) + run_ns;
    uint64_t took_ns = pxi_above (core->now_ns, ended_ns + link->trip_ns);
    pxi_cost_moved (in_bytes > result_bytes ? &link->out : &link->in, core->now_ns,
                    in_bytes + result_bytes, took_ns, attempt->n_before == 0);
    uint64_t out_ns =
        pxi_cost_move_ns (result_bytes, pxi_cost_hope (&link->in, &link->out, core->now_ns));
    uint64_t latest_ns = pxi_above (core->now_ns, link->trip_ns + out_ns);
    pxi_job *job = attempt->subtask->job;
    job->away.held_ns += core->now_ns - pxi_max (attempt->sent_ns, attempt->turn_ns);
    job->away.ran_ns += pxi_min (run_ns, core->now_ns - attempt->sent_ns);
    pass_slot_on (core, attempt,
                  result_bytes >= PXI_BULK_BYTES ? pxi_min (ended_ns, latest_ns) : latest_ns);
}

void pxi_forecast_arriving (const pxi_core *core, pxi_peer *peer, const pxi_event *event)
{
    pxi_cost_link *link = peer->link;
    uint64_t rate = pxi_cost_hope (&link->in, &link->out, core->now_ns);
    if (event->run_ns >= PACE_NS && event->progress >= PXI_BULK_BYTES) {
        rate = pxi_cost_rate_of (event->progress, event->run_ns);
        if (!link->in.bytes_per_s)
            pxi_cost_moved (&link->in, core->now_ns, event->progress, event->run_ns, true);
    }
    link->arrives_ns =
        event->left_bytes ? core->now_ns + pxi_cost_move_ns (event->left_bytes, rate) : 0;
}
