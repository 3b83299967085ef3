/* Shapes are drawn from a generator that a node's own state seeds: every peer that gets the node sees
 * the same subtree, and no one keeps it. */
#include "sim/workload.h"

#include <math.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/map.h"
#include "base/number.h"
#include "core/requests/name.h"
#include "sim/rivals/stream.h"

enum { REQUESTS_MAX = 1 << 24 };
#define CUT_MEANS 64
#define GOLDEN UINT64_C (0x9e3779b97f4a7c15)
#define SHARED_SALT UINT64_C (0x736861726564)

uint64_t pxi_law_draw (const pxi_law *law, pxi_prng *prng)
{
    uint64_t drawn_ns = law->mean_ns;
    if (!law->mean_ns)
        return 0;
    switch (law->kind) {
    case PXI_LAW_CONSTANT:
        break;
    case PXI_LAW_UNIFORM:
        drawn_ns = pxi_prng_between (prng, 0, 2 * law->mean_ns);
        break;
    case PXI_LAW_EXPONENTIAL:
        drawn_ns = (uint64_t)pxi_prng_exponential (prng, (double)law->mean_ns);
        break;
    case PXI_LAW_PARETO:
        drawn_ns = (uint64_t)((double)law->mean_ns / 2 / sqrt (1 - pxi_prng_double (prng)));
        break;
    case PXI_LAW_LOGNORMAL:
        drawn_ns = (uint64_t)pxi_stream_draw (PXI_STREAM_LOGNORMAL, prng, (double)law->mean_ns);
        break;
    }
    return pxi_min (drawn_ns, CUT_MEANS * law->mean_ns);
}

static uint64_t law_max_ns (const pxi_law *law)
{
    static const uint32_t means[] = {1, 2, CUT_MEANS, CUT_MEANS, CUT_MEANS};
    return means[law->kind] * law->mean_ns;
}

static uint64_t longest_given_ns (const pxi_tree *tree)
{
    uint64_t longest_ns = 0;
    for (uint32_t i = 0; i < tree->fan_max; i++)
        longest_ns = pxi_max (longest_ns, tree->times_ns[i]);
    return longest_ns;
}

uint64_t pxi_workload_longest_ns (const pxi_tree *tree)
{
    if (tree->kind == PXI_TREE_LIST)
        return longest_given_ns (tree);
    if (tree->kind == PXI_TREE_FORK)
        return pxi_max (2 * tree->leaf_ns, tree->work_ns / 1000 * tree->cut_permille);
    uint64_t uncut_ns = tree->fan_max < 2 ? tree->work_ns : tree->leaf_ns;
    uint64_t leaf_ns = tree->kind == PXI_TREE_RANGE   ? tree->n_items * tree->item_ns
                       : tree->kind == PXI_TREE_SPLIT ? uncut_ns
                                                      : law_max_ns (&tree->leaf);
    return pxi_max (leaf_ns, law_max_ns (&tree->inner));
}

pxi_tree pxi_workload_loop (uint32_t n, uint64_t run_ns)
{
    return (pxi_tree){.kind = PXI_TREE_RANDOM,
                      .seed = 1,
                      .depth_max = 1,
                      .fan_min = n,
                      .fan_max = n,
                      .leaf = {PXI_LAW_CONSTANT, run_ns},
                      .size_min = 64,
                      .size_max = 64,
                      .numbers = {64},
                      .n_numbers = 1,
                      .number_most = PXI_NUMBER_MAX};
}

pxi_resources pxi_workload_resources (const pxi_tree *tree, const pxi_node *node)
{
    pxi_resources size = {0};
    pxi_prng prng;
    if (!tree->sized_ppm || node->n_items)
        return size;
    pxi_prng_init (&prng, node->state ^ UINT64_C (0x73697a6564));
    if (!pxi_prng_chance (&prng, tree->sized_ppm))
        return size;
    size.cpus = (uint16_t)pxi_prng_between (&prng, tree->least.cpus, tree->most.cpus);
    size.memory_mib =
        (uint32_t)pxi_prng_between (&prng, tree->least.memory_mib, tree->most.memory_mib);
    size.gpus = (uint8_t)pxi_prng_between (&prng, tree->least.gpus, tree->most.gpus);
    size.flags = tree->least.flags;
    size.lapse_s = tree->least.lapse_s;
    return size;
}

