/* The units, totals and outputs of a loop. A sandbox also runs this code, for loops within items. */
#include "snapshot/loop.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "base/sized.h"
#include "base/tsan.h"

/* A reduction has enough partial totals for a cluster, and few enough to cost nothing in a short loop. */
enum { TOTALS_FEW = 256, TOTALS_MAX = 4096, ITEMS_PER_TOTAL = 1024 };

typedef struct pxi_held_text {
    struct pxi_held_text *next;
    uint64_t unit;
    int stream;
    size_t size;
    char text[];
} held_text;

/* Return where part `index` begins if `n` things are divided into `n_parts`, which differ by at most one. */
static uint64_t part_begin (uint64_t n, uint64_t n_parts, uint64_t index)
{
    return n / n_parts * index + pxi_min (index, n % n_parts);
}

int64_t pxi_loop_item (const pxi_loop *loop, uint64_t unit)
{
    const uint64_t n = loop->n_items;
    const uint64_t offset = loop->n_units == n ? unit : part_begin (n, loop->n_units, unit);
    return (int64_t)((uint64_t)loop->def.begin + offset);
}

uint64_t pxi_loop_items (const pxi_loop *loop, uint64_t begin, uint64_t end)
{
    return (uint64_t)pxi_loop_item (loop, end) - (uint64_t)pxi_loop_item (loop, begin);
}

/* Replace the work by ranges of the units from `first` on. False: out of memory. */
static bool divide_from (pxi_loop *loop, uint64_t first, size_t n_threads)
{
    const size_t n_ranges = pxi_loop_has_large_totals (loop) ? 1 : n_threads;
    const uint64_t n = loop->n_units - first;
    pxi_units *work = aligned_alloc (_Alignof(pxi_units), n_ranges * sizeof *work);
    if (!work)
        return false;
    for (size_t i = 0; i < n_ranges; i++)
        work[i] = (pxi_units){.next = first + part_begin (n, n_ranges, i),
                              .end = first + part_begin (n, n_ranges, i + 1)};
    free (loop->work);
    loop->work = work;
    loop->n_work = n_ranges;
    loop->is_ordered = n_threads == 1;
    return true;
}

void pxi_loop_divide (pxi_loop *loop, size_t n_ranges)
{
    if (n_ranges != loop->n_work || loop->is_ordered != (n_ranges == 1))
        divide_from (loop, loop->work->next, n_ranges);
}

bool pxi_loop_begin (pxi_loop *loop, const px_loop *def, size_t n_ranges)
{
    const uint64_t n = (uint64_t)def->end - (uint64_t)def->begin;
    const uint64_t n_totals = pxi_min (pxi_max (n / ITEMS_PER_TOTAL, TOTALS_FEW), TOTALS_MAX);
    const uint64_t n_units = def->make_total ? pxi_min (n, n_totals) : n;
    *loop = (pxi_loop){.n_items = n, .n_units = n_units, .limit = n_units};
    pxi_sized_copy (&loop->def, sizeof loop->def, def, def->size);
    loop->thread = (uintptr_t)__builtin_thread_pointer ();
    fegetenv (&loop->modes);
    loop->parked = def->make_total ? calloc (n_units, sizeof *loop->parked) : NULL;
    if ((def->make_total && !loop->parked) || !divide_from (loop, 0, n_ranges))
        loop->err = PX_ENOMEM;
    return loop->err == PX_OK;
}

uint64_t pxi_loop_left (const pxi_loop *loop)
{
    uint64_t n = 0;
    for (size_t i = 0; i < loop->n_work; i++)
        n += pxi_above (pxi_min (loop->work[i].end, loop->limit), loop->work[i].next);
    return n;
}

static void fail (pxi_loop *loop, uint64_t unit, px_err err)
{
    uint64_t limit = loop->limit;
    loop->err = err;
    while (unit < limit && !atomic_compare_exchange_weak (&loop->limit, &limit, unit))
        continue;
}

/* ---- nests ------------------------------------------------------------------------------------ */

void pxi_loop_nest (pxi_loop *loop, const pxi_loop *outer)
{
    loop->outer = outer;
    loop->depth = outer ? (uint32_t)pxi_min (outer->depth + 1, PXI_DEPTHS_MAX - 1) : 0;
    const px_loop *def = &loop->def;
    const pxi_loop *same = loop->next_distinct = outer ? outer->distinct : NULL;
    while (same && same->def.code != def->code)
        same = same->next_distinct;
    loop->distinct = same ? loop->next_distinct : loop;
    uint64_t hash = pxi_mix64 ((uintptr_t)def->code) + (outer ? (uintptr_t)outer->def.code : 0);
    for (const char *at = def->name; *at && !(def->line && def->code);
         at++) /* else it is a long path */
        hash = 131 * hash + (uint8_t)*at;
    loop->site = pxi_mix64 (pxi_mix64 (hash + loop->depth) + (uint64_t)def->line);
}

