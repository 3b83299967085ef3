/* Parallel for, map, map-reduce: all of them a branch with a reaction. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/branch.h>

#include "base/number.h"
#include "exec/branch.h"
#include "exec/convenience.h"
#include "exec/order.h"

enum { CHUNKS = 64, RANGE_WINDOW = 1024 };

static px_err accept_any (void *context, uint64_t index, const px_outcome *outcome)
{
    (void)context;
    (void)index;
    (void)outcome;
    return PX_OK;
}

typedef struct chunking {
    uint64_t begin, end, grain;
} chunking;

static void write_chunk (const void *context, uint64_t index, void *input)
{
    const chunking *all = context;
    const uint64_t at = all->begin + index * all->grain;
    const px_range chunk = {at, all->end - at < all->grain ? all->end : at + all->grain};
    memcpy (input, &chunk, sizeof chunk);
}

/* Return the grain that was given, or one that can be varied, unless its name is too long for "POINT.grain". */
static uint64_t choose_grain (px_task *task, const char *point, uint64_t n, uint64_t given)
{
    char name[64 + sizeof ".grain"];
    if (given || !n)
        return given ? given : 1;
    uint64_t standard = pxi_ceil (n, CHUNKS);
    int size = point ? snprintf (name, sizeof name, "%s.grain", point) : 0;
    bool fits = size > 0 && size < (int)sizeof name;
    return fits ? px_tunable (task, name, standard) : standard;
}

/* Join and close a branch that has all its subtasks, unless one could not be added. Return the first error. */
static px_err end_branch (px_branch branch, px_err err)
{
    pxi_branch_offer (branch);
    px_err joined = px_branch_join (branch);
    px_branch_close (branch);
    return err != PX_OK ? err : joined;
}

/* `order` NULL = the subtasks start in any order. */
static px_err open_branch (px_task *task, const char *point, const px_branch_options *options,
                           pxi_order *order, px_branch *branch)
{
    PX_TRY (pxi_branch_open (task, point, options, PXI_SHARE_LENT, branch));
    if (!order || pxi_order_init (order, pxi_branch_look_up (*branch)))
        return PX_OK;
    px_branch_close (*branch);
    return PX_ENOMEM;
}

static px_err for_chunks (px_task *task, const char *point, const chunking *all,
                          px_task_fn *function, const void *shared, size_t shared_size,
                          px_reaction_fn *reaction, void *reaction_context, pxi_order *order)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = reaction ? reaction : accept_any;
    options.react_context = reaction_context;
    options.subtasks_max = RANGE_WINDOW;
    options.shared = shared;
    options.shared_size = shared_size;
    PX_TRY (open_branch (task, point, &options, order, &branch));
    const uint64_t n = pxi_ceil (all->end - all->begin, all->grain);
    px_err err = PX_OK;
    pxi_branch_expect (branch, n, !reaction);
    for (uint64_t i = 0; err == PX_OK && i < n; i++) {
        px_range chunk;
        write_chunk (all, i, &chunk);
        err = px_branch_add (branch, function, &chunk, sizeof chunk);
    }
    return end_branch (branch, err);
}

px_err px_for (px_task *task, const char *point, uint64_t begin, uint64_t end, uint64_t grain,
               px_task_fn *function, const void *shared, size_t shared_size,
               px_reaction_fn *reaction, void *reaction_context)
{
    if (begin > end)
        return PX_EINVAL;
    const chunking all = {begin, end, choose_grain (task, point, end - begin, grain)};
    return for_chunks (task, point, &all, function, shared, shared_size, reaction, reaction_context,
                       NULL);
}

typedef struct map_results {
    px_task *task;
    char *results;
    size_t result_size;
} map_results;

static px_err store_result (void *context, uint64_t index, const px_outcome *outcome)
{
    map_results *map = context;
    if (outcome->code != PX_OK)
        return PX_OK; /* the join tells it, with its chain */
    if (outcome->bytes_size != map->result_size) {
        px_task_fail_at (map->task, "", 0,
                         "subtask %llu of the map returned %zu bytes, but the caller expects %zu: "
                         "use the same result type in the task and in its caller",
                         (unsigned long long)index, outcome->bytes_size, map->result_size);
        return PX_EFAILED;
    }
    memcpy (map->results + index * map->result_size, outcome->bytes, map->result_size);
    return PX_OK;
}

static px_err map_over (px_task *task, const char *point, px_task_fn *function, const void *items,
                        size_t item_size, size_t n_items, const px_branch_options *options,
                        pxi_order *order)
{
    px_branch branch;
    if (n_items && (!items || !item_size))
        return PX_EINVAL;
    px_err err = open_branch (task, point, options, order, &branch);
    if (err != PX_OK)
        return err;
    pxi_branch_expect (branch, n_items, true);
    for (size_t i = 0; err == PX_OK && i < n_items; i++)
        err = px_branch_add (branch, function, (const char *)items + i * item_size, item_size);
    return end_branch (branch, err);
}

