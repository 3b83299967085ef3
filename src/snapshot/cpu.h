/* The features of an x86-64 CPU. The code in a snapshot was chosen for the submitter's. */
#ifndef PXI_SNAPSHOT_CPU_H
#define PXI_SNAPSHOT_CPU_H

#include <cpuid.h>

#include "snapshot/format.h"

/* The registers of CPUID, by leaf. */
enum {
    PXI_CPU_1_ECX,
    PXI_CPU_7_EBX,
    PXI_CPU_7_ECX,
    PXI_CPU_7_EDX,
    PXI_CPU_13_EAX,
    PXI_CPU_EXTENDED_ECX
};

static inline void pxi_cpu_read (uint32_t words[PXI_CPU_WORDS])
{
    unsigned unused;
    for (int i = 0; i < PXI_CPU_WORDS; i++)
        words[i] = 0;
    __get_cpuid (1, &unused, &unused, &words[PXI_CPU_1_ECX], &unused);
    __get_cpuid_count (7, 0, &unused, &words[PXI_CPU_7_EBX], &words[PXI_CPU_7_ECX],
                       &words[PXI_CPU_7_EDX]);
    __get_cpuid_count (13, 1, &words[PXI_CPU_13_EAX], &unused, &unused, &unused);
    __get_cpuid (0x80000001, &unused, &unused, &words[PXI_CPU_EXTENDED_ECX], &unused);
}

#endif
