/* The extents of a resident buffer, beside a table with an entry for each byte. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"
#include "exec/resident/extents.h"

enum { SIZE = 60 };

static uint64_t draw (uint64_t *state, uint64_t n)
{
    return pxi_mix64 (++*state) % n;
}

static pxi_region draw_region (uint64_t *state)
{
    const uint64_t n = 1 + draw (state, 5), pitch = SIZE / n, at = draw (state, pitch);
    return (pxi_region){at, draw (state, pitch - at + 1), pitch, n};
}

static bool has (pxi_region region, uint64_t at)
{
    return at % region.pitch - region.at < region.size;
}

static bool agrees (const pxi_extents *extents, const pxi_extent *bytes, pxi_region region)
{
    uint64_t n = 0;
    for (pxi_extents_walk walk = {.extents = extents, .region = region};
         pxi_extents_next (&walk);) {
        for (uint64_t at = walk.at; at < walk.at + walk.size; at++, n++) {
            if (!has (region, at) || walk.extent->holders != bytes[at].holders ||
                walk.extent->writer != bytes[at].writer || walk.extent->home != bytes[at].home)
                return false;
        }
    }
    return n == region.n * region.size;
}

Test (extents, follow_random_changes)
{
    pxi_extent bytes[SIZE];
    pxi_extents extents;
    uint64_t state = 0;
    cr_assert (pxi_extents_init (&extents, SIZE));
    for (uint64_t at = 0; at < SIZE; at++)
        bytes[at] = extents.all[0];
    for (int i = 0; i < 2000; i++) {
        const pxi_region region = draw_region (&state);
        const pxi_change change = (pxi_change)draw (&state, 3);
        const uint8_t device = (uint8_t)draw (&state, 3);
        for (uint64_t at = 0; at < SIZE; at++) {
            if (has (region, at) && change == PXI_WRITTEN)
                bytes[at] = (pxi_extent){.writer = device, .home = bytes[at].home};
            if (has (region, at) && change == PXI_PLACED)
                bytes[at].home = device;
            else if (has (region, at))
                bytes[at].holders |= PXI_BIT (device);
        }
        cr_assert (pxi_extents_change (&extents, region, change, device, 0) &&
                       agrees (&extents, bytes, draw_region (&state)),
                   "change %d", i);
    }
    free (extents.all);
}

Test (extents, are_lost_with_their_writer_unless_the_host_has_them)
{
    static const char replica[SIZE];
    pxi_extents extents;
    cr_assert (pxi_extents_init (&extents, SIZE));
    cr_assert (pxi_extents_change (&extents, pxi_region_of (0, 10), PXI_WRITTEN, 0, 0));
    pxi_extents_replicate (&extents, replica);
    cr_assert (pxi_extents_change (&extents, pxi_region_of (10, 10), PXI_WRITTEN, 1, 0));
    cr_expect (pxi_extents_forget (&extents, 0));
    cr_expect_not (pxi_extents_forget (&extents, 1));
    free (extents.all);
}
