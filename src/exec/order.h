/* Branches whose subtasks start in the order of their indices, in which their task consumes the results. */
#ifndef PXI_EXEC_ORDER_H
#define PXI_EXEC_ORDER_H

#include <peerexec/call_control.h>

#include "exec/state.h"

typedef enum pxi_outcome_state {
    PXI_PART_OPEN,
    PXI_PART_DONE,
    PXI_PART_FAILED,
} pxi_outcome_state;

struct pxi_order {
    /* Set by the creator. */
    uint64_t n;
    /* Write the input of a subtask. All inputs have the same size. Any thread calls this. */
    void (*write_input) (const void *context, uint64_t index, void *input);
    const void *context;
    const px_call_loop *loop; /* NULL = its subtasks are no calls */
    uint32_t n_slots;         /* of the pool; set by pxi_order_init () */
    /* Used by the branch's task. */
    uint8_t *states; /* by index: a pxi_outcome_state */
    pxi_item *parked;
    /* Used by all threads. */
    _Atomic uint64_t last;       /* subtasks with a higher index are cancelled */
    _Atomic uint64_t n_consumed; /* index of the first subtask without an outcome */
    _Atomic uint64_t n_bound, n_ended, n_running_max, result_size_max;
    _Atomic bool has_returned; /* a bound subtask may be in pool->side */
};

/* Make a new branch ordered, until its subtasks have been joined. False: out of memory. */
bool pxi_order_init (pxi_order *order, pxi_open_branch *branch);
void pxi_order_fini (pxi_order *order);
/* Give a blank subtask the next index and its input. False: it has to wait, which it never does if `must`. */
bool pxi_order_bind (pxi_item *item, bool must);
/* A subtask has run in this process. */
void pxi_order_ended (pxi_item *item);
/* With the lock. A subtask has an outcome from elsewhere. Return cancelled items, for the caller to complete. */
pxi_item *pxi_order_arrived (pxi_pool *pool, pxi_item *item);
/* By the branch's task, for each completed subtask. False: it has not run, and will be completed again. */
bool pxi_order_settle (pxi_item *item);
/* By the branch's task. Take a subtask that another peer has given back. NULL = there is none. */
pxi_item *pxi_order_take_returned (pxi_open_branch *branch);

/* With the lock. The item is put into pool->side. */
static inline void pxi_order_aside (const pxi_item *item)
{
    if (item->binding == ITEM_BOUND)
        atomic_store (&item->branch->order->has_returned, true);
}

#endif
