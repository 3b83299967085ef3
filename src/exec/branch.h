/* Branches: their subtasks and outcomes. */
#ifndef PXI_EXEC_BRANCH_H
#define PXI_EXEC_BRANCH_H

#include "exec/state.h"

pxi_open_branch *pxi_branch_make (pxi_pool *pool);
void pxi_branch_reset (pxi_open_branch *branch);
void pxi_branch_free_all (pxi_open_branch *branch);
void pxi_branch_finish (px_task *task, pxi_open_branch *branch); /* cancels, waits, frees */

px_branch pxi_branch_handle (const pxi_open_branch *branch);
pxi_open_branch *pxi_branch_look_up (px_branch handle); /* NULL = closed */
void pxi_branch_drain (pxi_open_branch *branch);        /* settles what other threads ended */
void pxi_branch_settle (pxi_open_branch *branch, pxi_item *item);
/* The same, and run subtasks that only their owner can run. Return what a reaction has returned. */
px_err pxi_branch_attend (pxi_open_branch *branch);
/* Tell the run at once how many subtasks follow. All that is added to the branch must be among them. `patient`: nobody
 * needs an outcome before all are there. */
void pxi_branch_expect (px_branch handle, uint64_t n, bool patient);
/* Wait until all chunks of the range are done, then close the branch. */
px_err pxi_branch_run_range (pxi_open_branch *branch, pxi_range *range);
/* Let other threads steal half of what waits, before the task joins the branch. */
void pxi_branch_offer (px_branch handle);

/* How a branch treats broadcast data over the size limit of inputs. */
typedef enum pxi_sharing {
    PXI_SHARE_COPIED,
    PXI_SHARE_LENT,  /* the caller joins the branch before it gives up the data */
    PXI_SHARE_SMALL, /* it is refused, because the agent has to read the data for devices */
} pxi_sharing;

px_err pxi_branch_open (px_task *task, const char *point, const px_branch_options *given,
                        pxi_sharing how, px_branch *branch);
/* The inline input of a step that has ended. */
typedef struct pxi_step_times {
    uint64_t run_ns, ended_ns;
} pxi_step_times;

/* Hand a step (device/step.h) to the core, as the only subtask of a new branch. Its failure is not added to those of
 * the task. Takes `input`, which begins with `n_names` data references. */
px_err pxi_branch_step (px_task *task, px_task_fn *function, pxi_bytes *input, uint32_t n_names,
                        bool stays, pxi_item **step);
/* Describe the outcome of a subtask, for as long as its item exists. */
void pxi_item_outcome (const pxi_item *item, px_outcome *outcome);

#endif
