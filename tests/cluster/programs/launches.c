/* Launches of kernels, for tests/cluster/devices/test_launches.py.
 *
 *     launches plain CASE...      runs the cases in plain OpenCL, and prints a hash of the outputs of each
 *     launches run CASE...        the same through px_kernel_launch ()
 *     launches several CASE...    the same in four subtasks at once
 *     launches until FILE CASE    repeats a case until the file exists and once more; all hashes must be equal
 *     launches bytes SIZE STEPS   prints the bytes that each step of the stencil moves, in grids */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../../bench/plain_launch.h"
#include "../../../examples/heat_cl.h"
#include "../../../examples/matmul_cl.h"

enum { W = 50, H = 150, N = W * H };

static const char source[] =
    "kernel void indices (global uint *out, uint a, uint b, uint c)\n"
    "{\n"
    "    uint hash = get_work_dim ();\n"
    "    for (uint d = 0; d < 4; d++) {\n"
    "        uint e = min (d, 2u);\n"
    "        size_t all[] = {get_global_id (e), get_global_size (e), get_group_id (e),\n"
    "                        get_num_groups (e), get_global_offset (e), get_local_id (e),\n"
    "                        get_local_size (e)};\n"
    "        for (int i = 0; i < 7; i++)\n"
    "            hash = hash * 31 + all[i];\n"
    "    }\n"
    "    out[a * get_global_id (0) + b * get_global_id (1) + c * get_global_id (2)] = hash;\n"
    "}\n"
    "kernel void sums (global const int *in, int n, constant int *weights, local int *part,\n"
    "                  global long *out)\n"
    "{\n"
    "    int i = get_global_id (0), own = get_local_id (0);\n"
    "    part[own] = i < n ? in[i] * weights[i % 3] : 0;\n"
    "    for (int by = get_local_size (0) / 2; by > 0; by /= 2) {\n"
    "        barrier (CLK_LOCAL_MEM_FENCE);\n"
    "        part[own] += own < by ? part[own + by] : 0;\n"
    "    }\n"
    "    if (!own)\n"
    "        out[get_group_id (0)] = part[0];\n"
    "}\n"
    "kernel void strided (global const int *in, int n, global int *out)\n"
    "{\n"
    "    int sum = 0;\n"
    "    for (int i = get_global_id (0); i < n; i += get_global_size (0))\n"
    "        sum += in[i];\n"
    "    out[get_global_id (0)] = sum;\n"
    "}\n"
    "kernel void torus (global const uchar *in, global uchar *out, int w, int h)\n"
    "{\n"
    "    int x = get_global_id (0), y = get_global_id (1);\n"
    "    if (x < w && y < h && x % 7)\n"
    "        out[y * w + x] = in[(y + h - 2) % h * w + x] ^ in[(y + 2) % h * w + (x + 1) % w];\n"
    "}\n"
    "kernel void red (global int *grid, int w, int h)\n"
    "{\n"
    "    int x = get_global_id (0), y = get_global_id (1), i = y * w + x;\n"
    "    if (x > 0 && x < w - 1 && y > 0 && y < h - 1 && (x + y) % 2)\n"
    "        grid[i] += grid[i - w] + grid[i + w] + grid[i + 1];\n"
    "}\n"
    "kernel void ghosts (global const int *in, global int *out, int w)\n"
    "{\n"
    "    int i = (get_global_id (1) + 1) * w + get_global_id (0) + 1;\n"
    "    out[i] = in[i - w - 1] + in[i + w + 1];\n"
    "}\n"
    "kernel void marks (global uint *out, uint value)\n"
    "{\n"
    "    if (get_global_id (0) % 3)\n"
    "        out[get_global_id (0)] = value;\n"
    "}\n"
    "kernel void histogram (global const int *in, global int *bins)\n"
    "{\n"
    "    atomic_inc (bins + in[get_global_id (0)] % 16);\n"
    "}\n"
    "kernel void add (global const float *in, global float *out, int from, int to)\n"
    "{\n"
    "    int i = get_global_id (0), n = get_global_size (0);\n"
    "    out[clamp (i + to, 0, n - 1)] += fmax (in[i], in[clamp (i + from, 0, n - 1)]);\n"
    "}\n"
    "kernel void rare (global const int *in, global int *out)\n"
    "{\n"
    "    int i = get_global_id (0);\n"
    "    out[i] = in[i == 20 ? 5000 : i];\n"
    "}\n"
    "kernel void scratch (global int *table, global int *out, int by)\n"
    "{\n"
    "    int i = get_global_id (0);\n"
    "    out[i] = table[i];\n"
    "    table[i] += by;\n"
    "}\n"
    "kernel void cast (global const int *table, global int *out, int by)\n"
    "{\n"
    "    int i = get_global_id (0);\n"
    "    out[i] = table[i];\n"
    "    ((global int *) table)[i] += by;\n"
    "}\n"
    "kernel void life (global const uchar *in, global uchar *out, int w, int h, int by)\n"
    "{\n"
    "    int x = get_global_id (0), y = get_global_id (1), n = 0;\n"
    "    for (int i = 0; i < 9; i++)\n"
    "        n += in[(y + h + (i / 3 - 1) * by) % h * w + (x + w + i % 3 - 1) % w];\n"
    "    out[y * w + x] = n == 3 || (n == 4 && in[y * w + x]);\n"
    "}\n"
    "kernel void crash (global int *out, ulong far)\n"
    "{\n"
    "    out[get_global_id (0) + far] = 1;\n"
    "}\n";

