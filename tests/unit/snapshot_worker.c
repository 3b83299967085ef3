/* snapshot/worker: the reason why a CPU is not used. No CPU has both FMA4 and AVX-512. */
#include <criterion/criterion.h>
#include <string.h>

#include "snapshot/cpu.h"
#include "snapshot/worker/state.h"

Test (worker, an_equal_or_newer_cpu_is_suitable)
{
    pxi_layout layout = {0};
    char why[PX_BYSTANDER_WHY_SIZE];
    cr_assert (!pxi_cpu_is_unsuitable (&layout, true, why, sizeof why));
    pxi_cpu_read (layout.cpu);
    cr_assert (!pxi_cpu_is_unsuitable (&layout, false, why, sizeof why));
    cr_assert (!pxi_cpu_is_unsuitable (&layout, true, why, sizeof why));
}

Test (worker, missing_features_count_after_a_fault_and_are_named_with_the_cure)
{
    pxi_layout layout = {0};
    char why[PX_BYSTANDER_WHY_SIZE];
    layout.cpu[PXI_CPU_7_EBX] = bit_AVX512F;
    layout.cpu[PXI_CPU_EXTENDED_ECX] = bit_FMA4;
    cr_assert (!pxi_cpu_is_unsuitable (&layout, false, why, sizeof why));
    cr_assert (pxi_cpu_is_unsuitable (&layout, true, why, sizeof why));
    cr_assert (strstr (why, "GLIBC_TUNABLES=glibc.cpu.hwcaps=-"), "%s", why);
    cr_assert (strstr (why, "-AVX512F") || strstr (why, "-FMA4"), "%s", why);
    cr_assert (!strstr (why, "AVX2"), "%s", why);
}
