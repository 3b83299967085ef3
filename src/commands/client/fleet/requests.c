/* Sends requests and orders to the roots. Requests for persistent workers leave in batches. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/talk.h>

#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/protocol/detached.h"

enum { PIECES_AHEAD = 2 /* for each slot, beyond which a piece waits for more requests */ };
#define GROW_NS UINT64_C (100000000) /* for a piece to get further requests */

/* A persistent worker gets one line, with tabs between several inputs. */
static void add_inputs (text *to, const inputs *added, command_server server)
{
    for (size_t i = 0; i < added->n; i++) {
        text_add (to, "\t", server && i);
        text_add (to, added->items[i], strlen (added->items[i]) + !server);
    }
    text_add (to, "\n", server == COMMAND_LINES);
    if (added->block)
        text_add (to, added->block, added->block_size);
}

static void tell (const lane *to, const void *bytes, size_t size)
{
    px_err err = bytes ? px_job_tell (to->job, bytes, size, PX_FOREVER) : PX_ENOMEM;
    /* ESTATE: the job has failed, which fleet_take () reports */
    if (err != PX_OK && err != PX_ESTATE)
        output_complain ("inputs", px_err_text (err));
}

static void send_waiting (fleet *of)
{
    text *piece = &of->waiting;
    lane *to = of->waiting_for;
    of->collected.failed |= piece->failed;
    if (of->plan.head.is_detached)
        block_add (&of->collected, piece->bytes, piece->size);
    else
        tell (to, piece->failed ? NULL : piece->bytes, piece->size);
    free (piece->bytes);
    *piece = (text){0};
    of->n_waiting = 0;
    of->flush_ns = 0;
    to->n_sent++;
}

static void add_head (text *to, const text *notes)
{
    size_t size = notes ? notes->size : 0;
    const command_head head = {.notes_size = (uint32_t)(size + -size % 8)};
    to->failed |= notes && notes->failed;
    text_add (to, (const char *)&head, sizeof head);
    text_add (to, size ? notes->bytes : "", size);
    text_add (to, "\0\0\0\0\0\0\0", -size % 8);
}

/* Return true if remote workers may skip the question whether their answer counts. The library cancels the other
 * attempts as soon as it has an answer, which must not hit one in place. So such a piece is refused to any host that
 * wants to run it in place, and it is used only while no host has wanted that. */
static bool is_unclaimed (const fleet *of, const lane *to)
{
    return of->plan.head.is_driven && of->has_roots && of->coordinator && !of->local_peer &&
           !of->plan.is_ordered && !to->terms.is_shared && !fleet_has_live_files (&of->plan) &&
           !coordinator_has_claims (of->coordinator);
}

uint64_t fleet_begin (fleet *of, const fleet_command *begun)
{
    text *piece = &of->waiting;
    lane *to = &of->lanes[begun->lane];
    command_server server = (command_server)of->plan.head.server;
    driven_task head = begun->driven;
    if (head.worker.lane != begun->lane) /* it runs again, in other processes */
        head.worker = (driven_worker){0};
    head.flags &= (uint16_t)~DRIVEN_IS_UNCLAIMED;
    if (begun->inputs->block_size >= COMMAND_PACKET_HEAD + sizeof head && is_unclaimed (of, to))
        head.flags |= DRIVEN_IS_UNCLAIMED;
    if (to->is_refused)
        results_add_end (of, &(fleet_end){.refused_lane = begun->lane});
    if (of->n_waiting && of->waiting_for != to)
        send_waiting (of);
    of->waiting_for = to;
    if (!of->n_waiting)
        add_head (piece, begun->notes);
    const text *files = begun->files, *common = of->n_waiting ? NULL : begun->common;
    size_t at = piece->size + sizeof (command_request);
    uint64_t serial = server ? to->n_sent * COMMAND_BATCH_MAX + of->n_waiting : to->n_sent;
    command_request request = {.serial = (uint64_t)begun->lane << COMMAND_LANE_SHIFT | serial,
                               .number = begun->number,
                               .timeout_ns = begun->timeout_ns,
                               .block_size = begun->inputs->block_size,
                               .files_size =
                                   (files ? files->size : 0) + (common ? common->size : 0)};
    const coordinator_ticket ticket = {.serial = request.serial,
                                       .number = begun->number,
                                       .job = of->plan.exports,
                                       .earlier = of->plan.earlier,
                                       .names = begun->names,
                                       .aborted_at = begun->aborted_at,
                                       .is_local = to->terms.is_local,
                                       .is_private = begun->is_private,
                                       .refuses_claims = head.flags & DRIVEN_IS_UNCLAIMED,
                                       .allows_direct = !server && !begun->is_repeated &&
                                                        !of->plan.is_ordered &&
                                                        !fleet_has_live_files (&of->plan)};
    if (of->has_tickets && !of->n_waiting && !coordinator_add (of->coordinator, &ticket))
        fleet_fail ("inputs");
    text_add (piece, (const char *)&request, sizeof request);
    add_inputs (piece, begun->inputs, server);
    if (server && !piece->failed) {
        request.block_size = piece->size - at;
        memcpy (piece->bytes + at - sizeof request, &request, sizeof request);
        if (of->plan.head.is_driven &&
            begun->inputs->block_size >= COMMAND_PACKET_HEAD + sizeof head)
            memcpy (piece->bytes + at + COMMAND_PACKET_HEAD, &head, sizeof head);
    }
    if (files && files->size)
        text_add (piece, files->bytes, files->size);
    if (common && common->size)
        text_add (piece, common->bytes, common->size);
    of->n_begun++;
    if (++of->n_waiting >= of->batch)
        send_waiting (of);
    return request.serial;
}

void fleet_batch (fleet *of, uint32_t n)
{
    of->batch = !of->plan.head.server ? 1 : n < COMMAND_BATCH_MAX ? n : COMMAND_BATCH_MAX;
}

/* Each piece holds its slot for a round trip. As in Nagle's algorithm, a small one may grow while all slots have
 * work. */
static bool may_grow (const fleet *of)
{
    const lane *to = of->waiting_for;
    return to->n_sent > to->n_ended + PIECES_AHEAD * (uint64_t)of->n_slots;
}

uint64_t fleet_flush (fleet *of)
{
    if (of->n_waiting && !of->flush_ns)
        of->flush_ns = px_deadline_ns (GROW_NS);
    if (of->n_waiting && (!may_grow (of) || px_now_ns () >= of->flush_ns))
        send_waiting (of);
    return of->n_waiting ? of->flush_ns : PX_FOREVER;
}

void requests_send_orders (const lane *to)
{
    const struct {
        command_head head;
        command_orders orders;
    } message = {{.kind = MESSAGE_ORDERS}, to->in->orders};
    tell (to, &message, sizeof message);
}

void fleet_order (fleet *of, const command_orders *orders)
{
    of->orders = *orders;
    EACH_LANE (at, of)
        requests_send_orders (at);
}

void fleet_abandon (fleet *of)
{
    const command_head head = {.kind = MESSAGE_ABANDON};
    EACH_LANE (at, of)
        tell (at, &head, sizeof head);
}
