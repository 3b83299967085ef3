/* Preparing a subtask with large broadcast data (exec/broadcast.h) to leave. That takes seconds, for which neither the
 * agent's thread nor the pool's lock may be held. Call both functions with the lock. */
#ifndef PXI_EXEC_PREPARE_H
#define PXI_EXEC_PREPARE_H

#include "exec/state.h"

/* Have another thread prepare the item, and then set it aside. Return false if the item is still the caller's, because
 * another one is being prepared. */
bool pxi_prepare_later (pxi_pool *pool, pxi_item *item);
/* Prepare the item in this thread. The lock is released meanwhile. */
void pxi_prepare_now (pxi_pool *pool, pxi_item *item);

#endif
