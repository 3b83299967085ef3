/* What release 0.6.0 added to loops in C: scattered writes, slot numbers, arrays as totals, and nested loops. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { N = 24 };

static long scattered[N], table[N][N], *buffers;

static void scatter (size_t i, void *context)
{
    long *own = &buffers[px_loop_slot ()];
    (void)context;
    *own = (long)(i * i);
    scattered[N - 1 - i] = *own;
}

static void count (size_t i, void *context, void *total)
{
    (void)context;
    ((long *)total)[0] += (long)i + 1;
    ((long *)total)[1]++;
}

static void add_counts (void *total, const void *part)
{
    for (int k = 0; k < 2; k++)
        ((long *)total)[k] += ((const long *)part)[k];
}

static void fill_cell (size_t x, void *row)
{
    ((long *)row)[x] = (long)(x * x);
}

static void fill_row (size_t y, void *context)
{
    long *row = table[y];
    (void)context;
    px_parallel_for (0, N, fill_cell, row, PX_WRITES (row));
}

int main (int argc, char **argv)
{
    long counts[2] = {0}, sum = 0;
    px_start (&argc, &argv);
    px_nest_loops ();
    const size_t size = (size_t)px_loop_slots () * sizeof *buffers;
    buffers = malloc (size);
    if (px_parallel_for (0, N, scatter, NULL, PX_WRITES_ANYWHERE (scattered, N),
                         PX_SCRATCH_RANGE (buffers, size)) != PX_OK ||
        px_parallel_reduce (0, N, count, add_counts, counts, NULL, NULL) != PX_OK ||
        px_parallel_for (0, N, fill_row, NULL, PX_WRITES (table)) != PX_OK)
        return 1;
    for (int i = 0; i < N; i++)
        sum += table[i][i];
    printf ("%ld %ld %ld %ld %ld\n", scattered[0], scattered[N - 1], counts[0], counts[1], sum);
    return 0;
}
