/* The range of a data-parallel branch: what its chunks are as bytes, and what comes of their results. Who does a
 * chunk, and how large it is, is chunks.c's.
 *
 * A chunk in a slot of this pool is done in place: the implementation reads what was bound, and writes where its
 * results belong. Slices that do not begin at a multiple of 16 are copied, and all of an input that shares memory
 * with an output, before anything is written. What goes elsewhere is copied when it is cut, by whoever cuts it.
 *
 * Results are taken on the owner's stack. Of what devices did, the first chunk of each and one of many are
 * done again in part, in C: where they differ, all that this device did is done again by others.
 *
 * If the kernel requires a work-group size, the plan's granule consists of whole groups. Every chunk, in C or on a
 * device, therefore starts at a group boundary, counted from the start of the range. So does every sample.
 *
 * A reduced output has one element for each chunk, which are folded when all are done, in the order of their indices:
 * so a device that turns out wrong has left nothing in a total. Where chunks begin and end depends on who was
 * fast, and with it the last bits of a sum; its order does not. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "base/sized.h"
#include "device/group.h"
#include "device/range.h"
#include "exec/branch.h"
#include "exec/kernel/kernel.h"
#include "exec/pool.h"
#include "exec/range.h"
#include "exec/reuse.h"

enum {
    ALIGNMENT = 16,
    LINE = 64,         /* chunks share none, where the range is long enough */
    GRANULES_MIN = 64, /* for that, and to be cut */
};
#define SAMPLE_NS UINT64_C (1000000)   /* of computing in C, about */
#define EXPENSIVE_NS (200 * SAMPLE_NS) /* for one work group: longer than a preemption */

typedef struct range_run {
    pxi_range range; /* first: what chunks.c has of it */
    const px_range_def *def;
    px_bind binds[PX_ARGS_MAX]; /* `in` of a copy where it shares memory with an output */
    void *copies[PX_ARGS_MAX];
    px_task *task;
    uint64_t begin, end;
    uint64_t group_items; /* work items at whose multiples chunks start */
    const void *common;
    pxi_range_view common_view;
    uint64_t folded_size;                /* of one of each reduced output, aligned */
    uint64_t folded_places[PX_ARGS_MAX]; /* in it */
    char *folded;                        /* of each chunk, by its index */
    uint64_t n_folded;
    uint64_t input_bytes, result_bytes; /* for each index */
    uint64_t reduced_bytes;             /* one element of every reduced output */
} range_run;

/* ---- one chunk, in C ------------------------------------------------------------------------- */

typedef struct chunk_parts {
    pxi_range_view common, in, out;
    const void *common_bytes, *in_bytes;
    void *out_bytes;
} chunk_parts;

/* Inputs are read only by promise of the implementation, as any task's are. */
static void point_to (const px_range_def *def, chunk_parts *parts, void **args, uint64_t *sizes)
{
    for (uint32_t i = 0; i < def->n_args; i++) {
        const px_arg *arg = &def->args[i];
        bool common = pxi_range_arg_is_common (arg), out = pxi_range_arg_is_out (arg);
        const pxi_range_view *view = common ? &parts->common : out ? &parts->out : &parts->in;
        const void *bytes = common ? parts->common_bytes : out ? parts->out_bytes : parts->in_bytes;
        args[i] = (char *)(uintptr_t)bytes + view->offsets[i];
        sizes[i] = view->sizes[i];
    }
}

