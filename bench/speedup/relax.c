/* The workload `bytes` of bench/scripts/speedup.py: time steps that change 8 MB each. The serial code changes a grid
 * of 4 MB, and a parallel loop computes another one from it, with a row for each item.
 *
 *     speedup-relax ROUNDS [PART N_PARTS]
 *
 * ROUNDS is the arithmetic for each cell. With PART, the program runs without peerexec, and computes only that part of
 * the rows. */
#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

enum { ROWS = 512, COLUMNS = 1024, STEPS = 16 };

static uint64_t cells[ROWS][COLUMNS], next[ROWS][COLUMNS];

static void relax (size_t row, void *context)
{
    const size_t n_rounds = *(const size_t *)context;
    for (size_t column = 0; column < COLUMNS; column++) {
        uint64_t value =
            cells[row][column] + cells[(row + 1) % ROWS][column] + row * COLUMNS + column;
        for (size_t i = 0; i < n_rounds; i++)
            value = (value ^ value >> 29) * UINT64_C (0xbf58476d1ce4e5b9) + 1;
        next[row][column] = value;
    }
}

int main (int argc, char **argv)
{
    const bool is_serial = argc == 4 && argv[1][0] != '-' && argv[2][0] != '-';
    if (!is_serial)
        px_start (&argc, &argv);
    const size_t part = is_serial ? strtoul (argv[2], NULL, 10) : 0;
    const size_t n_parts = is_serial ? strtoul (argv[3], NULL, 10) : 1;
    if ((!is_serial && argc != 2) || part >= n_parts) {
        fprintf (stderr, "usage: speedup-relax ROUNDS [PART N_PARTS]\n");
        return 2;
    }
    const size_t first = ROWS * part / n_parts, last = ROWS * (part + 1) / n_parts;
    size_t n_rounds = strtoul (argv[1], NULL, 10);
    uint64_t sum = 0;
    for (int step = 0; step < STEPS; step++) {
        for (size_t row = first; row < last && is_serial; row++)
            relax (row, &n_rounds);
        if (!is_serial)
            PX_TRY (px_parallel_for (0, ROWS, relax, &n_rounds, PX_WRITES (next)));
        for (size_t row = first; row < last; row++) {
            for (size_t column = 0; column < COLUMNS; column++)
                sum += cells[row][column] = next[row][column] + 1;
        }
    }
    printf ("checksum %" PRIu64 "\n", sum);
    return 0;
}
