/* Files that tasks keep in this host's cache. They lie among the blocks of remote files, which need no locks either, so
 * they are counted and evicted with those. */
#include <peerexec/publish.h>

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "store/cache.h"

px_err px_task_cache_file (px_task *task, const char *name, uint64_t size_bytes, int *fd)
{
    static const char prefix[] = "px_task_cache_file";
    char hex[PXI_DIGEST_HEX_SIZE], path[PATH_MAX];
    pxi_digest digest;
    pxi_cache cache;
    if (!task || !name || !fd)
        return PX_EINVAL;
    if (pxi_cache_open (&cache, PXI_CACHE_BLOCKS, NULL) != PX_OK)
        return PX_ESYSTEM;
    pxi_digest_parts ((const pxi_digest_part[]){{prefix, sizeof prefix}, {name, strlen (name)}}, 2,
                      &digest);
    pxi_digest_hex (&digest, hex);
    pxi_cache_path (&cache, hex, path);
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW;
    int found = open (path, flags);
    if (found < 0 && (found = open (path, flags | O_CREAT, S_IRUSR | S_IWUSR)) >= 0)
        pxi_cache_add (&cache, size_bytes);
    if ((found = pxi_standard_avoid (found)) < 0)
        return PX_ESYSTEM;
    futimens (found, NULL); /* the least recently used files are evicted first */
    *fd = found;
    return PX_OK;
}
