/* The tests without any runtime. */
#include <stdlib.h>

#include "peer-bench/contest/contest.h"

void contest_begin (uint32_t n_threads)
{
    (void)n_threads;
}

/* The compiler must not fold a call into its caller: other runtimes make each of them, too. */
__attribute__ ((noinline)) uint64_t contest_fib (uint64_t n)
{
    __asm__ volatile("");
    return n < 2 ? n : contest_fib (n - 1) + contest_fib (n - 2);
}

uint64_t contest_uts (const uts_tree *tree, const uts_node *root)
{
    uts_stack stack = {0};
    uts_count count = {0};
    if (uts_push (&stack, root) < 0 || uts_walk (tree, &stack, UINT64_MAX - 1, &count) < 0)
        abort ();
    free (stack.nodes);
    return count.nodes;
}

uint64_t contest_sum (uint64_t n)
{
    uint64_t sum = 0;
    for (uint64_t i = 0; i < n; i++)
        sum += contest_mix (i);
    return sum;
}

uint64_t contest_queens (const queens_board *board)
{
    return queens_count (board);
}
