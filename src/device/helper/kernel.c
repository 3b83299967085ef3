/* The kernel of a launch: whether the launch suits it, its arguments, and running it for some rows. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/number.h"
#include "base/prng.h"
#include "device/helper/chunk.h"
#include "device/prelude.h"

enum { UNIT_ITEMS = 256 }; /* that a compute unit of a GPU runs at once, at least */
#define SIZES "%" PRIu64 " x %" PRIu64 " x %" PRIu64
#define RENEWED_MIN_NS 1e8
#define RENEWED_MAX_NS 1e14

px_err pxi_helper_check (pxi_helper_chunk *run, cl_int code, const char *what)
{
    return pxi_helper_judge (run->helper, code, what, run->why);
}

/* A limit that the launch exceeds is the likely cause of an error, whatever its code. */
static px_err check_start (pxi_helper_chunk *run, cl_int code, const char *what)
{
    const px_err err = pxi_helper_check (run, code, what);
    return err != PX_OK && run->excess[0] && !run->helper->has_failed &&
                   code != CL_MEM_OBJECT_ALLOCATION_FAILURE
               ? pxi_fail (PX_ETOOBIG, run->why, "%s", run->excess)
               : err;
}

/* ---- what the kernel and the device allow ---------------------------------------------------- */

static px_err check_groups (pxi_helper_chunk *run)
{
    const uint64_t *local = run->launch.local;
    const size_t *required = run->program->required;
    if (required[0] &&
        (required[0] != local[0] || required[1] != local[1] || required[2] != local[2]))
        return pxi_fail (PX_EINVAL, run->why,
                         "the kernel has reqd_work_group_size (%zu, %zu, %zu), but is launched "
                         "with work groups of " SIZES ": pass the required size in the range",
                         required[0], required[1], required[2], local[0], local[1], local[2]);
    return PX_OK;
}

/* The limits only explain a refusal. Some drivers crash instead of refusing, so the peer is told in advance. */
static void find_excess (pxi_helper_chunk *run)
{
    const pxi_helper *helper = run->helper;
    const uint64_t *local = run->launch.local;
    const size_t *most = helper->item_sizes;
    uint64_t memory = run->program->local_memory;
    pxi_device_message message;
    for (uint32_t i = 0; i < run->launch.n_args; i++)
        memory += run->launch.args[i].kind == PXI_LAUNCH_LOCAL ? run->launch.args[i].size : 0;
    run->excess[0] = '\0';
    if (local[0] > most[0] || local[1] > most[1] || local[2] > most[2] ||
        local[0] * local[1] * local[2] > run->program->largest)
        snprintf (run->excess, sizeof run->excess,
                  "work groups of " SIZES " are too large: the device reports %zu work items for "
                  "this kernel, and at most %zu x %zu x %zu",
                  local[0], local[1], local[2], run->program->largest, most[0], most[1], most[2]);
    if (memory <= helper->local_memory)
        return;
    snprintf (run->excess, sizeof run->excess,
              "a work group needs %" PRIu64 " bytes of local memory, but the device has %" PRIu64
              ": use less local memory",
              memory, (uint64_t)helper->local_memory);
    pxi_device_message_init (&message, PXI_DEVICE_MSG_RUNNING, run->request->id);
    pxi_device_message_add (&message, run->excess);
    pxi_device_send (helper->config->fd, &message, -1);
}

/* A driver would take a scalar of 8 bytes for a buffer, and crash. */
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
    find_excess (run);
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
    if (!run->excess[0] && (code == CL_INVALID_ARG_SIZE || code == CL_INVALID_ARG_VALUE ||
                            code == CL_INVALID_MEM_OBJECT))
        return pxi_fail (PX_EINVAL, run->why, "argument %u does not match the kernel's parameter",
                         index + 1);
    return check_start (run, code, "cannot set an argument of the kernel");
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

/* The time limit holds for each kernel, not for their sum. */
static void show_progress (pxi_helper_chunk *run)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (run->progress_ns && (double)(now_ns - run->progress_ns) < RENEWED_MIN_NS)
        return;
    pxi_helper_renew_limit (run, run->progress_ns ? RENEWED_MIN_NS : 0);
    run->progress_ns = now_ns;
}

static px_err start_part (pxi_helper_chunk *run, const pxi_ndrange_part *part)
{
    pxi_helper *helper = run->helper;
    PXI_ASSERT (helper->n_events < PXI_HELPER_EVENTS);
    const cl_int code = helper->cl->EnqueueNDRangeKernel (
        helper->queues[0], run->program->kernel, part->dims, part->offset, part->global,
        part->local, 0, NULL, &helper->events[helper->n_events]);
    helper->has_started |= code == CL_SUCCESS;
    helper->n_events += code == CL_SUCCESS;
    show_progress (run);
    return check_start (run, code, "the kernel cannot be started");
}

/* Wait for the oldest kernels, until `n_left` remain. Only a kernel's own event says whether it has failed. */
static px_err wait_for_kernels (pxi_helper_chunk *run, uint32_t n_left)
{
    pxi_helper *helper = run->helper;
    const uint32_t n = helper->n_events - n_left;
    cl_int code = CL_SUCCESS;
    for (uint32_t i = 0; i < n; i++) {
        code = code == CL_SUCCESS ? helper->cl->WaitForEvents (1, &helper->events[i]) : code;
        helper->cl->ReleaseEvent (helper->events[i]);
        show_progress (run);
    }
    memmove (helper->events, helper->events + n, n_left * sizeof (cl_event));
    helper->n_events = n_left;
    helper->has_failed |= code != CL_SUCCESS && code != CL_MEM_OBJECT_ALLOCATION_FAILURE;
    return pxi_helper_check (run, code, "the kernel failed");
}

/* A kernel cannot be cancelled, and may take far longer than before. So few wait in the driver, above all at first. */
px_err pxi_helper_enqueue (pxi_helper_chunk *run, uint64_t n_before)
{
    const pxi_ndrange_part part = pxi_prelude_part (&run->launch, run->program->reads_offset,
                                                    run->launch.begin, run->launch.end, false);
    const uint32_t most = (uint32_t)pxi_min (2 + n_before / 2, PXI_HELPER_EVENTS);
    PX_TRY (pxi_helper_admit (run));
    PX_TRY (pxi_helper_bind (run));
    PX_TRY (start_part (run, &part));
    return run->helper->n_events < most ? PX_OK : wait_for_kernels (run, most / 2);
}

px_err pxi_helper_finish (pxi_helper_chunk *run)
{
    const px_err err = wait_for_kernels (run, 0);
    run->helper->cl->Finish (run->helper->queues[0]); /* some drivers print only now */
    pxi_helper_pass_output (run->helper, run->prints ? run->request->id : 0);
    return err;
}

static px_err launch_part (pxi_helper_chunk *run, const pxi_ndrange_part *part)
{
    const uint64_t began_ns = pxi_clock_ns ();
    PX_TRY (start_part (run, part));
    PX_TRY (pxi_helper_finish (run));
    run->prints = false;
    run->kernel_ns = pxi_clock_ns () - began_ns;
    run->program->item_ns =
        (double)run->kernel_ns /
        (double)pxi_max (part->global[0] * part->global[1] * part->global[2],
                         (uint64_t)UNIT_ITEMS * pxi_device_wave_units (&run->helper->info));
    pxi_helper_renew_limit (run, (double)run->kernel_ns);
    return PX_OK;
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
