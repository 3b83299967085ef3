/* A chunk of a launch (device/launch.h) on the device. The kernel indexes whole buffers, so the device gets buffers of
 * the whole size, of which device/stage.c fills only the chunk's windows. They stay for the next chunks. A chunk is
 * launched with a global offset, and the helper waits for its end.
 *
 * The kernel gets the kept buffer of a whole input only if it cannot write it. Otherwise it gets a copy.
 *
 * PX_EINVAL says that the launch is wrong on every device, and PX_ETOOBIG that only this device cannot run it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/peer.h>
#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/prng.h"
#include "device/helper/state.h"

enum { SAMPLE_PART = 8 };

typedef struct device_launch {
    pxi_helper *helper;
    pxi_helper_program *program;
    pxi_launch launch;
    pxi_launch_layout layout;
    const char *input;
    const void *wholes[PX_KERNEL_ARGS_MAX];
    uint32_t read_only; /* as in pxi_stage */
    bool compiled;      /* the driver may have compiled the kernel for a launch */
    char why[PX_WHY_SIZE];
} device_launch;

static px_err check_code (device_launch *run, cl_int code, const char *what)
{
    if (code == CL_SUCCESS)
        return PX_OK;
    bool is_large = code == CL_MEM_OBJECT_ALLOCATION_FAILURE || code == CL_INVALID_BUFFER_SIZE ||
                    code == CL_INVALID_WORK_GROUP_SIZE || code == CL_INVALID_WORK_ITEM_SIZE;
    return pxi_fail (is_large ? PX_ETOOBIG : PX_EFAILED, run->why, "%s: %s", what,
                     pxi_opencl_text (code));
}

/* ---- what the kernel and the device allow ---------------------------------------------------- */

static px_err check_groups (device_launch *run)
{
    pxi_helper *helper = run->helper;
    const uint64_t *local = run->launch.local;
    const size_t *required = run->program->required;
    size_t most[16] = {0};
    char sizes[80];
    snprintf (sizes, sizeof sizes, "%" PRIu64 " x %" PRIu64 " x %" PRIu64, local[0], local[1],
              local[2]);
    if (required[0] &&
        (required[0] != local[0] || required[1] != local[1] || required[2] != local[2]))
        return pxi_fail (PX_EINVAL, run->why,
                         "the kernel has reqd_work_group_size (%zu, %zu, %zu), but is launched "
                         "with work groups of %s: pass the required size in the range",
                         required[0], required[1], required[2], sizes);
    PX_TRY (check_code (run,
                        helper->cl->GetDeviceInfo (helper->device, CL_DEVICE_MAX_WORK_ITEM_SIZES,
                                                   sizeof most, most, NULL),
                        "cannot query the limits of the device"));
    if (local[0] > most[0] || local[1] > most[1] || local[2] > most[2] ||
        local[0] * local[1] * local[2] > run->program->largest)
        return pxi_fail (PX_ETOOBIG, run->why,
                         "work groups of %s are too large: the device allows %zu work items for "
                         "this kernel, and at most %zu x %zu x %zu",
                         sizes, run->program->largest, most[0], most[1], most[2]);
    return PX_OK;
}

static px_err check_memory (device_launch *run)
{
    pxi_helper *helper = run->helper;
    uint64_t local = run->program->local_memory, global = 0;
    cl_ulong most = 0;
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->launch.args[i];
        local += arg->kind == PXI_LAUNCH_LOCAL ? arg->size : 0;
        global += pxi_launch_is_sliced (arg) ? arg->size : 0;
        if (pxi_launch_is_sliced (arg) && arg->size > helper->info.alloc_size_max)
            return pxi_fail (
                PX_ETOOBIG, run->why,
                "argument %u has %.1f MiB, but the device allows buffers of at most %.1f MiB",
                i + 1, (double)arg->size / (1 << 20),
                (double)helper->info.alloc_size_max / (1 << 20));
    }
    if (global + run->layout.shared_size > helper->info.memory_size)
        return pxi_fail (PX_ETOOBIG, run->why,
                         "the buffers need %.1f MiB, but the device has only %.1f MiB of memory",
                         (double)(global + run->layout.shared_size) / (1 << 20),
                         (double)helper->info.memory_size / (1 << 20));
    PX_TRY (check_code (run,
                        helper->cl->GetDeviceInfo (helper->device, CL_DEVICE_LOCAL_MEM_SIZE,
                                                   sizeof most, &most, NULL),
                        "cannot query the limits of the device"));
    if (local > most)
        return pxi_fail (PX_ETOOBIG, run->why,
                         "a work group needs %" PRIu64
                         " bytes of local memory, but the device has %" PRIu64
                         ": use less local memory",
                         local, (uint64_t)most);
    return PX_OK;
}

