/* Launches of kernels (peerexec/kernel.h), on the side of the launching task. A launch over the program's own arrays is
 * staged chunk by chunk (staged.c). One with resident buffers goes to exec/resident. */
#ifndef PXI_EXEC_KERNEL_KERNEL_H
#define PXI_EXEC_KERNEL_KERNEL_H

#include "device/signature.h"
#include "exec/state.h"

/* The arguments of px_kernel_launch (). */
typedef struct pxi_kernel_request {
    const char *point;
    const px_range_def *kernel;
    const px_ndrange *range;
    const px_kernel_arg *args;
    uint32_t n_args;
} pxi_kernel_request;

/* A checked call of px_kernel_launch (). */
typedef struct pxi_kernel_call {
    px_task *task;
    const char *point;
    const px_range_def *def; /* as registered */
    pxi_bytes *source;       /* packed; NULL = that of `def` is complete */
    bool is_variant;         /* the source or the options differ from those of `def` */
    bool avoids_devices;
    bool is_queued;      /* by px_kernel_enqueue (), so it may run in a batch */
    bool is_quiet;       /* the kernel's text has been printed before */
    uint64_t values_sum; /* that of the pool at the time of the call */
    int32_t number;
    double tolerance;
    uint32_t compounds; /* a bit for each argument whose elements are vectors or structs */
    pxi_launch launch;
    const void *data[PX_KERNEL_ARGS_MAX]; /* memory that is read */
    void *outputs[PX_KERNEL_ARGS_MAX];
    struct pxi_buffer *buffers[PX_KERNEL_ARGS_MAX]; /* in place of both */
} pxi_kernel_call;

/* Return whether the C version would see the PX_GLOBAL () variables as they were at the time of the call. */
static inline bool pxi_kernel_has_its_globals (const pxi_kernel_call *call)
{
    return call->values_sum == atomic_load (&call->task->fiber->pool->values_sum);
}

/* ---- call.c ---- */
px_err pxi_kernel_launch (px_task *task, const pxi_kernel_request *request, bool is_queued);

/* Return an output other than the argument itself that shares `memory` with it; n_args = none. */
uint32_t pxi_kernel_find_overlap (const pxi_kernel_call *call, uint32_t index, const void *memory);

/* ---- request.c ---- */
typedef struct pxi_kernel_copy {
    pxi_list in_queue;
    pxi_kernel_request request;
    px_ndrange range;
    px_kernel_arg args[]; /* followed by the scalars and the point */
} pxi_kernel_copy;

/* Return whether a launch can run after its call has returned. */
bool pxi_kernel_may_queue (const pxi_kernel_request *request, const pxi_module *module);
/* Copy such a launch. NULL = out of memory. */
pxi_kernel_copy *pxi_kernel_copy_new (const pxi_kernel_request *request);
void pxi_kernel_copy_free (pxi_kernel_copy *copy); /* NULL is ignored */

/* ---- staged.c ---- */
/* Return whether a launch is not split, has to leave this pool, and does not fit into a message. */
bool pxi_kernel_exceeds_message (const pxi_kernel_call *call);
/* Run a launch that has memory for all its arguments. Set *has_written if outputs may have changed. */
px_err pxi_kernel_stage (const pxi_kernel_call *call, bool *has_written);

/* ---- messages.c ---- */
void pxi_kernel_print (const pxi_kernel_call *call, const void *text, size_t size);
/* Add a note to the job's outcome. `peer` NULL = this one. */
void pxi_kernel_note (px_task *task, const px_range_def *def, const char *peer, px_err code,
                      const char *text);
/* Add a warning (exec/notes.h) in the same way. */
void pxi_kernel_warn (px_task *task, const px_range_def *def, const char *text);
/* Warn if the compiler of another host has to find a header of the kernel by itself. */
void pxi_kernel_ran_on (const pxi_kernel_call *call, pxi_who who);
/* Fail with PX_ENOBODY. `refusal` is the last reason that a device has given, or empty. */
px_err pxi_kernel_lacks_device (const pxi_kernel_call *call, const char *refusal, bool had_device);

/* ---- c_version.c ---- */
/* The result of a chunk. */
typedef struct pxi_kernel_result {
    pxi_launch_layout layout;
    const char *bytes;
} pxi_kernel_result;

/* Compute these rows in the call's own memory. */
px_err pxi_kernel_run_in_place (px_task *task, const pxi_kernel_call *call, uint64_t begin,
                                uint64_t end);
/* Compute the row of work groups that begins at `row`, and compare it with the result of the device `number`. If C
 * fails, the device is believed. False: `why` gets the difference. */
bool pxi_kernel_agrees (const pxi_kernel_call *call, uint64_t row, const pxi_kernel_result *device,
                        uint32_t number, char *why);

/* ---- code.c ---- */
/* Make a variant of a kernel. Fields of `given` that are NULL stay as registered. Any thread. */
px_err pxi_kernel_vary (const px_range_def *kernel, pxi_source given, const px_range_def **variant,
                        char *why);
bool pxi_kernel_is_variant (const px_range_def *kernel);
/* Return a kernel that lives until px_kernel_free (), even if its variant is freed earlier. Any thread. */
const px_range_def *pxi_kernel_acquire (const px_range_def *kernel);
/* Set the definition and the source of a call. The source lives as long as the kernel and the pool. */
px_err pxi_kernel_find_code (pxi_kernel_call *call, const px_range_def *kernel, char *why);
/* Return the signature of a range task, or of a kernel whose code is found. It lives as long as the kernel and the
 * pool. NULL = out of memory. */
const pxi_signature *pxi_kernel_signature (pxi_pool *pool, const px_range_def *kernel);
pxi_source pxi_kernel_source (const pxi_kernel_call *call);
void pxi_kernel_free_sources (pxi_pool *pool);

/* ---- published.c ---- */
/* Return a reference to a published copy of some bytes. Equal bytes get the same one as long as it is cached, so hosts
 * need not fetch them again. NULL = they cannot be published. */
const px_data *pxi_published_acquire (pxi_pool *pool, const void *bytes, size_t size);
void pxi_published_release (pxi_pool *pool, const px_data *data); /* NULL is ignored */
void pxi_published_free_all (pxi_pool *pool);

#endif
