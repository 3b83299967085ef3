/* Compresses and decompresses parts with zstd. Each part is a zstd frame of its own, so nothing is carried over from
 * one to the next, and all links of a peer share the contexts. One thread. */
#ifndef PXI_NET_ZSTD_H
#define PXI_NET_ZSTD_H

#include "net/bandwidth.h"
#include "net/channel.h"

/* All 0 at first. It allocates nothing until it is used. */
typedef struct pxi_zstd {
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
    pxi_effort effort;
} pxi_zstd;

void pxi_zstd_fini (pxi_zstd *zstd);

/* Replace the last `size` bytes that were queued on the channel with a ZSTD part. They are whole parts of one message,
 * and at most PXI_PART_PLAIN_MAX. They stay if the part would be larger than `packed_max`, or if there is no memory
 * to try. False: out of memory, and the channel has lost a piece. */
bool pxi_zstd_compress (pxi_zstd *zstd, pxi_channel *channel, size_t size, size_t packed_max,
                        int level);

/* Fill `plain` from the contents of a ZSTD part. PX_EINVAL: they are not one zstd frame of that size. PX_ENOMEM. */
px_err pxi_zstd_decompress (pxi_zstd *zstd, const pxi_bytes *packed, pxi_bytes *plain);

#endif