/* A driver would take a scalar of 8 bytes for a buffer, and crash. Some do not know the kinds in a cached binary. */
static px_err check_kind (device_launch *run, uint32_t index)
{
    static const char *const names[] = {"a scalar", "local memory", "a buffer"};
    cl_kernel_arg_address_qualifier space;
    if (run->helper->cl->GetKernelArgInfo (run->program->kernel, index,
                                           CL_KERNEL_ARG_ADDRESS_QUALIFIER, sizeof space, &space,
                                           NULL) != CL_SUCCESS)
        return PX_OK;
    uint32_t kind = run->launch.args[index].kind;
    uint32_t given = kind < PXI_LAUNCH_WHOLE ? kind : PXI_LAUNCH_WHOLE;
    uint32_t wanted = space == CL_KERNEL_ARG_ADDRESS_PRIVATE ? PXI_LAUNCH_SCALAR
                      : space == CL_KERNEL_ARG_ADDRESS_LOCAL ? PXI_LAUNCH_LOCAL
                                                             : PXI_LAUNCH_WHOLE;
    return given == wanted ? PX_OK
                           : pxi_fail (PX_EINVAL, run->why,
                                       "argument %u is %s, but the kernel's parameter is %s",
                                       index + 1, names[given], names[wanted]);
}

static px_err check_args (device_launch *run)
{
    cl_uint n = 0;
    PX_TRY (check_code (run,
                        run->helper->cl->GetKernelInfo (run->program->kernel, CL_KERNEL_NUM_ARGS,
                                                        sizeof n, &n, NULL),
                        "cannot query the parameters of the kernel"));
    if (n != run->launch.n_args)
        return pxi_fail (PX_EINVAL, run->why,
                         "the kernel's number of parameters is %u, but the launch passes %u", n,
                         run->launch.n_args);
    for (uint32_t i = 0; i < n; i++)
        PX_TRY (check_kind (run, i));
    return PX_OK;
}

/* ---- arguments ------------------------------------------------------------------------------- */

/* Return whether a parameter points to `const` or `constant` memory. False if the driver does not know. */
static bool is_const (const device_launch *run, uint32_t index)
{
    const pxi_opencl *cl = run->helper->cl;
    cl_kernel kernel = run->program->kernel;
    cl_kernel_arg_address_qualifier space = 0;
    cl_kernel_arg_type_qualifier type = 0;
    cl->GetKernelArgInfo (kernel, index, CL_KERNEL_ARG_ADDRESS_QUALIFIER, sizeof space, &space,
                          NULL);
    cl->GetKernelArgInfo (kernel, index, CL_KERNEL_ARG_TYPE_QUALIFIER, sizeof type, &type, NULL);
    return space == CL_KERNEL_ARG_ADDRESS_CONSTANT || type & CL_KERNEL_ARG_TYPE_CONST;
}

/* Return whether an argument is in a buffer of the launch's own. */
static bool is_staged (const device_launch *run, uint32_t index)
{
    const pxi_launch_arg *arg = &run->launch.args[index];
    return pxi_launch_is_sliced (arg) ||
           (arg->kind == PXI_LAUNCH_WHOLE && !(run->read_only >> index & 1));
}

static void release (pxi_helper *helper, pxi_helper_part *buffer)
{
    if (buffer->mem)
        helper->cl->ReleaseMemObject (buffer->mem);
    *buffer = (pxi_helper_part){0};
}

void pxi_helper_release_launch (pxi_helper *helper)
{
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        release (helper, &helper->launch_buffers[i]);
    helper->has_launch_buffers = false;
}

