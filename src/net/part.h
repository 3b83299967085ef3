/* How messages look on a stream socket. A small message goes whole. A large one is announced, and its bytes go in
 * parts, between which other messages pass. All numbers are little endian, as on every machine that peers run on.
 *
 *     WHOLE   header, u64 size of each frame, the frames
 *     BEGIN   header, u64 size of each frame, u64 name of the largest
 *     PART    header, `size` bytes more of the message `number`
 *     DROP    header: nothing more comes of the message `number`; 0 = of none, the first word on a link. In
 *             that word, `size` has the PXI_PART_TAKES_ bits of its sender
 *     HAVE    header, from its receiver: the first `size` bytes of its largest frame are here, from an earlier transfer
 *     SKIP    header, to its receiver: what comes next of that frame begins at `size`
 *     RENEW   header: its sender has other keys: its receiver may have them, too. `number` 1: it no longer accepts
 *             the key of this link
 *     ZSTD    header, a zstd frame of `size` bytes. It contains `number` bytes: a WHOLE, or a PART with or without the
 *             BEGIN of its message */
#ifndef PXI_NET_PART_H
#define PXI_NET_PART_H

#include <stdint.h>

#include "net/transport.h"

enum {
    PXI_PART_WHOLE = 1,
    PXI_PART_BEGIN,
    PXI_PART_PART,
    PXI_PART_DROP,
    PXI_PART_HAVE,
    PXI_PART_SKIP,
    PXI_PART_RENEW,
    PXI_PART_ZSTD
};

enum { PXI_PART_TAKES_ZSTD = 1 };

enum {
    PXI_PART_VERSION = 2,
    PXI_PART_WHOLE_MAX =
        64 << 10,                /* bytes of frames: a larger message would delay those behind it */
    PXI_PART_SIZE_MAX = 1 << 20, /* bytes of a part that a receiver takes */
    PXI_PART_MESSAGES_MAX = 64,  /* large ones under way on a link, in each direction */
    /* Bytes of a message that are compressed at once. The loop does nothing else meanwhile. */
    PXI_PART_COMPRESSED_MAX = 128 << 10,
    PXI_PART_PLAIN_MAX = PXI_PART_COMPRESSED_MAX + 4096, /* the same with headers and sizes */
};

typedef struct pxi_part_header {
    uint8_t kind, version;
    uint16_t n_frames;
    uint32_t number; /* of a large message: counted by its sender, for each link */
    uint64_t size;   /* of all frames; PART: of this one */
} pxi_part_header;

/* The first of the largest frames. */
static inline uint32_t pxi_part_largest (const uint64_t *sizes, uint32_t n_frames)
{
    uint32_t largest = 0;
    for (uint32_t i = 1; i < n_frames; i++)
        largest = sizes[i] > sizes[largest] ? i : largest;
    return largest;
}

#endif