static px_err take_parts (px_task *task, const px_range_def *def, const void *input,
                          size_t input_size, chunk_parts *parts)
{
    char why[PX_WHY_SIZE];
    size_t common_size;
    parts->in_bytes = input;
    parts->common_bytes = px_task_shared (task, &common_size);
    if (!pxi_range_def_is_valid (def, why) ||
        !pxi_range_common_parse (def, parts->common_bytes, common_size, &parts->common, why) ||
        !pxi_range_input_parse (def, input, input_size, &parts->in, why))
        return px_task_fail_at (task, "", 0, "%s", why);
    if (!pxi_range_result_layout (def, parts->in.begin, parts->in.end, 1, &parts->out))
        return px_task_fail_at (
            task, "", 0,
            "the outputs of range task '%s' are too large: use fewer or smaller elements per index",
            def->name);
    px_err err = px_task_result (task, parts->out.size, &parts->out_bytes);
    if (err == PX_OK)
        pxi_range_put_head (&parts->out, parts->out_bytes);
    return err;
}

px_err px_range_run (px_task *task, const px_range_def *def, const void *input, size_t input_size)
{
    chunk_parts parts;
    void *args[PX_ARGS_MAX];
    uint64_t sizes[PX_ARGS_MAX];
    px_err err = take_parts (task, def, input, input_size, &parts);
    if (err != PX_OK)
        return err;
    point_to (def, &parts, args, sizes);
    px_chunk chunk = {parts.in.begin, parts.in.end, parts.in.end - parts.in.begin, args, sizes};
    for (uint32_t i = 0; i < def->n_args; i++) {
        if (def->args[i].kind == PX_ARG_BEGIN || def->args[i].kind == PX_ARG_COUNT) {
            args[i] = def->args[i].kind == PX_ARG_BEGIN ? &chunk.begin : &chunk.n;
            sizes[i] = sizeof (uint64_t);
        }
    }
    return def->run (task, &chunk);
}

/* ---- a part of the range, in C, where it lies ------------------------------------------------ */

typedef struct run_parts {
    void *args[PX_ARGS_MAX];
    uint64_t sizes[PX_ARGS_MAX];
    void *copies[PX_ARGS_MAX]; /* of slices that are not aligned */
} run_parts;

static char *slice (const range_run *run, uint32_t arg, uint64_t begin)
{
    const px_arg *def = &run->def->args[arg];
    const px_bind *bind = &run->binds[arg];
    const char *bytes = def->kind == PX_ARG_IN ? bind->in : bind->out;
    return (char *)(uintptr_t)bytes + (begin - run->begin) * def->elements * def->element_size;
}

static bool point_to_slice (const range_run *run, uint32_t arg, uint64_t begin, run_parts *parts)
{
    char *bytes = slice (run, arg, begin);
    parts->args[arg] = bytes;
    if ((uintptr_t)bytes % ALIGNMENT == 0)
        return true;
    parts->args[arg] = parts->copies[arg] = malloc (parts->sizes[arg] + 1);
    if (parts->copies[arg] && run->def->args[arg].kind == PX_ARG_IN)
        memcpy (parts->copies[arg], bytes, parts->sizes[arg]);
    return parts->copies[arg] != NULL;
}

/* Outputs go to `out`, laid out as the view says; without one they go where they belong, and what is
 * reduced to `folded`. */
static bool point_to_parts (const range_run *run, px_chunk *chunk, const pxi_range_view *view,
                            char *out, char *folded, run_parts *parts)
{
    *parts = (run_parts){0};
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        const px_arg *arg = &run->def->args[i];
        parts->sizes[i] = arg->element_size;
        if (arg->kind == PX_ARG_BEGIN || arg->kind == PX_ARG_COUNT) {
            parts->args[i] = arg->kind == PX_ARG_BEGIN ? &chunk->begin : &chunk->n;
        } else if (pxi_range_arg_is_common (arg)) {
            parts->args[i] = (char *)(uintptr_t)run->common + run->common_view.offsets[i];
            parts->sizes[i] = run->common_view.sizes[i];
        } else if (view && pxi_range_arg_is_out (arg)) {
            parts->args[i] = out + view->offsets[i];
            parts->sizes[i] = view->sizes[i];
        } else if (arg->kind == PX_ARG_REDUCED) {
            parts->args[i] = folded + run->folded_places[i];
        } else {
            parts->sizes[i] = chunk->n * arg->elements * arg->element_size;
            if (!point_to_slice (run, i, chunk->begin, parts))
                return false;
        }
    }
    return true;
}

