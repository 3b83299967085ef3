/* Loops for test_loop_embedding.py. As a library, it has the function run (). As a program, its argument names a case.
 * Each case prints its answer and the number of remote items. */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum { ITEMS = 32, MIB = 1 << 20, TOTAL_WORDS = MIB / 2 };

static pid_t own_pid;
static int was_remote[ITEMS];

static void note (size_t i)
{
    was_remote[i] = getpid () != own_pid;
}

static void print (long answer)
{
    int n_remote = 0;
    for (int i = 0; i < ITEMS; i++)
        n_remote += was_remote[i];
    printf ("%ld\n", answer);
    fprintf (stderr, "remote %d\n", n_remote);
    fflush (stdout);
}

static void square (size_t i, void *squares)
{
    note (i);
    ((long *)squares)[i] = (long)(i * i);
}

static void square_slowly (size_t i, void *squares)
{
    usleep (20000);
    square (i, squares);
}

/* The arrays are not initialized, and have some of their new bytes by chance. */
static int sum_squares (px_item_fn *item)
{
    long *rows = malloc (ITEMS * sizeof *rows), *elements = malloc (ITEMS * sizeof *rows), sum = 0;
    own_pid = getpid ();
    if (px_parallel_for (0, ITEMS, item, rows, PX_WRITES (rows), PX_WRITES (was_remote)) ||
        px_parallel_for (0, ITEMS, item, elements, PX_WRITES_ANYWHERE (elements, ITEMS),
                         PX_WRITES (was_remote)))
        abort ();
    for (int i = 0; i < ITEMS; i++)
        sum += rows[i] == elements[i] ? rows[i] : -1;
    print (sum);
    free (rows);
    free (elements);
    return 0;
}

#ifdef HAS_TASKS
static int twice (int x)
{
    return 2 * x;
}
PX_FUNCTION (twice, int, int)
#endif

#ifdef IS_LIBRARY
int run (void);
int run (void)
{
    px_start (NULL, NULL);
    return sum_squares (square_slowly);
}

#ifdef HAS_CONSTRUCTOR
static __attribute__ ((constructor)) void construct (void)
{
    run ();
}
#endif

int run_with_arguments (void);
int run_with_arguments (void)
{
    static char *words[] = {"plugin", "--px-local", "1", "--px-not-here", NULL};
    px_start (&(int){4}, &(char **){words});
    return sum_squares (square);
}
#else
static long first_count, *histogram, *weights, statistics;
static char has_run, flag, large[8 * MIB];
static double last_count;

static void change_many (size_t i, void *context)
{
    note (i);
    first_count++;
    memset (large, (int)i + 1, sizeof large);
    has_run = (char)(i + 1);
    histogram[i % 4]++;
    weights[1]++;
    statistics++;
    last_count += 0.1;
}

static int undeclared (void)
{
    histogram = calloc (4, sizeof *histogram);
    weights = calloc (4, sizeof *weights);
    PX_TRY (px_parallel_for (0, ITEMS, change_many, NULL, PX_WRITES (was_remote),
                             PX_SCRATCH_RANGE (&statistics, sizeof statistics)));
    print (first_count + flag);
    return 0;
}

static void add_item (size_t i, void *context, void *total)
{
    for (size_t at = 0; at < TOTAL_WORDS; at += 512)
        ((double *)total)[at] += 1.0 / (double)(i + at + 1);
}

static void add_totals (void *total, const void *part)
{
    for (size_t at = 0; at < TOTAL_WORDS; at += 512)
        ((double *)total)[at] += ((const double *)part)[at];
}

/* Print the bits of a sum, and the peak of the memory in totals. */
static int large_total (void)
{
    static double total[TOTAL_WORDS];
    struct rusage usage;
    long bits;
    PX_TRY (px_parallel_reduce (0, 1000, add_item, add_totals, total, NULL, NULL));
    memcpy (&bits, total, sizeof bits);
    getrusage (RUSAGE_SELF, &usage);
    printf ("%lx %ld\n", bits, usage.ru_maxrss * 1024 / (long)sizeof total);
    return 0;
}

/* The caller waits long enough to look for a flag (src/snapshot/flags.c). */
static void square_late (size_t i, void *squares)
{
    usleep (i ? 0 : 2000000);
    square (i, squares);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    own_pid = getpid ();
    return !strcmp (argv[1], "undeclared")    ? undeclared ()
           : !strcmp (argv[1], "large_total") ? large_total ()
           : !strcmp (argv[1], "late")        ? sum_squares (square_late)
                                              : sum_squares (square);
}
#endif
