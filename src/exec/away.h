/* Subtasks that other peers run, and those that may run nowhere else (elsewhere.c). */
#ifndef PXI_EXEC_AWAY_H
#define PXI_EXEC_AWAY_H

#include "exec/state.h"

/* With the lock. Set aside a subtask that is in no deque. */
void pxi_elsewhere_aside (pxi_pool *pool, pxi_item *item);
/* With the lock. Set aside up to `most` subtasks that wait in deques. */
void pxi_elsewhere_sort (pxi_pool *pool, uint32_t most);
/* something was cancelled: it need not leave any more */
void pxi_elsewhere_cancelled (pxi_pool *pool);
/* Return work for a thread, without the lock. NULL = there is none. */
pxi_item *pxi_elsewhere_find (pxi_pool *pool);

/* away.c */
/* With the lock. True if no other peer may run this waiting subtask, or nobody wants it any more. */
bool pxi_away_must_stay (const pxi_pool *pool, const pxi_item *item);
/* Return the branch number for this point. *rises (may be NULL) = it is the default, which may rise. */
int32_t pxi_away_number (const pxi_pool *pool, const char *point, bool *rises);
/* Look up the value of pxi_pool.all_loops. */
int32_t pxi_away_all_loops (const pxi_pool *pool);
/* The same for spawned subtasks and calls, whose branch point is the full name of their task. */
int32_t pxi_away_number_of_task (const pxi_pool *pool, const px_typed_task *typed, bool *rises);
/* Count subtasks that ran on other peers without a branch of their point. `number` may be PX_NUMBER_DEFAULT. */
void pxi_away_count (const px_task *task, const char *point, int32_t number, uint64_t n);
/* As px_tunable (), in any thread. */
uint64_t pxi_away_tunable (const px_task *task, const char *name, uint64_t standard);
/* With the lock. Make or end a branch that is not among the task's own. NULL = out of memory. */
pxi_open_branch *pxi_away_new_branch (px_task *task);
pxi_item *pxi_away_free_branch (pxi_pool *pool,
                                pxi_open_branch *branch); /* returns what had left */
void pxi_away_take (pxi_pool *pool, const pxi_cmd_take *command);
void pxi_away_withdraw (pxi_pool *pool, pxi_open_branch *branch); /* takes back what has left */
void pxi_away_close (px_task *task);                              /* for spawned subtasks */
/* With the lock. The caller completes the returned items after releasing it. */
pxi_item *pxi_away_give_back (pxi_pool *pool, const pxi_cmd_give_back *command);
pxi_item *pxi_away_complete (pxi_pool *pool, pxi_cmd_complete *command);
/* Take back what has left. Return it with the items of `others` behind it. */
pxi_item *pxi_away_withdraw_locked (pxi_pool *pool, pxi_open_branch *branch, pxi_item *others);
/* The same for cancelled calls, and for subtasks with data or resources: no thread looks at them. */
pxi_item *pxi_away_withdraw_unwanted (pxi_pool *pool, pxi_pool_run *run);
/* Hand over a subtask with data or resources. PX_ECANCELLED, PX_ENOMEM; PX_EINVAL = a call cannot be packed. */
px_err pxi_away_hand (pxi_pool *pool, pxi_item *item);
/* Hand over a subtask that is to adopt an orphan. False = it cannot leave. */
bool pxi_away_adopt (pxi_pool *pool, pxi_item *item);
void pxi_away_cap (pxi_pool *pool, const pxi_cmd_cap *command);
/* Treat a subtask that is in no deque as if it had left, until it is given back or returned. False = out of memory. */
bool pxi_away_wait (pxi_pool *pool, pxi_item *item);
void pxi_away_return (pxi_pool *pool, pxi_item *item); /* the caller then completes it */

#endif
