/* The limit on the memory of nested tasks, which stops an endless recursion before it exhausts the host. */
#ifndef PXI_EXEC_NESTING_H
#define PXI_EXEC_NESTING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct pxi_fiber;

/* The state of one pool. All 0 = nothing is measured yet. */
typedef struct pxi_nesting {
    _Atomic uint64_t stack_bytes; /* sum of the `depth` of all fibers */
    _Atomic uint64_t n_done;      /* subtasks that have finished */
    _Atomic uint64_t next_ns;     /* earliest time of the next sample */
    atomic_bool is_sampling;      /* lock of the fields below */
    struct pxi_nesting_sample {
        uint64_t stack_bytes, n_done;
        uint64_t memory_bytes; /* of the process; 0 = there is no sample */
    } last;
    int64_t held_bytes; /* growth of the process that is attributed to nested tasks */
    int64_t
        counted_bytes;    /* the same without single large allocations: what the limit applies to */
    uint64_t limit_bytes; /* 0 = not looked up yet */
    bool has_failed;      /* a run has exceeded the limit */
} pxi_nesting;

/* Record that the fiber's stack is in use down to `here`, and fail the fiber's run if the pool is over the limit. The
 * calling thread runs the fiber, or has just left it. */
void pxi_nesting_check (struct pxi_fiber *fiber, const void *here, uint64_t now_ns);
/* End the measurement, after the pool has freed its memory. */
void pxi_nesting_fini (const pxi_nesting *nesting);
/* Record that the fiber's task has ended. */
void pxi_nesting_end (struct pxi_fiber *fiber);

#endif
