/* The tests by OpenMP.
 *
 * The nodes of UTS are counted by thread, and no task waits for another one. A `taskwait` for every node, as fib has
 * it, takes five times as long on two threads of gcc's runtime. */
#include <omp.h>

#include "peer-bench/contest/contest.h"

void contest_begin (uint32_t n_threads)
{
    omp_set_num_threads ((int)n_threads);
}

static uint64_t fib (uint64_t n)
{
    uint64_t first, second;
    if (n < 2)
        return n;
#pragma omp task shared(first)
    first = fib (n - 1);
    second = fib (n - 2);
#pragma omp taskwait
    return first + second;
}

uint64_t contest_fib (uint64_t n)
{
    uint64_t value;
#pragma omp parallel
#pragma omp single
    value = fib (n);
    return value;
}

static uint64_t n_nodes; /* of this thread */
#pragma omp threadprivate(n_nodes)

static void expand (const uts_tree *tree, uts_node parent)
{
    uts_node inner[CONTEST_LITTER];
    uts_count count = {0};
    for (uint32_t end = parent.n_children; parent.first < end; parent.first = parent.n_children) {
        parent.n_children =
            end - parent.first > CONTEST_LITTER ? parent.first + CONTEST_LITTER : end;
        uint32_t n = uts_expand (tree, &parent, inner, &count);
        for (uint32_t i = 0; i < n; i++) {
            uts_node child = inner[i];
#pragma omp task firstprivate(child)
            expand (tree, child);
        }
    }
    n_nodes += count.nodes;
}

uint64_t contest_uts (const uts_tree *tree, const uts_node *root)
{
    uint64_t total = 0;
#pragma omp parallel reduction(+ : total)
    {
        n_nodes = 0;
#pragma omp barrier
#pragma omp single
        expand (tree, *root);
        total += n_nodes;
    }
    return total;
}

uint64_t contest_sum (uint64_t n)
{
    uint64_t sum = 0;
#pragma omp parallel for reduction(+ : sum)
    for (uint64_t i = 0; i < n; i++)
        sum += contest_mix (i);
    return sum;
}

static uint64_t place (const queens_board *board)
{
    uint64_t parts[QUEENS_SIZE_MAX], total = 0;
    uint32_t n = 0;
    if (board->row >= board->rows || board->row == board->n)
        return queens_count (board);
    for (uint32_t open = queens_free (board); open; open &= open - 1, n++) {
        queens_board next;
        queens_place (board, open & -open, &next);
#pragma omp task shared(parts) firstprivate(next, n)
        parts[n] = place (&next);
    }
#pragma omp taskwait
    while (n > 0)
        total += parts[--n];
    return total;
}

uint64_t contest_queens (const queens_board *board)
{
    uint64_t total;
#pragma omp parallel
#pragma omp single
    total = place (board);
    return total;
}