/* OpenCL 1.2 does not have this function, so plain OpenCL computes it by its definition. */
static const char linear_cl[] =
    "kernel void linear (global int *out)\n"
    "{\n"
    "#ifndef get_global_linear_id\n"
    "    size_t i = get_global_id (1) * get_global_size (0) + get_global_id (0);\n"
    "#else\n"
    "    size_t i = get_global_linear_id ();\n"
    "#endif\n"
    "    out[i] = i;\n"
    "}\n";

static const char broken_cl[] = "kernel void broken (global int *out)\n"
                                "{\n"
                                "    out[0] = undeclared;\n"
                                "    out[1] = another;\n"
                                "}\n";

static px_err red_in_c (px_task *task, const px_chunk *chunk)
{
    int *grid = chunk->args[0];
    const int w = *(const int *)chunk->args[1], h = *(const int *)chunk->args[2];
    if (px_chunk_ndrange (chunk)->global[1] != PX_ROUND_UP ((unsigned)h, 4))
        return px_task_fail (task, "the range is not the whole one");
    for (int y = (int)chunk->begin; y < (int)chunk->end && y < h - 1; y++) {
        for (int x = 1 + y % 2, i = y * w + x; y > 0 && x < w - 1; x += 2, i += 2)
            grid[i] += grid[i - w] + grid[i + w] + grid[i + 1];
    }
    usleep (200 * (unsigned)chunk->n); /* so that other workers are worth using */
    return PX_OK;
}

PX_KERNEL (indices, source, "indices", "")
PX_KERNEL (sums, source, "sums", "")
PX_KERNEL (strided, source, "strided", "")
PX_KERNEL (torus, source, "torus", "")
PX_KERNEL (red, source, "red", "")
PX_KERNEL (ghosts, source, "ghosts", "")
PX_KERNEL (marks, source, "marks", "")
PX_KERNEL (histogram, source, "histogram", "")
PX_KERNEL (add, source, "add", "")
PX_KERNEL (rare, source, "rare", "")
PX_KERNEL (scratch, source, "scratch", "")
PX_KERNEL (cast, source, "cast", "")
PX_KERNEL (life, source, "life", "")
PX_KERNEL (crash, source, "crash", "")
PX_KERNEL (linear, linear_cl, "linear", "-cl-std=CL1.2")
PX_KERNEL (broken, broken_cl, "broken", "")
PX_KERNEL (heat, heat_cl, "heat", "")
PX_KERNEL (matmul, matmul_cl, "matmul", "")
PX_KERNEL_WITH_C (red_c, source, "red", "", red_in_c)
/* The kernel has the same parameters, but computes something else. */
PX_KERNEL_WITH_C (wrong_c,
                  "kernel void wrong (global int *grid, int w, int h) { if (get_global_id (1) < h "
                  "&& get_global_id (0) < w) grid[get_global_id (1) * w + get_global_id (0)]++; }",
                  "wrong", "", red_in_c)

