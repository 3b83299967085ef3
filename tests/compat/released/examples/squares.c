/* A table that each process fills before it runs tasks. */
#include <peerexec/peerexec.h>
#include <stdio.h>

static int squares[10];

static void init (void)
{
    for (int i = 0; i < 10; i++)
        squares[i] = i * i;
}

static int square (int i)
{
    return squares[i];
}
PX_FUNCTION (square, int, int)

static int run (px_peer *peer, int argc, char **argv)
{
    int result;
    PX_TRY (PX_RUN (peer, square, 7, &result));
    printf ("%d\n", result);
    return 0;
}
PX_PROGRAM_INIT ("squares", run, init)
