/* Programs with several kernels on resident buffers, for test_queues.py and test_drivers.py.
 *
 *     queues launch|enqueue main|task CASE [NUMBER...] */
#include <peerexec/peerexec.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char source[] =
    "kernel void stir (global const uint *a, global uint *b, uint n, uint k)\n"
    "{ uint i = get_global_id (0); b[i] = 3 * a[(i + 1) % n] + a[(i + n - 1) % n] + k; }\n"
    "kernel void add (global const uint *b, global uint *a) { a[get_global_id (0)] += "
    "b[get_global_id (0)]; }\n"
    "kernel void say (global uint *a, uint k) { if (!get_global_id (0) && k % 100 == 99) printf "
    "(\"%u\\n\", k); }\n"
    "kernel void sum (global const float *a, global float *sum, int w, int reach)\n"
    "{\n"
    "    int y = get_global_id (1), seen;\n"
    "    volatile global int *to = (volatile global int *)(sum + y);\n"
    "    float term = a[(y % 8 == 7 ? (y + reach) % w : y) * w + get_global_id (0)];\n"
    "    do seen = *to; while (atomic_cmpxchg (to, seen, as_int (as_float (seen) + term)) != "
    "seen);\n"
    "}\n"
    "kernel void pick (global const uint *a, global const uint *at, global uint *b)\n"
    "{ uint i = get_global_id (0); b[i] = at[i] == i ? a[i] : a[i ^ 1 << 18]; }\n"
    "uint link (global const uint *links) { return links[get_global_id (0)]; }\n"
    "kernel void gather (global const uint *links, global const uint *a, global uint *b)\n"
    "{ b[get_global_id (0)] = a[link (links)]; }\n"
    "kernel void scatter (global const uint *links, global const uint *a, global uint *b)\n"
    "{ b[link (links)] = a[get_global_id (0)]; }\n"
    "kernel void count (global uint *a, ulong far) { a[get_global_id (0) + far]++; }\n"
    "kernel void spin (volatile global uint *a, uint k) { while (k == 20 && !a[get_global_id (0)]) "
    "; }\n"
    "kernel void both (global const uint *a, global const uint *b, global uint *c)\n"
    "{ c[get_global_id (0)] = a[get_global_id (0)] + b[get_global_id (0)] + 1; }\n";
PX_KERNEL (stir, source, "stir", "")
PX_KERNEL (add, source, "add", "")
PX_KERNEL (say, source, "say", "")
PX_KERNEL (sum, source, "sum", "")
PX_KERNEL (pick, source, "pick", "")
PX_KERNEL (gather, source, "gather", "")
PX_KERNEL (scatter, source, "scatter", "")
PX_KERNEL (count, source, "count", "")
PX_KERNEL (spin, source, "spin", "")
PX_KERNEL (of_file, PX_SOURCE_FILE ("k.cl"), "k", "")
PX_KERNEL (both, source, "both", "")

enum { N = 256 };

typedef struct options {
    size_t which;
    bool queues;
    unsigned numbers[3];
} options;

#define LAUNCH(given) ((given)->queues ? px_kernel_enqueue : px_kernel_launch)

static px_err step (px_task *task, const options *given, const px_range_def *kernel, px_buffer a,
                    px_buffer b, unsigned n, unsigned k)
{
    const px_ndrange range = PX_NDRANGE_1D (n, 64);
    const px_kernel_arg stirred[] = {PX_BUFFER_IN (a, 1, 1), PX_BUFFER_OUT (b, 1), PX_SCALAR (n),
                                     PX_SCALAR (k)};
    const px_kernel_arg added[] = {PX_BUFFER_IN (b, 1, 0), PX_BUFFER_INOUT (a, 1, 0)};
    PX_TRY (LAUNCH (given) (task, "queues.stir", kernel, &range, stirred, 4));
    return LAUNCH (given) (task, "queues.add", PX_RANGE (add), &range, added, 2);
}

