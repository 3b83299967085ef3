/* A launch that a seed draws: its dimensions, work groups, offsets and split, and the types, strides and halos of its
 * buffers. One kernel uses all that these allow. With some seeds, it also swaps two distant elements of its input or
 * output, which their declarations do not allow.
 *
 *     kernels plain|run FIRST_SEED LAST_SEED      prints a hash of the outputs of each, in plain OpenCL or peerexec */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../bench/plain_launch.h"

typedef struct shape {
    uint32_t split, count, stride, first, halo, skip;
} shape;

static const char source[] =
    "typedef struct { uint split, count, stride, first, halo, skip; } shape;\n"
    "#define LINKED(j) ((j) == table[3] ? table[4] : (j) == table[4] ? table[3] : (j))\n"
    "#ifndef FROM\n#define FROM(j) j\n#endif\n"
    "#ifndef TO\n#define TO(j) j\n#endif\n"
    "kernel void drawn (global const T *in, shape s, global T *out, constant uint *table,\n"
    "                   global T *both, local uint *tile, global uint *groups)\n"
    "{\n"
    "    uint lane = 0, group = get_group_id (s.split), own = 0, n = 1, value = get_work_dim ();\n"
    "    for (uint d = 0; d < 3; d++) {\n"
    "        if (d != s.split) {\n"
    "            lane = lane * get_global_size (d) + get_global_id (d) - get_global_offset (d);\n"
    "            group = group * get_num_groups (d) + get_group_id (d);\n"
    "        }\n"
    "        own = own * get_local_size (d) + get_local_id (d);\n"
    "        n *= get_local_size (d);\n"
    "        value = value * 31 + get_global_size (d) + 3 * get_num_groups (d)\n"
    "                + 5 * get_global_offset (d) + 7 * get_group_id (d);\n"
    "    }\n"
    "    uint i = s.first + get_global_id (s.split) * s.stride + lane;\n"
    "    for (uint k = 0; i < s.count && k <= 2 * s.halo; k++)\n"
    "        value = value * table[k % 3]\n"
    "                + (uint) in[FROM ((i + k * s.stride + s.halo * s.stride * (s.count - 1)) % "
    "s.count)];\n"
    "    tile[own] = value;\n"
    "    barrier (CLK_LOCAL_MEM_FENCE);\n"
    "    value += tile[n - 1 - own];\n"
    "    if (!own)\n"
    "        groups[group] = value;\n"
    "    if (i < s.count && value % s.skip)\n"
    "        out[TO (i)] = value % 251;\n"
    "    if (i < s.count)\n"
    "        both[i] += value % 97;\n"
    "}\n";

PX_KERNEL (of_bytes, source, "drawn", "-DT=uchar")
PX_KERNEL (of_floats, source, "drawn", "-DT=float")
PX_KERNEL (of_longs, source, "drawn", "-DT=ulong")
PX_KERNEL (gathers, source, "drawn", "-DT=float -DFROM=LINKED")
PX_KERNEL (scatters, source, "drawn", "-DT=ulong -DTO=LINKED")

static uint32_t draw (uint64_t *state, uint32_t least, uint32_t most)
{
    *state = *state * UINT64_C (6364136223846793005) + UINT64_C (1442695040888963407);
    return least + (uint32_t)(*state >> 33) % (most - least + 1);
}

static px_ndrange draw_range (uint64_t *state)
{
    px_ndrange range = PX_NDRANGE_1D (1, 1);
    const bool has_offset = draw (state, 0, 1);
    range.dims = draw (state, 1, 3);
    range.split = draw (state, 0, range.dims - 1);
    for (uint32_t i = 0; i < range.dims; i++) {
        range.local[i] = draw (state, 1, range.dims == 1 ? 20 : 4);
        range.global[i] = range.local[i] * draw (state, 1, i == range.split ? 70 : 2);
        range.offset[i] = has_offset ? draw (state, 0, 5) : 0;
    }
    return range;
}

/* The buffers may end before the range does, or reach beyond it. */
static shape draw_shape (uint64_t *state, const px_ndrange *range)
{
    const uint64_t *global = range->global;
    const uint32_t rows = (uint32_t)(global[range->split] + range->offset[range->split]);
    shape s = {.split = range->split};
    s.stride = (uint32_t)(global[0] * global[1] * global[2] / global[s.split]) + draw (state, 0, 2);
    s.first = draw (state, 0, 1) * draw (state, 0, 2 * s.stride);
    s.count = s.first + draw (state, (rows * s.stride * 3 + 3) / 4, (rows + 3) * s.stride);
    s.halo = draw (state, 0, 1) * draw (state, 0, 3);
    s.skip = draw (state, 0, 1) ? 3 : UINT32_MAX;
    return s;
}

static uint64_t hash_of (uint64_t hash, const void *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ ((const unsigned char *)bytes)[i]) * UINT64_C (0x100000001b3);
    return hash;
}