pxi_node pxi_workload_root (const pxi_tree *tree)
{
    return (pxi_node){
        .state = pxi_mix64 (tree->seed + GOLDEN),
        .work_ns = pxi_workload_divides (tree) ? tree->work_ns : 0,
        .length = tree->kind == PXI_TREE_SEARCH,
    };
}

static bool is_leaf (const pxi_tree *tree, const pxi_node *node, pxi_prng *prng)
{
    if (tree->kind == PXI_TREE_RECURRENCE)
        return node->depth == tree->depth_max;
    bool cut_short = pxi_prng_chance (prng, tree->leaf_ppm);
    if (tree->kind == PXI_TREE_SPLIT)
        return node->work_ns <= tree->leaf_ns || tree->fan_max < 2;
    if (tree->kind == PXI_TREE_FORK)
        return node->work_ns < 2 * tree->leaf_ns;
    if (tree->kind == PXI_TREE_LIST || tree->kind == PXI_TREE_RANGE)
        return node->depth > 0;
    return node->depth >= tree->depth_max || (cut_short && node->depth > 0);
}

/* Drawn apart from the rest. Equal in all trees of the same sizes: jobs meet with equal bytes. */
static pxi_shared_name shared_of (const pxi_tree *tree, const pxi_node *node)
{
    pxi_prng prng;
    pxi_prng_init (&prng, pxi_mix64 (node->state ^ SHARED_SALT));
    if (!tree->shared_size_max || !pxi_prng_chance (&prng, tree->shared_ppm))
        return (pxi_shared_name){0};
    uint64_t kind = 1 + pxi_prng_below (&prng, tree->shared_kinds);
    uint32_t least = tree->shared_size_min ? tree->shared_size_min : 1;
    uint64_t digest = pxi_mix64 (kind * GOLDEN + tree->shared_size_max);
    pxi_prng_init (&prng, digest);
    return (pxi_shared_name){{digest, pxi_prng_next (&prng)},
                             (uint32_t)pxi_prng_between (&prng, least, tree->shared_size_max)};
}

static uint32_t number_of (const pxi_tree *tree, const pxi_node *node, pxi_prng *prng)
{
    uint32_t n = tree->n_numbers;
    if (n && tree->numbers_by_level)
        return tree->numbers[node->depth < n ? node->depth : n - 1];
    return n ? tree->numbers[pxi_prng_below (prng, n)] : PXI_NUMBER_MAX;
}

/* Return by how much a way is longer than it looked. */
static uint64_t last_of (const pxi_node *node)
{
    enum { RANDOM = 200 };
    return pxi_mix64 (node->state ^ GOLDEN) % RANDOM;
}

static bool asks_back (const pxi_tree *tree, const pxi_node *node)
{
    return tree->back_to && node->depth && node->state == tree->back_from;
}

/* Return the work of the part that a task forks first. */
static uint64_t first_part_ns (const pxi_tree *tree, const pxi_node *node)
{
    return pxi_min (pxi_max (node->work_ns / 100 * tree->first_percent, tree->leaf_ns),
                    node->work_ns - tree->leaf_ns);
}

static void shape_fork (const pxi_tree *tree, const pxi_node *node, pxi_shape *shape)
{
    const uint64_t second_ns = node->work_ns - first_part_ns (tree, node);
    const bool is_beside = tree->computes_beside && second_ns < 2 * tree->leaf_ns;
    shape->before_ns += node->work_ns / 1000 * tree->cut_permille;
    shape->beside_ns = is_beside ? second_ns : 0;
    shape->n_rounds = 1;
    shape->n_children = is_beside ? 1 : 2;
}