/* The memory of a case. All of it is hashed. */
typedef struct data {
    int in[N], out[N];
    float x[N], y[N], z[N];
    int64_t sums[N];
    unsigned char bytes[2][N];
} data;

typedef struct request {
    char name[24];
} request;

#define LAUNCH(kernel, range, ...)                                                                 \
    launch (task, PX_RANGE (kernel), &(range), (px_kernel_arg[]){__VA_ARGS__},                     \
            sizeof ((px_kernel_arg[]){__VA_ARGS__}) / sizeof (px_kernel_arg))

/* Launch in plain OpenCL if `task` is NULL. */
static px_err launch (px_task *task, const px_range_def *kernel, const px_ndrange *range,
                      const px_kernel_arg *args, uint32_t n_args)
{
    if (task)
        return px_kernel_launch (task, "launches.case", kernel, range, args, n_args);
    plain_launch (kernel, range, args, n_args);
    return PX_OK;
}

static const int w = W, h = H, n = N, zero = 0, one = 1, ten = 10;
static const px_ndrange line = PX_NDRANGE_1D (N, 10);
static const px_ndrange plane = PX_NDRANGE_2D (PX_ROUND_UP (W, 4), PX_ROUND_UP (H, 4), 4, 4);

static bool is (const char *name, const char *which)
{
    return strcmp (name, which) == 0;
}

/* A range with offsets, whose buffer has the split dimension outermost. */
static px_err run_indices (px_task *task, data *d, uint32_t split)
{
    px_ndrange range = PX_NDRANGE_3D (12, 12, 12, 2, 3, 2);
    uint32_t steps[3];
    range.split = split;
    for (uint32_t i = 0; i < 3; i++) {
        range.offset[i] = i + 1;
        steps[(split + i) % 3] = 256U >> 4 * i;
    }
    return LAUNCH (indices, range, PX_ROWS_OUT (d->out, 4096, 256), PX_SCALAR (steps[0]),
                   PX_SCALAR (steps[1]), PX_SCALAR (steps[2]));
}

static px_err run_heat (px_task *task, data *d)
{
    const px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (W, 16), PX_ROUND_UP (H, 16), 16, 16);
    const float alpha = 0.2f;
    for (int i = 0; i < 4; i++) {
        float *old = i % 2 ? d->y : d->x, *next = i % 2 ? d->x : d->y;
        PX_TRY (LAUNCH (heat, range, PX_ROWS_IN (old, N, W, 1), PX_ROWS_OUT (next, N, W),
                        PX_SCALAR (w), PX_SCALAR (h), PX_SCALAR (alpha)));
    }
    return PX_OK;
}

static px_err run_matmul (px_task *task, data *d, uint64_t group, uint64_t tile_size)
{
    const px_ndrange range = PX_NDRANGE_2D (48, 48, group, group);
    const int size = 40;
    return LAUNCH (matmul, range, PX_SCALAR (size), PX_ROWS_IN (d->x, 1600, 40, 0),
                   PX_WHOLE_IN (d->y, 1600), PX_ROWS_OUT (d->z, 1600, 40),
                   PX_LOCAL_MEMORY (tile_size), PX_LOCAL_MEMORY (1024));
}

static px_err run_sums (px_task *task, data *d)
{
    static const int weights[] = {3, 5, 7};
    const px_ndrange range = PX_NDRANGE_1D (PX_ROUND_UP (N, 64), 64);
    return LAUNCH (sums, range, PX_ROWS_IN (d->in, N, 1, 0), PX_SCALAR (n),
                   PX_WHOLE_IN (weights, 3), PX_LOCAL_MEMORY (256),
                   PX_GROUPS_OUT (d->sums, range.global[0] / 64, 1));
}

static px_err run_ghosts (px_task *task, data *d)
{
    const px_ndrange range = PX_NDRANGE_2D (W - 2, H - 2, 0, 0);
    px_kernel_arg args[] = {PX_ROWS_IN (d->in, N, W, 1), PX_ROWS_OUT (d->out, N, W), PX_SCALAR (w)};
    args[0].first = args[1].first = W;
    return launch (task, PX_RANGE (ghosts), &range, args, 3);
}

