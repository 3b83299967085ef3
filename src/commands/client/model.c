#include "commands/client/model.h"

#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/number.h"
#include "base/print.h"

#define MS UINT64_C (1000000)
#define EXPLAINED_MIN 0.8 /* of the variance, for a line to be used */

enum {
    HASH_BITS = 24,
    MARGIN_PART = 16,     /* added to the memory of an earlier run */
    LINE_POINTS_MIN = 4,  /* measurements */
    LARGER_FACTOR = 2,    /* beyond all earlier sizes, and */
    LARGER_MIN = 1 << 20, /* above so many bytes, an input is unlike the others */
    TIME_FACTOR = 4,      /* by which a run time may differ from a saved one, on another host, */
    TIME_SLACK_MS = 2000, /* and what a cold start adds to that */
    KEY_SIZE = PX_POINT_SIZE_MAX + 20,
};

typedef struct sample {
    uint64_t order; /* from 1 on */
    uint64_t input, size_bytes, run_ns, memory_mib, cpus;
    const char *kind;
} sample;

/* A quantity as a function of the input's size. */
typedef struct trend {
    double mean, most;
    double slope,
        excess; /* of the line through the means, and of the measurement farthest above it */
    bool is_linear;
} trend;

typedef struct kind {
    sample recent[MODEL_RECENT]; /* a ring */
    uint64_t n, n_fitted;
    uint64_t n_new;         /* measurements since the saved ones */
    uint64_t dropped_order; /* the samples of its inputs up to this one no longer count */
    double mean_bytes, most_bytes;
    trend memory, run, cpus;
} kind;

uint64_t model_hash (uint64_t checksum)
{
    return pxi_max (checksum >> (64 - HASH_BITS), 1);
}

static const char *key_of (const pxi_learned_row *row, char key[KEY_SIZE])
{
    pxi_format (key, KEY_SIZE, "%llx %s", (unsigned long long)row->input, row->kind);
    return key;
}

static void *get (table *in, const char *key, size_t size, size_t n_max)
{
    return in->n < n_max ? table_get (in, key, size) : table_find (in, key);
}

static bool contradicts (const pxi_learned_row *measured, const estimate *saved)
{
    const uint64_t run_ms = measured->run_ns / MS;
    return estimate_is_far_above (measured->memory_mib, saved->high_mib) ||
           estimate_is_far_above (saved->usual_mib, measured->memory_mib) ||
           4 * pxi_max (measured->cpus, saved->cpus) > 5 * pxi_min (measured->cpus, saved->cpus) ||
           pxi_max (run_ms, saved->run_ms) >
               TIME_FACTOR * pxi_min (run_ms, saved->run_ms) + TIME_SLACK_MS;
}

/* Keep only the measurements of this run in the ring. */
static void drop_saved (kind *of)
{
    const kind before = *of;
    of->n = of->n_fitted = 0;
    for (uint64_t i = before.n - pxi_min (before.n_new, MODEL_RECENT); i < before.n; i++)
        of->recent[of->n++] = before.recent[i % MODEL_RECENT];
}

void model_add (model *to, const pxi_learned_row *measured)
{
    char key[KEY_SIZE];
    const estimate expected = to->n_saved ? model_estimate (to, measured) : (estimate){0};
    kind *its = get (&to->kinds, measured->kind, sizeof *its, MODEL_KINDS_MAX);
    if (!its)
        return;
    if ((expected.flags & ESTIMATE_IS_SAVED) && contradicts (measured, &expected)) {
        drop_saved (its);
        if (!estimate_is_vague (&expected) || measured->memory_mib > expected.high_mib)
            its->dropped_order = to->n_saved;
    }
    const sample added = {++to->n_added,    measured->input,      measured->size_bytes,
                          measured->run_ns, measured->memory_mib, measured->cpus,
                          table_key (its)};
    its->recent[its->n++ % MODEL_RECENT] = added;
    its->n_new += to->n_saved != 0;
    /* There is room for the rows of a file, and as many new ones. */
    sample *same = measured->input ? get (&to->inputs, key_of (measured, key), sizeof *same,
                                          (size_t)2 * PXI_LEARNED_ROWS_MAX)
                                   : NULL;
    if (same)
        *same = added;
}

