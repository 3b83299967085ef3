/* The module of the shared object. Its tasks have the same names as those in snapshot/master.c. */
#include <peerexec/module.h>

#include "snapshot/format.h"
#include "snapshot/worker/worker.h"

static px_err chunk (px_task *task, const void *input, size_t input_size)
{
    return pxi_worker_run_chunk (task, input, input_size);
}
PX_TASK (chunk)

static px_err loops (px_task *task, const void *input, size_t input_size)
{
    return pxi_worker_run_root (task, input, input_size);
}
PX_TASK (loops)

PX_MODULE (PXI_LOOP_MODULE, "1")