bool pxi_loop_encloses (const pxi_loop *outer, const pxi_loop *inner)
{
    while (inner && inner->outer != outer)
        inner = inner->outer;
    return inner != NULL;
}

bool pxi_loop_is_recursive (const pxi_loop *loop)
{
    return loop->distinct != loop;
}

/* The name leaves room for ".grain". */
void pxi_loop_point (const pxi_loop *loop, char point[PX_POINT_SIZE_MAX + 1])
{
    enum { NAME_LENGTH = 56, FILE_LENGTH = 46, NUMBER_LENGTH = 3 };
    pxi_printer to = {point, PX_POINT_SIZE_MAX + 1, 0};
    unsigned n = 0;
    point[0] = '\0';
    if (!loop)
        return;
    const px_loop *def = &loop->def;
    for (const pxi_loop *at = loop; at && n < PXI_DEPTHS_MAX; at = at->outer)
        n += at->def.line == def->line && !strcmp (at->def.name, def->name);
    const char *slash = strrchr (def->name, '/');
    pxi_print (&to, "%.*s", (def->line ? FILE_LENGTH : NAME_LENGTH) - (n > 1 ? NUMBER_LENGTH : 0),
               slash ? slash + 1 : def->name);
    if (def->line)
        pxi_print (&to, ":%d", (int)def->line);
    if (n > 1)
        pxi_print (&to, "/%u", n);
}

/* ---- text ------------------------------------------------------------------------------------- */

/* The flush keeps the order with local items that call write (). The text was written to the descriptor, so it
 * bypasses a stream that the program has replaced, or that takes only wide characters. */
static void print (int stream, const void *text, size_t size)
{
    FILE *file = stream == 2 ? stderr : stdout;
    if (fileno (file) != stream || fwide (file, 0) > 0) {
        pxi_file_write (stream, text, size);
        return;
    }
    fwrite (text, 1, size, file);
    fflush (file);
}

static void print_held (pxi_loop *loop, uint64_t before_unit)
{
    for (held_text *held; (held = loop->held) && held->unit < before_unit;) {
        if (held->unit < loop->limit)
            print (held->stream, held->text, held->size);
        loop->held = held->next;
        free (held);
    }
}

/* Remote units end in descending order, so the search is short. */
void pxi_loop_print (pxi_loop *loop, uint64_t unit, int stream, const void *text, size_t size)
{
    held_text *held = loop->is_ordered ? malloc (sizeof *held + size) : NULL, **at = &loop->held;
    if (!held) {
        print (stream, text, size);
        return;
    }
    while (*at && (*at)->unit <= unit)
        at = &(*at)->next;
    *held = (held_text){*at, unit, stream, size};
    memcpy (held->text, text, size);
    *at = held;
}

/* ---- totals ----------------------------------------------------------------------------------- */

/* Take the total of a unit up the tree. The later of two siblings combines both. */
static void add_total (pxi_loop *loop, uint64_t unit, void *total)
{
    const px_loop *def = &loop->def;
    for (uint64_t width = 1; width < loop->n_units; width *= 2) {
        const uint64_t middle = (unit & -width) | width;
        if (middle >= loop->n_units)
            continue;
        pxi_tsan_release (&loop->parked[middle]);
        void *other = atomic_exchange (&loop->parked[middle], total);
        if (!other)
            return;
        pxi_tsan_acquire (&loop->parked[middle]);
        loop->parked[middle] = NULL;
        void *part = unit < middle ? other : total;
        total = unit < middle ? total : other;
        const bool has_failed = def->combine (def->context, total, part) != 0;
        def->free_total (def->context, part);
        if (has_failed) {
            def->free_total (def->context, total);
            fail (loop, unit, PX_EFAILED);
            return;
        }
    }
    loop->total = total;
}

/* Run units that have one total, or take their result from another host if `bytes` is not NULL. */
static void complete (pxi_loop *loop, uint64_t unit, uint64_t end_unit, const void *bytes,
                      size_t size)
{
    const px_loop *def = &loop->def;
    const int64_t begin = pxi_loop_item (loop, unit), end = pxi_loop_item (loop, end_unit);
    void *total = def->make_total ? def->make_total (def->context) : NULL;
    if (def->make_total && !total) {
        fail (loop, unit, PX_ENOMEM);
    } else if (bytes ? def->unpack (def->context, begin, end, total, bytes, size)
                     : def->run (def->context, begin, end, total)) {
        fail (loop, unit, PX_EFAILED);
        if (total)
            def->free_total (def->context, total);
    } else if (total) {
        add_total (loop, unit, total);
    }
}

