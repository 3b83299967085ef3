/* The program of test_loop_levels.py: one outer item with two inner loops. It prints a line after them, and exits at
 * the end of standard input. */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void move (size_t i, void *context)
{
    usleep (30000);
}

static void simulate (size_t i, void *context)
{
    for (int step = 0; step < 2; step++) {
        if (px_parallel_for (0, 20, move, NULL) != PX_OK)
            abort ();
    }
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    px_nest_loops ();
    PX_TRY (px_parallel_for (0, 1, simulate, NULL));
    puts ("done");
    fflush (stdout);
    return getchar () != EOF;
}