/* Buffers have their exact size, so that a driver which checks accesses finds the same faults as without peerexec. */
static px_err make_buffers (device_launch *run)
{
    pxi_helper *helper = run->helper;
    uint64_t sizes[PX_KERNEL_ARGS_MAX] = {0};
    cl_int code = CL_SUCCESS;
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++) {
        if (i < run->launch.n_args && is_staged (run, i))
            sizes[i] = run->launch.args[i].size;
        if (helper->launch_buffers[i].capacity != sizes[i])
            release (helper, &helper->launch_buffers[i]);
    }
    helper->has_launch_buffers = true;
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX && code == CL_SUCCESS; i++) {
        if (helper->launch_buffers[i].capacity == sizes[i])
            continue;
        cl_mem mem =
            helper->cl->CreateBuffer (helper->context, CL_MEM_READ_WRITE, sizes[i], NULL, &code);
        if (code == CL_SUCCESS)
            helper->launch_buffers[i] = (pxi_helper_part){.mem = mem, .capacity = sizes[i]};
    }
    return check_code (run, code, "the buffers");
}

static px_err refuse_size (device_launch *run, uint32_t index)
{
    char type[128];
    if (run->helper->cl->GetKernelArgInfo (run->program->kernel, index, CL_KERNEL_ARG_TYPE_NAME,
                                           sizeof type, type, NULL) != CL_SUCCESS)
        strcpy (type, "unknown");
    return pxi_fail (PX_EINVAL, run->why,
                     "argument %u has %" PRIu64 " bytes, but the kernel's parameter has another "
                     "size: use a variable of its type (%s)",
                     index + 1, run->launch.args[index].size, type);
}

static px_err set_arg (device_launch *run, uint32_t index, const pxi_device_arg *whole)
{
    const pxi_launch_arg *arg = &run->launch.args[index];
    cl_mem mem = run->helper->launch_buffers[index].mem;
    const void *value = &mem;
    if (arg->kind == PXI_LAUNCH_WHOLE && arg->size) {
        const pxi_helper_buffer *kept =
            whole->kept ? pxi_helper_buffer_find (run->helper, whole->kept) : NULL;
        if (!kept)
            return pxi_fail (PX_ETOOBIG, run->why,
                             "argument %u could not be stored in the device's memory", index + 1);
        run->wholes[index] = kept->memory.data;
        mem = is_staged (run, index) ? mem : kept->mem;
    }
    if (arg->kind < PXI_LAUNCH_WHOLE)
        value = arg->kind == PXI_LAUNCH_SCALAR ? run->input + run->layout.in_at[index] : NULL;
    cl_int code = run->helper->cl->SetKernelArg (
        run->program->kernel, index, arg->kind < PXI_LAUNCH_WHOLE ? arg->size : sizeof mem, value);
    if (code == CL_INVALID_ARG_SIZE && arg->kind == PXI_LAUNCH_SCALAR)
        return refuse_size (run, index);
    if (code == CL_INVALID_ARG_SIZE || code == CL_INVALID_ARG_VALUE ||
        code == CL_INVALID_MEM_OBJECT)
        return pxi_fail (PX_EINVAL, run->why, "argument %u does not match the kernel's parameter",
                         index + 1);
    return check_code (run, code, "cannot set an argument of the kernel");
}

/* ---- staging --------------------------------------------------------------------------------- */

static px_err write_buffer (void *context, uint32_t arg, pxi_span span, const void *bytes)
{
    device_launch *run = context;
    pxi_helper *helper = run->helper;
    cl_int code =
        helper->cl->EnqueueWriteBuffer (helper->queues[0], helper->launch_buffers[arg].mem, CL_TRUE,
                                        span.at, span.size, bytes, 0, NULL, NULL);
    return check_code (run, code, "cannot copy a buffer to the device");
}

static px_err read_buffer (void *context, uint32_t arg, pxi_span span, void *bytes)
{
    device_launch *run = context;
    pxi_helper *helper = run->helper;
    cl_int code = helper->cl->EnqueueReadBuffer (helper->queues[0], helper->launch_buffers[arg].mem,
                                                 CL_TRUE, span.at, span.size, bytes, 0, NULL, NULL);
    return check_code (run, code, "cannot copy a buffer from the device");
}

/* A part of the range. */
typedef struct device_part {
    size_t offset[3], global[3], local[3];
} device_part;

/* A sample has the middle of its rows, so that checking costs little even in a single launch of few rows. */
static device_part part_of (const pxi_launch *launch, uint64_t begin, uint64_t end, bool is_sample)
{
    device_part part;
    for (uint32_t i = 0; i < 3; i++) {
        uint64_t local = launch->local[i], n_groups = launch->global[i] / local;
        uint64_t n = is_sample ? (n_groups + SAMPLE_PART - 1) / SAMPLE_PART : n_groups;
        part.offset[i] =
            launch->offset[i] + (i == launch->split ? begin : (n_groups - n) / 2 * local);
        part.global[i] = i == launch->split ? end - begin : n * local;
        part.local[i] = local;
    }
    return part;
}

