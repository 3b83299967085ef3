/* A program that sets global variables, as "factor=10" says, before its tasks read them. It prints what the tasks
 * returned, and whether others have computed any of it.
 *
 * If GLOBALS_GATES names a directory, the program's own tasks wait until another peer has delivered a result. */
#include <peerexec/peerexec.h>

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

enum { ITEMS = 12, PATH_SIZE = 4096 };

typedef struct shape {
    char name[12];
    double sizes[40];
} shape;

static long factor = 1, unread = 1, counted;
PX_SCRATCH (counted);
static long steps[ITEMS + 1];
static double early; /* that main () sets */
static long carried = 1;
PX_GLOBAL (carried);
static shape carried_shape;
PX_GLOBAL (carried_shape);

/* Both the program and its tasks fill the buffer. Tasks may do so at the same time, so they do not use its text. */
static const char *text_of (long n)
{
    static char text[24];
    PX_SCRATCH (text);
    snprintf (text, sizeof text, "%ld", n);
    return text;
}

/* Write the path that holds the tasks of this process while it exists; 0 = there is none. */
static int find_gate (char path[PATH_SIZE])
{
    const char *directory = getenv ("GLOBALS_GATES");
    return directory && snprintf (path, PATH_SIZE, "%s/%d", directory, (int)getpid ()) > 0;
}

static void *open_gate (void *peer)
{
    char gate[PATH_SIZE];
    px_stats stats = {.size = sizeof stats};
    while (px_peer_stats (peer, &stats) == PX_OK && !stats.results_received)
        usleep (5000);
    if (find_gate (gate))
        rmdir (gate);
    return NULL;
}

static long scale (long n)
{
    char gate[PATH_SIZE];
    usleep (50000);
    while (find_gate (gate) && access (gate, F_OK) == 0)
        usleep (5000);
    counted++;
    if (*text_of (-n) == '+') /* never; it may be empty while another task fills it */
        return 0;
    return n * factor * carried + steps[n] + (long)early + (long)carried_shape.sizes[39];
}
PX_FUNCTION_SHARED (scale, long, long)

static void set (const char *text)
{
    const char *value = strchr (text, '=') + 1;
    if (strncmp (text, "factor", 6) == 0)
        factor = atol (value);
    else if (strncmp (text, "carried", 7) == 0)
        carried = atol (value);
    else if (strncmp (text, "steps", 5) == 0)
        steps[1] = atol (value);
    else if (strncmp (text, "sizes", 5) == 0)
        carried_shape.sizes[39] = atof (value);
    else if (strncmp (text, "early", 5) != 0)
        unread = counted = atol (value);
}

/* Each word is a job. */
static int run (px_peer *peer, int argc, char **argv)
{
    long n[ITEMS], found[ITEMS];
    px_stats stats = {.size = sizeof stats};
    char gate[PATH_SIZE];
    pthread_t opener;
    const int has_gate = find_gate (gate);
    if (has_gate && (mkdir (gate, 0700) != 0 || pthread_create (&opener, NULL, open_gate, peer)))
        return 1;
    for (int i = 0; i < ITEMS; i++)
        n[i] = i + 1;
    for (int job = 1; job < argc; job++) {
        set (argv[job]);
        PX_TRY (PX_MAP (peer, scale, n, ITEMS, found));
        for (int i = 0; i < ITEMS; i++)
            printf ("%s%c", text_of (found[i]), i < ITEMS - 1 ? ' ' : '\n');
    }
    if (has_gate)
        pthread_join (opener, NULL);
    px_peer_stats (peer, &stats);
    printf ("%s\n", stats.results_received ? "others helped" : "alone");
    return unread < 0;
}
PX_MODULE ("globals", "1")

int main (int argc, char **argv)
{
    const char *last = argv[argc - 1];
    if (strncmp (last, "early=", 6) == 0)
        early = atof (last + 6);
    return px_main (argc, argv, &px_module_v1, run);
}