void pxi_loop_run (pxi_loop *loop, uint64_t begin, uint64_t end)
{
    const uint64_t step = loop->def.make_total ? 1 : end - begin;
    print_held (loop, begin);
    for (uint64_t unit = begin; unit < end && unit < loop->limit; unit += step)
        complete (loop, unit, unit + step, NULL, 0);
}

void pxi_loop_unpack (pxi_loop *loop, uint64_t begin, uint64_t end, const void *bytes, size_t size)
{
    complete (loop, begin, end, bytes, size);
}

void pxi_loop_unpack_objects (pxi_loop *loop, uint64_t begin, uint64_t end, bool has_moves,
                              const void *bytes, size_t size)
{
    const px_loop *def = &loop->def;
    if ((has_moves ? def->unpack_moved : def->unpack) (def->context, pxi_loop_item (loop, begin),
                                                       pxi_loop_item (loop, end), NULL, bytes,
                                                       size))
        fail (loop, begin, PX_EFAILED);
}

px_err pxi_loop_end (pxi_loop *loop, void **total)
{
    print_held (loop, UINT64_MAX);
    for (uint64_t i = 0; loop->err != PX_OK && loop->parked && i < loop->n_units; i++) {
        if (loop->parked[i])
            loop->def.free_total (loop->def.context, loop->parked[i]);
    }
    if (total)
        *total = loop->total;
    free ((void *)loop->parked);
    free (loop->work);
    return loop->err;
}

/* ---- outputs ---------------------------------------------------------------------------------- */

static uint64_t n_rows (const pxi_loop *loop, const px_memory *memory)
{
    return pxi_min (loop->n_items, (uint64_t)memory->last - (uint64_t)memory->first);
}

double pxi_loop_unit_bytes (const pxi_loop *loop)
{
    enum { ANYWHERE_BYTES_MAX = 16 << 20 }; /* a mere guess must not exceed the limit for results */
    double bytes = 0;
    PXI_EACH_MEMORY (at, &loop->def) {
        const double n =
            at->kind == PX_MEMORY_ANYWHERE ? (double)at->last : (double)n_rows (loop, at);
        const double all = at->kind == PX_MEMORY_SCRATCH ? 0 : n * (double)at->size;
        const double most = (double)loop->n_units * ANYWHERE_BYTES_MAX;
        bytes += at->kind == PX_MEMORY_ANYWHERE && all > most ? most : all;
    }
    return bytes / (double)loop->n_units;
}

uint64_t pxi_loop_row_bytes (const pxi_loop *loop)
{
    const double part_left = (double)pxi_loop_left (loop) / (double)loop->n_units;
    double bytes = 0;
    PXI_EACH_MEMORY (at, &loop->def) {
        if (at->kind != PX_MEMORY_SCRATCH && at->kind != PX_MEMORY_ANYWHERE)
            bytes += (double)n_rows (loop, at) * (double)at->size * part_left;
    }
    return bytes < (double)INT64_MAX ? (uint64_t)bytes : INT64_MAX;
}

bool pxi_loop_declares (const px_loop *def, px_memory_kind kind)
{
    PXI_EACH_MEMORY (at, def) {
        if (at->kind == kind)
            return true;
    }
    return false;
}

bool pxi_loop_packs_units (const px_loop *def)
{
    return def->make_total || (def->pack && !def->survey);
}

pxi_extent pxi_memory_array (const px_memory *memory)
{
    const uintptr_t begin = (uintptr_t)memory->address;
    return (pxi_extent){begin, begin + (uint64_t)memory->last * memory->size};
}

pxi_rows pxi_rows_of (const px_memory *memory, int64_t begin, int64_t end)
{
    return (pxi_rows){memory, begin, end, begin};
}

bool pxi_rows_next (pxi_rows *rows, pxi_extent *row)
{
    const px_memory *memory = rows->memory;
    const bool is_indirect = memory->kind == PX_MEMORY_INDIRECT;
    if (!is_indirect && memory->kind != PX_MEMORY_ROWS && memory->kind != PX_MEMORY_OBJECTS &&
        memory->kind != PX_MEMORY_OWNERS)
        return false;
    const int64_t begin = rows->next > memory->first ? rows->next : memory->first;
    const int64_t end = rows->end < memory->last ? rows->end : memory->last;
    if (begin >= end || !memory->size)
        return false;
    const uint64_t index = (uint64_t)(begin - memory->first);
    rows->next = is_indirect ? begin + 1 : end;
    row->begin = is_indirect ? (uintptr_t)((void *const *)memory->address)[index]
                             : (uintptr_t)memory->address + index * memory->size;
    row->end = row->begin + (uint64_t)(rows->next - begin) * memory->size;
    return true;
}