/* Steps of the Game of Life on an empty grid. The last one looks `by` rows up and down, and any other one row. */
static px_err run_life (px_task *task, data *d, int halo, int n_steps, int by)
{
    const px_ndrange range = PX_NDRANGE_2D (W, H, 5, 3);
    memset (d->bytes[0], 0, N);
    for (int i = 1; i <= n_steps; i++)
        PX_TRY (LAUNCH (life, range, PX_ROWS_IN (d->bytes[0], N, W, halo),
                        PX_ROWS_OUT (d->bytes[1], N, W), PX_SCALAR (w), PX_SCALAR (h),
                        PX_SCALAR (*(i == n_steps ? &by : &one))));
    return PX_OK;
}

/* Kernels that may write a whole input. */
static px_err run_table (px_task *task, data *d, const char *name)
{
    const px_kernel_arg table = PX_WHOLE_IN (d->in, N), out = PX_ROWS_OUT (d->out, N, 1);
    const int by = strstr (name, "-write") != NULL;
    if (strstr (name, "-cast"))
        return LAUNCH (cast, line, table, out, PX_SCALAR (by));
    if (is (name, "table-again") && task &&
        LAUNCH (scratch, line, table, out, PX_SCALAR (one)) != PX_EINVAL)
        return px_task_fail (task, "the write was not found");
    return LAUNCH (scratch, line, table, out, PX_SCALAR (by));
}

/* Kernels that are right. PX_ENOTASK: there is no such case. */
static px_err run_right (px_task *task, data *d, const char *name)
{
    const uint32_t mark = 0x7ff9c35a ^ 0x00035aa5; /* of unwritten elements, in device/stage.c */
    const px_ndrange few = PX_NDRANGE_1D (640, 8), exact = PX_NDRANGE_2D (W, H, 5, 3);
    const px_ndrange empty = PX_NDRANGE_1D (0, 8);
    if (strncmp (name, "split", 5) == 0)
        return run_indices (task, d, (uint32_t)(name[5] - '0') % 3);
    if (strncmp (name, "table", 5) == 0)
        return run_table (task, d, name);
    if (is (name, "tiles"))
        return LAUNCH (add, line, PX_GROUPS_IN (d->x, N, 10, 1), PX_ROWS_INOUT (d->y, N, 1, 0),
                       PX_SCALAR (ten), PX_SCALAR (zero));
    if (is (name, "heat") || is (name, "matmul"))
        return is (name, "heat") ? run_heat (task, d) : run_matmul (task, d, 16, 1024);
    if (is (name, "sums") || is (name, "ghosts"))
        return is (name, "sums") ? run_sums (task, d) : run_ghosts (task, d);
    if (is (name, "strided"))
        return LAUNCH (strided, few, PX_WHOLE_IN (d->in, N), PX_SCALAR (n),
                       PX_ROWS_OUT (d->out, 640, 1));
    if (is (name, "torus"))
        return LAUNCH (torus, plane, PX_ROWS_IN (d->bytes[0], N, W, 2),
                       PX_ROWS_OUT (d->bytes[1], N, W), PX_SCALAR (w), PX_SCALAR (h));
    if (is (name, "red"))
        return LAUNCH (red, plane, PX_ROWS_INOUT (d->in, N, W, 1), PX_SCALAR (w), PX_SCALAR (h));
    if (is (name, "red-c"))
        return LAUNCH (red_c, plane, PX_ROWS_INOUT (d->in, N, W, 1), PX_SCALAR (w), PX_SCALAR (h));
    if (is (name, "wrong-c"))
        return LAUNCH (wrong_c, plane, PX_ROWS_INOUT (d->in, N, W, 1), PX_SCALAR (w),
                       PX_SCALAR (h));
    if (is (name, "marks"))
        return LAUNCH (marks, line, PX_ROWS_OUT (d->out, N, 1), PX_SCALAR (mark));
    if (is (name, "empty"))
        return task ? LAUNCH (marks, empty, PX_ROWS_OUT (d->out, 0, 1), PX_SCALAR (mark)) : PX_OK;
    if (is (name, "histogram"))
        return LAUNCH (histogram, line, PX_ROWS_IN (d->in, N, 1, 0), PX_WHOLE_INOUT (d->out, 16));
    if (is (name, "aliased"))
        return LAUNCH (add, line, PX_ROWS_IN (d->x, N, 1, 1), PX_ROWS_INOUT (d->x, N, 1, 0),
                       PX_SCALAR (one), PX_SCALAR (zero));
    if (is (name, "exception"))
        return LAUNCH (rare, line, PX_ROWS_IN (d->in, N, 1, 0), PX_ROWS_OUT (d->out, N, 1));
    if (is (name, "linear"))
        return LAUNCH (linear, exact, PX_ROWS_OUT (d->out, N, W));
    return PX_ENOTASK;
}