static void fill (void *memory, size_t count, size_t size, uint64_t *state)
{
    for (size_t i = 0; i < count; i++) {
        uint32_t value = draw (state, 0, 255);
        if (size == 1)
            ((uint8_t *)memory)[i] = (uint8_t)value;
        else if (size == sizeof (float))
            ((float *)memory)[i] = (float)value;
        else
            ((uint64_t *)memory)[i] = value;
    }
}

/* Launch with resident buffers in place of the arrays that have a bit in `mask`. */
static px_err launch (px_task *task, const px_range_def *kernel, const px_ndrange *range,
                      const px_kernel_arg given[7], uint32_t mask)
{
    px_kernel_arg args[7];
    px_buffer buffers[7] = {{0}};
    for (uint32_t i = 0; i < 7; i++) {
        const px_kernel_arg arg = args[i] = given[i];
        if (arg.kind < PX_KERNEL_IN || !(mask >> i & 1))
            continue;
        PX_TRY (px_buffer_new (task, arg.element, arg.element_size, arg.count,
                               arg.out ? arg.out : arg.in, &buffers[i]));
        args[i] = (px_kernel_arg)PX_BUFFER_ARG (arg.kind, buffers[i], arg.stride, arg.halo,
                                                arg.per_group);
        args[i].first = arg.first;
    }
    PX_TRY (px_kernel_launch (task, "kernels.drawn", kernel, range, args, 7));
    for (uint32_t i = 0; i < 7; i++) {
        if (buffers[i].id && given[i].out)
            PX_TRY (px_buffer_read (task, buffers[i], 0, given[i].count, given[i].out));
    }
    return PX_OK;
}

/* Launch in plain OpenCL if `task` is NULL. */
PX_TYPED_TASK (play, uint64_t, uint64_t)
static px_err play (px_task *task, const uint64_t *seed, uint64_t *hash)
{
    static const size_t sizes[] = {1, 4, 8, 4, 8};
    const px_range_def *const kernels[] = {PX_RANGE (of_bytes), PX_RANGE (of_floats),
                                           PX_RANGE (of_longs), PX_RANGE (gathers),
                                           PX_RANGE (scatters)};
    uint64_t state = *seed * UINT64_C (0x9e3779b97f4a7c15);
    const px_ndrange range = draw_range (&state);
    const shape s = draw_shape (&state, &range);
    const uint32_t type = draw (&state, 0, 4);
    const uint32_t table[] = {3, 11, 17, s.first + (s.count - s.first) / 8, s.count - 1};
    const bool is_real = sizes[type] == sizeof (float);
    const uint64_t group_size = range.local[0] * range.local[1] * range.local[2];
    const uint64_t n_groups = range.global[0] * range.global[1] * range.global[2] / group_size;
    const size_t size = s.count * sizes[type];
    char *memory = malloc (3 * size);
    uint32_t *groups = calloc (n_groups, sizeof *groups);
    px_err err = memory && groups ? PX_OK : PX_ENOMEM;
    if (err == PX_OK) {
        fill (memory, 3 * (size_t)s.count, sizes[type], &state);
        px_kernel_arg args[] = {
            PX_ROWS_IN (memory, s.count, s.stride, s.halo),
            PX_SCALAR (s),
            PX_ROWS_OUT (memory + size, s.count, s.stride),
            PX_WHOLE_IN (table, 5),
            PX_ROWS_INOUT (memory + 2 * size, s.count, s.stride, draw (&state, 0, 1)),
            PX_LOCAL_MEMORY (4 * group_size),
            PX_GROUPS_OUT (groups, n_groups,
                           n_groups * range.local[s.split] / range.global[s.split])};
        for (int i = 0; i < 6; i += 2) {
            args[i].element = is_real ? PX_ELEMENT_REAL : PX_ELEMENT_INTEGER;
            args[i].element_size = sizes[type];
            args[i].first = s.first;
        }
        if (task)
            err = launch (task, kernels[type], &range, args, *seed % 2 ? draw (&state, 1, 127) : 0);
        else
            plain_launch (kernels[type], &range, args, 7);
        *hash = hash_of (hash_of (0, memory, 3 * size), groups, n_groups * sizeof *groups);
    }
    free (memory);
    free (groups);
    return err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    if (argc != 4)
        return 2;
    const bool is_plain = strcmp (argv[1], "plain") == 0;
    for (uint64_t seed = strtoull (argv[2], NULL, 10); seed <= strtoull (argv[3], NULL, 10);
         seed++) {
        uint64_t hash;
        PX_TRY (is_plain ? play (NULL, &seed, &hash) : PX_RUN (peer, play, seed, &hash));
        printf ("%" PRIu64 " %016" PRIx64 "\n", seed, hash);
    }
    fflush (stdout);
    if (is_plain)
        _exit (0); /* drivers leak, and their threads are not waited for */
    return 0;
}
PX_PROGRAM ("kernels", run)
