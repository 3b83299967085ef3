/* From the arguments of px_kernel_launch () to a checked call. */
#include <inttypes.h>
#include <stdlib.h>

#include <peerexec/typed.h>

#include "base/error.h"
#include "base/sized.h"
#include "exec/kernel/kernel.h"
#include "exec/resident/buffers.h"
#include "exec/reuse.h"
#include "exec/task.h"

enum {
    GROUP_ITEMS = 64, /* at most, if the size is automatic: every device allows so many */
    LIMIT_S = 60,
};

/* Choose the largest work groups that divide the range, with the first dimension first. */
static void choose_local (pxi_launch *launch)
{
    uint64_t most = GROUP_ITEMS;
    for (uint32_t i = 0; i < launch->dims; i++) {
        uint64_t local = most;
        while (launch->global[i] % local)
            local--;
        launch->local[i] = local;
        most /= local;
    }
}

static void take_range (pxi_launch *launch, const px_ndrange *range, bool has_c)
{
    bool is_automatic = true;
    launch->dims = range->dims;
    launch->split = range->split;
    launch->limit_s = range->limit_s ? range->limit_s : has_c ? 0 : LIMIT_S;
    for (uint32_t i = 0; i < 3; i++) {
        launch->global[i] = i < range->dims ? range->global[i] : 1;
        launch->local[i] = i < range->dims ? range->local[i] : 1;
        launch->offset[i] = i < range->dims ? range->offset[i] : 0;
        is_automatic &= i >= range->dims || !range->local[i];
    }
    if (is_automatic && range->dims <= 3)
        choose_local (launch);
}

/* Return a product, or a size that no valid launch has. */
static uint64_t times (uint64_t a, uint64_t b)
{
    uint64_t product;
    return __builtin_mul_overflow (a, b, &product) ? UINT64_MAX : product;
}

/* Only numbers of 4 or 8 bytes can be marked as unwritten. Other outputs are sent to the device with their values. */
static pxi_launch_kind kind_of (const px_kernel_arg *arg)
{
    bool is_marked = arg->element != PX_ELEMENT_OTHER && arg->stride &&
                     (arg->element_size == 4 || arg->element_size == 8);
    switch (arg->kind) {
    case PX_KERNEL_SCALAR:
        return PXI_LAUNCH_SCALAR;
    case PX_KERNEL_LOCAL:
        return PXI_LAUNCH_LOCAL;
    case PX_KERNEL_IN:
        return arg->stride ? PXI_LAUNCH_IN : PXI_LAUNCH_WHOLE;
    case PX_KERNEL_OUT:
        return is_marked ? PXI_LAUNCH_OUT : PXI_LAUNCH_INOUT;
    default:
        return PXI_LAUNCH_INOUT;
    }
}

/* Turn an argument with the flags of a resident buffer or of planes into a plain one, which describes one plane. */
static px_err take_flags (pxi_kernel_call *call, uint32_t index, px_kernel_arg *arg, char *why)
{
    const uint32_t flags = arg->kind & (PX_KERNEL_RESIDENT | PX_KERNEL_PLANES);
    const uint64_t planes = arg->per_group >> 1;
    arg->kind = (px_kernel_arg_kind)(arg->kind ^ flags);
    if (flags && (arg->kind < PX_KERNEL_IN || arg->kind > PX_KERNEL_INOUT))
        return pxi_fail (PX_EINVAL, why,
                         "argument %u has an unknown kind, or has planes but is not a buffer",
                         index + 1);
    if (flags & PX_KERNEL_RESIDENT) {
        call->buffers[index] = pxi_buffer_describe (call->task, arg);
        if (!call->buffers[index])
            return pxi_fail (PX_ESTALE, why, "argument %u: " PXI_BUFFER_STALE, index + 1);
    }
    if (!(flags & PX_KERNEL_PLANES))
        return PX_OK;
    if (!planes || planes > PX_PLANES_MAX)
        return pxi_fail (PX_EINVAL, why, "argument %u must have 1 to %d planes", index + 1,
                         PX_PLANES_MAX);
    if (arg->count % planes)
        return pxi_fail (PX_EINVAL, why,
                         "argument %u has %" PRIu64 " elements, which do not form %" PRIu64
                         " equal planes: count the elements of all planes",
                         index + 1, arg->count, planes);
    arg->per_group &= 1;
    if (arg->stride && planes > 1) {
        arg->count /= planes;
        call->launch.extension.planes[index] = (uint32_t)planes;
    }
    return PX_OK;
}