/* Kernels that do not match their arguments. */
static px_err run_faulty (px_task *task, data *d, const char *name)
{
    const px_ndrange odd = PX_NDRANGE_1D (N, 16), huge = PX_NDRANGE_2D (128, 128, 128, 128);
    const px_ndrange flat = PX_NDRANGE_2D (W, H, 5, 0);
    const px_kernel_arg in = PX_ROWS_IN (d->x, N, 1, 0), inout = PX_ROWS_INOUT (d->y, N, 1, 0);
    const px_kernel_arg out = PX_ROWS_OUT (d->out, N, 1), nothing = PX_SCALAR (zero);
    const uint64_t far = UINT64_C (1) << 44;
    if (is (name, "halo"))
        return LAUNCH (add, line, in, inout, PX_SCALAR (one), nothing);
    if (is (name, "outside"))
        return LAUNCH (add, line, in, inout, nothing, PX_SCALAR (one));
    if (is (name, "read-output"))
        return LAUNCH (add, line, in, PX_ROWS_OUT (d->y, N, 1), nothing, nothing);
    if (is (name, "sparse") || is (name, "radius"))
        return is (name, "sparse") ? run_life (task, d, 0, 1, 1) : run_life (task, d, 1, 2, 2);
    if (is (name, "written-input"))
        return LAUNCH (scratch, line, PX_ROWS_IN (d->in, N, 1, 0), out, PX_SCALAR (one));
    if (is (name, "no-group"))
        return LAUNCH (linear, flat, out);
    if (is (name, "no-output"))
        return LAUNCH (add, line, in, PX_ROWS_IN (d->y, N, 1, 0), nothing, nothing);
    if (is (name, "overlap"))
        return LAUNCH (add, line, inout, inout, nothing, nothing);
    if (is (name, "indivisible"))
        return LAUNCH (marks, odd, out, nothing);
    if (is (name, "large-group"))
        return LAUNCH (linear, huge, PX_ROWS_OUT (d->out, N, 128));
    if (is (name, "required") || is (name, "large-local"))
        return is (name, "required") ? run_matmul (task, d, 8, 1024)
                                     : run_matmul (task, d, 16, 1 << 30);
    if (is (name, "few") || is (name, "many"))
        return is (name, "few") ? LAUNCH (marks, line, out)
                                : LAUNCH (marks, line, out, nothing, nothing);
    if (is (name, "kind") || is (name, "size"))
        return is (name, "kind") ? LAUNCH (rare, line, PX_SCALAR (far), out)
                                 : LAUNCH (marks, line, out, PX_SCALAR (far));
    if (is (name, "negative"))
        return LAUNCH (marks, line, PX_ROWS_OUT (d->out, -1, 1), nothing);
    if (is (name, "type"))
        return LAUNCH (heat, plane, in, inout, PX_SCALAR (w), PX_SCALAR (h), PX_SCALAR (one));
    if (is (name, "type-c"))
        return LAUNCH (red_c, plane, PX_ROWS_INOUT (d->in, N, W, 1), PX_SCALAR (d->x[1]),
                       PX_SCALAR (h));
    if (is (name, "rare"))
        return LAUNCH (rare, line, PX_ROWS_IN (d->in, N, 1, 1), out);
    if (is (name, "crash"))
        return LAUNCH (crash, line, out, PX_SCALAR (far));
    if (is (name, "broken"))
        return LAUNCH (broken, line, out);
    return px_task_fail (task, "no case %s", name);
}

