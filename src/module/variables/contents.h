/* Checksums of a variable and of the memory that it points to, which other processes can compare with their own.
 *
 * An address counts by what it leads to: a place in a file, or the Nth block that was reached from the variable.
 * A mutex counts as unlocked. Other threads may change or free the memory meanwhile. The caller serializes calls. */
#ifndef PXI_MODULE_VARIABLES_CONTENTS_H
#define PXI_MODULE_VARIABLES_CONTENTS_H

#include "module/variables/memory.h"

/* Two processes have the same value if their `exact` or their `lenient` checksums are equal. */
typedef struct pxi_sums {
    uint64_t exact;
    uint64_t lenient; /* without what looks like a remnant of an address in unused bytes */
    uint64_t near;    /* the same, of only the variable and its own vectors and strings */
} pxi_sums;

typedef struct pxi_contents {
    pxi_sums sums;
    bool is_opaque;  /* the variable points to memory of unknown size */
    bool has_opaque; /* it does, or a block that it reaches */
    uint64_t cost;   /* of pxi_contents_are_current (), in bytes */
    uint64_t raw;    /* checksum of the spans as they are, addresses included */
    pxi_span *spans; /* the variable, and the blocks that can change */
    size_t n_spans;
    uintptr_t *targets; /* addresses in private files that it contains */
    size_t n_targets;
} pxi_contents;

/* Fill in empty contents. Without memory, they are opaque. `is_built`: tasks have allocated the blocks, so their
 * unused last words may still lead to memory of peerexec. Those are then not followed. */
void pxi_contents_read (pxi_contents *contents, pxi_memory *memory, pxi_span variable,
                        bool is_built);
/* Return whether nothing has changed since then. That is much cheaper than reading them again. */
bool pxi_contents_are_current (const pxi_contents *contents, pxi_memory *memory);
void pxi_contents_fini (pxi_contents *contents);

static inline bool pxi_sums_agree (const pxi_sums *a, const pxi_sums *b)
{
    return a->exact == b->exact || a->lenient == b->lenient;
}

#endif
