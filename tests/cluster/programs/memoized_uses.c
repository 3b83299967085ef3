/* Memoized tasks that use more than their input: see library/test_effects.py. */
#include <fcntl.h>
#include <locale.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

typedef enum source {
    FILE_IN_THREAD,
    STDIN_IN_THREAD,
    CANCELLED,
    TABLE,
    LOCALE,
    FILE_ITSELF,
    UPDATED,
    ZONE,
    ENVIRONMENT
} source;

typedef struct finding {
    int64_t value;
    uint64_t at_ns; /* tells two computations apart */
} finding;

static void *first_digit (void *path)
{
    FILE *file = fopen (path, "r");
    const intptr_t digit = file ? fgetc (file) - '0' : 0;
    if (file)
        fclose (file);
    return (void *)digit;
}

static void *keep_reading (void *path)
{
    for (;;) {
        close (open (path, O_RDONLY));
        pthread_testcancel ();
    }
    return NULL;
}

/* The thread has the smallest stack that the C library can work with. */
static int64_t read_in_thread (const char *path, bool cancels)
{
    pthread_t thread;
    pthread_attr_t small;
    void *digit = NULL;
    pthread_attr_init (&small);
    pthread_attr_setstacksize (&small, 32 << 10);
    if (pthread_create (&thread, &small, cancels ? keep_reading : first_digit, (char *)path) == 0) {
        if (cancels && usleep (5000) == 0)
            pthread_cancel (thread);
        pthread_join (thread, &digit);
    }
    pthread_attr_destroy (&small);
    return (intptr_t)(cancels ? first_digit ((char *)path) : digit);
}

static int64_t read_from (source from)
{
    const char *text = from == ENVIRONMENT ? getenv ("DIGIT") : NULL;
    struct tm local;
    char digit = '0';
    switch (from) {
    case LOCALE:
        return (int64_t)MB_CUR_MAX;
    case ENVIRONMENT:
        return text ? *text - '0' : 0;
    case ZONE:
        tzset ();
        return localtime_r (&(time_t){0}, &local)->tm_hour;
    case UPDATED: {
        const int fd = open ("data.txt", O_RDWR);
        return read (fd, &digit, 1) == 1 && close (fd) == 0 ? digit - '0' : 0;
    }
    case FILE_ITSELF:
        return (intptr_t)first_digit ((char *)"data.txt");
    default:
        return read_in_thread (from == STDIN_IN_THREAD ? "/dev/stdin" : "data.txt",
                               from == CANCELLED);
    }
}

static finding find (int from)
{
    usleep (2000); /* only results that took some time are kept */
    return (finding){read_from (from), px_now_ns ()};
}
PX_FUNCTION_MEMOIZED (find, int, finding)

static int64_t factor;

static void load_factor (void)
{
    factor = (intptr_t)first_digit ((char *)"data.txt");
}

static int64_t scale (int n)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, load_factor);
    usleep (2000);
    return n * factor;
}
PX_FUNCTION_MEMOIZED (scale, int, int64_t)

static int print_scaled (px_peer *peer)
{
    const int items[] = {1, 2, 3, 4};
    int64_t results[4];
    PX_TRY (PX_MAP (peer, scale, items, 4, results));
    printf ("%d\n", (int)(results[0] + results[1] + results[2] + results[3]) / 10);
    return 0;
}

/* The file stays open, and keeps its size. */
PX_TYPED_TASK (rounds, int, int)
static px_err rounds (px_task *task, const int *from, int *unused)
{
    const int fd = open ("data.txt", O_WRONLY);
    for (char digit[] = "1"; *digit <= '3'; ++*digit) {
        finding first, second;
        const char zone[] = {'X', 'Y', 'Z', '-', *digit, '\0'};
        if (*from == ZONE          ? setenv ("TZ", zone, 1) != 0
            : *from == ENVIRONMENT ? setenv ("DIGIT", digit, 1) != 0
                                   : pwrite (fd, digit, 1, 0) != 1)
            return PX_ESYSTEM;
        PX_TRY (PX_MAP (task, find, from, 1, &first));
        PX_TRY (PX_MAP (task, find, from, 1, &second));
        printf ("%d %d %s\n", (int)first.value, (int)second.value,
                first.at_ns == second.at_ns ? "reused" : "repeated");
    }
    return *unused = close (fd), PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    static const char *const names[] = {"thread", "stdin",   "cancelled", "table",      "locale",
                                        "file",   "updated", "zone",      "environment"};
    int from = 0, unused;
    finding found;
    while (from < ENVIRONMENT && argc > 1 && strcmp (argv[1], names[from]) != 0)
        from++;
    if (from == TABLE)
        return print_scaled (peer);
    if (from >= FILE_ITSELF)
        return PX_RUN (peer, rounds, from, &unused);
    if (argc > 2 && !setlocale (LC_ALL, argv[2]))
        return 1;
    PX_TRY (PX_MAP (peer, find, &from, 1, &found));
    printf ("%d\n", (int)found.value);
    return 0;
}
PX_PROGRAM ("memoized_uses", run)
