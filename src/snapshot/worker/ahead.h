/* Which pages a worker fetches before items touch them. These guesses affect only speed. No I/O. */
#ifndef PXI_SNAPSHOT_WORKER_AHEAD_H
#define PXI_SNAPSHOT_WORKER_AHEAD_H

#include "base/map.h"
#include "snapshot/format.h"

/* Linux maps this much around a page that is touched. */
enum { PXI_BLOCK = 16 * PXI_PAGE, PXI_SEGMENT_BLOCKS = PXI_SEGMENT / PXI_BLOCK };

/* A segment that a loop has used lately. */
typedef struct pxi_use {
    struct pxi_use *next;
    uint64_t address;
    uint64_t begin, end;         /* the units that have used it */
    uint64_t call, fetched_call; /* in which they did, and in which it was last fetched ahead */
    uint8_t n_trusted[PXI_SEGMENT_BLOCKS]; /* calls for which each block still counts as used */
} pxi_use;

typedef struct pxi_footprint {
    struct pxi_footprint *next;
    uint64_t site, snapshot, n_calls;
    pxi_map by_address;
    pxi_use *uses;
} pxi_footprint;

enum { PXI_WISHES_MAX = 256 };

typedef struct pxi_ahead {
    uint64_t trip_ns;       /* the shortest time of a question; 0 = none was asked */
    uint64_t page_ns;       /* time to receive a page, smoothed; 0 = unknown */
    uint32_t n_workers;     /* of the last snapshot */
    uint32_t n_lost_pieces; /* in a row, whose loops have ended before they arrived */
    uint64_t
        guessed_bytes; /* of the segments that it has fetched early, because hosts relay them */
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
    uint64_t n_earlier;     /* such misses */
    bool is_warm;           /* the worker has run the loop in earlier calls */
    bool has_changed;       /* the worker has had an earlier version */
    /* Return how many bytes of an extent the copy has. */
    uint64_t (*count) (const void *copy, pxi_extent pages);
    const void *copy;
} pxi_miss;

void pxi_ahead_init (pxi_ahead *ahead);
void pxi_ahead_fini (pxi_ahead *ahead);

/* Note that an answer with `n_pages` pages has taken this time since its question or the previous answer. */
void pxi_ahead_measure (pxi_ahead *ahead, size_t n_pages, uint64_t took_ns, bool is_first);
/* Return whether the worker prefers large pieces, because other hosts can relay only those. */
bool pxi_ahead_relays (const pxi_ahead *ahead);
/* Return how many pages to fetch in about this time: at least a few, and at most `n_max`. */
size_t pxi_ahead_pages_in (const pxi_ahead *ahead, uint64_t duration_ns, size_t n_max);

/* Return the pages to fetch at once, and wish for more if items seem to read all of a table. */
pxi_extent pxi_ahead_miss (pxi_ahead *ahead, const pxi_miss *miss);
void pxi_ahead_wish (pxi_ahead *ahead, pxi_extent pages);
/* Take up to `n_max` wished pages, within one segment. False: there are none. */
bool pxi_ahead_next (pxi_ahead *ahead, size_t n_max, pxi_extent *pages);

/* Return the footprint of a chunk's loop. NULL = out of memory. */
pxi_footprint *pxi_ahead_footprint (pxi_ahead *ahead, const pxi_loop_chunk *chunk);
/* The same for a loop that may have none. */
pxi_footprint *pxi_ahead_find_footprint (const pxi_ahead *ahead, uint64_t site);
/* Note that a chunk uses the segment with an address of this region. NULL = out of memory. */
pxi_use *pxi_footprint_add (pxi_footprint *footprint, const pxi_loop_chunk *chunk, uint64_t address,
                            const pxi_region *region);
/* Note that items have touched the block with an address. */
void pxi_use_touch (pxi_use *use, uint64_t address);

typedef enum pxi_fetch_time { PXI_FETCH_NEVER, PXI_FETCH_LATER, PXI_FETCH_NOW } pxi_fetch_time;

/* Return when to fetch a segment for a chunk, which is PXI_FETCH_NOW at most once in each call of the loop. With
 * `may_defer`, the segments of large arrays can wait until the chunk runs. */
pxi_fetch_time pxi_footprint_take (const pxi_footprint *footprint, pxi_use *use,
                                   const pxi_loop_chunk *chunk, bool may_defer);

#endif
