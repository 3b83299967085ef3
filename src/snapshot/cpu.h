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

/* Remove the features whose registers the kernel has not enabled. */
static inline void pxi_cpu_remove_disabled (uint32_t words[PXI_CPU_WORDS])
{
    enum { AVX_REGISTERS = 0x6, AVX512_REGISTERS = 0xe6 };
    uint32_t enabled = 0;
    if (words[PXI_CPU_1_ECX] & bit_OSXSAVE)
        __asm__ volatile("xgetbv" : "=a"(enabled) : "c"(0) : "edx");
    if ((enabled & AVX_REGISTERS) != AVX_REGISTERS) {
        words[PXI_CPU_1_ECX] &= ~(uint32_t)(bit_AVX | bit_FMA);
        words[PXI_CPU_7_EBX] &= ~(uint32_t)bit_AVX2;
    }
    if ((enabled & AVX512_REGISTERS) != AVX512_REGISTERS)
        words[PXI_CPU_7_EBX] &= ~(bit_AVX512F | bit_AVX512DQ | bit_AVX512BW | bit_AVX512VL);
}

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
    pxi_cpu_remove_disabled (words);
}

#endif
