/* The allocator of programs that pass large payloads on. */
#ifndef PXI_TOOLS_COMMON_MEMORY_H
#define PXI_TOOLS_COMMON_MEMORY_H

#include <malloc.h>
#include <stdbool.h>

/* Have malloc () reuse large buffers, since new pages cost several times as much as a copy. The thresholds are the
 * highest to which glibc raises them by itself. With `is_one_heap`, threads do not keep a reserve each. */
static inline void memory_reuse (bool is_one_heap)
{
#ifdef M_MMAP_THRESHOLD
    mallopt (M_MMAP_THRESHOLD, 32 << 20);
    mallopt (M_TRIM_THRESHOLD, 64 << 20);
    if (is_one_heap)
        mallopt (M_ARENA_MAX, 1);
#endif
}

/* Have free () return large buffers at once. */
static inline void memory_spare (void)
{
#ifdef M_MMAP_THRESHOLD
    mallopt (M_MMAP_THRESHOLD, 1 << 20);
    mallopt (M_TRIM_THRESHOLD, 2 << 20);
#endif
}

#endif
