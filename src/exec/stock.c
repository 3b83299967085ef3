/* Spare items in advance, for branches that hold many subtasks. On a virtual machine a page can cost 15 us at its first
 * use, but only 0.3 us as part of a large page. So the first items are cut from blocks whose pages the kernel fills
 * together, and further ones from large pages.
 *
 * Threads: the one that will use the items, except for pxi_item_return (). */
#include <stdlib.h>
#include <sys/mman.h>

#include "base/tsan.h"
#include "exec/fiber.h"

enum {
    STOCK_SIZE = 64 << 10,
    MALLOC_HEADER = 16,
    LARGE_SIZE = 2 << 20, /* of a large page */
    LARGE_FROM = 1024,    /* subtasks that a branch holds when it gets one */
};

/* A large page with items. It begins at a multiple of its size, so an item leads to it. */
typedef struct large_block {
    atomic_uint n_items; /* that have not been returned */
    pxi_item items[] __attribute__ ((aligned (64)));
} large_block;

enum { LARGE_ITEMS = (LARGE_SIZE - sizeof (large_block)) / sizeof (pxi_item) };

/* Return memory that begins at a multiple of its size; NULL = none is left. */
static void *map_large (void)
{
    uint8_t *low =
        mmap (NULL, 2 * LARGE_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (low == MAP_FAILED)
        return NULL;
    size_t before = -(uintptr_t)low % LARGE_SIZE;
    if (before)
        munmap (low, before);
    munmap (low + before + LARGE_SIZE, LARGE_SIZE - before);
    madvise (low + before, LARGE_SIZE, MADV_HUGEPAGE);
    return low + before;
}

static void add_spare (pxi_thread *thread, pxi_item *item)
{
    item->next = thread->items;
    thread->items = item;
    thread->n_freed++;
}

static bool stock_large (pxi_thread *thread)
{
    large_block *block = map_large ();
    if (!block)
        return false;
    pxi_pages_fill (block, LARGE_SIZE);
    atomic_init (&block->n_items, LARGE_ITEMS);
    for (uint32_t i = LARGE_ITEMS; i > 0; i--) {
        pxi_item *item = &block->items[i - 1];
        pxi_item_init (item);
        item->in_block = true;
        add_spare (thread, item);
    }
    return true;
}

void pxi_item_stock (pxi_thread *thread, uint64_t n_held)
{
    if (n_held >= LARGE_FROM && stock_large (thread))
        return;
    void *block = malloc (STOCK_SIZE);
    if (!block)
        return;
    pxi_pages_fill (block, STOCK_SIZE);
    free (block);
    for (size_t n = STOCK_SIZE / (sizeof (pxi_item) + MALLOC_HEADER); n > 0; n--) {
        pxi_item *item = pxi_item_make ();
        if (!item)
            return;
        add_spare (thread, item);
    }
}

void pxi_item_return (pxi_item *item)
{
    if (!item->in_block) {
        free (item);
        return;
    }
    large_block *block = (large_block *)((uintptr_t)item & ~(uintptr_t)(LARGE_SIZE - 1));
    if (pxi_tsan_drop_last (&block->n_items))
        munmap (block, LARGE_SIZE);
}
