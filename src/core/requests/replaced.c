/* Results that a job has computed again. Any peer may have the old ones, and uses them without asking their home. So
 * all peers in the view hear of it. Their drivers compare checksums, and forget what differs.
 *
 * A program that has just joined knows few peers, so one that stays tells its own view, too. Hearing it twice or late
 * costs at most an evaluation. */
#include "core/members/view.h"
#include "core/requests/requests.h"

/* Return NULL if there is no memory. */
static pxi_request_note *notes_with (pxi_core *core, const pxi_request_note *notes, uint32_t n,
                                     pxi_request_word word)
{
    pxi_request_note *copy = pxi_core_scratch (core, n * sizeof *copy);
    for (uint32_t i = 0; copy && i < n; i++)
        copy[i] = (pxi_request_note){notes[i].name, word, notes[i].peer};
    return copy;
}

static void tell_view (pxi_core *core, const pxi_request_note *notes, uint32_t n,
                       const pxi_peer *except)
{
    const pxi_request_note *told = notes_with (core, notes, n, PXI_REQUEST_REPLACED);
    for (uint32_t i = 0; told && i < core->n_view; i++) {
        if (core->view[i] != except && !core->view[i]->leaving)
            SEND (core, core->view[i], PXI_REQUEST, .request = {.notes = told, .n_notes = n});
    }
}

/* Return the peer that stays and was heard last; NULL = there is none. */
static const pxi_peer *choose_spreader (const pxi_core *core)
{
    const pxi_peer *best = NULL;
    for (uint32_t i = 0; i < core->n_view; i++) {
        const pxi_peer *peer = core->view[i];
        if (!peer->leaving && !(peer->record.flags & PXI_PEER_GUEST) &&
            (!best || peer->heard_ns > best->heard_ns))
            best = peer;
    }
    return best;
}

void pxi_replaced_here (pxi_core *core, const pxi_event *event)
{
    uint32_t n = event->n_requests;
    const pxi_request_note *spread = notes_with (core, event->replaced, n, PXI_REQUEST_SPREAD);
    const pxi_peer *spreader = spread ? choose_spreader (core) : NULL;
    SAY (core, "%u requests were computed again -> all peers forget other results", n);
    if (spreader)
        SEND (core, spreader, PXI_REQUEST, .request = {.notes = spread, .n_notes = n});
    tell_view (core, event->replaced, n, spreader);
}

void pxi_replaced_message (pxi_core *core, const pxi_peer *from, const pxi_request_message *message)
{
    if (message->notes[0].word == PXI_REQUEST_SPREAD)
        tell_view (core, message->notes, message->n_notes, from);
}
