/* The one routine that measures the cache and removes entries from it, least recently used first. An entry is a file or
 * directory in the subdirectory of a kind. Any thread, and any number of processes at once; each call may wait for the
 * disk. */
#ifndef PXI_STORE_EVICTION_H
#define PXI_STORE_EVICTION_H

#include <stdint.h>

#include "store/locator.h"

enum { PXI_CACHE_ENTRY_BYTES = 4096 }; /* the least that a file counts */
#define PXI_CACHE_ALL_KINDS ((1U << PXI_CACHE_KINDS) - 1)

/* Open an entry, and keep it from eviction until all copies of the descriptor are closed. -1: errno says why. */
int pxi_cache_use (const char *path);
/* Lock an entry against all other users, for a process that is about to remove it, which closes the descriptor. -1: the
 * entry is in use or gone. */
int pxi_cache_claim (const char *path);
/* Remove a file unless others use it. */
void pxi_cache_drop (const char *path);

typedef struct pxi_cache_size {
    uint64_t bytes, n_entries;
} pxi_cache_size;

/* Sizes by kind. `in_use` is a part of `kept`. */
typedef struct pxi_cache_report {
    pxi_cache_size kept[PXI_CACHE_KINDS], in_use[PXI_CACHE_KINDS], removed[PXI_CACHE_KINDS];
    int error;             /* the first errno of a listing or removal; 0 = none */
    char failed[PATH_MAX]; /* the path with that error */
} pxi_cache_report;

pxi_cache_size pxi_cache_sum (const pxi_cache_size sizes[PXI_CACHE_KINDS]);

typedef enum pxi_eviction_mode {
    PXI_EVICT_NOTHING,
    PXI_EVICT_OLD, /* what has expired or was left incomplete, and then what `excess` asks for */
    PXI_EVICT_ALL,
} pxi_eviction_mode;

typedef struct pxi_eviction {
    unsigned kinds; /* a bit for each kind */
    pxi_eviction_mode mode;
    /* Return how many bytes to remove, given the bytes that are in use and the others. NULL = none. */
    uint64_t (*excess) (void *context, uint64_t in_use, uint64_t unused);
    void *context;
} pxi_eviction;

/* Evict from a root, and fill in a report. Entries that are in use stay in every mode. */
void pxi_cache_evict (const char *root, const pxi_eviction *plan, pxi_cache_report *report);
/* The same for one subdirectory alone. Return whether entries are left. */
bool pxi_cache_sweep (const pxi_cache *cache, pxi_eviction_mode mode);

#endif
