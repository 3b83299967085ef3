/* A loop in a snapshot, whose items call routines that glibc selects for the submitter's CPU. Prints the number of
 * items that equal those of a plain loop, and the host that ran the last item. */
#include <math.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>

enum { N_ITEMS = 64, TEXT_BYTES = 4096 };

typedef struct {
    double value;
    struct utsname host;
} item;

static double value_of (size_t index, const char *text)
{
    return exp (sin ((double)strlen (text + index)));
}

static char text[TEXT_BYTES];

static void compute (size_t index, void *context)
{
    item *items = context;
    items[index].value = value_of (index, text);
    uname (&items[index].host);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    item items[N_ITEMS] = {0};
    memset (text, 'x', sizeof text - 1);
    PX_TRY (px_parallel_for (0, N_ITEMS, compute, items, PX_WRITES (items)));
    int n_right = 0;
    for (size_t i = 0; i < N_ITEMS; i++)
        n_right += items[i].value == value_of (i, text);
    printf ("%d %s\n", n_right, items[N_ITEMS - 1].host.nodename);
    return 0;
}
