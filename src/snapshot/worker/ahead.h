/* Which pages a worker fetches before items touch them. These guesses affect only speed. No I/O. */
#ifndef PXI_SNAPSHOT_WORKER_AHEAD_H
#define PXI_SNAPSHOT_WORKER_AHEAD_H

#include "base/map.h"
#include "snapshot/format.h"

/* A segment that a loop has used lately. */
typedef struct pxi_use {
    struct pxi_use *next;
    uint64_t address;
    uint64_t begin, end;         /* the units that have used it */
    uint64_t call, fetched_call; /* in which they did, and in which it was last fetched ahead */
} pxi_use;

typedef struct pxi_footprint {
    struct pxi_footprint *next;
    uint64_t site, snapshot, n_calls;
    pxi_map by_address;
    pxi_use *uses;
} pxi_footprint;

enum { PXI_WISHES_MAX = 256 };

typedef struct pxi_ahead {
    uint64_t trip_ns; /* the shortest time of a question; 0 = none was asked */
    uint64_t page_ns; /* time to receive a page, smoothed; 0 = unknown */
    pxi_footprint *footprints;
    pxi_map n_scattered; /* misses far from other pages, by area */
    pxi_extent wishes[PXI_WISHES_MAX];
    size_t n_wishes;
    pxi_extent stream; /* around the last miss, if that continued a long run of pages */
} pxi_ahead;

/* A page that an item needs, and that the copy is missing. */
typedef struct pxi_miss {
    uint64_t page;
    const pxi_region *region;
    uint64_t earlier_bytes; /* that the same chunk has missed */
    /* Return how many bytes of an extent the copy has. */
    uint64_t (*count) (const void *copy, pxi_extent pages);
    const void *copy;
} pxi_miss;

void pxi_ahead_init (pxi_ahead *ahead);
void pxi_ahead_fini (pxi_ahead *ahead);

/* Note that an answer with `n_pages` pages has taken this time since its question or the previous answer. */
void pxi_ahead_measure (pxi_ahead *ahead, size_t n_pages, uint64_t took_ns, bool is_first);
/* Return how many pages arrive in about this time: at least a few, and at most `n_max`. */
size_t pxi_ahead_pages_in (const pxi_ahead *ahead, uint64_t duration_ns, size_t n_max);

/* Return the pages to fetch at once, and wish for more if items seem to read all of a table. */
pxi_extent pxi_ahead_miss (pxi_ahead *ahead, const pxi_miss *miss);
void pxi_ahead_wish (pxi_ahead *ahead, pxi_extent pages);
/* Take up to `n_max` wished pages, within one segment. False: there are none. */
bool pxi_ahead_next (pxi_ahead *ahead, size_t n_max, pxi_extent *pages);

/* Return the footprint of a chunk's loop. NULL = out of memory. */
pxi_footprint *pxi_ahead_footprint (pxi_ahead *ahead, const pxi_loop_chunk *chunk);
/* Note that a chunk uses the segment with an address of this region. */
void pxi_footprint_add (pxi_footprint *footprint, const pxi_loop_chunk *chunk, uint64_t address,
                        const pxi_region *region);

typedef enum pxi_fetch_time { PXI_FETCH_NEVER, PXI_FETCH_LATER, PXI_FETCH_NOW } pxi_fetch_time;

/* Return when to fetch a segment for a chunk, which is PXI_FETCH_NOW at most once in each call of the loop. With
 * `may_defer`, the segments of large arrays can wait until the chunk runs. */
pxi_fetch_time pxi_footprint_take (const pxi_footprint *footprint, pxi_use *use,
                                   const pxi_loop_chunk *chunk, bool may_defer);

#endif
