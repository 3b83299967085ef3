/* The slot numbers that px_loop_slot () returns, and the call that gives items a number and a stack. Any thread. */
#ifndef PXI_SNAPSHOT_SLOT_H
#define PXI_SNAPSHOT_SLOT_H

#include <stdint.h>

#include "snapshot/item_stack.h"
#include "snapshot/loop.h"

/* Return the number of threads that a loop outside tasks would get. */
typedef uint32_t pxi_threads_fn (void);

/* The number of an outer item, which the items of its inner loop use in turn. */
typedef struct pxi_slot_loan {
    uint32_t number;
    atomic_bool is_taken;
} pxi_slot_loan;

/* Call a function that runs items of a loop. They share one slot number, which is free again when the function returns.
 * `loop` NULL = they are serial, and have the number of the calling item, if there is one. */
void pxi_slot_call (const pxi_loop *loop, pxi_items_fn *function, void *context);
/* Run units of a loop in that way. */
void pxi_slot_run (pxi_loop *loop, uint64_t begin, uint64_t end);
/* Return the `loop` of the innermost such call; NULL = there is none. */
const pxi_loop *pxi_slot_loop (void);
/* Return the loan for an inner loop of the calling item: `loan` if that item has a number, else that of its own
 * loop. */
pxi_slot_loan *pxi_slot_lend (pxi_slot_loan *loan);
bool pxi_slot_is_in_sandbox (void);
bool pxi_slot_is_in_item (void);
/* Return the number of the running item, and 0 outside items. This waits while other items have all numbers. */
uint32_t pxi_slot_number (pxi_threads_fn *count_threads);
/* Return how many numbers there are. Both functions call pxi_slots_fix () if nobody has. */
uint32_t pxi_slots_count (pxi_threads_fn *count_threads);
/* Provide numbers for loops on `n_threads` threads. Only the first call counts, since programs size buffers by it. */
void pxi_slots_fix (uint32_t n_threads);
/* In a child of fork (): free the numbers of the threads that it lacks. */
void pxi_slots_after_fork (void);
/* In a sandbox: treat the calling thread as running items from now on, with the number of the loop's outer item, or
 * with one that was free. */
void pxi_slot_enter_sandbox (const pxi_loop *loop);
/* Return the thread-local variable of this file. */
pxi_extent pxi_slot_variable (void);

/* Keep a number unused while the loop's snapshot is taken, for its remote items. False: items have all numbers. */
bool pxi_slot_reserve (pxi_loop *loop);
void pxi_slot_release (pxi_loop *loop);

#endif
