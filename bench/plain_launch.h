/* A launch in plain OpenCL, with the arguments of px_kernel_launch (): whole buffers go to the host's first device, the
 * kernel is launched once, and the outputs are read. The benchmark and the tests compare peerexec with this. */
#ifndef BENCH_PLAIN_LAUNCH_H
#define BENCH_PLAIN_LAUNCH_H

#include <peerexec/kernel.h>

/* The last kernel stays built. Any error ends the process with a message. */
void plain_launch (const px_range_def *kernel, const px_ndrange *range, const px_kernel_arg *args,
                   uint32_t n_args);

#endif
