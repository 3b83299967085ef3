/* snapshot/loop: units, the tree of totals, failures and rows. Also the arguments of px_loop_run (). */
#include <criterion/criterion.h>
#include <criterion/redirect.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "snapshot/loop.h"
#include "snapshot/overlap.h"

/* A total is its range of items, and a hash of the order in which it was combined. */
typedef struct total {
    int64_t begin, end;
    uint64_t shape;
} total;

typedef struct rig {
    int64_t failing_item, failing_seam, n_totals_left;
    int64_t n_alive, n_run;
} rig;
#define NO_FAILURES ((rig){INT64_MIN, INT64_MIN, INT64_MAX, 0, 0})

static int run (void *context, int64_t begin, int64_t end, void *to)
{
    rig *of = context;
    of->n_run++;
    if (to)
        *(total *)to = (total){begin, end, 1};
    return begin <= of->failing_item && of->failing_item < end;
}

static void *make_total (void *context)
{
    rig *of = context;
    if (of->n_totals_left-- <= 0)
        return NULL;
    of->n_alive++;
    return calloc (1, sizeof (total));
}

static int combine (void *context, void *to, void *from)
{
    total *first = to, *second = from;
    cr_assert (first->end == second->begin);
    *first = (total){first->begin, second->end, first->shape * 1000003 + second->shape * 31 + 7};
    return second->begin == ((rig *)context)->failing_seam;
}

static void free_total (void *context, void *of)
{
    ((rig *)context)->n_alive--;
    free (of);
}

static int pack (void *context, int64_t begin, int64_t end, void *of, px_packing *to)
{
    return 1;
}

static int unpack (void *context, int64_t begin, int64_t end, void *to, const void *bytes,
                   size_t size)
{
    *(total *)to = (total){begin, end, *(const uint8_t *)bytes};
    return 0;
}

static px_loop reduction (rig *of, int64_t begin, int64_t end)
{
    return (px_loop){.size = sizeof (px_loop),
                     .name = "test",
                     .begin = begin,
                     .end = end,
                     .context = of,
                     .run = run,
                     .make_total = make_total,
                     .combine = combine,
                     .free_total = free_total,
                     .pack = pack,
                     .unpack = unpack};
}

/* Complete the units in a random order, half of them as remote ones. */
static px_err run_shuffled (const px_loop *def, uint64_t seed, total *result)
{
    static uint64_t order[4096];
    pxi_loop loop;
    pxi_prng prng;
    void *all;
    pxi_prng_init (&prng, seed);
    cr_assert (pxi_loop_begin (&loop, def, 3));
    cr_assert (loop.n_units <= sizeof order / sizeof *order);
    for (uint64_t i = 0; i < loop.n_units; i++) {
        const uint64_t other = pxi_prng_below (&prng, i + 1);
        order[i] = order[other];
        order[other] = i;
    }
    for (uint64_t i = 0; i < loop.n_units; i++) {
        if (((rig *)def->context)->failing_item == INT64_MIN && pxi_prng_below (&prng, 2))
            pxi_loop_unpack (&loop, order[i], order[i] + 1, "\1", 1);
        else
            pxi_loop_run (&loop, order[i], order[i] + 1);
    }
    const px_err err = pxi_loop_end (&loop, &all);
    cr_assert ((all != NULL) == (err == PX_OK));
    if (all) {
        *result = *(total *)all;
        free_total (def->context, all);
    }
    return err;
}

Test (loop, totals_combine_along_one_tree_in_any_order)
{
    static const int64_t ranges[][2] = {
        {0, 1},   {0, 2},   {5, 8},      {-7, 6},      {0, 255},
        {0, 256}, {0, 257}, {1, 300000}, {0, 1 << 30}, {INT64_MIN + 1, INT64_MAX}};
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
        rig of = NO_FAILURES;
        const px_loop def = reduction (&of, ranges[i][0], ranges[i][1]);
        total first = {0}, other = {0};
        cr_assert (run_shuffled (&def, 0, &first) == PX_OK);
        cr_assert (first.begin == def.begin && first.end == def.end);
        for (uint64_t seed = 1; seed < 8; seed++) {
            cr_assert (run_shuffled (&def, seed, &other) == PX_OK);
            cr_assert (!memcmp (&first, &other, sizeof first), "range %zu", i);
        }
        cr_assert (of.n_alive == 0);
    }
}

