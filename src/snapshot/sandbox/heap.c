/* The heap of a sandbox. The program's allocator would change its lists in the snapshot. Blocks have four sizes for
 * each power of two, and a free list for each size. If memory runs out, the sandbox exits, since an item must not see a
 * failure that it would not have seen locally. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

enum { ALIGNMENT = 16, SMALL_MAX = 128, RETURNED_MIN = 32 << 20 };

/* It precedes the memory that an item gets. */
typedef struct header {
    size_t offset; /* of the header from the beginning of the block, for alignment */
    size_t room;   /* bytes from the end of the header to the end of the block */
} header;

/* Round a size up to its class, and return the class's number. */
static unsigned classify (size_t *size)
{
    const unsigned shift = *size <= SMALL_MAX ? 4 : 61 - (unsigned)__builtin_clzl (*size - 1);
    const size_t steps = ((*size - 1) >> shift) + 1;
    *size = steps << shift;
    return 4 * (shift - 4) + (unsigned)steps;
}

/* The header is not counted in a size class, so a block has the room that jemalloc's nallocx () predicts. */
void *pxi_heap_allocate (size_t alignment, size_t size)
{
    if (size > HEAP_LIMIT - HEAP_ADDRESS || alignment > RETURNED_MIN)
        pxi_sandbox_need (-ENOMEM);
    alignment =
        alignment <= ALIGNMENT ? ALIGNMENT : (size_t)2 << (63 - __builtin_clzl (alignment - 1));
    size_t room = pxi_max (size, 1);
    classify (&room);
    room += alignment - ALIGNMENT;
    void **list = &SANDBOX->free_blocks[classify (&room)];
    char *block = *list ? *list : pxi_sandbox_grow (&SANDBOX->heap, sizeof (header) + room);
    const bool is_reused = block == *list;
    *list = *(void **)(void *)block;
    if (is_reused && SANDBOX->objects.blocks.end > SANDBOX->objects.blocks.begin)
        memset (block, 0, sizeof (header) + room); /* for pxi_objects_check_block () */
    const size_t offset = -((uintptr_t)block + sizeof (header)) & (alignment - 1);
    header *head = (header *)(void *)(block + offset);
    *head = (header){offset, room - offset};
    SANDBOX->n_blocks++;
    if (SANDBOX->plan->allocators.after_allocation)
        SANDBOX->plan->allocators.after_allocation (head + 1, size);
    return head + 1;
}

size_t pxi_heap_any_room (const void *memory)
{
    const uintptr_t address = (uintptr_t)memory;
    return address > HEAP_ADDRESS && address < SANDBOX->heap.end
               ? ((const header *)memory - 1)->room
               : 0;
}

size_t pxi_heap_room (const void *memory)
{
    return (uintptr_t)memory > SANDBOX->heap.begin ? pxi_heap_any_room (memory) : 0;
}

void *pxi_heap_allocate_zeros (size_t alignment, size_t size)
{
    const uintptr_t unused = SANDBOX->heap.end;
    void *memory = pxi_heap_allocate (alignment, size);
    return (uintptr_t)memory > unused ? memory : memset (memory, 0, pxi_heap_room (memory));
}

size_t pxi_heap_old_size (const void *memory)
{
    const uintptr_t measure = SANDBOX->called ? SANDBOX->called->measure : 0;
    const size_t room = pxi_heap_any_room (memory);
    return room || !measure ? room : ((size_t (*) (const void *))measure) (memory);
}

/* An item frees or resizes a block of the snapshot. Stop, or return the number of bytes that a resize must copy. The
 * set-up frees the buffers of the standard streams. */
static size_t give_up_old (const void *memory)
{
    if (pxi_owned_find ((uintptr_t)memory).begin == (uintptr_t)memory)
        return pxi_heap_old_size (memory);
    if (!SANDBOX->is_ready)
        return 0;
    if (!pxi_objects_may_free ((uintptr_t)memory))
        pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_FREE, .address = (uintptr_t)memory}, NULL);
    return pxi_objects_free (memory);
}

static pxi_extent returned_pages (const void *block, size_t room)
{
    const uintptr_t begin = PXI_PAGE_OF ((uintptr_t)block + sizeof block + PXI_PAGE - 1);
    return (pxi_extent){begin, begin + room - 2 * (size_t)PXI_PAGE};
}

void pxi_heap_release (void *memory)
{
    size_t room = pxi_heap_room (memory);
    if (memory && !room)
        give_up_old (memory);
    if (!room)
        return;
    if (SANDBOX->objects.is_checking)
        pxi_objects_check_block (memory, room);
    if (SANDBOX->plan->allocators.before_release)
        SANDBOX->plan->allocators.before_release (memory);
    const header *head = (const header *)memory - 1;
    void **block = (void **)((uintptr_t)head - head->offset);
    room += head->offset;
    void **list = &SANDBOX->free_blocks[classify (&room)];
    if (room >= RETURNED_MIN) {
        const pxi_extent pages = returned_pages (block, room);
        CALL (SYS_madvise, pages.begin, pages.end - pages.begin, MADV_DONTNEED);
    }
    *block = *list;
    *list = block;
    SANDBOX->n_blocks--;
}

/* Return the pages that were given back of the lowest free block from an address on, or an empty extent at `end`. */
static pxi_extent first_returned (uintptr_t address, uintptr_t end)
{
    pxi_extent first = {end, end};
    for (size_t room = RETURNED_MIN; room < end - address; room++) {
        for (void **block = SANDBOX->free_blocks[classify (&room)]; block; block = *block) {
            const pxi_extent pages = returned_pages (block, room);
            first = pages.begin >= address && pages.begin < first.begin ? pages : first;
        }
    }
    return first;
}

void pxi_heap_each_used (void (*visit) (void *context, pxi_extent pages), void *context)
{
    const uintptr_t end = PXI_PAGE_OF (SANDBOX->heap.end + PXI_PAGE - 1);
    for (uintptr_t at = SANDBOX->heap.begin; at < end;) {
        const pxi_extent unused = first_returned (at, end);
        visit (context, (pxi_extent){at, unused.begin});
        at = unused.end;
    }
}

void *pxi_heap_resize (void *memory, size_t alignment, size_t size, bool adds_zeros)
{
    size_t room = pxi_heap_room (memory);
    if (room && size <= room && (uintptr_t)memory % pxi_max (alignment, 1) == 0)
        return memory;
    const size_t kept = memory && !room ? give_up_old (memory) : room;
    void *moved = adds_zeros ? pxi_heap_allocate_zeros (alignment, size)
                             : pxi_heap_allocate (alignment, size);
    if (kept)
        memcpy (moved, memory, pxi_min (kept, size));
    if (room)
        pxi_heap_release (memory);
    return moved;
}
