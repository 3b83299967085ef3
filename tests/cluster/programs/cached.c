/* Loops whose items call the library of caches.c: cached KIND [LIBRARY]. LIBRARY is declared as scratch. With the kinds
 * "remembered", "adjacent" and "foreign", items also write an array of the program that they do not declare. */
#include <peerexec/peerexec.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

long cache_call (char kind, long x);
long *cache_map (void);
void *cache_next_header (void);
void cache_fill (long *array, size_t index, long x);
long *model_array (void) __attribute__ ((weak));

enum { ITEMS = 12 };
static struct {
    long value;
    pid_t process;
} results[ITEMS];
static void *volatile next_header;

typedef struct job {
    char kind;
    long *undeclared;
    int is_filled_by_library;
} job;

/* The library remembers an array that only another library of the program points to. This runs in a thread, so that it
 * leaves no pointer on the stack of the loop's caller. */
static void *lend_model (void *unused)
{
    cache_fill (model_array (), 0, 0);
    return unused;
}

static void item (size_t i, void *context)
{
    const job *of = context;
    results[i].value = cache_call (of->kind, (long)i + 2);
    results[i].process = getpid ();
    if (of->kind == 'f')
        cache_fill (model_array (), i, 7);
    else if (of->is_filled_by_library)
        cache_fill (of->undeclared, i, 7);
    else if (of->undeclared)
        of->undeclared[i] = 7;
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    job *of = calloc (1, sizeof *of);
    of->kind = argv[1][0];
    if (!strcmp (argv[1], "remembered")) {
        *of = (job){'s', calloc (ITEMS, sizeof (long)), 1};
        cache_fill (of->undeclared, 0, 0);
    }
    if (!strcmp (argv[1], "adjacent")) /* the library's next mapping lies directly below */
        *of = (job){'m', cache_map (), 0};
    cache_call (of->kind, 1);
    pthread_t lender;
    if (of->kind == 'f' && pthread_create (&lender, NULL, lend_model, NULL) == 0)
        pthread_join (lender, NULL);
    if (!strcmp (argv[1], "stale pointer")) /* as malloc () leaves one on the stack */
        next_header = cache_next_header ();
    if (argc > 2 && px_scratch_library (argv[2]) != PX_OK)
        exit (9);
    PX_TRY (px_parallel_for (0, ITEMS, item, of, PX_WRITES (results)));
    int n_remote = 0;
    for (size_t i = 0; i < ITEMS; i++) {
        printf ("%ld %ld\n", results[i].value, of->undeclared ? of->undeclared[i] : 0);
        n_remote += results[i].process != getpid ();
    }
    if (of->kind == 'f')
        printf ("%ld\n", model_array ()[ITEMS - 1]);
    fprintf (stderr, "remote %d\n", n_remote);
    free (of);
}
