/* Memoized tasks that use more than their input: see library/test_effects.py. */
#include <fcntl.h>
#include <locale.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

typedef enum source { FILE_IN_THREAD, STDIN_IN_THREAD, LOCALE, FILE_ITSELF, ENVIRONMENT } source;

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

static int64_t read_from (source from)
{
    pthread_t thread;
    void *digit = NULL;
    if (from == LOCALE)
        return (int64_t)MB_CUR_MAX;
    if (from == ENVIRONMENT) {
        const char *text = getenv ("DIGIT");
        return text ? *text - '0' : 0;
    }
    char *path = (char *)(from == STDIN_IN_THREAD ? "/dev/stdin" : "data.txt");
    if (from == FILE_ITSELF)
        return (intptr_t)first_digit (path);
    if (pthread_create (&thread, NULL, first_digit, path) == 0)
        pthread_join (thread, &digit);
    return (intptr_t)digit;
}

static finding find (int from)
{
    usleep (2000); /* only results that took some time are kept */
    return (finding){read_from (from), px_now_ns ()};
}
PX_FUNCTION_MEMOIZED (find, int, finding)

/* The file stays open, and keeps its size. */
PX_TYPED_TASK (rounds, int, int)
static px_err rounds (px_task *task, const int *from, int *unused)
{
    const int fd = open ("data.txt", O_WRONLY);
    for (char digit[] = "1"; *digit <= '3'; ++*digit) {
        finding first, second;
        if (*from == ENVIRONMENT ? setenv ("DIGIT", digit, 1) != 0 : pwrite (fd, digit, 1, 0) != 1)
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
    static const char *const names[] = {"thread", "stdin", "locale", "file", "environment"};
    int from = 0, unused;
    finding found;
    while (from < ENVIRONMENT && argc > 1 && strcmp (argv[1], names[from]) != 0)
        from++;
    if (from >= FILE_ITSELF)
        return PX_RUN (peer, rounds, from, &unused);
    if (argc > 2 && !setlocale (LC_ALL, argv[2]))
        return 1;
    PX_TRY (PX_MAP (peer, find, &from, 1, &found));
    printf ("%d\n", (int)found.value);
    return 0;
}
PX_PROGRAM ("memoized_uses", run)
