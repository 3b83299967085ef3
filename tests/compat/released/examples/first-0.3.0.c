#include <peerexec/peerexec.h>
#include <stdio.h>

static double part (int first) /* of a series for pi: about a second */
{
    double sum = 0;
    for (long k = first; k < 12000000000; k += 16)
        sum += (k % 2 ? -4.0 : 4.0) / (double)(2 * k + 1);
    return sum;
}
PX_FUNCTION (part, int, double)

static int run (px_peer *peer, int argc, char **argv)
{
    int firsts[16] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    double parts[16], pi = 0;
    PX_TRY (PX_MAP (peer, part, firsts, 16, parts));
    for (int i = 0; i < 16; i++)
        pi += parts[i];
    printf ("%.8f\n", pi);
    return 0;
}
PX_PROGRAM ("first", run)
