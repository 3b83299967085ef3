/* The one size limit of a cache root, which all its kinds share, and the decision when to evict. Any thread, and any
 * number of processes at once. An eviction lists the whole root, so no event loop should make these calls. */
#ifndef PXI_STORE_BUDGET_H
#define PXI_STORE_BUDGET_H

#include "store/eviction.h"

#define PXI_CACHE_LIMIT_VARIABLE "PEEREXEC_CACHE_LIMIT"
#define PXI_CACHE_LIMIT_WANTED "expected a size of at least 1M, such as 500M or 20G"

typedef enum pxi_limit_source {
    PXI_LIMIT_DEFAULT,
    PXI_LIMIT_FILE,
    PXI_LIMIT_VARIABLE,
} pxi_limit_source;

typedef struct pxi_cache_limit {
    uint64_t bytes;
    pxi_limit_source source;
} pxi_cache_limit;

/* Read a size such as 500M or 1.5G, in powers of 1024. A number alone means MiB. */
bool pxi_cache_limit_read (const char *text, uint64_t *bytes);
/* Return the limit of a root that holds `used` bytes. An invalid setting is ignored, and described in `why`, which
 * otherwise stays as it is and may be NULL. */
pxi_cache_limit pxi_cache_limit_of (const char *root, uint64_t used, char *why);
/* Store the limit of a root; 0 = the default. False: errno says why. */
bool pxi_cache_limit_set (const char *root, uint64_t bytes);

/* Account for bytes that are added to a subdirectory, and evict if its root has grown beyond the limit. Most calls take
 * a few system calls. */
void pxi_cache_add (const pxi_cache *cache, uint64_t bytes);
/* Call this after a write of `bytes` has failed: it evicts if errno says that the disk or quota is full. Return whether
 * it has removed something. errno stays. */
bool pxi_cache_make_room (const pxi_cache *cache, uint64_t bytes);
/* Evict now if a root is beyond its limit. */
void pxi_cache_trim (const char *root, pxi_cache_report *report);

#endif
