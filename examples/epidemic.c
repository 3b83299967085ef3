/* A parameter sweep around a Monte Carlo simulation: how many people does an outbreak reach, for three rates of
 * infection? Three items cannot fill a cluster, so the loop over the trials of each rate runs in parallel too. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { RATES = 3, TRIALS = 400, PEOPLE = 200000, FIRST_CASES = 3 };

typedef struct scenario {
    double rate;  /* people that one case infects while nobody is immune */
    long n_cases; /* in all trials */
} scenario;

/* Simulate one outbreak. In each event, a sick person either infects another one or recovers. */
static void trial (size_t number, void *context, void *total)
{
    const double rate = *(const double *)context;
    unsigned seed = (unsigned)number;
    long n_sick = FIRST_CASES, n_cases = FIRST_CASES;
    while (n_sick) {
        const double odds = rate * (double)(PEOPLE - n_cases) / PEOPLE;
        const int infects = rand_r (&seed) * (1 + odds) < odds * RAND_MAX;
        n_cases += infects;
        n_sick += infects ? 1 : -1;
    }
    *(long *)total += n_cases;
}

static void add (void *total, const void *part)
{
    *(long *)total += *(const long *)part;
}

static void simulate (size_t i, void *context)
{
    scenario *of = (scenario *)context + i;
    if (px_parallel_reduce (0, TRIALS, trial, add, &of->n_cases, NULL, &of->rate) != PX_OK)
        abort ();
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    px_nest_loops ();
    scenario sweep[RATES] = {{.rate = 1.2}, {.rate = 1.5}, {.rate = 2.5}};
    PX_TRY (px_parallel_for (0, RATES, simulate, sweep, PX_WRITES (sweep)));
    for (int i = 0; i < RATES; i++)
        printf ("rate %.1f: %.1f %% fall ill\n", sweep[i].rate,
                100.0 * (double)sweep[i].n_cases / TRIALS / PEOPLE);
    return 0;
}
