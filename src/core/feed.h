/* Feeding: the next subtasks of a loop leave early for a worker that is far away, or behind a slow link. */
#ifndef PXI_CORE_FEED_H
#define PXI_CORE_FEED_H

#include "core/state.h"

/* Return the job whose subtasks fill all slots of the peer, and follow each other without a question; NULL = none. */
pxi_job *pxi_feed_job (const pxi_core *core, const pxi_peer *peer);
/* Send the peer the subtasks that are due, or set a timer for the next ones. */
void pxi_feed (pxi_core *core, pxi_peer *peer);
/* Feed all workers of the job: its first run times have become known. */
void pxi_feed_all (pxi_core *core, const pxi_job *job);

#endif