/* ---- estimates -------------------------------------------------------------------------------- */

static double value_of (const sample *of, size_t offset)
{
    return (double)*(const uint64_t *)(const void *)((const char *)of + offset);
}

/* Fit one member of the samples by least squares. */
static trend fit (const kind *of, size_t offset)
{
    const size_t n = pxi_min (of->n, MODEL_RECENT);
    trend found = {0};
    double xx = 0, xy = 0, yy = 0;
    for (size_t i = 0; i < n; i++) {
        const double value = value_of (&of->recent[i], offset);
        found.mean += value / (double)n;
        found.most = value > found.most ? value : found.most;
    }
    for (size_t i = 0; i < n; i++) {
        const double x = (double)of->recent[i].size_bytes - of->mean_bytes;
        const double y = value_of (&of->recent[i], offset) - found.mean;
        xx += x * x;
        xy += x * y;
        yy += y * y;
    }
    /* Sizes that hardly differ, such as those of small arguments, explain nothing beyond their own range. */
    const bool do_vary = xx > (double)n * of->mean_bytes * of->mean_bytes / 100;
    found.is_linear =
        n >= LINE_POINTS_MIN && do_vary && xy > 0 && xy * xy >= EXPLAINED_MIN * xx * yy;
    found.slope = found.is_linear ? xy / xx : 0;
    for (size_t i = 0; i < n; i++) {
        const double above = value_of (&of->recent[i], offset) - found.mean -
                             found.slope * ((double)of->recent[i].size_bytes - of->mean_bytes);
        found.excess = above > found.excess ? above : found.excess;
    }
    return found;
}

/* Many short tasks must not pay for a fit each, so a full ring is fitted only after each eighth of it, or after a
 * measurement beyond the others. */
static void refit (kind *of)
{
    const size_t n = pxi_min (of->n, MODEL_RECENT);
    bool is_due = of->n - of->n_fitted > (of->n > MODEL_RECENT ? MODEL_RECENT / 8 : 0);
    for (uint64_t i = of->n_fitted; !is_due && i < of->n; i++)
        is_due = (double)of->recent[i % MODEL_RECENT].memory_mib > of->memory.most;
    if (!is_due)
        return;
    of->n_fitted = of->n;
    of->mean_bytes = of->most_bytes = 0;
    for (size_t i = 0; i < n; i++) {
        const double size = (double)of->recent[i].size_bytes;
        of->mean_bytes += size / (double)n;
        of->most_bytes = size > of->most_bytes ? size : of->most_bytes;
    }
    of->memory = fit (of, offsetof (sample, memory_mib));
    of->run = fit (of, offsetof (sample, run_ns));
    of->cpus = fit (of, offsetof (sample, cpus));
}

static uint32_t clamp (double value)
{
    return value < 0 ? 0 : value < UINT32_MAX / 4 ? (uint32_t)value : UINT32_MAX / 4;
}

static double predict (const kind *of, const trend *by, uint64_t size_bytes)
{
    return by->mean + by->slope * ((double)size_bytes - of->mean_bytes);
}

static estimate estimate_by_kind (kind *of, uint64_t size_bytes)
{
    refit (of);
    const double usual_mib = predict (of, &of->memory, size_bytes);
    const bool is_unlike =
        size_bytes > LARGER_MIN && (double)size_bytes > LARGER_FACTOR * of->most_bytes;
    estimate found = {.usual_mib = clamp (usual_mib + 0.5),
                      .high_mib = clamp (usual_mib + of->memory.excess + 0.5),
                      /* Rounded down, since too many CPUs would leave some idle. */
                      .cpus = clamp (of->cpus.mean + 0.25),
                      .run_ms = clamp (predict (of, &of->run, size_bytes) / MS)};
    if (of->memory.is_linear)
        found.flags = ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC;
    else if (of->n >= MODEL_KNOWN && !is_unlike)
        found.flags = ESTIMATE_IS_KNOWN;
    return found;
}

