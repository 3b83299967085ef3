/* The fixed split of examples/queens, for bench/scripts/speedup.py:
 *
 *     speedup-queens-split SIZE PART N_PARTS
 *
 * The boards that the example makes its smallest tasks are dealt to the parts in turn. This program
 * counts the solutions of one part, without peerexec. */
#include "queens/kernel.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

typedef struct split {
    uint64_t part, n_parts;
    uint64_t n_dealt;
} split;

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the example's task tree */
static uint64_t count (const queens_board *board, split *own)
{
    if (board->row >= board->rows || board->row == board->n)
        return own->n_dealt++ % own->n_parts == own->part ? queens_count (board) : 0;
    uint64_t total = 0;
    for (uint32_t open = queens_free (board); open; open &= open - 1) {
        queens_board next;
        queens_place (board, open & -open, &next);
        total += count (&next, own);
    }
    return total;
}

int main (int argc, char **argv)
{
    queens_options options = *(const queens_options *)example.defaults;
    split own = {0};
    if (argc == 4) {
        options.n = strtoul (argv[1], NULL, 10);
        own.part = strtoul (argv[2], NULL, 10);
        own.n_parts = strtoul (argv[3], NULL, 10);
    }
    if (own.part >= own.n_parts || options.n > QUEENS_SIZE_MAX) {
        fprintf (stderr, "usage: speedup-queens-split SIZE PART N_PARTS\n");
        return 2;
    }
    queens_board board;
    queens_start (&options, &board);
    printf ("solutions %" PRIu64 "\n", count (&board, &own));
    return 0;
}
