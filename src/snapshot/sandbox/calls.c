/* System calls in a sandbox. A seccomp filter allows only those of pxi_sandbox_syscall (). All others raise SIGSYS,
 * whose handler lets emulate.c answer the few that have no effect beyond the item, and stops at the rest. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <string.h>
#include <sys/prctl.h>

/* The unwinder recognises a signal frame by the exact instructions of its return, if no unwind table covers them. */
__asm__(".pushsection .text\n"
        ".globl pxi_sandbox_syscall, pxi_sandbox_syscall_end, pxi_sandbox_return\n"
        ".hidden pxi_sandbox_syscall, pxi_sandbox_syscall_end, pxi_sandbox_return\n"
        "pxi_sandbox_syscall:\n"
        "    mov %rdi, %rax\n    mov %rsi, %rdi\n    mov %rdx, %rsi\n    mov %rcx, %rdx\n"
        "    mov %r8, %r10\n    mov %r9, %r8\n    mov 8(%rsp), %r9\n"
        "    syscall\n"
        "pxi_sandbox_syscall_end:\n"
        "    ret\n"
        "pxi_sandbox_return:\n"
        "    movq $15, %rax\n"
        "    syscall\n"
        ".popsection\n");
extern const char pxi_sandbox_syscall_end[] __attribute__ ((visibility ("hidden")));
extern const char pxi_sandbox_return[] __attribute__ ((visibility ("hidden")));

enum { ERRNO_MAX = 4095 };

long pxi_sandbox_need (long result)
{
    if (result < 0 && result >= -ERRNO_MAX)
        CALL (SYS_exit_group, -result);
    return result;
}

/* The timer of watch.c interrupts no handler. */
void pxi_sandbox_handle (int signal, void (*handler) (int, siginfo_t *, void *))
{
    enum { HAS_RESTORER = 0x04000000 };
    const struct {
        void (*handler) (int, siginfo_t *, void *);
        unsigned long flags;
        const char *restorer;
        uint64_t mask;
    } action = {handler, SA_SIGINFO | SA_ONSTACK | SA_NODEFER | SA_RESTART | HAS_RESTORER,
                pxi_sandbox_return, 1u << (SIGVTALRM - 1)};
    NEED (SYS_rt_sigaction, signal, &action, NULL, sizeof action.mask);
}

/* ---- stops ------------------------------------------------------------------------------------ */

/* Return the argument that is a path, for the message. NULL = the call has none, or is not listed. */
static const char *path_of (long number, const long *arguments)
{
    static const short first[] = {SYS_open,   SYS_creat,  SYS_stat,    SYS_lstat,
                                  SYS_access, SYS_unlink, SYS_mkdir,   SYS_rename,
                                  SYS_execve, SYS_chdir,  SYS_readlink};
    static const short second[] = {SYS_openat,   SYS_newfstatat, SYS_statx,     SYS_faccessat,
                                   SYS_unlinkat, SYS_mkdirat,    SYS_readlinkat};
    for (size_t i = 0; i < sizeof first / sizeof *first; i++) {
        if (first[i] == number)
            return (const char *)arguments[0];
    }
    for (size_t i = 0; i < sizeof second / sizeof *second; i++) {
        if (second[i] == number)
            return (const char *)arguments[1];
    }
    return NULL;
}

static void on_call (int signal, siginfo_t *info, void *context)
{
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    const long number = info->si_arch == AUDIT_ARCH_X86_64 ? info->si_syscall : -1;
    const long arguments[] = {registers[REG_RDI], registers[REG_RSI], registers[REG_RDX],
                              registers[REG_R10]};
    long result = 0;
    if (number == SYS_nanosleep || number == SYS_clock_nanosleep)
        pxi_watch_sample (context);
    else
        pxi_watch_reset ();
    if (pxi_sandbox_emulate (number, arguments, &result)) {
        registers[REG_RAX] = result;
        return;
    }
    pxi_stop stop = {PXI_STOP_CALL, (uint32_t)number, (uint64_t)arguments[0], {0}, ""};
    const char *path = path_of (number, arguments);
    if (path)
        memcpy (stop.path, path, strnlen (path, sizeof stop.path - 1));
    if (number == SYS_tgkill) { /* of abort () and raise () */
        stop.kind = PXI_STOP_CRASH;
        stop.number = (uint32_t)arguments[2];
    }
    pxi_sandbox_stop (&stop, context);
}

#define LOAD(offset) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offset)
#define IF_EQUAL(value, skip, otherwise)                                                           \
    BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, value, skip, otherwise)

/* Without SPEC_ALLOW, some kernels turn off speculative store bypass, which slows computation. */
void pxi_sandbox_filter_calls (void)
{
    enum { CALLER = offsetof (struct seccomp_data, instruction_pointer), SPEC_ALLOW = 4 };
    const uintptr_t allowed = (uintptr_t)pxi_sandbox_syscall_end;
    struct sock_filter rules[] = {
        LOAD (offsetof (struct seccomp_data, arch)),
        IF_EQUAL (AUDIT_ARCH_X86_64, 0, 7),
        LOAD (offsetof (struct seccomp_data, nr)),
        IF_EQUAL (SYS_rt_sigreturn, 4, 0),
        LOAD (CALLER),
        IF_EQUAL ((uint32_t)allowed, 0, 3),
        LOAD (CALLER + 4),
        IF_EQUAL ((uint32_t)(allowed >> 32), 0, 1),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_TRAP),
    };
    const struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    pxi_sandbox_handle (SIGSYS, on_call);
    NEED (SYS_prctl, PR_SET_NO_NEW_PRIVS, 1);
    NEED (SYS_seccomp, SECCOMP_SET_MODE_FILTER, SPEC_ALLOW, &filter);
}

#endif