Test (loop, threads_share_one_range_of_large_totals)
{
    rig of = NO_FAILURES;
    px_loop def = reduction (&of, 0, 1000);
    pxi_loop loop;
    def.total_size = PX_TOTAL_SIZE_LARGE;
    cr_assert (pxi_loop_begin (&loop, &def, 4) && loop.n_work == 1 && !loop.is_ordered);
    pxi_loop_divide (&loop, 1);
    cr_assert (loop.n_work == 1 && loop.is_ordered);
    pxi_loop_end (&loop, NULL);
}

Test (loop, a_snapshot_needs_room_for_the_rows_that_are_left)
{
    char bytes[1];
    const px_memory memory[] = {px_memory_of (PX_MEMORY_ROWS, bytes, 1000),
                                px_memory_of (PX_MEMORY_SCRATCH, bytes, 1 << 20),
                                px_memory_anywhere (bytes, 1, 1 << 20),
                                {0}};
    const px_loop def = {.size = sizeof def, .name = "test", .end = 100, .memory = memory};
    pxi_loop loop;
    cr_assert (pxi_loop_begin (&loop, &def, 1) && pxi_loop_row_bytes (&loop) == 100000);
    loop.work->next = 75;
    cr_assert (pxi_loop_row_bytes (&loop) == 25000);
    pxi_loop_end (&loop, NULL);
}

Test (loop, a_failure_frees_every_total)
{
    for (int64_t at = 1; at < 37; at++) {
        rig rigs[] = {NO_FAILURES, NO_FAILURES, NO_FAILURES};
        total unused;
        rigs[0].failing_item = rigs[1].failing_seam = rigs[2].n_totals_left = at;
        for (int i = 0; i < 3; i++) {
            const px_loop def = reduction (&rigs[i], 0, 37);
            cr_assert (run_shuffled (&def, (uint64_t)at, &unused) ==
                       (i == 2 ? PX_ENOMEM : PX_EFAILED));
            cr_assert (rigs[i].n_alive == 0);
        }
    }
}

Test (loop, only_units_before_a_failure_still_run)
{
    rig of = NO_FAILURES;
    const px_loop def = {.size = sizeof def, .begin = 100, .end = 110, .context = &of, .run = run};
    pxi_loop loop;
    of.failing_item = 106;
    cr_assert (pxi_loop_begin (&loop, &def, 3) && pxi_loop_left (&loop) == 10);
    pxi_loop_run (&loop, 6, 7);
    cr_assert (pxi_loop_left (&loop) == 6);
    pxi_loop_run (&loop, 7, 10);
    cr_assert (of.n_run == 1);
    pxi_loop_run (&loop, 0, 6);
    cr_assert (pxi_loop_end (&loop, NULL) == PX_EFAILED && of.n_run == 2);
}

Test (loop, rows_are_those_of_the_items_in_each_output)
{
    static char bytes[1000];
    char *pointers[] = {bytes + 900, bytes + 800, bytes + 700, bytes + 600};
    const px_memory memory[] = {
        PX_WRITES_ROWS (bytes, 10),
        PX_SCRATCH_RANGE (bytes, 1000),
        {PX_MEMORY_ROWS, bytes + 100, 4, 4, 9},     /* begins within the range */
        {PX_MEMORY_OBJECTS, bytes + 200, 8, -1, 4}, /* ends within it */
        {PX_MEMORY_ROWS, bytes + 300, 4, 0, 3},     /* ends before it */
        {PX_MEMORY_INDIRECT, pointers, 5, 2, 6},
        {.kind = PX_MEMORY_END}};
    static const int expected[][2] = {{30, 60},   {100, 108}, {232, 240},
                                      {800, 805}, {700, 705}, {600, 605}};
    size_t n = 0;
    pxi_extent row;
    for (const px_memory *at = memory; at->kind != PX_MEMORY_END; at++) {
        for (pxi_rows rows = pxi_rows_of (at, 3, 6); pxi_rows_next (&rows, &row); n++) {
            cr_assert (n < sizeof expected / sizeof *expected);
            cr_assert (row.begin == (uintptr_t)(bytes + expected[n][0]), "row %zu", n);
            cr_assert (row.end == (uintptr_t)(bytes + expected[n][1]), "row %zu", n);
        }
    }
    cr_assert (n == sizeof expected / sizeof *expected);
}

