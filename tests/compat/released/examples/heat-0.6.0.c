/* A 2-D stencil on the OpenCL devices of a cluster: heat spreads from the top edge of a plate. Each device keeps its
 * rows of the grid, and gets a halo of one row from its neighbours in each step.
 *
 *     cc -O2 -o heat heat.c $(pkg-config --cflags --libs peerexec)
 *     ./heat --px-devices all 1000 50          a plate of 1000 x 1000 cells, 50 steps */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

#include "heat_cl.h"

PX_KERNEL (heat, heat_cl, "heat", "")

static px_err simulate (float *cells, int n, long steps)
{
    const size_t count = (size_t)n * (size_t)n;
    const float alpha = 0.25f;
    const px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (n, 16), PX_ROUND_UP (n, 16), 16, 16);
    px_buffer grids[2];
    PX_TRY (PX_BUFFER_NEW (NULL, float, count, cells, &grids[0]));
    PX_TRY (PX_BUFFER_NEW (NULL, float, count, cells, &grids[1]));
    for (long i = 0; i < steps; i++) {
        px_kernel_arg args[] = {PX_BUFFER_IN (grids[i % 2], n, 1),
                                PX_BUFFER_OUT (grids[1 - i % 2], n), PX_SCALAR (n), PX_SCALAR (n),
                                PX_SCALAR (alpha)};
        PX_TRY (px_kernel_launch (NULL, "heat.step", PX_RANGE (heat), &range, args, 5));
    }
    return px_buffer_read (NULL, grids[steps % 2], 0, count, cells);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    long size = argc > 1 ? strtol (argv[1], NULL, 10) : 1000;
    long steps = argc > 2 ? strtol (argv[2], NULL, 10) : 50;
    if (size < 1 || size > 40000 || steps < 0 || steps > 1000000000) {
        fprintf (stderr, "usage: %s [SIZE from 1 to 40000] [STEPS]\n", argv[0]);
        return 2;
    }
    float *cells = calloc ((size_t)(size * size), sizeof *cells);
    if (!cells) {
        perror (argv[0]);
        return 1;
    }
    for (long x = 0; x < size; x++)
        cells[x] = 100;
    const px_err err = simulate (cells, (int)size, steps);
    double mean = 0;
    for (long i = 0; i < size * size; i++)
        mean += (double)cells[i] / (double)(size * size);
    if (err == PX_OK)
        printf ("mean temperature %.6f\n", mean);
    free (cells);
    return (int)err;
}
