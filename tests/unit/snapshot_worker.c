/* snapshot/worker and snapshot/sandbox/cpu.c: CPUs that lack features. No CPU has both FMA4 and AVX-512. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "snapshot/cpu.h"
#include "snapshot/sandbox/state.h"
#include "snapshot/worker/state.h"

static const uint32_t other_cpu[PXI_CPU_WORDS] = {
    [PXI_CPU_7_EBX] = bit_AVX512F, [PXI_CPU_EXTENDED_ECX] = bit_FMA4};

Test (worker, the_tunable_is_advised_for_glibc_and_names_the_missing_features)
{
    char why[PX_BYSTANDER_WHY_SIZE];
    pxi_cpu_explain (other_cpu, "libm.so.6", why, sizeof why);
    cr_assert (strstr (why, "libm.so.6 uses") && strstr (why, "=glibc.cpu.hwcaps=-"), "%s", why);
    cr_assert (strstr (why, "-AVX512F") || strstr (why, "-FMA4"), "%s", why);
    cr_assert (!strstr (why, "AVX2"), "%s", why);
}

Test (worker, another_library_is_named_without_the_tunable)
{
    char why[PX_BYSTANDER_WHY_SIZE];
    pxi_cpu_explain (other_cpu, "libgfortran.so.5", why, sizeof why);
    cr_assert (strstr (why, "libgfortran.so.5 uses") && !strstr (why, "GLIBC"), "%s", why);
}

Test (worker, the_choices_of_glibc_are_found)
{
    pxi_dispatch found;
    size_t n_resolvers = 0;
    pxi_dispatch_find (&found);
    for (size_t i = 0; i < found.n_symbols; i++)
        n_resolvers += ELF64_ST_TYPE (found.symbols[i].st_info) == STT_GNU_IFUNC;
    cr_assert_gt (n_resolvers, 40);
    cr_assert_gt (found.n_save_area_sizes, 0);
    for (size_t i = 0; i < found.n_save_area_sizes; i++)
        cr_assert_lt (*(const uint64_t *)found.save_area_sizes[i], 16384);
}

static const pxi_dispatch everywhere = {.linker_end = UINTPTR_MAX};

/* This CPU has the instructions, so a ud2 before each one raises its signal. */
static void emulate_next (int signal, siginfo_t *info, void *context)
{
    ((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP] += 2;
    if (pxi_cpu_emulate (&(pxi_dispatch){0}, context) || !pxi_cpu_emulate (&everywhere, context))
        abort ();
}

/* Like the dynamic linker, on a stack that is full of ones. In between, the register is cleared. The mask has
 * only SSE and AVX, because a CPU that needs the emulation has no other registers. */
#define SAVE_AND_RESTORE(move, reg, save, restore, bytes)                                          \
    __asm__ volatile("mov %%rsp, %%rbx; and $-64, %%rsp; sub $16384, %%rsp;"                       \
                     "mov %%rsp, %%rdi; mov $8192, %%ecx; mov $255, %%eax; rep stosb;" move        \
                     " (%0), %%" reg "; mov $0x06, %%eax; xor %%edx, %%edx;" save                  \
                     " 64(%%rsp); vzeroall;" restore " 64(%%rsp);" move " %%" reg                  \
                     ", (%0); mov %%rbx, %%rsp"                                                    \
                     :                                                                             \
                     : "S"(bytes)                                                                  \
                     : "rax", "rbx", "rcx", "rdx", "rdi", "xmm0", "xmm1", "xmm2", "xmm3", "xmm4",  \
                       "xmm5", "xmm6", "xmm7", "xmm8", "xmm9", "xmm10", "xmm11", "xmm12", "xmm13", \
                       "xmm14", "xmm15", "memory")

Test (worker, registers_survive_the_emulation_of_xsave)
{
    static const char original[] = "0123456789abcdefghijklmnopqrstuv";
    char bytes[sizeof original];
    if (!__builtin_cpu_supports ("avx"))
        cr_skip_test ("the CPU has no AVX");
    sigaction (SIGILL, &(struct sigaction){.sa_sigaction = emulate_next, .sa_flags = SA_SIGINFO},
               NULL);
    strcpy (bytes, original);
    SAVE_AND_RESTORE ("vmovdqu", "ymm7", "ud2; xsavec", "xrstor", bytes);
    cr_assert_str_eq (bytes, original);
    SAVE_AND_RESTORE ("movdqu", "xmm7", "ud2; xsave", "ud2; xrstor", bytes);
    cr_assert_str_eq (bytes, original);
}
