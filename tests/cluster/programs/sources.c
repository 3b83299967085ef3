/* Launches from main (), for tests/cluster/devices/test_sources.py and test_buffers.py.
 *
 *     sources staged|resident CASE [WORD...]
 *
 * Most cases launch a kernel `k (global int *a)` over N work items and 3 N elements, and print the sum of those. */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

enum { N = 4096, TABLE = 1 << 20, THREADS = 4 };

typedef struct quad {
    float x, y, z, w;
} quad;

static bool is_resident;
static int added;
PX_GLOBAL (added);
PX_GLOBAL (is_resident);

static px_err quads_c (px_task *task, const px_chunk *chunk)
{
    for (uint64_t i = chunk->begin; i < chunk->end; i++)
        ((quad *)chunk->args[0])[i] = (quad){1, 1, 1, 1};
    return px_task_sleep (task, chunk->n * 50000); /* so that peers prefer their devices */
}

static px_err look_up_c (px_task *task, const px_chunk *chunk)
{
    for (uint64_t i = chunk->begin; i < chunk->end; i++)
        ((int *)chunk->args[0])[i] += ((const int *)chunk->args[1])[TABLE / 2] + added;
    return PX_OK;
}

PX_KERNEL (later, PX_SOURCE_AT_RUN_TIME, "k", "")
PX_KERNEL (of_file, PX_SOURCE_FILE ("k.cl"), "k", "-I include")
PX_KERNEL_WITH_C (quads, "kernel void k (global float4 *a) { a[get_global_id (0)] = ONE; }", "k",
                  "", quads_c)
PX_KERNEL_WITH_C (look_up, PX_SOURCE_AT_RUN_TIME, "k", "", look_up_c)

static long sum_of (const int *a)
{
    long sum = 0;
    for (int i = 0; i < 3 * N; i++)
        sum += a[i];
    return sum;
}

/* Launch with each offset below `n_offsets`. */
static px_err compute (const px_range_def *kernel, long planes, long n_offsets, long *sum)
{
    int a[3 * N] = {0};
    px_buffer buffer = {0};
    px_ndrange range = PX_NDRANGE_1D (N, 64);
    PX_TRY (PX_BUFFER_NEW (NULL, int, 3 * N, NULL, &buffer));
    const px_kernel_arg arg = is_resident ? PX_PLANES (planes, PX_BUFFER_INOUT (buffer, 1, 0))
                                          : PX_PLANES (planes, PX_ROWS_INOUT (a, 3 * N, 1, 0));
    for (; range.offset[0] < (uint64_t)n_offsets; range.offset[0]++)
        PX_TRY (px_kernel_launch (NULL, "sources.k", kernel, &range, &arg, 1));
    PX_TRY (px_buffer_read (NULL, buffer, 0, is_resident ? 3 * N : 0, a));
    *sum = sum_of (a);
    return PX_OK;
}

/* PLANES OFFSETS (SOURCE OPTIONS)...; a source without a space is a file. Later ones run although one fails. */
static px_err variants (char **words)
{
    px_err last = PX_OK;
    for (char **at = words + 2; *at; at += 2) {
        const px_range_def *kernel = NULL;
        long sum;
        px_err err = (strchr (*at, ' ') ? px_kernel_from_source : px_kernel_from_file) (
            NULL, PX_RANGE (later), at[0], NULL, at[1], &kernel);
        err = err == PX_OK
                  ? compute (kernel, strtol (words[0], NULL, 10), strtol (words[1], NULL, 10), &sum)
                  : err;
        if (err == PX_OK)
            printf ("%ld\n", sum);
        last = err == PX_OK ? last : err;
        px_kernel_free (&kernel);
    }
    return last;
}

PX_TYPED_TASK (in_task, int, long)
static px_err in_task (px_task *task, const int *unused, long *sum)
{
    return compute (PX_RANGE (of_file), 1, 1, sum);
}

PX_TYPED_TASK (writes_first, int, long)
static px_err writes_first (px_task *task, const int *unused, long *sum)
{
    px_subtask subtasks[THREADS];
    long part;
    *sum = 0;
    if (rename ("next.cl", "k.cl") != 0)
        return PX_ESYSTEM;
    for (int i = 0; i < THREADS; i++)
        PX_TRY (px_spawn (task, &in_task_task, unused, &subtasks[i]));
    for (int i = THREADS; i-- > 0; *sum += part)
        PX_TRY (px_sync (task, &subtasks[i], &part));
    return PX_OK;
}

