/* The matrix product and the heat stencil of examples/, in plain OpenCL and through px_kernel_launch ().
 *
 *     build/bench/kernels --px-cluster none --px-devices 0 [MATRIX_SIZE [GRID_SIZE [RUNS]]]
 *
 * The two ways take turns, and the first run of each, which compiles, does not count. A time includes the copies from
 * and to the program's memory. The last case makes 100 steps on resident buffers. The results of both ways must be
 * equal. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../examples/heat_cl.h"
#include "../examples/matmul_cl.h"
#include "plain_launch.h"

enum { RUNS_MAX = 99, MATRIX_MAX = 4000, STEPS = 100 };

PX_KERNEL (matmul, matmul_cl, "matmul", "")
PX_KERNEL (heat, heat_cl, "heat", "")

typedef struct bench_case {
    int is_matmul, n, runs, is_resident;
} bench_case;

typedef struct bench_times {
    double plain_ms, peerexec_ms; /* medians */
} bench_times;

static px_err iterate (px_task *task, const px_ndrange *range, int n, const float *in, float *out)
{
    const size_t cells = (size_t)n * (size_t)n;
    const float alpha = 0.25f;
    px_buffer grids[2];
    for (int i = 0; i < 2; i++) {
        if (task)
            PX_TRY (PX_BUFFER_NEW (task, float, cells, in, &grids[i]));
        else
            grids[i] = plain_buffer_new ((void *)(uintptr_t)in, cells * sizeof *in);
    }
    for (int i = 0; i < STEPS; i++) {
        const px_kernel_arg args[] = {PX_BUFFER_IN (grids[i % 2], n, 1),
                                      PX_BUFFER_OUT (grids[1 - i % 2], n), PX_SCALAR (n),
                                      PX_SCALAR (n), PX_SCALAR (alpha)};
        if (task)
            PX_TRY (px_kernel_launch (task, "kernels.step", PX_RANGE (heat), range, args, 5));
        else
            plain_launch (PX_RANGE (heat), range, args, 5);
    }
    if (task)
        PX_TRY (px_buffer_read (task, grids[STEPS % 2], 0, cells, out));
    else
        plain_buffer_read (grids[STEPS % 2], out, cells * sizeof *out);
    for (int i = 0; i < 2; i++) {
        if (task)
            px_buffer_free (task, &grids[i]);
        else
            plain_buffer_free (grids[i]);
    }
    return PX_OK;
}

/* Launch in plain OpenCL if `task` is NULL. */
static px_err launch (px_task *task, const bench_case *which, const float *in, float *out,
                      double *ms)
{
    const int n = which->n;
    const float alpha = 0.25f, *second = in + (size_t)n * (size_t)n;
    const px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (n, 16), PX_ROUND_UP (n, 16), 16, 16);
    const px_kernel_arg product[] = {PX_SCALAR (n),
                                     PX_ROWS_IN (in, n * n, n, 0),
                                     PX_WHOLE_IN (second, n * n),
                                     PX_ROWS_OUT (out, n * n, n),
                                     PX_LOCAL_MEMORY (1024),
                                     PX_LOCAL_MEMORY (1024)};
    const px_kernel_arg step[] = {PX_ROWS_IN (in, n * n, n, 1), PX_ROWS_OUT (out, n * n, n),
                                  PX_SCALAR (n), PX_SCALAR (n), PX_SCALAR (alpha)};
    const px_range_def *kernel = which->is_matmul ? PX_RANGE (matmul) : PX_RANGE (heat);
    const px_kernel_arg *args = which->is_matmul ? product : step;
    const uint32_t n_args = which->is_matmul ? 6 : 5;
    const uint64_t began_ns = px_now_ns ();
    if (which->is_resident)
        PX_TRY (iterate (task, &range, n, in, out));
    else if (task)
        PX_TRY (px_kernel_launch (task, "kernels.launch", kernel, &range, args, n_args));
    else
        plain_launch (kernel, &range, args, n_args);
    *ms = (double)(px_now_ns () - began_ns) * 1e-6;
    return PX_OK;
}

static int by_size (const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double median (double *values, int n)
{
    qsort (values, (size_t)n, sizeof *values, by_size);
    return values[n / 2];
}

PX_TYPED_TASK (compare, bench_case, bench_times)
static px_err compare (px_task *task, const bench_case *which, bench_times *times)
{
    const size_t cells = (size_t)which->n * (size_t)which->n;
    double plain[1 + RUNS_MAX] = {0}, ours[1 + RUNS_MAX] = {0};
    float *in = calloc (4 * cells, sizeof *in);
    if (!in)
        return PX_ENOMEM;
    float *expected = in + 2 * cells, *found = expected + cells;
    for (size_t i = 0; i < 2 * cells; i++)
        in[i] = (float)(i % 1009) / 7;
    px_err err = PX_OK;
    for (int i = 0; i <= which->runs && err == PX_OK; i++) {
        launch (NULL, which, in, expected, &plain[i]);
        err = launch (task, which, in, found, &ours[i]);
        if (err == PX_OK && memcmp ((void *)expected, (void *)found, cells * sizeof *found) != 0)
            err = px_task_fail (task, "the results differ from those of plain OpenCL");
    }
    *times = (bench_times){median (plain + 1, which->runs), median (ours + 1, which->runs)};
    free (in);
    return err;
}

static int number (int argc, char **argv, int index, long standard, long most)
{
    long value = index < argc ? strtol (argv[index], NULL, 10) : standard;
    return value >= 1 && value <= most ? (int)value : 0;
}

static int run (px_peer *peer, int argc, char **argv)
{
    const int runs = number (argc, argv, 3, 9, RUNS_MAX);
    const int grid = number (argc, argv, 2, 2048, 4L * MATRIX_MAX);
    const char *const names[] = {"matrix product", "stencil step", "resident steps"};
    const bench_case cases[] = {{1, number (argc, argv, 1, 1024, MATRIX_MAX), runs, 0},
                                {0, grid, runs, 0},
                                {0, grid, runs, 1}};
    if (!runs || !cases[0].n || !cases[1].n) {
        fprintf (stderr, "usage: %s [MATRIX_SIZE [GRID_SIZE [RUNS]]]\n", argv[0]);
        return 2;
    }
    printf ("%-16s %6s %14s %12s %6s\n", "kernel", "size", "plain OpenCL", "peerexec", "ratio");
    for (size_t i = 0; i < 3; i++) {
        bench_times times;
        PX_TRY (PX_RUN (peer, compare, cases[i], &times));
        printf ("%-16s %6d %11.1f ms %9.1f ms %6.2f\n", names[i], cases[i].n, times.plain_ms,
                times.peerexec_ms, times.peerexec_ms / times.plain_ms);
    }
    return 0;
}
PX_PROGRAM ("kernels", run)
