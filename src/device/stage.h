/* Staging a chunk of a launch: its windows go into buffers of the whole size, the kernel runs, and its own parts come
 * back as a result. The same steps serve OpenCL devices and the C version. Any thread. */
#ifndef PXI_DEVICE_STAGE_H
#define PXI_DEVICE_STAGE_H

#include "device/history.h"

/* The operations of a device or of the C version. Each blocks, and after an error has written the caller's `why`. */
typedef struct pxi_stage_ops {
    /* Copy a span of each plane of an argument's buffer. In `bytes`, the planes are `pitch` apart. The span does not
     * wrap, and is not empty. */
    px_err (*write) (void *context, uint32_t arg, pxi_span span, const void *bytes, uint64_t pitch);
    px_err (*read) (void *context, uint32_t arg, pxi_span span, void *bytes, uint64_t pitch);
    /* Run the kernel for these rows. For a sample, some of their work groups are enough: the same ones each time. */
    px_err (*run) (void *context, uint64_t begin, uint64_t end, bool is_sample);
    uint64_t (*now_ns) (void);
    /* Copy a span of an argument's buffer to a place after it, without a transfer. It need not block. May be NULL. */
    px_err (*copy) (void *context, uint32_t arg, pxi_span span, uint64_t to);
} pxi_stage_ops;

typedef struct pxi_stage {
    const pxi_launch *launch;
    const pxi_launch_layout *layout;
    const void *input;
    const void *const *wholes; /* by argument: the bytes of a whole input */
    /* A bit for each input that the kernel cannot write. Such a whole input is on the device already. */
    uint32_t read_only;
    pxi_history *history; /* NULL = reads are not checked, and writes only next to the own parts */
    pxi_passed_checks *passed; /* NULL = none are remembered */
    uint64_t kernel, job;      /* keys in the history */
    bool verifies;             /* check the whole chunk, whatever the history says */
    bool *
        is_noisy; /* set if results vary by themselves, so that they cannot be checked; may be NULL */
    const pxi_stage_ops *ops;
    void *context;
} pxi_stage;

/* These functions return PX_EINVAL if the kernel writes an input, or uses more of a buffer than its argument declares.
 * Also PX_ENOMEM and the errors of the operations. `why` gets the reason. */

/* Compute a chunk, and write its layout->result_size bytes. */
px_err pxi_stage_compute (const pxi_stage *stage, void *result, char *why);
/* Check the declarations of a computed chunk, if that is due. */
px_err pxi_stage_check (const pxi_stage *stage, char *why);
/* Run one check that pxi_history_plan () has asked for. The chunk must contain its row. */
px_err pxi_stage_sample (const pxi_stage *stage, pxi_check *check, char *why);
/* Explain that these rows have written the byte `at` of an argument, outside their part `own`. */
px_err pxi_stage_blame_write (const pxi_launch *launch, pxi_span rows, uint32_t index, pxi_span own,
                              uint64_t at, char *why);

#endif