PX_TYPED_TASK (run_case, request, uint64_t)
static px_err run_case (px_task *task, const request *which, uint64_t *hash)
{
    data *d = calloc (1, sizeof *d);
    if (!d)
        return PX_ENOMEM;
    for (int i = 0; i < N; i++) {
        d->in[i] = i * 7919 % 1013;
        d->out[i] = -i;
        d->x[i] = (float)d->in[i] / 3;
        d->y[i] = (float)(i % 17);
        d->bytes[0][i] = (unsigned char)d->in[i];
        d->bytes[1][i] = (unsigned char)i;
    }
    px_err err = run_right (task, d, which->name);
    if (err == PX_ENOTASK && task)
        err = run_faulty (task, d, which->name);
    *hash = 0;
    for (size_t i = 0; i < sizeof *d; i++)
        *hash = (*hash ^ ((unsigned char *)d)[i]) * UINT64_C (0x100000001b3);
    free (d);
    return err;
}

/* Run a case in several subtasks at once. They must agree. */
PX_TYPED_TASK (run_several, request, uint64_t)
static px_err run_several (px_task *task, const request *which, uint64_t *hash)
{
    const request all[] = {*which, *which, *which, *which};
    uint64_t hashes[4] = {0};
    PX_TRY (PX_MAP (task, run_case, all, 4, hashes));
    *hash =
        hashes[0] == hashes[1] && hashes[0] == hashes[2] && hashes[0] == hashes[3] ? hashes[0] : 0;
    return PX_OK;
}

PX_TYPED_TASK (large_step, int, float)
static px_err large_step (px_task *task, const int *size, float *middle)
{
    const size_t side = (size_t)*size, cells = side * side;
    const px_ndrange range = PX_NDRANGE_2D (side, side, 16, 16);
    const float alpha = 0.25f;
    float *old = calloc (2, cells * sizeof *old);
    if (!old)
        return PX_ENOMEM;
    float *next = old + cells;
    old[cells / 2 + 1 - side] = 4;
    px_err err =
        LAUNCH (heat, range, PX_ROWS_IN (old, cells, side, 1), PX_ROWS_OUT (next, cells, side),
                PX_SCALAR (*size), PX_SCALAR (*size), PX_SCALAR (alpha));
    *middle = next[cells / 2 + 1];
    free (old);
    return err;
}

static int count_bytes (px_peer *peer, long size, long n_steps)
{
    uint64_t before = 0;
    for (long i = 0; i < n_steps; i++) {
        px_stats stats = {.size = sizeof stats};
        float middle;
        PX_TRY (PX_RUN (peer, large_step, (int)size, &middle));
        PX_TRY (px_peer_stats (peer, &stats));
        uint64_t all = stats.bytes_sent + stats.bytes_received;
        printf ("%g %.4f\n", (double)middle, (double)(all - before) / (double)(size * size * 4));
        before = all;
    }
    return 0;
}

static int repeat (px_peer *peer, const char *file, request which)
{
    uint64_t first, hash;
    bool is_last = false;
    PX_TRY (PX_RUN (peer, run_case, which, &first));
    for (hash = first; hash == first && !is_last;) {
        is_last = access (file, F_OK) == 0;
        PX_TRY (PX_RUN (peer, run_case, which, &hash));
    }
    printf ("%s %016" PRIx64 "\n", which.name, hash == first ? hash : 0);
    return 0;
}

static int run (px_peer *peer, int argc, char **argv)
{
    request which = {""};
    if (argc < 3)
        return 2;
    if (is (argv[1], "bytes") && argc == 4)
        return count_bytes (peer, strtol (argv[2], NULL, 10), strtol (argv[3], NULL, 10));
    snprintf (which.name, sizeof which.name, "%s", argv[argc - 1]);
    if (is (argv[1], "until"))
        return repeat (peer, argv[2], which);
    for (int i = 2; i < argc; i++) {
        uint64_t hash;
        strncpy (which.name, argv[i], sizeof which.name - 1);
        PX_TRY (is (argv[1], "plain")     ? run_case (NULL, &which, &hash)
                : is (argv[1], "several") ? PX_RUN (peer, run_several, which, &hash)
                                          : PX_RUN (peer, run_case, which, &hash));
        printf ("%s %016" PRIx64 "\n", which.name, hash);
    }
    fflush (stdout);
    if (is (argv[1], "plain"))
        _exit (0); /* drivers leak, and their threads are not waited for */
    return 0;
}
PX_PROGRAM ("launches", run)
