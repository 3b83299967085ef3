/* One allocation holds the count and the data, or what a part is of. Any thread may acquire and release: only the count
 * changes after making. */
#include "base/bytes.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/tsan.h"

enum { ALIGNMENT = 16, HUGE_PAGE_SIZE = 2 << 20 };

struct pxi_bytes {
    atomic_uint references;
    enum { OWN, PART, MAPPED, BORROWED } kind;
    void *data;
    size_t size;
    atomic_ullong name; /* 0 = none */
} __attribute__ ((aligned (ALIGNMENT)));

_Static_assert(sizeof (pxi_bytes) % ALIGNMENT == 0, "what follows the header is aligned");
_Static_assert(_Alignof(max_align_t) >= ALIGNMENT, "malloc () aligns as promised");

/* A new huge page costs a quarter of the small ones that it replaces. Many hosts give them only on request. */
void pxi_want_huge_pages (void *data, size_t size)
{
    size_t before = -(uintptr_t)data % HUGE_PAGE_SIZE;
    if (size >= 2 * HUGE_PAGE_SIZE)
        madvise ((char *)data + before, (size - before) / HUGE_PAGE_SIZE * HUGE_PAGE_SIZE,
                 MADV_HUGEPAGE);
}

pxi_bytes *pxi_bytes_new (size_t size)
{
    if (size > SIZE_MAX - sizeof (pxi_bytes))
        return NULL;
    pxi_bytes *bytes = malloc (sizeof *bytes + size);
    if (!bytes)
        return NULL;
    pxi_want_huge_pages (bytes + 1, size);
    atomic_init (&bytes->references, 1);
    bytes->kind = OWN;
    bytes->data = bytes + 1;
    bytes->size = size;
    atomic_init (&bytes->name, 0);
    return bytes;
}

pxi_bytes *pxi_bytes_copy (const void *data, size_t size)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    if (bytes && size)
        memcpy (bytes + 1, data, size);
    return bytes;
}

pxi_bytes *pxi_bytes_part (pxi_bytes *whole, size_t offset, size_t size)
{
    if (!whole || offset > whole->size || size > whole->size - offset)
        return NULL;
    if (size == whole->size)
        return pxi_bytes_acquire (whole);
    pxi_bytes *part = pxi_bytes_copy (&whole, sizeof (pxi_bytes *));
    if (!part)
        return NULL;
    part->kind = PART;
    part->data = (char *)pxi_bytes_acquire (whole)->data + offset;
    part->size = size;
    return part;
}

pxi_bytes *pxi_bytes_map (int fd)
{
    struct stat status;
    pxi_bytes *bytes = fstat (fd, &status) == 0 ? pxi_bytes_new (0) : NULL;
    if (!bytes)
        return NULL;
    bytes->size = (size_t)status.st_size;
    bytes->data = mmap (NULL, bytes->size, PROT_READ, MAP_SHARED, fd, 0);
    if (bytes->data == MAP_FAILED) {
        free (bytes);
        return NULL;
    }
    bytes->kind = MAPPED;
    return bytes;
}

typedef struct lender {
    void (*give_back) (void *owner);
    void *owner;
} lender;

pxi_bytes *pxi_bytes_borrow (void *data, size_t size, void (*give_back) (void *owner), void *owner)
{
    pxi_bytes *bytes = pxi_bytes_copy (&(lender){give_back, owner}, sizeof (lender));
    if (!bytes)
        return NULL;
    bytes->kind = BORROWED;
    bytes->data = data;
    bytes->size = size;
    return bytes;
}

void *pxi_bytes_lender (const pxi_bytes *bytes, void (*give_back) (void *owner))
{
    const lender *from = bytes && bytes->kind == BORROWED ? (const lender *)(bytes + 1) : NULL;
    return from && from->give_back == give_back ? from->owner : NULL;
}

pxi_bytes *pxi_bytes_aligned (pxi_bytes *bytes)
{
    if ((uintptr_t)pxi_bytes_data (bytes) % ALIGNMENT == 0)
        return pxi_bytes_acquire (bytes);
    return pxi_bytes_copy (bytes->data, bytes->size);
}

pxi_bytes *pxi_bytes_acquire (pxi_bytes *bytes)
{
    if (bytes) {
        /* Relaxed: whoever acquires holds a reference already, which orders all that matters. */
        unsigned before = atomic_fetch_add_explicit (&bytes->references, 1, memory_order_relaxed);
        PXI_ASSERT (before > 0);
        PXI_ASSERT (before < UINT32_MAX / 2);
    }
    return bytes;
}

void pxi_bytes_release (pxi_bytes *bytes)
{
    if (!bytes)
        return;
    pxi_tsan_release (&bytes->references);
    /* Release: this holder's reads come before the free. Acquire: the freeing thread sees them done. */
    unsigned before = atomic_fetch_sub_explicit (&bytes->references, 1, memory_order_acq_rel);
    PXI_ASSERT (before > 0);
    if (before > 1)
        return;
    pxi_tsan_acquire (&bytes->references);
    if (bytes->kind == PART) {
        pxi_bytes_release (*(pxi_bytes **)(bytes + 1));
    } else if (bytes->kind == MAPPED) {
        munmap (bytes->data, bytes->size);
    } else if (bytes->kind == BORROWED) {
        const lender *from = (const lender *)(bytes + 1);
        from->give_back (from->owner);
    }
    free (bytes);
}

void *pxi_bytes_data (const pxi_bytes *bytes)
{
    return bytes ? bytes->data : NULL;
}

size_t pxi_bytes_size (const pxi_bytes *bytes)
{
    return bytes ? bytes->size : 0;
}

void pxi_bytes_release_all (pxi_bytes *const *all, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        pxi_bytes_release (all[i]);
}

uint64_t pxi_bytes_size_all (pxi_bytes *const *all, uint32_t n)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < n; i++)
        size += pxi_bytes_size (all[i]);
    return size;
}

bool pxi_bytes_are_same (const pxi_bytes *a, const pxi_bytes *b)
{
    size_t size = pxi_bytes_size (a);
    return size == pxi_bytes_size (b) &&
           (!size || !memcmp (pxi_bytes_data (a), pxi_bytes_data (b), size));
}

uint64_t pxi_bytes_name (pxi_bytes *bytes, uint64_t fresh)
{
    unsigned long long none = 0;
    PXI_ASSERT (fresh != 0);
    return atomic_compare_exchange_strong (&bytes->name, &none, fresh) ? fresh : none;
}

struct pxi_piece {
    pxi_piece *next;
    pxi_bytes *bytes;
};

bool pxi_pieces_add (pxi_pieces *pieces, pxi_bytes *bytes)
{
    pxi_piece *added = malloc (sizeof *added);
    if (!added)
        return false;
    *added = (pxi_piece){NULL, bytes};
    if (pieces->last)
        pieces->last->next = added;
    else
        pieces->first = added;
    pieces->last = added;
    return true;
}

pxi_bytes *pxi_pieces_take (pxi_pieces *pieces)
{
    pxi_piece *oldest = pieces->first;
    if (!oldest)
        return NULL;
    pxi_bytes *bytes = oldest->bytes;
    pieces->first = oldest->next;
    if (!pieces->first)
        pieces->last = NULL;
    free (oldest);
    return bytes;
}

void pxi_pieces_fini (pxi_pieces *pieces)
{
    for (pxi_bytes *bytes; (bytes = pxi_pieces_take (pieces));)
        pxi_bytes_release (bytes);
}
