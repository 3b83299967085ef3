/* The records in which a submitter lists variables (judge.c), and a worker describes them (watch.c). All hosts are
 * little-endian. */
#ifndef PXI_MODULE_VARIABLES_MESSAGES_H
#define PXI_MODULE_VARIABLES_MESSAGES_H

#include <elf.h>

#include "module/variables/contents.h"

#ifdef __aarch64__
enum { PXI_OWN_MACHINE = EM_AARCH64 };
#else
enum { PXI_OWN_MACHINE = EM_X86_64 };
#endif

/* The key of its file and its name follow, each with a NUL. */
typedef struct pxi_listed {
    uint64_t key;
    uint64_t offset,
        size; /* in the build for `machine`; another build has it under the same name */
    uint32_t machine;
    uint32_t is_watched;
} pxi_listed;

enum {
    PXI_DESCRIBED_OPAQUE = 1,
    PXI_DESCRIBED_CHANGED = 2,
    PXI_DESCRIBED_CHANGED_AGAIN = 4,
};

typedef struct pxi_described {
    uint64_t key;
    pxi_sums now, first;
    uint64_t flags;
} pxi_described;

#endif
