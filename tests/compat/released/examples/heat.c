/* A 2-D stencil on the OpenCL devices of a cluster: heat spreads from the top edge of a plate. Each chunk gets its own
 * rows of the grid, and a halo of one row on both sides.
 *
 *     cc -O2 -o heat heat.c $(pkg-config --cflags --libs peerexec)
 *     ./heat --px-devices all 1000 50          a plate of 1000 x 1000 cells, 50 steps */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

#include "heat_cl.h"

PX_KERNEL (heat, heat_cl, "heat", "")

typedef struct plate {
    int size, steps;
} plate;

static px_err step (px_task *task, const float *old, float *next, int n)
{
    const float alpha = 0.25f;
    px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (n, 16), PX_ROUND_UP (n, 16), 16, 16);
    px_kernel_arg args[] = {PX_ROWS_IN (old, n * n, n, 1), PX_ROWS_OUT (next, n * n, n),
                            PX_SCALAR (n), PX_SCALAR (n), PX_SCALAR (alpha)};
    return px_kernel_launch (task, "heat.step", PX_RANGE (heat), &range, args, 5);
}

PX_TYPED_TASK (simulate, plate, double)
static px_err simulate (px_task *task, const plate *given, double *mean)
{
    const size_t n = (size_t)given->size, cells = n * n;
    float *grids = calloc (2 * cells, sizeof *grids);
    if (!grids)
        return PX_ENOMEM;
    for (size_t x = 0; x < n; x++)
        grids[x] = grids[cells + x] = 100;
    float *old = grids, *next = grids + cells;
    px_err err = PX_OK;
    for (int i = 0; i < given->steps && err == PX_OK; i++) {
        float *before = old;
        err = step (task, old, next, given->size);
        old = next;
        next = before;
    }
    *mean = 0;
    for (size_t i = 0; i < cells; i++)
        *mean += (double)old[i] / (double)cells;
    free (grids);
    return err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    long size = argc > 1 ? strtol (argv[1], NULL, 10) : 1000;
    long steps = argc > 2 ? strtol (argv[2], NULL, 10) : 50;
    if (size < 1 || size > 40000 || steps < 0 || steps > 1000000000) {
        fprintf (stderr, "usage: %s [SIZE from 1 to 40000] [STEPS]\n", argv[0]);
        return 2;
    }
    double mean;
    const plate given = {(int)size, (int)steps};
    PX_TRY (PX_RUN (peer, simulate, given, &mean));
    printf ("mean temperature %.6f\n", mean);
    return 0;
}
PX_PROGRAM ("heat", run)