static px_err run_part (const range_run *run, px_task *task, uint64_t begin, uint64_t end,
                        const pxi_range_view *view, char *out, char *folded)
{
    run_parts parts;
    px_chunk chunk = {begin, end, end - begin, parts.args, parts.sizes};
    px_err err = PX_ENOMEM;
    if (point_to_parts (run, &chunk, view, out, folded, &parts))
        err = run->def->run (task, &chunk);
    for (uint32_t i = 0; i < run->def->n_args && err == PX_OK; i++) {
        if (parts.copies[i] && run->def->args[i].kind == PX_ARG_OUT)
            memcpy (slice (run, i, begin), parts.copies[i], parts.sizes[i]);
    }
    for (uint32_t i = 0; i < PX_ARGS_MAX; i++)
        free (parts.copies[i]);
    return err;
}

/* The task of a chunk in place: its result is what is reduced. */
static px_err run_here (px_task *task, const void *input, size_t input_size)
{
    const range_run *run = (const range_run *)task->item->branch->range;
    uint64_t ends[2];
    void *folded;
    memcpy (ends, input, sizeof ends);
    px_err err = px_task_result (task, run->folded_size, &folded);
    return err == PX_OK ? run_part (run, task, ends[0], ends[1], NULL, NULL, folded) : err;
}

/* ---- results are folded ---------------------------------------------------------------------- */

static void fold (const px_arg *arg, void *total, const char *partials, uint64_t n)
{
    memcpy (total, partials, arg->element_size);
    for (uint64_t i = 1; i < n; i++)
        arg->reduce (total, partials + i * arg->element_size, arg->element_size);
}

static char *folded_of (range_run *run, uint64_t chunk)
{
    if (chunk >= run->n_folded) {
        uint64_t n = 2 * chunk + 64;
        char *folded = realloc (run->folded, n * run->folded_size);
        if (!folded)
            return NULL;
        run->folded = folded;
        run->n_folded = n;
    }
    return run->folded + chunk * run->folded_size;
}

static int by_begin (const void *a, const void *b)
{
    const pxi_cut_chunk *left = *(const pxi_cut_chunk *const *)a,
                        *right = *(const pxi_cut_chunk *const *)b;
    return left->begin < right->begin ? -1 : left->begin > right->begin;
}

static void fold_chunk (const range_run *run, uint64_t chunk)
{
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        const px_arg *arg = &run->def->args[i];
        if (arg->kind == PX_ARG_REDUCED)
            arg->reduce (run->binds[i].out,
                         run->folded + chunk * run->folded_size + run->folded_places[i],
                         arg->element_size);
    }
}

/* When all is done: nobody else is in the cut. */
static px_err fold_chunks (const range_run *run)
{
    const pxi_cut *cut = &run->range.cut;
    if (!run->folded_size || !cut->n_chunks)
        return PX_OK;
    const pxi_cut_chunk **done = malloc (cut->n_chunks * sizeof *done);
    if (!done)
        return PX_ENOMEM;
    uint32_t n = 0;
    for (uint32_t i = 0; i < cut->n_chunks; i++) {
        if (cut->chunks[i].state == PXI_CUT_DONE)
            done[n++] = &cut->chunks[i];
    }
    qsort (done, n, sizeof *done, by_begin);
    for (uint32_t i = 0; i < n; i++)
        fold_chunk (run, (uint64_t)(done[i] - cut->chunks));
    free (done);
    return PX_OK;
}

/* ---- what devices did, compared with C ------------------------------------------------------- */

typedef struct range_result {
    uint64_t begin, end;
    pxi_who who;
    const char *bytes;
    pxi_range_view view;
} range_result;

