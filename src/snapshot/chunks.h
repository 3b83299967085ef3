/* The chunks into which a branch divides the rest of a loop, on the submitter or in a sandbox. */
#ifndef PXI_SNAPSHOT_CHUNKS_H
#define PXI_SNAPSHOT_CHUNKS_H

#include "snapshot/loop.h"

typedef struct pxi_chunk_units {
    uint64_t begin, end;
    bool is_taken; /* it has run or is running in this process, or a remote result of it is used */
} pxi_chunk_units;

typedef struct pxi_loop_chunks {
    pxi_chunk_units *all; /* in ascending order */
    size_t n;
} pxi_loop_chunks;

/* Return how many chunks the rest of the loop gives at most, after raising a grain that would give too many. */
size_t pxi_loop_chunks_max (const pxi_loop *loop, uint64_t *grain);
/* Take the units that nobody has claimed, while threads may still try to. False: out of memory, and none is taken. */
bool pxi_loop_cut (pxi_loop *loop, uint64_t grain, pxi_loop_chunks *chunks);
/* When no thread uses the loop's work: replace it by the chunks that are not taken, and free the chunks. */
void pxi_loop_keep_rest (pxi_loop *loop, pxi_loop_chunks *chunks);
/* Return the input of a chunk of one unit, as far as the loop determines it. `unit_ns` is 0 if it is unknown. */
pxi_loop_chunk pxi_loop_unit_input (const pxi_loop *loop, double unit_ns);
/* Return the input of a chunk from that. */
pxi_loop_chunk pxi_loop_chunk_input (pxi_loop_chunk unit, const pxi_loop_chunks *chunks,
                                     size_t index);
/* Return a stop that its master finds for one of a chunk's items. */
pxi_stop pxi_loop_stop (const pxi_loop *loop, const pxi_chunk_units *chunk, pxi_stop_kind kind,
                        uint64_t address);

#endif