static px_err take_arg (pxi_kernel_call *call, uint32_t index, const px_kernel_arg *given,
                        char *why)
{
    pxi_launch_arg *arg = &call->launch.args[index];
    uint64_t each = given->element_size;
    if (given->kind < PX_KERNEL_SCALAR || given->kind > PX_KERNEL_INOUT || each > UINT32_MAX)
        return pxi_fail (PX_EINVAL, why, "argument %u has an unknown kind or element type",
                         index + 1);
    bool is_real = given->element == PX_ELEMENT_REAL;
    *arg = (pxi_launch_arg){.kind = (uint8_t)kind_of (given),
                            .number = is_real && each == sizeof (float)    ? PX_NUMBER_FLOAT
                                      : is_real && each == sizeof (double) ? PX_NUMBER_DOUBLE
                                                                           : PX_NUMBER_BYTES,
                            .per_group = given->per_group != 0,
                            .element_size = (uint32_t)each,
                            .size = times (given->count, each),
                            .stride = times (given->stride, each),
                            .first = times (given->first, each),
                            .halo = times (given->halo, times (given->stride, each))};
    call->compounds |= (uint32_t)(given->element == PX_ELEMENT_OTHER) << index;
    if (call->buffers[index])
        return PX_OK;
    call->outputs[index] = pxi_launch_is_written (arg) ? given->out : NULL;
    if (arg->kind != PXI_LAUNCH_LOCAL && arg->kind != PXI_LAUNCH_OUT)
        call->data[index] = pxi_launch_is_written (arg) ? given->out : given->in;
    if (arg->size && arg->kind != PXI_LAUNCH_LOCAL && !call->data[index] && !call->outputs[index])
        return pxi_fail (PX_EINVAL, why, "argument %u is a null pointer", index + 1);
    return PX_OK;
}

/* Let the kernel use all of a buffer. */
static void make_whole (pxi_kernel_call *call, uint32_t index)
{
    pxi_launch_arg *arg = &call->launch.args[index];
    arg->size = pxi_launch_size (&call->launch, index);
    call->launch.extension.planes[index] = 0;
    arg->stride = arg->first = arg->halo = 0;
    if (arg->kind == PXI_LAUNCH_OUT) {
        arg->kind = PXI_LAUNCH_INOUT;
        call->data[index] = call->outputs[index];
    }
}

/* Make irregular inputs whole. With an irregular or whole output, the launch is not split, so all are whole. */
static void widen (pxi_kernel_call *call, uint32_t irregular)
{
    pxi_launch *launch = &call->launch;
    bool is_split = pxi_launch_is_splittable (launch);
    for (uint32_t i = 0; i < launch->n_args; i++)
        is_split &= !(irregular >> i & 1 &&
                      pxi_launch_is_written (&launch->args[pxi_launch_memory_of (launch, i)]));
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (is_split && !(irregular >> i & 1 && launch->args[i].kind == PXI_LAUNCH_IN))
            continue;
        make_whole (call, i);
        if (is_split)
            launch->args[i].kind = PXI_LAUNCH_WHOLE;
    }
}

/* Return an output other than the argument itself that shares memory with it; n_args = none. */
uint32_t pxi_kernel_find_overlap (const pxi_kernel_call *call, uint32_t index, const void *memory)
{
    const pxi_launch *launch = &call->launch;
    uintptr_t a = (uintptr_t)memory, a_size = pxi_launch_size (launch, index);
    for (uint32_t i = 0; i < launch->n_args && memory && a_size; i++) {
        uintptr_t b = (uintptr_t)call->outputs[i], b_size = pxi_launch_size (launch, i);
        if (i != index && b && b_size && a < b + b_size && b < a + a_size)
            return i;
    }
    return launch->n_args;
}

/* Devices write a resident buffer in place. So another argument may read only the same rows of it. That argument
 * becomes an alias, which shares the output's memory wherever the launch runs. */
static px_err take_aliases (pxi_kernel_call *call, uint32_t index, char *why)
{
    pxi_launch_arg *out = &call->launch.args[index];
    for (uint32_t i = 0;
         i < call->launch.n_args && call->buffers[index] && pxi_launch_is_written (out); i++) {
        const pxi_launch_arg *in = &call->launch.args[i];
        if (i == index || call->buffers[i] != call->buffers[index])
            continue;
        if (pxi_launch_is_written (in) || in->halo || in->size != out->size ||
            in->stride != out->stride || in->first != out->first || in->per_group != out->per_group)
            return pxi_fail (
                PX_EINVAL, why,
                "argument %u writes a resident buffer that argument %u also writes, or reads in "
                "other rows: use two buffers, and swap them after each launch",
                index + 1, i + 1);
        out->kind = PXI_LAUNCH_INOUT;
        call->launch.args[i] = (pxi_launch_arg){.kind = PXI_LAUNCH_WHOLE, .element_size = 1};
        call->launch.extension.planes[i] = 0;
        call->launch.extension.aliases[i] = (uint8_t)(index + 1);
        call->buffers[i] = NULL;
    }
    return PX_OK;
}