Test (loop, outputs_overlap_unless_each_item_has_rows_of_its_own)
{
    static char bytes[1000];
    char *rising[] = {bytes, bytes + 10, bytes + 25, bytes + 40};
    char *shared[] = {bytes, bytes + 10, bytes + 10, bytes + 40};
    const px_memory rows = PX_WRITES_ROWS (bytes, 10),
                    objects = {PX_MEMORY_OWNERS, bytes, 10, 0, 4};
    const struct {
        px_memory memory[3];
        pxi_overlap overlap;
    } cases[] = {
        {{rows, PX_WRITES_ROWS (bytes + 40, 10)}, PXI_OVERLAP_NONE},
        {{rows, PX_WRITES_ROWS (bytes + 39, 10)}, PXI_OVERLAP_POSSIBLE},
        {{rows, rows}, PXI_OVERLAP_NONE},
        {{rows, PX_WRITES_ROWS (bytes, 11)}, PXI_OVERLAP_POSSIBLE},
        {{rows, PX_SCRATCH_RANGE (bytes, 1000)}, PXI_OVERLAP_NONE},
        {{PX_WRITES_INDIRECT (rising, 10)}, PXI_OVERLAP_NONE},
        {{PX_WRITES_INDIRECT (rising, 11)}, PXI_OVERLAP_POSSIBLE},
        {{PX_WRITES_INDIRECT (shared, 1)}, PXI_OVERLAP_POSSIBLE},
        {{PX_WRITES_INDIRECT (rising, 10), PX_WRITES (bytes + 49)}, PXI_OVERLAP_POSSIBLE},
        {{PX_WRITES_ANYWHERE (bytes, 1000)}, PXI_OVERLAP_POSSIBLE},
        {{objects}, PXI_OVERLAP_POSSIBLE},
        {{objects, objects}, PXI_OVERLAP_OBJECTS},
        {{{PX_MEMORY_OBJECTS, bytes, 10, 0, 4}}, PXI_OVERLAP_OBJECTS},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const px_loop def = {.end = 4, .memory = cases[i].memory};
        cr_assert (pxi_overlap_of (&def) == cases[i].overlap, "case %zu", i);
    }
}

/* ---- arguments -------------------------------------------------------------------------------- */

Test (loop, an_invalid_loop_runs_no_item)
{
    static char bytes[4];
    const px_memory wrong[][2] = {{{-1, bytes, 1, 0, 4}},
                                  {{PX_MEMORY_OWNERS + 1, bytes, 1, 0, 4}},
                                  {{PX_MEMORY_ROWS, NULL, 1, 0, 4}},
                                  {{PX_MEMORY_ROWS, bytes, SIZE_MAX, 0, 4}}};
    rig of = NO_FAILURES;
    px_loop defs[12];
    void *all = &of;
    for (size_t i = 0; i < 12; i++) {
        defs[i] = reduction (&of, 0, 4);
        defs[i].memory = i < 4 ? wrong[i] : NULL;
    }
    defs[4].size = offsetof (px_loop, unpack);
    defs[5].name = NULL;
    defs[6].name = "";
    defs[7].run = NULL;
    defs[8].combine = NULL;
    defs[9].free_total = NULL;
    defs[10].unpack = NULL;
    for (size_t i = 0; i < 12; i++)
        cr_assert (px_loop_run (&defs[i], i == 11 ? NULL : &all) == PX_EINVAL, "loop %zu", i);
    cr_assert (px_loop_run (NULL, &all) == PX_EINVAL && of.n_run == 0 && all == &of);
    defs[11].end = -1;
    cr_assert (px_loop_run (&defs[11], &all) == PX_OK && of.n_run == 0 && !all);
}

