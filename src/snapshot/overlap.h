/* Whether two items can write the same memory. Remote results then have to be validated before they are applied. */
#ifndef PXI_SNAPSHOT_OVERLAP_H
#define PXI_SNAPSHOT_OVERLAP_H

#include "snapshot/loop.h"

typedef enum pxi_overlap {
    PXI_OVERLAP_NONE,     /* the declarations give each item rows of its own */
    PXI_OVERLAP_POSSIBLE, /* they do not, or it would take too long to tell */
    PXI_OVERLAP_OBJECTS,  /* an object that owns memory is in two outputs */
} pxi_overlap;

pxi_overlap pxi_overlap_of (const px_loop *def);

/* A loop that runs in its caller, because another loop has the process's threads. Its items may write the same elements
 * as those of that loop, and cannot be paused. */
typedef struct pxi_serial_loop {
    struct pxi_serial_loop *next;
    const px_loop *def; /* NULL = it is not listed */
} pxi_serial_loop;

/* List a loop if its outputs are of a kind that items can share. Leaving restores all memory, as a sandbox requires. */
void pxi_overlap_enter (pxi_serial_loop *entry, const px_loop *def);
void pxi_overlap_leave (pxi_serial_loop *entry);
/* Keep further loops from entering, until pxi_overlap_unlock (). Return an address of the outputs of `def` that a
 * listed loop may be writing; 0 = there is none. */
uintptr_t pxi_overlap_lock (const px_loop *def);
void pxi_overlap_unlock (void);
void pxi_overlap_after_fork (void);

#endif
