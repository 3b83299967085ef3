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

static bundle *begin (const char *machine)
{
    char packer[PATH_MAX], self[PATH_MAX];
    bundle *made = memset (must_resize (NULL, sizeof *made), 0, sizeof *made);
    pxi_format (made->machine, sizeof made->machine, "%s", machine);
    made->next = first;
    module_find ("px_pack", packer);
    sibling_find ("peer-up", self);
    /* If the cache directory is full, px_pack fails. Without one, it uses a temporary directory. */
    helper_start (&made->packer, "sh \"$@\" || XDG_CACHE_HOME=/dev/null exec sh \"$@\"",
                  (const char *[]){packer, machine, PX_VERSION_TEXT, self, NULL});
    return first = made;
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
}

const bundle *bundles_get (const char *machine)
{
    bundle *found = first;
    while (found && strcmp (found->machine, machine) != 0)
        found = found->next;
    found = found ? found : begin (machine);
    if (!found->is_known && helper_has_ended (&found->packer)) {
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
