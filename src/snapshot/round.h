/* The branch of one snapshot: its chunks, and how their results reach the program. */
#ifndef PXI_SNAPSHOT_ROUND_H
#define PXI_SNAPSHOT_ROUND_H

#include <pthread.h>

#include "snapshot/format.h"
#include "snapshot/master.h"
#include "snapshot/overlap.h"

typedef struct pxi_branching {
    pxi_round *round;
    uint64_t snapshot;
    struct pxi_round_chunk *chunks; /* in ascending order */
    size_t n_chunks;
    size_t n_taken;        /* the first chunks, which are all taken; under `order` */
    pthread_mutex_t order; /* held while a chunk of an ordered loop runs or is applied */
    pxi_overlap overlap;
    uint64_t limit;               /* of the loop at the start */
    _Atomic uint64_t ns, n_timed; /* time of chunks that have run, and their units */
    pthread_mutex_t gate;         /* of the fields below; held while a result is applied */
    pthread_cond_t is_idle;
    uint32_t n_running;           /* local chunks */
    struct pxi_held_result *held; /* results that wait until no local chunk runs */
    uint64_t held_bytes,
        n_passed; /* their size, and the local chunks that have started meanwhile */
    pxi_round_end end;
    bool has_stop;
    pxi_stop stop;
    char peer[PX_NAME_SIZE_MAX + 1]; /* that has stopped */
} pxi_branching;

void pxi_branching_init (pxi_branching *of, pxi_round *round, uint64_t snapshot);
/* In the root task: run the loop's work as a branch whose subtasks call `function`. */
void pxi_branching_run (pxi_branching *of, px_task *root, px_task_fn *function);
/* In such a subtask on this host. */
void pxi_branching_run_here (pxi_branching *of, const pxi_loop_chunk *chunk);
/* In the caller's thread, when no subtask runs any more: complete the round, and free the rest. */
pxi_round_end pxi_branching_end (pxi_branching *of);

#endif
