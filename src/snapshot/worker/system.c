/* The file in the cache is sparse, and has each page where the library has it. All processes of a user share it. */
#include "snapshot/worker/system.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/publish.h>

#include "base/number.h"

typedef struct pxi_library_source {
    pxi_library of;
    int fd; /* -1 = none */
    bool is_own;
    struct page {
        uint64_t sum;
        bool was_loaded;
    } * pages; /* NULL = the file has not been looked for */
} source;

void pxi_libraries_clear (pxi_libraries *libraries)
{
    for (source *at = libraries->all; at < libraries->all + libraries->n; at++) {
        if (at->fd >= 0)
            close (at->fd);
        free (at->pages);
    }
    free (libraries->all);
    *libraries = (pxi_libraries){0};
}

void pxi_libraries_set (pxi_libraries *libraries, uint64_t signature, const pxi_library *all,
                        size_t n)
{
    source *sources = calloc (n + 1, sizeof *sources);
    size_t n_sources = 0;
    for (size_t i = 0; sources && i < n; i++) {
        if (all[i].name)
            sources[n_sources++] = (source){.of = all[i], .fd = -1};
    }
    pxi_libraries_clear (libraries);
    *libraries = (pxi_libraries){.signature = signature, .all = sources, .n = n_sources};
}

static source *find (const pxi_libraries *libraries, uint64_t address)
{
    for (size_t first = 0, end = libraries ? libraries->n : 0; first < end;) {
        source *middle = &libraries->all[(first + end) / 2];
        if (address < middle->of.pages.begin)
            end = (first + end) / 2;
        else if (address >= middle->of.pages.end)
            first = (first + end) / 2 + 1;
        else
            return middle;
    }
    return NULL;
}

bool pxi_libraries_contain (const pxi_libraries *libraries, uint64_t address)
{
    return find (libraries, address) != NULL;
}

bool pxi_libraries_next_runtime (pxi_libraries *libraries, pxi_extent *pages)
{
    while (libraries && libraries->n_visited < libraries->n) {
        const pxi_library *next = &libraries->all[libraries->n_visited++].of;
        *pages = next->pages;
        if (next->is_runtime)
            return true;
    }
    return false;
}

static void open_file (source *one, px_task *task, const pxi_page_key *key)
{
    char name[48];
    one->fd = open (one->of.path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if ((one->is_own = pxi_library_name (key, one->fd) == one->of.name))
        return;
    if (one->fd >= 0)
        close (one->fd);
    snprintf (name, sizeof name, "library pages 1 %016" PRIx64, one->of.name);
    const uint64_t size = one->of.offset + (one->of.pages.end - one->of.pages.begin);
    if (px_task_cache_file (task, name, size, &one->fd) != PX_OK)
        one->fd = -1;
}

/* Return the state of a page of a library, whose file is opened at the first call. NULL = out of memory. */
static struct page *page_at (source *one, px_task *task, const pxi_page_key *key, uint64_t address)
{
    const pxi_extent all = one->of.pages;
    if (!one->pages && (one->pages = calloc ((all.end - all.begin) / PXI_PAGE, sizeof *one->pages)))
        open_file (one, task, key);
    return one->pages ? &one->pages[(address - all.begin) / PXI_PAGE] : NULL;
}

static off_t offset_of (const source *one, uint64_t address)
{
    return (off_t)(one->of.offset + (address - one->of.pages.begin));
}

/* A page of zeros in the cache is a hole. A mapping continues with zeros after the end of its file. */
static void load (source *one, pxi_page_cache *cache, uint64_t address)
{
    static const char zeros[PXI_PAGE];
    char bytes[PXI_PAGE];
    pxi_cached *segment = pxi_page_cache_segment_at (cache, address);
    const ssize_t n = segment && !segment->latest[PXI_PAGE_INDEX (address)]
                          ? pread (one->fd, bytes, PXI_PAGE, offset_of (one, address))
                          : 0;
    if (n <= 0)
        return;
    memset (bytes + n, 0, PXI_PAGE - (size_t)n);
    if (one->is_own || memcmp (bytes, zeros, PXI_PAGE) != 0)
        pxi_page_cache_store (cache, segment, address, bytes);
}

/* Only the library with the page is opened, since most libraries of a program are never used. */
void pxi_libraries_load (pxi_libraries *libraries, px_task *task, pxi_page_cache *cache,
                         uint64_t page, pxi_extent around)
{
    source *one = find (libraries, page);
    if (!one || !page_at (one, task, &cache->key, page))
        return;
    const uint64_t end = pxi_min (around.end, one->of.pages.end);
    for (uint64_t at = pxi_max (around.begin, one->of.pages.begin); at < end; at += PXI_PAGE) {
        struct page *state = page_at (one, task, &cache->key, at);
        if (!state->was_loaded && one->fd >= 0)
            load (one, cache, at);
        state->was_loaded = true;
    }
}

/* A full disk only loses the page. */
void pxi_libraries_confirm (pxi_libraries *libraries, px_task *task, const pxi_page_key *key,
                            pxi_page_sum page, const void *sent)
{
    source *one = find (libraries, page.address);
    struct page *state = one ? page_at (one, task, key, page.address) : NULL;
    if (!state)
        return;
    *state = (struct page){page.sum, true};
    if (sent && one->fd >= 0 && !one->is_own)
        (void)!pwrite (one->fd, sent, PXI_PAGE, offset_of (one, page.address));
}

bool pxi_libraries_may_have (const pxi_libraries *libraries, uint64_t address)
{
    const source *one = find (libraries, address);
    return one &&
           !(one->pages && one->pages[(address - one->of.pages.begin) / PXI_PAGE].was_loaded);
}

uint64_t pxi_libraries_sum (const pxi_libraries *libraries, uint64_t address)
{
    const source *one = find (libraries, address);
    return one && one->pages ? one->pages[(address - one->of.pages.begin) / PXI_PAGE].sum : 0;
}
