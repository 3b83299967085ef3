/* A change builds a new array in one pass, so its time is linear also for thousands of planes. Equal neighbours are
 * merged. */
#include "exec/resident/extents.h"

#include <stdlib.h>

#include "base/number.h"

bool pxi_extents_init (pxi_extents *extents, uint64_t size)
{
    *extents = (pxi_extents){malloc (sizeof (pxi_extent)), 1};
    if (extents->all)
        extents->all[0] = (pxi_extent){.end = size, .writer = PXI_HOST, .home = PXI_HOST};
    return extents->all != NULL;
}

void pxi_extents_reset (pxi_extents *extents, const void *memory)
{
    extents->all[0] =
        (pxi_extent){extents->all[extents->n - 1].end, memory ? PXI_BIT (PXI_HOST) : 0,
                     (uintptr_t)memory, PXI_HOST, PXI_HOST};
    extents->n = 1;
}

static void append (pxi_extents *extents, pxi_extent next)
{
    const pxi_extent *last = extents->n ? &extents->all[extents->n - 1] : NULL;
    extents->n -= last && last->holders == next.holders && last->base == next.base &&
                  last->writer == next.writer && last->home == next.home;
    extents->all[extents->n++] = next;
}

void pxi_extents_replicate (pxi_extents *extents, const void *memory)
{
    const size_t n = extents->n;
    extents->n = 0;
    for (size_t i = 0; i < n; i++) {
        extents->all[i].holders |= PXI_BIT (PXI_HOST);
        extents->all[i].base = (uintptr_t)memory;
        append (extents, extents->all[i]);
    }
}

static pxi_extent changed (pxi_extent extent, pxi_change change, uint32_t place, uintptr_t base)
{
    if (change == PXI_WRITTEN)
        return (pxi_extent){extent.end, PXI_BIT (place), base, (uint8_t)place, extent.home};
    if (change == PXI_COPIED)
        extent.holders |= PXI_BIT (place);
    else
        extent.home = (uint8_t)place;
    return extent;
}

bool pxi_extents_change (pxi_extents *extents, pxi_region region, pxi_change change, uint32_t place,
                         uintptr_t base)
{
    if (!region.size)
        return true;
    pxi_extents next = {reallocarray (NULL, extents->n + 2 * region.n, sizeof (pxi_extent)), 0};
    if (!next.all)
        return false;
    for (uint64_t i = 0, at = 0, plane = 0; i < extents->n; i += at == extents->all[i].end) {
        const uint64_t begin = plane < region.n ? region.at + plane * region.pitch : UINT64_MAX;
        const bool is_inside = at >= begin;
        pxi_extent piece = extents->all[i];
        at = piece.end = pxi_min (piece.end, is_inside ? begin + region.size : begin);
        append (&next, is_inside ? changed (piece, change, place, base) : piece);
        plane += is_inside && at == begin + region.size;
    }
    free (extents->all);
    *extents = next;
    return true;
}

void pxi_extents_forget_copies (pxi_extents *extents, uint32_t device)
{
    for (size_t i = 0; i < extents->n; i++) {
        if (extents->all[i].writer != device)
            extents->all[i].holders &= ~PXI_BIT (device);
    }
}

bool pxi_extents_forget (pxi_extents *extents, uint32_t device)
{
    bool is_whole = true;
    for (size_t i = 0; i < extents->n; i++) {
        pxi_extent *extent = &extents->all[i];
        is_whole &= extent->writer != device || extent->holders & PXI_BIT (PXI_HOST);
        extent->holders &= ~PXI_BIT (device);
        extent->writer = extent->writer == device ? PXI_HOST : extent->writer;
        extent->home = extent->home == device ? PXI_HOST : extent->home;
    }
    return is_whole;
}

bool pxi_extents_next (pxi_extents_walk *walk)
{
    const pxi_region *region = &walk->region;
    size_t least = 0, most = walk->extents->n - 1;
    walk->done += walk->size;
    if (!region->size || walk->done >= region->n * region->size)
        return false;
    walk->at = region->at + walk->done / region->size * region->pitch + walk->done % region->size;
    while (least < most) {
        const size_t middle = (least + most) / 2;
        if (walk->extents->all[middle].end <= walk->at)
            least = middle + 1;
        else
            most = middle;
    }
    walk->extent = &walk->extents->all[least];
    walk->size = pxi_min (walk->extent->end - walk->at, region->size - walk->done % region->size);
    return true;
}

/* Bytes without a home count for the device before them, or else for the first. */
bool pxi_extents_homes (const pxi_extents *extents, pxi_region region, uint64_t devices,
                        pxi_split *split)
{
    uint64_t placed = 0;
    uint32_t part = 0;
    *split = (pxi_split){0};
    for (pxi_extents_walk walk = {.extents = extents, .region = region};
         pxi_extents_next (&walk);) {
        if (devices & PXI_BIT (walk.extent->home)) {
            part = 0;
            while (part < split->n && split->devices[part] != walk.extent->home)
                part++;
            split->n += part == split->n;
            split->devices[part] = walk.extent->home;
            placed += walk.size;
        }
        split->groups[part] += walk.size;
    }
    return 2 * placed > region.n * region.size;
}
