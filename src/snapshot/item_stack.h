/* The stacks on which items run. They have one size in the whole process and in its sandboxes. Any thread. */
#ifndef PXI_SNAPSHOT_ITEM_STACK_H
#define PXI_SNAPSHOT_ITEM_STACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "snapshot/format.h"

#define PXI_ITEM_STACK_MIN ((size_t)8 << 20)
#define PXI_ITEM_STACK_MAX ((size_t)64 << 30)

typedef void pxi_items_fn (void *context);

/* Read a value of OMP_STACKSIZE, such as "64M". False: it is malformed, 0, or above PXI_ITEM_STACK_MAX. */
bool pxi_item_stack_parse (const char *text, size_t *size_bytes);
/* Return the size for `ulimit -s` (UINT64_MAX = unlimited), if each thread can spare `share_bytes` of address space. */
size_t pxi_item_stack_size_for (uint64_t limit_bytes, uint64_t share_bytes);

/* Raise the size to that of `ulimit -s`, and to `least_bytes`, for about `n_threads` threads. False: no stack of
 * `least_bytes` can be mapped. */
bool pxi_item_stack_raise (size_t least_bytes, uint32_t n_threads);
size_t pxi_item_stack_size (void);
/* Return the size of the inaccessible area below a new stack. */
size_t pxi_item_stack_guard (void);
/* Return the protection of the stacks for mmap (). */
int pxi_item_stack_protection (void);

/* Call a function on the thread's stack if that is large enough or no other can be mapped, else on a separate one. */
void pxi_item_stack_call (pxi_items_fn *function, void *context);
/* Call a function with this stack pointer. Debuggers and unwinders continue at the caller. */
void pxi_item_stack_switch (void *context, pxi_items_fn *function, void *top);
/* Return whether a fault at `address` is the overflow of an item's stack. A signal handler may call this. */
bool pxi_item_stack_has_overflowed (const void *address, const void *signal_context);

/* Return the thread-local variable of this file. */
pxi_extent pxi_item_stack_variable (void);

#endif
