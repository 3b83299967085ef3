/* The child has no descriptor, cannot write to shared memory, and may only compute, allocate and sleep. Other system
 * calls fail. Like a snapshot, it has no exit signal and runs no fork handlers, so the program does not notice it. */
#include "snapshot/trial.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/compat.h"
#include "base/file.h"
#include "snapshot/memcheck.h"
#include "snapshot/slot.h"

static void need (bool is_done)
{
    if (!is_done)
        _exit (1);
}

/* `line` is like "7f01-7f02 rw-s". */
static void protect_if_shared (char *line)
{
    const uintptr_t begin = strtoull (line, &line, 16), end = strtoull (line + 1, &line, 16);
    if (line[2] == 'w' && line[4] == 's')
        need (mprotect ((void *)begin, end - begin, PROT_READ) == 0);
}

/* Another thread may have held the allocator's lock, so this uses no stream. */
static void protect_shared_memory (void)
{
    char text[PXI_PAGE], line[64];
    size_t size = 0;
    ssize_t n;
    const int fd = open ("/proc/self/maps", O_RDONLY);
    while ((n = read (fd, text, sizeof text)) > 0) {
        for (const char *at = text; at < text + n; at++) {
            line[size] = *at == '\n' ? '\0' : *at;
            if (*at == '\n')
                protect_if_shared (line);
            size = *at == '\n' ? 0 : size + (size < sizeof line - 1);
        }
    }
    need (n == 0);
}

static void end_after (uint64_t limit_ns)
{
    const struct itimerval timer = {
        .it_value = {(time_t)(limit_ns / 1000000000), (suseconds_t)(limit_ns % 1000000000 / 1000)}};
    sigset_t blocked;
    sigfillset (&blocked);
    sigdelset (&blocked, SIGALRM);
    need (sigaction (SIGALRM, &(struct sigaction){.sa_handler = SIG_DFL}, NULL) == 0 &&
          setitimer (ITIMER_REAL, &timer, NULL) == 0 &&
          sigprocmask (SIG_SETMASK, &blocked, NULL) == 0);
}

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define REFUSE BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS)
#define ALLOW(name)                                                                                \
    BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1),                                        \
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static void filter_calls (void)
{
    /* clang-format off */
    struct sock_filter rules[] = {
        LOAD (arch), BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, AUDIT_ARCH_X86_64, 1, 0), REFUSE, LOAD (nr),
        ALLOW (mmap), ALLOW (mremap), ALLOW (mprotect), ALLOW (munmap), ALLOW (brk), ALLOW (futex),
        ALLOW (nanosleep), ALLOW (clock_nanosleep), ALLOW (clock_gettime), ALLOW (gettimeofday), ALLOW (time),
        ALLOW (times), ALLOW (getrusage), ALLOW (getpid), ALLOW (gettid), ALLOW (uname), ALLOW (getrandom),
        ALLOW (exit_group), REFUSE};
    /* clang-format on */
    const struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    need (prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
          prctl (PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0);
}

typedef struct units {
    pxi_loop *loop;
    pxi_trial trial;
} units;

static void run_units (void *context)
{
    const units *of = context;
    pxi_loop_run (of->loop, of->trial.begin, of->trial.end);
}

/* Inner loops are serial, since the child has no other thread. valgrind cannot run under the filter. */
pid_t pxi_trial_start (const pxi_loop *loop, pxi_trial trial)
{
    if (pxi_memcheck_is_running ())
        return 0;
    const long child = syscall (SYS_clone, 0L, NULL, NULL, NULL, 0L);
    if (child != 0)
        return child < 0 ? 0 : (pid_t)child;
    pxi_close_from (0);
    pxi_file_write (open ("/proc/self/oom_score_adj", O_WRONLY), "1000", strlen ("1000"));
    protect_shared_memory ();
    pxi_close_from (0);
    prctl (PR_SET_NAME, "px_trial");
    prctl (PR_SET_DUMPABLE, 0);
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    end_after (trial.limit_ns);
    filter_calls ();
    pxi_slot_call (NULL, run_units, &(units){(pxi_loop *)(uintptr_t)loop, trial});
    _exit (0);
}

pxi_trial_state pxi_trial_poll (pid_t child, bool waits)
{
    int status = 0;
    const pid_t reaped =
        child ? TEMP_FAILURE_RETRY (waitpid (child, &status, __WALL | (waits ? 0 : WNOHANG))) : -1;
    if (reaped <= 0)
        return reaped ? PXI_TRIAL_FAILED : PXI_TRIAL_RUNS;
    if (WIFSIGNALED (status) && WTERMSIG (status) == SIGALRM)
        return PXI_TRIAL_TIMED_OUT;
    return status == 0 || (WIFSIGNALED (status) && WTERMSIG (status) != SIGKILL) ? PXI_TRIAL_ENDED
                                                                                 : PXI_TRIAL_FAILED;
}
