/* malloc () for a sandbox. That of the C library would change its lists in the snapshot. Blocks have four sizes for
 * each power of two, and a free list for each size. If memory runs out, the sandbox exits, since an item must not see a
 * failure that it would not have seen locally. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

enum { ALIGNMENT = 16, SMALL_MAX = 128, RETURNED_MIN = 32 << 20 };

/* As in a block that glibc has mapped by itself, so that malloc_usable_size () works. */
typedef struct header {
    size_t offset; /* from the beginning of the block */
    size_t size;   /* from here to its end, plus IS_MAPPED */
} header;
enum { IS_MAPPED = 2 };

/* Round a size up to its class, and return the class's number. */
static unsigned classify (size_t *size)
{
    const unsigned shift = *size <= SMALL_MAX ? 4 : 61 - (unsigned)__builtin_clzl (*size - 1);
    const size_t steps = ((*size - 1) >> shift) + 1;
    *size = steps << shift;
    return 4 * (shift - 4) + (unsigned)steps;
}

static void *allocate_aligned (size_t alignment, size_t size)
{
    if (size > PXI_SANDBOX_END - HEAP_ADDRESS || alignment > RETURNED_MIN)
        pxi_sandbox_need (-ENOMEM);
    alignment =
        alignment <= ALIGNMENT ? ALIGNMENT : (size_t)2 << (63 - __builtin_clzl (alignment - 1));
    size += alignment;
    void **list = &SANDBOX->free_blocks[classify (&size)];
    char *block = *list ? *list : pxi_sandbox_grow (&SANDBOX->heap, size);
    *list = *(void **)(void *)block;
    const size_t offset = -((uintptr_t)block + sizeof (header)) & (alignment - 1);
    header *head = (header *)(void *)(block + offset);
    *head = (header){offset, size - offset + IS_MAPPED};
    SANDBOX->n_blocks++;
    return head + 1;
}

static void *allocate (size_t size)
{
    return allocate_aligned (ALIGNMENT, size);
}

/* Return the header of a block. During the set-up, memory of the snapshot has none; later it is a stop. */
static const header *header_of (const void *memory)
{
    const uintptr_t address = (uintptr_t)memory;
    if (address > SANDBOX->heap.begin && address <= SANDBOX->heap.end)
        return (const header *)memory - 1;
    if (memory && SANDBOX->is_ready)
        pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_FREE, .address = address}, NULL);
    return NULL;
}

static void release (void *memory)
{
    const header *head = header_of (memory);
    if (!head)
        return;
    size_t size = head->size - IS_MAPPED + head->offset;
    void **block = (void **)((uintptr_t)head - head->offset);
    void **list = &SANDBOX->free_blocks[classify (&size)];
    if (size >= RETURNED_MIN)
        CALL (SYS_madvise, ((uintptr_t)block + PXI_PAGE) & -(uintptr_t)PXI_PAGE,
              size - 2 * (size_t)PXI_PAGE, MADV_DONTNEED);
    *block = *list;
    *list = block;
    SANDBOX->n_blocks--;
}

static void *allocate_zeros (size_t n, size_t size)
{
    const uintptr_t unused = SANDBOX->heap.end;
    size_t bytes;
    if (__builtin_mul_overflow (n, size, &bytes))
        bytes = SIZE_MAX;
    void *memory = allocate (bytes);
    return (uintptr_t)memory > unused ? memory : memset (memory, 0, bytes);
}

static void *reallocate (void *memory, size_t size)
{
    const header *head = header_of (memory);
    if (!head)
        return allocate (size);
    const size_t room = head->size - IS_MAPPED - sizeof *head;
    if (size && size <= room)
        return memory;
    void *moved = size ? memcpy (allocate (size), memory, room) : NULL;
    release (memory);
    return moved;
}

static int allocate_posix (void **memory, size_t alignment, size_t size)
{
    if (alignment < sizeof (void *) || (alignment & (alignment - 1)))
        return EINVAL;
    *memory = allocate_aligned (alignment, size);
    return 0;
}

static void *allocate_pages (size_t size)
{
    return allocate_aligned (PXI_PAGE, pxi_max (size, (size + PXI_PAGE - 1) & -(size_t)PXI_PAGE));
}

/* Registering the destructor of a thread_local variable counts in the dynamic linker. The thread never ends. */
static int forget_destructor (void)
{
    return 0;
}

#define FUNCTION(name) ((void (*) (void))name)

const pxi_replacement pxi_heap_replacements[] = {
    {"malloc", FUNCTION (allocate)},
    {"free", FUNCTION (release)},
    {"calloc", FUNCTION (allocate_zeros)},
    {"realloc", FUNCTION (reallocate)},
    {"memalign", FUNCTION (allocate_aligned)},
    {"aligned_alloc", FUNCTION (allocate_aligned)},
    {"posix_memalign", FUNCTION (allocate_posix)},
    {"valloc", FUNCTION (allocate_pages)},
    {"pvalloc", FUNCTION (allocate_pages)},
    {"__cxa_thread_atexit_impl", FUNCTION (forget_destructor)},
    {NULL, NULL},
};
