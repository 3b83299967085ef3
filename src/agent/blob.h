/* Payloads by handle: the core names them, the agent holds them. An input is a pair (specification
 * of the job, input bytes), a result a pair (value, chain) with its code, a shared input `second` alone.
 * One thread, the loop's. */
#ifndef PXI_AGENT_BLOB_H
#define PXI_AGENT_BLOB_H

#include "base/bytes.h"
#include "core/message.h"

typedef struct pxi_blob {
    pxi_bytes *first;  /* specification, or value */
    pxi_bytes *second; /* input, or chain */
    uint32_t code;     /* px_err of a result; number of a subtask whose input this is, or 0 */
} pxi_blob;

/* A handle is a place and how often it has been used before: one that is gone is never another's. */
typedef struct pxi_blobs {
    struct pxi_blob_place *places;
    uint32_t n_places, n_used;
    uint32_t free; /* first free place, from 1; 0 = none */
} pxi_blobs;

void pxi_blobs_init (pxi_blobs *blobs);
/* Releases what is left: the core that named it is gone. */
void pxi_blobs_fini (pxi_blobs *blobs);

/* Keep a payload, and return its handle. Takes both references in every case. 0 = out of memory, or over the limit. */
uint64_t pxi_blobs_put (pxi_blobs *blobs, pxi_blob blob);
/* Return the payload without giving up its references; all zero for handle 0 and unknown ones. */
pxi_blob pxi_blobs_get (const pxi_blobs *blobs, uint64_t handle);
/* Return the payload with its references, which are the caller's. The handle is gone. */
pxi_blob pxi_blobs_take (pxi_blobs *blobs, uint64_t handle);
void pxi_blobs_forget (pxi_blobs *blobs, uint64_t handle);
/* Put equal bytes in place of a value, if the payload is still there. The reference stays the caller's. */
void pxi_blobs_replace (pxi_blobs *blobs, uint64_t handle, pxi_bytes *first);
uint32_t pxi_blobs_count (const pxi_blobs *blobs);

/* Return the name of shared bytes, which is the same at all peers. Reads all bytes: about a millisecond each. */
pxi_shared_name pxi_blob_shared_name (const pxi_bytes *bytes);
/* Return a digest in a word, never 0. */
uint64_t pxi_blob_digest (const pxi_bytes *bytes);

#endif
