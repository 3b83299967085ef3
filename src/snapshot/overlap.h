/* Whether two items can write the same memory. Remote results then have to be validated before they are applied. */
#ifndef PXI_SNAPSHOT_OVERLAP_H
#define PXI_SNAPSHOT_OVERLAP_H

#include "snapshot/loop.h"

typedef enum pxi_overlap {
    PXI_OVERLAP_NONE,     /* the declarations give each item rows of its own */
    PXI_OVERLAP_POSSIBLE, /* they do not, or it would take too long to tell */
    PXI_OVERLAP_OBJECTS,  /* an object that owns memory is in two outputs, or cannot be sent */
} pxi_overlap;

pxi_overlap pxi_overlap_of (const px_loop *def);
/* Return why a loop with PXI_OVERLAP_OBJECTS stays local, and what to do. */
const char *pxi_overlap_explain_objects (const px_loop *def);

/* A running loop whose items may write the same elements as those of another loop. */
typedef struct pxi_listed_loop {
    struct pxi_listed_loop *next;
    const pxi_loop *loop; /* NULL = it is not listed */
} pxi_listed_loop;

/* List a loop if its outputs are of a kind that items can share, or with `has_rows` if it has any. */
void pxi_overlap_enter (pxi_listed_loop *entry, const pxi_loop *loop, bool has_rows);
void pxi_overlap_leave (pxi_listed_loop *entry);
/* Count the calling thread among those that run items, or no longer. One that waits for a loop does not count. */
void pxi_overlap_count_thread (bool is_busy);
uint32_t pxi_overlap_n_threads (void);
/* In a counted thread: keep the items of other loops away from this loop's outputs, until pxi_overlap_unlock (). If one
 * may be writing there, do nothing and return the address. */
uintptr_t pxi_overlap_lock (const pxi_loop *loop);
void pxi_overlap_unlock (void);
void pxi_overlap_after_fork (void);

#endif