static void item (size_t index, void *context)
{
    abort ();
}

Test (loop, an_impossible_number_of_elements_is_refused)
{
    static double numbers[4];
    const px_memory objects = {PX_MEMORY_OWNERS, numbers, 8, 0, 4}; /* needs px_loop.survey */
    cr_assert (px_parallel_for (0, 4, item, NULL, PX_WRITES_ANYWHERE (numbers, -1)) == PX_EINVAL);
    cr_assert (px_parallel_for (0, 4, item, NULL, PX_WRITES_ANYWHERE (numbers, INT64_MAX)) ==
               PX_EINVAL);
    cr_assert (px_parallel_for (0, 4, item, NULL, objects) == PX_EINVAL);
}

static void pull (size_t index, void *context, void *sum)
{
    for (int axis = 0; axis < 3; axis++)
        ((double *)sum)[axis] += axis + 1;
}

static void add_forces (void *sum, const void *part)
{
    for (int axis = 0; axis < 3; axis++)
        ((double *)sum)[axis] += ((const double *)part)[axis];
}

Test (loop, an_array_is_a_whole_total, .init = cr_redirect_stderr)
{
    double force[3] = {0};
    double *const first = force;
    cr_assert (px_parallel_reduce (0, 10, pull, add_forces, force, NULL, NULL) == PX_OK);
    cr_assert (px_parallel_reduce (0, 10, pull, add_forces, &force, NULL, NULL) == PX_OK);
    cr_assert (px_parallel_reduce (0, 10, pull, add_forces, first, NULL, NULL) == PX_EINVAL);
    cr_assert (force[0] == 20 && force[1] == 40 && force[2] == 60);
    char said[400];
    cr_assert (fgets (said, sizeof said, cr_get_redirected_stderr ()));
    cr_assert (strstr (said, "the loop 'pull' writes beyond its total of 8 bytes"), "%s", said);
}

static void accumulate (size_t index, void *context, void *to)
{
    abort ();
}

static void add (void *to, const void *part)
{
    abort ();
}

Test (loop, the_c_calls_check_their_arguments)
{
    int sum = 5;
    cr_assert (px_loop_for ("test", 0, 1, NULL, NULL, NULL) == PX_EINVAL);
    cr_assert (px_parallel_for (0, (size_t)-1, item, NULL) == PX_EINVAL);
    cr_assert (px_parallel_for ((size_t)-1, 1, item, NULL) == PX_EINVAL);
    cr_assert (px_parallel_for (0, 1, item, NULL, PX_WRITES ((int *)NULL)) == PX_EINVAL);
    cr_assert (px_parallel_for (0, 0, item, NULL, PX_WRITES ((int *)NULL)) == PX_OK);
    cr_assert (px_loop_reduce ("test", 0, 1, NULL, add, &sum, 4, NULL, NULL, NULL) == PX_EINVAL);
    cr_assert (px_parallel_reduce (0, 1, accumulate, NULL, &sum, NULL, NULL) == PX_EINVAL);
    cr_assert (px_parallel_reduce (0, 1, accumulate, add, (int *)NULL, NULL, NULL) == PX_EINVAL);
    cr_assert (px_loop_reduce ("test", 0, 1, accumulate, add, &sum, 0, NULL, NULL, NULL) ==
               PX_EINVAL);
    cr_assert (px_parallel_reduce (3, 3, accumulate, add, &sum, NULL, NULL) == PX_OK && sum == 5);
}

Test (loop, only_mapped_memory_can_be_excluded)
{
    cr_assert (px_snapshot_exclude (NULL, 0) == PX_OK);
    cr_assert (px_snapshot_exclude ((void *)5000, 1) == PX_EINVAL);
    cr_assert (px_snapshot_exclude ("text", SIZE_MAX) == PX_EINVAL);
}
