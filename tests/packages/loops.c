/* Parallel loops in C, with each kind of output. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { N = 24, WIDTH = 3 };

typedef struct tables {
    long *offset; /* on the heap, so that remote items need the snapshot */
    long squares[N], rows[N * WIDTH], *pointers[N];
} tables;

static _Atomic long n_calls, n_sums;
PX_SCRATCH (n_sums);

static void fill (size_t i, void *context)
{
    tables *all = context;
    n_calls++;
    all->squares[i] = (long)(i * i) + *all->offset;
    for (size_t x = 0; x < WIDTH; x++) {
        all->rows[i * WIDTH + x] = (long)(i + x);
        all->pointers[i][x] = (long)(i * x);
    }
}

static void add_item (size_t i, void *context, void *total)
{
    const tables *all = context;
    n_sums++;
    *(long *)total += all->squares[i] + all->rows[i * WIDTH + 1] + all->pointers[i][2];
}

static void add_part (void *total, const void *part)
{
    *(long *)total += *(const long *)part;
}

int main (int argc, char **argv)
{
    static tables all;
    long total = 0;
    px_start (&argc, &argv);
    all.offset = malloc (sizeof *all.offset);
    *all.offset = 100;
    for (size_t i = 0; i < N; i++)
        all.pointers[i] = calloc (WIDTH, sizeof (long));
    if (px_parallel_for (0, N, fill, &all, PX_WRITES (all.squares),
                         PX_WRITES_ROWS (all.rows, WIDTH), PX_WRITES_INDIRECT (all.pointers, WIDTH),
                         PX_SCRATCH_RANGE (&n_calls, sizeof n_calls)) != PX_OK ||
        px_parallel_reduce (0, N, add_item, add_part, &total, NULL, &all) != PX_OK)
        return 1;
    printf ("total %ld\n", total);
    return 0;
}
