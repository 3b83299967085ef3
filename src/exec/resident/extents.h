/* Where the bytes of a resident buffer are. Pure. */
#ifndef PXI_EXEC_RESIDENT_EXTENTS_H
#define PXI_EXEC_RESIDENT_EXTENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/devices/balance.h"

enum { PXI_HOST = PXI_BALANCE_DEVICES }; /* in place of a device: the task's own memory */
#define PXI_BIT(device) (UINT64_C (1) << (device))

/* The same bytes in each of `n` planes. */
typedef struct pxi_region {
    uint64_t at, size, pitch, n;
} pxi_region;

/* Bytes that begin at the end of the previous extent. If the host is their writer and no holder, they are zeros. */
typedef struct pxi_extent {
    uint64_t end;
    uint64_t holders; /* a bit for each place that has them, or is about to get them */
    uintptr_t
        base; /* if the host is a holder: their address there, less their offset in the buffer */
    uint8_t writer;
    uint8_t home; /* device whose rows they belong to; PXI_HOST = none */
} pxi_extent;

typedef struct pxi_extents {
    pxi_extent *all;
    size_t n;
} pxi_extents;

typedef enum pxi_change { PXI_COPIED, PXI_WRITTEN, PXI_PLACED } pxi_change;

/* A position in a region. */
typedef struct pxi_extents_walk {
    const pxi_extents *extents;
    pxi_region region;
    uint64_t done;     /* bytes of the region before this piece */
    uint64_t at, size; /* of the piece, within one plane and one extent */
    const pxi_extent *extent;
} pxi_extents_walk;

static inline pxi_region pxi_region_of (uint64_t at, uint64_t size)
{
    return (pxi_region){at, size, size, 1};
}

/* Begin with zeros. False: out of memory. */
bool pxi_extents_init (pxi_extents *extents, uint64_t size);
/* Let only the host have all bytes, at `memory`. NULL = they are zeros. */
void pxi_extents_reset (pxi_extents *extents, const void *memory);
/* Record that the host has a copy of all bytes at `memory`. */
void pxi_extents_replicate (pxi_extents *extents, const void *memory);
/* Record a change at a place. `base` is needed if the host writes. False: out of memory, and nothing has changed. */
bool pxi_extents_change (pxi_extents *extents, pxi_region region, pxi_change change, uint32_t place,
                         uintptr_t base);
/* Forget the bytes that a device has from others. */
void pxi_extents_forget_copies (pxi_extents *extents, uint32_t device);
/* Remove a device. False: bytes are lost. */
bool pxi_extents_forget (pxi_extents *extents, uint32_t device);
/* Advance to the next piece. False: the region has ended. */
bool pxi_extents_next (pxi_extents_walk *walk);
/* Find the homes of some bytes, with their numbers of bytes as weights. False: most have none among `devices`. */
bool pxi_extents_homes (const pxi_extents *extents, pxi_region region, uint64_t devices,
                        pxi_split *split);

#endif
