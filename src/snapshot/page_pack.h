/* A page in an answer: a 64-bit mask of its lines that are not all zeros, followed by those lines. Arrays with spare
 * capacity, such as the cells of a particle simulation, are mostly zeros. */
#ifndef PXI_SNAPSHOT_PAGE_PACK_H
#define PXI_SNAPSHOT_PAGE_PACK_H

#include <string.h>

#include "snapshot/format.h"

enum { PXI_LINE = PXI_PAGE / 64, PXI_PACKED_PAGE_MAX = sizeof (uint64_t) + PXI_PAGE };

/* Return the size of what it has written. */
static inline size_t pxi_page_pack (uint8_t *to, const uint8_t *page)
{
    uint64_t mask = 0, words[PXI_LINE / sizeof mask];
    size_t size = sizeof mask;
    for (size_t line = 0; line < PXI_PAGE / PXI_LINE; line++) {
        uint64_t bits = 0;
        memcpy (words, page + line * PXI_LINE, PXI_LINE);
        memcpy (to + size, words, PXI_LINE);
        for (size_t i = 0; i < PXI_LINE / sizeof mask && !bits; i++)
            bits = words[i];
        mask |= (uint64_t)(bits != 0) << line;
        size += bits ? PXI_LINE : 0;
    }
    memcpy (to, &mask, sizeof mask);
    return size;
}

/* Return the size of a packed page, which exceeds `available` if the page is cut off. */
static inline size_t pxi_page_packed_size (const uint8_t *packed, size_t available)
{
    uint64_t mask = 0;
    size_t size = sizeof mask;
    if (available >= sizeof mask)
        memcpy (&mask, packed, sizeof mask);
    for (; mask; mask &= mask - 1)
        size += PXI_LINE;
    return size;
}

/* Return the page, which is within `packed` or in `buffer`. */
static inline const uint8_t *pxi_page_unpack (const uint8_t *packed, uint8_t buffer[PXI_PAGE])
{
    uint64_t mask;
    memcpy (&mask, packed, sizeof mask);
    packed += sizeof mask;
    if (mask == UINT64_MAX)
        return packed;
    memset (buffer, 0, PXI_PAGE);
    for (; mask; mask &= mask - 1, packed += PXI_LINE)
        memcpy (buffer + (size_t)__builtin_ctzll (mask) * PXI_LINE, packed, PXI_LINE);
    return buffer;
}

#endif
