/* A loop whose items read settings that system libraries keep for each thread. Macros choose who makes them. The output
 * is like that of habits.c. Debian's GCC needs MPFR, so that library is always installed, though not its header. */
#include <dlfcn.h>
#include <locale.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

long mpfr_get_default_prec (void);
void mpfr_set_default_prec (long precision);

enum { N = 16, PRECISION = 200 };
static bool are_right[N];
static pid_t hosts[N];

#ifdef BY_DLSYM
static long (*get_precision) (void);
static void (*set_precision) (long);
#define mpfr_set_default_prec set_precision
#elif defined(BY_POINTER)
static long (*volatile get_precision) (void) = mpfr_get_default_prec;
#else
#define get_precision mpfr_get_default_prec
#endif

#ifdef WITH_CALLBACK
static int (*volatile rest) (useconds_t) = usleep;
#else
#define rest usleep
#endif

static void read_settings (size_t i, void *unused)
{
#if !defined(IN_REGION) || defined(AS_SCRATCH)
    mpfr_set_default_prec (PRECISION);
#endif
    rest (2000);
    hosts[i] = getpid ();
    are_right[i] = get_precision () == PRECISION;
#ifdef WITH_LOCALE
    are_right[i] &= MB_CUR_MAX > 1;
#endif
}

int main (int argc, char **argv)
{
    int n_right = 0, n_remote = 0;
    px_start (&argc, &argv);
#ifdef BY_DLSYM
    void *library = dlopen ("libmpfr.so.6", RTLD_NOW);
    *(void **)&get_precision = dlsym (library, "mpfr_get_default_prec");
    *(void **)&set_precision = dlsym (library, "mpfr_set_default_prec");
#endif
    mpfr_set_default_prec (PRECISION);
#ifdef AS_SCRATCH
    PX_TRY (px_scratch_library ("libmpfr"));
#endif
#pragma omp parallel
    {
        rest (1);
#ifdef IN_REGION
        mpfr_set_default_prec (PRECISION);
#endif
#ifdef WITH_LOCALE
        uselocale (newlocale (LC_CTYPE_MASK, "C.UTF-8", NULL));
#endif
    }
    PX_TRY (px_parallel_for (0, N, read_settings, NULL, PX_WRITES (are_right), PX_WRITES (hosts)));
    for (int i = 0; i < N; i++) {
        n_right += are_right[i];
        n_remote += hosts[i] != getpid ();
    }
    printf ("settings: %s %d\n", n_right == N ? "right" : "wrong", n_remote);
    return 0;
}
