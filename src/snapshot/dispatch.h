/* Where glibc keeps what it has chosen for this host's CPU. sandbox/cpu.c adapts these choices to a worker's CPU. */
#ifndef PXI_SNAPSHOT_DISPATCH_H
#define PXI_SNAPSHOT_DISPATCH_H

#include <link.h>

/* One leaf of CPUID, as <sys/platform/x86.h> has it from glibc 2.33 on. glibc uses the features that are active. */
typedef struct pxi_dispatch_leaf {
    uint32_t present[4], active[4];
} pxi_dispatch_leaf;

enum { PXI_DISPATCH_SIZES_MAX = 4 };

typedef struct pxi_dispatch {
    const struct link_map *libc;
    const Elf64_Sym *symbols; /* of libc */
    size_t n_symbols;
    const pxi_dispatch_leaf *leaves; /* followed by a word of preferences; NULL = glibc is older */
    size_t n_leaves;
    uintptr_t linker_begin, linker_end; /* the code of the dynamic linker */
    /* Addresses of its variables that say how much stack it needs to save the vector registers. */
    uintptr_t save_area_sizes[PXI_DISPATCH_SIZES_MAX];
    size_t n_save_area_sizes;
} pxi_dispatch;

/* Fill the struct. A field that is not found stays zero, and a worker with an older CPU then refuses the loop. */
void pxi_dispatch_find (pxi_dispatch *found);

#endif
