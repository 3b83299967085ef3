/* Files of programs that other peers have brought, kept on disk by their digest: who runs the same program again need
 * not bring it again. One folder for each user; several peers may use it at once. Any thread. */
#ifndef PXI_STORE_CACHE_H
#define PXI_STORE_CACHE_H

#include <limits.h>
#include <stdbool.h>

#include "base/digest.h"
#include "store/budget.h"

#define PXI_PROGRAM_BYTES_MAX (UINT64_C (1) << 30) /* of a program with its files */

/* Find a file whose digest begins with `key`, and read it to see that it is whole. */
bool pxi_cache_find (const pxi_cache *cache, uint64_t key, char path[PATH_MAX], pxi_digest *digest);

/* Return whether the file is there, without reading it. */
bool pxi_cache_has (const pxi_cache *cache, const pxi_digest *digest);
/* Remove the files whose keys `is_needed` does not want. For a cache that one process uses. */
void pxi_cache_remove (const pxi_cache *cache, bool (*is_needed) (void *context, uint64_t key),
                       void *context);

/* Write the path of a file in the folder. */
void pxi_cache_path (const pxi_cache *cache, const char *name, char path[PATH_MAX]);

/* Say with errno why no file can be kept in the folder. PX_ESYSTEM. */
px_err pxi_cache_fail (const pxi_cache *cache, char *why);

typedef struct pxi_begun { /* a file that is being written: locked */
    char path[PATH_MAX];
    int fd;
} pxi_begun;

/* Begin a file. Either of the next two calls ends it. PX_ESYSTEM, with `why`. */
px_err pxi_cache_begin (const pxi_cache *cache, pxi_begun *begun, char *why);
void pxi_cache_forget (const pxi_begun *begun);
/* Keep it. The caller accounts for it with pxi_cache_add (). PX_ESYSTEM, with `why`. */
px_err pxi_cache_end (const pxi_cache *cache, const pxi_begun *begun, const pxi_digest *digest,
                      char path[PATH_MAX], char *why);

/* ---- files that come in parts ----------------------------------------------------------------- */

/* A program or file that comes from other peers: until it is whole, it lies in the folder of the cache under another
 * name. One thread for each of them. */
typedef struct pxi_coming pxi_coming;

/* Begin a file whose digest begins with `key`. `cache` outlives it. `why` as for pxi_fail (). PX_EAGAIN another process
 * has begun it, and *others_bytes of it are there; never if `alone`, which begins it anyway; PX_ESYSTEM, PX_ENOMEM. */
px_err pxi_coming_new (const pxi_cache *cache, uint64_t key, bool alone, pxi_coming **coming_p,
                       uint64_t *others_bytes, char *why);
uint64_t pxi_coming_key (const pxi_coming *coming);
/* PX_ETOOBIG: no program of this size can be shipped. */
px_err pxi_coming_fits (uint64_t file_bytes, char *why);
/* Take room on the disk for the whole file, if its file system can. On a full disk, this evicts other entries.
 * PX_ESYSTEM: there is no room. */
px_err pxi_coming_reserve (pxi_coming *coming, uint64_t file_bytes, char *why);
bool pxi_coming_is_reserved (const pxi_coming *coming);
/* The file is named by a nonce (base/digest.h), so there is nothing to compare a digest with. */
void pxi_coming_skip_digest (pxi_coming *coming);
/* Write a part. The first `here_bytes` of the file are there then. PX_ESYSTEM. */
px_err pxi_coming_add (pxi_coming *coming, uint64_t offset, const void *bytes, size_t size,
                       uint64_t here_bytes, char *why);
/* All parts are there: put the file into the cache. *coming_p is NULL then, whatever is returned.
 * PX_EMALFORMED the digest of the file does not begin with the key; PX_ESYSTEM. */
px_err pxi_coming_end (pxi_coming **coming_p, pxi_digest *digest, char path[PATH_MAX], char *why);
/* All parts are there: hand the file over, open and locked, to be renamed. *coming_p is NULL then, whatever is
 * returned. PX_EMALFORMED: it is not the file of this digest. */
px_err pxi_coming_hand_over (pxi_coming **coming_p, const pxi_digest *digest, pxi_begun *begun,
                             char *why);
/* Remove what has come. */
void pxi_coming_drop (pxi_coming **coming_p);

#endif
