/* A program with two jobs and a grain, for tests of tuning. It prints its results and its standard input.
 *
 *     tuned [WORD]...     grain: also print the grain; time: also print the clock; exit: leave by exit ();
 *                         wait: print "waiting" before the second job, and wait for the end of standard input
 *
 * Built with EMBEDDED, it opens its peer itself. Its only argument is then px_peer_options.profile. */
#include <peerexec/peerexec.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ITEMS = 8 };

static long square (long n)
{
    usleep (20000);
    return n * n;
}
PX_FUNCTION (square, long, long)

static long cube (long n)
{
    return n * square (n);
}
PX_FUNCTION (cube, long, long)

PX_TYPED_TASK (ask, long, long)
static px_err ask (px_task *task, const long *standard, long *grain)
{
    *grain = (long)px_tunable (task, "tuned.grain", (uint64_t)*standard);
    return PX_OK;
}

static int has (char **words, const char *word)
{
    while (*words && strcmp (*words, word) != 0)
        words++;
    return *words != NULL;
}

static int run (px_peer *peer, int argc, char **argv)
{
    long n[ITEMS] = {1, 2, 3, 4, 5, 6, 7, 8}, squares[ITEMS], cubes[ITEMS], grain = 32;
    PX_TRY (PX_MAP (peer, square, n, ITEMS, squares));
    if (has (argv, "wait")) {
        puts ("waiting");
        fflush (stdout);
    }
    for (int byte; (byte = getchar ()) != EOF;)
        putchar (byte);
    PX_TRY (PX_MAP (peer, cube, n, ITEMS, cubes));
    PX_TRY (PX_RUN (peer, ask, grain, &grain));
    printf ("%ld %ld\n", squares[ITEMS - 1], cubes[ITEMS - 1]);
    if (has (argv, "grain"))
        printf ("grain %ld\n", grain);
    if (has (argv, "time"))
        printf ("at %llu ns\n", (unsigned long long)px_now_ns ());
    if (has (argv, "exit"))
        exit (0);
    return 0;
}

#ifdef EMBEDDED
PX_MODULE ("tuned", "1")

int main (int argc, char **argv)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    char word[] = "grain", *words[] = {word, NULL};
    options.module = &px_module_v1;
    options.profile = argv[1];
    if (px_peer_open (&options, &peer, NULL) != PX_OK)
        return 1;
    const int code = run (peer, 1, words);
    px_peer_close (&peer, 0);
    return code;
}
#else
PX_PROGRAM ("tuned", run)
#endif
