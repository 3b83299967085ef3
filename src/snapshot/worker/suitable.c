/* Whether a host can run a snapshot, and the reason if it cannot.
 *
 * CPUs need not have the same features, since a program uses few of them. One that it does use raises SIGILL. The
 * exceptions are TZCNT and LZCNT, which older CPUs execute as BSF and BSR. */
#include "snapshot/worker/state.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "snapshot/cpu.h"

enum { SILENT_FEATURES = 2 };

/* With the names of glibc's tunable. */
static const struct {
    uint8_t word, bit;
    char name[10];
} features[] = {
    {PXI_CPU_7_EBX, 3, "BMI1"},      {PXI_CPU_EXTENDED_ECX, 5, "LZCNT"},
    {PXI_CPU_7_EBX, 16, "AVX512F"},  {PXI_CPU_7_EBX, 31, "AVX512VL"},
    {PXI_CPU_7_EBX, 30, "AVX512BW"}, {PXI_CPU_7_EBX, 5, "AVX2"},
    {PXI_CPU_7_EBX, 8, "BMI2"},      {PXI_CPU_7_EBX, 11, "RTM"},
    {PXI_CPU_1_ECX, 28, "AVX"},      {PXI_CPU_1_ECX, 12, "FMA"},
    {PXI_CPU_1_ECX, 22, "MOVBE"},    {PXI_CPU_EXTENDED_ECX, 16, "FMA4"},
    {PXI_CPU_13_EAX, 1, "XSAVEC"}, /* of lazy binding */
};

bool pxi_cpu_is_unsuitable (const pxi_layout *layout, bool has_faulted, char *why, size_t size)
{
    uint32_t own[PXI_CPU_WORDS];
    char names[sizeof features], *end = names;
    pxi_cpu_read (own);
    for (size_t i = 0; i < (has_faulted ? sizeof features / sizeof *features : SILENT_FEATURES);
         i++) {
        const unsigned word = features[i].word;
        if ((layout->cpu[word] & ~own[word]) >> features[i].bit & 1)
            end += sprintf (end, ",-%s", features[i].name);
    }
    if (end == names)
        return false;
    if (has_faulted)
        snprintf (why, size,
                  "its CPU lacks some features: build without -march=native, and submit with "
                  "GLIBC_TUNABLES=glibc.cpu.hwcaps=%s",
                  names + 1);
    else
        snprintf (why, size,
                  "its CPU lacks the BMI1 or LZCNT instructions, which the submitting host has: to "
                  "use both hosts, start the program on the one with the older CPU");
    return true;
}

/* Return UINT64_MAX if it is not known. */
static uint64_t available_bytes (void)
{
    char text[512] = "";
    uint64_t kib = 0;
    const int fd = open ("/proc/meminfo", O_RDONLY | O_CLOEXEC);
    const bool is_read = fd >= 0 && read (fd, text, sizeof text - 1) > 0;
    const char *at = is_read ? strstr (text, "MemAvailable:") : NULL;
    if (fd >= 0)
        close (fd);
    if (!at)
        return UINT64_MAX;
    for (at += strcspn (at, "0123456789"); *at >= '0' && *at <= '9'; at++)
        kib = 10 * kib + (uint64_t)(*at - '0');
    return kib << 10;
}

px_err pxi_host_check (px_task *task, const pxi_layout *layout, uint64_t size_bytes)
{
    char why[PX_BYSTANDER_WHY_SIZE];
    struct rlimit limit;
    const pxi_region *regions = (const pxi_region *)(layout + 1);
    if (pxi_cpu_is_unsuitable (layout, false, why, sizeof why))
        return px_task_cannot (task, "%s", why);
    if (getrlimit (RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY)
        return px_task_cannot (
            task, "a snapshot of the program's memory cannot be stored while 'ulimit -f' limits "
                  "the file size: start that host's peer with 'ulimit -f unlimited'");
    if (size_bytes > available_bytes ())
        return px_task_cannot (
            task, "it has too little free memory for a snapshot of %llu MB of the program's memory",
            (unsigned long long)layout->size_bytes / 1000000);
    for (const pxi_region *at = regions; at < regions + layout->n_regions; at++) {
        if (at->begin < PXI_SANDBOX_END && at->end > PXI_SANDBOX_BEGIN)
            return px_task_fail (task,
                                 "the program uses an address range that workers reserve for the "
                                 "sandbox in which they run loops: run it with --px-no-snapshot");
    }
    return PX_OK;
}
