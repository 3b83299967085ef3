/* The tasks of loops on a worker. They are in the library, for programs that serve, and in a shared object that the
 * submitter ships to every peerd. That object must load with any supported C library, so this directory calls only
 * functions that glibc 2.28 has, and of the other layers only base/cgroup.c. */
#ifndef PXI_SNAPSHOT_WORKER_WORKER_H
#define PXI_SNAPSHOT_WORKER_WORKER_H

#include <peerexec/task.h>

/* Run a pxi_loop_chunk in a sandbox. The result is a pxi_chunk_result. */
px_err pxi_worker_run_chunk (px_task *task, const void *input, size_t input_size);
/* Fail: the root task runs only in the submitter. */
px_err pxi_worker_run_root (px_task *task, const void *input, size_t input_size);

#endif