/* The n work items from `first` on. True: the argument is the same. */
static bool is_same (const range_run *run, const range_result *result, uint32_t i, uint64_t first,
                     uint64_t n, const char *c, uint64_t c_size, uint64_t *element)
{
    const px_arg *arg = &run->def->args[i];
    const char *theirs = result->bytes + result->view.offsets[i];
    void *total = NULL;
    if (arg->kind == PX_ARG_REDUCED) {
        total = malloc (arg->element_size);
        if (!total)
            return true;
        fold (arg, total, theirs + first * arg->element_size, n);
        theirs = total;
    } else {
        theirs += first * run->def->items_elements * arg->elements * arg->element_size;
    }
    *element = pxi_range_compare (arg, theirs, c, c_size);
    free (total);
    return *element == UINT64_MAX;
}

/* Where C cannot do it, there is nothing to compare with. */
static bool are_same (range_run *run, const range_result *result, uint64_t first, uint64_t n,
                      char why[PX_WHY_SIZE])
{
    uint64_t each = run->def->items_elements, element;
    uint64_t begin = result->begin + first * each, end = begin + n * each;
    pxi_range_view view;
    end = end < result->end ? end : result->end;
    n = pxi_range_items (run->def, end - begin);
    if (!pxi_range_result_layout (run->def, begin, end, 1, &view))
        return true;
    char *c = malloc (view.size);
    bool same = true;
    bool computed = c && run_part (run, run->task, begin, end, &view, c, NULL) == PX_OK;
    for (uint32_t i = 0; i < run->def->n_args && computed && same; i++) {
        if (!pxi_range_arg_is_out (&run->def->args[i]))
            continue;
        same = is_same (run, result, i, first, n, c + view.offsets[i], view.sizes[i], &element);
        if (!same)
            snprintf (
                why, PX_WHY_SIZE,
                "device %u and the C implementation disagree on output argument %u of range task "
                "'%s', at element %" PRIu64 " of the indices [%" PRIu64 ", %" PRIu64
                "): correct the code, or allow for rounding with the argument's tolerance",
                result->who.device, i + 1, run->def->name, element, begin, end);
    }
    free (c);
    return same;
}

/* Return the work items that are compared together. The items of a group may pool their partial results, also in a
 * kernel that accepts any group size. */
static uint64_t sample_items (const range_run *run)
{
    const char *source = run->def->source;
    bool may_pool = run->folded_size && source && strstr (source, "barrier");
    return run->group_items == 1 && may_pool ? PXI_GROUP_DEFAULT : run->group_items;
}

/* Compare single work groups to learn their cost, and then as many more as there is time for. The first may have been
 * preempted or have met cold pages, so a second one is timed, too, unless groups are plainly expensive. */
static bool is_sample_right (range_run *run, const range_result *result, char why[PX_WHY_SIZE])
{
    uint64_t each = sample_items (run);
    uint64_t n_groups = (pxi_range_items (run->def, result->end - result->begin) + each - 1) / each;
    uint64_t chance = result->begin, took_ns = UINT64_MAX;
    for (int i = 0; i < 2 && (!i || took_ns < EXPENSIVE_NS); i++) {
        const uint64_t began_ns = pxi_clock_ns ();
        chance = pxi_mix64 (chance);
        if (!are_same (run, result, chance % n_groups * each, each, why))
            return false;
        took_ns = pxi_min (took_ns, pxi_clock_ns () - began_ns);
    }
    uint64_t more = took_ns < SAMPLE_NS ? SAMPLE_NS / (took_ns + 1) : 0;
    more = more < n_groups ? more : n_groups;
    return !more || are_same (run, result, pxi_mix64 (chance) % (n_groups - more + 1) * each,
                              more * each, why);
}

/* An incomplete last group is always compared, because its padding work items can change the results of the others. */
static bool is_believed (range_run *run, const range_result *result, char why[PX_WHY_SIZE])
{
    uint64_t n_items = pxi_range_items (run->def, result->end - result->begin);
    uint64_t n_rest = n_items % run->group_items;
    if (n_rest && !are_same (run, result, n_items - n_rest, n_rest, why))
        return false;
    return !pxi_range_is_sampled (&run->range, &result->who) || is_sample_right (run, result, why);
}