void pxi_workload_shape (const pxi_tree *tree, const pxi_node *node, pxi_shape *shape)
{
    pxi_prng prng;
    pxi_prng_init (&prng, node->state);
    bool leaf = is_leaf (tree, node, &prng);
    *shape = (pxi_shape){
        .number = number_of (tree, node, &prng),
        .size_bytes = (uint32_t)pxi_prng_between (&prng, tree->size_min, tree->size_max),
        .fails = pxi_prng_chance (&prng, tree->fail_ppm) && node->depth > 0 && !node->stays,
        .first_only = pxi_prng_chance (&prng, tree->first_ppm) && !leaf,
    };
    uint64_t drawn_ns = pxi_law_draw (leaf ? &tree->leaf : &tree->inner, &prng);
    if (asks_back (tree, node)) {
        shape->before_ns = drawn_ns;
        shape->n_rounds = shape->n_children = 1;
        return;
    }
    if (leaf) {
        bool drawn = tree->kind == PXI_TREE_RANDOM || tree->kind == PXI_TREE_SEARCH ||
                     tree->kind == PXI_TREE_RECURRENCE;
        shape->before_ns = drawn ? drawn_ns : node->work_ns;
        shape->found = node->length ? node->length + last_of (node) : 0;
        return;
    }
    shape->before_ns = drawn_ns / 2;
    shape->after_ns = drawn_ns - shape->before_ns;
    shape->shared = shared_of (tree, node);
    if (tree->kind == PXI_TREE_FORK) {
        shape_fork (tree, node, shape);
        return;
    }
    if (tree->kind != PXI_TREE_RANDOM) {
        shape->n_rounds = 1;
        shape->n_children = tree->kind == PXI_TREE_RANGE ? 0 : tree->fan_max;
        if (tree->kind == PXI_TREE_RECURRENCE && node->depth)
            shape->n_children = tree->depth_max - node->depth;
        return;
    }
    uint64_t rounds_max = tree->rounds_max && !shape->first_only ? tree->rounds_max : 1;
    shape->n_rounds = (uint32_t)pxi_prng_between (&prng, 1, rounds_max);
    shape->n_children = (uint32_t)pxi_prng_between (&prng, tree->fan_min, tree->fan_max);
    if (tree->n_named)
        shape->n_rounds = (uint32_t)rounds_max;
    shape->stays = tree->data_ppm && pxi_prng_chance (&prng, tree->data_ppm);
}

void pxi_workload_cut (const pxi_node *node, uint64_t best, pxi_shape *shape)
{
    if (node->length <= best)
        return;
    shape->n_rounds = shape->n_children = 0;
    shape->before_ns = shape->after_ns = shape->found = 0;
}

static uint64_t child_state (const pxi_node *node, uint32_t index)
{
    return pxi_mix64 (node->state ^ (GOLDEN * (index + 1)));
}

/* Where results are shared a subtask does not depend on who asks for it. */
static uint64_t request_state (const pxi_tree *tree, const pxi_node *node, uint32_t index)
{
    uint64_t which =
        tree->kind == PXI_TREE_RANDOM ? child_state (node, index) % tree->n_distinct : index;
    return pxi_mix64 (tree->seed ^ pxi_mix64 (GOLDEN * (node->depth + 1) + which));
}

static bool has_requests (const pxi_tree *tree)
{
    return tree->kind == PXI_TREE_RECURRENCE || (tree->kind == PXI_TREE_RANDOM && tree->n_distinct);
}

bool pxi_workload_shares (const pxi_tree *tree)
{
    return has_requests (tree) && !tree->unshared;
}

bool pxi_workload_request (const pxi_tree *tree, const pxi_node *node, pxi_request_name *name)
{
    bool shares = node->depth && pxi_workload_shares (tree);
    *name = shares
                ? (pxi_request_name){{node->state, pxi_mix64 (tree->seed) ^ node->shared.digest[0]}}
                : (pxi_request_name){{0, 0}};
    return shares;
}

/* part / sum of the work; sum < 2^31, so that nothing overflows. */
static uint64_t share_ns (uint64_t work_ns, uint64_t part, uint64_t sum)
{
    PXI_ASSERT (sum > 0);
    return work_ns / sum * part + work_ns % sum * part / sum;
}

/* Sums of the weights of a node's children: of all, and of the first `n`. They are kept from child to child. */
typedef struct weights {
    uint32_t all, first, n;
} weights;

/* Cut at random: child i gets its share by weights in [1, 1024], the last what is left. */
static uint64_t child_work_ns (const pxi_node *node, uint32_t n_children, uint32_t index,
                               weights *sums)
{
    uint64_t before = 0;
    for (uint32_t i = sums->all ? n_children : 0; i < n_children; i++)
        sums->all += 1 + (child_state (node, i) & 1023);
    while (sums->n <= index) {
        before = sums->first;
        sums->first += 1 + (child_state (node, sums->n++) & 1023);
    }
    return share_ns (node->work_ns, sums->first, sums->all) -
           share_ns (node->work_ns, before, sums->all);
}

/* Ways that look short are tried first, as programs do: the newest subtask runs first. */
static uint64_t step_of (const pxi_node *to, uint32_t rank)
{
    enum { LEAST = 10, RANDOM = 100, EACH = 10 };
    return LEAST + pxi_mix64 (to->state ^ SHARED_SALT) % RANDOM + (uint64_t)rank * EACH;
}

