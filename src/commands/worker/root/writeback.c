/* Stores through a shared mapping stay in the kernel's page cache until the file is unmapped, which a persistent worker
 * may never do. So before a log is written, each file that may be mapped for writing gets an fsync (). The proxy thread
 * opens it by its number, as a name in the top directory that no other thread can look up. Such an open () also makes
 * the kernel drop the pages of a file that has changed on the submitter. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

#define NAME_FORMAT ".peerexec-node-%llu"

node *writeback_find (const vroot *in, const char *leaf)
{
    unsigned long long number = 0;
    if (sscanf (leaf, NAME_FORMAT, &number) != 1)
        return NULL;
    return PXI_LIST_FIND (node, at, in_model, &in->model.nodes, at->number == number);
}

static int sync_all (void *context, int mount)
{
    const text *names = context;
    int error = names->failed ? ENOMEM : 0;
    for (size_t at = 0; !error && at < names->size; at += strlen (names->bytes + at) + 1) {
        int fd = openat (mount, names->bytes + at, O_RDONLY | O_CLOEXEC);
        error = fd >= 0 && fsync (fd) == 0 ? 0 : errno;
        pxi_descriptor_close (fd);
    }
    return error;
}

static void open_all (vroot *in, bool (*is_wanted) (const node *of))
{
    char leaf[64];
    text names = {0};
    PXI_LIST_EACH_OF (node, at, in_model, &in->model.nodes) {
        if (!is_wanted (at))
            continue;
        pxi_format (leaf, sizeof leaf, NAME_FORMAT, (unsigned long long)at->number);
        text_push (&names, leaf);
    }
    if ((names.size || names.failed) && in->session && !in->model.is_aborted)
        proxy_run (in, sync_all, &names);
    free (names.bytes);
}

void writeback_run (vroot *in)
{
    open_all (in, content_may_be_dirty);
}

static bool has_stale_pages (const node *of)
{
    return of->has_stale_pages;
}

void writeback_drop_pages (file_model *model)
{
    open_all (root_of_model (model), has_stale_pages);
}
