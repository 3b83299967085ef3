/* Buffers are appended to a segment: an unlinked file that is mapped once, beyond its current end. Each buffer begins
 * at a page, so that a hole can be punched in its place when it is released. A segment is removed with its last buffer.
 *
 * A new segment is as large as all others together, within bounds. So the number of mappings grows logarithmically up
 * to SEGMENT_MAX, and the address space stays proportional to the data. On a file system without holes, such as NFS 3,
 * one buffer keeps the space of its whole segment, so segments have the minimum size there.
 *
 * Releasing a buffer only pushes it on a stack. Closing a branch releases up to PXI_DATA_MAX buffers in the event loop,
 * which must not wait for as many system calls. */
#include "store/spill.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"

enum { RESERVE_PART = 20 }; /* fraction of the disk that stays free, up to RESERVE_BYTES */
#define RESERVE_BYTES (UINT64_C (4) << 30)
#define SEGMENT_MIN (UINT64_C (16) << 20)
#define SEGMENT_MAX (UINT64_C (1) << 30)

typedef struct segment {
    char *start;
    size_t capacity, used; /* in bytes, multiples of the page size */
    uint32_t n_extents;    /* including released ones that have not been trimmed */
} segment;

/* The pages of one buffer. */
typedef struct extent {
    pxi_spill *spill;
    segment *within;
    size_t offset, size;
    struct extent *next; /* on the stack of released extents */
} extent;

struct pxi_spill {
    const char *folder;
    segment *current;  /* segment that takes new buffers; NULL = none */
    int fd;            /* file of the current segment; -1 = none */
    uint64_t capacity; /* bytes of all segments */
    atomic_uint n_extents;
    _Atomic (extent *) released;
};

bool pxi_spill_has_room (const char *folder, uint64_t size)
{
    struct statvfs disk;
    if (statvfs (folder, &disk) != 0)
        return false;
    uint64_t reserve =
        pxi_min ((uint64_t)disk.f_blocks * disk.f_frsize / RESERVE_PART, RESERVE_BYTES);
    errno = ENOSPC;
    return (uint64_t)disk.f_bavail * disk.f_frsize >= reserve + size;
}

/* ---- segments --------------------------------------------------------------------------------- */

static size_t whole_pages (uint64_t size)
{
    uint64_t page = (uint64_t)sysconf (_SC_PAGESIZE);
    return (size_t)((size + page - 1) / page * page);
}

static void close_current (pxi_spill *spill)
{
    spill->fd = pxi_descriptor_close (spill->fd); /* each buffer was flushed when it was written */
    spill->current = NULL;
}

static void segment_free (pxi_spill *spill, segment *unused)
{
    int error = errno;
    if (unused == spill->current)
        close_current (spill);
    munmap (unused->start, unused->capacity);
    spill->capacity -= unused->capacity;
    free (unused);
    errno = error;
}

/* Return an unlinked file; -1 = errno says why there is none. */
static int open_file (const char *folder)
{
    char path[PATH_MAX];
    if (snprintf (path, sizeof path, "%s/data.XXXXXX", folder) >= PATH_MAX)
        return errno = ENAMETOOLONG, -1;
    int fd = pxi_standard_avoid (mkostemp (path, O_CLOEXEC));
    return fd < 0 || unlink (path) == 0 ? fd : pxi_descriptor_close (fd);
}

static size_t choose_capacity (const pxi_spill *spill, int fd)
{
    struct rlimit file_size;
    bool has_holes = fallocate (fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1) == 0;
    uint64_t capacity =
        pxi_max (has_holes ? pxi_min (spill->capacity, SEGMENT_MAX) : 0, SEGMENT_MIN);
    if (getrlimit (RLIMIT_FSIZE, &file_size) == 0)
        capacity = pxi_min (capacity, file_size.rlim_cur);
    return whole_pages (capacity + 1) - whole_pages (1);
}

