/* The registers of an interrupted thread. On x86-64, the kernel decides about a restart after the tracer's turn, by
 * the result of the call, which the tracer can change. On AArch64, the kernel has rewound the call before the
 * tracer's turn, and undoes that for a handler without SA_RESTART. The tracer then corrects the context that the
 * handler returns to. */
#include "commands/worker/copy/restarts.h"

#include <elf.h>
#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <ucontext.h>

#if defined __x86_64__

/* Results of system calls that only the kernel and tracers see. */
enum { RESTART_BY_FLAG = -512, RESTART_ALWAYS = -513, RESTART_UNLESS_HANDLED = -514 };
enum { WRITES_MAX = 256 };

const bool restarts_need_handler = false;

/* The continued write () calls. Each runs as a further call for the remaining bytes. */
static struct continued_write {
    pid_t thread; /* 0 = none */
    uint64_t n_written;
} writes[WRITES_MAX];

static struct continued_write *write_of (pid_t thread)
{
    for (struct continued_write *at = writes; at < writes + WRITES_MAX; at++) {
        if (at->thread == thread)
            return at;
    }
    return NULL;
}

stopped_call restarts_examine (pid_t thread)
{
    struct user_regs_struct all;
    if (ptrace (PTRACE_GETREGS, thread, NULL, &all) != 0 || (int)all.orig_rax < 0)
        return (stopped_call){.how = NOT_INTERRUPTED};
    const long result = (long)all.rax;
    const bool is_short = all.orig_rax == SYS_write && result > 0 && all.rax < all.rdx;
    return (stopped_call){result == RESTART_BY_FLAG                       ? INTERRUPTED
                          : result == -EINTR && all.orig_rax != SYS_close ? INTERRUPTED_WITH_EINTR
                          : is_short                                      ? INTERRUPTED_WRITE
                                                                          : NOT_INTERRUPTED,
                          (int)all.orig_rax};
}

static bool set_result (pid_t thread, long result)
{
    return ptrace (PTRACE_POKEUSER, thread, offsetof (struct user, regs.rax), result) == 0;
}

int restarts_repeat (pid_t thread, int signal, int *status)
{
    set_result (thread, RESTART_ALWAYS);
    return signal;
}

bool restarts_continue (pid_t thread, interruption how)
{
    struct user_regs_struct all;
    if (how != INTERRUPTED_WRITE)
        return set_result (thread, RESTART_UNLESS_HANDLED);
    struct continued_write *made = write_of (0);
    if (!made || ptrace (PTRACE_GETREGS, thread, NULL, &all) != 0)
        return false;
    *made = (struct continued_write){thread, all.rax};
    all.rsi += made->n_written;
    all.rdx -= made->n_written;
    all.rax = (unsigned long long)RESTART_UNLESS_HANDLED;
    return ptrace (PTRACE_SETREGS, thread, NULL, &all) == 0;
}

bool restarts_is_writing (pid_t thread)
{
    return write_of (thread) != NULL;
}

void restarts_update (pid_t thread)
{
    struct user_regs_struct all;
    struct continued_write *found = write_of (thread);
    if (!found)
        return;
    if (ptrace (PTRACE_GETREGS, thread, NULL, &all) == 0 && all.orig_rax == SYS_write) {
        all.rax = found->n_written + ((long)all.rax > 0 ? all.rax : 0);
        all.rsi -= found->n_written;
        all.rdx += found->n_written;
        ptrace (PTRACE_SETREGS, thread, NULL, &all);
    }
    found->thread = 0;
}

#else

const bool restarts_need_handler = true;

#if defined __aarch64__

static bool get_registers (pid_t thread, struct user_regs_struct *all)
{
    return ptrace (PTRACE_GETREGSET, thread, (long)NT_PRSTATUS,
                   &(struct iovec){all, sizeof *all}) == 0;
}

static bool is_call_at (pid_t thread, uint64_t address)
{
    const uint32_t svc = 0xd4000001;
    const uint64_t word = (uint64_t)ptrace (PTRACE_PEEKTEXT, thread, address & ~UINT64_C (7), NULL);
    return (uint32_t)(word >> (address & 4) * 8) == svc;
}

/* A call that is about to begin looks like a rewound one, and repeating it changes nothing. */
stopped_call restarts_examine (pid_t thread)
{
    struct user_regs_struct all;
    if (!get_registers (thread, &all))
        return (stopped_call){.how = NOT_INTERRUPTED};
    const unsigned long long *x = all.regs;
    const bool is_short =
        x[8] == SYS_write && x[0] && x[0] < x[2] && is_call_at (thread, all.pc - 4);
    return (stopped_call){is_call_at (thread, all.pc) ? INTERRUPTED
                          : is_short                  ? INTERRUPTED_WRITE
                                                      : NOT_INTERRUPTED,
                          (int)x[8]};
}

/* A single step stops before the handler's first instruction. The stack then has a siginfo_t and a ucontext_t. */
int restarts_repeat (pid_t thread, int signal, int *status)
{
    struct user_regs_struct before, after;
    if (!get_registers (thread, &before) ||
        ptrace (PTRACE_SINGLESTEP, thread, NULL, (long)signal) != 0 ||
        waitpid (thread, status, __WALL) != thread)
        return signal;
    if (!WIFSTOPPED (*status) || *status >> 8 != SIGTRAP || !get_registers (thread, &after))
        return -1;
    const uint64_t context = after.sp + sizeof (siginfo_t) + offsetof (ucontext_t, uc_mcontext);
    if (after.sp != before.sp) { /* else another thread has just removed the handler */
        ptrace (PTRACE_POKEDATA, thread, context + offsetof (mcontext_t, regs), before.regs[0]);
        ptrace (PTRACE_POKEDATA, thread, context + offsetof (mcontext_t, pc), before.pc);
    }
    return 0;
}

#else /* no command is observed */

stopped_call restarts_examine (pid_t thread)
{
    return (stopped_call){.how = NOT_INTERRUPTED};
}

int restarts_repeat (pid_t thread, int signal, int *status)
{
    return signal;
}

#endif

/* The result of the call has overwritten its first argument. */
bool restarts_continue (pid_t thread, interruption how)
{
    return false;
}

bool restarts_is_writing (pid_t thread)
{
    return false;
}

void restarts_update (pid_t thread)
{
}

#endif
