/* Runs that the agent has asked for: their begin, progress, accounts and end. */
#ifndef PXI_EXEC_RUN_H
#define PXI_EXEC_RUN_H

#include "exec/state.h"

/* With pool->lock: count how the item got its result. 0 = it was counted before. */
void pxi_run_answered (pxi_pool *pool, const pxi_item *item, px_answer answer);
/* Report the counts of a run, unless they were reported a moment ago. */
void pxi_run_tell_progress (pxi_pool *pool, pxi_pool_run *run, uint64_t now_ns);
void pxi_run_account (pxi_thread *thread, pxi_pool_run *run, uint64_t now_ns);
/* Read the clock, account time and report progress, after a plain call of `ended`. */
void pxi_run_progress (pxi_fiber *fiber, const pxi_item *ended);
/* For a thread with ALERT_LATE: tasks have become so long that it has to look after each. `next` is about to run. */
void pxi_run_late (pxi_fiber *fiber, const pxi_item *next);
/* Report the run time of a subtask, unless one was reported a moment ago. */
void pxi_run_tell_duration (pxi_pool *pool, const pxi_item *item, uint64_t began_ns,
                            uint64_t ended_ns, bool nests);
/* Report that the item's task has opened a branch, so that its run time says nothing about its size. */
void pxi_run_tell_nests (pxi_pool *pool, const pxi_item *item);
void pxi_run_cancelled (pxi_pool *pool, pxi_pool_run *run); /* after the flag was set */
void pxi_run_finished (pxi_pool *pool, pxi_item *item);     /* with its root item */
/* With the lock. The caller completes the returned items after releasing it. */
pxi_item *pxi_run_cancelled_locked (pxi_pool *pool, pxi_pool_run *run);
void pxi_run_note (pxi_pool_run *run, const px_failure *note); /* each note once */
void pxi_run_begin (pxi_pool *pool, pxi_cmd_run *command);
/* With the lock. Take the next run that no thread has begun. NULL = there is none. */
pxi_item *pxi_run_next (pxi_pool *pool);
pxi_pool_run *pxi_run_find (pxi_pool *pool, uint64_t id); /* NULL = it is over */
pxi_item *pxi_run_stop (pxi_pool *pool, uint64_t id);
void pxi_run_return (pxi_pool *pool, uint64_t id); /* unless it has begun */
/* at once, as a whole */
pxi_item *pxi_run_fail (pxi_pool *pool, pxi_pool_run *run, const px_failure *why);
pxi_item *pxi_run_stop_all (pxi_pool *pool);

#endif
