/* Resident buffers (peerexec/buffer.h), for the rest of the library. Only their task calls these functions. */
#ifndef PXI_EXEC_RESIDENT_BUFFERS_H
#define PXI_EXEC_RESIDENT_BUFFERS_H

#include <peerexec/buffer.h>

#include "exec/kernel/kernel.h"

#define PXI_BUFFER_STALE "the resident buffer was freed, was never made, or belongs to another task"

/* `shape` has the element, the element size, the count, and in `in` the values. */
px_err pxi_buffer_new (px_task *task, const px_kernel_arg *shape, px_buffer *handle);
px_err pxi_buffer_read (px_task *task, px_buffer handle, uint64_t first, uint64_t count, void *to);
px_err pxi_buffer_write (px_task *task, px_buffer handle, uint64_t first, uint64_t count,
                         const void *from);
void pxi_buffer_free (px_task *task, px_buffer handle);
/* Return the buffer whose handle is arg->count, and fill in its element and count. NULL = the task does not have it. */
struct pxi_buffer *pxi_buffer_describe (px_task *task, px_kernel_arg *arg);
/* Run a launch on resident buffers. Its arrays are mirrored by such buffers. */
px_err pxi_buffers_launch (const pxi_kernel_call *call);
/* Queue a launch without arrays. An error is returned only once here, and kept for the calls that wait. */
px_err pxi_buffers_enqueue (px_task *task, const pxi_kernel_request *request);
bool pxi_buffers_have_queued (const px_task *task);
/* Run the next queued launch, or batch of them. An error is kept in the same way. */
px_err pxi_buffers_advance (px_task *task);
px_err pxi_buffers_wait (px_task *task);
/* Free the buffers of a task that ends. */
void pxi_buffers_end (px_task *task);

#endif
