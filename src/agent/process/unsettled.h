/* Text of attempts whose subtask has no outcome yet, in jobs that print each line once. */
#ifndef PXI_AGENT_PROCESS_UNSETTLED_H
#define PXI_AGENT_PROCESS_UNSETTLED_H

#include "agent/process/outputs.h"

typedef struct pxi_unsettled pxi_unsettled;

/* Keep a piece of an attempt at this peer. *all_p is made if it is NULL. False: there is no room. */
bool pxi_unsettled_add (pxi_unsettled **all_p, uint64_t worker, const pxi_output *piece);
/* Return whether any attempt of the subtask has text. NULL for `all` is fine. */
bool pxi_unsettled_has (const pxi_unsettled *all, uint64_t subtask);
/* Move the text of the subtask's last attempt at `worker` to a new queue, and forget that of its other attempts. Worker
 * 0: forget all. NULL for `all` is fine. */
void pxi_unsettled_take (pxi_unsettled *all, uint64_t subtask, uint64_t worker, pxi_outputs *to);
void pxi_unsettled_free (pxi_unsettled **all_p);

#endif