static px_err take_args (pxi_kernel_call *call, const pxi_kernel_request *request, char *why)
{
    const pxi_signature *signature =
        pxi_kernel_signature (call->task->fiber->pool, request->kernel);
    const px_kernel_arg *args = request->args;
    const uint32_t n_args = request->n_args;
    if (!signature)
        return PX_ENOMEM;
    if (n_args > PX_KERNEL_ARGS_MAX || (n_args && !args))
        return pxi_fail (PX_EINVAL, why, "a launch takes an array of at most %d arguments, not %u",
                         PX_KERNEL_ARGS_MAX, n_args);
    call->launch.n_args = n_args;
    for (uint32_t i = 0; i < n_args; i++) {
        px_kernel_arg arg = args[i];
        PX_TRY (take_flags (call, i, &arg, why));
        PX_TRY (take_arg (call, i, &arg, why));
        if (arg.kind == PX_KERNEL_SCALAR)
            PX_TRY (pxi_signature_check_scalar (signature, i, n_args, arg.element, arg.element_size,
                                                why));
    }
    if (!pxi_launch_is_valid (&call->launch, why))
        return PX_EINVAL;
    bool has_output = false;
    for (uint32_t i = 0; i < n_args; i++) {
        has_output |= pxi_launch_is_written (&call->launch.args[i]);
        uint32_t other = pxi_kernel_find_overlap (call, i, call->outputs[i]);
        if (other < n_args)
            return pxi_fail (
                PX_EINVAL, why,
                "arguments %u and %u are both written, and share memory: give each its own buffer",
                i + 1, other + 1);
    }
    if (!has_output)
        return pxi_fail (PX_EINVAL, why,
                         "no argument is an output: pass the buffers that the kernel writes with "
                         "an OUT or INOUT macro, such as PX_ROWS_OUT () or PX_BUFFER_OUT ()");
    const uint32_t irregular = pxi_signature_irregular (signature, &call->launch);
    widen (call, 0); /* aliases are judged as they are declared */
    for (uint32_t i = 0; i < n_args; i++)
        PX_TRY (take_aliases (call, i, why));
    widen (call, irregular);
    return PX_OK;
}

static px_err take_call (pxi_kernel_call *call, const px_range_def *kernel, const px_ndrange *range,
                         char *why)
{
    PX_TRY (pxi_kernel_find_code (call, kernel, why));
    if (!range || !PXI_HAS (range, tolerance) || !(range->tolerance >= 0))
        return pxi_fail (PX_EINVAL, why,
                         "the range was not made with PX_NDRANGE_1D (), _2D () or _3D (), or has a "
                         "negative tolerance");
    if (range->number < PX_NUMBER_DEFAULT)
        return pxi_fail (PX_EINVAL, why, "the range has a negative branch number");
    call->number = range->number;
    call->tolerance = range->tolerance;
    take_range (&call->launch, range, kernel->run != NULL);
    return PX_OK;
}

static px_err run_call (const pxi_kernel_call *call)
{
    if (!pxi_launch_row_items (&call->launch) || !call->launch.global[call->launch.split])
        return PX_OK;
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        if (call->buffers[i])
            return pxi_buffers_launch (call);
    }
    if (pxi_kernel_exceeds_message (call)) /* the mirrors of arrays are transferred in parts */
        return pxi_buffers_launch (call);
    return pxi_kernel_stage (call, &(bool){false});
}

px_err pxi_kernel_launch (px_task *task, const pxi_kernel_request *request, bool is_queued)
{
    const px_range_def *kernel = request->kernel;
    char why[PX_WHY_SIZE] = "";
    pxi_kernel_call call = {.task = task, .point = request->point, .is_queued = is_queued};
    pxi_task_check_thread (task);
    if (!call.point || !kernel) {
        px_task_fail_at (
            task, "", 0,
            "px_kernel_launch (): the kernel or the name of its branch point is a null pointer");
        return PX_EINVAL;
    }
    pxi_cycle_maybe_look (task);
    call.values_sum = atomic_load (&task->fiber->pool->values_sum);
    px_err err = take_call (&call, kernel, request->range, why);
    err = err == PX_OK ? take_args (&call, request, why) : err;
    if (why[0])
        px_task_fail_at (task, "", 0, "kernel '%s': %s", kernel->name ? kernel->name : "", why);
    return err == PX_OK ? run_call (&call) : err;
}