estimate model_estimate (model *of, const pxi_learned_row *wanted)
{
    char key[KEY_SIZE];
    kind *its = table_find (&of->kinds, wanted->kind);
    const sample *same =
        its && wanted->input ? table_find (&of->inputs, key_of (wanted, key)) : NULL;
    estimate found = {0};
    if (same && same->order > its->dropped_order && same->size_bytes == wanted->size_bytes) {
        const uint32_t mib = clamp ((double)same->memory_mib * (1 + 1.0 / MARGIN_PART));
        found = (estimate){.flags = ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC,
                           .usual_mib = mib,
                           .high_mib = mib,
                           .cpus = clamp ((double)same->cpus),
                           .run_ms = clamp ((double)same->run_ns / MS)};
        found.flags |= same->order <= of->n_saved ? ESTIMATE_IS_SAVED : 0;
    } else if (its) {
        found = estimate_by_kind (its, wanted->size_bytes);
        if (of->n_saved && its->n_new < pxi_min (its->n, MODEL_RECENT))
            found.flags |= ESTIMATE_IS_SAVED;
    }
    found.kind = (uint32_t)pxi_checksum (wanted->kind, strlen (wanted->kind));
    if (its && (found.flags & ESTIMATE_IS_SAVED) && its->n_new < MODEL_KNOWN)
        found.flags |= ESTIMATE_IS_UNCONFIRMED;
    else if ((found.flags & ESTIMATE_IS_KNOWN) && found.run_ms >= MODEL_RESERVED_MS &&
             (found.usual_mib >= MODEL_RESERVED_MIB || found.cpus > 1))
        found.flags |= ESTIMATE_RESERVES;
    return found;
}

/* The host kills its largest task, which need not be the one that was misjudged. So only a second kill doubles. */
estimate model_raise (const estimate *before, uint64_t used_mib)
{
    estimate raised = *before;
    const double factor = before->flags & ESTIMATE_WAS_KILLED ? 2 : 1;
    raised.usual_mib = raised.high_mib = (uint32_t)pxi_max (
        pxi_max (clamp (1.25 * (double)used_mib), clamp (factor * before->high_mib)),
        MODEL_RESERVED_MIB);
    raised.flags =
        ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC | ESTIMATE_RESERVES | ESTIMATE_WAS_KILLED;
    return raised;
}

/* ---- all measurements ------------------------------------------------------------------------- */

static int by_order (const void *a, const void *b)
{
    const sample *left = a, *right = b;
    return (left->order > right->order) - (left->order < right->order);
}

bool model_list (const model *of, pxi_learned *learned)
{
    size_t n = 0;
    const size_t n_max = of->inputs.n + of->kinds.n * MODEL_RECENT + 1;
    sample *all = calloc (n_max, sizeof *all);
    *learned = (pxi_learned){.rows = all ? calloc (n_max, sizeof *learned->rows) : NULL};
    if (!all || !learned->rows) {
        free (all);
        return false;
    }
    TABLE_EACH (const sample, one, &of->inputs) {
        const kind *its = table_find (&of->kinds, one->kind);
        if (one->order > its->dropped_order)
            all[n++] = *one;
    }
    TABLE_EACH (const kind, one, &of->kinds) {
        for (size_t i = 0; i < pxi_min (one->n, MODEL_RECENT); i++)
            all[n++] = one->recent[i];
    }
    qsort (all, n, sizeof *all, by_order);
    for (const sample *at = all; at < all + n; at++) {
        if (at > all && at[-1].order == at->order)
            continue;
        pxi_learned_row *row = &learned->rows[learned->n++];
        *row = (pxi_learned_row){.input = at->input,
                                 .size_bytes = at->size_bytes,
                                 .count = 1,
                                 .run_ns = at->run_ns,
                                 .memory_mib = at->memory_mib,
                                 .cpus = at->cpus};
        pxi_format (row->kind, sizeof row->kind, "%s", at->kind);
    }
    free (all);
    return true;
}

void model_clear (model *of)
{
    table_clear (&of->kinds);
    table_clear (&of->inputs);
}
