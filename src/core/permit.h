/* The permit with which a root executes on a peer whose slots are all in use. */
#ifndef PXI_CORE_PERMIT_H
#define PXI_CORE_PERMIT_H

#include "core/state.h"

/* Give, end or suspend the permit of a job that was dealt `n_slots`. `is_over`: more threads execute here than there
 * are slots. Return whether the job gets one thread by its permit, and no slots. */
bool pxi_permit_update (pxi_core *core, pxi_job *job, uint32_t n_slots, bool is_over);
/* Return the only run that may start under the job's permit; 0 = any. */
uint64_t pxi_permit_run (const pxi_core *core, const pxi_job *job);
/* Give a suspended root its next permit now, because a subtask has started at another peer. */
void pxi_permit_end_pause (pxi_core *core, pxi_job *job);

#endif
