/* The irregular task trees of bench/scripts/speedup.py:
 *
 *     speedup-trees SHAPE N_LEAVES [PART N_PARTS]
 *
 * All shapes have the same leaves, and differ in how a task divides its leaves. With PART, the program runs without
 * peerexec, and computes only that part of the leaves. Each computation of a leaf appends a byte to the file "leaves"
 * in the current directory, so the count includes the work of lost hosts, and does not rely on the job's report. */
#include <fcntl.h>
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ROUNDS = 5000000, TOOTH_LEAVES = 8 };

typedef enum shape { LIST, COMB, LOPSIDED, UNBALANCED, DEEP, SHAPES } shape;
static const char *const names[SHAPES] = {"list", "comb", "lopsided", "unbalanced", "deep"};

typedef struct subtree {
    shape shape;
    uint32_t first, n_leaves;
} subtree;

static uint64_t mix (uint64_t value, uint32_t n_rounds)
{
    for (uint32_t i = 0; i < n_rounds; i++)
        value = (value ^ value >> 29) * UINT64_C (0xbf58476d1ce4e5b9) + 1;
    return value;
}

/* Return 32 bits, so that the answers of the parts add up without an overflow. */
static uint64_t compute_leaf (uint64_t index)
{
    const uint64_t value = mix (index, ROUNDS) >> 32;
    const int counter = open ("leaves", O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (counter < 0 || write (counter, ".", 1) != 1 || close (counter) != 0) {
        perror ("speedup-trees: cannot append to the file 'leaves'");
        exit (1);
    }
    return value;
}

/* Return how many leaves a task keeps, from 1 to all but one. It forks the others. */
static uint32_t count_kept (subtree of)
{
    const uint32_t n = of.n_leaves;
    const uint64_t draw = mix ((uint64_t)of.first << 32 | n, 4) >> 32;
    switch (of.shape) {
    case LIST:
        return 1;
    case COMB:
        return n > TOOTH_LEAVES ? TOOTH_LEAVES : n / 2;
    case LOPSIDED:
        return (n + 9) / 10;
    case UNBALANCED: {
        /* As in a binomial tree of UTS, the smaller side has k or more leaves with a probability of 1 / sqrt (k). */
        const double root = 0x1p32 / (double)(draw + 1);
        const uint32_t smaller = 2 * root * root < n ? (uint32_t)(root * root) : n / 2;
        return draw & 1 ? smaller : n - smaller;
    }
    default:
        return 1 + (uint32_t)(draw % (n - 1));
    }
}

PX_VALUE_TASK (walk, subtree, uint64_t)

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the tree */
static uint64_t walk (px_scope *scope, subtree at)
{
    if (px_scope_error (scope) != PX_OK)
        return 0;
    if (at.n_leaves == 1)
        return compute_leaf (at.first);
    const uint32_t n_kept = count_kept (at);
    const subtree others = {at.shape, at.first + n_kept, at.n_leaves - n_kept};
    PX_SUBTASK (walk) forked = PX_FORK (scope, walk, others);
    const uint64_t kept = walk (scope, (subtree){at.shape, at.first, n_kept});
    return kept + PX_JOIN (scope, walk, forked);
}

int main (int argc, char **argv)
{
    const bool is_serial = argc == 5 && argv[3][0] != '-' && argv[4][0] != '-';
    if (!is_serial)
        px_start (&argc, &argv);
    const uint64_t part = is_serial ? strtoul (argv[3], NULL, 10) : 0;
    const uint64_t n_parts = is_serial ? strtoul (argv[4], NULL, 10) : 1;
    subtree all = {.n_leaves = is_serial || argc == 3 ? (uint32_t)strtoul (argv[2], NULL, 10) : 0};
    while (all.n_leaves && all.shape < SHAPES && strcmp (argv[1], names[all.shape]) != 0)
        all.shape++;
    if (!all.n_leaves || all.shape == SHAPES || part >= n_parts) {
        fprintf (stderr, "usage: speedup-trees list|comb|lopsided|unbalanced|deep N_LEAVES "
                         "[PART N_PARTS]\n");
        return 2;
    }
    uint64_t sum = 0;
    for (uint64_t index = part; index < all.n_leaves && is_serial; index += n_parts)
        sum += compute_leaf (index);
    if (!is_serial)
        PX_TRY (PX_RUN (px_default_peer (), walk, all, &sum));
    printf ("checksum %" PRIu64 "\n", sum);
    return 0;
}
