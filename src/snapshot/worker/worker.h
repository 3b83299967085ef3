/* The tasks of loops on a worker. They are in the library, for programs that serve, and in a shared object that the
 * submitter ships to every peerd. That object must load with any supported C library, so this directory calls only
 * functions that glibc 2.28 has, and of the other layers only what meson.build lists. */
#ifndef PXI_SNAPSHOT_WORKER_WORKER_H
#define PXI_SNAPSHOT_WORKER_WORKER_H

#include <peerexec/task.h>

/* The core learns the costs of each task, so the levels of a nest are different tasks. */
#define PXI_LEVEL_TASKS(X) X (chunk) X (level2) X (level3) X (deeper)
#define PXI_LEVEL_TASK_AT(depth)                                                                   \
    ((depth) == 0 ? chunk : (depth) == 1 ? level2 : (depth) == 2 ? level3 : deeper)
/* Return the task for the chunks of a loop within `depth` others. Each of the two modules defines this. */
px_task_fn *pxi_loop_task_at (uint64_t depth);

/* Run a pxi_loop_chunk in a sandbox. The result is a pxi_chunk_result. */
px_err pxi_worker_run_chunk (px_task *task, const void *input, size_t input_size);
/* Fetch the pages that the chunks of a loop still wanted when it ended. The input is a chunk without units. */
px_err pxi_worker_read_ahead (px_task *task, const void *input, size_t input_size);
/* Fail: the root task runs only in the submitter. */
px_err pxi_worker_run_root (px_task *task, const void *input, size_t input_size);

#endif