/* ---- what comes back ------------------------------------------------------------------------- */

/* A device has partials for each work item, C one for all. */
static bool parse (const range_run *run, const pxi_item *item, range_result *result)
{
    uint64_t n_items = pxi_range_items (run->def, result->end - result->begin);
    result->bytes = item->result ? pxi_bytes_data (item->result) : item->inline_result;
    return pxi_range_result_parse (run->def, result->begin, result->end, result->bytes,
                                   item->result_size, &result->view) &&
           (!result->who.device || result->view.n_partials == n_items);
}

static void take_parts_of (range_run *run, const range_result *result, char *folded)
{
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        const px_arg *arg = &run->def->args[i];
        const char *part = result->bytes + result->view.offsets[i];
        if (arg->kind == PX_ARG_OUT)
            memcpy (slice (run, i, result->begin), part, result->view.sizes[i]);
        if (arg->kind == PX_ARG_REDUCED)
            fold (arg, folded + run->folded_places[i], part, result->view.n_partials);
    }
}

static px_err take_result (range_run *run, const pxi_item *item, range_result *result, char *folded)
{
    char why[PX_WHY_SIZE];
    bool parsed = parse (run, item, result);
    if (!result->who.device && !parsed)
        return px_task_fail_at (run->task, "", 0,
                                "received a malformed result (%zu bytes) of range task '%s': "
                                "please report this as a bug",
                                item->result_size, run->def->name);
    if (!parsed)
        snprintf (why, sizeof why,
                  "device %u returned a malformed result (%zu bytes) of range task '%s': please "
                  "report this as a bug",
                  result->who.device, item->result_size, run->def->name);
    if (!parsed ||
        (pxi_range_can_compare (&run->range, &result->who) && !is_believed (run, result, why)))
        pxi_range_tell_wrong (&run->range, &result->who, why);
    else
        take_parts_of (run, result, folded);
    return PX_OK;
}

static px_err take_chunk (pxi_range *range, const pxi_item *item)
{
    range_run *run = (range_run *)range;
    pxi_cut_chunk chunk;
    if (item->code != PX_OK || item->back)
        return PX_OK; /* the join tells it, with its chain; or another does it */
    pxi_chunk_read (run->task->fiber->pool, range, item->index, &chunk);
    if (chunk.state != PXI_CUT_DONE)
        return PX_OK; /* by a device that is not believed any more */
    char *folded = run->folded_size ? folded_of (run, item->index) : NULL;
    if (run->folded_size && !folded)
        return PX_ENOMEM;
    if (!item->input_bytes) { /* done in place */
        if (folded)
            memcpy (folded, item->result ? pxi_bytes_data (item->result) : item->inline_result,
                    run->folded_size);
        return PX_OK;
    }
    range_result result = {.begin = chunk.begin, .end = chunk.end, .who = chunk.who};
    return take_result (run, item, &result, folded);
}

/* ---- what goes ------------------------------------------------------------------------------- */

/* Zeroed: what is between the parts is sent, too. */
static px_err make_common (const range_run *run, void **common, size_t *size)
{
    const px_range_def *def = run->def;
    uint64_t sizes[PX_ARGS_MAX];
    pxi_range_view view;
    for (uint32_t i = 0; i < def->n_args; i++)
        sizes[i] = run->binds[i].size;
    if (!pxi_range_common_layout (def, sizes, &view))
        return PX_ETOOBIG;
    *common = calloc (1, view.size);
    *size = view.size;
    if (!*common)
        return PX_ENOMEM;
    pxi_range_put_head (&view, *common);
    for (uint32_t i = 0; i < def->n_args; i++) {
        if (view.sizes[i])
            memcpy ((char *)*common + view.offsets[i], run->binds[i].in, view.sizes[i]);
    }
    return PX_OK;
}

