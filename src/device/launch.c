/* All sizes of a valid launch are at most PXI_LAUNCH_SIZE_MAX, so their sums cannot overflow. */
#include "device/launch.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/number.h"

enum { ALIGNMENT = 16 };
#define ITEMS_MAX (UINT64_C (1) << 48)

/* ---- spans ----------------------------------------------------------------------------------- */

void pxi_span_flanks (pxi_span inner, uint64_t by, uint64_t total, pxi_span flanks[2])
{
    uint64_t before = pxi_min (by, total - inner.size);
    uint64_t after = pxi_min (by, total - inner.size - before);
    flanks[0] = (pxi_span){total ? (inner.at + total - before) % total : 0, before};
    flanks[1] = (pxi_span){total ? (inner.at + inner.size) % total : 0, after};
}

void pxi_span_pieces (pxi_span span, uint64_t total, pxi_span pieces[2])
{
    pieces[0] = (pxi_span){span.at, pxi_min (span.size, total - span.at)};
    pieces[1] = (pxi_span){0, span.size - pieces[0].size};
}

void pxi_planes_copy (void *to, uint64_t to_pitch, const void *from, uint64_t from_pitch,
                      uint64_t size, uint64_t n)
{
    for (uint64_t i = 0; i < n && size; i++)
        memcpy ((char *)to + i * to_pitch, (const char *)from + i * from_pitch, size);
}

/* ---- checking -------------------------------------------------------------------------------- */

static px_err check_range (const pxi_launch *launch, char *why)
{
    uint64_t n_items = 1;
    if (launch->dims < 1 || launch->dims > 3)
        return pxi_fail (PX_EINVAL, why, "a range must have 1 to 3 dimensions, not %u",
                         launch->dims);
    if (launch->split >= launch->dims)
        return pxi_fail (PX_EINVAL, why, "the range has no dimension %u to split along",
                         launch->split);
    for (uint32_t i = 0; i < 3; i++) {
        uint64_t global = launch->global[i], local = launch->local[i];
        if (global > PXI_LAUNCH_SIZE_MAX || launch->offset[i] > PXI_LAUNCH_SIZE_MAX ||
            __builtin_mul_overflow (n_items, pxi_max (global, 1), &n_items) || n_items > ITEMS_MAX)
            return pxi_fail (PX_EINVAL, why,
                             "the global size or offset in dimension %u is negative or too large",
                             i);
        if (!local)
            return pxi_fail (PX_EINVAL, why,
                             "the work-group size is 0 in dimension %u only: give a size for each "
                             "dimension, or 0 for all to choose them automatically",
                             i);
        if (local > PXI_LAUNCH_SIZE_MAX || global % local)
            return pxi_fail (PX_EINVAL, why,
                             "the work-group size %" PRIu64 " does not divide the global size "
                             "%" PRIu64 " in dimension %u: round the global size up with "
                             "PX_ROUND_UP (), and check the index in the kernel",
                             local, global, i);
    }
    return PX_OK;
}

static const char *arg_fault (const pxi_launch_arg *arg)
{
    static const uint32_t number_sizes[] = {0, sizeof (float), sizeof (double)};
    uint64_t each = arg->element_size;
    if (arg->kind > PXI_LAUNCH_INOUT || arg->number > PX_NUMBER_DOUBLE || !each ||
        (arg->number && each != number_sizes[arg->number]) ||
        (arg->kind == PXI_LAUNCH_OUT && each != 4 && each != 8))
        return "has an unknown kind or element type";
    if (pxi_max (pxi_max (arg->size, arg->stride), arg->halo) > PXI_LAUNCH_SIZE_MAX)
        return "has a count, stride or halo that is negative or too large";
    if (arg->first > PXI_LAUNCH_SIZE_MAX)
        return "has a field 'first' that is negative or too large";
    if (arg->size % each || arg->stride % each || arg->first % each || arg->halo % each)
        return "has a size that is not a multiple of its element size";
    if (arg->kind == PXI_LAUNCH_SCALAR && (!arg->size || arg->size > PX_SCALAR_SIZE_MAX))
        return "is a scalar, and must have 1 to 1024 bytes";
    return arg->kind == PXI_LAUNCH_LOCAL && !arg->size
               ? "is local memory of 0 bytes: give it a size"
               : NULL;
}

