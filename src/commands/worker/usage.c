/* The kernel's peak for a child includes the time before execve (), when the child had this process's memory. So a
 * peak is the command's own only if it exceeds the peak of this process. Any other peak is reported as unknown. */
#include "commands/worker/usage.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"

/* The kernel's counters are approximate, and a forked child touches further pages. */
enum { MARGIN_KIB = 2048 };

/* Return the peak of this process; 0 = not known. getrusage () would include the peak of its parent. */
static uint64_t read_own_peak_kib (void)
{
    static const char name[] = "VmHWM:";
    char line[128];
    uint64_t kib = 0;
    FILE *file = fopen ("/proc/self/status", "re");
    if (!file)
        return 0;
    while (!kib && fgets (line, sizeof line, file)) {
        if (strncmp (line, name, sizeof name - 1) == 0)
            kib = strtoull (line + sizeof name - 1, NULL, 10);
    }
    fclose (file);
    return kib;
}

/* The peak of this process only grows, so small commands need no new reading. */
static bool exceeds_own_peak (uint64_t kib)
{
    static _Atomic uint64_t last_kib;
    if (kib <= atomic_load (&last_kib) + MARGIN_KIB)
        return false;
    const uint64_t own_kib = read_own_peak_kib ();
    atomic_store (&last_kib, own_kib);
    return own_kib && kib > own_kib + MARGIN_KIB;
}

void usage_record (command_result *result, const pxi_child_death *death)
{
    const uint64_t kib = death->peak_bytes >> 10;
    result->flags |= RESULT_HAS_USAGE;
    result->cpu_ms = (uint32_t)pxi_min ((death->cpu_ns + 999999) / 1000000, UINT32_MAX);
    result->peak_kib = exceeds_own_peak (kib) ? (uint32_t)pxi_min (kib, UINT32_MAX) : 0;
}
