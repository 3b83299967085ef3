/* A series of operations on resident buffers that a seed draws: queued and other launches over some or all rows, with
 * halos, planes, whole buffers, plain arrays and updates in place, between reads, writes and new buffers. The same
 * operations in C give the expected values.
 *
 *     buffers device|both FIRST_SEED LAST_SEED        `both` gives the kernel its C version
 *
 * In the middle of each series, the program prints its seed, and waits for a line of input or its end. */
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BUFFERS = 3, GROUP = 4, CELLS_MAX = 3 * 128 * 64, OPERATIONS = 60 };
enum { STENCIL, ADD, GATHER, SCATTER };

typedef struct shape {
    uint32_t w, h, planes, halo, how, salt, passes;
} shape;

#define BODY(ADD_TO)                                                                               \
    for (unsigned turn = 0, n = s.w * s.h; turn < s.passes * s.planes && y < s.h; turn++) {        \
        unsigned plane = turn % s.planes, i = plane * n + y * s.w + x, value = s.salt,             \
                 far = (i * 61 + s.salt) % (n * s.planes);                                         \
        for (unsigned k = 0; k <= 2 * s.halo; k++)                                                 \
            value = value * 31 +                                                                   \
                    in[s.how == 2 ? far : plane * n + (y + s.h + k - s.halo) % s.h * s.w + x];     \
        if (s.how % 2)                                                                             \
            ADD_TO (&out[s.how == 3 ? far : i], value);                                            \
        else if (value % 5)                                                                        \
            out[i] = value;                                                                        \
    }
#define QUOTED(...) #__VA_ARGS__
#define TEXT(...) QUOTED (__VA_ARGS__)
#define PLAIN_ADD(to, value) (*(to) += (value))

static const char source[] =
    "typedef struct { uint w, h, planes, halo, how, salt, passes; } shape;\n"
    "kernel void mixes (global const uint *in, global uint *out, shape s)\n"
    "{ uint x = get_global_id (0), y = get_global_id (1);\n" TEXT (BODY (atomic_add)) "}\n";

static px_err mix_c (px_task *task, const px_chunk *chunk)
{
    const uint32_t *in = chunk->args[0];
    uint32_t *out = chunk->args[1];
    const shape s = *(const shape *)chunk->args[2];
    for (unsigned y = (unsigned)chunk->begin; y < chunk->end; y++) {
        for (unsigned x = 0; x < s.w; x++)
            BODY (PLAIN_ADD)
    }
    return PX_OK;
}

PX_KERNEL (device, source, "mixes", "")
PX_KERNEL_WITH_C (both, source, "mixes", "", mix_c)

/* The last two of `expected` belong to plain arrays. */
typedef struct series {
    const px_range_def *kernel;
    uint64_t state;
    shape s;
    uint32_t count;
    px_buffer buffers[BUFFERS];
    uint32_t expected[BUFFERS + 2][CELLS_MAX], arrays[2][CELLS_MAX], found[CELLS_MAX];
} series;

static uint32_t draw (series *all, uint32_t least, uint32_t most)
{
    all->state = all->state * UINT64_C (6364136223846793005) + UINT64_C (1442695040888963407);
    return least + (uint32_t)(all->state >> 33) % (most - least + 1);
}

static px_err check (series *all, uint32_t which, uint32_t first, uint32_t n)
{
    if (which < BUFFERS)
        PX_TRY (px_buffer_read (NULL, all->buffers[which], first, n, all->found + first));
    const uint32_t *found = which < BUFFERS ? all->found : all->arrays[which - BUFFERS];
    for (uint32_t i = first; i < first + n; i++) {
        if (found[i] != all->expected[which][i]) {
            fprintf (stderr, "element %u of buffer %u is %u, not %u\n", i, which, found[i],
                     all->expected[which][i]);
            return PX_EFAILED;
        }
    }
    return PX_OK;
}

static px_err change (series *all, uint32_t which, uint32_t first, uint32_t n)
{
    uint32_t *values = all->expected[which] + first;
    for (uint32_t i = 0; i < n; i++)
        values[i] = draw (all, 0, 1 << 30);
    if (which < BUFFERS)
        return px_buffer_write (NULL, all->buffers[which], first, n, values);
    memcpy (all->arrays[which - BUFFERS] + first, values, n * sizeof *values);
    return PX_OK;
}

static px_err renew (series *all, uint32_t which)
{
    const bool is_zero = draw (all, 0, 1);
    for (uint32_t i = 0; i < all->count; i++)
        all->expected[which][i] = is_zero ? 0 : draw (all, 0, 1 << 30);
    px_buffer_free (NULL, &all->buffers[which]);
    return PX_BUFFER_NEW (NULL, uint32_t, all->count, is_zero ? NULL : all->expected[which],
                          &all->buffers[which]);
}

