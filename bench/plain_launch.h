/* A launch in plain OpenCL, with the arguments of px_kernel_launch (): whole buffers go to the host's first device, the
 * kernel is launched once, and the outputs are read. The benchmark and the tests compare peerexec with this. */
#ifndef BENCH_PLAIN_LAUNCH_H
#define BENCH_PLAIN_LAUNCH_H

#include <peerexec/buffer.h>

/* The last kernel stays built. Any error ends the process with a message. */
void plain_launch (const px_range_def *kernel, const px_ndrange *range, const px_kernel_arg *args,
                   uint32_t n_args);
/* A buffer that stays on the device. A launch whose outputs are all of this kind does not wait for its kernel. */
px_buffer plain_buffer_new (void *data, size_t size);
void plain_buffer_read (px_buffer buffer, void *to, size_t size);
void plain_buffer_free (px_buffer buffer);

#endif
