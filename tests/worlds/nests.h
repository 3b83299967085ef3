/* The part that nests.c and nested_objects.cpp share: the plan that a seed draws, and what an item does around its
 * inner loop.
 *
 *     PROGRAM SEED [hurried | spread | held=N]
 *
 * Standard output does not depend on where items run, except for the order of its lines. After each nest, standard
 * error gets the number of items of each level that ran in another process than their loop's caller.
 *
 * "hurried" omits the sleeps. "spread" runs one narrow nest of four levels that has no reason to stay local. With
 * "held=N", its level N has more items than a host has slots, and they wait while the name of their host is "levelN".
 * Their tag says whether their caller is on another host: a worker that is the master of a loop runs even its own share
 * in other processes. */
#ifndef PX_TESTS_NESTS_H
#define PX_TESTS_NESTS_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include <peerexec/peerexec.h>

#include "../lib/hold.h"

enum { NESTS = 3, LEVELS = 4, ITEMS_MAX = 24, LEAVES_MAX = 72, SLOTS_MAX = 16, LEAF_US = 10000 };

typedef enum flaw {
    PURE,
    COUNTS_GLOBALLY, /* a hidden write for all enclosing loops */
    COUNTS_IN_OUTER, /* a hidden write only for the item's own loop */
    KEEPS_POINTER,   /* in a thread-local variable */
    THROWS,          /* only in C++ */
    FLAWS
} flaw;

typedef struct level_plan {
    char name[32];
    size_t n_items, n_words; /* the words are in each item's output */
    unsigned n_calls, output, place;
    bool is_ragged, reduces, prints, catches;
} level_plan;

static struct {
    int depth, flawed_level, held_level;
    flaw kind;
    bool is_hurried, is_spread, is_held;
    level_plan levels[LEVELS];
} plan;

typedef struct outcome {
    uint64_t hash;
    unsigned n_moved[LEVELS];
} outcome;

/* A running item, on its stack. The program itself is the item of level -1. */
typedef struct frame {
    const struct frame *outer;
    int level, host;
    pid_t process;
    uint64_t id, n_counted;
    uint64_t *row, *heap, *scratch, *mark;
    outcome result;
} frame;

static uint64_t scratch[SLOTS_MAX][LEVELS], n_counted, generator;
static __thread uint64_t marks[LEVELS];
static __thread const uint64_t *kept_pointer;

/* With its top bit, no hash looks like a pointer. */
static inline uint64_t mix (uint64_t hash, uint64_t value)
{
    hash = (hash ^ hash >> 31) * UINT64_C (0x9e3779b97f4a7c15) + value;
    hash = (hash ^ hash >> 29) * UINT64_C (0xbf58476d1ce4e5b9);
    return (hash ^ hash >> 32) | UINT64_C (1) << 63;
}

static inline uint64_t mix_real (uint64_t hash, double value)
{
    uint64_t bits;
    memcpy (&bits, &value, sizeof bits);
    return mix (hash, bits);
}

/* Return a term whose magnitude varies so much that a sum's bits depend on its order. */
static inline double term_of (uint64_t hash)
{
    return ((double)(hash % 2001) - 1000) / 7 * (double)(1u << (hash >> 32) % 20);
}

static inline void need (bool is_true, const char *what)
{
    if (is_true)
        return;
    fprintf (stderr, "wrong: %s\n", what);
    abort ();
}

static inline unsigned draw (size_t n)
{
    return (unsigned)((generator = mix (generator, 1)) % n);
}

static inline void draw_plan (int nest, bool has_exceptions)
{
    const bool is_recursion = !draw (3);
    size_t room = LEAVES_MAX;
    plan.depth = plan.is_spread ? LEVELS : 2 + (int)draw (LEVELS - 1);
    plan.flawed_level = (int)draw ((size_t)plan.depth);
    plan.kind = draw (2) ? (flaw)draw (THROWS) : has_exceptions && draw (3) ? THROWS : PURE;
    plan.kind = plan.is_spread ? PURE : plan.kind;
    for (int level = 0; level < plan.depth; level++) {
        level_plan *to = &plan.levels[level];
        const bool is_last = level + 1 == plan.depth;
        snprintf (to->name, sizeof to->name, "nest%d.%d", nest, is_recursion ? 0 : level);
        to->n_calls = 1 + (!plan.is_spread && room >= 8 && !draw (3));
        room /= to->n_calls;
        to->n_items = is_last || !draw (8) ? 2 + draw (ITEMS_MAX - 1) : 1 + draw (3);
        if (plan.is_spread)
            to->n_items = plan.is_held && level == plan.held_level ? 8 : is_last ? 4 : 2;
        to->n_items = to->n_items < room ? to->n_items : room;
        room /= to->n_items;
        to->n_words = 1 + draw (draw (3) ? 4 : 1200);
        to->output = draw (60);
        to->place = draw (60);
        to->is_ragged = !plan.is_spread && level && !draw (4);
        to->reduces = draw (2);
        to->prints = !draw (3);
        to->catches = !draw (3);
    }
}

static inline size_t count_inner_items (const frame *of)
{
    const level_plan *inner = &plan.levels[of->level + 1];
    return inner->is_ragged ? of->id % (inner->n_items + 1) : inner->n_items;
}

