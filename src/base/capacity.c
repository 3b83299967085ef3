/* GPUs are counted by their device files, since loading the CUDA library would slow down each start of a peer. */
#include "base/capacity.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"

uint64_t pxi_capacity_memory_bytes (void)
{
    const long pages = sysconf (_SC_PHYS_PAGES), page_size = sysconf (_SC_PAGESIZE);
    const uint64_t bytes = pages > 0 && page_size > 0 ? (uint64_t)pages * (uint64_t)page_size : 0;
    return pxi_min (bytes, pxi_cgroup_memory (&pxi_cgroup_own));
}

/* As in CUDA, a negative number ends the list. */
void pxi_capacity_gpus (pxi_gpus *gpus)
{
    glob_t devices;
    const char *at = getenv (PXI_GPU_VARIABLE);
    for (gpus->n = 0; at && gpus->n < PXI_GPU_NAMES_MAX && !strchr ("-,", *at); at += *at == ',') {
        const size_t size = strcspn (at, ",");
        pxi_format (gpus->names[gpus->n++], PXI_GPU_NAME_SIZE, "%.*s", (int)size, at);
        at += size;
    }
    if (at || glob ("/dev/nvidia[0-9]*", GLOB_NOSORT, NULL, &devices) != 0)
        return;
    for (; gpus->n < pxi_min (devices.gl_pathc, PXI_GPU_NAMES_MAX); gpus->n++)
        pxi_format (gpus->names[gpus->n], PXI_GPU_NAME_SIZE, "%u", gpus->n);
    globfree (&devices);
}

uint64_t pxi_capacity_allocation (void)
{
    const char *id = getenv ("SLURM_JOB_ID");
    return id ? strtoull (id, NULL, 10) : 0;
}

uint64_t pxi_capacity_resident_bytes (pid_t pid)
{
    char path[64] = "/proc/self/statm", text[64];
    if (pid)
        pxi_format (path, sizeof path, "/proc/%d/statm", (int)pid);
    FILE *file = fopen (path, "re");
    const char *second = file && fgets (text, sizeof text, file) ? strchr (text, ' ') : NULL;
    if (file)
        fclose (file);
    return second ? strtoull (second, NULL, 10) * (uint64_t)sysconf (_SC_PAGESIZE) : 0;
}

int64_t pxi_capacity_region (uint64_t host, pxi_lock_kind kind, const char *name)
{
    host = pxi_mix_text (host, name);
    return (int64_t)((pxi_mix64 (host ^ pxi_mix64 (kind)) >> 34 | 1) << 32);
}
