/* Gives the program's initialization, and tasks that may build a table, a heap without remnants.
 *
 * The unused bytes of a block are compared with the others, since its requested size is not known. Libraries that start
 * before this one leave text in free chunks, and at other places in each process. So those chunks are taken out of
 * use. */
#include "module/variables/memory.h"

#include <stdlib.h>
#include <string.h>

#include "module/variables/variables.h"

enum {
    TOP_SIZE =
        96 << 10, /* more than any free chunk has, and less than glibc gives a mapping of its own */
    CACHED_MAX = 1032, /* glibc has a list for each size up to this one */
    SIZE_STEP = 16,
    TAKEN_MAX = 1024, /* in a process that has run for long, or that has another allocator */
};

static void *volatile kept; /* a list, for leak checkers */

void *pxi_heap_take (void)
{
    void *taken = NULL;
    void *top = malloc (TOP_SIZE);
    const uintptr_t used_end = (uintptr_t)top;
    if (top)
        explicit_bzero (top, TOP_SIZE);
    free (top);
    for (int size = CACHED_MAX, n = 0; size > SIZE_STEP && n < TAKEN_MAX; n++) {
        void **block = malloc ((size_t)size);
        if (!block)
            break;
        *block = taken;
        taken = block;
        size -= (uintptr_t)block >= used_end ? SIZE_STEP : 0;
    }
    return taken;
}

void pxi_heap_give_back (void *taken)
{
    for (void *next; taken; taken = next) {
        next = *(void **)taken;
        free (taken);
    }
}

void pxi_heap_clear (void)
{
    kept = pxi_heap_take ();
}
