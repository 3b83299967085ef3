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

#include "snapshot/format.h"

enum { PXI_DEPTHS_MAX = 32 }; /* deeper loops share the name and the estimates of the last level */

/* Units that have not run. Each range has a cache line of its own. */
typedef struct pxi_units {
    _Alignas(64) _Atomic uint64_t next;
    uint64_t end;
} pxi_units;

typedef struct pxi_loop {
    px_loop def;
    const struct pxi_loop *outer; /* whose item has called this loop; NULL = none */
    /* A list of this and the enclosing loops, in which each function occurs once. It is short even in a recursion. */
    const struct pxi_loop *distinct, *next_distinct;
    uint32_t depth; /* number of enclosing loops, below PXI_DEPTHS_MAX */
    uint64_t site;  /* hash of its place in the code, its depth, and the enclosing loop's code */
    struct pxi_call *call;      /* its own, or that of the nearest enclosing loop that has one */
    struct pxi_locals *locals;  /* thread-local variables that items inherit; NULL = none */
    struct pxi_slot_loan *loan; /* slot number that items inherit; NULL = none */
    uint64_t n_items, n_units;
    uintptr_t thread; /* pointer of the caller's thread */
    fenv_t modes;     /* floating-point modes of the caller */
    /* where the caller's frames and registers begin on its stack; 0 = the loop is serial */
    uintptr_t callers;
    pxi_units *work; /* in ascending order */
    size_t n_work;
    void *_Atomic *parked; /* totals that wait for their sibling, by the unit between the two */
    void *total;
    /* first unit that is not wanted, since it or an earlier one has failed */
    _Atomic uint64_t limit;
    _Atomic px_err err;
    bool is_ordered;            /* units run one at a time, and text is printed in their order */
    struct pxi_held_text *held; /* text of remote units, lowest first, if is_ordered */
    uint32_t reserved_slot;     /* 1 plus the number of pxi_slot_reserve (); 0 = none */
} pxi_loop;

/* Each range of units that has run keeps several totals waiting for their siblings. So the threads of a loop with large
 * totals share one range, and claim single units. */
static inline bool pxi_loop_has_large_totals (const pxi_loop *loop)
{
    return loop->def.total_size >= PX_TOTAL_SIZE_LARGE;
}

/* Divide the loop into `n_ranges` ranges of work, or into one that as many threads share. False: out of memory. Call
 * pxi_loop_end () in both cases. */
bool pxi_loop_begin (pxi_loop *loop, const px_loop *def, size_t n_ranges);
/* Divide the units from the first unclaimed one on anew, before other threads claim any. Without memory, it does
 * nothing. */
void pxi_loop_divide (pxi_loop *loop, size_t n_ranges);
/* Print the remaining text, and return the loop's outcome and total as px_loop_run () does. */
px_err pxi_loop_end (pxi_loop *loop, void **total);

/* Make the loop an inner loop of `outer`, which may be NULL, and set its site. */
void pxi_loop_nest (pxi_loop *loop, const pxi_loop *outer);
bool pxi_loop_encloses (const pxi_loop *outer, const pxi_loop *inner);
/* Return whether an enclosing loop is the same one in the code. */
bool pxi_loop_is_recursive (const pxi_loop *loop);
/* Write the loop's branch point, which is numbered if an enclosing loop has the same name. NULL gives "". */
void pxi_loop_point (const pxi_loop *loop, char point[PX_POINT_SIZE_MAX + 1]);

/* Return the first item of a unit, which may be n_units. */
int64_t pxi_loop_item (const pxi_loop *loop, uint64_t unit);
/* Return the number of units that are wanted and have not run. */
uint64_t pxi_loop_left (const pxi_loop *loop);
/* Return the number of items in a range of units. */
uint64_t pxi_loop_items (const pxi_loop *loop, uint64_t begin, uint64_t end);
/* Return the bytes that a unit writes to the outputs, on average. */
double pxi_loop_unit_bytes (const pxi_loop *loop);
/* Return the bytes of the rows of the units that have not run. */
uint64_t pxi_loop_row_bytes (const pxi_loop *loop);

/* Run units in this thread. Any number of threads may call this and the next three functions at once. */
void pxi_loop_run (pxi_loop *loop, uint64_t begin, uint64_t end);
/* Take what px_loop.pack has made of units on another host. In a reduction, that is a single unit. */
void pxi_loop_unpack (pxi_loop *loop, uint64_t begin, uint64_t end, const void *bytes, size_t size);
/* The same for the objects of PX_MEMORY_OWNERS. */
void pxi_loop_unpack_objects (pxi_loop *loop, uint64_t begin, uint64_t end, bool has_moves,
                              const void *bytes, size_t size);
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
