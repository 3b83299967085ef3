/* The stacks of a pool: how large they are, where they lie, how many there may be at once.
 *
 * A stack costs the pages that its task has touched, and one mapping. Below each stack at least PXI_STACK_GUARD bytes
 * are inaccessible, so a function with large local variables ends the process instead of changing another stack. */
#ifndef PXI_EXEC_STACKS_H
#define PXI_EXEC_STACKS_H

#include <stdatomic.h>

#include "exec/stack.h"

#define PXI_STACK_GUARD ((size_t)64 << 20)

typedef struct pxi_stacks {
    size_t size;            /* usable bytes of a new stack */
    bool given;             /* the size was given, so it holds */
    _Atomic uint32_t n;     /* stacks that exist */
    _Atomic uint32_t n_max; /* most at once; known once there are many */
    _Atomic uint32_t place; /* where to look for room next */
    _Atomic (void *) spare; /* mappings held back for the rest of the process; NULL = none */
} pxi_stacks;

/* Return how many bytes this process may still map without touching them; UINT64_MAX = there is no limit. */
uint64_t pxi_stacks_room (void);
/* Return how large a stack may be so that there is room for many under the limits of this process: at most 8 MiB. */
size_t pxi_stacks_usual_size (void);
/* `size` 0 = as large as the limits of this process allow, at most 8 MiB. */
void pxi_stacks_init (pxi_stacks *stacks, size_t size);
/* All stacks have been freed. */
void pxi_stacks_fini (pxi_stacks *stacks);
/* NULL = no further stack can be had now. Any thread. */
pxi_stack *pxi_stacks_new (pxi_stacks *stacks);
void pxi_stacks_free (pxi_stacks *stacks, pxi_stack *stack);
/* Return the bytes of memory that this process has filled, including swap and without files; 0 = unknown. */
uint64_t pxi_memory_used (void);
/* Have pages that are about to be used there at once: one call costs less than a fault for each. */
void pxi_pages_fill (void *low, size_t size);
/* A thread that runs tasks has a stack for signal handlers, which the overflow of a task's stack leaves no other. */
void pxi_signal_stack_begin (void);
void pxi_signal_stack_end (void);
/* Give back the memory of a stack that no task uses, except its upper end. */
void pxi_stack_trim (const pxi_stack *stack);

#endif
