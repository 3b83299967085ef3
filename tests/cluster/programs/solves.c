/* Loops whose items call BLAS and LAPACK: solves CASE SIZE. The program prints a checksum of the results' bits, and the
 * number of remote items to standard error. */
#include <math.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Fortran's hidden lengths of the strings are not used. */
void dgemm_ (const char *, const char *, int *, int *, int *, double *, double *, int *, double *,
             int *, double *, double *, int *);
void dgemv_ (const char *, int *, int *, double *, double *, int *, double *, int *, double *,
             double *, int *);
void dgesv_ (int *, int *, double *, int *, int *, double *, int *, int *);
void dpotrf_ (const char *, int *, double *, int *, int *);
void dsyev_ (const char *, const char *, int *, double *, int *, double *, double *, int *, int *,
             size_t, size_t);
void dgesvd_ (const char *, const char *, int *, int *, double *, int *, double *, double *, int *,
              double *, int *, double *, int *, int *, size_t, size_t);

enum { ITEMS = 12 };
static struct {
    double value;
    pid_t process;
} results[ITEMS];
static int n;
static double *products; /* one matrix for each item; NULL = items allocate theirs */

static void item (size_t index, void *context)
{
    const size_t cells = (size_t)n * (size_t)n;
    int one = 1, info[4], n_work = 10 * n, *pivots = malloc ((size_t)n * sizeof *pivots);
    double unit = 1, zero = 0, *a = calloc (3 * cells + 12 * (size_t)n, sizeof *a);
    double *copy = a + cells, *product = products ? products + index * cells : copy + cells;
    double *x = a + 3 * cells, *y = x + n, *work = y + n, value = 0;
    for (size_t k = 0; k < cells; k++)
        a[k] = sin ((double)(k + index)) + (k % (size_t)(n + 1) ? 0 : n);
    dgemm_ ("T", "N", &n, &n, &n, &unit, a, &n, a, &n, &zero, product, &n);
    dgemv_ ("N", &n, &n, &unit, product, &n, a, &one, &zero, x, &one);
    dgesv_ (&n, &one, memcpy (copy, product, cells * sizeof *a), &n, pivots, x, &n, &info[0]);
    for (int k = 0; k < n; k++) {
        if (fabs (x[k] - a[k]) > 1e-6)
            abort ();
        value += x[k];
    }
    dpotrf_ ("L", &n, memcpy (copy, product, cells * sizeof *a), &n, &info[1]);
    value += copy[cells - 1];
    dsyev_ ("V", "U", &n, memcpy (copy, product, cells * sizeof *a), &n, y, work, &n_work, &info[2],
            1, 1);
    value += y[0];
    dgesvd_ ("N", "N", &n, &n, a, &n, y, NULL, &n, NULL, &n, work, &n_work, &info[3], 1, 1);
    results[index].value = info[0] || info[1] || info[2] || info[3] ? NAN : value + y[0];
    results[index].process = getpid ();
    free (a);
    free (pivots);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    n = (int)strtol (argv[2], NULL, 10);
    if (!strcmp (argv[1], "used_before"))
        item (0, NULL);
    if (!strcmp (argv[1], "undeclared"))
        products = calloc (ITEMS * (size_t)n * (size_t)n, sizeof *products);
    PX_TRY (px_parallel_for (0, ITEMS, item, NULL, PX_WRITES (results)));
    int n_remote = 0;
    for (size_t i = 0; i < ITEMS; i++) {
        printf ("%a %a\n", results[i].value, products ? products[i * (size_t)n * (size_t)n] : 0);
        n_remote += results[i].process != getpid ();
    }
    fprintf (stderr, "remote %d\n", n_remote);
}
