/* The kernel of a launch: whether the launch suits it and the device, its arguments, and running it for some rows. The
 * helper waits for the end of each run. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/number.h"
#include "base/prng.h"
#include "device/helper/chunk.h"
#include "device/prelude.h"

enum { UNIT_ITEMS = 256 }; /* that a compute unit of a GPU runs at once, at least */
#define RENEWED_MIN_NS 1e8
#define RENEWED_MAX_NS 1e14

px_err pxi_helper_check (pxi_helper_chunk *run, cl_int code, const char *what)
{
    if (code == CL_SUCCESS)
        return PX_OK;
    bool is_large = code == CL_MEM_OBJECT_ALLOCATION_FAILURE || code == CL_INVALID_BUFFER_SIZE ||
                    code == CL_INVALID_WORK_GROUP_SIZE || code == CL_INVALID_WORK_ITEM_SIZE;
    return pxi_fail (is_large ? PX_ETOOBIG : PX_EFAILED, run->why, "%s: %s", what,
                     pxi_opencl_text (code));
}

/* ---- what the kernel and the device allow ---------------------------------------------------- */

static px_err check_groups (pxi_helper_chunk *run)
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
    PX_TRY (
        pxi_helper_check (run,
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

static px_err check_memory (pxi_helper_chunk *run)
{
    pxi_helper *helper = run->helper;
    uint64_t local = run->program->local_memory, global = 0;
    cl_ulong most = 0;
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_launch_arg *arg = &run->launch.args[i];
        local += arg->kind == PXI_LAUNCH_LOCAL ? arg->size : 0;
        const uint64_t size = arg->kind >= PXI_LAUNCH_WHOLE ? pxi_launch_size (&run->launch, i) : 0;
        global += run->launch.extension.is_resident ? 0 : size;
        if (size > helper->info.alloc_size_max)
            return pxi_fail (
                PX_ETOOBIG, run->why,
                "argument %u has %.1f MiB, but the device allows buffers of at most %.1f MiB",
                i + 1, (double)size / (1 << 20), (double)helper->info.alloc_size_max / (1 << 20));
    }
    if (global > helper->info.memory_size)
        return pxi_fail (PX_ETOOBIG, run->why,
                         "the buffers need %.1f MiB, but the device has only %.1f MiB of memory",
                         (double)global / (1 << 20), (double)helper->info.memory_size / (1 << 20));
    PX_TRY (pxi_helper_check (run,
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
static px_err check_kind (pxi_helper_chunk *run, uint32_t index)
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

static px_err check_args (pxi_helper_chunk *run)
{
    cl_uint n = 0;
    PX_TRY (pxi_helper_check (run,
                              run->helper->cl->GetKernelInfo (
                                  run->program->kernel, CL_KERNEL_NUM_ARGS, sizeof n, &n, NULL),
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
static bool is_const (const pxi_helper_chunk *run, uint32_t index)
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

/* A kernel can cast `const` away, so a chunk that is verified does not rely on it. */
px_err pxi_helper_admit (pxi_helper_chunk *run)
{
    PX_TRY (check_args (run));
    PX_TRY (check_groups (run));
    PX_TRY (check_memory (run));
    for (uint32_t i = 0; i < run->launch.n_args && !run->request->verifies; i++)
        run->read_only |= (uint32_t)is_const (run, i) << i;
    return PX_OK;
}

static px_err refuse_size (pxi_helper_chunk *run, uint32_t index)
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

static px_err set_arg (pxi_helper_chunk *run, uint32_t index)
{
    const pxi_launch_arg *arg = &run->launch.args[index];
    const void *value = &run->mems[pxi_launch_memory_of (&run->launch, index)];
    if (arg->kind < PXI_LAUNCH_WHOLE)
        value = arg->kind == PXI_LAUNCH_SCALAR ? run->input + run->layout.in_at[index] : NULL;
    cl_int code = run->helper->cl->SetKernelArg (
        run->program->kernel, index, arg->kind < PXI_LAUNCH_WHOLE ? arg->size : sizeof (cl_mem),
        value);
    if (code == CL_INVALID_ARG_SIZE && arg->kind == PXI_LAUNCH_SCALAR)
        return refuse_size (run, index);
    if (code == CL_INVALID_ARG_SIZE || code == CL_INVALID_ARG_VALUE ||
        code == CL_INVALID_MEM_OBJECT)
        return pxi_fail (PX_EINVAL, run->why, "argument %u does not match the kernel's parameter",
                         index + 1);
    return pxi_helper_check (run, code, "cannot set an argument of the kernel");
}

px_err pxi_helper_bind (pxi_helper_chunk *run)
{
    for (uint32_t i = 0; i < run->launch.n_args; i++)
        PX_TRY (set_arg (run, i));
    return PX_OK;
}

/* ---- running --------------------------------------------------------------------------------- */

void pxi_helper_renew_limit (const pxi_helper_chunk *run, double ns)
{
    pxi_device_message message;
    if (ns < RENEWED_MIN_NS)
        return;
    pxi_device_message_init (&message, PXI_DEVICE_MSG_RUNNING, run->request->id);
    message.total_ns = (uint64_t)(ns < RENEWED_MAX_NS ? ns : RENEWED_MAX_NS);
    pxi_device_send (run->helper->config->fd, &message, -1);
}

static px_err launch_part (pxi_helper_chunk *run, const pxi_ndrange_part *part)
{
    const pxi_opencl *cl = run->helper->cl;
    const uint64_t began_ns = pxi_clock_ns ();
    cl_event event;
    cl_int started =
        cl->EnqueueNDRangeKernel (run->helper->queues[0], run->program->kernel, part->dims,
                                  part->offset, part->global, part->local, 0, NULL, &event);
    PX_TRY (pxi_helper_check (run, started, "the kernel cannot be started"));
    cl_int code = cl->WaitForEvents (1, &event);
    run->kernel_ns = pxi_clock_ns () - began_ns;
    run->program->item_ns =
        (double)run->kernel_ns /
        (double)pxi_max (part->global[0] * part->global[1] * part->global[2],
                         (uint64_t)UNIT_ITEMS * pxi_device_wave_units (&run->helper->info));
    pxi_helper_renew_limit (run, (double)run->kernel_ns);
    cl->ReleaseEvent (event);
    cl->Finish (run->helper->queues[0]); /* some drivers print only now */
    pxi_helper_pass_output (run->helper, run->prints ? run->request->id : 0);
    run->prints = false;
    run->helper->has_failed |= code != CL_SUCCESS;
    return pxi_helper_check (run, code, "the kernel failed");
}

/* PoCL compiles a kernel for each work-group size, and again for an offset. One process at a time does so. */
px_err pxi_helper_run_rows (void *context, uint64_t begin, uint64_t end, bool is_sample)
{
    pxi_helper_chunk *run = context;
    pxi_helper_program *program = run->program;
    const uint64_t *local = run->launch.local;
    const char *cache = run->helper->config->cache;
    const pxi_ndrange_part part =
        pxi_prelude_part (&run->launch, program->reads_offset, begin, end, is_sample);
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
    run->compiled |= is_new || !pxi_device_wave_units (&run->helper->info);
    return err;
}
