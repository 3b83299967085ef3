/* A tiled matrix product on the OpenCL devices of a cluster. Each chunk gets its own rows of the first matrix, and each
 * host gets the second matrix once.
 *
 *     cc -O2 -o matmul matmul.c $(pkg-config --cflags --libs peerexec)
 *     ./matmul --px-devices all 1000           two matrices of 1000 x 1000 numbers */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

#include "matmul_cl.h"

PX_KERNEL (matmul, matmul_cl, "matmul", "")

static px_err multiply (px_task *task, int n, const float *a, const float *b, float *c)
{
    px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (n, 16), PX_ROUND_UP (n, 16), 16, 16);
    px_kernel_arg args[] = {PX_SCALAR (n),
                            PX_ROWS_IN (a, n * n, n, 0),
                            PX_WHOLE_IN (b, n * n),
                            PX_ROWS_OUT (c, n * n, n),
                            PX_LOCAL_MEMORY (sizeof (float[16][16])),
                            PX_LOCAL_MEMORY (sizeof (float[16][16]))};
    return px_kernel_launch (task, "matmul.rows", PX_RANGE (matmul), &range, args, 6);
}

PX_TYPED_TASK (product, int, double)
static px_err product (px_task *task, const int *n, double *sum)
{
    const size_t cells = (size_t)*n * (size_t)*n;
    float *a = calloc (3 * cells, sizeof *a);
    if (!a)
        return PX_ENOMEM;
    float *b = a + cells, *c = b + cells;
    for (size_t i = 0; i < cells; i++) {
        a[i] = (float)(i % 7);
        b[i] = (float)(i % 5);
    }
    px_err err = multiply (task, *n, a, b, c);
    *sum = 0;
    for (size_t i = 0; i < cells; i++)
        *sum += (double)c[i];
    free (a);
    return err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    long size = argc > 1 ? strtol (argv[1], NULL, 10) : 1000;
    if (size < 1 || size > 4000) {
        fprintf (stderr, "usage: %s [SIZE from 1 to 4000]\n", argv[0]);
        return 2;
    }
    double sum;
    PX_TRY (PX_RUN (peer, product, (int)size, &sum));
    printf ("sum of the product %.0f\n", sum);
    return 0;
}
PX_PROGRAM ("matmul", run)