/* Compare a buffer with the same steps in C. Step i has the scalar i * by. */
static px_err compare (px_task *task, px_buffer buffer, unsigned n, unsigned n_steps, unsigned by)
{
    unsigned *a = calloc (2 * (size_t)n, sizeof *a), *b = a + n;
    if (!a)
        return PX_ENOMEM;
    for (unsigned k = 0; k < n_steps; k++) {
        for (unsigned i = 0; i < n; i++)
            b[i] = 3 * a[(i + 1) % n] + a[(i + n - 1) % n] + 1 + k * by;
        for (unsigned i = 0; i < n; i++)
            a[i] += b[i];
        a[0] = k == 0 ? 7 : a[0];
    }
    const px_err err = px_buffer_read (task, buffer, 0, n, b);
    if (err == PX_OK)
        puts (memcmp (a, b, n * sizeof *a) == 0 ? "same" : "different");
    free (a);
    return err;
}

/* SIZE STEPS BY. Two kernels take turns. The variant of one, and its output, are freed before the wait. */
static px_err turns (px_task *task, const options *given)
{
    const px_range_def *kernel;
    px_buffer a, b;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, given->numbers[0], NULL, &a));
    PX_TRY (PX_BUFFER_NEW (task, unsigned, given->numbers[0], NULL, &b));
    PX_TRY (px_kernel_from_source (task, PX_RANGE (stir), NULL, NULL, NULL, &kernel));
    for (unsigned k = 0; k < given->numbers[1]; k++) {
        PX_TRY (step (task, given, kernel, a, b, given->numbers[0], 1 + k * given->numbers[2]));
        PX_TRY (k ? PX_OK : px_buffer_write (task, a, 0, 1, &(unsigned){7}));
    }
    px_kernel_free (&kernel);
    px_buffer_free (task, &b);
    return compare (task, a, given->numbers[0], given->numbers[1], given->numbers[2]);
}

/* An output array has its values when the call returns. */
static px_err arrays (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    unsigned out[N] = {0};
    px_buffer a, b;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &b));
    PX_TRY (step (task, given, PX_RANGE (stir), a, b, N, 5));
    PX_TRY (LAUNCH (given) (task, "queues.add", PX_RANGE (add), &range,
                            (px_kernel_arg[]){PX_BUFFER_IN (a, 1, 0), PX_ROWS_INOUT (out, N, 1, 0)},
                            2));
    printf ("%u\n", out[N - 1]);
    return PX_OK;
}

/* MISTAKE. A launch with a wrong size, handle or type follows 100 right ones. Print the codes of a read and a wait,
 * then start over. */
static px_err errs (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    const unsigned n = N;
    const uint64_t wrong = 0;
    const float real = 1;
    unsigned first = 0;
    px_buffer a, zeros;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &zeros));
    for (unsigned k = 1; k <= 200; k++) {
        px_kernel_arg args[] = {PX_BUFFER_IN (zeros, 1, 1), PX_BUFFER_OUT (a, 1), PX_SCALAR (n),
                                PX_SCALAR (k)};
        if (k == 101)
            args[3] = (px_kernel_arg)PX_SCALAR (wrong);
        if (k == 101 && given->numbers[0] == 2)
            args[3] = (px_kernel_arg)PX_SCALAR (real);
        if (k == 101 && given->numbers[0] == 1)
            args[0].count++; /* a stale handle, which is noticed without a device */
        (void)LAUNCH (given) (task, "queues.stir", PX_RANGE (stir), &range, args, 4);
    }
    puts (px_err_name (px_buffer_read (task, a, 0, 1, &first)));
    puts (px_err_name (px_kernel_wait (task)));
    px_buffer_free (task, &a);
    px_buffer_free (task, &zeros);
    return arrays (task, given);
}

/* Queue launches that print, and wait for a line of input before the end. */
static px_err prints (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    px_buffer a;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    for (unsigned k = 0; k < 1000; k++)
        PX_TRY (LAUNCH (given) (task, "queues.say", PX_RANGE (say), &range,
                                (px_kernel_arg[]){PX_BUFFER_INOUT (a, 1, 0), PX_SCALAR (k)}, 2));
    fputs ("queued\n", stderr);
    getchar ();
    return px_kernel_wait (task);
}

