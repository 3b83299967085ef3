/* The parallel loops in a program's code, and what their calls have shown. One thread at a time changes them, and any
 * thread may report. */
#ifndef PXI_SNAPSHOT_SITE_H
#define PXI_SNAPSHOT_SITE_H

#include <stdatomic.h>
#include <stdbool.h>

#include <peerexec/loop.h>

#include "base/log.h"

enum { PXI_SITE_BUCKETS = 64 };

typedef struct pxi_site {
    struct pxi_site *next;          /* in its bucket */
    struct pxi_site *_Atomic later; /* in the order of their first calls */
    void (*code) (void);
    int64_t line;
    char point[PX_POINT_SIZE_MAX + 1];
    double item_ns;           /* slot time of an item in the last call; 0 = unknown */
    uint64_t sizes;           /* for pxi_payoff_is_new_size () */
    uint32_t pause, n_paused; /* calls that stay local after a stop, and those left of them */
    bool has_warned;
    bool needs_pause; /* a round has stopped that began while items were running */
    _Atomic uint64_t n_calls, n_items, n_remote_items;
    char name[];
} pxi_site;

/* All 0 = there are none. */
typedef struct pxi_sites {
    pxi_site *buckets[PXI_SITE_BUCKETS], *_Atomic first, *last;
} pxi_sites;

/* Return the site of a loop, which is added if it is new. NULL = out of memory. */
pxi_site *pxi_sites_find (pxi_sites *sites, const px_loop *def);
/* Count a call that has ended. */
void pxi_site_count (pxi_site *site, uint64_t n_items, uint64_t n_remote_items);
/* Log a line of --px-report for each site. */
void pxi_sites_report (const pxi_sites *sites, pxi_log_sink *log);

#endif
