/* The plan of a snapshot: what a sandbox has to know of this process. It is itself a part of the snapshot. */
#ifndef PXI_SNAPSHOT_PLAN_H
#define PXI_SNAPSHOT_PLAN_H

#include "snapshot/allocators.h"
#include "snapshot/code/traps.h"
#include "snapshot/dispatch.h"
#include "snapshot/loop.h"
#include "snapshot/origin.h"

enum { PXI_PATCHES_MAX = 20 };

typedef struct pxi_snapshot_plan {
    const pxi_loop *loop;
    pxi_extent *ignored; /* memory whose changes matter in no loop */
    size_t n_ignored;
    bool has_owned_memory; /* libraries that are scratch may have blocks and mappings, too */
    pxi_extent own_stack;  /* on which the snapshot is taken and scanned; no part of it */
    pxi_extent base[PXI_BASE_EXTENTS]; /* as in pxi_layout */
    pxi_patch patches[PXI_PATCHES_MAX];
    size_t n_patches;
    pxi_dispatch dispatch;
    pxi_allocators allocators; /* kept from one snapshot to the next */
    pxi_origin origin;         /* set by capture.c, as are the traps */
    const pxi_trap *traps;
    size_t n_traps;
    int (*backtrace) (void **frames, int n); /* glibc's; that of libunwind makes system calls */
} pxi_snapshot_plan;

/* Fill the plan, in the thread whose thread-local storage the sandbox will use. Return NULL, or why this process
 * cannot run in a sandbox. Call pxi_snapshot_plan_fini () in both cases. Before its first use, `plan` is zeros. */
const char *pxi_snapshot_plan_init (pxi_snapshot_plan *plan, const pxi_loop *loop);
void pxi_snapshot_plan_fini (pxi_snapshot_plan *plan);

#endif