/* Between its parts zeros go, too. */
static pxi_bytes *make_input (const pxi_range *range, uint64_t begin, uint64_t end,
                              uint32_t *n_names)
{
    const range_run *run = (const range_run *)range;
    pxi_range_view view;
    if (!pxi_range_input_layout (run->def, begin, end, &view))
        return NULL;
    pxi_bytes *bytes = pxi_bytes_new (view.size);
    if (!bytes)
        return NULL;
    char *input = pxi_bytes_data (bytes);
    uint64_t filled = 2 * sizeof (uint64_t);
    pxi_range_put_head (&view, input);
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        if (!view.sizes[i])
            continue;
        memset (input + filled, 0, view.offsets[i] - filled);
        memcpy (input + view.offsets[i], slice (run, i, begin), view.sizes[i]);
        filled = view.offsets[i] + view.sizes[i];
    }
    return bytes;
}

static uint64_t fit (uint64_t most, uint64_t bytes, uint64_t common, uint64_t each)
{
    uint64_t n = bytes <= common ? 0 : each ? (bytes - common) / each : UINT64_MAX;
    return n < most ? n : most;
}

/* Indices that a chunk may have so that its bytes pass, and lie beside another's on a device. */
static uint64_t most_for (const pxi_range *range, const pxi_cmd_take *take)
{
    const range_run *run = (const range_run *)range;
    const pxi_pool *pool = run->task->fiber->pool;
    uint64_t items = range->def->items_elements;
    uint64_t heads = ALIGNMENT * (PX_ARGS_MAX + 2), reduced = heads + run->reduced_bytes;
    uint64_t result = run->result_bytes;
    if (take->who.device) /* one for each work item, the last of which may be a part of one */
        result += (run->reduced_bytes + items - 1) / items;
    uint64_t most = fit (UINT64_MAX, pool->config.input_size_max, heads, run->input_bytes);
    most = fit (most, pool->config.result_size_max, reduced, result);
    if (take->memory_bytes)
        most = fit (most, take->memory_bytes, run->common_view.size + 2 * (heads + reduced),
                    2 * (run->input_bytes + result));
    return most;
}

static bool has_same_inputs (const pxi_range *a, const pxi_range *b)
{
    const range_run *x = (const range_run *)a, *y = (const range_run *)b;
    if (x->begin != y->begin || x->end != y->end)
        return false;
    for (uint32_t i = 0; i < a->def->n_args; i++) {
        size_t size = x->binds[i].size;
        if (a->def->args[i].kind == PX_ARG_IN &&
            (size != y->binds[i].size || memcmp (x->binds[i].in, y->binds[i].in, size)))
            return false;
    }
    return true;
}

static void name (const pxi_range *range, char *text, size_t size)
{
    const range_run *run = (const range_run *)range;
    pxi_format (text, size, "%.31s (indices %" PRIu64 " to %" PRIu64 ")", range->def->name,
                run->begin, run->end);
}

/* ---- the branch ------------------------------------------------------------------------------ */

static bool bind_is_right (const px_arg *arg, const px_bind *bind, uint64_t n)
{
    uint64_t each = arg->element_size;
    switch (arg->kind) {
    case PX_ARG_SHARED:
        return (bind->in || !bind->size) && bind->size % each == 0;
    case PX_ARG_VALUE:
        return bind->in && bind->size == each;
    case PX_ARG_REDUCED:
        return bind->out && bind->size == each;
    case PX_ARG_IN:
    case PX_ARG_OUT:
        each *= arg->elements;
        return (!n || (arg->kind == PX_ARG_IN ? bind->in != NULL : bind->out != NULL)) &&
               bind->size % each == 0 && bind->size / each == n;
    default:
        return true;
    }
}

