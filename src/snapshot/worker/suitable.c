/* Whether a host can run a snapshot, and the reason if it cannot.
 *
 * CPUs need not have the same features, since a program uses few of them. One that it does use raises SIGILL, unless
 * sandbox/cpu.c can replace it. The exceptions are TZCNT and LZCNT, which older CPUs execute as BSF and BSR. */
#include "snapshot/worker/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/number.h"
#include "snapshot/cpu.h"

/* Memory that stays free: for what arrives until the next check, and for the first pages of sandboxes. */
#define RESERVE_BYTES (UINT64_C (16) << 20)

/* Those by which glibc selects functions, with the names of its tunable. */
static const struct {
    uint8_t word, bit;
    char name[10];
} features[] = {
    {PXI_CPU_7_EBX, 16, "AVX512F"},     {PXI_CPU_7_EBX, 31, "AVX512VL"},
    {PXI_CPU_7_EBX, 30, "AVX512BW"},    {PXI_CPU_7_EBX, 17, "AVX512DQ"},
    {PXI_CPU_7_EBX, 5, "AVX2"},         {PXI_CPU_7_EBX, 8, "BMI2"},
    {PXI_CPU_7_EBX, 11, "RTM"},         {PXI_CPU_1_ECX, 28, "AVX"},
    {PXI_CPU_1_ECX, 12, "FMA"},         {PXI_CPU_1_ECX, 22, "MOVBE"},
    {PXI_CPU_EXTENDED_ECX, 16, "FMA4"},
};

void pxi_cpu_explain (const uint32_t cpu[PXI_CPU_WORDS], const char *library, char *why,
                      size_t size)
{
    uint32_t own[PXI_CPU_WORDS];
    char names[sizeof features], *end = names;
    const bool is_glibc = !strcmp (library, "libc.so.6") || !strcmp (library, "libm.so.6") ||
                          !strcmp (library, "libmvec.so.1");
    pxi_cpu_read (own);
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        const unsigned word = features[i].word;
        if ((cpu[word] & ~own[word]) >> features[i].bit & 1)
            end += sprintf (end, ",-%s", features[i].name);
    }
    if (is_glibc && end > names)
        snprintf (why, size,
                  "its CPU lacks an instruction that %s uses: start the program with "
                  "GLIBC_TUNABLES=glibc.cpu.hwcaps=%s",
                  library, names + 1);
    else
        snprintf (
            why, size,
            "its CPU lacks an instruction that %s uses: build without -march=native, or start "
            "the program on the host with the oldest CPU",
            library[0] ? library : "the loop");
}

/* Virtual machines often hide these features, although their CPUs execute the instructions. */
static bool miscounts_zeros (const uint32_t cpu[PXI_CPU_WORDS])
{
    uint32_t leading = 0, trailing = 0;
    __asm__ volatile("lzcnt %2, %0; tzcnt %2, %1"
                     : "+&r"(leading), "+&r"(trailing)
                     : "r"(0)
                     : "cc");
    return ((cpu[PXI_CPU_EXTENDED_ECX] & bit_LZCNT) && leading != 32) ||
           ((cpu[PXI_CPU_7_EBX] & bit_BMI) && trailing != 32);
}

bool pxi_host_has_room (uint64_t size_bytes, const char *what, uint64_t total_bytes,
                        char why[PX_BYSTANDER_WHY_SIZE])
{
    const uint64_t in_host = pxi_memory_available (),
                   in_group = pxi_cgroup_memory_left (&pxi_cgroup_own);
    const uint64_t left = in_group < in_host ? in_group : in_host;
    if (size_bytes + RESERVE_BYTES <= left)
        return true;
    snprintf (why, PX_BYSTANDER_WHY_SIZE,
              "it has too little free memory for %s of %llu MB: it needs %llu MB more than %s",
              what, (unsigned long long)total_bytes / 1000000,
              (unsigned long long)(size_bytes + RESERVE_BYTES - left) / 1000000 + 1,
              in_group < in_host ? "the memory limit of its control group (cgroup) leaves"
                                 : "the host has available");
    return false;
}

px_err pxi_host_check (px_task *task, const pxi_layout *layout)
{
    struct rlimit limit;
    const pxi_region *regions = (const pxi_region *)(layout + 1);
    if (miscounts_zeros (layout->cpu))
        return px_task_cannot (
            task, "its CPU lacks the BMI1 or LZCNT instructions, which the submitting host has: to "
                  "use both hosts, start the program on the one with the older CPU");
    if (getrlimit (RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY)
        return px_task_cannot (
            task, "a snapshot of the program's memory cannot be stored while 'ulimit -f' limits "
                  "the file size: start that host's peer with 'ulimit -f unlimited'");
    for (const pxi_region *at = regions; at < regions + layout->n_regions; at++) {
        if (at->begin < PXI_SANDBOX_END && at->end > PXI_SANDBOX_BEGIN)
            return px_task_fail (task,
                                 "the program uses an address range that workers reserve for the "
                                 "sandbox in which they run loops: run it with --px-no-snapshot");
    }
    return PX_OK;
}

#endif
