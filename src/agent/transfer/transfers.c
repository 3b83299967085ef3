/* A ring of the latest transfers. Older ones were sent long ago, or go on to their end. */
#include "agent/state.h"
#include "agent/transfer/state.h"
#include "agent/transfer/transfer.h"

void pxi_transfers_note (pxi_agent *agent, const pxi_message *message)
{
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    const pxi_result_list results = pxi_message_results (message);
    pxi_large large = pxi_transport_large (agent->transport);
    bool result = results.n == 1;
    if (!large.number || results.n + attempts.n != 1)
        return;
    agent->travel->transfers[agent->travel->next_transfer++ % PXI_TRANSFERS_MAX] =
        (pxi_transfer){.peer = message->to,
                       .key = result ? results.items[0].key : attempts.items[0].key,
                       .result = result,
                       .large = large};
}

static bool names (const pxi_cancel_message *cancel, pxi_key key)
{
    for (uint32_t i = 0; i < cancel->n_keys; i++) {
        if (cancel->keys[i].subtask == key.subtask && cancel->keys[i].attempt == key.attempt)
            return true;
    }
    return false;
}

void pxi_transfers_cancel (pxi_agent *agent, uint64_t peer, bool result,
                           const pxi_cancel_message *cancel)
{
    for (uint32_t i = 0; i < PXI_TRANSFERS_MAX; i++) {
        pxi_transfer *transfer = &agent->travel->transfers[i];
        if (transfer->peer != peer || transfer->result != result || !names (cancel, transfer->key))
            continue;
        pxi_transport_drop (agent->transport, transfer->large);
        transfer->peer = 0;
    }
}
