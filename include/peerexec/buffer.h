/* Resident buffers: data that stays on the devices from one launch (kernel.h) to the next, as in a cl_mem.
 *
 *     px_buffer grid[2];
 *     PX_TRY (PX_BUFFER_NEW (NULL, float, w * h, cells, &grid[0]));
 *     PX_TRY (PX_BUFFER_NEW (NULL, float, w * h, NULL, &grid[1]));
 *     for (int i = 0; i < 100; i++) {
 *         px_kernel_arg args[] = {PX_BUFFER_IN (grid[i % 2], w, 1), PX_BUFFER_OUT (grid[1 - i % 2], w)};
 *         PX_TRY (px_kernel_launch (NULL, "heat.step", PX_RANGE (step), &range, args, 2));
 *     }
 *     PX_TRY (px_buffer_read (NULL, grid[0], 0, w * h, cells));
 *
 * Rows stay on the device that has computed them, and halos go directly from host to host. If a device is lost, the
 * launches since the last checkpoint are repeated on the others.
 *
 * A buffer belongs to the task that has made it, and is freed when that task returns. Buffers that were made outside of
 * tasks belong to all code outside of tasks. */
#ifndef PEEREXEC_BUFFER_H
#define PEEREXEC_BUFFER_H

#include <peerexec/kernel.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A handle, which may be copied. All 0 = no buffer. */
typedef struct px_buffer {
    uint64_t id;
} px_buffer;

/** Make a buffer of `count` elements, with the values in `data`, or with zeros if that is NULL. PX_BUFFER_NEW () takes
 *  the type of the elements in place of `element` and `element_size`.
 *  Units:     `element_size` is in bytes.
 *  Ownership: The values are copied.
 *  Errors:    PX_EINVAL if a size is not valid. Also PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_buffer_new (px_task *task, px_element element, size_t element_size, uint64_t count,
                             const void *data, px_buffer *buffer);
#define PX_BUFFER_NEW(task, type, count, data, buffer)                                             \
    px_buffer_new (task, PX_ELEMENT_OF ((type *)0), sizeof (type), (uint64_t)(count), data, buffer)

/** Copy `count` elements of a buffer, from the index `first` on, to the start of `to`.
 *  Errors:    PX_EINVAL if they are not within the buffer. PX_ESTALE if the task does not have this buffer. Also the
 *             errors of px_kernel_launch (), if a queued launch has failed, or lost rows cannot be computed again.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_buffer_read (px_task *task, px_buffer buffer, uint64_t first, uint64_t count,
                              void *to);

/** Replace `count` elements of a buffer, from the index `first` on, by those at the start of `from`.
 *  Ownership: The values are copied.
 *  Errors:    The same as for px_buffer_read ().
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_buffer_write (px_task *task, px_buffer buffer, uint64_t first, uint64_t count,
                               const void *from);

/** Free a buffer, and clear its handle. A buffer that the task does not have is ignored.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API void px_buffer_free (px_task *task, px_buffer *buffer);

/** Queue a launch on resident buffers, and return without waiting for it. The arguments are those of
 *  px_kernel_launch (). Launches run in the order of their calls. px_kernel_wait (), px_buffer_read (),
 *  px_buffer_write () and a px_kernel_launch () with a resident buffer wait for the queued ones. If one has failed, the
 *  later ones are dropped, and these calls return its error until all buffers have been freed.
 *
 *  The call waits if some thousand launches are queued. It behaves like px_kernel_wait () and px_kernel_launch () if an
 *  argument is an array, or if the kernel has a version in C and the program has PX_GLOBAL () variables.
 *  Ownership: The range and the scalars are copied. Buffers and variants may be freed at once.
 *  Errors:    Those of px_kernel_launch (), if they are known already. Also PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.7 */
PX_API px_err px_kernel_enqueue (px_task *task, const char *point, const px_range_def *kernel,
                                 const px_ndrange *range, const px_kernel_arg *args,
                                 uint32_t n_args);

/** Wait for the queued launches. Those that nobody waits for may be dropped when their task or the program ends.
 *  Errors:    Those of px_kernel_launch (), for the first launch that has failed.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.7 */
PX_API px_err px_kernel_wait (px_task *task);

#define PX_BUFFER_ARG(kind, buffer, stride, halo, per_group)                                       \
    {                                                                                              \
        (px_kernel_arg_kind) ((kind) | PX_KERNEL_RESIDENT), PX_ELEMENT_OTHER, NULL, NULL, 0,       \
            (buffer).id, (uint64_t)(stride), (uint64_t)(halo), 0, per_group                        \
    }

/* Arguments of a launch, like PX_ROWS_IN (), PX_GROUPS_IN (), PX_WHOLE_IN () and the others of kernel.h. One launch may
 * have both kinds. A buffer may be both an input and an output only with the same rows, and without a halo. As
 * in OpenCL, the kernel then reads what it has just written. */
#define PX_BUFFER_IN(buffer, stride, halo) PX_BUFFER_ARG (PX_KERNEL_IN, buffer, stride, halo, 0)
#define PX_BUFFER_OUT(buffer, stride) PX_BUFFER_ARG (PX_KERNEL_OUT, buffer, stride, 0, 0)
#define PX_BUFFER_INOUT(buffer, stride, halo)                                                      \
    PX_BUFFER_ARG (PX_KERNEL_INOUT, buffer, stride, halo, 0)
#define PX_BUFFER_GROUPS_IN(buffer, stride, halo)                                                  \
    PX_BUFFER_ARG (PX_KERNEL_IN, buffer, stride, halo, 1)
#define PX_BUFFER_GROUPS_OUT(buffer, stride) PX_BUFFER_ARG (PX_KERNEL_OUT, buffer, stride, 0, 1)
#define PX_BUFFER_WHOLE_IN(buffer) PX_BUFFER_ARG (PX_KERNEL_IN, buffer, 0, 0, 0)
#define PX_BUFFER_WHOLE_INOUT(buffer) PX_BUFFER_ARG (PX_KERNEL_INOUT, buffer, 0, 0, 0)

#ifdef __cplusplus
}
#endif
#endif
