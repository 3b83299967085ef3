/* The data of one helper: a device, its queues, programs, shared inputs, and slots that chunks run in. One
 * thread, except for the driver's, which only writes to the pipe `done`. */
#ifndef PXI_DEVICE_HELPER_STATE_H
#define PXI_DEVICE_HELPER_STATE_H

#include "base/bytes.h"
#include "base/digest.h"
#include "base/list.h"
#include "base/map.h"
#include "device/helper/helper.h"
#include "device/helper/opencl.h"
#include "device/stage.h"

enum {
    PXI_HELPER_QUEUES = 2, /* while one computes, the other copies */
    PXI_HELPER_NAMES_MAX = 1 << 16,
    PXI_HELPER_EVENTS = 32,
};

typedef struct pxi_helper_program {
    uint64_t id;                      /* 0 = free */
    pxi_digest source_digest, digest; /* of all that it is compiled from; with the kernel's name */
    cl_program program;
    cl_kernel kernel;
    size_t local_size;
    bool has_required_size; /* reqd_work_group_size: no other size may be launched */
    px_err err;             /* of its build */
    char *log;
    bool launched[2];            /* with local_size; with 1 */
    bool is_launched;            /* it runs chunks of launches (launch.c), which use the rest */
    bool reads_offset;           /* as of pxi_prelude_reads_offset () */
    size_t largest, required[3]; /* work items of a group; reqd_work_group_size, or all 0 */
    cl_ulong local_memory;       /* bytes that the kernel declares itself */
    uint64_t variants[2];        /* work-group size of the last launch without and with an offset */
    double item_ns;              /* time for each work item in its last run */
    uint64_t warned_job;         /* which has last been told of an incomplete check */
    pxi_history checked;
    pxi_passed_checks passed;
} pxi_helper_program;

typedef struct pxi_helper_buffer {
    uint64_t id; /* 0 = free */
    pxi_device_memory memory;
    cl_mem mem;
} pxi_helper_buffer;

typedef struct pxi_helper_part {
    cl_mem mem; /* stays between chunks where the device has memory of its own */
    size_t capacity;
    void *mapped;  /* for reading, where it has not */
    void *padding; /* input of the padding work items, until the chunk has ended */
} pxi_helper_part;

typedef struct pxi_helper pxi_helper;

typedef struct pxi_helper_slot {
    pxi_helper *helper;
    pxi_device_memory memory;
    bool busy;
    uint64_t id;
    uint64_t began_ns;
    bool first;         /* a size of work group was compiled: its times say nothing */
    bool is_in_place;   /* the kernel works on `memory` itself, without copies */
    uint64_t n_items;   /* work items of the chunk */
    uint64_t n_padding; /* further work items, which fill the last group of a required size */
    cl_command_queue queue;
    cl_event kernels[2];
    uint32_t n_kernels;
    uint32_t n_args;
    pxi_helper_part parts[PXI_DEVICE_ARGS_MAX];
} pxi_helper_slot;

struct pxi_helper {
    const pxi_helper_config *config;
    pxi_opencl *cl;
    cl_device_id device;
    pxi_device_info info;
    size_t item_sizes[16]; /* the limits of a work group, as reported */
    cl_ulong local_memory;
    uint64_t memory_used; /* by shared inputs and storages */
    cl_context context;
    cl_command_queue queues[PXI_HELPER_QUEUES];
    int done[2]; /* a pipe: slots whose chunk has ended */
    char version[1024];
    pxi_helper_program programs[PXI_DEVICE_PROGRAMS_MAX];
    pxi_helper_buffer buffers[PXI_DEVICE_BUFFERS_MAX];
    pxi_helper_slot slots[PXI_DEVICE_SLOTS];
    uint64_t ended_ns;                                  /* of the last chunk */
    pxi_helper_part launch_buffers[PX_KERNEL_ARGS_MAX]; /* of the last launch, by argument */
    bool has_launch_buffers;
    bool has_started; /* a kernel, for the present request */
    bool has_failed;  /* the context cannot be trusted any more: the helper ends */
    bool captures;    /* the standard output is a file in memory */
    pxi_map storages; /* by pxi_device_storage_key () */
    pxi_list all_storages;
    cl_event events[PXI_HELPER_EVENTS]; /* of the launches that are running */
    uint32_t n_events;
    pxi_map names; /* ids of programs, by the pxi_device_storage_key () of their pxi_step.key */
};

/* A command that has ended, as the pipe `done` carries it. */
typedef struct pxi_helper_end {
    uint32_t slot;
    int32_t status; /* negative: an OpenCL error */
} pxi_helper_end;

