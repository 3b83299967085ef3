/* The sender allocates by first fit, which keeps the pages in use few. The receiver frees a block by setting the flag
 * of its first granule, so freeing needs no message. */
#include "agent/process/arena.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "base/compat.h"
#include "base/descriptor.h"

enum { TO_EXECUTOR, TO_AGENT, HALVES };
enum { HALF_SIZE = PXI_ARENA_GRANULES * PXI_ARENA_GRANULE, PAGE_SIZE_MAX = 64 << 10 };

typedef struct layout {
    atomic_uchar is_attached;
    atomic_uchar is_freed[HALVES][PXI_ARENA_GRANULES];
    char padding[PAGE_SIZE_MAX - 1 - HALVES * PXI_ARENA_GRANULES]; /* the halves begin at a page */
    char halves[HALVES][HALF_SIZE];
} layout;

struct pxi_arena {
    pxi_bytes *mapping;
    int sends;                            /* the half */
    bool was_used;                        /* since the last trim */
    uint32_t n_filled;                    /* granules of that half that have their pages */
    uint16_t lengths[PXI_ARENA_GRANULES]; /* of its blocks, by their first granule */
};

/* A block that the executor uses in place. */
typedef struct loan {
    pxi_bytes *mapping;
    atomic_uchar *is_freed;
} loan;

static layout *layout_of (const pxi_arena *arena)
{
    return pxi_bytes_data (arena->mapping);
}

static void unmap (void *shared)
{
    munmap (shared, sizeof (layout));
}

static pxi_arena *map (int fd, int sends)
{
    void *shared = mmap (NULL, sizeof (layout), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED)
        return NULL;
    pxi_arena *arena = calloc (1, sizeof *arena);
    if (!arena || !(arena->mapping = pxi_bytes_borrow (shared, sizeof (layout), unmap, shared))) {
        unmap (shared);
        free (arena);
        return NULL;
    }
    arena->sends = sends;
    return arena;
}

static bool is_unlimited (int resource)
{
    struct rlimit limit;
    return getrlimit (resource, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY;
}

/* Limited address space is better spent on tasks, and a file that exceeds its limit raises SIGXFSZ. */
pxi_arena *pxi_arena_create (int *fd)
{
    if (!is_unlimited (RLIMIT_AS) || !is_unlimited (RLIMIT_FSIZE))
        return NULL;
    *fd = pxi_standard_avoid (memfd_create ("payloads", MFD_CLOEXEC | MFD_ALLOW_SEALING));
    bool is_sealed = *fd >= 0 && ftruncate (*fd, sizeof (layout)) == 0 &&
                     fcntl (*fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0;
    pxi_arena *arena = is_sealed ? map (*fd, TO_EXECUTOR) : NULL;
    if (arena)
        madvise (layout_of (arena), sizeof (layout), MADV_DONTFORK);
    else
        pxi_descriptor_close (*fd);
    return arena;
}

pxi_arena *pxi_arena_attach (int fd)
{
    pxi_arena *arena = is_unlimited (RLIMIT_AS) ? map (fd, TO_AGENT) : NULL;
    if (arena)
        atomic_store (&layout_of (arena)->is_attached, true);
    return arena;
}

void pxi_arena_free (pxi_arena **arena)
{
    if (*arena)
        pxi_bytes_release ((*arena)->mapping);
    free (*arena);
    *arena = NULL;
}

/* ---- sending --------------------------------------------------------------------------------- */

static int32_t find_room (pxi_arena *arena, uint32_t n)
{
    atomic_uchar *is_freed = layout_of (arena)->is_freed[arena->sends];
    for (uint32_t first = 0, at = 0; first + n <= PXI_ARENA_GRANULES;) {
        if (at == first + n)
            return (int32_t)first;
        if (arena->lengths[at] && atomic_exchange (&is_freed[at], false))
            arena->lengths[at] = 0;
        if (arena->lengths[at])
            first = at += arena->lengths[at];
        else
            at++;
    }
    return PXI_ARENA_NONE;
}

/* One call is faster than a fault for each page, and reports a lack of memory. Linux before 5.14 does not have it. */
static bool fill (pxi_arena *arena, uint32_t end)
{
    enum { EACH = PAGE_SIZE_MAX / PXI_ARENA_GRANULE };
    if (end <= arena->n_filled)
        return true;
    end += -end % EACH;
    if (madvise (layout_of (arena)->halves[arena->sends] + arena->n_filled * PXI_ARENA_GRANULE,
                 (end - arena->n_filled) * PXI_ARENA_GRANULE, MADV_POPULATE_WRITE) != 0 &&
        errno != EINVAL)
        return false;
    arena->n_filled = end;
    return true;
}

int32_t pxi_arena_put (pxi_arena *arena, const pxi_bytes *bytes)
{
    size_t size = pxi_bytes_size (bytes);
    if (!arena || size < PXI_ARENA_GRANULE || size > HALF_SIZE ||
        !atomic_load (&layout_of (arena)->is_attached))
        return PXI_ARENA_NONE;
    uint32_t n = (uint32_t)((size + PXI_ARENA_GRANULE - 1) / PXI_ARENA_GRANULE);
    int32_t first = find_room (arena, n);
    if (first == PXI_ARENA_NONE || !fill (arena, (uint32_t)first + n))
        return PXI_ARENA_NONE;
    arena->lengths[first] = (uint16_t)n;
    arena->was_used = true;
    memcpy (layout_of (arena)->halves[arena->sends] + first * PXI_ARENA_GRANULE,
            pxi_bytes_data (bytes), size);
    return first;
}

/* ---- receiving ------------------------------------------------------------------------------- */

bool pxi_arena_is_block (const pxi_arena *arena, uint64_t first, uint64_t size)
{
    return arena && first < PXI_ARENA_GRANULES && size <= HALF_SIZE - first * PXI_ARENA_GRANULE;
}

static void give_back (void *owner)
{
    loan *ended = owner;
    atomic_store (ended->is_freed, true);
    pxi_bytes_release (ended->mapping);
    free (ended);
}

pxi_bytes *pxi_arena_take (pxi_arena *arena, uint32_t first, size_t size)
{
    char *block = layout_of (arena)->halves[!arena->sends] + first * PXI_ARENA_GRANULE;
    atomic_uchar *is_freed = &layout_of (arena)->is_freed[!arena->sends][first];
    arena->was_used = true;
    if (arena->sends == TO_EXECUTOR) {
        pxi_bytes *copy = pxi_bytes_copy (block, size);
        atomic_store (is_freed, true);
        return copy;
    }
    loan *made = malloc (sizeof *made);
    pxi_bytes *bytes = made ? pxi_bytes_borrow (block, size, give_back, made) : NULL;
    if (bytes)
        *made = (loan){pxi_bytes_acquire (arena->mapping), is_freed};
    else
        free (made);
    return bytes;
}

bool pxi_arena_trim (pxi_arena *arena)
{
    if (!arena || !arena->was_used)
        return false;
    madvise (layout_of (arena)->halves, sizeof layout_of (arena)->halves, MADV_REMOVE);
    arena->was_used = false;
    arena->n_filled = 0;
    return true;
}