/* Write all that inner items read. An item does so again before each call of its inner loop. */
static inline void publish (frame *of, unsigned call)
{
    of->id = mix (of->id, call);
    if (of->level >= 0)
        *of->row = *of->heap = *of->scratch = *of->mark = of->id;
}

static inline void check_frames (const frame *at)
{
    for (; at->level >= 0; at = at->outer) {
        need (*at->row == at->id, "an outer item's row");
        need (*at->heap == at->id, "an outer item's heap");
        need (*at->scratch == at->id, "an outer item's scratch");
        need (*at->mark == at->id, "an outer item's thread-local variable, by pointer");
        need (marks[at->level] == at->id, "an outer item's thread-local variable, by name");
        if (plan.kind == KEEPS_POINTER && at->level == plan.flawed_level)
            need (kept_pointer == at->heap, "an outer item's thread-local pointer");
    }
}

static inline bool has_flaw (const frame *of, flaw kind)
{
    return plan.kind == kind && of->level == plan.flawed_level &&
           (kind == KEEPS_POINTER || of->id % 3 == 0);
}

static inline void begin_item (frame *of, frame *outer, size_t index, uint64_t *row)
{
    static const char *const host_names[LEVELS] = {"level0", "level1", "level2", "level3"};
    const int level = outer->level + 1;
    memset (of, 0, sizeof *of);
    of->outer = outer;
    of->level = level;
    of->host = this_host ();
    of->process = getpid ();
    of->id = mix (mix (outer->id, index), *row);
    of->row = row;
    need ((of->heap = (uint64_t *)malloc (of->id % 4 ? 8 : 300000)) != NULL, "malloc");
    of->scratch = &scratch[px_loop_slot ()][level];
    of->mark = &marks[level];
    of->result.n_moved[level] = of->process != outer->process;
    publish (of, 0);
    if (plan.levels[level].prints && plan.kind != THROWS) /* items after an exception may run */
        printf ("level %d, item %" PRIx64 "\n", level, of->id);
    if (has_flaw (of, COUNTS_GLOBALLY))
        __atomic_fetch_add (&n_counted, 1, __ATOMIC_RELAXED);
    if (has_flaw (of, COUNTS_IN_OUTER))
        __atomic_fetch_add (&outer->n_counted, 1, __ATOMIC_RELAXED);
    if (has_flaw (of, KEEPS_POINTER))
        kept_pointer = of->heap;
    if (plan.is_held)
        hold (host_names[level], of->host != outer->host);
    if (level + 1 == plan.depth && !plan.is_hurried)
        usleep (plan.is_spread ? 8 * LEAF_US : LEAF_US);
}

static inline void add_outcome (frame *to, const outcome *inner)
{
    to->result.hash = mix (to->result.hash, inner->hash);
    for (int level = 0; level < LEVELS; level++)
        to->result.n_moved[level] += inner->n_moved[level];
}

static inline outcome end_item (frame *of)
{
    check_frames (of);
    if (has_flaw (of, KEEPS_POINTER))
        kept_pointer = NULL;
    free (of->heap);
    of->result.hash = mix (mix (of->result.hash, of->id), of->n_counted);
    return of->result;
}

typedef void loop_fn (frame *caller);

static inline void call_inner_loop (frame *of, loop_fn *loop)
{
    const unsigned n_calls = of->level + 1 < plan.depth ? plan.levels[of->level + 1].n_calls : 0;
    for (unsigned call = 0; call < n_calls; call++) {
        publish (of, call);
        loop (of);
    }
}

static inline void describe (int nest, const outcome *result)
{
    static const char *const kinds[FLAWS] = {"PURE", "COUNTS_GLOBALLY", "COUNTS_IN_OUTER",
                                             "KEEPS_POINTER", "THROWS"};
    fprintf (stderr, "nest %d: %s at level %d; calls*items", nest, kinds[plan.kind],
             plan.flawed_level);
    for (int level = 0; level < plan.depth; level++)
        fprintf (stderr, " %u*%zu", plan.levels[level].n_calls, plan.levels[level].n_items);
    fprintf (stderr, "; moved");
    for (int level = 0; level < plan.depth; level++)
        fprintf (stderr, " %u", result->n_moved[level]);
    fprintf (stderr, "\n");
}

static inline void run_nests (int argc, char **argv, loop_fn *loop, bool has_exceptions)
{
    need (argc > 1 && px_loop_slots () <= SLOTS_MAX, "the command line");
    generator = mix (strtoull (argv[1], NULL, 10), has_exceptions);
    for (int i = 2; i < argc; i++) {
        plan.is_hurried |= !strcmp (argv[i], "hurried");
        plan.is_held |= sscanf (argv[i], "held=%d", &plan.held_level) == 1;
        plan.is_spread |= plan.is_held || !strcmp (argv[i], "spread");
    }
    for (int nest = 0; nest < (plan.is_spread ? 1 : NESTS); nest++) {
        frame program = {NULL, -1,   this_host (), getpid (), generator, 0,
                         NULL, NULL, NULL,         NULL,      {0, {0}}};
        draw_plan (nest, has_exceptions);
        call_inner_loop (&program, loop);
        printf ("nest %d: %" PRIx64 ", counted %" PRIu64 "\n", nest, program.result.hash,
                n_counted + program.n_counted);
        describe (nest, &program.result);
    }
}

#endif
