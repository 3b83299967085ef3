/* Data of virtual peers: what the agent does with its bytes, and what must hold.
 *
 *   mixed   a task gets the bytes that it has asked for; a part is of the computation that its name is of
 *   read    a read fails only if the task that made the data is impure, crashes, or starts at most once (sim/check.c)
 *   room    results that are held for other peers, and copies, fit the memory for data; what is spilled fits the disk
 *
 * A task that waits for ever with the last slot shows as a world that is stuck. */
#include "sim/state.h"

pxi_stayed pxi_sim_data_keep (pxi_sim_peer *peer, pxi_payload *result)
{
    const pxi_payload bytes = {.hash = pxi_mix64 (result->hash ^ result->made.print) | 1,
                               .size_bytes = result->size_bytes};
    result->size_bytes = PXI_RECEIPT_BYTES;
    return (pxi_stayed){.size_bytes = bytes.size_bytes,
                        .sum = bytes.hash,
                        .blob = pxi_sim_peer_blob (peer, &bytes),
                        .fits_disk =
                            peer->disk_bytes + bytes.size_bytes <= peer->config->disk_bytes};
}

static void count (pxi_sim_peer *peer, uint64_t blob, pxi_room room)
{
    pxi_payload *payload = pxi_map_pointer (&peer->blobs, blob);
    uint64_t *const sums[] = {
        [PXI_ROOM_MEMORY] = &peer->data_bytes, [PXI_ROOM_DISK] = &peer->disk_bytes};
    if (!payload)
        return;
    if (payload->room)
        *sums[payload->room] -= payload->size_bytes;
    payload->room = room;
    if (room)
        *sums[room] += payload->size_bytes;
}

void pxi_sim_data_forget (pxi_sim_peer *peer, uint64_t blob)
{
    count (peer, blob, PXI_ROOM_NONE);
}

void pxi_sim_data_spill (pxi_sim_peer *peer, uint64_t blob)
{
    count (peer, blob, PXI_ROOM_DISK);
    if (peer->disk_bytes > peer->config->disk_bytes)
        pxi_check_broken (peer, "room: %llu bytes on a disk of %llu", (ull)peer->disk_bytes,
                          (ull)peer->config->disk_bytes);
}

static bool is_for_master (const pxi_sim_peer *peer, uint64_t run)
{
    pxi_run_look *looks = peer->world->run_looks;
    uint32_t n = pxi_core_runs (peer->core, looks, SIM_LOOKS_MAX);
    for (uint32_t i = 0; i < n && i < SIM_LOOKS_MAX; i++) {
        if (looks[i].run == run)
            return looks[i].master != 0;
    }
    return false;
}

void pxi_sim_data_before_step (pxi_sim_peer *peer, pxi_event *event)
{
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_DATA &&
        !pxi_message_is_relayed (event->message))
        count (peer, event->message->blob, PXI_ROOM_MEMORY);
    const pxi_payload *whole = event->kind == PXI_EV_FINISHED && event->flag
                                   ? pxi_map_pointer (&peer->blobs, event->blob)
                                   : NULL;
    if (!whole)
        return;
    pxi_payload receipt = *whole;
    event->whole = event->blob;
    event->stayed = pxi_sim_data_keep (peer, &receipt);
    event->blob = pxi_sim_peer_blob (peer, &receipt);
    event->size_bytes = receipt.size_bytes;
    if (is_for_master (peer, event->run))
        count (peer, event->stayed.blob, PXI_ROOM_MEMORY);
}

pxi_payload pxi_sim_data_part (const pxi_payload *bytes, uint64_t offset, uint64_t size)
{
    bool is_within = offset <= bytes->size_bytes && size <= bytes->size_bytes - offset;
    return (pxi_payload){.hash = is_within ? bytes->hash : 0,
                         .offset = bytes->offset + (uint32_t)offset,
                         .size_bytes = (uint32_t)size};
}

void pxi_sim_data_check (const pxi_sim_peer *peer)
{
    if (peer->data_bytes > peer->world->config.core.data_bytes_max)
        pxi_check_broken (peer, "room: %llu bytes of data in memory, of %llu",
                          (ull)peer->data_bytes, (ull)peer->world->config.core.data_bytes_max);
}