static px_element element_of (const px_arg *arg)
{
    if (arg->kind == PX_ARG_BEGIN || arg->kind == PX_ARG_COUNT || arg->number == PX_NUMBER_INTEGER)
        return PX_ELEMENT_INTEGER;
    return arg->kind == PX_ARG_VALUE && arg->number ? PX_ELEMENT_REAL : PX_ELEMENT_OTHER;
}

/* Check the types of the values against the kernel. A task that is not registered is refused later. */
static px_err check_values (px_task *task, const px_range_def *def)
{
    pxi_pool *pool = task->fiber->pool;
    char why[PX_WHY_SIZE];
    if (!def->source || pxi_pool_task_index (pool, def->function) < 0)
        return PX_OK;
    const pxi_signature *signature = pxi_kernel_signature (pool, def);
    px_err err = signature ? PX_OK : PX_ENOMEM;
    for (uint32_t i = 0; i < def->n_args && err == PX_OK; i++)
        err = pxi_signature_check_scalar (signature, i, def->n_args, element_of (&def->args[i]),
                                          def->args[i].element_size, why);
    if (err == PX_EINVAL)
        px_task_fail_at (task, "", 0, "range task '%s': %s", def->name, why);
    return err;
}

static px_err check (px_task *task, const px_range_def *def, uint64_t n, const px_bind *binds,
                     uint32_t n_binds)
{
    char why[PX_WHY_SIZE];
    if (!pxi_range_def_is_valid (def, why)) {
        px_task_fail_at (task, "", 0, "%s", why);
        return PX_EINVAL;
    }
    if (pxi_range_def_is_kernel (def)) {
        px_task_fail_at (task, "", 0, "'%s' is a PX_KERNEL (): run it with px_kernel_launch ()",
                         def->name);
        return PX_EINVAL;
    }
    if (n_binds != def->n_args || !binds) {
        px_task_fail_at (task, "", 0, "range task '%s' takes %u arguments, but the call passes %u",
                         def->name, def->n_args, n_binds);
        return PX_EINVAL;
    }
    for (uint32_t i = 0; i < n_binds; i++) {
        if (bind_is_right (&def->args[i], &binds[i], n))
            continue;
        px_task_fail_at (
            task, "", 0,
            "argument %u of range task '%s' has %zu bytes, which does not match a range of %llu "
            "indices: check the buffer's size and its elements per index",
            i + 1, def->name, binds[i].size, (unsigned long long)n);
        return PX_EINVAL;
    }
    return check_values (task, def);
}

static bool overlap (const px_bind *in, const px_bind *out)
{
    uintptr_t a = (uintptr_t)in->in, b = (uintptr_t)out->out;
    return in->size && a < b + out->size && b < a + in->size;
}

/* An input that is written to is read before: chunks may be done in any order, and twice. */
static px_err copy_overlapping (range_run *run)
{
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        bool shares = false;
        for (uint32_t k = 0; k < run->def->n_args && run->def->args[i].kind == PX_ARG_IN; k++)
            shares |= pxi_range_arg_is_out (&run->def->args[k]) &&
                      overlap (&run->binds[i], &run->binds[k]);
        if (!shares)
            continue;
        run->copies[i] = malloc (run->binds[i].size);
        if (!run->copies[i])
            return PX_ENOMEM;
        memcpy (run->copies[i], run->binds[i].in, run->binds[i].size);
        run->binds[i].in = run->copies[i];
    }
    return PX_OK;
}

static bool is_whole (const range_run *run, uint64_t n, uint64_t size)
{
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        const px_arg *arg = &run->def->args[i];
        bool sliced = arg->kind == PX_ARG_IN || arg->kind == PX_ARG_OUT;
        if (sliced && n * arg->elements * arg->element_size % size)
            return false;
    }
    return true;
}

/* Whole groups of `n_items` work items; aligned slices, and lines of their own, where there are enough for that. */
static uint64_t granule_for (const range_run *run, uint64_t n_items, uint64_t least)
{
    uint64_t n = run->end - run->begin, each = n_items * run->def->items_elements, granule = each;
    if (least > each)
        granule = least > UINT64_MAX - each ? least : (least + each - 1) / each * each;
    while (!is_whole (run, granule, LINE) && granule <= n / (2 * GRANULES_MIN))
        granule *= 2;
    return granule;
}

