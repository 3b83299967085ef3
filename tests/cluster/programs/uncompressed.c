/* A library for LD_PRELOAD, with which a peer has no compressor, and so sends all messages as they are. */
#include <zstd.h>

ZSTD_CCtx *ZSTD_createCCtx (void)
{
    return NULL;
}
