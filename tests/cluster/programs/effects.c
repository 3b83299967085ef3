/* A program whose tasks have the side effect that its first argument names. It prints what main () then sees,
 * and the sum of the results. */
#include <peerexec/peerexec.h>

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ITEMS = 24, WIDE = 1 << 20 };

typedef struct item {
    char what[16];
    int index;
} item;

static int picture[ITEMS];
static volatile int large[ITEMS * WIDE];
static int *block; /* on the heap */
static int was_found;
static int squares[ITEMS]; /* the same on every host */
static int setting;        /* from the environment */
static int *texture;       /* from a file */
static int cubes[ITEMS];   /* built by the first task */
static pthread_once_t has_cubes = PTHREAD_ONCE_INIT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int rate = 1; /* that a root task sets between its branches */
static int statistic;
PX_SCRATCH (statistic);

static void init (void)
{
    const char *text = getenv ("EFFECTS_SETTING");
    setting = text ? (int)strlen (text) : 0;
    block = calloc (ITEMS, sizeof *block);
    texture = calloc (1, sizeof *texture);
    for (int i = 0; i < ITEMS; i++)
        squares[i] = i * i;
    FILE *file = fopen ("texture.txt", "r");
    if (file) {
        *texture = fgetc (file);
        fclose (file);
    }
}

static void build_cubes (void)
{
    for (int i = 0; i < ITEMS; i++)
        cubes[i] = i * i * i;
}

static int is_opened (int fd)
{
    return fd >= 0 && close (fd) == 0;
}

static int is_stream (FILE *file)
{
    return file && fclose (file) == 0;
}

static int be_correct (px_task *task, int index)
{
    static char buffer[4096];
    PX_SCRATCH (buffer);
    const char *temporary = getenv ("TMPDIR"), *shipped = px_task_file (task, "data.txt");
    pthread_once (&has_cubes, build_cubes);
    pthread_mutex_lock (&lock);
    usleep (2000);
    statistic++;
    snprintf (buffer, sizeof buffer, "%s/part%d", temporary ? temporary : "/nowhere", index);
    is_stream (fopen (buffer, "w"));
    pthread_mutex_unlock (&lock);
    is_opened (open ("/etc/passwd", O_RDONLY));
    is_stream (fopen ("missing everywhere", "r"));
    return (shipped && is_opened (open (shipped, O_RDONLY))) + squares[index] + cubes[index] +
           setting + *texture;
}

static int use_file (const char *how)
{
    struct stat status;
    DIR *directory = strcmp (how, "opendir") == 0 ? opendir ("inputs") : NULL;
    if (directory)
        closedir (directory);
    return strcmp (how, "fopen") == 0    ? is_stream (fopen ("data.txt", "r"))
           : strcmp (how, "openat") == 0 ? is_opened (openat (AT_FDCWD, "data.txt", O_RDONLY))
           : strcmp (how, "stat") == 0   ? stat ("data.txt", &status)
           : strcmp (how, "access") == 0 ? access ("data.txt", R_OK)
           : strcmp (how, "write") == 0  ? is_stream (fopen ("out.txt", "w"))
           : strcmp (how, "shared") == 0
               ? is_stream (fopen ("../shared.txt", "r")) + is_stream (fopen ("../shared.log", "a"))
           : strcmp (how, "syscall") == 0
               ? is_opened ((int)syscall (SYS_openat, AT_FDCWD, "data.txt", 0))
               : 0;
}

static px_err work (px_task *task, const item *one, int *result)
{
    static int n_calls;
    *result = use_file (one->what);
    if (strcmp (one->what, "array") == 0)
        picture[one->index] = 2;
    else if (strcmp (one->what, "large") == 0)
        large[one->index * WIDE + 77] = 2;
    else if (strcmp (one->what, "block") == 0)
        block[one->index] = 2;
    else if (strcmp (one->what, "flag") == 0 && one->index == ITEMS - 1)
        was_found = 1;
    else if (strcmp (one->what, "static") == 0)
        *result = __atomic_add_fetch (&n_calls, 1, __ATOMIC_RELAXED);
    else if (strcmp (one->what, "correct") == 0)
        *result = be_correct (task, one->index);
    return PX_OK;
}
PX_TYPED_TASK (work, item, int)

static int times_rate (int n)
{
    return n * rate;
}
PX_FUNCTION (times_rate, int, int)

static px_err phases (px_task *task, const int *second_rate, int *sum)
{
    const int items[] = {1, 1};
    int first[2], second[2];
    PX_TRY (PX_MAP (task, times_rate, items, 2, first));
    rate = *second_rate;
    PX_TRY (PX_MAP (task, times_rate, items, 2, second));
    *sum = first[0] + second[0];
    return PX_OK;
}
PX_TYPED_TASK (phases, int, int)

static px_err append (px_task *task, const void *path, size_t size)
{
    (void)size;
    return is_stream (fopen (path, "a")) ? PX_OK : px_task_fail (task, "cannot append");
}
PX_TASK (append)

static px_err append_once (px_task *task, const item *one, int *result)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    px_outcome outcome;
    uint64_t index;
    options.once = 1;
    PX_TRY (px_branch_open (task, "effects.once", &options, &branch));
    PX_TRY (px_branch_add (branch, append, one->what, sizeof one->what));
    PX_TRY (px_branch_next (branch, &index, &outcome));
    *result = outcome.code == PX_EDIFFERS;
    return PX_OK;
}
PX_TYPED_TASK (append_once, item, int)

static int first_digit (int n)
{
    FILE *file = fopen ("../shared.txt", "r");
    const int digit = file ? fgetc (file) - '0' : 0;
    is_stream (file);
    return n * digit;
}
PX_FUNCTION_SHARED (first_digit, int, int)

static px_err compute (px_peer *peer, const char *what, const char *value, int results[ITEMS])
{
    item items[ITEMS] = {0};
    for (int i = 0; i < ITEMS; i++) {
        snprintf (items[i].what, sizeof items[i].what, "%s", *value ? value : what);
        items[i].index = i;
    }
    const int number = (int)strlen (value), one = 1;
    if (strcmp (what, "phases") == 0)
        return PX_RUN (peer, phases, number, results);
    if (strcmp (what, "once") == 0)
        return PX_RUN (peer, append_once, items[0], results);
    if (strcmp (what, "memoized") == 0)
        return PX_MAP (peer, first_digit, &one, 1, results);
    PX_TRY (PX_MAP (peer, work, items, ITEMS, results));
    return PX_MAP (peer, work, items, ITEMS, results);
}

static int run (px_peer *peer, int argc, char **argv)
{
    int results[ITEMS] = {0}, seen = 0, sum = 0;
    PX_TRY (compute (peer, argc > 1 ? argv[1] : "", argc > 2 ? argv[2] : "", results));
    for (int i = 0; i < ITEMS; i++) {
        seen += picture[i] + large[i * WIDE + 77] + block[i];
        sum += results[i];
    }
    printf ("%d %d\n", seen + was_found, sum);
    return 0;
}
PX_PROGRAM_INIT ("effects", run, init)