static void *in_thread (void *sum)
{
    return compute (PX_RANGE (of_file), 1, 1, sum) == PX_OK ? sum : NULL;
}

/* main|threads|tasks|root [FILE]; the file first replaces k.cl. With `root`, the root task replaces it by next.cl. */
static px_err registered (char **words)
{
    const int unused[THREADS] = {0};
    pthread_t threads[THREADS];
    long sums[THREADS] = {0};
    if (words[1] && rename (words[1], "k.cl") != 0)
        return PX_ESYSTEM;
    if (strcmp (*words, "tasks") == 0)
        PX_TRY (PX_MAP (px_default_peer (), in_task, unused, THREADS, sums));
    if (strcmp (*words, "root") == 0)
        PX_TRY (PX_RUN (px_default_peer (), writes_first, 0, sums));
    if (strcmp (*words, "main") == 0)
        PX_TRY (compute (PX_RANGE (of_file), 1, 1, sums));
    for (int i = 0; i < 2 * THREADS && strcmp (*words, "threads") == 0; i++) {
        if (i < THREADS ? pthread_create (&threads[i], NULL, in_thread, &sums[i])
                        : pthread_join (threads[i - THREADS], NULL))
            abort ();
    }
    printf ("%ld\n", sums[0] + sums[1] + sums[2] + sums[3]);
    return PX_OK;
}

/* OPTIONS. Prints the largest value: 1 from C, and ONE from a device. */
static px_err vectors (char **words)
{
    static quad a[N];
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    const px_range_def *kernel;
    px_buffer buffer;
    float most = 0;
    PX_TRY (PX_BUFFER_NEW (NULL, quad, N, NULL, &buffer));
    PX_TRY (px_kernel_from_source (NULL, PX_RANGE (quads), NULL, NULL, *words, &kernel));
    const px_kernel_arg args[] = {PX_ROWS_OUT (a, N, 1), PX_BUFFER_OUT (buffer, 1)};
    PX_TRY (px_kernel_launch (NULL, "sources.quads", kernel, &range, &args[is_resident], 1));
    px_kernel_free (&kernel);
    PX_TRY (px_buffer_read (NULL, buffer, 0, is_resident ? N : 0, a));
    for (int i = 0; i < N; i++)
        most = a[i].w > most ? a[i].w : most;
    printf ("%.6f\n", (double)most);
    return PX_OK;
}

/* OPTIONS. The same, but no file can grow, not even one in memory. */
static px_err cramped (char **words)
{
    signal (SIGXFSZ, SIG_IGN);
    return setrlimit (RLIMIT_FSIZE, &(struct rlimit){0}) == 0 ? vectors (words) : PX_ESYSTEM;
}

/* device|c|global. Ten launches, before the sixth of which the table changes. Prints the sum, and the tables sent. */
static px_err table (char **words)
{
    static const char source[] = "kernel void k (global int *a, global const int *t) { "
                                 "a[get_global_id (0)] += t[1 << 19]; }";
    static int values[TABLE], a[3 * N];
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    const px_range_def *kernel;
    px_stats stats = {.size = sizeof stats};
    px_buffer buffer;
    for (int i = 0; i < TABLE; i++)
        values[i] = (int)random ();
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &buffer));
    PX_TRY (px_kernel_from_source (NULL, **words == 'd' ? PX_RANGE (later) : PX_RANGE (look_up),
                                   source, NULL, NULL, &kernel));
    px_kernel_arg args[] = {PX_ROWS_INOUT (a, N, 1, 0), PX_WHOLE_IN (values, TABLE)};
    args[0] = is_resident ? (px_kernel_arg)PX_BUFFER_INOUT (buffer, 1, 0) : args[0];
    for (int i = 0; i < 10; i++) {
        values[TABLE / 2] = 1 + i / 5;
        added = **words == 'g' && i == 9;
        PX_TRY (px_kernel_launch (NULL, "sources.table", kernel, &range, args, 2));
    }
    px_kernel_free (&kernel);
    PX_TRY (px_buffer_read (NULL, buffer, 0, is_resident ? N : 0, a));
    PX_TRY (px_peer_stats (px_default_peer (), &stats));
    printf ("%ld %" PRIu64 "\n", sum_of (a), stats.bytes_sent / sizeof values);
    return PX_OK;
}

