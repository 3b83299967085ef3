/* Threads of the pool that run the receiver's event loop. */
#ifndef PXI_EXEC_WATCH_H
#define PXI_EXEC_WATCH_H

#include "exec/state.h"

#define SOON_NS UINT64_C (100000)      /* longest delay of a notice that others follow */
#define CALM_NS UINT64_C (2000000)     /* longest delay of a notice that needs no reaction */
#define STOCKED_NS UINT64_C (12000000) /* longest delay of a result while runs are queued */
#define GATHER_NS UINT64_C (1000000)   /* the same while many runs execute, */
enum { GATHER_PART = 16 };             /* or this part of their run time */

/* With the lock. Return for how long a notice of a free slot may wait for further ones. */
static inline uint64_t pxi_watch_gather_ns (const pxi_pool *pool)
{
    return pool->active >= GATHER_PART && !atomic_load (&pool->has_subtasks) ? pool->gather_ns : 0;
}

/* Prepare a notice for sending. If the calling thread can run the loop soon, the notice wakes no other thread. */
void pxi_watch_owe (pxi_notice *notice);
/* Run the loop if the thread has sent such a notice. Call without the lock. */
void pxi_watch_help (pxi_thread *thread);
/* Return whether the stack of the thread's current task has room for running the loop. */
bool pxi_watch_has_room (const pxi_thread *thread);
/* Have a task handle network messages that have arrived. Call without the lock. */
void pxi_watch_look (pxi_thread *thread);
/* Run the loop for a moment while holding the slot, if no other thread executes a task. False = not possible now. Call
 * without the lock. */
bool pxi_watch_linger (pxi_thread *thread);
/* Run the loop until until_ns, or until the thread is called. False = another thread runs it. Call with the lock, which
 * is released meanwhile. `lingers`: the thread still holds its slot. */
bool pxi_watch (pxi_thread *thread, uint64_t until_ns, bool lingers);
/* Call the thread that runs the loop, unless another one is easier to wake. False = signal pool->wake instead. */
bool pxi_watch_wake (pxi_pool *pool);
/* Wake all idle threads of the pool. */
void pxi_watch_wake_all (pxi_pool *pool);

#endif
