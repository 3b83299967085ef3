#include "peer-up/bundles.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <peerexec/peerexec.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "cli/executor.h"
#include "peer-up/waits.h"

static bundle *first;

static void pack (bundle *of)
{
    char packer[PATH_MAX], self[PATH_MAX];
    module_find ("px_pack", packer);
    sibling_find ("peer-up", self);
    helper_start (
        &of->packer, "exec sh \"$@\"",
        (const char *[]){packer, of->machine, PX_VERSION_TEXT, self, of->cache.folder, NULL});
}

static bundle *begin (const char *machine)
{
    bundle *made = memset (must_resize (NULL, sizeof *made), 0, sizeof *made);
    pxi_format (made->machine, sizeof made->machine, "%s", machine);
    made->next = first;
    pxi_cache_open (&made->cache, PXI_CACHE_PACKED, NULL);
    pack (made);
    return first = made;
}

/* px_pack fails if the cache directory is full. Return true if it runs again, with a temporary directory. */
static bool pack_elsewhere (bundle *of)
{
    if (of->packer.has_succeeded || of->is_retried ||
        !pxi_cache_open_spare (&of->cache, PXI_CACHE_PACKED))
        return false;
    of->is_retried = true;
    pack (of);
    return true;
}

/* px_pack prints "DIGEST PATH". */
static void load (bundle *of)
{
    struct stat status;
    int at = 0;
    if (!of->packer.has_succeeded ||
        sscanf (of->packer.output, "%64[0-9a-f] %n", of->digest, &at) != 1)
        return;
    const char *path = of->packer.output + at;
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    of->size = fd >= 0 && fstat (fd, &status) == 0 ? (size_t)status.st_size : 0;
    pxi_bytes *bytes = of->size ? pxi_file_bytes (fd, of->size, 0) : NULL;
    of->bytes = bytes ? pxi_bytes_data (bytes) : NULL;
    pxi_format (of->packer.error, sizeof of->packer.error, "%s: %s", path,
                fd < 0 ? strerror (errno) : "cannot be read");
    pxi_descriptor_close (fd);
    pxi_cache_add (&of->cache, of->size);
}

const bundle *bundles_get (const char *machine)
{
    bundle *found = first;
    while (found && strcmp (found->machine, machine) != 0)
        found = found->next;
    found = found ? found : begin (machine);
    if (!found->is_known && helper_has_ended (&found->packer) && !pack_elsewhere (found)) {
        found->is_known = true;
        load (found);
    }
    return found->is_known ? found : NULL;
}

void bundles_wait (void)
{
    for (bundle *at = first; at; at = at->next) {
        if (!bundles_get (at->machine))
            helper_wait (&at->packer);
    }
}
