/* Python's bytecode for software that has none. Commands may not change the user's software, so the submitter drops
 * what they write into its __pycache__ directories. This host keeps those files in its cache, and shows them to later
 * commands where the submitter has none. Python itself checks that they fit their sources. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

#define CACHE "__pycache__"

/* Return the state under which a name is cached; "" stands for the directory. An installation changes the package's
 * directory, and so the key. */
static file_state key_of (const vroot *in, const file_state *package, const char *leaf)
{
    return (file_state){.mode = (uint32_t)in->plan.place->from.host.user,
                        .device = package->device,
                        .inode = package->inode,
                        .mtime_ns = package->mtime_ns,
                        .ctime_ns = (int64_t)pxi_checksum (leaf, strlen (leaf))};
}

void vroot_keep_bytecode (vroot *of)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    PXI_LIST_EACH_OF (node, at, in_root, &of->nodes) {
        const node *package = at->parent ? at->parent->parent : NULL;
        size_t size = at->state.size;
        if (!at->is_new || !package || !(package->flags & FILE_IS_SOFTWARE) || !of->plan.ask ||
            !S_ISREG (at->state.mode) || !at->state.n_links || !size || size > BLOCK_BYTES ||
            strcmp (at->parent->leaf, CACHE) != 0 || fnmatch ("*.pyc", at->leaf, 0) != 0)
            continue;
        char *bytes = malloc (size);
        if (bytes && !of->is_aborted && !content_read (of, at, bytes, &size, 0)) {
            const record file = {.state = key_of (of, &package->base, at->leaf),
                                 .bytes = bytes,
                                 .size = size},
                         mark = {.state = key_of (of, &package->base, ""),
                                 .bytes = CACHE,
                                 .size = sizeof CACHE};
            blocks_put (of, &file, true, digest);
            blocks_put (of, &mark, false, digest);
        }
        free (bytes);
    }
}

void bytecode_supply (vroot *in, fact *missing)
{
    char path[PATH_MAX];
    const char *whole = table_key (missing), *cache = strstr (whole, "/" CACHE);
    const char *leaf = cache ? cache + sizeof CACHE : "-";
    if ((*leaf && *leaf++ != '/') || !in->plan.ask)
        return;
    pxi_format (path, sizeof path, "%.*s", (int)(cache - whole), whole);
    const fact *package = table_find (&in->facts, path);
    text kept = package && (package->flags & FILE_IS_SOFTWARE)
                    ? blocks_get (in, key_of (in, &package->state, leaf))
                    : (text){0};
    if (!kept.size)
        return;
    missing->state = (file_state){*leaf ? S_IFREG | 0644 : S_IFDIR | 0755, 1, .size = kept.size,
                                  .mtime_ns = package->state.mtime_ns};
    missing->flags = FILE_READS | FILE_IS_CACHE | FILE_IS_SOFTWARE | FILE_IS_OWNED | FILE_MAY_READ |
                     FILE_MAY_WRITE | (*leaf ? 0 : FILE_MAY_EXECUTE);
    free (missing->bytes);
    missing->bytes = kept.bytes;
    if (!*leaf)
        text_put (&missing->listing, "");
}
