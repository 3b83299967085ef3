/* A chunk of a launch in the helper. kernel.c checks and runs its kernel, launch.c stages it, and resident.c runs it on
 * storages.
 *
 * PX_EINVAL says that the launch is wrong on every device, and PX_ETOOBIG that only this device cannot run it. */
#ifndef PXI_DEVICE_HELPER_CHUNK_H
#define PXI_DEVICE_HELPER_CHUNK_H

#include <peerexec/peer.h>

#include "device/helper/state.h"

typedef struct pxi_helper_chunk {
    pxi_helper *helper;
    pxi_helper_program *program;
    const pxi_device_message *request;
    pxi_launch launch;
    pxi_launch_layout layout;
    const char *input;
    const void *wholes[PX_KERNEL_ARGS_MAX];
    cl_mem mems[PX_KERNEL_ARGS_MAX]; /* the kernel's buffers */
    uint32_t read_only;              /* as in pxi_stage */
    bool prints;                     /* the text of the kernel's next run goes to the user */
    bool is_checked;                 /* a sample of it has been */
    bool has_run;                    /* on storages, so a failure is no refusal any more */
    bool compiled;                   /* the driver may have compiled the kernel for a run */
    bool is_noisy;                   /* as in pxi_stage */
    char excess[PX_WHY_SIZE / 2];    /* the limit of the device that it exceeds; "" = none */
    char skipped[PX_WHY_SIZE];       /* why its check could not run; "" = it could */
    uint64_t progress_ns; /* when the peer was last told of progress; 0 = no kernel has started */
    uint64_t kernel_ns;   /* duration of the last run */
    char *why;
} pxi_helper_chunk;

/* Turn the code of an OpenCL call into an error. */
px_err pxi_helper_check (pxi_helper_chunk *run, cl_int code, const char *what);
/* Check the launch against the kernel, and set read_only and excess. */
px_err pxi_helper_admit (pxi_helper_chunk *run);
/* Pass `mems` and the scalars to the kernel. */
px_err pxi_helper_bind (pxi_helper_chunk *run);
/* Start the time limit of the chunk again, and raise it to `ns`. Short times are ignored. */
void pxi_helper_renew_limit (const pxi_helper_chunk *run, double ns);
/* Start the kernel for all rows of the chunk, and do not wait for it. `n_before` have been started so. */
px_err pxi_helper_enqueue (pxi_helper_chunk *run, uint64_t n_before);
/* Wait for the kernels that were started, and pass on their text. */
px_err pxi_helper_finish (pxi_helper_chunk *run);
/* The operations of pxi_stage_ops, on `mems`. */
px_err pxi_helper_run_rows (void *run, uint64_t begin, uint64_t end, bool is_sample);
px_err pxi_helper_write (void *run, uint32_t arg, pxi_span span, const void *bytes, uint64_t pitch);
px_err pxi_helper_read (void *run, uint32_t arg, pxi_span span, void *bytes, uint64_t pitch);

/* Allocate a buffer for kernels. */
px_err pxi_helper_allocate (pxi_helper_chunk *run, uint64_t size, cl_mem *mem);
/* Give each argument that has no buffer yet a temporary one, bind all, and describe the chunk for device/stage.h. */
px_err pxi_helper_stage (pxi_helper_chunk *run, pxi_stage *stage);
/* After a chunk has succeeded, store the checks that have passed, and warn in the answer if one was incomplete. */
void pxi_helper_settle_checks (const pxi_helper_chunk *run, pxi_device_message *answer);
/* Run a chunk whose `mems` are storages, and set kernel_ns. A trial leaves the storages unchanged. */
px_err pxi_helper_run_resident (pxi_helper_chunk *run, bool is_trial);

#endif