static px_kernel_arg argument (series *all, uint32_t which, px_kernel_arg_kind kind, bool is_whole,
                               uint32_t halo)
{
    const uint32_t stride = is_whole ? 0 : all->s.w;
    if (which < BUFFERS)
        return PX_PLANES (all->s.planes,
                          PX_BUFFER_ARG (kind, all->buffers[which], stride, halo, 0));
    uint32_t *array = all->arrays[which - BUFFERS];
    return PX_PLANES (all->s.planes,
                      PX_KERNEL_BUFFER (kind, array, array, array, all->count, stride, halo, 0));
}

/* Launch a few times, back and forth between two buffers, or in place. A second pass then reads what
 * the first has written. */
static px_err launch (series *all, uint32_t first)
{
    const uint32_t pair[] = {first, (first + draw (all, 0, BUFFERS + 1)) % (BUFFERS + 2)};
    const uint32_t begin = draw (all, 0, 3) ? 0 : draw (all, 0, all->s.h - 1);
    const uint32_t end = draw (all, 0, 3) ? all->s.h : draw (all, begin, all->s.h);
    px_ndrange range = PX_NDRANGE_2D (all->s.w, PX_ROUND_UP (end - begin, GROUP), GROUP, GROUP);
    shape s = all->s;
    range.offset[1] = begin;
    s.how = draw (all, 0, 1) * draw (all, STENCIL, SCATTER);
    s.halo = draw (all, 0, 1) ? 1 : draw (all, 0, 9);
    s.passes = 1;
    if (pair[0] == pair[1] && first >= BUFFERS)
        return PX_OK;
    if (pair[0] == pair[1])
        s = (shape){s.w, s.h, s.planes, .how = s.how % 2 ? ADD : STENCIL, .passes = 2};
    const bool queues = draw (all, 0, 1);
    for (uint32_t i = draw (all, 1, 9); i > 0; i--) {
        const uint32_t in = pair[i % 2], out = pair[1 - i % 2];
        s.salt = draw (all, 0, 1000);
        const px_kernel_arg args[] = {
            argument (all, in, PX_KERNEL_IN, s.how == GATHER, s.halo),
            argument (all, out, s.how % 2 ? PX_KERNEL_INOUT : PX_KERNEL_OUT, s.how == SCATTER, 0),
            PX_SCALAR (s)};
        void *memory[] = {all->expected[in], all->expected[out], &s};
        PX_TRY ((queues ? px_kernel_enqueue : px_kernel_launch) (NULL, "buffers.mix", all->kernel,
                                                                 &range, args, 3));
        mix_c (NULL, &(px_chunk){.begin = begin, .end = begin + range.global[1], .args = memory});
    }
    return PX_OK;
}

static px_err operate (series *all)
{
    const uint32_t kind = draw (all, 0, 11), which = draw (all, 0, BUFFERS + 1);
    const uint32_t first = draw (all, 0, all->count), n = draw (all, 0, all->count - first);
    if (kind < 4)
        return (kind < 2 ? check : change) (all, which, first, kind % 2 ? n : n % 100);
    return kind == 4 ? renew (all, which % BUFFERS) : launch (all, which);
}

static px_err play (series *all, unsigned long seed)
{
    all->state = seed * UINT64_C (0x9e3779b97f4a7c15);
    all->s.w = GROUP * draw (all, 4, 16);
    all->s.h = draw (all, 10, 128);
    all->s.planes = draw (all, 1, 3);
    all->count = all->s.w * all->s.h * all->s.planes;
    for (uint32_t i = 0; i < BUFFERS + 2; i++)
        PX_TRY (i < BUFFERS ? renew (all, i) : change (all, i, 0, all->count));
    for (uint32_t i = 0; i < OPERATIONS; i++) {
        PX_TRY (operate (all));
        if (i != OPERATIONS / 2)
            continue;
        printf ("%lu\n", seed);
        fflush (stdout);
        getchar ();
    }
    for (uint32_t i = 0; i < BUFFERS + 2; i++)
        PX_TRY (check (all, i, 0, all->count));
    return PX_OK;
}

int main (int argc, char **argv)
{
    static series all;
    px_start (&argc, &argv);
    if (argc != 4)
        return 2;
    all.kernel = strcmp (argv[1], "both") == 0 ? PX_RANGE (both) : PX_RANGE (device);
    for (unsigned long seed = strtoul (argv[2], NULL, 10); seed <= strtoul (argv[3], NULL, 10);
         seed++)
        PX_TRY (play (&all, seed));
    return 0;
}
