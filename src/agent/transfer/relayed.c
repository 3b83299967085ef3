/* The bytes of pieces that peers fetch from each other (core/data/relay.h). The core decides everything; this file
 * computes checksums, and passes relayed bytes on as if their source had sent them. One thread, the loop's. */
#include <malloc.h>
#include <stdlib.h>

#include "agent/blob.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/transfer/state.h"
#include "base/digest.h"
#include "base/number.h"

/* A reply that waits for the end of the core's step. */
typedef struct relayed {
    pxi_list in_travel;
    pxi_message reply;
    pxi_bytes *bytes;
} relayed;

static void relayed_free (relayed *one)
{
    pxi_list_remove (&one->in_travel);
    pxi_bytes_release (one->bytes);
    free (one);
}

void pxi_relayed_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (relayed, one, in_travel, &agent->travel->relayed)
        relayed_free (one);
}

static uint64_t checksum_of (const pxi_bytes *bytes)
{
    return pxi_checksum (pxi_bytes_data (bytes), pxi_bytes_size (bytes));
}

void pxi_relayed_sent (pxi_agent *agent, pxi_piece_name name, const pxi_bytes *bytes)
{
    if (pxi_bytes_size (bytes) && pxi_core_lacks_checksum (agent->core, name))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_PIECE_SENT,
                                            .piece = name,
                                            .digest = checksum_of (bytes),
                                            .size_bytes = (uint32_t)pxi_bytes_size (bytes)});
}

/* Pieces can outlive their job, at whose end the heap is trimmed. They contain the memory or files of a program, which
 * malloc () would otherwise keep for good. A cache that stays full reuses its memory, and is not trimmed. */
static void trim_heap (pxi_agent *agent, void *unused)
{
    struct pxi_travel *travel = agent->travel;
    const uint64_t kept_bytes = pxi_core_kept_piece_bytes (agent->core);
    if (kept_bytes <= travel->relayed_peak_bytes / 2) {
        malloc_trim (0);
        travel->relayed_peak_bytes = kept_bytes;
    }
    if (kept_bytes)
        pxi_agent_alarm_after (agent, &travel->relayed_trim, trim_heap, NULL, PXI_SECOND);
}

static void watch_heap (pxi_agent *agent)
{
    struct pxi_travel *travel = agent->travel;
    travel->relayed_peak_bytes =
        pxi_max (travel->relayed_peak_bytes, pxi_core_kept_piece_bytes (agent->core));
    if (travel->relayed_peak_bytes && !pxi_heap_holds (&travel->relayed_trim.node))
        pxi_agent_alarm_after (agent, &travel->relayed_trim, trim_heap, NULL, PXI_SECOND);
}

void pxi_relayed_came (pxi_agent *agent, pxi_piece_name name, pxi_bytes *bytes)
{
    if (!pxi_core_wants_piece (agent->core, name))
        return;
    pxi_event event = {
        .kind = PXI_EV_PIECE_CAME, .piece = name, .size_bytes = (uint32_t)pxi_bytes_size (bytes)};
    if (bytes)
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = pxi_bytes_acquire (bytes)});
    pxi_agent_step (agent, &event);
    watch_heap (agent);
}

void pxi_relayed_send (pxi_agent *agent, const pxi_message *reply, const pxi_bytes *bytes)
{
    pxi_piece_name name;
    if (pxi_core_name_piece (agent->id, reply, &name))
        pxi_relayed_sent (agent, name, bytes);
}

void pxi_relayed_receive (pxi_agent *agent, pxi_message *message, pxi_bytes *bytes)
{
    pxi_piece_name name;
    if (pxi_message_is_relayed (message) && bytes)
        message->data.checksum = checksum_of (bytes);
    else if (pxi_message_is_reply (message) && pxi_core_name_piece (message->from, message, &name))
        pxi_relayed_came (agent, name, bytes);
}

static void deliver_all (pxi_agent *agent, void *unused)
{
    for (relayed *one; (one = PXI_LIST_FIRST (relayed, in_travel, &agent->travel->relayed));) {
        const pxi_seen *seen = pxi_mail_seen (agent, one->reply.from);
        pxi_mail_deliver (agent, seen ? seen->link : 0, &one->reply, &one->bytes);
        relayed_free (one);
    }
}

/* Without memory the reply counts as lost, and is requested again. */
void pxi_relayed_apply (pxi_agent *agent, const pxi_action *action)
{
    pxi_bytes *bytes = pxi_blobs_get (&agent->blobs, action->blob).first;
    watch_heap (agent);
    if (!action->message.kind) {
        pxi_asks_resume (agent, action->piece, bytes);
        return;
    }
    relayed *one = malloc (sizeof *one);
    if (!one)
        return;
    *one = (relayed){.reply = action->message, .bytes = pxi_bytes_acquire (bytes)};
    pxi_list_add_last (&agent->travel->relayed, &one->in_travel);
    pxi_agent_alarm_after (agent, &agent->travel->relayed_due, deliver_all, NULL, 0);
}