static px_err launch_part (device_launch *run, const device_part *part)
{
    const pxi_opencl *cl = run->helper->cl;
    cl_event event;
    cl_int started =
        cl->EnqueueNDRangeKernel (run->helper->queues[0], run->program->kernel, run->launch.dims,
                                  part->offset, part->global, part->local, 0, NULL, &event);
    PX_TRY (check_code (run, started, "the kernel cannot be started"));
    cl_int code = cl->WaitForEvents (1, &event);
    cl->ReleaseEvent (event);
    run->helper->has_failed |= code != CL_SUCCESS;
    return check_code (run, code, "the kernel failed");
}

/* PoCL compiles a kernel for each work-group size, and again for an offset. One process at a time does so. */
static px_err run_rows (void *context, uint64_t begin, uint64_t end, bool is_sample)
{
    device_launch *run = context;
    pxi_helper_program *program = run->program;
    const uint64_t *local = run->launch.local;
    const char *cache = run->helper->config->cache;
    const device_part part = part_of (&run->launch, begin, end, is_sample);
    const bool has_offset = part.offset[0] || part.offset[1] || part.offset[2];
    char mark[32];
    uint64_t variant = pxi_mix64 (local[0] ^ local[1] << 20 ^ local[2] << 40) | 1;
    if (program->variants[has_offset] == variant)
        return launch_part (run, &part);
    snprintf (mark, sizeof mark, "%" PRIx64, variant - has_offset);
    bool is_new = !pxi_cache_is_marked (cache, &program->digest, mark);
    int lock = is_new ? pxi_cache_lock (cache, &program->digest) : -1;
    px_err err = launch_part (run, &part);
    if (is_new && err == PX_OK)
        pxi_cache_mark (cache, &program->digest, mark);
    pxi_descriptor_close (lock);
    program->variants[has_offset] = variant;
    run->compiled = true;
    return err;
}

static px_err run_chunk (device_launch *run, const pxi_device_message *request, char *memory)
{
    static const pxi_stage_ops ops = {write_buffer, read_buffer, run_rows, pxi_clock_ns};
    const pxi_device_arg *input = &request->args[0], *result = &request->args[1];
    run->input = memory + input->offset;
    if (request->n_args < 2 || input->kind != PXI_DEVICE_ARG_IN ||
        result->kind != PXI_DEVICE_ARG_OUT ||
        !pxi_launch_parse (run->input, input->size, &run->launch, &run->layout, NULL) ||
        request->n_args != 2 + run->launch.n_args || result->size != run->layout.result_size)
        return pxi_fail (PX_EMALFORMED, run->why,
                         "the request to run the kernel is malformed: please report this as a bug");
    PX_TRY (check_args (run));
    PX_TRY (check_groups (run));
    PX_TRY (check_memory (run));
    /* A kernel can cast `const` away, so a chunk that is verified does not rely on it. */
    for (uint32_t i = 0; i < run->launch.n_args && !request->verifies; i++)
        run->read_only |= (uint32_t)is_const (run, i) << i;
    PX_TRY (make_buffers (run));
    for (uint32_t i = 0; i < run->launch.n_args; i++)
        PX_TRY (set_arg (run, i, &request->args[2 + i]));
    const pxi_stage stage = {.launch = &run->launch,
                             .layout = &run->layout,
                             .input = run->input,
                             .wholes = run->wholes,
                             .read_only = run->read_only,
                             .history = &run->helper->checked,
                             .kernel = run->program->id,
                             .verifies = request->verifies,
                             .ops = &ops,
                             .context = run};
    return pxi_stage_run (&stage, memory + result->offset, run->why);
}

void pxi_helper_launch (pxi_helper *helper, pxi_helper_program *program,
                        const pxi_device_message *request, pxi_device_message *answer)
{
    device_launch run = {.helper = helper, .program = program};
    uint64_t began_ns = pxi_clock_ns ();
    px_err err = run_chunk (&run, request, helper->slots[request->slot].memory.data);
    if (err != PX_OK)
        pxi_helper_refuse (answer, err, "%s", run.why);
    helper->ended_ns = pxi_clock_ns ();
    answer->total_ns = helper->ended_ns - began_ns;
    answer->first = run.compiled;
}
