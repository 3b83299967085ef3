/* System calls in a sandbox. A seccomp filter allows only those of pxi_sandbox_syscall (). All others raise SIGSYS,
 * whose handler emulates the few that have no effect beyond the item, and stops at the rest. The kernel cannot write to
 * the snapshot's read-only pages, so results are copied from the handler's stack. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/times.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <time.h>

#include "base/number.h"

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

enum { ERRNO_MAX = 4095, SECOND = 1000000000 };

long pxi_sandbox_need (long result)
{
    if (result < 0 && result >= -ERRNO_MAX)
        CALL (SYS_exit_group, -result);
    return result;
}

void pxi_sandbox_handle (int signal, void (*handler) (int, siginfo_t *, void *))
{
    enum { HAS_RESTORER = 0x04000000 };
    const struct {
        void (*handler) (int, siginfo_t *, void *);
        unsigned long flags;
        const char *restorer;
        uint64_t mask;
    } action = {handler, SA_SIGINFO | SA_ONSTACK | SA_NODEFER | HAS_RESTORER, pxi_sandbox_return,
                0};
    NEED (SYS_rt_sigaction, signal, &action, NULL, sizeof action.mask);
}

/* ---- emulation -------------------------------------------------------------------------------- */

/* Items may compare the monotonic clock with a time that the program has taken before the loop. */
static void shift (long clock, struct timespec *time, int64_t sign)
{
    if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE)
        return;
    const int64_t ns =
        time->tv_sec * SECOND + time->tv_nsec + sign * SANDBOX->start->clock_offset_ns;
    *time = (struct timespec){ns > 0 ? ns / SECOND : 0, ns > 0 ? ns % SECOND : 0};
}

/* These clocks also count from the boot of the host, but their offsets are not known. */
static bool is_unshifted (long clock)
{
    return clock == CLOCK_MONOTONIC_RAW || clock == CLOCK_BOOTTIME || clock == CLOCK_BOOTTIME_ALARM;
}

/* Make a call whose argument `index` points to `size` bytes of results, or is NULL. Later arguments are 0. */
static long fetch (long number, const long *arguments, int index, size_t size)
{
    union {
        struct utsname names;
        struct rusage usage;
        struct timespec time;
    } buffer = {0};
    const long result = index ? CALL (number, arguments[0], &buffer) : CALL (number, &buffer);
    if (number == SYS_clock_gettime)
        shift (arguments[0], &buffer.time, 1);
    if (result >= 0 && arguments[index])
        memcpy ((void *)arguments[index], &buffer, size);
    return result;
}

static long sleep_on (long clock, long flags, const struct timespec *given)
{
    struct timespec time = *given;
    if (flags & TIMER_ABSTIME)
        shift (clock, &time, -1);
    return CALL (SYS_clock_nanosleep, clock, flags, &time);
}

static long fill_randomly (char *to, size_t size, long flags)
{
    char buffer[256];
    for (size_t at = 0; at < size;) {
        const long n = CALL (SYS_getrandom, buffer, pxi_min (size - at, sizeof buffer), flags);
        if (n < 0)
            return at ? (long)at : n;
        memcpy (to + at, buffer, (size_t)n);
        at += (size_t)n;
    }
    return (long)size;
}

static long print (long stream, const struct iovec *pieces, long n)
{
    size_t size = 0;
    for (const struct iovec *at = pieces; at < pieces + n; size += at++->iov_len)
        memcpy (pxi_sandbox_note (PXI_CHUNK_TEXT, (uint64_t)stream, at->iov_len), at->iov_base,
                at->iov_len);
    return (long)size;
}

/* Return false if the call has an effect, or a result that depends on the host. */
static bool emulate (long number, const long *a, long *result)
{
    const bool is_standard = (int)a[0] == 1 || (int)a[0] == 2;
    if ((number == SYS_clock_gettime || number == SYS_clock_nanosleep) && is_unshifted (a[0]))
        return false;
    switch (number) {
    case SYS_write:
        *result =
            is_standard ? print ((int)a[0], &(struct iovec){(void *)a[1], (size_t)a[2]}, 1) : 0;
        return is_standard;
    case SYS_writev:
        *result = is_standard ? print ((int)a[0], (const struct iovec *)a[1], (int)a[2]) : 0;
        return is_standard;
    case SYS_futex: /* no other thread exists that could be woken, or could wake this one */
        return (a[1] & FUTEX_CMD_MASK) == FUTEX_WAKE;
    case SYS_rt_sigprocmask: /* no signal comes from outside */
        if (a[2])
            memset ((void *)a[2], 0, sizeof (uint64_t));
        return true;
    case SYS_getpid:
    case SYS_gettid:
        *result = CALL (number);
        return true;
    case SYS_nanosleep:
        *result = sleep_on (CLOCK_MONOTONIC, 0, (const struct timespec *)a[0]);
        return true;
    case SYS_clock_nanosleep:
        *result = sleep_on (a[0], a[1], (const struct timespec *)a[2]);
        return true;
    case SYS_getrandom:
        *result = fill_randomly ((char *)a[0], (size_t)a[1], (int)a[2]);
        return true;
    }
    static const struct {
        long number;
        int index;
        size_t size;
    } queries[] = {{SYS_clock_gettime, 1, sizeof (struct timespec)},
                   {SYS_clock_getres, 1, sizeof (struct timespec)},
                   {SYS_gettimeofday, 0, sizeof (struct timeval)},
                   {SYS_time, 0, sizeof (time_t)},
                   {SYS_times, 0, sizeof (struct tms)},
                   {SYS_getrusage, 1, sizeof (struct rusage)},
                   {SYS_getcpu, 0, sizeof (unsigned)},
                   {SYS_uname, 0, sizeof (struct utsname)}};
    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++) {
        if (queries[i].number == number) {
            *result = fetch (number, a, queries[i].index, queries[i].size);
            return true;
        }
    }
    return false;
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
    const long arguments[] = {registers[REG_RDI], registers[REG_RSI], registers[REG_RDX]};
    long result = 0;
    if (emulate (number, arguments, &result)) {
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
