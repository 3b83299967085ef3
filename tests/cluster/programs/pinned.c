/* Pins its main thread to one CPU in a constructor, as libgomp does, unless it is built with OpenMP. Prints the CPUs of
 * that thread, the peer's slots, and the most CPUs that a task had. */
#include <sched.h>
#include <stdio.h>

#include <peerexec/peerexec.h>

enum { N = 16 };

#ifndef _OPENMP
__attribute__ ((constructor)) static void pin (void)
{
    cpu_set_t one;
    CPU_ZERO (&one);
    CPU_SET ((size_t)sched_getcpu (), &one);
    sched_setaffinity (0, sizeof one, &one);
}
#endif

static int count_cpus (int unused)
{
    cpu_set_t set;
    return sched_getaffinity (0, sizeof set, &set) == 0 ? CPU_COUNT (&set) : 0;
}
PX_FUNCTION (count_cpus, int, int)

int main (int argc, char **argv)
{
    int items[N] = {0}, counts[N], most = 0;
    px_stats stats = {.size = sizeof stats};
    px_start (&argc, &argv);
    PX_TRY (PX_MAP (px_default_peer (), count_cpus, items, N, counts));
    PX_TRY (px_peer_stats (px_default_peer (), &stats));
    for (int i = 0; i < N; i++)
        most = counts[i] > most ? counts[i] : most;
    printf ("%d %d %d\n", count_cpus (0), (int)stats.slots, most);
    return 0;
}
