/* An application that keeps its main () and calls px_start (). Its first argument says what it does. Variants: MODULE
 * has PX_MODULE (), and PLAIN calls the function as another language would. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#ifdef MODULE
PX_MODULE ("named", "1")
#endif

enum { N = 24, EXIT_OWN = 42 };

static int factor = 1;

static int process_of (int item)
{
    return getpid ();
}
PX_FUNCTION (process_of, int, int)

static int scale (int item)
{
    usleep (20000); /* work, so that --px-try has a reason to distribute it */
    return factor * item;
}
PX_FUNCTION (scale, int, int)

/* The submitter waits until a local copy has run one of these. */
static int meet (int submitter)
{
    if (getpid () != submitter)
        mkdir ("met", 0700);
    while (access ("met", F_OK) != 0)
        usleep (1000);
    return getpid ();
}
PX_FUNCTION (meet, int, int)

static int leave (int code)
{
    exit (code);
}
PX_FUNCTION (leave, int, int)

static int wait_for_ever (int fd)
{
    if (write (fd, "", 1) == 1)
        for (;;)
            pause ();
    return 0;
}
PX_FUNCTION (wait_for_ever, int, int)

static int count_remote (px_peer *peer)
{
    int items[N] = {0}, results[N], n = 0;
    PX_TRY (PX_MAP (peer, process_of, items, N, results));
    for (int i = 0; i < N; i++)
        n += results[i] != getpid ();
    printf ("%d remote\n", n);
    return 0;
}

static int sum (void)
{
    int items[N], results[N], total = 0;
    for (int i = 0; i < N; i++)
        items[i] = i;
    PX_TRY (PX_MAP (px_default_peer (), scale, items, N, results));
    for (int i = 0; i < N; i++)
        total += results[i];
    printf ("%d\n", total);
    return 0;
}

static void *run_for_ever (void *fd)
{
    int result;
    PX_RUN (px_default_peer (), wait_for_ever, *(int *)fd, &result);
    abort ();
}

static int exit_beside_job (void)
{
    static int ends[2];
    pthread_t thread;
    char begun;
    if (pipe (ends) || pthread_create (&thread, NULL, run_for_ever, &ends[1]))
        return 1;
    return read (ends[0], &begun, 1) == 1 ? EXIT_OWN : 1;
}

/* A child that only exits, and one that works, must both leave the parent's peers alone. */
static int work_around_children (void)
{
    for (int works = 0; works < 2; works++) {
        int status;
        fflush (stdout);
        const pid_t child = fork ();
        if (child == 0)
            exit (works ? count_remote (px_default_peer ()) : 0);
        if (waitpid (child, &status, 0) != child || status)
            return 1;
    }
    return count_remote (px_default_peer ());
}

#ifdef MODULE
static int use_own_peer (const char *address, const char *key)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    int item = 0, result = getpid ();
    options.module = &px_module_v1;
    options.join = (const char *[]){address, NULL};
    options.key = key;
    PX_TRY (px_peer_open (&options, &peer, NULL));
    px_job_options job = PX_JOB_OPTIONS_INIT;
    job.need = "name=w0";
    PX_TRY (px_job_run (peer, "named.ask", &item, sizeof item, &result, sizeof result, &job));
    printf ("%d remote, %zu other\n", result != getpid (), px_peer_others (peer, NULL, 0));
    px_peer_close (&peer, 0);
    return 0;
}

PX_TYPED_TASK (ask, int, int)
static px_err ask (px_task *task, const int *item, int *result)
{
    return PX_MAP (task, process_of, item, 1, result);
}
#endif

static void say_goodbye (void)
{
    puts ("goodbye");
}

static int list_arguments (int argc, char **argv)
{
    for (int i = 1; argv[i]; i++)
        printf ("[%s]", argv[i]);
    px_peer *peer = px_default_peer ();
    printf (" %d %s\n", argc, peer ? px_peer_name (peer) : "no peer");
    return 0;
}

int main (int argc, char **argv)
{
    int submitters[] = {getpid (), getpid ()}, results[2];
    if (px_default_peer ())
        return 1;
    if (getenv ("GOODBYE"))
        atexit (say_goodbye);
#ifdef PLAIN
    (px_start) (NULL, NULL);
#else
    px_start (&argc, &argv);
#endif
    const char *mode = argc > 1 ? argv[1] : "";
    if (strcmp (mode, "remote") == 0)
        return count_remote (px_default_peer ());
    if (strcmp (mode, "sum") == 0)
        return sum ();
    if (strcmp (mode, "forgets") == 0)
        return factor = 3, sum ();
    if (strcmp (mode, "impure") == 0)
        return PX_MAP (px_default_peer (), meet, submitters, 2, results);
    if (strcmp (mode, "task-exits") == 0)
        return PX_RUN (px_default_peer (), leave, EXIT_OWN, results);
    if (strcmp (mode, "main-exits") == 0)
        return exit_beside_job ();
    if (strcmp (mode, "forks") == 0)
        return work_around_children ();
#ifdef MODULE
    if (strcmp (mode, "own") == 0)
        return use_own_peer (argv[2], argv[3]);
#endif
    return strcmp (mode, "idle") == 0 ? 0 : list_arguments (argc, argv);
}