static bool is_valid_alias (const pxi_launch *launch, uint32_t index)
{
    const uint32_t output = pxi_launch_memory_of (launch, index);
    return launch->args[index].kind == PXI_LAUNCH_WHOLE && !launch->args[index].size &&
           output < launch->n_args && launch->args[output].kind == PXI_LAUNCH_INOUT;
}

bool pxi_launch_is_valid (const pxi_launch *launch, char *why)
{
    if (check_range (launch, why) != PX_OK)
        return false;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const char *fault = arg_fault (&launch->args[i]);
        const uint64_t planes = pxi_launch_planes (launch, i);
        if (!fault &&
            (planes > PX_PLANES_MAX || pxi_launch_size (launch, i) > PXI_LAUNCH_SIZE_MAX ||
             (planes > 1 && !pxi_launch_is_sliced (&launch->args[i]))))
            fault = "has too many planes";
        if (!fault && launch->extension.aliases[i] && !is_valid_alias (launch, i))
            fault = "is not a valid alias of an output";
        if (fault) {
            pxi_fail (PX_EINVAL, why, "argument %u %s", i + 1, fault);
            return false;
        }
    }
    return true;
}

uint64_t pxi_launch_row_items (const pxi_launch *launch)
{
    return launch->global[(launch->split + 1) % 3] * launch->global[(launch->split + 2) % 3];
}

bool pxi_launch_is_splittable (const pxi_launch *launch)
{
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (pxi_launch_is_written (&launch->args[i]) && !launch->args[i].stride)
            return false;
    }
    return true;
}

/* ---- layouts --------------------------------------------------------------------------------- */

/* Return where the part of a row begins in a buffer, or the buffer's end. */
static uint64_t start_of (const pxi_launch *launch, const pxi_launch_arg *arg, uint64_t row)
{
    uint64_t index =
        arg->per_group ? row / launch->local[launch->split] : row + launch->offset[launch->split];
    return index > arg->size / arg->stride ? arg->size
                                           : pxi_min (arg->first + index * arg->stride, arg->size);
}

static pxi_span own_of (const pxi_launch *launch, const pxi_launch_arg *arg, uint64_t begin,
                        uint64_t end)
{
    if (!arg->stride || !pxi_launch_is_sliced (arg))
        return (pxi_span){0, arg->size};
    uint64_t at = start_of (launch, arg, begin);
    return (pxi_span){at, start_of (launch, arg, end) - at};
}

static pxi_span window_of (const pxi_launch_arg *arg, pxi_span own)
{
    pxi_span halos[2];
    pxi_span_flanks (own, arg->halo, arg->size, halos);
    uint64_t size = halos[0].size + own.size + halos[1].size;
    return (pxi_span){size < arg->size ? halos[0].at : 0, size};
}

/* Add a part to bytes of the size *total, and return its place. */
static uint64_t append (uint64_t *total, uint64_t size)
{
    uint64_t at = (*total + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    *total = at + size;
    return at;
}

static size_t head_size (const pxi_launch *launch)
{
    return offsetof (pxi_launch, args) + launch->n_args * sizeof *launch->args;
}

bool pxi_launch_is_in_input (const pxi_launch *launch, uint32_t index)
{
    const pxi_launch_extension *extension = &launch->extension;
    const uint32_t kind = launch->args[index].kind;
    if (kind == PXI_LAUNCH_SCALAR || extension->is_resident)
        return kind == PXI_LAUNCH_SCALAR;
    if (kind == PXI_LAUNCH_WHOLE)
        return !(extension->named >> index & 1);
    return kind == PXI_LAUNCH_IN || kind == PXI_LAUNCH_INOUT;
}

void pxi_launch_lay_out (const pxi_launch *launch, uint64_t begin, uint64_t end,
                         pxi_launch_layout *layout)
{
    *layout = (pxi_launch_layout){.input_size = sizeof launch->extension + head_size (launch),
                                  .result_size = sizeof (pxi_launch_marks)};
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        const uint64_t planes = pxi_launch_planes (launch, i);
        layout->own[i] = own_of (launch, arg, begin, end);
        layout->window[i] = window_of (arg, layout->own[i]);
        if (pxi_launch_is_in_input (launch, i))
            layout->in_at[i] = append (&layout->input_size, planes * layout->window[i].size);
        if (pxi_launch_is_written (arg))
            layout->out_at[i] = append (&layout->result_size, planes * layout->own[i].size);
    }
}

