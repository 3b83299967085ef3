/* zstd's one-shot functions write only into the buffer that they are given, whatever window size a frame declares. */
#include "net/zstd.h"

#include <string.h>

#include <zstd.h>

#include "base/assert.h"
#include "net/part.h"

void pxi_zstd_fini (pxi_zstd *zstd)
{
    ZSTD_freeCCtx (zstd->compressor);
    ZSTD_freeDCtx (zstd->decompressor);
    *zstd = (pxi_zstd){0};
}

/* Return the size of the part, with its header; 0 = `packed` is too small. */
static size_t make_part (pxi_zstd *zstd, const pxi_bytes *plain, pxi_bytes *packed, int level)
{
    pxi_part_header header = {.kind = PXI_PART_ZSTD,
                              .version = PXI_PART_VERSION,
                              .number = (uint32_t)pxi_bytes_size (plain)};
    uint8_t *to = pxi_bytes_data (packed);
    header.size = ZSTD_compressCCtx (zstd->compressor, to + sizeof header,
                                     pxi_bytes_size (packed) - sizeof header,
                                     pxi_bytes_data (plain), pxi_bytes_size (plain), level);
    memcpy (to, &header, sizeof header);
    return ZSTD_isError (header.size) ? 0 : sizeof header + header.size;
}

bool pxi_zstd_compress (pxi_zstd *zstd, pxi_channel *channel, size_t size, size_t packed_max,
                        int level)
{
    PXI_ASSERT (size <= PXI_PART_PLAIN_MAX);
    PXI_ASSERT (packed_max <= size);
    if (packed_max <= sizeof (pxi_part_header) ||
        (!zstd->compressor && !(zstd->compressor = ZSTD_createCCtx ())))
        return true;
    pxi_bytes *plain = pxi_channel_copy_last (channel, size);
    pxi_bytes *packed = plain ? pxi_bytes_new (packed_max) : NULL;
    size_t packed_size = packed ? make_part (zstd, plain, packed, level) : 0;
    pxi_bytes_release (plain);
    if (!packed_size) {
        pxi_bytes_release (packed);
        return true;
    }
    pxi_channel_remove_last (channel, size);
    return pxi_channel_add_part (channel, packed, 0, packed_size);
}

/* Other magic numbers, and further frames, would reach zstd's decoders for its obsolete formats. */
static bool is_one_frame (const void *data, size_t size)
{
    const uint32_t magic = ZSTD_MAGICNUMBER;
    return size >= sizeof magic && memcmp (data, &magic, sizeof magic) == 0 &&
           ZSTD_findFrameCompressedSize (data, size) == size;
}

px_err pxi_zstd_decompress (pxi_zstd *zstd, const pxi_bytes *packed, pxi_bytes *plain)
{
    if (!is_one_frame (pxi_bytes_data (packed), pxi_bytes_size (packed)))
        return PX_EINVAL;
    if (!zstd->decompressor && !(zstd->decompressor = ZSTD_createDCtx ()))
        return PX_ENOMEM;
    size_t size =
        ZSTD_decompressDCtx (zstd->decompressor, pxi_bytes_data (plain), pxi_bytes_size (plain),
                             pxi_bytes_data (packed), pxi_bytes_size (packed));
    return size == pxi_bytes_size (plain) ? PX_OK : PX_EINVAL;
}
