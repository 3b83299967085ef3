/* Three steps over many pictures: draw, blur, find edges. Each picture stays on the host that drew it, and only a
 * number comes back. If that host is lost, its pictures are made again.
 *
 *     pictures [COUNT] */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { WIDTH = 1600, HEIGHT = 1200, COUNT_MAX = 4096 };

typedef struct picture {
    unsigned char at[HEIGHT][WIDTH];
} picture;

PX_TYPED_TASK (draw, int, picture)
static px_err draw (px_task *task, const int *number, picture *made)
{
    for (int y = 0; y < HEIGHT; y++) {
        for (int x = 0; x < WIDTH; x++)
            made->at[y][x] = (unsigned char)((x * x + y * y) / (*number + 64));
    }
    return PX_OK;
}

PX_TYPED_TASK (blur, picture, picture)
static px_err blur (px_task *task, const picture *from, picture *made)
{
    *made = *from;
    for (int y = 1; y < HEIGHT - 1; y++) {
        for (int x = 1; x < WIDTH - 1; x++)
            made->at[y][x] = (unsigned char)((from->at[y - 1][x] + from->at[y + 1][x] +
                                              from->at[y][x - 1] + from->at[y][x + 1]) /
                                             4);
    }
    return PX_OK;
}

PX_TYPED_TASK (edges, picture, long)
static px_err edges (px_task *task, const picture *of, long *n)
{
    *n = 0;
    for (int y = 0; y < HEIGHT; y++) {
        for (int x = 1; x < WIDTH; x++)
            *n += abs (of->at[y][x] - of->at[y][x - 1]) > 32;
    }
    return PX_OK;
}

static void add (void *total, const void *n, size_t size)
{
    *(long *)total += *(const long *)n;
}

PX_TYPED_TASK (all, int, long)
static px_err all (px_task *task, const int *n, long *n_edges)
{
    int numbers[COUNT_MAX];
    PX_DATA (picture) pictures[COUNT_MAX];
    for (int i = 0; i < *n; i++)
        numbers[i] = i;
    *n_edges = 0;
    PX_TRY (PX_MAP_STAY (task, draw, numbers, *n, pictures));
    PX_TRY (PX_MAP_DATA (task, blur, pictures, *n, pictures));
    return PX_FOLD_DATA (task, edges, pictures, *n, add, n_edges);
}

static int run (px_peer *peer, int argc, char **argv)
{
    long n = argc > 1 ? strtol (argv[1], NULL, 10) : 100, n_edges;
    if (n < 1 || n > COUNT_MAX) {
        fprintf (stderr, "want a number of pictures from 1 to %d\n", COUNT_MAX);
        return 2;
    }
    PX_TRY (PX_RUN (peer, all, (int)n, &n_edges));
    printf ("%ld edges\n", n_edges);
    return 0;
}
PX_PROGRAM ("pictures", run)
