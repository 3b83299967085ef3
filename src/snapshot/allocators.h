/* Finds the functions of the allocators that this process has loaded, which a sandbox replaces by its own heap. */
#ifndef PXI_SNAPSHOT_ALLOCATORS_H
#define PXI_SNAPSHOT_ALLOCATORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A function that a sandbox replaces. */
typedef struct pxi_patch {
    uintptr_t address;
    void (*replacement) (void); /* NULL = the system call `number` */
    uint32_t number;
    /* For the functions of allocators: */
    uint32_t size;     /* in bytes */
    uintptr_t measure; /* address of the same allocator's malloc_usable_size (); 0 = it has none */
} pxi_patch;

/* All known allocators together have about 130 functions. */
enum { PXI_ALLOCATOR_PATCHES_MAX = 256 };

typedef struct pxi_allocators {
    uint64_t n_loads; /* libraries that the process had loaded or unloaded at the search */
    pxi_patch patches[PXI_ALLOCATOR_PATCHES_MAX];
    size_t n_patches;
    /* The functions of tcmalloc that call the program's hooks; NULL = there are none. */
    void (*after_allocation) (const void *memory, size_t size);
    void (*before_release) (const void *memory);
} pxi_allocators;

/* Search the program and its libraries, unless they are those of the last search. `found` starts as zeros.
 * Call it in the thread whose thread-local storage the sandbox will use. */
void pxi_allocators_update (pxi_allocators *found);

#endif
