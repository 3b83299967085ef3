/* The slot numbers that px_loop_slot () returns, and the call that gives items a number and a stack. Any thread. */
#ifndef PXI_SNAPSHOT_SLOT_H
#define PXI_SNAPSHOT_SLOT_H

#include <stdint.h>

#include "snapshot/item_stack.h"
#include "snapshot/loop.h"

/* Return the number of threads that a loop outside tasks would get. */
typedef uint32_t pxi_threads_fn (void);

/* Call a function that runs items. They share one slot number, which is free again when the function returns. Within an
 * item, this is a plain call that changes no memory, so it also works in a sandbox. */
void pxi_slot_call (pxi_stack_choice choice, pxi_items_fn *function, void *context);
/* Run units of a loop in that way, in a local chunk of a branch. */
void pxi_slot_run_chunk (pxi_loop *loop, uint64_t begin, uint64_t end);
bool pxi_slot_is_in_item (void);
/* Return the number of the running item, and 0 outside items. This waits while other items have all numbers. */
uint32_t pxi_slot_number (pxi_threads_fn *count_threads);
/* Return how many numbers there are. Both functions call pxi_slots_fix () if nobody has. */
uint32_t pxi_slots_count (pxi_threads_fn *count_threads);
/* Provide numbers for loops on `n_threads` threads. Only the first call counts, since programs size buffers by it. */
void pxi_slots_fix (uint32_t n_threads);
/* In a child of fork (): free the numbers of the threads that it lacks. */
void pxi_slots_after_fork (void);
/* In a sandbox: treat the calling thread as running items from now on, with a number that was free. */
void pxi_slot_enter_sandbox (void);

#endif
