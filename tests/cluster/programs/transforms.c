/* Loops whose items call FFTW and GSL: transforms CASE [LIBRARY]. LIBRARY is declared as scratch. */
#include <fftw3.h>
#include <gsl/gsl_integration.h>
#include <gsl/gsl_randist.h>
#include <gsl/gsl_sf_bessel.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { ITEMS = 12, SIZE = 3000 };
static struct {
    double value;
    pid_t process;
} results[ITEMS];

typedef struct shared {
    fftw_plan plan;     /* NULL = each item makes its own */
    gsl_rng *generator; /* the same */
} shared;

static double bessel (double x, void *unused)
{
    return gsl_sf_bessel_J0 (x);
}

static void item (size_t i, void *context)
{
    const shared *all = context;
    double integral, error;
    gsl_integration_workspace *workspace = gsl_integration_workspace_alloc (100);
    gsl_integration_qags (&(gsl_function){bessel, NULL}, 0, (double)i + 1, 0, 1e-8, 100, workspace,
                          &integral, &error);
    gsl_integration_workspace_free (workspace);

    gsl_rng *own = gsl_rng_alloc (gsl_rng_mt19937);
    fftw_complex *data = fftw_alloc_complex (SIZE);
    gsl_rng_set (own, i + 1);
    for (size_t k = 0; k < SIZE; k++) {
        data[k][0] = all->generator ? 1 : gsl_ran_gaussian (own, 1);
        data[k][1] = integral;
    }
    fftw_plan plan = all->plan ? all->plan : fftw_plan_dft_1d (SIZE, data, data, -1, FFTW_ESTIMATE);
    fftw_execute_dft (plan, data, data);
    if (!all->plan)
        fftw_destroy_plan (plan);
    results[i].value =
        data[7][0] + (all->generator ? (double)(gsl_rng_get (all->generator) > 0) : 0);
    results[i].process = getpid ();
    fftw_free (data);
    gsl_rng_free (own);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    fftw_complex *sample = fftw_alloc_complex (SIZE);
    shared all = {fftw_plan_dft_1d (SIZE, sample, sample, -1, FFTW_ESTIMATE), NULL};
    if (!strcmp (argv[1], "planning")) {
        fftw_destroy_plan (all.plan);
        all.plan = NULL;
    }
    if (!strcmp (argv[1], "generator"))
        all.generator = gsl_rng_alloc (gsl_rng_mt19937);
    if (argc > 2)
        PX_TRY (px_scratch_library (argv[2]));
    PX_TRY (px_parallel_for (0, ITEMS, item, &all, PX_WRITES (results)));
    int n_remote = 0;
    for (size_t i = 0; i < ITEMS; i++) {
        printf ("%a\n", results[i].value);
        n_remote += results[i].process != getpid ();
    }
    fprintf (stderr, "remote %d\n", n_remote);
}
