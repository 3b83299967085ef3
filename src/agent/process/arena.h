/* Memory that the agent shares with one executor process, for large payloads. Its pages are reused, since new ones cost
 * more than a copy.
 *
 * Each direction has one half. The sender copies a payload into a free block, and names the block in its frame. The
 * executor uses the payload in place. The agent copies it out, because tasks can overwrite the whole arena. The agent
 * also creates the file and seals its size, and takes no offset or length from the shared memory.
 *
 * One thread at a time uses each end. Any thread may release a payload. */
#ifndef PXI_AGENT_PROCESS_ARENA_H
#define PXI_AGENT_PROCESS_ARENA_H

#include "base/bytes.h"

enum {
    PXI_ARENA_GRANULE = 32 << 10, /* a smaller payload is cheaper in the socket */
    PXI_ARENA_GRANULES = 2048,    /* of each half */
    PXI_ARENA_NONE = -1,
};

typedef struct pxi_arena pxi_arena;

/* Create the agent's end, and the file for the executor. NULL = the system or a resource limit does not allow it. */
pxi_arena *pxi_arena_create (int *fd);
/* Open the executor's end. `fd` stays the caller's. NULL = it cannot be mapped, and then neither end uses it. */
pxi_arena *pxi_arena_attach (int fd);
/* Payloads that are still in use keep the mapping. NULL inside is fine. */
void pxi_arena_free (pxi_arena **arena);

/* Copy a payload into a block, and return its first granule. PXI_ARENA_NONE = it has to use the socket. */
int32_t pxi_arena_put (pxi_arena *arena, const pxi_bytes *bytes);
/* Return whether the other end could have put such a block. */
bool pxi_arena_is_block (const pxi_arena *arena, uint64_t first, uint64_t size);
/* Return the payload of a block. NULL = out of memory. */
pxi_bytes *pxi_arena_take (pxi_arena *arena, uint32_t first, size_t size);
/* Give all pages back to the system, when no payload is in use. Return whether there were any. */
bool pxi_arena_trim (pxi_arena *arena);

#endif
