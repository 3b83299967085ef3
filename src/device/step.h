/* A step: a subtask that works on the resident buffers of one device, as bytes. A buffer's memory on a device is called
 * a storage. Any thread.
 *
 *     input:  data references | pxi_step | writes | reads | the input of a chunk (device/launch.h) | data
 *     result: the bytes of the reads | the text that the kernel has printed
 *
 * The first reference pins the step to its device, and the second names the kernel's source, if it is not empty. The
 * device's peer fetches the others, and appends their bytes to the data. A step writes, then runs its chunk, and then
 * reads.
 *
 * A queue has no chunk of its own. Its data is a series of steps without references and copies, whose kernels run
 * without a wait between them. Each names its kernel by the key that an earlier step has given it on this device.
 * A queue may end early. Its result is the number of steps that have run, in 64 bits. */
#ifndef PXI_DEVICE_STEP_H
#define PXI_DEVICE_STEP_H

#include "device/launch.h"
#include "device/message.h"

enum {
    PXI_STEP_COPIES_MAX = 1024, /* writes, and reads */
    PXI_STEP_BYTES_MAX =
        832
        << 10, /* of each; a step then fits the lowest size limit of a peer, and a CPU's cache */
    PXI_STEP_NAMES = 2, /* references before those of the data */
};
#define PXI_STEP_ZEROS UINT64_MAX

typedef enum pxi_step_kind {
    PXI_STEP_GREET = 1, /* start the device; the result is a pxi_step_greeting */
    PXI_STEP_OPEN, /* allocate storages[0], which exists as long as the step's resident result does */
    PXI_STEP_WORK,
    PXI_STEP_TRIAL, /* as WORK, but the chunk runs on copies, only to be checked and timed */
    PXI_STEP_QUEUE, /* fails with PX_ESTALE, and runs nothing, if its launches have to come one by one */
} pxi_step_kind;

typedef struct pxi_step {
    uint32_t kind, n_writes, n_reads;
    uint32_t launch_size;  /* 0 = it runs no kernel */
    uint64_t storage_size; /* OPEN. QUEUE: the largest limit_s of its launches */
    uint64_t key;          /* OPEN: of the task. WORK: of the kernel, for queues. 0 = none */
    uint64_t storages[PX_KERNEL_ARGS_MAX]; /* by argument; 0 = none */
} pxi_step;

typedef struct pxi_step_copy {
    uint64_t storage;
    pxi_span span;
    uint64_t from; /* of a write: its place in the data, or PXI_STEP_ZEROS */
} pxi_step_copy;

typedef struct pxi_step_greeting {
    uint32_t n_devices; /* of the peer */
    uint32_t units;     /* pxi_device_wave_units () */
    uint64_t memory_size, alloc_size_max;
} pxi_step_greeting;

typedef struct pxi_step_view {
    pxi_step head;
    const char *copies, *launch, *data;
    uint64_t data_size, result_size;
} pxi_step_view;

/* Read the input of a step, without its references. False: it is malformed. */
bool pxi_step_parse (const void *input, size_t size, pxi_step_view *view);
/* Return one of the writes, or from n_writes on, of the reads. */
pxi_step_copy pxi_step_copy_at (const pxi_step_view *view, uint32_t index);

#endif
