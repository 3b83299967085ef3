/* The time steps of bench/scripts/speedup.py: the bodies of examples/nbody, with a parallel loop over
 * their forces in each step.
 *
 *     speedup-nbody STEPS [PART N_PARTS]
 *
 * With PART, the program runs without peerexec, and moves only that part of the bodies. It does the
 * part's share of the work, but its answer is wrong unless there is only one part. */
#include "nbody/kernel.h"

#include <inttypes.h>
#include <peerexec/peerexec.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#define N_BODIES 6144
#define STEP_TIME 0.01

static void attract (size_t i, void *context)
{
    nbody_system *all = context;
    nbody_attract (all->bodies, all->n, i, 1, &all->pulls[i]);
}

static uint64_t checksum (const nbody_system *all)
{
    const unsigned char *bytes = (const unsigned char *)all->bodies;
    uint64_t sum = 0;
    for (size_t i = 0; i < all->n * sizeof *all->bodies; i++)
        sum = sum * 31 + bytes[i];
    return sum;
}

int main (int argc, char **argv)
{
    const bool is_serial = argc == 4 && argv[1][0] != '-' && argv[2][0] != '-';
    if (!is_serial)
        px_start (&argc, &argv);
    const size_t part = is_serial ? strtoul (argv[2], NULL, 10) : 0;
    const size_t n_parts = is_serial ? strtoul (argv[3], NULL, 10) : 1;
    if ((!is_serial && argc != 2) || part >= n_parts) {
        fprintf (stderr, "usage: speedup-nbody STEPS [PART N_PARTS]\n");
        return 2;
    }
    nbody_system all;
    if (nbody_open (&(nbody_options){.bodies = N_BODIES, .seed = 1}, &all) < 0) {
        fprintf (stderr, "speedup-nbody: out of memory\n");
        return 1;
    }
    const size_t first = N_BODIES * part / n_parts, last = N_BODIES * (part + 1) / n_parts;
    nbody_system own = {.n = last - first,
                        .bodies = &all.bodies[first],
                        .velocities = &all.velocities[first],
                        .pulls = &all.pulls[first]};
    for (size_t n_left = strtoul (argv[1], NULL, 10); n_left > 0; n_left--) {
        if (is_serial)
            nbody_attract (all.bodies, all.n, first, own.n, own.pulls);
        else
            PX_TRY (px_parallel_for (0, all.n, attract, &all, PX_WRITES (all.pulls)));
        nbody_kick (&own, STEP_TIME);
        nbody_move (&own, STEP_TIME);
    }
    printf ("checksum %" PRIu64 "\n", checksum (&all));
    nbody_close (&all);
    return 0;
}