/* SOURCE [limited]. Three launches of `k (a, b)` over 40 columns in a range of 128, without planes. `a` is an input of
 * 7s. */
static px_err iterates (char **words)
{
    enum { W = 40, H = 96 };
    static int a[3 * N], b[3 * N];
    px_ndrange range = PX_NDRANGE_2D (128, H, 8, 4);
    static const px_range_def *kernel;
    px_buffer buffers[2];
    for (int i = 0; i < 3 * N; i++)
        a[i] = 7;
    range.limit_s = words[1] ? 1 : 0;
    PX_TRY (PX_BUFFER_NEW (NULL, int, 3 * N, a, &buffers[0]));
    PX_TRY (PX_BUFFER_NEW (NULL, int, 3 * N, NULL, &buffers[1]));
    PX_TRY (px_kernel_from_source (NULL, PX_RANGE (later), *words, NULL, NULL, &kernel));
    const px_kernel_arg args[2][2] = {
        {PX_ROWS_IN (a, 3 * N, W, 0), PX_ROWS_INOUT (b, 3 * N, W, 0)},
        {PX_BUFFER_IN (buffers[0], W, 0), PX_BUFFER_INOUT (buffers[1], W, 0)}};
    for (int step = 0; step < 3; step++)
        PX_TRY (px_kernel_launch (NULL, "sources.k", kernel, &range, args[is_resident], 2));
    return PX_OK;
}

/* The buffers of one task fit into 1 GiB, but not those of two. */
PX_TYPED_TASK (fills, int, int)
static px_err fills (px_task *task, const int *n_launches, int *first)
{
    px_ndrange range = PX_NDRANGE_1D (64, 64);
    px_buffer buffers[3] = {{0}};
    range.offset[0] = N;
    for (int i = 0; i < *n_launches; i++) {
        if (i < 3)
            PX_TRY (PX_BUFFER_NEW (task, int, 45 << 20, NULL, &buffers[i]));
        PX_TRY (px_kernel_launch (task, "sources.k", PX_RANGE (of_file), &range,
                                  &(px_kernel_arg)PX_BUFFER_INOUT (buffers[i % 3], 1, 0), 1));
    }
    return px_buffer_read (task, buffers[0], N, 1, first);
}

static px_err crowds (char **words)
{
    int n_launches[] = {6, 9}, firsts[2];
    PX_TRY (PX_MAP (px_default_peer (), fills, n_launches, 2, firsts));
    printf ("%d %d\n", firsts[0], firsts[1]);
    return PX_OK;
}

/* SOURCE FILE... Each file becomes value.h, and a new variant is launched. */
static px_err regenerates (char **words)
{
    for (char **file = words + 1; *file; file++) {
        if (rename (*file, "value.h") != 0)
            return PX_ESYSTEM;
        PX_TRY (variants ((char *[]){(char *)"1", (char *)"1", *words, (char *)"-I.", NULL}));
    }
    return PX_OK;
}

/* SOURCE. One launch with many small work groups. */
static px_err edges (char **words)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 4);
    static const px_range_def *kernel;
    px_buffer buffer;
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &buffer));
    PX_TRY (px_kernel_from_source (NULL, PX_RANGE (later), *words, NULL, NULL, &kernel));
    return px_kernel_launch (NULL, "sources.k", kernel, &range,
                             &(px_kernel_arg)PX_BUFFER_INOUT (buffer, 1, 1), 1);
}

