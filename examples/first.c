#include <peerexec/peerexec.h>
#include <stdio.h>

static double parts[16];

static void add_part (size_t i, void *context) /* of a series for pi: about a second */
{
    double sum = 0;
    for (long k = (long)i; k < 12000000000; k += 16)
        sum += (k % 2 ? -4.0 : 4.0) / (double)(2 * k + 1);
    parts[i] = sum;
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    PX_TRY (px_parallel_for (0, 16, add_part, NULL, PX_WRITES (parts)));
    double pi = 0;
    for (int i = 0; i < 16; i++)
        pi += parts[i];
    printf ("%.8f\n", pi);
}
