/* stencil and sort: a loop whose parts wait for one another, and one with large data. */
#include <stdlib.h>

#include "peer-bench/compare.h"
#include "peer-bench/tasks.h"
#include "peer-bench/tasks/serial.h"

enum { WAVE_SIZE = 16384, WAVE_PARTS = 16, SORT_SIZE = 4 << 20, SORT_PARTS = 16 };
enum { PART_VALUES_MAX = 4 << 20 }; /* half of what one input may have, as parts differ */

typedef struct sized_run {
    compare_t compare;
    uint64_t size, parts, hash; /* hash: the serial answer */
} sized_run_t;

static bool is_same (sized_run_t *run, uint64_t hash)
{
    return hash == run->hash ||
           complain (run->compare.bench, "wrong result",
                     "the parallel and serial versions disagree; please report this as a bug");
}

static int run_sized (bench_t *bench, sized_run_t *run, uint64_t size, uint64_t parts)
{
    const settings_t *settings = &bench->settings;
    run->compare.bench = bench;
    run->size = settings->size ? settings->size : size;
    run->parts = settings->parts ? settings->parts : parts;
    return compare_run (&run->compare);
}

/* ---- stencil ---------------------------------------------------------------------------------- */

static bool wave_serial (compare_t *compare, double *s)
{
    sized_run_t *run = (sized_run_t *)compare;
    const wave_part whole = {.height = run->size, .width = run->size};
    uint64_t *above = zeroed (run->size + 1, sizeof *above),
             *left = zeroed (run->size, sizeof *left);
    uint64_t began_ns = px_now_ns ();
    wave_step (&whole, above, left);
    *s = (double)(px_now_ns () - began_ns) * 1e-9;
    run->hash = wave_hash (0, above + 1, left, run->size);
    free (above);
    free (left);
    return true;
}

static bool wave_parallel (compare_t *compare, peers_t *peers, const char *words, double *s)
{
    sized_run_t *run = (sized_run_t *)compare;
    const square_input input = {run->size, run->parts};
    uint64_t hash;
    result_t result;
    (void)words;
    if (!run_fixed (peers, "bench.wave", &input, sizeof input, &hash, sizeof hash, &result))
        return false;
    *s = result.s;
    return is_same (run, hash);
}

static int stencil_main (bench_t *bench)
{
    static sized_run_t run = {.compare = {.title = "A wavefront stencil on a square grid",
                                          .serial = wave_serial,
                                          .parallel = wave_parallel}};
    uint64_t size = bench->settings.size ? bench->settings.size : WAVE_SIZE;
    if (bench->settings.parts > size)
        return complain (bench, "--parts", "must not exceed --size, the number of points per row"),
               EXIT_USAGE;
    return run_sized (bench, &run, size, size < WAVE_PARTS ? size : WAVE_PARTS);
}

static const option_entry stencil_entries[] = {
    {NUMBER ("size", AT (size), "N", 1, 65536, "points per row and per column (default 16384)")},
    {NUMBER ("parts", AT (parts), "N", 1, 1024,
             "divide rows and columns into N parts each (default 16)")},
};

const command_t command_stencil = {
    .name = "stencil",
    .purpose = "a grid computation (wavefront stencil) whose tiles depend on their neighbours",
    .figures = COMPARE_FIGURES
    "Each point of a square is computed from three neighbours. A tile is added to the branch\n"
    "when the tiles above and beside it are complete.\n",
    OPTIONS (stencil_entries),
    .local = 3,
    .run = stencil_main,
};

/* ---- sort ------------------------------------------------------------------------------------- */

static bool sort_serial (compare_t *compare, double *s)
{
    sized_run_t *run = (sized_run_t *)compare;
    uint64_t *values = zeroed (run->size, sizeof *values);
    values_fill (values, run->size);
    uint64_t began_ns = px_now_ns ();
    values_sort (values, run->size);
    *s = (double)(px_now_ns () - began_ns) * 1e-9;
    run->hash = values_hash (values, run->size);
    free (values);
    return true;
}

static bool sort_parallel (compare_t *compare, peers_t *peers, const char *words, double *s)
{
    sized_run_t *run = (sized_run_t *)compare;
    const sort_input input = {run->size, run->parts};
    sort_output output;
    result_t result;
    (void)words;
    if (!run_fixed (peers, "bench.sort", &input, sizeof input, &output, sizeof output, &result))
        return false;
    *s = (double)output.duration_ns * 1e-9;
    return is_same (run, output.hash);
}

static int sort_main (bench_t *bench)
{
    static sized_run_t run = {.compare = {.title = "Sample sort of 64-bit values",
                                          .serial = sort_serial,
                                          .parallel = sort_parallel}};
    const settings_t *settings = &bench->settings;
    uint64_t size = settings->size ? settings->size : SORT_SIZE;
    uint64_t parts = settings->parts ? settings->parts : SORT_PARTS;
    if (size / parts > PART_VALUES_MAX)
        return complain (bench, "--parts",
                         "too few buckets for this --size: their mean size exceeds 32 MiB; raise "
                         "--parts or lower --size"),
               EXIT_USAGE;
    return run_sized (bench, &run, SORT_SIZE, SORT_PARTS);
}

static const option_entry sort_entries[] = {
    {NUMBER ("size", AT (size), "N", 1, 1 << 28, "number of 8-byte values (default 4194304)")},
    {NUMBER ("parts", AT (parts), "N", 1, 65536, "number of buckets (default 16)")},
};

const command_t command_sort = {
    .name = "sort",
    .purpose = "sample sort, which transfers every value to its bucket and back",
    .figures = COMPARE_FIGURES
    "The serial version calls qsort () on all values, the parallel one on each bucket. The time\n"
    "is measured in the root task, from unsorted to sorted values.\n",
    OPTIONS (sort_entries),
    .local = 3,
    .run = sort_main,
};
