/* Trees for virtual clusters: every node hashes the results of its children.
 *
 * A tree is a specification and a seed; a node is a few words, from which its shape (children, times, branch number)
 * follows by drawing. A node's result is a hash of its input and of its children's results in order: a lost, doubled
 * or swapped branch changes the root. pxi_workload_serial () gives the answer without any cluster, by a traversal of
 * its own. */
#ifndef PXI_SIM_WORKLOAD_H
#define PXI_SIM_WORKLOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/prng.h"
#include "core/event.h"
#include "core/message.h"

typedef enum pxi_law_kind {
    PXI_LAW_CONSTANT,
    PXI_LAW_UNIFORM, /* [0, 2 mean] */
    PXI_LAW_EXPONENTIAL,
    PXI_LAW_PARETO,    /* tail index 2: infinite variance, and exact with a square root */
    PXI_LAW_LOGNORMAL, /* sigma 1; by the C library's functions, so no pinned world draws it */
} pxi_law_kind;

/* A law of times. Draws are cut at 64 means, so that the length of a world has a bound. */
typedef struct pxi_law {
    pxi_law_kind kind;
    uint64_t mean_ns;
} pxi_law;

uint64_t pxi_law_draw (const pxi_law *law, pxi_prng *prng);

typedef enum pxi_tree_kind {
    PXI_TREE_RANDOM, /* depth, fan-out and times drawn; fan 1 = a chain, depth 1 = a flat loop */
    PXI_TREE_SPLIT,  /* divisible work, cut at random into `fan_max` parts down to leaf_ns */
    PXI_TREE_LIST,   /* a loop over fan_max leaves whose times are given */
    PXI_TREE_RANGE,  /* one data-parallel branch of n_items, cut into chunks when they are taken */
    /* fan_max requests, each for the same depth_max - 1 others; these for depth_max - 2 */
    PXI_TREE_RECURRENCE,
    /* branch and bound, fan_max ways at each of depth_max steps: the shortest way counts */
    PXI_TREE_SEARCH,
    PXI_TREE_FORK, /* divisible work, cut in two at `first_percent` down to leaf_ns */
} pxi_tree_kind;

enum { PXI_TREE_NUMBERS_MAX = 4 };

/* The fate of resident results after the next branch of their task has been computed. */
typedef enum pxi_rounds {
    PXI_ROUNDS_KEPT,
    PXI_ROUNDS_RELEASED, /* their names are overwritten, but later subtasks may still use a copy */
    PXI_ROUNDS_CLOSED,
} pxi_rounds;

typedef struct pxi_tree {
    pxi_tree_kind kind;
    uint64_t seed;
    uint32_t depth_max, fan_min, fan_max;
    uint32_t leaf_ppm;         /* RANDOM: an interior node that is a leaf early */
    uint32_t rounds_max;       /* branches one after the other in one task */
    uint32_t first_ppm;        /* tasks that want only their first subtask and cancel the others */
    uint32_t fail_ppm;         /* tasks whose result is a failure */
    pxi_law leaf, inner;       /* run time; inner mean 0 = interior nodes take no time */
    uint64_t work_ns, leaf_ns; /* SPLIT, FORK */
    /* FORK: share of the part that is forked first. Each part has at least one leaf, so 0 and 100 give combs */
    uint32_t first_percent;
    uint32_t cut_permille; /* FORK: of its work that a task takes to cut it, as in a quicksort */
    bool computes_beside;  /* FORK: a second part of one leaf is computed between fork and join */
    const uint64_t *times_ns;  /* LIST: fan_max of them, the caller's */
    uint64_t n_items, item_ns; /* RANGE: and what one takes in C */
    uint32_t granule;          /* RANGE: items of a work group; 0 = 1 */
    uint8_t range_flags;       /* RANGE: of a launch, as in PXI_EV_SURPLUS */
    uint32_t numbers[PXI_TREE_NUMBERS_MAX], n_numbers; /* branch numbers, drawn per task */
    uint32_t number_most;  /* that a number in force may rise to; 0 = as it is */
    bool numbers_by_level; /* instead: the root's is the first, its children's the next, ... */
    uint32_t size_min, size_max;       /* of an input */
    uint32_t result_size;              /* of a result, when not 16 */
    const pxi_cost_declared *declared; /* what tasks say of their inputs, in turn; n 0 = nothing */
    uint32_t n_declared;
    /* RANDOM: subtasks of one depth are drawn from so many, and share results; 0 = they do not */
    uint32_t n_distinct;
    bool unshared;        /* each of these subtasks is evaluated all the same */
    uint32_t once_levels; /* RANDOM: subtasks down to this depth start at most once */
    uint32_t impure_ppm;  /* tasks whose result also depends on when and where they run */
    /* states of requests: the first is a leaf that asks for the second; 0 = none does */
    uint64_t back_from, back_to;
    uint32_t shared_ppm;                       /* tasks whose subtasks have a shared input, */
    uint32_t shared_kinds;                     /* one of so many, */
    uint32_t shared_size_min, shared_size_max; /* of so many bytes; least 0 = 1 */
    /* RANDOM: tasks with several branches, of which all but the last have results that stay. Subtasks of the later
     * ones name parts of these, and pass some on */
    uint32_t data_ppm;
    uint32_t stayed_size; /* bytes of a result that stays; 0 = as the others */
    uint32_t
        n_named; /* by each subtask: 0 = up to three drawn parts; 1 = the whole result before it, as in a pipeline;
                         more = its own part of each result of the branch before, as in an exchange */
    pxi_rounds rounds;
    uint32_t sized_ppm;        /* subtasks that state resources, */
    pxi_resources least, most; /* each drawn between these; the flags are those of `least` */
} pxi_tree;

