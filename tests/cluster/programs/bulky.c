/* A program with much static data, which forgets PX_GLOBAL () for the variables that its arguments name. UNUSED_SIZE is
 * the size of an array that it never touches. */
#include <peerexec/peerexec.h>
#include <string.h>
#include <unistd.h>

#ifndef UNUSED_SIZE
#define UNUSED_SIZE 1
#endif

enum { ITEMS = 12, LENGTH = 300000 };

char unused[UNUSED_SIZE];
static long constants[LENGTH]; /* the same on all hosts */
static long grid[LENGTH];
static long factor;
static struct {
    long cells[LENGTH];
    long steps;
} model;

static void init (void)
{
    for (long i = 0; i < LENGTH; i++)
        constants[i] = i;
}

static long scale (long n)
{
    usleep (20000);
    return constants[n] * factor + grid[n] + model.steps;
}
PX_FUNCTION (scale, long, long)

static int run (px_peer *peer, int argc, char **argv)
{
    long n[ITEMS] = {0};
    for (int i = 1; i < argc; i++) {
        if (strcmp (argv[i], "factor") == 0)
            factor = argc;
        if (strcmp (argv[i], "model") == 0)
            model.steps = argc;
        for (long j = 0; strcmp (argv[i], "grid") == 0 && j < LENGTH; j++)
            grid[j] = j > LENGTH - argc;
    }
    return PX_MAP (peer, scale, n, ITEMS, n);
}
PX_PROGRAM_INIT ("bulky", run, init)
