/* Subtasks of a repeated run that adopt orphans (core/orphans/orphans.h). */
#ifndef PXI_EXEC_ORPHANS_H
#define PXI_EXEC_ORPHANS_H

#include "exec/state.h"

/* Return the table for the keys in a command. NULL = there are none, or out of memory. Free it with free (). */
pxi_orphan_table *pxi_orphan_table_new (const pxi_bytes *keys);
/* Return the name of a subtask that leaves with this input; all 0 = no other run could adopt it. */
pxi_request_name pxi_orphan_name (const pxi_pool *pool, const pxi_item *item,
                                  const pxi_bytes *input);
/* Take an orphan with the key of this name from the run's table. False = there is none. */
bool pxi_orphan_take (pxi_pool_run *run, const pxi_request_name *name);

/* The rest is for the thread that runs the fiber, if its run has a table or the thread has ALERT_ADOPTS. */

/* After a spawn, or at a look at the clock: hand over the spawned subtasks that have an orphan. */
void pxi_orphans_look (pxi_fiber *fiber, bool has_spawned);
/* Return true if a new subtask of a branch has an orphan, and has been handed over. */
bool pxi_orphans_added (pxi_item *item);

static inline bool pxi_orphans_concern (const pxi_fiber *fiber)
{
    return __builtin_expect (
        fiber->run->orphans || pxi_deque_has_note (&fiber->thread->deque, ALERT_ADOPTS), 0);
}

#endif
