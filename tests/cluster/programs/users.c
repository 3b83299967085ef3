/* A program for users.py. With the argument "stay", its peer stays idle after the job until standard input ends. */
#include <peerexec/peerexec.h>
#include <stdio.h>

static int twice (int number)
{
    return 2 * number;
}
PX_FUNCTION (twice, int, int)

static int run (px_peer *peer, int argc, char **argv)
{
    int numbers[4] = {1, 2, 3, 4}, results[4];
    (void)argv;
    PX_TRY (PX_MAP (peer, twice, numbers, 4, results));
    while (argc > 1 && getchar () != EOF)
        continue;
    return 0;
}
PX_PROGRAM ("users", run)