/* ---- inputs and results ---------------------------------------------------------------------- */

void pxi_launch_put_input (const pxi_launch *launch, uint64_t begin, uint64_t end,
                           const void *const *data, void *input)
{
    pxi_launch_layout layout;
    char *to = input;
    const uint64_t rows[] = {begin, end};
    uint64_t filled = sizeof launch->extension;
    pxi_launch_lay_out (launch, begin, end, &layout);
    memcpy (to, &launch->extension, filled);
    memcpy (to + filled, launch, head_size (launch));
    memcpy (to + filled, rows, sizeof rows);
    filled += head_size (launch);
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const uint64_t planes = pxi_launch_planes (launch, i), size = launch->args[i].size;
        pxi_span pieces[2];
        if (!pxi_launch_is_in_input (launch, i))
            continue;
        memset (to + filled, 0, layout.in_at[i] - filled);
        pxi_span_pieces (layout.window[i], size, pieces);
        for (uint32_t k = 0; k < 2 && pieces[k].size; k++)
            pxi_planes_copy (to + layout.in_at[i] + k * pieces[0].size, layout.window[i].size,
                             (const char *)data[i] + pieces[k].at, size, pieces[k].size, planes);
        filled = layout.in_at[i] + planes * layout.window[i].size;
    }
}

static bool has_whole_groups (const pxi_launch *launch)
{
    uint64_t local = launch->local[launch->split];
    return launch->begin < launch->end && launch->end <= launch->global[launch->split] &&
           launch->begin % local == 0 && launch->end % local == 0 && pxi_launch_row_items (launch);
}

bool pxi_launch_parse (const void *input, size_t size, pxi_launch *launch,
                       pxi_launch_layout *layout, char *why)
{
    const size_t at = sizeof launch->extension;
    memset (launch, 0, sizeof *launch);
    if (size >= at + head_size (launch)) {
        memcpy (&launch->extension, input, at);
        memcpy (launch, (const char *)input + at, head_size (launch));
    }
    if (launch->n_args <= PX_KERNEL_ARGS_MAX && size >= at + head_size (launch)) {
        memcpy (launch, (const char *)input + at, head_size (launch));
        if (pxi_launch_is_valid (launch, NULL) && has_whole_groups (launch)) {
            pxi_launch_lay_out (launch, launch->begin, launch->end, layout);
            if (layout->input_size == size)
                return true;
        }
    }
    pxi_fail (PX_EMALFORMED, why,
              "a subtask of a kernel launch has a malformed input (%zu bytes): please report this "
              "as a bug",
              size);
    return false;
}

bool pxi_launch_is_mark (const pxi_launch_arg *arg, const void *element, uint32_t mark)
{
    uint32_t first, last;
    memcpy (&first, element, sizeof first);
    memcpy (&last, (const char *)element + arg->element_size - sizeof last, sizeof last);
    return arg->kind == PXI_LAUNCH_OUT && first == mark && last == mark;
}

static void copy_written (const pxi_launch_arg *arg, uint32_t mark, char *to, const char *from,
                          uint64_t size)
{
    uint64_t copied = 0;
    for (uint64_t at = 0; at < size; at += arg->element_size) {
        if (!pxi_launch_is_mark (arg, from + at, mark))
            continue;
        memcpy (to + copied, from + copied, at - copied);
        copied = at + arg->element_size;
    }
    memcpy (to + copied, from + copied, size - copied);
}

void pxi_launch_take_output (const pxi_launch *launch, const pxi_launch_layout *layout,
                             uint32_t index, const void *result, void *buffer)
{
    pxi_launch_marks marks;
    const pxi_launch_arg *arg = &launch->args[index];
    const pxi_span own = layout->own[index];
    memcpy (&marks, result, sizeof marks);
    for (uint64_t plane = 0; plane < pxi_launch_planes (launch, index) && own.size; plane++) {
        const char *from = (const char *)result + layout->out_at[index] + plane * own.size;
        char *to = (char *)buffer + plane * arg->size + own.at;
        if (arg->kind == PXI_LAUNCH_OUT && marks.unwritten >> index & 1)
            copy_written (arg, marks.mark, to, from, own.size);
        else
            memcpy (to, from, own.size);
    }
}
