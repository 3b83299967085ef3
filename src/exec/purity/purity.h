/* A remote result counts only if its task has used nothing that differs from the submitter.
 *
 * The pool of the job's root is the reference. Each subtask that leaves it carries the version of its variables. A
 * worker compares its own with them before the first run, and checks after each run that they have not changed
 * (runs.c). Files, the environment and other state of the process are compared at each use, before the call (hooks.c).
 * The worker asks, and the submitter answers (answers.c).
 *
 * After a failover, the heir answers about variables, and the rest is compared with the submitter's record (record.h).
 *
 * A run that has used something else is refused: it ends with PX_EDIFFERS, and its master runs that task itself from
 * then on. If the submitter cannot run it, or if it must not start twice, it fails instead. A run that has changed a
 * variable is void, and is repeated: it may only have built a table. */
#ifndef PXI_EXEC_PURITY_PURITY_H
#define PXI_EXEC_PURITY_PURITY_H

#include "exec/state.h"

/* False = out of memory. */
bool pxi_purity_init (pxi_pool *pool);
void pxi_purity_fini (pxi_pool *pool);

/* ---- memoization ------------------------------------------------------------------------------ */

/* Return a number that rises when a file or setting that tasks have read is found to have changed. */
uint32_t pxi_purity_version (const pxi_pool *pool);
/* Look for such changes, before a task that is not memoized asks for results. */
void pxi_purity_look (pxi_pool *pool);
/* Return whether a result of the task may depend on a file or setting that another task has used. */
bool pxi_purity_is_bound (const pxi_pool *pool, uint32_t task);
/* Note that another peer has computed a result that is bound to the job. */
void pxi_purity_hear_bound (pxi_pool *pool);
/* Return a number for the locale of the pool's tasks; 0 = it is "C". */
uint64_t pxi_purity_locale_key (const pxi_pool *pool);

/* ---- a master, with the lock ------------------------------------------------------------------ */

/* Fill in what a worker needs to check a subtask. `before` is the one that left with it; NULL = none did. */
void pxi_purity_mark (pxi_pool *pool, const pxi_item *item, bool is_new_branch,
                      const pxi_attempt *before, pxi_attempt *attempt);
/* Keep the item's task in this pool, because a worker has refused it with this failure. */
void pxi_purity_keep (pxi_pool *pool, const pxi_item *item, const px_failure *refusal);
bool pxi_purity_keeps_any (const pxi_pool *pool);
bool pxi_purity_keeps (const pxi_pool *pool, uint32_t task);
/* Answer a worker's question in another thread. */
void pxi_purity_answer (pxi_pool *pool, pxi_cmd_answer *question);
/* Return whether such a thread is running. */
bool pxi_purity_is_answering (const pxi_pool *pool);

/* ---- a worker, without the lock --------------------------------------------------------------- */

/* Return whether the root task of a run may start. */
bool pxi_purity_begin_run (px_task *root);
/* Replace the outcome of a run that does not count. */
void pxi_purity_end_run (pxi_pool *pool, pxi_item *root);

#endif
