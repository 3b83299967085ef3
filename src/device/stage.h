/* Staging a chunk of a launch: its windows go into buffers of the whole size, the kernel runs, and its own parts come
 * back as a result. The same steps serve OpenCL devices and the C version. Any thread. */
#ifndef PXI_DEVICE_STAGE_H
#define PXI_DEVICE_STAGE_H

#include <stdatomic.h>

#include "device/launch.h"

/* The operations of a device or of the C version. Each blocks, and after an error has written the caller's `why`. */
typedef struct pxi_stage_ops {
    /* Copy to and from the buffer of an argument. The span does not wrap, and is not empty. */
    px_err (*write) (void *context, uint32_t arg, pxi_span span, const void *bytes);
    px_err (*read) (void *context, uint32_t arg, pxi_span span, void *bytes);
    /* Run the kernel for these rows. For a sample, some of their work groups are enough: the same ones each time. */
    px_err (*run) (void *context, uint64_t begin, uint64_t end, bool is_sample);
    uint64_t (*now_ns) (void);
} pxi_stage_ops;

typedef struct pxi_stage_scalar {
    _Atomic uint64_t hash; /* of its value in the last check */
    _Atomic uint64_t
        paid_ns; /* when the checks that its changes have caused are within the budget again */
} pxi_stage_scalar;

/* The shapes of launches that were checked lately. All 0 at first. Threads may share it. */
typedef struct pxi_stage_history {
    _Atomic uint64_t shapes[64];
    pxi_stage_scalar scalars[256];
} pxi_stage_history;

typedef struct pxi_stage {
    const pxi_launch *launch;
    const pxi_launch_layout *layout;
    const void *input;
    const void *const *wholes; /* by argument: the bytes of a whole input */
    /* A bit for each input that the kernel cannot write. Such a whole input is on the device already. */
    uint32_t read_only;
    pxi_stage_history
        *history;    /* NULL = reads are not checked, and writes only next to the own parts */
    uint64_t kernel; /* its key in the history */
    bool verifies;   /* check the whole chunk, whatever the history says */
    const pxi_stage_ops *ops;
    void *context;
} pxi_stage;

/* Compute a chunk, and write its layout->result_size bytes. PX_EINVAL: the kernel writes an input, or uses more of a
 * buffer than its argument declares. Also PX_ENOMEM and the errors of the operations. `why` gets the reason. */
px_err pxi_stage_run (const pxi_stage *stage, void *result, char *why);

#endif
