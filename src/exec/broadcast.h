/* Large broadcast data: data over the size limit of inputs, which peers exchange as a file (peerexec/file.h). Its
 * subtasks leave with a reference to that file in place of the data (pxi_broadcast_reference). */
#ifndef PXI_EXEC_BROADCAST_H
#define PXI_EXEC_BROADCAST_H

#include "exec/state.h"

/* Return whether broadcast data of this size is allowed, and is large. */
static inline bool pxi_broadcast_is_large (const pxi_pool *pool, size_t size)
{
    return pool->config.has_broadcasts && size > pool->config.input_size_max;
}

/* Return large data as a buffer; NULL = out of memory. With `is_lent`, the caller keeps its memory unchanged until all
 * subtasks have ended, and it is not copied unless a subtask leaves. */
pxi_bytes *pxi_broadcast_new (const void *data, size_t size, bool is_lent);
/* Return a buffer for large data, which the caller fills before pxi_broadcast_finish (); NULL = out of memory. */
pxi_bytes *pxi_broadcast_reserve (size_t size);
/* Make the file of large data complete. It takes about a second for each gigabyte. Unless `goes_on` is NULL, it is
 * asked now and then, and a later call continues where it has said no. Return false if memory is short. */
bool pxi_broadcast_finish (pxi_bytes *bytes, bool (*goes_on) (void *context), void *context);
/* Return false for large data that pxi_broadcast_finish () still has to work on. NULL is fine. */
bool pxi_broadcast_is_ready (const pxi_bytes *bytes);
/* With the lock. Return what the agent gets as the branch's shared input, and have it offer the file if there is one.
 * The branch has its id, and its data is ready. NULL = it has no data, or memory is short. */
pxi_bytes *pxi_broadcast_hand_over (pxi_pool *pool, const pxi_open_branch *branch);
/* If the shared input of a run's root task is a reference, wait for the file, and put its mapping in that place. */
px_err pxi_broadcast_fetch (px_task *task);

/* Return the broadcast data of the item's branch, or of its nearest ancestor that has some; NULL = none. */
pxi_bytes *pxi_broadcast_of (const pxi_pool *pool, const pxi_item *item);
/* Give a new branch without a shared input the broadcast data of its task. */
void pxi_broadcast_inherit (pxi_open_branch *branch);

#endif
