/* The module of the shared object. Its tasks have the same names as those in snapshot/master.c. */
#include <peerexec/module.h>

#include "module/load.h"
#include "snapshot/format.h"
#include "snapshot/worker/worker.h"

#define LEVEL_TASK(name)                                                                           \
    static px_err name (px_task *task, const void *input, size_t input_size)                       \
    {                                                                                              \
        return pxi_worker_run_chunk (task, input, input_size);                                     \
    }                                                                                              \
    PX_TASK (name)
PXI_LEVEL_TASKS (LEVEL_TASK)

px_task_fn *pxi_loop_task_at (uint64_t depth)
{
    return PXI_LEVEL_TASK_AT (depth);
}

static px_err read_ahead (px_task *task, const void *input, size_t input_size)
{
    return pxi_worker_read_ahead (task, input, input_size);
}
PX_TASK (read_ahead)

static px_err loops (px_task *task, const void *input, size_t input_size)
{
    return pxi_worker_run_root (task, input, input_size);
}
PX_TASK (loops)

PX_MODULE (PXI_LOOP_MODULE, "1")
