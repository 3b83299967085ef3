/* The tests by oneTBB.
 *
 * For UTS, a group for every node is a tenth faster on two threads than one group for the whole tree, or than
 * parallel_for_each with a feeder. On one thread it is a tenth slower. */
#include <functional>
#include <memory>

#include <tbb/blocked_range.h>
#include <tbb/global_control.h>
#include <tbb/parallel_reduce.h>
#include <tbb/task_group.h>

extern "C" {
#include "peer-bench/contest/contest.h"
}

void contest_begin (uint32_t n_threads)
{
    static std::unique_ptr<tbb::global_control> limit;
    limit = std::make_unique<tbb::global_control> (tbb::global_control::max_allowed_parallelism,
                                                   n_threads);
}

uint64_t contest_fib (uint64_t n)
{
    uint64_t first, second;
    if (n < 2)
        return n;
    tbb::task_group group;
    group.run ([&first, n] { first = contest_fib (n - 1); });
    second = contest_fib (n - 2);
    group.wait ();
    return first + second;
}

/* Few nodes but a binomial root have so many children. */
static uint64_t halve (const uts_tree *tree, const uts_node *parent)
{
    uint64_t first, second;
    uts_node less = *parent, rest = *parent;
    less.n_children = rest.first = parent->n_children - (parent->n_children - parent->first) / 2;
    tbb::task_group group;
    group.run ([&first, &rest, tree] { first = contest_uts (tree, &rest); });
    second = contest_uts (tree, &less);
    group.wait ();
    return first + second;
}

uint64_t contest_uts (const uts_tree *tree, const uts_node *parent)
{
    uts_node inner[CONTEST_LITTER];
    uint64_t below[CONTEST_LITTER];
    uts_count count = {};
    if (parent->n_children - parent->first > CONTEST_LITTER)
        return halve (tree, parent);
    uint32_t n = uts_expand (tree, parent, inner, &count);
    tbb::task_group group;
    for (uint32_t i = 0; i < n; i++)
        group.run ([&inner, &below, tree, i] { below[i] = contest_uts (tree, &inner[i]); });
    group.wait ();
    while (n > 0)
        count.nodes += below[--n];
    return count.nodes;
}

uint64_t contest_sum (uint64_t n)
{
    return tbb::parallel_reduce (
        tbb::blocked_range<uint64_t> (0, n), uint64_t (0),
        [] (const tbb::blocked_range<uint64_t> &range, uint64_t sum) {
            for (uint64_t i = range.begin (); i < range.end (); i++)
                sum += contest_mix (i);
            return sum;
        },
        std::plus<uint64_t> ());
}

uint64_t contest_queens (const queens_board *board)
{
    uint64_t parts[QUEENS_SIZE_MAX], total = 0;
    uint32_t n = 0;
    if (board->row >= board->rows || board->row == board->n)
        return queens_count (board);
    tbb::task_group group;
    for (uint32_t open = queens_free (board); open; open &= open - 1, n++) {
        queens_board next;
        queens_place (board, open & -open, &next);
        group.run ([&parts, next, n] { parts[n] = contest_queens (&next); });
    }
    group.wait ();
    while (n > 0)
        total += parts[--n];
    return total;
}
