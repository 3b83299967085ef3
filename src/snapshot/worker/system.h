/* A worker's sources for the pages of system libraries: its own file, or its cache on disk. A page from either is only
 * a candidate, until the submitter has compared its checksum. So a different or damaged file costs only a transfer. */
#ifndef PXI_SNAPSHOT_WORKER_SYSTEM_H
#define PXI_SNAPSHOT_WORKER_SYSTEM_H

#include <peerexec/task.h>

#include "snapshot/worker/cache.h"

/* The libraries of the snapshots that have one signature. All 0 = none are known. */
typedef struct pxi_libraries {
    uint64_t signature;
    size_t n, n_visited; /* by pxi_libraries_next_runtime () */
    struct pxi_library_source *all;
} pxi_libraries;

/* Replace the libraries. Without memory, there are none. */
void pxi_libraries_set (pxi_libraries *libraries, uint64_t signature, const pxi_library *all,
                        size_t n);
void pxi_libraries_clear (pxi_libraries *libraries);

/* In the functions below, NULL stands for no libraries. */
bool pxi_libraries_contain (const pxi_libraries *libraries, uint64_t address);
/* Get the next library of the language's runtime that no call has returned. False: there is none. */
bool pxi_libraries_next_runtime (pxi_libraries *libraries, pxi_extent *pages);
/* Put the candidates `around` a page into the page cache, as far as they are in the same library and it has none. */
void pxi_libraries_load (pxi_libraries *libraries, px_task *task, pxi_page_cache *cache,
                         uint64_t page, pxi_extent around);
/* Return whether a page is in a library, and was not looked for yet. */
bool pxi_libraries_may_have (const pxi_libraries *libraries, uint64_t address);
/* Note the checksum that the submitter has confirmed, and keep the page on disk unless `sent` is NULL. */
void pxi_libraries_confirm (pxi_libraries *libraries, px_task *task, const pxi_page_key *key,
                            pxi_page_sum page, const void *sent);
/* Return that checksum, which holds in all snapshots with the signature; 0 = there is none. */
uint64_t pxi_libraries_sum (const pxi_libraries *libraries, uint64_t address);

#endif