/* REACH. Atomic sums of the rows of a matrix that shrinks. Some rows read the one that is REACH further. */
static px_err sums (px_task *task, const options *given)
{
    static float values[N * N];
    const int w = N;
    px_buffer a, total;
    for (int i = 0; i < N * N; i++)
        values[i] = 1.f / (float)(1 + i * 7919 % 1009);
    PX_TRY (PX_BUFFER_NEW (task, float, N *N, values, &a));
    PX_TRY (PX_BUFFER_NEW (task, float, N, NULL, &total));
    for (int i = 0; i < 16; i++) {
        const px_ndrange range = PX_NDRANGE_2D (N, N - 8 * i, 8, 8);
        const px_kernel_arg args[] = {PX_BUFFER_IN (a, N, 0), PX_BUFFER_INOUT (total, 1, 0),
                                      PX_SCALAR (w), PX_SCALAR (given->numbers[0])};
        PX_TRY (LAUNCH (given) (task, "queues.sum", PX_RANGE (sum), &range, args, 4));
    }
    return px_kernel_wait (task);
}

/* SIZE. One buffer is both inputs, so a check needs room for a further one. */
static px_err twice (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (given->numbers[0], 64);
    unsigned last;
    px_buffer a, c;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, given->numbers[0], NULL, &a));
    PX_TRY (PX_BUFFER_NEW (task, unsigned, given->numbers[0], NULL, &c));
    const px_kernel_arg args[] = {PX_BUFFER_IN (a, 1, 0), PX_BUFFER_IN (a, 1, 0),
                                  PX_BUFFER_OUT (c, 1)};
    PX_TRY (LAUNCH (given) (task, "queues.both", PX_RANGE (both), &range, args, 3));
    PX_TRY (px_buffer_read (task, c, given->numbers[0] - 1, 1, &last));
    printf ("%u\n", last);
    return PX_OK;
}

/* DISTANCE IS_STAGED. Unless the distance is 0, each element comes from one beyond the halo. */
static px_err picks (px_task *task, const options *given)
{
    enum { COUNT = 1 << 19 };
    static unsigned at[COUNT], out[COUNT];
    const px_ndrange range = PX_NDRANGE_1D (COUNT, 64);
    px_buffer b;
    for (unsigned i = 0; i < COUNT; i++)
        at[i] = (i + given->numbers[0]) % COUNT;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, COUNT, NULL, &b));
    px_kernel_arg args[] = {PX_ROWS_IN (at, COUNT, 1, 1), PX_WHOLE_IN (at, COUNT),
                            PX_BUFFER_OUT (b, 1)};
    if (given->numbers[1])
        args[2] = (px_kernel_arg)PX_ROWS_OUT (out, COUNT, 1);
    return LAUNCH (given) (task, "queues.pick", PX_RANGE (pick), &range, args, 3);
}

/* SIZE IS_STAGED SCATTERS. A few elements change places with distant ones, beyond the declared rows. */
static px_err links (px_task *task, const options *given)
{
    const unsigned n = given->numbers[0];
    const px_ndrange range = PX_NDRANGE_1D (n, 64);
    unsigned *to = calloc (3 * (size_t)n, sizeof *to), *a = to + n, *b = a + n;
    px_buffer buffers[2];
    if (!to)
        return PX_ENOMEM;
    for (unsigned i = 0; i < n; i++) {
        to[i] = i % (n / 2) % 50021 == 30011 ? (i + n / 2) % n : i;
        a[i] = i;
    }
    px_kernel_arg args[] = {PX_ROWS_IN (to, n, 1, 0), PX_ROWS_IN (a, n, 1, 0),
                            PX_ROWS_OUT (b, n, 1)};
    px_err err = PX_OK;
    for (int i = 0; i < 2 && !given->numbers[1] && err == PX_OK; i++) {
        err = PX_BUFFER_NEW (task, unsigned, n, i ? a : to, &buffers[i]);
        args[i] = (px_kernel_arg)PX_BUFFER_IN (buffers[i], 1, 0);
    }
    if (err == PX_OK)
        err = LAUNCH (given) (task, "queues.link",
                              given->numbers[2] ? PX_RANGE (scatter) : PX_RANGE (gather), &range,
                              args, 3);
    if (err == PX_OK)
        puts (memcmp (b, to, n * sizeof *b) == 0 ? "same" : "different");
    free (to);
    return err;
}

