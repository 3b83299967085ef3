/* Which bytes have to move, and from where. A device gets them from their writer, so that they do not pass through the
 * launching host. transfer.c carries the moves out. */
#include <stdlib.h>
#include <string.h>

#include "exec/resident/state.h"

enum {
    REMOTE_BYTE_NS = 10,
    LOCAL_BYTE_NS = 1
}; /* gigabit Ethernet, and copies between processes */

static bool is_remote (const pxi_resident *all, uint32_t place)
{
    return place != PXI_HOST &&
           all->devices[place].who.peer != all->task->fiber->pool->config.peer_id;
}

uint64_t pxi_moves_copy_ns (const pxi_resident *all, uint32_t from, uint32_t to, uint64_t size)
{
    return size * (is_remote (all, from) || is_remote (all, to) ? REMOTE_BYTE_NS : LOCAL_BYTE_NS);
}

void pxi_moves_window (const pxi_launch *launch, const pxi_launch_layout *layout, uint32_t index,
                       pxi_region regions[PXI_WINDOW_REGIONS])
{
    const pxi_launch_arg *arg = &launch->args[index];
    pxi_span spans[PXI_WINDOW_REGIONS] = {layout->own[index]}, halos[2];
    pxi_span_flanks (spans[0], arg->halo, arg->size, halos);
    pxi_span_pieces (halos[0], arg->size, spans + 1);
    pxi_span_pieces (halos[1], arg->size, spans + 3);
    for (uint32_t i = 0; i < PXI_WINDOW_REGIONS; i++)
        regions[i] = spans[i].size == arg->size
                         ? pxi_region_of (0, pxi_launch_size (launch, index))
                         : (pxi_region){spans[i].at, spans[i].size, arg->size,
                                        pxi_launch_planes (launch, index)};
}

static bool is_zero (const pxi_extent *extent)
{
    return extent->writer == PXI_HOST && !(extent->holders & PXI_BIT (PXI_HOST));
}

uint64_t pxi_moves_cost_ns (const pxi_resident_launch *launch, uint32_t device, pxi_span rows)
{
    const pxi_kernel_call *call = launch->call;
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    uint64_t ns = 0;
    pxi_launch_lay_out (&call->launch, rows.at, rows.at + rows.size, &layout);
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        pxi_moves_window (&call->launch, &layout, i, regions);
        for (uint32_t k = 0; k < PXI_WINDOW_REGIONS && call->buffers[i]; k++) {
            pxi_extents_walk walk = {.extents = &call->buffers[i]->extents, .region = regions[k]};
            while (pxi_extents_next (&walk))
                ns += walk.extent->holders & PXI_BIT (device) || is_zero (walk.extent)
                          ? 0
                          : pxi_moves_copy_ns (launch->all, walk.extent->writer, device, walk.size);
        }
    }
    return ns;
}

px_err pxi_moves_open (const pxi_resident_launch *launch, uint64_t devices)
{
    const pxi_kernel_call *call = launch->call;
    pxi_resident *all = launch->all;
    for (uint32_t waits = 0; waits < 2; waits++) {
        for (uint32_t i = 0; i < all->n_devices * call->launch.n_args; i++) {
            pxi_buffer *buffer = call->buffers[i / all->n_devices];
            const pxi_step_spec spec = {.kind = PXI_STEP_OPEN,
                                        .device = i % all->n_devices,
                                        .stays = true,
                                        .opens = buffer};
            if (!buffer || !buffer->size || !(devices & PXI_BIT (spec.device)))
                continue;
            struct pxi_storage *storage = &buffer->storages[spec.device];
            if (waits) {
                PX_TRY (pxi_sent_wait (all, storage->step, launch->kernel));
            } else if (!storage->step) {
                storage->id = pxi_resident_new_id (all);
                PX_TRY (pxi_sent_begin (all, &spec, &storage->step));
            }
        }
    }
    return PX_OK;
}

/* ---- lists ----------------------------------------------------------------------------------- */

