/* The pages that a worker has of one program. A version of a page is known by its address and checksum, so any snapshot
 * that contains it can use it: a later one, or a sibling. Several versions of a page lie in different layers of one
 * file in memory. That file has no name, so it disappears with the job or the process. */
#ifndef PXI_SNAPSHOT_WORKER_CACHE_H
#define PXI_SNAPSHOT_WORKER_CACHE_H

#include "base/map.h"
#include "snapshot/page_sum.h"

/* The versions of the pages of one segment. */
typedef struct pxi_cached {
    struct pxi_cached *next;
    uint64_t address;
    unsigned n_layers;
    bool has_changed; /* some page has had several versions */
    struct pxi_cached_layer {
        uint64_t sums[PXI_SEGMENT_PAGES]; /* 0 = unused */
        uint16_t n_pins[PXI_SEGMENT_PAGES];
    } * layers; /* from layer 1 on */
    /* sum of the version that the next snapshot probably has; 0 = none */
    uint64_t latest[PXI_SEGMENT_PAGES];
} pxi_cached;

typedef struct pxi_page_cache {
    int fd; /* -1 = none yet */
    pxi_map by_address;
    pxi_cached *segments;
    uint64_t size_bytes; /* with pages of zeros, which take memory once they are read */
    pxi_page_key key;
} pxi_page_cache;

void pxi_page_cache_init (pxi_page_cache *cache);
/* Discard all pages. The cache can be used again. */
void pxi_page_cache_clear (pxi_page_cache *cache);
/* Return the segment that contains an address, which is added if it is new. NULL: errno says why there is none. */
pxi_cached *pxi_page_cache_segment_at (pxi_page_cache *cache, uint64_t address);
/* Return the layer with this version of a page, or PXI_LAYER_NONE. */
unsigned pxi_page_cache_find (const pxi_cached *segment, pxi_page_sum page);
/* Return whether the cache has some version of a page, even one that is known to be outdated. */
static inline bool pxi_page_cache_has_any (const pxi_cached *segment, uint64_t address)
{
    return segment->n_layers && segment->layers->sums[PXI_PAGE_INDEX (address)];
}

/* Work as pxi_page_cache_find (), but first copy the page to its neighbour's layer if that is lower and free.
 * Alternating layers would need a mapping for each page. */
unsigned pxi_page_cache_find_beside (pxi_page_cache *cache, pxi_cached *segment, pxi_page_sum page,
                                     unsigned neighbour);
/* Add a version of a page, in place of one that is not pinned, and return its layer. `bytes` NULL = zeros.
 * PXI_LAYER_NONE: out of memory. */
unsigned pxi_page_cache_store (pxi_page_cache *cache, pxi_cached *segment, uint64_t address,
                               const void *bytes);
/* Discard the pages that the program no longer has, or has excluded, unless they are pinned. */
void pxi_page_cache_trim (pxi_page_cache *cache, const pxi_region *regions, size_t n_regions);

#endif
