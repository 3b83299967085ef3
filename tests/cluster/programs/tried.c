/* Programs for --px-try and peer-run --try. The first argument names the case: what its tasks depend on besides their
 * input. */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { ITEMS = 60 };
#define FILE_NAME "only here.txt"
#define CRASHING "crashing\t\n" /* a note that the report ignores */

static long factor = 1;
static long picture[ITEMS + 1];
static struct {
    long size, *cells;
} grid;
static int has_root; /* this process runs the root task */
PX_SCRATCH (has_root);

/* Return whether this is the run with other peers, and its notes show no result, refusal or crash yet. */
static int awaits_help (void)
{
    char line[1024];
    const char *path = getenv ("PX_TRY");
    FILE *notes = path && path[0] == '/' ? fopen (path, "r") : NULL;
    int awaits = notes != NULL;
    while (awaits && fgets (line, sizeof line, notes))
        awaits = strcmp (line, "helped\t\n") != 0 && !strstr (line, "purity\t") &&
                 strcmp (line, CRASHING) != 0;
    if (notes)
        fclose (notes);
    return awaits;
}

/* The root's process waits, or it could finish the job before the other peers have started their executors. */
static long good (long n)
{
    while (has_root && awaits_help ())
        usleep (5000);
    usleep (5000);
    return n * n;
}
PX_FUNCTION (good, long, long)

static long global (long n)
{
    return good (n) * factor;
}
PX_FUNCTION (global, long, long)

static long array (long n)
{
    return picture[n] = good (n);
}
PX_FUNCTION (array, long, long)

static long heap (long n)
{
    return grid.cells[n] = good (n);
}
PX_FUNCTION (heap, long, long)

static long seconds (long n)
{
    return good (n) + time (NULL) % 1000;
}
PX_FUNCTION (seconds, long, long)

static long nanoseconds (long n)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return good (n) + now.tv_nsec;
}
PX_FUNCTION (nanoseconds, long, long)

static long chance (long n)
{
    return good (n) + rand () % 1000;
}
PX_FUNCTION (chance, long, long)

static long read_number (const char *path)
{
    char line[16] = "";
    FILE *in = fopen (path, "r");
    if (!in || !fgets (line, sizeof line, in))
        return -1;
    fclose (in);
    return atol (line);
}

static long file (long n)
{
    return good (n) * read_number (FILE_NAME);
}
PX_FUNCTION (file, long, long)

static px_err brought (px_task *task, const long *n, long *result)
{
    *result = good (*n) * read_number (px_task_file (task, FILE_NAME));
    return PX_OK;
}
PX_TYPED_TASK (brought, long, long)

typedef struct lead {
    const long *to;
    long n;
} lead;

static long pointer (lead from)
{
    const long value = good (from.n);
    FILE *notes = has_root ? NULL : fopen (getenv ("PX_TRY"), "a");
    if (notes) {
        fputs (CRASHING, notes);
        fclose (notes);
    }
    return value + *from.to;
}
PX_FUNCTION (pointer, lead, long)

typedef struct found_at {
    long *at;
} found_at;

static found_at returned (long n)
{
    found_at result = {malloc (sizeof n)};
    *result.at = good (n);
    return result;
}
PX_FUNCTION (returned, long, found_at)

static px_err follow (px_task *task, const long *n, long found[ITEMS])
{
    found_at places[ITEMS];
    PX_TRY (PX_MAP (task, returned, n, ITEMS, places));
    for (int i = 0; i < ITEMS; i++)
        found[i] = *places[i].at;
    return PX_OK;
}

#define CASE(name, task_name, items)                                                               \
    if (strcmp (what, name) == 0)                                                                  \
    return PX_MAP (task, task_name, items, ITEMS, found)

static px_err compute (px_task *task, const char *what, long found[ITEMS])
{
    static long there = 7;
    long n[ITEMS];
    lead leads[ITEMS];
    for (int i = 0; i < ITEMS; i++) {
        n[i] = i + 1; /* 0 would hide a wrong factor */
        leads[i] = (lead){&there, i};
    }
    CASE ("good", good, n);
    CASE ("input", good, n);
    CASE ("texture", good, n);
    CASE ("array", array, n);
    CASE ("heap", heap, n);
    CASE ("global", global, n);
    CASE ("later", global, n);
    CASE ("seconds", seconds, n);
    CASE ("nanoseconds", nanoseconds, n);
    CASE ("chance", chance, n);
    CASE ("file", file, n);
    CASE ("brought", brought, n);
    CASE ("pointer", pointer, leads);
    if (strcmp (what, "returned") == 0)
        return follow (task, n, found);
    return strcmp (what, "alone") == 0 ? PX_OK : px_task_fail (task, "no such case");
}

/* The root of all cases. */
static px_err all (px_task *task, const void *input, size_t size)
{
    long found[ITEMS] = {0}, sum = 0;
    char what[16] = "", line[32];
    memcpy (what, input, size < sizeof what ? size : sizeof what - 1);
    if (strcmp (what, "later") == 0)
        factor = 3;
    has_root = 1;
    PX_TRY (compute (task, what, found));
    for (int i = 0; i < ITEMS; i++)
        sum += found[i];
    return px_task_return (task, line, (size_t)snprintf (line, sizeof line, "%ld\n", sum));
}
PX_TASK (all)

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job;
    px_outcome sum;
    const char *what = argc > 1 ? argv[1] : "";
    if (strcmp (what, "global") == 0)
        factor = 2;
    if (strcmp (what, "input") == 0 && getchar () != '3')
        return 1;
    PX_TRY (px_job_submit (peer, "tried.all", what, strlen (what), NULL, &job));
    px_err err = px_job_wait (job, PX_FOREVER, &sum);
    if (err == PX_OK && (err = sum.code) == PX_OK)
        fwrite (sum.bytes, 1, sum.bytes_size, stdout);
    px_job_free (&job);
    long written = 0;
    for (int i = 0; i < grid.size; i++)
        written += picture[i] + grid.cells[i];
    if (written)
        printf ("written: %ld\n", written);
    return err;
}

static void init (void)
{
    grid.size = ITEMS + 1;
    grid.cells = calloc ((size_t)grid.size, sizeof *grid.cells);
    read_number ("texture.txt");
}
PX_PROGRAM_INIT ("tried", run, init)