/* A move is cut into pieces that fit a step. */
bool pxi_moves_add (pxi_moves *moves, pxi_move move)
{
    const uint64_t most = move.from == PXI_HOST && !move.memory ? UINT64_MAX : PXI_STEP_BYTES_MAX;
    for (uint64_t left = move.span.size; left; left -= move.span.size) {
        if (moves->n == moves->room) {
            pxi_move *more = reallocarray (moves->all, 2 * moves->room + 8, sizeof *more);
            if (!more)
                return false;
            moves->all = more;
            moves->room = 2 * moves->room + 8;
        }
        move.span.size = pxi_min (left, most);
        move.order = moves->n;
        moves->all[moves->n++] = move;
        moves->size += pxi_move_size (&move);
        move.span.at += move.span.size;
        move.memory = move.memory ? move.memory + move.span.size : NULL;
    }
    return true;
}

static void find_export (pxi_move *move)
{
    for (uint32_t i = 0; i < move->buffer->n_exports && !move->exported; i++) {
        const pxi_export *export = &move->buffer->exports[i];
        const pxi_region *region = &export->region;
        const uint64_t at = move->span.at - region->at;
        if (move->span.at < region->at || at / region->pitch >= region->n ||
            at % region->pitch + move->span.size > region->size)
            continue;
        move->exported = export->step;
        move->offset = export->offset + at / region->pitch * region->size + at % region->pitch;
    }
}

static bool list_region (pxi_buffer *buffer, pxi_region region, uint32_t device, pxi_moves *ahead,
                         pxi_moves *along)
{
    bool lacks = false;
    for (pxi_extents_walk walk = {.extents = &buffer->extents, .region = region};
         pxi_extents_next (&walk);) {
        pxi_move move = {.buffer = buffer,
                         .span = {walk.at, walk.size},
                         .from = walk.extent->writer,
                         .to = (uint8_t)device};
        if (walk.extent->holders & PXI_BIT (device))
            continue;
        if (move.from != PXI_HOST)
            find_export (&move);
        else if (!is_zero (walk.extent))
            move.memory = (char *)(walk.extent->base + walk.at);
        const bool goes_along = along && (move.from == PXI_HOST || move.exported) &&
                                along->n < PXI_STEP_COPIES_MAX &&
                                along->size + pxi_move_size (&move) <= PXI_STEP_BYTES_MAX;
        if (!pxi_moves_add (goes_along ? along : ahead, move))
            return false;
        lacks = true;
    }
    return !lacks || pxi_extents_change (&buffer->extents, region, PXI_COPIED, device, 0);
}

px_err pxi_moves_list (const pxi_resident_launch *launch, uint32_t device, pxi_span rows,
                       pxi_moves *ahead, pxi_moves *along)
{
    const pxi_kernel_call *call = launch->call;
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    pxi_launch_lay_out (&call->launch, rows.at, rows.at + rows.size, &layout);
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        pxi_moves_window (&call->launch, &layout, i, regions);
        for (uint32_t k = 0; k < PXI_WINDOW_REGIONS && call->buffers[i]; k++) {
            if (!list_region (call->buffers[i], regions[k], device, ahead, along))
                return PX_ENOMEM;
        }
    }
    return PX_OK;
}

bool pxi_moves_list_all (pxi_buffer *buffer, uint32_t device, pxi_moves *moves)
{
    return list_region (buffer, pxi_region_of (0, buffer->size), device, moves, NULL);
}

px_err pxi_moves_gather (pxi_buffer *buffer, pxi_region region, char *to, uint64_t pitch,
                         pxi_moves *moves)
{
    for (pxi_extents_walk walk = {.extents = &buffer->extents, .region = region};
         region.size && pxi_extents_next (&walk);) {
        char *memory = to + walk.done / region.size * pitch + walk.done % region.size;
        const pxi_move move = {.buffer = buffer,
                               .span = {walk.at, walk.size},
                               .from = walk.extent->writer,
                               .to = PXI_HOST,
                               .memory = memory};
        if (is_zero (walk.extent))
            memset (memory, 0, walk.size);
        else if (walk.extent->holders & PXI_BIT (PXI_HOST))
            memcpy (memory, (const char *)(walk.extent->base + walk.at), walk.size);
        else if (!pxi_moves_add (moves, move))
            return PX_ENOMEM;
    }
    return PX_OK;
}
