/* A new version takes the lowest layer that is free, so neighbouring pages mostly have the same layer, and a sandbox
 * maps them together. An unused page is a hole in the file. */
#include "snapshot/worker/cache.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { SEGMENTS_MAX = 1 << 24 };

void pxi_page_cache_init (pxi_page_cache *cache)
{
    *cache = (pxi_page_cache){.fd = -1};
    pxi_map_init (&cache->by_address, SEGMENTS_MAX, 1);
    pxi_page_key_init (&cache->key);
}

static bool erase (const pxi_page_cache *cache, int64_t offset, int64_t size)
{
    return fallocate (cache->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, size) == 0;
}

/* Sandboxes may still have the file open. */
void pxi_page_cache_clear (pxi_page_cache *cache)
{
    if (cache->fd >= 0) {
        erase (cache, 0, pxi_layer_offset (PXI_LAYERS_MAX + 1, 0));
        close (cache->fd);
    }
    for (pxi_cached *segment; (segment = cache->segments); free (segment)) {
        cache->segments = segment->next;
        free (segment->layers);
    }
    pxi_map_fini (&cache->by_address);
    pxi_map_init (&cache->by_address, SEGMENTS_MAX, 1);
    cache->fd = -1;
    cache->size_bytes = 0;
}

static bool open_file (pxi_page_cache *cache)
{
    cache->fd = memfd_create ("peerexec-snapshot", MFD_CLOEXEC);
    if (cache->fd >= 0 && ftruncate (cache->fd, pxi_layer_offset (PXI_LAYERS_MAX + 1, 0)) != 0) {
        close (cache->fd);
        cache->fd = -1;
    }
    return cache->fd >= 0;
}

pxi_cached *pxi_page_cache_segment_at (pxi_page_cache *cache, uint64_t address)
{
    pxi_cached *segment = pxi_map_pointer (&cache->by_address, PXI_SEGMENT_OF (address));
    if (segment || (cache->fd < 0 && !open_file (cache)) || !(segment = malloc (sizeof *segment)))
        return segment;
    *segment = (pxi_cached){.next = cache->segments, .address = PXI_SEGMENT_OF (address)};
    if (pxi_map_put_pointer (&cache->by_address, segment->address, segment))
        return cache->segments = segment;
    free (segment);
    return NULL;
}

unsigned pxi_page_cache_find (const pxi_cached *segment, pxi_page_sum page)
{
    for (unsigned i = 0; page.sum && i < segment->n_layers; i++) {
        if (segment->layers[i].sums[PXI_PAGE_INDEX (page.address)] == page.sum)
            return i + 1;
    }
    return PXI_LAYER_NONE;
}

unsigned pxi_page_cache_find_beside (pxi_page_cache *cache, pxi_cached *segment, pxi_page_sum page,
                                     unsigned neighbour)
{
    const unsigned layer = pxi_page_cache_find (segment, page);
    const size_t index = PXI_PAGE_INDEX (page.address);
    char bytes[PXI_PAGE];
    if (!neighbour || neighbour >= layer || segment->layers[neighbour - 1].n_pins[index] ||
        pread (cache->fd, bytes, PXI_PAGE, pxi_layer_offset (layer, page.address)) != PXI_PAGE ||
        pwrite (cache->fd, bytes, PXI_PAGE, pxi_layer_offset (neighbour, page.address)) != PXI_PAGE)
        return layer;
    uint64_t *stored = &segment->layers[neighbour - 1].sums[index];
    cache->size_bytes += *stored ? 0 : PXI_PAGE;
    *stored = page.sum;
    return neighbour;
}

static unsigned free_layer (pxi_cached *segment, size_t index)
{
    for (unsigned i = 0; i < segment->n_layers; i++) {
        if (!segment->layers[i].n_pins[index])
            return i + 1;
    }
    struct pxi_cached_layer *more =
        segment->n_layers < PXI_LAYERS_MAX
            ? reallocarray (segment->layers, segment->n_layers + 1, sizeof *more)
            : NULL;
    if (!more)
        return PXI_LAYER_NONE;
    segment->layers = more;
    memset (&more[segment->n_layers], 0, sizeof *more);
    return ++segment->n_layers;
}

unsigned pxi_page_cache_store (pxi_page_cache *cache, pxi_cached *segment, uint64_t address,
                               const void *bytes)
{
    const size_t index = PXI_PAGE_INDEX (address);
    const uint64_t sum = bytes ? pxi_page_sum_of (&cache->key, bytes) : cache->key.zero_sum;
    unsigned layer = pxi_page_cache_find (segment, (pxi_page_sum){address, sum});
    if (!layer && (layer = free_layer (segment, index))) {
        uint64_t *stored = &segment->layers[layer - 1].sums[index];
        const int64_t offset = pxi_layer_offset (layer, address);
        segment->has_changed |= *stored || layer > 1;
        if (bytes ? pwrite (cache->fd, bytes, PXI_PAGE, offset) != PXI_PAGE
                  : *stored && !erase (cache, offset, PXI_PAGE))
            return PXI_LAYER_NONE;
        cache->size_bytes += *stored ? 0 : PXI_PAGE;
        *stored = sum;
    }
    if (layer)
        segment->latest[index] = sum;
    return layer;
}

static void discard (pxi_page_cache *cache, pxi_cached *segment, uint64_t address)
{
    const size_t index = PXI_PAGE_INDEX (address);
    segment->latest[index] = 0;
    for (unsigned i = 0; i < segment->n_layers; i++) {
        struct pxi_cached_layer *layer = &segment->layers[i];
        if (layer->sums[index] && !layer->n_pins[index] &&
            erase (cache, pxi_layer_offset (i + 1, address), PXI_PAGE)) {
            layer->sums[index] = 0;
            cache->size_bytes -= PXI_PAGE;
        }
    }
}

void pxi_page_cache_trim (pxi_page_cache *cache, const pxi_region *regions, size_t n_regions)
{
    for (pxi_cached *segment = cache->segments; segment; segment = segment->next) {
        if (segment->address >= PXI_SANDBOX_BEGIN && segment->address < PXI_SANDBOX_END)
            continue;
        for (uint64_t at = segment->address; at < segment->address + PXI_SEGMENT;) {
            const pxi_region *region = pxi_region_find (regions, n_regions, at);
            const bool is_kept = region && (region->flags & PROT_READ);
            if (!is_kept)
                discard (cache, segment, at);
            at = is_kept ? region->end : at + PXI_PAGE;
        }
    }
}