static void measure_bytes (range_run *run)
{
    for (uint32_t i = 0; i < run->def->n_args; i++) {
        const px_arg *arg = &run->def->args[i];
        uint64_t each = (uint64_t)arg->elements * arg->element_size;
        if (arg->kind == PX_ARG_IN)
            run->input_bytes += each;
        else if (arg->kind == PX_ARG_OUT)
            run->result_bytes += each;
        if (arg->kind != PX_ARG_REDUCED)
            continue;
        run->reduced_bytes += arg->element_size;
        run->folded_places[i] = run->folded_size;
        run->folded_size += (arg->element_size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    }
}

/* The branch has the only copy of what is common. */
static px_err open_branch (range_run *run, const char *point, int32_t number)
{
    void *common;
    size_t size;
    px_err err = make_common (run, &common, &size);
    if (err != PX_OK)
        return err;
    err = pxi_range_open (&run->range, run->task, point, number, common, size);
    free (common);
    if (err != PX_OK)
        return err;
    run->common = pxi_bytes_data (run->range.branch->shared);
    bool parsed = pxi_range_common_parse (run->def, run->common, size, &run->common_view, NULL);
    PXI_ASSERT (parsed);
    return PX_OK;
}

static px_err prepare (range_run *run, const px_bind *binds, uint64_t least)
{
    pxi_range *range = &run->range;
    const px_range_def *def = run->def;
    static const pxi_range_ops ops = {run_here,   make_input,      most_for,
                                      take_chunk, has_same_inputs, name};
    range->def = def;
    range->ops = &ops;
    memcpy (run->binds, binds, def->n_args * sizeof *binds);
    measure_bytes (run);
    run->group_items =
        def->source ? pxi_group_items (def->source, strlen (def->source), def->options, def->kernel)
                    : 1;
    if (!run->group_items)
        return PX_ENOMEM;
    pxi_range_init (range, run->begin, run->end, granule_for (run, run->group_items, least));
    range->cut.plan.trial_unit = granule_for (run, 1, least);
    return copy_overlapping (run);
}

static void range_free (range_run *run)
{
    pxi_cut_fini (&run->range.cut);
    for (uint32_t i = 0; i < PX_ARGS_MAX; i++)
        free (run->copies[i]);
    free (run->folded);
    free (run);
}

/* False: they are not valid. */
static bool copy_options (const px_range_options *given, px_range_options *options)
{
    *options = (px_range_options)PX_RANGE_OPTIONS_INIT;
    if (!given)
        return true;
    if (!PXI_HAS (given, least) || given->size > PXI_SIZED_MAX)
        return false;
    pxi_sized_copy (options, sizeof *options, given, given->size);
    return true;
}

px_err px_range_branch (px_task *task, const char *point, const px_range_def *def, uint64_t begin,
                        uint64_t end, const px_bind *binds, uint32_t n_binds,
                        const px_range_options *given)
{
    px_range_options options;
    if (begin > end || !copy_options (given, &options))
        return PX_EINVAL;
    px_err err = check (task, def, end - begin, binds, n_binds);
    if (err != PX_OK)
        return err;
    pxi_cycle_maybe_look (task);
    range_run *run = calloc (1, sizeof *run);
    if (!run)
        return PX_ENOMEM;
    run->def = def;
    run->task = task;
    run->begin = begin;
    run->end = end;
    err = prepare (run, binds, options.least);
    if (err == PX_OK)
        err = open_branch (run, point, options.number);
    if (err == PX_OK)
        err = pxi_branch_run_range (run->range.branch, &run->range);
    if (err == PX_OK)
        err = fold_chunks (run);
    range_free (run);
    return err;
}