static pxi_node next_child (const pxi_tree *tree, const pxi_node *node, const pxi_shape *shape,
                            uint32_t index, weights *sums)
{
    PXI_ASSERT (index < shape->n_rounds * shape->n_children);
    if (asks_back (tree, node))
        return (pxi_node){.state = tree->back_to, .depth = 1};
    pxi_node child = {.state = has_requests (tree) ? request_state (tree, node, index)
                                                   : child_state (node, index),
                      .depth = node->depth + 1,
                      .stays = shape->stays && index < (shape->n_rounds - 1) * shape->n_children,
                      .shared = shape->shared};
    if (tree->kind == PXI_TREE_SPLIT)
        child.work_ns = child_work_ns (node, shape->n_children, index, sums);
    else if (tree->kind == PXI_TREE_FORK)
        child.work_ns =
            index ? node->work_ns - first_part_ns (tree, node) : first_part_ns (tree, node);
    else if (tree->kind == PXI_TREE_LIST)
        child.work_ns = tree->times_ns[index];
    else if (tree->kind == PXI_TREE_SEARCH)
        child.length = node->length + step_of (&child, shape->n_children - 1 - index);
    return child;
}

pxi_node pxi_workload_child (const pxi_tree *tree, const pxi_node *node, const pxi_shape *shape,
                             uint32_t index)
{
    return next_child (tree, node, shape, index, &(weights){0});
}

pxi_tree pxi_workload_close (const pxi_tree *tree, uint64_t choice)
{
    pxi_tree closed = *tree;
    pxi_node node = pxi_workload_root (tree);
    pxi_shape shape;
    pxi_workload_shape (tree, &node, &shape);
    while (shape.n_rounds && shape.n_children) {
        choice = pxi_mix64 (choice);
        node = pxi_workload_child (tree, &node, &shape,
                                   (uint32_t)(choice % (shape.n_rounds * shape.n_children)));
        closed.back_to = closed.back_to ? closed.back_to : node.state;
        closed.back_from = node.state;
        pxi_workload_shape (tree, &node, &shape);
    }
    return closed;
}

pxi_node pxi_workload_chunk (const pxi_node *node, const pxi_tree *tree, uint64_t begin,
                             uint64_t end)
{
    PXI_ASSERT (begin < end);
    return (pxi_node){.state = node->state,
                      .depth = node->depth + 1,
                      .work_ns = (end - begin) * tree->item_ns,
                      .begin = begin,
                      .n_items = end - begin};
}

/* A polynomial in `end`, of the tree's own: differences of it add up, and any part that is missing or there
 * twice shows. */
static uint64_t sum_to (uint64_t state, uint64_t end)
{
    uint64_t a = pxi_mix64 (state), b = pxi_mix64 (a), c = pxi_mix64 (b);
    return end * (a + end * (b + end * c));
}

uint64_t pxi_workload_begin (const pxi_node *node)
{
    if (node->n_items)
        return sum_to (node->state, node->begin + node->n_items) -
               sum_to (node->state, node->begin);
    return pxi_mix64 (node->state ^ node->depth);
}

uint64_t pxi_workload_own (const pxi_node *node, const pxi_shape *shape)
{
    if (node->length)
        return shape->found ? shape->found : UINT64_MAX;
    return pxi_workload_begin (node);
}

uint64_t pxi_workload_fold (const pxi_node *node, uint64_t hash, uint64_t child_hash,
                            pxi_result child_result)
{
    if (node->length)
        return pxi_min (child_hash, hash);
    return pxi_mix64 (hash * 3 + child_hash) ^ (uint64_t)child_result;
}

/* ---- the serial answer ------------------------------------------------------------------------ */

struct level { /* of the traversal: one node whose children are being visited */
    pxi_node node;
    pxi_shape shape;
    uint32_t next;
    weights sums;
    bool wanted; /* its outcome counts */
    uint64_t hash, critical_ns, longest_child_ns;
};

struct walk {
    const pxi_tree *tree;
    pxi_serial *serial;
    uint64_t pick;
    pxi_map requests;
    struct level *levels;
    uint32_t n_levels, capacity;
};

