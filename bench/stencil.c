/* The heat stencil of examples/, under the control of a benchmark or a test.
 *
 *     stencil plain|resident|queued|staged SIZE [BRANCH_NUMBER]
 *
 * Each line of input is a number of steps. After them, the program prints the milliseconds that they took. At the end
 * of the input, it prints a hash of the grid, and the bytes that it has sent and received. */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../examples/heat_cl.h"
#include "plain_launch.h"

PX_KERNEL (heat, heat_cl, "heat", "")

typedef struct plate {
    char mode; /* its first letter */
    int n, number;
    size_t n_cells;
    float *cells;
    px_buffer grids[2];
    size_t old; /* index of the present grid */
} plate;

static px_err step (plate *p)
{
    const int n = p->n;
    const float alpha = 0.2f;
    px_ndrange range = PX_NDRANGE_2D (PX_ROUND_UP (n, 16), PX_ROUND_UP (n, 16), 16, 16);
    px_kernel_arg args[] = {PX_BUFFER_IN (p->grids[p->old], n, 1),
                            PX_BUFFER_OUT (p->grids[!p->old], n), PX_SCALAR (n), PX_SCALAR (n),
                            PX_SCALAR (alpha)};
    if (p->mode == 's') {
        args[0] = (px_kernel_arg)PX_ROWS_IN (p->cells + p->old * p->n_cells, p->n_cells, n, 1);
        args[1] = (px_kernel_arg)PX_ROWS_OUT (p->cells + !p->old * p->n_cells, p->n_cells, n);
    }
    range.number = p->number;
    p->old = !p->old;
    if (p->mode == 'q')
        return px_kernel_enqueue (NULL, "stencil.step", PX_RANGE (heat), &range, args, 5);
    if (p->mode != 'p')
        return px_kernel_launch (NULL, "stencil.step", PX_RANGE (heat), &range, args, 5);
    plain_launch (PX_RANGE (heat), &range, args, 5);
    return PX_OK;
}

static px_err simulate (plate *p)
{
    for (size_t i = 0; i < 2 * p->n_cells; i++)
        p->cells[i] = (float)(i % p->n_cells * 7919 % 1009);
    for (int i = 0; i < 2; i++) {
        if (p->mode == 'p')
            p->grids[i] = plain_buffer_new (p->cells, p->n_cells * sizeof (float));
        else if (p->mode != 's')
            PX_TRY (PX_BUFFER_NEW (NULL, float, p->n_cells, p->cells, &p->grids[i]));
    }
    for (char line[32]; fgets (line, sizeof line, stdin); fflush (stdout)) {
        const uint64_t began_ns = px_now_ns ();
        for (long i = strtol (line, NULL, 10); i > 0; i--)
            PX_TRY (step (p));
        if (p->mode == 'p')
            plain_buffer_read (p->grids[0], p->cells, sizeof (float));
        if (p->mode == 'q')
            PX_TRY (px_kernel_wait (NULL));
        printf ("%.3f\n", (double)(px_now_ns () - began_ns) * 1e-6);
    }
    float *last = p->cells + p->old * p->n_cells;
    if (p->mode == 'p')
        plain_buffer_read (p->grids[p->old], last, p->n_cells * sizeof (float));
    return strchr ("rq", p->mode) ? px_buffer_read (NULL, p->grids[p->old], 0, p->n_cells, last)
                                  : PX_OK;
}

static px_err report (const plate *p)
{
    px_stats stats = {.size = sizeof stats};
    uint64_t hash = 0;
    for (size_t i = 0; i < p->n_cells; i++) {
        uint32_t bits;
        memcpy (&bits, &p->cells[p->old * p->n_cells + i], sizeof bits);
        hash = (hash ^ bits) * UINT64_C (0x100000001b3);
    }
    if (p->mode != 'p')
        PX_TRY (px_peer_stats (px_default_peer (), &stats));
    printf ("%016" PRIx64 " %" PRIu64 " %" PRIu64 "\n", hash, stats.bytes_sent,
            stats.bytes_received);
    fflush (stdout);
    return PX_OK;
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const long n = argc >= 3 && strspn (argv[1], "prqs") ? strtol (argv[2], NULL, 10) : 0;
    if (n < 1 || n > 40000) {
        fprintf (stderr, "usage: %s plain|resident|queued|staged SIZE [BRANCH_NUMBER]\n", argv[0]);
        return 2;
    }
    plate p = {.mode = argv[1][0], .n = (int)n, .n_cells = (size_t)(n * n)};
    p.number = argc > 3 ? (int)strtol (argv[3], NULL, 10) : PX_NUMBER_DEFAULT;
    float *cells = p.cells = calloc (2 * p.n_cells, sizeof (float));
    px_err err = p.cells ? simulate (&p) : PX_ENOMEM;
    err = err == PX_OK ? report (&p) : err;
    free (cells);
    if (p.mode == 'p')
        _exit ((int)err); /* drivers leak, and their threads are not waited for */
    return (int)err;
}