/* A launch has a scalar of the wrong size. The correct launches after it succeed. */
static px_err retries (char **words)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 16);
    const px_range_def *kernel;
    const int64_t right = 1;
    const int32_t wrong = 1;
    px_buffer buffer;
    int last;
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &buffer));
    const px_kernel_arg args[2][2] = {{PX_BUFFER_INOUT (buffer, 1, 0), PX_SCALAR (right)},
                                      {PX_BUFFER_INOUT (buffer, 1, 0), PX_SCALAR (wrong)}};
    for (char **options = words; *options; options++) {
        PX_TRY (px_kernel_from_source (
            NULL, PX_RANGE (later),
            "kernel void k (global int *a, long b) { a[get_global_id (0)] += b; }", NULL, *options,
            &kernel));
        if (options > words &&
            px_kernel_launch (NULL, "sources.k", kernel, &range, args[1], 2) != PX_EINVAL)
            abort ();
        for (int i = 0; i < 10; i++)
            PX_TRY (px_kernel_launch (NULL, "sources.k", kernel, &range, args[0], 2));
        px_kernel_free (&kernel);
    }
    PX_TRY (px_buffer_read (NULL, buffer, N - 1, 1, &last));
    printf ("%d\n", last);
    return PX_OK;
}

/* Each line of input becomes the PX_GLOBAL () `added`, and is added by a launch. Prints the sum at the end. */
static px_err replays (char **words)
{
    static const char source[] =
        "kernel void k (global int *a, global const int *t) { a[get_global_id (0)] += t[0]; }";
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    const px_range_def *kernel;
    px_buffer sums, values;
    int sum;
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &sums));
    PX_TRY (PX_BUFFER_NEW (NULL, int, TABLE, NULL, &values));
    PX_TRY (px_kernel_from_source (NULL, PX_RANGE (look_up), source, NULL, NULL, &kernel));
    const px_kernel_arg args[] = {PX_BUFFER_INOUT (sums, 1, 0), PX_BUFFER_WHOLE_IN (values)};
    for (char line[16]; fgets (line, sizeof line, stdin); fflush (stdout)) {
        added = (int)strtol (line, NULL, 10);
        PX_TRY (px_buffer_write (NULL, values, 0, 1, &added));
        PX_TRY (px_kernel_launch (NULL, "sources.k", kernel, &range, args, 2));
        puts ("0");
    }
    px_kernel_free (&kernel);
    PX_TRY (px_buffer_read (NULL, sums, 0, 1, &sum));
    printf ("%d\n", sum);
    return PX_OK;
}

/* Prints the code of each wrong call. */
static px_err mistakes (char **words)
{
    const px_ndrange range = PX_NDRANGE_1D (N, 64);
    px_buffer buffer, freed;
    int value;
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &buffer));
    PX_TRY (PX_BUFFER_NEW (NULL, int, N, NULL, &freed));
    px_buffer_free (NULL, &(px_buffer){freed.id});
    const px_kernel_arg args[] = {PX_BUFFER_OUT (freed, 1),
                                  PX_PLANES (3, PX_BUFFER_OUT (buffer, 1)),
                                  PX_PLANES (0, PX_BUFFER_OUT (buffer, 1)),
                                  PX_BUFFER_IN (buffer, 1, 1), PX_BUFFER_OUT (buffer, 1)};
    puts (px_err_name (PX_BUFFER_NEW (NULL, int, -1, NULL, &freed)));
    puts (px_err_name (px_buffer_read (NULL, buffer, N, 1, &value)));
    puts (px_err_name (px_buffer_write (NULL, buffer, 0, 1, NULL)));
    puts (px_err_name (px_buffer_read (NULL, freed, 0, 1, &value)));
    for (uint32_t i = 0; i < 5; i++)
        puts (px_err_name (px_kernel_launch (NULL, "sources.k",
                                             i < 4 ? PX_RANGE (quads) : PX_RANGE (later), &range,
                                             &args[i], 1 + (i == 3))));
    return PX_OK;
}

int main (int argc, char **argv)
{
    static const struct {
        const char *name;
        px_err (*run) (char **words);
    } cases[] = {{"variants", variants}, {"registered", registered},
                 {"vectors", vectors},   {"table", table},
                 {"iterates", iterates}, {"crowds", crowds},
                 {"mistakes", mistakes}, {"regenerates", regenerates},
                 {"retries", retries},   {"replays", replays},
                 {"edges", edges},       {"cramped", cramped}};
    px_start (&argc, &argv);
    is_resident = argc > 2 && strcmp (argv[1], "resident") == 0;
    for (size_t i = 0; argc > 2 && i < sizeof cases / sizeof *cases; i++) {
        if (strcmp (argv[2], cases[i].name) == 0)
            return (int)cases[i].run (argv + 3);
    }
    return 2;
}
