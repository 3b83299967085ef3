/* Tasks that block until an event or their cancellation. Call all functions but the last two with pool->lock. */
#ifndef PXI_EXEC_WAIT_H
#define PXI_EXEC_WAIT_H

#include "exec/state.h"

/* Wait on a condition variable of pool->lock. False: the task is cancelled or over its time limit. */
bool pxi_task_wait (const px_task *task, pthread_cond_t *changed);
/* Wake the cancelled tasks of a run, after run->cancels was raised. */
void pxi_waiters_cancel (pxi_pool *pool, pxi_pool_run *run);
/* Do what px_task_wake () does for all tasks. */
void pxi_waiters_wake_all (pxi_pool *pool);
void pxi_waiters_fini (pxi_pool *pool);

#endif
