/* From a call to entries of the log. Each array of the program in a launch is mirrored by a resident buffer:
 * the one that it had before, or else the last one of that parameter. The bytes of the array that have changed are
 * written before the launch, and outputs are read after it. */
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "exec/resident/state.h"

enum {
    MIRRORS_MAX = 2 * PX_KERNEL_ARGS_MAX,
    UNUSED_BYTES_MAX = 256 << 20,
    BLOCK_BYTES = 4096,
    ALIGNMENT = 16
};

static bool is_used (const pxi_kernel_call *call, const pxi_buffer *mirror)
{
    bool is = false;
    for (uint32_t i = 0; i < call->launch.n_args; i++)
        is |= call->buffers[i] == mirror;
    return is;
}

static const void *array_of (const pxi_kernel_call *call, uint32_t index)
{
    return call->outputs[index] ? call->outputs[index] : call->data[index];
}

static pxi_buffer *mirror_of (pxi_resident *all, const pxi_kernel_call *call, uint32_t index)
{
    const uint64_t parameter =
        pxi_mix_text (pxi_mix64 ((uintptr_t)call->def + index), pxi_kernel_source (call).kernel);
    const uint64_t size = pxi_launch_size (&call->launch, index);
    pxi_buffer *mirror = NULL;
    PXI_LIST_EACH_OF (pxi_buffer, one, in_mirrors, &all->mirrors) {
        if (one->size == size &&
            (one->array == array_of (call, index) || (!mirror && one->parameter == parameter)) &&
            !is_used (call, one))
            mirror = one;
    }
    mirror =
        mirror ? mirror
               : pxi_buffer_make (all, pxi_resident_new_id (all) << 1, size); /* handles are odd */
    if (!mirror)
        return NULL;
    all->n_mirrors += !pxi_list_holds (&mirror->in_mirrors);
    mirror->array = array_of (call, index);
    mirror->parameter = parameter;
    pxi_list_remove (&mirror->in_mirrors);
    pxi_list_add_first (&all->mirrors, &mirror->in_mirrors);
    return mirror;
}

static void drop_unused (pxi_resident *all, const pxi_kernel_call *call)
{
    uint64_t n = 0, size = 0;
    PXI_LIST_EACH_OF_SAFE (pxi_buffer, mirror, in_mirrors, &all->mirrors) {
        size += is_used (call, mirror) ? 0 : mirror->size;
        if (++n > MIRRORS_MAX || size > UNUSED_BYTES_MAX)
            pxi_buffer_release (all, mirror);
    }
}

/* Write from the first block that has changed to the last. */
static px_err update (pxi_resident *all, pxi_buffer *mirror, const char *array)
{
    const char *known = pxi_bytes_data (mirror->shadow);
    uint64_t begin = 0, end = mirror->size;
    while (known && begin < end &&
           memcmp (known + begin, array + begin, pxi_min (BLOCK_BYTES, end - begin)) == 0)
        begin += BLOCK_BYTES;
    if (begin >= end)
        return PX_OK;
    while (known && end - begin > BLOCK_BYTES &&
           memcmp (known + end - BLOCK_BYTES, array + end - BLOCK_BYTES, BLOCK_BYTES) == 0)
        end -= BLOCK_BYTES;
    mirror->shadow = known ? mirror->shadow : pxi_bytes_new (mirror->size);
    pxi_bytes *values = mirror->shadow ? pxi_bytes_copy (array + begin, end - begin) : NULL;
    if (!values)
        return PX_ENOMEM;
    memcpy ((char *)pxi_bytes_data (mirror->shadow) + begin, pxi_bytes_data (values), end - begin);
    return pxi_resident_apply (all, (pxi_operation){.kind = PXI_OP_WRITE,
                                                    .buffer = mirror,
                                                    .region = pxi_region_of (begin, end - begin),
                                                    .bytes = values});
}

static px_err read_output (pxi_resident *all, const pxi_kernel_call *call, uint32_t index)
{
    pxi_buffer *mirror = call->buffers[index];
    pxi_region regions[PXI_WINDOW_REGIONS];
    pxi_launch_layout layout;
    pxi_launch_lay_out (&call->launch, 0, call->launch.global[call->launch.split], &layout);
    pxi_moves_window (&call->launch, &layout, index, regions);
    const pxi_region own = regions[0];
    if (!own.size)
        return PX_OK;
    char *shadow = (char *)pxi_bytes_data (mirror->shadow) + own.at;
    PX_TRY (pxi_resident_apply (
        all, (pxi_operation){.kind = PXI_OP_READ,
                             .buffer = mirror,
                             .region = pxi_region_of (own.at, (own.n - 1) * own.pitch + own.size),
                             .to = shadow}));
    pxi_planes_copy ((char *)call->outputs[index] + own.at, own.pitch, shadow, own.pitch, own.size,
                     own.n);
    return PX_OK;
}

static size_t padded (size_t size)
{
    return pxi_ceil (size, ALIGNMENT) * ALIGNMENT;
}

/* Copy a call, so that it no longer refers to the program's memory. */
static px_err log_launch (pxi_resident *all, const pxi_kernel_call *call)
{
    const pxi_launch_arg *args = call->launch.args;
    size_t at = padded (sizeof *call), size = at + strlen (call->point) + 1;
    for (uint32_t i = 0; i < call->launch.n_args; i++)
        size += args[i].kind == PXI_LAUNCH_SCALAR ? padded (args[i].size) : 0;
    pxi_bytes *bytes = pxi_bytes_new (size);
    pxi_kernel_call *copy = pxi_bytes_data (bytes);
    if (!copy)
        return PX_ENOMEM;
    *copy = *call;
    for (uint32_t i = 0; i < call->launch.n_args; i++) {
        const bool is_scalar = args[i].kind == PXI_LAUNCH_SCALAR;
        copy->outputs[i] = NULL;
        copy->data[i] = is_scalar ? memcpy ((char *)copy + at, call->data[i], args[i].size) : NULL;
        at += is_scalar ? padded (args[i].size) : 0;
    }
    copy->point = memcpy ((char *)copy + at, call->point, size - at);
    copy->source = call->source ? pxi_bytes_acquire (call->source) : NULL;
    return pxi_resident_apply (
        all, (pxi_operation){.kind = PXI_OP_LAUNCH, .is_queued = call->is_queued, .bytes = bytes});
}

px_err pxi_buffers_launch (const pxi_kernel_call *given)
{
    pxi_resident *all = pxi_resident_begin (given->task);
    pxi_kernel_call call = *given;
    px_err err = PX_OK;
    if (!all)
        return PX_ENOMEM;
    for (uint32_t i = 0; i < call.launch.n_args && err == PX_OK; i++) {
        if (call.buffers[i] || call.launch.args[i].kind < PXI_LAUNCH_WHOLE ||
            call.launch.extension.aliases[i])
            continue;
        call.buffers[i] = mirror_of (all, &call, i);
        err = call.buffers[i] ? update (all, call.buffers[i], array_of (&call, i)) : PX_ENOMEM;
    }
    drop_unused (all, &call);
    err = err == PX_OK ? log_launch (all, &call) : err;
    for (uint32_t i = 0; i < call.launch.n_args && err == PX_OK; i++)
        err = call.outputs[i] ? read_output (all, &call, i) : PX_OK;
    for (uint32_t i = 0; i < call.launch.n_args && err != PX_OK; i++) {
        if (call.buffers[i] != given->buffers[i])
            pxi_buffer_release (all, call.buffers[i]); /* its shadow may be wrong */
    }
    return err;
}
