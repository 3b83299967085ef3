/* Python's bytecode for software that has none. Commands may not change the user's software, so the submitter drops
 * what they write into its __pycache__ directories. This host keeps those files in its cache, and shows them to later
 * commands where the submitter has none. They are found by name, and appear in no listing. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

#define CACHE "__pycache__"

/* Return the state under which a name is cached, or zeros; "" stands for the directory. It has the ctime of the source,
 * since Python's own check misses a new source with the same size and mtime. */
static file_state key_of (const vroot *in, const char *package, const char *leaf)
{
    char path[PATH_MAX];
    pxi_format (path, sizeof path, *leaf ? "%s/%.*s.py" : "%s", package, (int)strcspn (leaf, "."),
                leaf);
    const fact *source = table_find (&in->model.facts, path);
    if (!source || !(source->flags & FILE_IS_SOFTWARE))
        return (file_state){0};
    file_state key = source->state;
    key.size = pxi_checksum (leaf, strlen (leaf)) ^ in->plan.place->from.host.user;
    return key;
}

void vroot_keep_bytecode (vroot *of)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes) {
        const node *package = at->parent ? at->parent->parent : NULL;
        size_t size = at->state.size;
        if (!at->is_new || !package || !package->origin || !of->plan.ask ||
            !S_ISREG (at->state.mode) || !at->state.n_links || !size || size > BLOCK_BYTES ||
            strcmp (at->parent->leaf, CACHE) != 0 || fnmatch ("*.pyc", at->leaf, 0) != 0)
            continue;
        const file_state key = key_of (of, package->origin, at->leaf);
        char *bytes = key.mode ? malloc (size) : NULL;
        if (bytes && !of->model.is_aborted && !content_read (&of->model, at, bytes, &size, 0)) {
            blocks_put (of, &(record){.state = key, .bytes = bytes, .size = size}, true, digest);
            blocks_put (of,
                        &(record){.state = key_of (of, package->origin, ""),
                                  .bytes = CACHE,
                                  .size = sizeof CACHE},
                        false, digest);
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
    const file_state key = key_of (in, path, leaf);
    const text kept = key.mode ? blocks_get (in, key) : (text){0};
    if (!kept.size)
        return;
    missing->state = (file_state){*leaf ? S_IFREG | 0644 : S_IFDIR | 0755, 1, .size = kept.size,
                                  .mtime_ns = key.mtime_ns};
    missing->flags = FILE_READS | FILE_IS_CACHE | FILE_IS_SOFTWARE | FILE_IS_OWNED | FILE_MAY_READ |
                     FILE_MAY_WRITE | (*leaf ? 0 : FILE_MAY_EXECUTE);
    free (missing->bytes);
    missing->bytes = kept.bytes;
    if (!*leaf)
        text_put (&missing->listing, "");
}