typedef struct pxi_node {
    uint64_t state;
    uint64_t work_ns; /* SPLIT, FORK, LIST */
    uint32_t depth;
    bool stays;                    /* its result does */
    bool is_sized;                 /* its master has stated its resources */
    uint32_t first_named, n_named; /* data that it reads, in the names of its job */
    pxi_shared_name shared;        /* its branch's, which it must be given */
    uint64_t begin, n_items;       /* of a chunk; 0 = it is none */
    uint64_t length;               /* SEARCH: so far; 0 = it is no search */
} pxi_node;

typedef struct pxi_shape {
    uint32_t n_rounds, n_children; /* branches, and subtasks of each; 0 rounds = a leaf */
    uint32_t number, size_bytes;
    uint64_t before_ns, after_ns; /* run time before the first branch and after the last */
    uint64_t beside_ns;           /* and while its only branch is open */
    bool first_only, fails;
    bool stays;             /* results of its branches do, except of the last */
    pxi_shared_name shared; /* of its branches */
    uint64_t found;         /* SEARCH: length of the whole way that ends here; 0 = none does */
} pxi_shape;

/* Return a loop of `n` equal subtasks with small payloads, whose branch number is the default, which rises. */
pxi_tree pxi_workload_loop (uint32_t n, uint64_t run_ns);
static inline bool pxi_workload_divides (const pxi_tree *tree)
{
    return tree->kind == PXI_TREE_SPLIT || tree->kind == PXI_TREE_FORK;
}
pxi_node pxi_workload_root (const pxi_tree *tree);
void pxi_workload_shape (const pxi_tree *tree, const pxi_node *node, pxi_shape *shape);
/* Child `index` in [0, n_rounds * n_children). */
pxi_node pxi_workload_child (const pxi_tree *tree, const pxi_node *node, const pxi_shape *shape,
                             uint32_t index);
/* Return whether any subtasks share results. */
bool pxi_workload_shares (const pxi_tree *tree);
/* Name the request that a subtask is. False: it shares its result with none. */
bool pxi_workload_request (const pxi_tree *tree, const pxi_node *node, pxi_request_name *name);
pxi_resources pxi_workload_resources (const pxi_tree *tree, const pxi_node *node);
/* Return the bit of subtasks that state so many CPUs, in a set of sizes. */
static inline uint64_t pxi_workload_size_bit (uint32_t cpus)
{
    return UINT64_C (1) << (cpus < 63 ? cpus : 63);
}
bool pxi_workload_is_once (const pxi_tree *tree, const pxi_node *node);
bool pxi_workload_is_impure (const pxi_tree *tree, const pxi_node *node);
/* Have a request ask for one above it, so that it waits for itself. Return the tree that has this cycle. */
pxi_tree pxi_workload_close (const pxi_tree *tree, uint64_t choice);
/* The part [begin, end) of a RANGE. The hashes of parts add up to that of the whole. */
pxi_node pxi_workload_chunk (const pxi_node *node, const pxi_tree *tree, uint64_t begin,
                             uint64_t end);
/* No stretch of a task's run time is longer: those that a cancelled branch never visits included. */
uint64_t pxi_workload_longest_ns (const pxi_tree *tree);
/* SEARCH: nothing below the node is better than `best`, the length of the shortest way that is known. An equal way is
 * not ruled out: whoever found it may be lost. */
void pxi_workload_cut (const pxi_node *node, uint64_t best, pxi_shape *shape);
/* A node's hash: start with its own, fold each child's outcome in order. That of a search is the shortest length. */
uint64_t pxi_workload_begin (const pxi_node *node);
uint64_t pxi_workload_own (const pxi_node *node, const pxi_shape *shape);
uint64_t pxi_workload_fold (const pxi_node *node, uint64_t hash, uint64_t child_hash,
                            pxi_result child_result);

typedef struct pxi_serial {
    uint64_t hash;
    pxi_result result;
    uint64_t n_nodes, work_ns;
    uint64_t critical_ns;   /* the longest chain of times that must follow each other */
    uint64_t n_all, all_ns; /* also subtasks that may be started, but are not wanted */
    uint32_t depth;
    uint32_t n_requests; /* different ones */
    uint64_t pick_state; /* of the node that `pick` names */
} pxi_serial;

/* Walk the tree without its cycle. False: it has more nodes than nodes_max. `pick`: number of a node, in order of
 * visiting, whose state is wanted. */
bool pxi_workload_serial (const pxi_tree *tree, uint64_t nodes_max, uint64_t pick,
                          pxi_serial *serial);

#endif
