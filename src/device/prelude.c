/* A chunk is launched with a global offset, so get_global_id () and the local functions are right already. The others
 * need the offsets O and the sizes N of the whole range. A kernel gets only those that it may use.
 *
 * N is a constant of the program, so a kernel that asks for it is compiled for each size. Offsets often change with
 * every launch. Only that of the split dimension differs from the chunk's, and it is passed in the upper digits of the
 * offset of another dimension, the carrier. For a range of one or two dimensions, that is the unused third one. */
#include "device/prelude.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SAMPLE_PART = 8, CARRIER_BASE = 1 << 16 };
#define CARRIED "#define PX_CL_CARRIED "

/* Return whether the preprocessor could produce the name: a file of the host or a pasted token may hide it. */
static bool may_use (const pxi_source *source, const char *name)
{
    const char *const signs[] = {name, "##", "\\\n", "\\\r"};
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
        if (memmem (source->text, source->size, signs[i], strlen (signs[i])) ||
            strstr (source->options, signs[i]))
            return true;
    }
    return source->flags & PXI_SOURCE_IS_OPEN || strstr (source->options, "-include");
}

static uint32_t carrier_of (const pxi_launch *launch)
{
    return launch->split == 2 ? 1 : 2;
}

static uint64_t base_of (const pxi_launch *launch)
{
    return launch->dims == 3 ? CARRIER_BASE : 1;
}

/* Some devices have indices of 32 bits. */
static bool can_carry (const pxi_launch *launch)
{
    const uint32_t carrier = carrier_of (launch);
    return launch->offset[carrier] < base_of (launch) &&
           (launch->offset[launch->split] + 1) * base_of (launch) + launch->global[carrier] <=
               INT32_MAX;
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

static size_t replace_function (char *text, size_t size, const char *name, const char *value)
{
    return (size_t)snprintf (
        text, size, "size_t px_%s (uint px_d) { return %s; }\n#undef %s\n#define %s px_%s\n", name,
        value, name, name, name);
}

/* Define PX_CL_O, and PX_CL_C as the offset of the chunk. */
static size_t define_offsets (char *text, size_t size, const pxi_launch *launch, bool is_used)
{
    static const uint64_t unused[3] = {0};
    const uint64_t *offset = is_used ? launch->offset : unused;
    if (!(offset[0] || offset[1] || offset[2]) || !can_carry (launch)) {
        const size_t at = define_by_dimension (text, size, "PX_CL_O", offset, 0);
        return at + (size_t)snprintf (text + at, size - at,
                                      "#define PX_CL_C(d) get_global_offset (d)\n");
    }
    const size_t at =
        (size_t)snprintf (text, size,
                          CARRIED "(get_global_offset (%u) / %" PRIu64 ")\n"
                                  "#define PX_CL_X(d) (d == %u ? PX_CL_CARRIED * %" PRIu64 " : 0)\n"
                                  "#define PX_CL_C(d) (get_global_offset (d) - PX_CL_X (d))\n"
                                  "#define PX_CL_O(d) (d == %u ? PX_CL_CARRIED : PX_CL_C (d))\n"
                                  "#undef get_work_dim\n#define get_work_dim() %uu\n",
                          carrier_of (launch), base_of (launch), carrier_of (launch),
                          base_of (launch), launch->split, launch->dims);
    return at + replace_function (text + at, size - at, "get_global_id",
                                  "get_global_id (px_d) - PX_CL_X (px_d)");
}

void pxi_prelude_write (const pxi_launch *launch, const pxi_source *source,
                        char text[PXI_PRELUDE_SIZE])
{
    static const char *const functions[][2] = {
        {"get_global_size", "PX_CL_N (px_d)"},
        {"get_num_groups", "PX_CL_N (px_d) / get_local_size (px_d)"},
        {"get_group_id",
         "get_group_id (px_d) + (PX_CL_C (px_d) - PX_CL_O (px_d)) / get_local_size (px_d)"},
        {"get_global_offset", "PX_CL_O (px_d)"},
    };
    static const uint64_t unused[3] = {0};
    const bool is_linear = may_use (source, "get_global_linear_id");
    const bool is_sized =
        is_linear || may_use (source, "get_global_size") || may_use (source, "get_num_groups");
    const bool is_offset =
        is_linear || may_use (source, "get_group_id") || may_use (source, "get_global_offset");
    const size_t size = PXI_PRELUDE_SIZE;
    size_t at = define_offsets (text, size, launch, is_offset);
    at += define_by_dimension (text + at, size - at, "PX_CL_N", is_sized ? launch->global : unused,
                               1);
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++)
        at += replace_function (text + at, size - at, functions[i][0], functions[i][1]);
    if (is_linear)
        snprintf (text + at, size - at,
                  "#define PX_CL_I(d) (get_global_id (d) - get_global_offset (d))\n"
                  "#undef get_global_linear_id\n#define get_global_linear_id() ((PX_CL_I (2) * "
                  "get_global_size (1) + PX_CL_I (1)) * get_global_size (0) + PX_CL_I (0))\n");
}

bool pxi_prelude_reads_offset (const char *prelude)
{
    return strncmp (prelude, CARRIED, strlen (CARRIED)) == 0;
}

/* A sample has the middle of its rows, so that checking costs little even in a single launch of few rows. */
pxi_ndrange_part pxi_prelude_part (const pxi_launch *launch, bool reads_offset, uint64_t begin,
                                   uint64_t end, bool is_sample)
{
    pxi_ndrange_part part = {.dims = reads_offset ? 3 : launch->dims};
    for (uint32_t i = 0; i < 3; i++) {
        const uint64_t local = launch->local[i], n_groups = launch->global[i] / local;
        const uint64_t n =
            is_sample && !reads_offset ? (n_groups + SAMPLE_PART - 1) / SAMPLE_PART : n_groups;
        part.offset[i] =
            launch->offset[i] + (i == launch->split ? begin : (n_groups - n) / 2 * local);
        part.global[i] = i == launch->split ? end - begin : n * local;
        part.local[i] = local;
    }
    if (reads_offset)
        part.offset[carrier_of (launch)] += launch->offset[launch->split] * base_of (launch);
    return part;
}
