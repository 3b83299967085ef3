/* The rows of fibers, in which spawned subtasks wait until other threads want them. row.c has the protocol. */
#ifndef PXI_EXEC_ROW_H
#define PXI_EXEC_ROW_H

#include "exec/state.h"

/* Add places after the last one; NULL = begin the row. False = out of memory. */
bool pxi_row_lengthen (pxi_fiber *fiber, pxi_place *last);
void pxi_row_shorten (pxi_fiber *fiber); /* no place may be in use */
void pxi_row_free (pxi_fiber *fiber);

/* Any thread: count the subtasks that wait in the thread's deque and row. The number may be out of date. */
uint64_t pxi_thread_waiting (pxi_thread *thread);
/* Any thread: do what pxi_deque_steal () does, with the victim's deque and then with its row. */
pxi_item *pxi_thread_steal (pxi_thread *victim, bool force, bool *lost);

/* The rest is for the thread that runs the fiber. */

/* After a spawn: let thieves see the row, and act on the thread's notes. */
void pxi_row_spawned (pxi_fiber *fiber);
/* Let spawns and syncs bypass the library, unless the thread has a note or thieves cannot see the row. */
void pxi_row_arm (pxi_fiber *fiber);
/* Take the private subtasks that `wants`, as a thief does, and return their list. Without `all`, ask only about the
 * newest one. `wants` is called with row_lock. */
pxi_item *pxi_row_take_if (pxi_fiber *fiber, bool all,
                           bool (*wants) (pxi_fiber *, const pxi_item *));
void pxi_row_publish_now (pxi_fiber *fiber, bool hides);

/* Move the private subtasks to the thread's deque. */
static inline void pxi_row_publish (pxi_fiber *fiber)
{
    if (atomic_load_explicit (&fiber->newest, memory_order_relaxed) !=
        atomic_load_explicit (&fiber->published, memory_order_relaxed))
        pxi_row_publish_now (fiber, false);
}

/* Publish, and keep thieves away from the row, because the fiber is about to leave its thread. */
static inline void pxi_row_hide (pxi_fiber *fiber)
{
    if (atomic_load_explicit (&fiber->thread->shown, memory_order_relaxed))
        pxi_row_publish_now (fiber, true);
}

/* Free the newest place. */
static inline void pxi_row_pop (pxi_fiber *fiber, const pxi_place *newest)
{
    if (atomic_load_explicit (&fiber->published, memory_order_relaxed) == newest)
        atomic_store_explicit (&fiber->published, newest->before, memory_order_release);
    atomic_store_explicit (&fiber->newest, newest->before, memory_order_release);
}

#endif