px_err pxi_map_shared (px_task *task, const char *point, px_task_fn *function,
                       const pxi_mapping *of)
{
    if (of->n_items && !of->results)
        return PX_EINVAL;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = store_result;
    options.react_context = &(map_results){task, of->results, of->result_size};
    options.shared = of->shared;
    options.shared_size = of->shared_size;
    return map_over (task, point, function, of->items, of->item_size, of->n_items, &options, NULL);
}

px_err px_map (px_task *task, const char *point, px_task_fn *function, const void *items,
               size_t item_size, size_t n_items, void *results, size_t result_size)
{
    const pxi_mapping all = {.items = items,
                             .item_size = item_size,
                             .n_items = n_items,
                             .results = results,
                             .result_size = result_size};
    return pxi_map_shared (task, point, function, &all);
}

/* Ordered folding keeps what came too early until its turn. */
typedef struct folding {
    px_reduce_fn *reduce;
    void *total;
    bool ordered;
    uint64_t next;
    size_t n;
    struct early {
        void *bytes;
        size_t size;
        bool here;
    } * early;
} folding;

static void fold_early (folding *fold)
{
    while (fold->next < fold->n && fold->early[fold->next].here) {
        struct early *early = &fold->early[fold->next++];
        fold->reduce (fold->total, early->bytes, early->size);
        free (early->bytes);
        early->bytes = NULL;
    }
}

static px_err fold_result (void *context, uint64_t index, const px_outcome *outcome)
{
    folding *fold = context;
    if (outcome->code != PX_OK)
        return PX_OK;
    if (!fold->ordered || index == fold->next) {
        fold->reduce (fold->total, outcome->bytes, outcome->bytes_size);
        fold->next++;
        if (fold->ordered)
            fold_early (fold);
        return PX_OK;
    }
    struct early *early = &fold->early[index];
    early->bytes = malloc (outcome->bytes_size ? outcome->bytes_size : 1);
    if (!early->bytes)
        return PX_ENOMEM;
    memcpy (early->bytes, outcome->bytes, outcome->bytes_size);
    early->size = outcome->bytes_size;
    early->here = true;
    return PX_OK;
}

/* Free results that were not folded, which a failed branch may leave. */
static void free_early (folding *fold)
{
    for (size_t i = 0; fold->early && i < fold->n; i++)
        free (fold->early[i].bytes);
    free (fold->early);
}

static void write_item (const void *context, uint64_t index, void *input)
{
    const pxi_mapping *all = context;
    memcpy (input, (const char *)all->items + index * all->item_size, all->item_size);
}

px_err px_map_reduce (px_task *task, const char *point, px_task_fn *function, const void *items,
                      size_t item_size, size_t n_items, px_reduce_fn *reduce, void *total,
                      int ordered)
{
    if (!reduce)
        return PX_EINVAL;
    folding fold = {.reduce = reduce, .total = total, .ordered = ordered != 0, .n = n_items};
    if (ordered && n_items && !(fold.early = calloc (n_items, sizeof *fold.early)))
        return PX_ENOMEM;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = fold_result;
    options.react_context = &fold;
    const pxi_mapping all = {.items = items, .item_size = item_size};
    pxi_order order = {.n = n_items, .write_input = write_item, .context = &all};
    px_err err = map_over (task, point, function, items, item_size, n_items, &options,
                           ordered ? &order : NULL);
    pxi_order_fini (&order);
    free_early (&fold);
    return err;
}

px_err px_for_reduce (px_task *task, const char *point, uint64_t begin, uint64_t end,
                      uint64_t grain, px_task_fn *function, const void *shared, size_t shared_size,
                      px_reduce_fn *reduce, void *total)
{
    if (!reduce || begin > end)
        return PX_EINVAL;
    grain = choose_grain (task, point, end - begin, grain);
    uint64_t n = pxi_ceil (end - begin, grain);
    folding fold = {.reduce = reduce, .total = total, .ordered = true, .n = n};
    if (n && !(fold.early = calloc (n, sizeof *fold.early)))
        return PX_ENOMEM;
    const chunking all = {begin, end, grain};
    pxi_order order = {.n = n, .write_input = write_chunk, .context = &all};
    px_err err =
        for_chunks (task, point, &all, function, shared, shared_size, fold_result, &fold, &order);
    pxi_order_fini (&order);
    free_early (&fold);
    return err;
}
