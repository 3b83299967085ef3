/* Where the cache is. A cache directory, or root, has one subdirectory for each kind of entry. store/budget.h limits
 * the size of a root, and store/eviction.h removes its entries. Any thread. */
#ifndef PXI_STORE_LOCATOR_H
#define PXI_STORE_LOCATOR_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include <peerexec/error.h>

typedef enum pxi_cache_kind {
    PXI_CACHE_PROGRAMS,
    PXI_CACHE_FILES,
    PXI_CACHE_BLOCKS,
    PXI_CACHE_OPENCL,
    PXI_CACHE_RECALL,
    PXI_CACHE_PACKED,
    PXI_CACHE_BUNDLES,
    PXI_CACHE_SOFTWARE, /* nothing writes these two any more; they remain so that eviction empties them */
    PXI_CACHE_COMMANDS,
    PXI_CACHE_KINDS, /* the kinds below cannot be fetched again, and are never counted or evicted */
    PXI_CACHE_ATTACHED = PXI_CACHE_KINDS,
    PXI_CACHE_ACCOUNTS,
    PXI_CACHE_JOB_IDS,
    PXI_CACHE_JOURNALED, /* the programs of a journal, in its own directory */
} pxi_cache_kind;

/* The subdirectory of one kind. */
typedef struct pxi_cache {
    char folder[PATH_MAX]; /* absolute; "" = none could be made */
    pxi_cache_kind kind;
} pxi_cache;

/* Return the name of a kind's subdirectory. */
const char *pxi_cache_name (pxi_cache_kind kind);

/* Find or create the subdirectory in the first root that only this user can write to. PX_ESYSTEM: there is none; `why`
 * as for pxi_fail (). */
px_err pxi_cache_open (pxi_cache *cache, pxi_cache_kind kind, char *why);
/* The same in a given root, which may be relative. */
px_err pxi_cache_open_in (pxi_cache *cache, const char *root, pxi_cache_kind kind, char *why);
/* The same in the first temporary directory that is usable, for a caller that cannot use the usual root. */
bool pxi_cache_open_spare (pxi_cache *cache, pxi_cache_kind kind);
/* Return whether a subdirectory has free space, and allows running programs if its kind needs that. */
bool pxi_cache_is_usable (const pxi_cache *cache);

void pxi_cache_root (const pxi_cache *cache, char root[PATH_MAX]);
/* Write the root that the environment names, which need not exist. False: it names none. */
bool pxi_cache_main_root (char root[PATH_MAX]);
/* Write the root in $TMPDIR, or else in /tmp, which need not exist. */
void pxi_cache_temporary_root (char root[PATH_MAX]);

enum { PXI_CACHE_ROOTS_MAX = 7 };

/* List each existing root of this user once, the main root first, and return their number. Creates nothing. */
size_t pxi_cache_list_roots (char roots[PXI_CACHE_ROOTS_MAX][PATH_MAX]);

#endif