/* CRASHES IS_STAGED. Make so many launches that crash. With 0, count right launches until there is input. */
static px_err counts (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    const uint64_t far = given->numbers[0] ? UINT64_C (1) << 44 : 0;
    unsigned values[N] = {0}, n = 0;
    px_buffer a;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    px_kernel_arg args[] = {PX_BUFFER_INOUT (a, 1, 0), PX_SCALAR (far)};
    if (given->numbers[1])
        args[0] = (px_kernel_arg)PX_ROWS_INOUT (values, N, 1, 0);
    for (; far ? n < given->numbers[0] : !poll (&(struct pollfd){.events = POLLIN}, 1, 0); n++) {
        const px_err err = LAUNCH (given) (task, "queues.count", PX_RANGE (count), &range, args, 2);
        if (err != (far ? PX_ENOBODY : PX_OK))
            return PX_EFAILED;
    }
    PX_TRY (px_buffer_read (task, a, 0, given->numbers[1] || far ? 0 : N, values));
    puts (values[N - 1] == n ? "same" : "different");
    return PX_OK;
}

/* LIMIT_S. One launch never ends. Without a limit, the program ends after a line of input, and does not wait. */
static px_err spins (px_task *task, const options *given)
{
    px_ndrange range = PX_NDRANGE_1D (N, 64);
    px_buffer a;
    range.limit_s = given->numbers[0] ? given->numbers[0] : 10000;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    for (unsigned k = 0; k < 30; k++) {
        PX_TRY (LAUNCH (given) (task, "queues.spin", PX_RANGE (spin), &range,
                                (px_kernel_arg[]){PX_BUFFER_INOUT (a, 1, 0), PX_SCALAR (k)}, 2));
        PX_TRY (k == 10 ? px_kernel_wait (task) : PX_OK);
    }
    puts ("queued");
    return given->numbers[0] ? px_kernel_wait (task) : getchar () == EOF ? PX_OK : PX_EINVAL;
}

/* The kernel's file is removed right after the call. */
static px_err removes (px_task *task, const options *given)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    px_buffer a;
    PX_TRY (PX_BUFFER_NEW (task, unsigned, N, NULL, &a));
    PX_TRY (LAUNCH (given) (task, "queues.k", PX_RANGE (of_file), &range,
                            &(px_kernel_arg)PX_BUFFER_INOUT (a, 1, 0), 1));
    return remove ("k.cl") == 0 ? px_kernel_wait (task) : PX_ESYSTEM;
}

static const struct {
    const char *name;
    px_err (*run) (px_task *task, const options *given);
} cases[] = {{"turns", turns},     {"errs", errs},   {"prints", prints}, {"arrays", arrays},
             {"sums", sums},       {"twice", twice}, {"picks", picks},   {"spins", spins},
             {"removes", removes}, {"links", links}, {"counts", counts}};

PX_TYPED_TASK (in_task, options, int)
static px_err in_task (px_task *task, const options *given, int *unused)
{
    *unused = 0;
    return cases[given->which].run (task, given);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    setvbuf (stdout, NULL, _IOLBF, 0);
    options given = {.queues = argc > 1 && strcmp (argv[1], "enqueue") == 0};
    int unused;
    for (int i = 0; i < 3 && 4 + i < argc; i++)
        given.numbers[i] = (unsigned)strtoul (argv[4 + i], NULL, 10);
    for (; argc > 3 && given.which < sizeof cases / sizeof *cases; given.which++) {
        if (strcmp (argv[3], cases[given.which].name) != 0)
            continue;
        return (int)(strcmp (argv[2], "main") == 0
                         ? cases[given.which].run (NULL, &given)
                         : PX_RUN (px_default_peer (), in_task, given, &unused));
    }
    return 2;
}
