/* One call of a parallel loop: its items, what is left of them, and its total.
 *
 * Work is counted in units. A unit is an item, or in a reduction a fixed range of items with a partial total. Partial
 * totals combine along a fixed binary tree, so the result depends on neither the order nor the place of execution. */
#ifndef PXI_SNAPSHOT_LOOP_H
#define PXI_SNAPSHOT_LOOP_H

#include <fenv.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <peerexec/loop.h>

/* Units that have not run. Each range has a cache line of its own. */
typedef struct pxi_units {
    _Alignas(64) _Atomic uint64_t next;
    uint64_t end;
} pxi_units;

/* Bytes of the process. */
typedef struct pxi_extent {
    uintptr_t begin, end;
} pxi_extent;

typedef struct pxi_loop {
    px_loop def;
    uint64_t n_items, n_units;
    fenv_t modes; /* floating-point modes of the caller */
    uintptr_t
        callers; /* where the caller's frames and registers begin on its stack; 0 = the loop is serial */
    pxi_units *work; /* in ascending order */
    size_t n_work;
    void *_Atomic *parked; /* totals that wait for their sibling, by the unit between the two */
    void *total;
    _Atomic uint64_t
        limit; /* first unit that is not wanted, since it or an earlier one has failed */
    _Atomic px_err err;
    bool is_ordered;            /* units run one at a time, and text is printed in their order */
    struct pxi_held_text *held; /* text of remote units, lowest first, if is_ordered */
} pxi_loop;

/* Divide the loop into `n_ranges` ranges of work. False: out of memory. Call pxi_loop_end () in both cases. */
bool pxi_loop_begin (pxi_loop *loop, const px_loop *def, size_t n_ranges);
/* Print the remaining text, and return the loop's outcome and total as px_loop_run () does. */
px_err pxi_loop_end (pxi_loop *loop, void **total);

/* Return the first item of a unit, which may be n_units. */
int64_t pxi_loop_item (const pxi_loop *loop, uint64_t unit);
/* Return the number of units that are wanted and have not run. */
uint64_t pxi_loop_left (const pxi_loop *loop);
/* Return the bytes that a unit writes to the outputs, on average. */
double pxi_loop_unit_bytes (const pxi_loop *loop);

/* Run units in this thread. Any number of threads may call this and the next three functions at once. */
void pxi_loop_run (pxi_loop *loop, uint64_t begin, uint64_t end);
/* Take what px_loop.pack has made of units on another host. In a reduction, that is a single unit. */
void pxi_loop_unpack (pxi_loop *loop, uint64_t begin, uint64_t end, const void *bytes, size_t size);
/* The same for the objects of PX_MEMORY_OWNERS. */
void pxi_loop_unpack_objects (pxi_loop *loop, uint64_t begin, uint64_t end, const void *bytes,
                              size_t size);
/* Print the text of a remote unit, or hold it back until the earlier units have run. */
void pxi_loop_print (pxi_loop *loop, uint64_t unit, int stream, const void *text, size_t size);

#define PXI_EACH_MEMORY(at, def)                                                                   \
    for (const px_memory *at = (def)->memory; at && at->kind != PX_MEMORY_END; at++)

bool pxi_loop_declares (const px_loop *def, px_memory_kind kind);
/* Return whether px_loop.pack is called for the units of a chunk. */
bool pxi_loop_packs_units (const px_loop *def);
/* Return the bytes of a PX_MEMORY_ANYWHERE. */
pxi_extent pxi_memory_array (const px_memory *memory);

/* An iterator over the rows of one output that a range of items may write. Other memory has none. */
typedef struct pxi_rows {
    const px_memory *memory;
    int64_t begin, end, next;
} pxi_rows;

pxi_rows pxi_rows_of (const px_memory *memory, int64_t begin, int64_t end);
/* Get the next row, or several adjacent ones. False: there are no more. */
bool pxi_rows_next (pxi_rows *rows, pxi_extent *row);

#endif