/* Map a segment. MADV_REMOVE, which punches holes without a descriptor, requires a writable mapping. */
static bool map (segment *empty, int fd, size_t capacity)
{
    empty->start = mmap (NULL, capacity, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    empty->capacity = capacity;
    return empty->start != MAP_FAILED;
}

/* Make a new current segment with room for `size` bytes, and with no more if address space is short. */
static bool add_segment (pxi_spill *spill, size_t size)
{
    segment *added = calloc (1, sizeof *added);
    int fd = added ? open_file (spill->folder) : -1;
    if (fd < 0 ||
        !(map (added, fd, pxi_max (choose_capacity (spill, fd), size)) || map (added, fd, size))) {
        pxi_descriptor_close (fd);
        free (added);
        return false;
    }
    close_current (spill);
    spill->current = added;
    spill->fd = fd;
    spill->capacity += added->capacity;
    return true;
}

/* Write a buffer at the end of the current segment. False: errno says why, and the buffer takes no space. */
static bool append (pxi_spill *spill, const pxi_bytes *bytes)
{
    off_t end = (off_t)spill->current->used;
    if (pxi_file_write_at (spill->fd, pxi_bytes_data (bytes), pxi_bytes_size (bytes), end) &&
        pxi_file_flush (spill->fd))
        return true;
    int error = errno;
    if (!spill->current->n_extents)
        segment_free (spill, spill->current);
    else if (ftruncate (spill->fd, end) != 0)
        close_current (spill);
    errno = error;
    return false;
}

/* ---- buffers ---------------------------------------------------------------------------------- */

static void release (void *owner)
{
    extent *released = owner;
    _Atomic (extent *) *top = &released->spill->released;
    released->next = atomic_load (top);
    while (!atomic_compare_exchange_weak (top, &released->next, released))
        continue;
}

pxi_bytes *pxi_spill_put (pxi_spill *spill, const pxi_bytes *bytes)
{
    size_t size = whole_pages (pxi_bytes_size (bytes));
    bool fits = spill->current && size <= spill->current->capacity - spill->current->used;
    extent *added = malloc (sizeof *added);
    if (!added || !(fits || add_segment (spill, size)) || !append (spill, bytes)) {
        free (added);
        return NULL;
    }
    segment *within = spill->current;
    *added = (extent){.spill = spill, .within = within, .offset = within->used, .size = size};
    within->used += size;
    within->n_extents++;
    atomic_fetch_add (&spill->n_extents, 1);
    pxi_bytes *copy =
        pxi_bytes_borrow (within->start + added->offset, pxi_bytes_size (bytes), release, added);
    if (!copy)
        release (added);
    return copy;
}

/* Return whether `next` lies directly before or after `run`, which then includes it. */
static bool extend (extent *run, const extent *next)
{
    bool touches = next->within == run->within && (next->offset == run->offset + run->size ||
                                                   next->offset + next->size == run->offset);
    if (touches) {
        run->offset = pxi_min (run->offset, next->offset);
        run->size += next->size;
    }
    return touches;
}

/* Neighbours are usually released one after the other, and get one hole. */
void pxi_spill_trim (pxi_spill *spill)
{
    for (extent *next = atomic_exchange (&spill->released, NULL); next;) {
        extent run = *next;
        uint32_t n = 0;
        do {
            extent *done = next;
            next = done->next;
            free (done);
            n++;
        } while (next && extend (&run, next));
        run.within->n_extents -= n;
        if (run.within->n_extents)
            madvise (run.within->start + run.offset, run.size, MADV_REMOVE);
        else
            segment_free (spill, run.within);
        atomic_fetch_sub (&spill->n_extents, n);
    }
}

bool pxi_spill_needs_trim (const pxi_spill *spill)
{
    return atomic_load (&spill->released) != NULL;
}

bool pxi_spill_is_empty (const pxi_spill *spill)
{
    return atomic_load (&spill->n_extents) == 0;
}

pxi_spill *pxi_spill_new (const char *folder)
{
    pxi_spill *spill = calloc (1, sizeof *spill);
    if (!spill)
        return NULL;
    spill->folder = folder;
    spill->fd = -1;
    return spill;
}

void pxi_spill_free (pxi_spill **spill_p)
{
    pxi_spill *spill = *spill_p;
    *spill_p = NULL;
    if (!spill)
        return;
    pxi_spill_trim (spill);
    close_current (spill);
    if (pxi_spill_is_empty (spill)) /* else a buffer's release still refers to it */
        free (spill);
}
