/* A shared library that keeps memory of every kind between calls. No result depends on that memory. */
#include <malloc.h>
#include <stdlib.h>
#include <sys/mman.h>

enum { SIZE = 1 << 20 };

static long n_calls, *small, *large, *grown, *mapped, *volatile remembered;
static struct node {
    struct node *next;
    long uses;
} * list;

long cache_call (char kind, long x);
long *cache_map (void);
void *cache_next_header (void);
void cache_fill (long *array, size_t index, long x);

long *cache_map (void)
{
    return mmap (NULL, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

/* In glibc's heap, the next block's header begins with the last word of this one. */
void *cache_next_header (void)
{
    return (char *)small + malloc_usable_size (small) - sizeof (long);
}

/* Compute 2 * x by way of a buffer's first and last elements. */
static long twice (volatile long *buffer, size_t size, long x)
{
    buffer[0] = buffer[size / sizeof x - 1] = x;
    return buffer[0] + buffer[size / sizeof x - 1];
}

long cache_call (char kind, long x)
{
    switch (kind) {
    case 'v':
        return n_calls++ >= 0 ? 2 * x : 0;
    case 's':
        return twice (small ? small : (small = malloc (192)), 192, x);
    case 'l':
        return twice (large ? large : (large = malloc (SIZE)), SIZE, x);
    case 'g':
        grown = realloc (grown, 1000 * (size_t)x);
        return twice (grown, 1000 * (size_t)x, x);
    case 'm':
        return twice (mapped ? mapped : (mapped = cache_map ()), SIZE, x);
    default:
        for (int i = list ? 3 : 0; i < 3; i++) {
            struct node *added = malloc (sizeof *added);
            *added = (struct node){list, 0};
            list = added;
        }
        return list->next->next->uses++ >= 0 ? 2 * x : 0;
    }
}

/* The library keeps a pointer to its caller's array. */
void cache_fill (long *array, size_t index, long x)
{
    remembered = array;
    remembered[index] = x;
}
