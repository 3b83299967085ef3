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
    if (pxi_max (pxi_max (arg->size, arg->stride), pxi_max (arg->first, arg->halo)) >
        PXI_LAUNCH_SIZE_MAX)
        return "has a count, stride or halo that is negative or too large";
    if (arg->size % each || arg->stride % each || arg->first % each || arg->halo % each)
        return "has a size that is not a multiple of its element size";
    if (arg->kind == PXI_LAUNCH_SCALAR && (!arg->size || arg->size > PX_SCALAR_SIZE_MAX))
        return "is a scalar, and must have 1 to 1024 bytes";
    return arg->kind == PXI_LAUNCH_LOCAL && !arg->size
               ? "is local memory of 0 bytes: give it a size"
               : NULL;
}

bool pxi_launch_is_valid (const pxi_launch *launch, char *why)
{
    if (check_range (launch, why) != PX_OK)
        return false;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const char *fault = arg_fault (&launch->args[i]);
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

static bool is_in_input (const pxi_launch_arg *arg)
{
    return arg->kind == PXI_LAUNCH_SCALAR || arg->kind == PXI_LAUNCH_IN ||
           arg->kind == PXI_LAUNCH_INOUT;
}

void pxi_launch_lay_out (const pxi_launch *launch, uint64_t begin, uint64_t end,
                         pxi_launch_layout *layout)
{
    *layout = (pxi_launch_layout){.input_size = head_size (launch),
                                  .result_size = sizeof (pxi_launch_marks)};
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        layout->own[i] = own_of (launch, arg, begin, end);
        layout->window[i] = window_of (arg, layout->own[i]);
        if (arg->kind == PXI_LAUNCH_WHOLE)
            layout->in_at[i] = append (&layout->shared_size, arg->size);
        if (is_in_input (arg))
            layout->in_at[i] = append (&layout->input_size, layout->window[i].size);
        if (pxi_launch_is_written (arg))
            layout->out_at[i] = append (&layout->result_size, layout->own[i].size);
    }
}

/* ---- inputs and results ---------------------------------------------------------------------- */

void pxi_launch_put_input (const pxi_launch *launch, uint64_t begin, uint64_t end,
                           const void *const *data, void *input)
{
    pxi_launch_layout layout;
    char *to = input;
    const uint64_t rows[] = {begin, end};
    uint64_t filled = head_size (launch);
    pxi_launch_lay_out (launch, begin, end, &layout);
    memcpy (to, launch, filled);
    memcpy (to, rows, sizeof rows);
    for (uint32_t i = 0; i < launch->n_args; i++) {
        pxi_span pieces[2];
        if (!is_in_input (&launch->args[i]))
            continue;
        memset (to + filled, 0, layout.in_at[i] - filled);
        filled = layout.in_at[i];
        pxi_span_pieces (layout.window[i], launch->args[i].size, pieces);
        for (uint32_t k = 0; k < 2 && pieces[k].size; k++) {
            memcpy (to + filled, (const char *)data[i] + pieces[k].at, pieces[k].size);
            filled += pieces[k].size;
        }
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
    memset (launch, 0, sizeof *launch);
    if (size >= head_size (launch))
        memcpy (launch, input, head_size (launch));
    if (launch->n_args <= PX_KERNEL_ARGS_MAX && size >= head_size (launch)) {
        memcpy (launch, input, head_size (launch));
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

void pxi_launch_take_output (const pxi_launch *launch, const pxi_launch_layout *layout,
                             uint32_t index, const void *result, void *buffer)
{
    pxi_launch_marks marks;
    const pxi_launch_arg *arg = &launch->args[index];
    const char *from = (const char *)result + layout->out_at[index];
    uint64_t size = layout->own[index].size, copied = 0;
    if (!size)
        return;
    char *to = (char *)buffer + layout->own[index].at;
    memcpy (&marks, result, sizeof marks);
    bool has_gaps = arg->kind == PXI_LAUNCH_OUT && marks.unwritten >> index & 1;
    for (uint64_t at = 0; has_gaps && at < size; at += arg->element_size) {
        if (!pxi_launch_is_mark (arg, from + at, marks.mark))
            continue;
        memcpy (to + copied, from + copied, at - copied);
        copied = at + arg->element_size;
    }
    memcpy (to + copied, from + copied, size - copied);
}

/* ---- the whole range, as a chunk's work items see it ----------------------------------------- */

/* Return whether the preprocessor could produce the name: an included file or a pasted token may hide it. */
static bool may_use (const char *source, const char *options, const char *name)
{
    const char *const signs[] = {name, "include", "##", "\\\n", "\\\r"};
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
        if (strstr (source, signs[i]) || (options && strstr (options, signs[i])))
            return true;
    }
    return false;
}

/* Write a macro that selects one of three numbers by the dimension, and `other` beyond them. Return its length. */
static size_t define_by_dimension (char *text, size_t size, const char *name,
                                   const uint64_t *values, int other)
{
    return (size_t)snprintf (text, size,
                             "#define %s(d) (size_t) (d == 0 ? %" PRIu64 " : d == 1 ? %" PRIu64
                             " : d == 2 ? %" PRIu64 " : %d)\n",
                             name, values[0], values[1], values[2], other);
}

/* A part of the range is launched with a global offset, so get_global_id () and the local functions are right already.
 * The others need the offsets O and the sizes N of the whole range, as constants of the program. A kernel that asks for
 * N is therefore compiled for each size. No other kernel gets it. */
void pxi_launch_prelude (const pxi_launch *launch, const char *source, const char *options,
                         char text[PXI_LAUNCH_PRELUDE_SIZE])
{
    static const struct {
        const char *name, *value;
    } functions[] = {
        {"get_global_size", "PX_CL_N (px_d)"},
        {"get_num_groups", "PX_CL_N (px_d) / get_local_size (px_d)"},
        {"get_group_id", "get_group_id (px_d) + (get_global_offset (px_d) - PX_CL_O (px_d)) / "
                         "get_local_size (px_d)"},
        {"get_global_offset", "PX_CL_O (px_d)"},
    };
    static const uint64_t unused[3] = {0};
    bool is_linear = may_use (source, options, "get_global_linear_id");
    bool is_sized = is_linear || may_use (source, options, "get_global_size") ||
                    may_use (source, options, "get_num_groups");
    size_t size = PXI_LAUNCH_PRELUDE_SIZE;
    size_t at = define_by_dimension (text, size, "PX_CL_O", launch->offset, 0);
    at += define_by_dimension (text + at, size - at, "PX_CL_N", is_sized ? launch->global : unused,
                               1);
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        const char *name = functions[i].name;
        at += (size_t)snprintf (
            text + at, size - at,
            "size_t px_%s (uint px_d) { return %s; }\n#undef %s\n#define %s px_%s\n", name,
            functions[i].value, name, name, name);
    }
    if (is_linear)
        snprintf (text + at, size - at,
                  "#define PX_CL_I(d) (get_global_id (d) - get_global_offset (d))\n"
                  "#undef get_global_linear_id\n#define get_global_linear_id() ((PX_CL_I (2) * "
                  "get_global_size (1) + PX_CL_I (1)) * get_global_size (0) + PX_CL_I (0))\n");
}