static bool enter (struct walk *walk, const pxi_node *node, bool wanted)
{
    if (walk->n_levels == walk->capacity) {
        uint32_t larger_n = walk->capacity ? 2 * walk->capacity : 64;
        struct level *larger = realloc (walk->levels, larger_n * sizeof *larger);
        if (!larger)
            return false;
        walk->levels = larger;
        walk->capacity = larger_n;
    }
    struct level *level = &walk->levels[walk->n_levels++];
    *level = (struct level){.node = *node, .wanted = wanted};
    pxi_workload_shape (walk->tree, node, &level->shape);
    level->hash = pxi_workload_own (node, &level->shape);
    pxi_serial *serial = walk->serial;
    uint64_t own_ns = level->shape.before_ns + level->shape.beside_ns + level->shape.after_ns;
    serial->n_all++;
    serial->all_ns += own_ns;
    if (!wanted)
        return true;
    pxi_request_name name;
    if (pxi_workload_request (walk->tree, node, &name))
        pxi_map_put (&walk->requests, pxi_request_key (&name), 1);
    if (serial->n_nodes++ == walk->pick)
        serial->pick_state = node->state;
    serial->work_ns += own_ns;
    serial->depth = node->depth > serial->depth ? node->depth : serial->depth;
    return true;
}

static uint32_t n_wanted (const pxi_shape *shape)
{
    return shape->first_only ? 1 : shape->n_rounds * shape->n_children;
}

static void fold_child (struct level *level, uint64_t hash, pxi_result result, uint64_t critical_ns)
{
    level->hash = pxi_workload_fold (&level->node, level->hash, hash, result);
    if (critical_ns > level->longest_child_ns)
        level->longest_child_ns = critical_ns;
    if (level->next % level->shape.n_children == 0 || level->next == n_wanted (&level->shape)) {
        level->critical_ns += level->longest_child_ns; /* a round is as long as its longest */
        level->longest_child_ns = 0;
    }
}

static void range_serial (const pxi_tree *tree, pxi_serial *serial)
{
    pxi_node root = pxi_workload_root (tree);
    pxi_shape shape;
    pxi_workload_shape (tree, &root, &shape);
    uint64_t own_ns = shape.before_ns + shape.after_ns,
             all_ns = own_ns + tree->n_items * tree->item_ns;
    pxi_node all = pxi_workload_chunk (&root, tree, 0, tree->n_items);
    *serial = (pxi_serial){.hash = pxi_workload_begin (&root) + pxi_workload_begin (&all),
                           .n_nodes = 1,
                           .n_all = 1,
                           .work_ns = all_ns,
                           .all_ns = all_ns,
                           .critical_ns = own_ns + tree->item_ns,
                           .depth = 1,
                           .pick_state = root.state};
}

bool pxi_workload_serial (const pxi_tree *tree, uint64_t nodes_max, uint64_t pick,
                          pxi_serial *serial)
{
    *serial = (pxi_serial){0};
    if (tree->kind == PXI_TREE_RANGE) {
        range_serial (tree, serial);
        return true;
    }
    pxi_tree open = *tree;
    open.back_to = 0;
    struct walk walk = {.tree = &open, .serial = serial, .pick = pick};
    pxi_map_init (&walk.requests, REQUESTS_MAX, 1);
    pxi_node node = pxi_workload_root (tree);
    bool fine = enter (&walk, &node, true);
    while (fine && walk.n_levels) {
        struct level *level = &walk.levels[walk.n_levels - 1];
        if (level->next < level->shape.n_rounds * level->shape.n_children) {
            node = next_child (&open, &level->node, &level->shape, level->next, &level->sums);
            bool wanted = level->wanted && level->next < n_wanted (&level->shape);
            level->next++;
            fine = serial->n_all < nodes_max && enter (&walk, &node, wanted);
            continue;
        }
        struct level done = *level;
        done.critical_ns = done.shape.before_ns + pxi_max (done.critical_ns, done.shape.beside_ns) +
                           done.shape.after_ns;
        pxi_result result = done.shape.fails ? PXI_RESULT_FAILED : PXI_RESULT_OK;
        walk.n_levels--;
        if (walk.n_levels && done.wanted)
            fold_child (&walk.levels[walk.n_levels - 1], done.hash, result, done.critical_ns);
        if (walk.n_levels)
            continue;
        serial->hash = done.hash;
        serial->result = result;
        serial->critical_ns = done.critical_ns;
    }
    serial->n_requests = pxi_map_size (&walk.requests);
    pxi_map_fini (&walk.requests);
    free (walk.levels);
    return fine;
}

bool pxi_workload_is_once (const pxi_tree *tree, const pxi_node *node)
{
    return node->depth && node->depth <= tree->once_levels;
}

bool pxi_workload_is_impure (const pxi_tree *tree, const pxi_node *node)
{
    return pxi_mix64 (node->state ^ UINT64_C (0x696d70757265)) % 1000000 < tree->impure_ppm;
}
