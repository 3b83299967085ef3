/* Reads the memory of this process without faulting, and finds the heap block at an address. The caller serializes all
 * calls. */
#ifndef PXI_MODULE_VARIABLES_MEMORY_H
#define PXI_MODULE_VARIABLES_MEMORY_H

#include "base/map.h"
#include "module/variables/objects.h"

enum { PXI_MEMORY_CHUNK = 64 << 10, PXI_MEMORY_PAGE = 4096, PXI_MEMORY_PAGES = 16 };

typedef struct pxi_span {
    uintptr_t at;
    size_t size;
} pxi_span;

typedef struct pxi_mapping_line {
    uintptr_t begin, end;
    bool is_writable, is_file, is_heap, is_stack;
} pxi_mapping_line;

typedef struct pxi_memory {
    pxi_objects *objects;
    pxi_map mutexes;            /* their addresses, once they were seen locked */
    pxi_map names;              /* address in a library -> hash of its symbol */
    pxi_mapping_line *mappings; /* readable ones, sorted */
    size_t n_mappings;
    bool has_mappings;
    uintptr_t lowest_high; /* the first of them that is far above 4 GiB */
    uintptr_t *chunks;     /* the first ones of the heap, and the end of the last */
    size_t n_chunks;
    size_t n_probes; /* pages that were searched for a header */
    pxi_span around; /* of pxi_memory_around () */
    uintptr_t cached[PXI_MEMORY_PAGES];
    struct pxi_memory_buffers {
        uint64_t chunk[PXI_MEMORY_CHUNK / sizeof (uint64_t)];
        uint64_t lenient[PXI_MEMORY_CHUNK / sizeof (uint64_t)];
        char pages[PXI_MEMORY_PAGES][PXI_MEMORY_PAGE];
    } * buffers;
} pxi_memory;

/* heap.c. Call it before the program's own code runs. */
void pxi_heap_clear (void);

void pxi_memory_init (pxi_memory *memory, pxi_objects *objects);
void pxi_memory_fini (pxi_memory *memory);
/* Forget what was read before. False = out of memory: then no other call may follow. */
bool pxi_memory_begin (pxi_memory *memory);
/* False: the bytes are not all readable. */
bool pxi_memory_peek (pxi_memory *memory, uintptr_t at, void *to, size_t size);
/* Copy at most PXI_MEMORY_CHUNK bytes to buffers->chunk, with mutexes unlocked, and pad them with zeros to whole words.
 * Return their number. `is_static`: they are in a loaded file. Bytes that are not readable are zeros. */
size_t pxi_memory_load (pxi_memory *memory, pxi_span span, bool is_static);
/* NULL = the address is not readable. */
const pxi_mapping_line *pxi_memory_mapping (pxi_memory *memory, uintptr_t address);
/* Return whether the upper half of a word is about that of an address in this process. */
bool pxi_memory_is_near (pxi_memory *memory, uint64_t word);
/* Return the allocation or the mapping that begins at the address or shortly before it. Size 0 = none is known. */
pxi_span pxi_memory_block (pxi_memory *memory, uintptr_t address);

typedef enum pxi_site_kind { PXI_SITE_BLOCK, PXI_SITE_UNUSED, PXI_SITE_UNKNOWN } pxi_site_kind;

/* Search for the allocation that contains the address anywhere, which is slower. With BLOCK, it is memory->around. */
pxi_site_kind pxi_memory_around (pxi_memory *memory, uintptr_t address);

#endif