/* Answers BUILD. `source` is the helper's. */
void pxi_helper_build (pxi_helper *helper, const pxi_device_message *request,
                       const pxi_device_memory *source, pxi_device_message *answer);
void pxi_helper_forget (pxi_helper *helper, uint64_t id);
/* NULL where there is none. */
pxi_helper_program *pxi_helper_program_find (pxi_helper *helper, uint64_t id);

/* Answers KEEP. Takes `memory` when it succeeds. */
void pxi_helper_keep (pxi_helper *helper, const pxi_device_message *request,
                      pxi_device_memory *memory, pxi_device_message *answer);
void pxi_helper_drop (pxi_helper *helper, uint64_t id);
/* NULL where there is none; id 0 finds a free one. */
pxi_helper_buffer *pxi_helper_buffer_find (pxi_helper *helper, uint64_t id);

/* Compute the chunk of a launch, whose request is valid. It has ended when this returns. */
void pxi_helper_launch (pxi_helper *helper, pxi_helper_program *program,
                        const pxi_device_message *request, pxi_device_message *answer);
void pxi_helper_release_launch (pxi_helper *helper); /* free the buffers of the last launch */

/* Carry out a step (device/step.h). `program` may be NULL. */
void pxi_helper_step (pxi_helper *helper, pxi_helper_program *program,
                      const pxi_device_message *request, pxi_device_message *answer);
void pxi_helper_release_storages (pxi_helper *helper, const pxi_device_message *request);

void pxi_helper_capture_output (pxi_helper *helper);
/* Send what was printed since the last call to the peer, as the text of a chunk. 0 = drop it. */
void pxi_helper_pass_output (pxi_helper *helper, uint64_t chunk);

typedef struct pxi_helper_headers {
    char directory[PATH_MAX];
    char *macros; /* a line for each header, which defines its name; NULL = none */
    uint32_t n;
} pxi_helper_headers;

/* Write texts that NULs separate to files in headers->directory. False: errno says why. Remove them in any case. */
bool pxi_helper_write_headers (pxi_helper_headers *headers, const char *texts, size_t size);
void pxi_helper_remove_headers (pxi_helper_headers *headers);

/* Starts a chunk in its slot. False: it has ended at once, and `answer` says how. */
bool pxi_helper_run (pxi_helper *helper, const pxi_device_message *request,
                     pxi_device_message *answer);
/* A chunk has ended: what RAN says of it. */
void pxi_helper_ran (pxi_helper *helper, pxi_helper_slot *slot, int32_t status,
                     pxi_device_message *answer);

/* ---- errors.c -------------------------------------------------------------------------------- */

/* Create a buffer, and have the driver allocate it. NULL = it has refused. */
cl_mem pxi_helper_create (const pxi_helper *helper, uint64_t size, cl_int *code);
/* Test whether the context still carries out commands. */
cl_int pxi_helper_probe (const pxi_helper *helper);
/* Turn the code of an OpenCL call into an error. After an answer with PX_ECRASH, the helper ends. */
px_err pxi_helper_judge (pxi_helper *helper, cl_int code, const char *what, char *why);
/* The same for the allocation of `size` bytes. Drivers have several codes for a lack of memory. */
px_err pxi_helper_judge_allocation (pxi_helper *helper, cl_int code, uint64_t size, char *why);

/* ---- cache.c: what is known about kernels ---------------------------------------------------- */

/* Read or write the checks that a kernel has passed. If that fails, they run again. */
void pxi_cache_load_checks (const char *directory, pxi_helper_program *program);
void pxi_cache_store_checks (const char *directory, const pxi_helper_program *program);

/* One process at a time makes what belongs to a digest; the others wait here, and find it. The lock
 * goes with the descriptor that is returned; -1 = the directory allows no lock. */
int pxi_cache_lock (const char *directory, const pxi_digest *digest);

/* Whether something that leaves no file of its own has been done before by anyone: `what` is a word. */
bool pxi_cache_is_marked (const char *directory, const pxi_digest *digest, const char *what);
void pxi_cache_mark (const char *directory, const pxi_digest *digest, const char *what);

/* ---- pocl.c ---------------------------------------------------------------------------------- */

void pxi_pocl_remove_damaged (const char *cache);

/* ---- answers ---------------------------------------------------------------------------------- */

/* An answer's error and a sentence, which joins what the text has. */
void pxi_helper_refuse (pxi_device_message *answer, px_err err, const char *format, ...)
    PX_PRINTF (3, 4);

#endif
