/* The workloads of bench/scripts/loop_trees.py: nested loops, and loops in a large process.
 *
 *     yes | head -n STEPS | loop-trees WORKLOAD
 *
 * Each line of standard input starts one step, which prints its elapsed seconds and a checksum. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { ITEMS = 80, ITEM_US = 50000, PHASE_US = 500000, PAGE_WORDS = 512, MB_WORDS = 125000 };
enum { BUSY_ITEMS = 2000 }; /* of the workloads that do not sleep */

static uint64_t *table, step;
static size_t n_words;

static uint64_t mix (uint64_t value)
{
    value = (value ^ value >> 31) * UINT64_C (0x9e3779b97f4a7c15) + 1;
    return value ^ value >> 29;
}

static void add (void *total, const void *part)
{
    *(uint64_t *)total += *(const uint64_t *)part;
}

static uint64_t sum_words (size_t begin, size_t count, size_t stride)
{
    uint64_t sum = step;
    for (size_t at = begin; at < begin + count; at += stride)
        sum += table[at];
    return sum;
}

/* ---- nests ------------------------------------------------------------------------------------ */

static void leaf (size_t i, void *context, void *total)
{
    usleep (ITEM_US);
    *(uint64_t *)total += mix (i + step);
}

static void forty_leaves (size_t i, void *context, void *total)
{
    px_parallel_reduce (40 * i, 40 * i + 40, leaf, add, (uint64_t *)total, NULL, NULL);
}

static void five_leaves (size_t i, void *context, void *total)
{
    px_parallel_reduce (5 * i, 5 * i + 5, leaf, add, (uint64_t *)total, NULL, NULL);
}

static void four_by_five (size_t i, void *context, void *total)
{
    px_parallel_reduce (4 * i, 4 * i + 4, five_leaves, add, (uint64_t *)total, NULL, NULL);
}

static void phase_and_leaves (size_t i, void *context, void *total)
{
    usleep (PHASE_US);
    px_parallel_reduce (20 * i, 20 * i + 20, leaf, add, (uint64_t *)total, NULL, NULL);
}

/* ---- sleeping items that read memory ---------------------------------------------------------- */

static void read_slice (size_t i, void *context, void *total)
{
    usleep (ITEM_US);
    *(uint64_t *)total += sum_words (n_words / ITEMS * i, n_words / ITEMS / 100, 1);
}

static void read_scattered (size_t i, void *context, void *total)
{
    usleep (ITEM_US);
    for (size_t k = 0; k < n_words / PAGE_WORDS / ITEMS / 100; k++)
        *(uint64_t *)total += table[mix (mix (i) + k) % n_words];
}

/* One word of each page needs the whole table, and leaves the CPUs to the library. */
static void read_every_page (size_t i, void *context, void *total)
{
    usleep (ITEM_US);
    *(uint64_t *)total += sum_words (n_words / ITEMS * i, n_words / ITEMS, PAGE_WORDS);
}

/* The two halves of the table are the grids of a stencil. */
static uint64_t *grid_of (uint64_t number)
{
    return table + number % 2 * (n_words / 2);
}

static void relax_band (size_t i, void *context, void *total)
{
    enum { WIDTH = 2000 };
    const size_t n_cells = n_words / 2, band = n_cells / ITEMS;
    const uint64_t *from = grid_of (step);
    uint64_t *to = grid_of (step + 1), sum = 0;
    usleep (ITEM_US);
    for (size_t at = band * i; at < band * (i + 1); at++) {
        if (at >= WIDTH && at < n_cells - WIDTH)
            sum += to[at] = from[at - WIDTH] + from[at - 1] + from[at + 1] + from[at + WIDTH];
    }
    *(uint64_t *)total += sum;
}

/* ---- items that keep a CPU busy --------------------------------------------------------------- */

static void read_randomly (size_t i, void *context, void *total)
{
    uint64_t value = mix (i + step * BUSY_ITEMS);
    for (uint64_t k = 0; k < 2000; k++)
        value = mix (value + table[value % n_words]);
    *(uint64_t *)total += value;
}

static void stream (size_t i, void *context, void *total)
{
    enum { PARTS = BUSY_ITEMS / 10 };
    *(uint64_t *)total += sum_words (n_words / PARTS * (i % PARTS), n_words / PARTS, 1);
}

static void compute (size_t i, void *context, void *total)
{
    uint64_t value = table[n_words / BUSY_ITEMS * i] + step;
    for (int k = 0; k < 300000; k++)
        value = mix (value);
    *(uint64_t *)total += value;
}

static void compute_half (size_t i, void *context, void *total)
{
    enum { HALF = BUSY_ITEMS / 2 };
    px_parallel_reduce (HALF * i, HALF * (i + 1), compute, add, (uint64_t *)total, NULL, NULL);
}

typedef struct workload {
    const char *name;
    px_accumulate_fn *item;
    size_t n_items, table_mb;
} workload;

static const workload workloads[] = {
    {"80", leaf, ITEMS, 1},
    {"2x40", forty_leaves, 2, 1},
    {"4x4x5", four_by_five, 4, 1},
    {"phases", phase_and_leaves, 4, 1},
    {"slices", read_slice, ITEMS, 1000},
    {"scattered", read_scattered, ITEMS, 1000},
    {"whole", read_every_page, ITEMS, 1000},
    {"stencil", relax_band, ITEMS, 2 * 64},
    {"random", read_randomly, BUSY_ITEMS, 1000},
    {"stream", stream, BUSY_ITEMS, 1000},
    {"compute", compute, BUSY_ITEMS, 200},
    {"nested", compute_half, 2, 200},
    {0},
};

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    px_nest_loops ();
    const workload *of = workloads;
    while (of->name && (argc != 2 || strcmp (of->name, argv[1]) != 0))
        of++;
    n_words = of->table_mb * MB_WORDS;
    if (!of->name || !(table = malloc (n_words * sizeof *table))) {
        fprintf (stderr, "loop-trees: %s\n",
                 of->name ? "out of memory" : "expected the name of a workload");
        return 2;
    }
    for (size_t at = 0; at < n_words; at++)
        table[at] = mix (mix (at));
    for (char line[16]; fgets (line, sizeof line, stdin); step++) {
        const px_memory bands[] = {PX_WRITES_ROWS (grid_of (step + 1), n_words / 2 / ITEMS), {0}};
        const uint64_t began_ns = px_now_ns ();
        uint64_t total = 0;
        PX_TRY (px_loop_reduce (of->name, 0, of->n_items, of->item, add, &total, sizeof total, NULL,
                                NULL, of->item == relax_band ? bands : NULL));
        printf ("%.4f %" PRIx64 "\n", (double)(px_now_ns () - began_ns) / 1e9, total);
        fflush (stdout);
    }
    return 0;
}
