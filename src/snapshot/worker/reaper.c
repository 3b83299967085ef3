/* A child that calls execve () sends SIGCHLD when it exits, and the program's wait () waits for it. So the sandbox is
 * the child of a reaper, which has no exit signal. Neither keeps a descriptor of the program open.
 *
 * The reaper shares the program's memory, because copying it takes long. It also shares the thread-local variables of
 * its creator, and therefore makes system calls directly. */
#include "snapshot/worker/reaper.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/compat.h"
#include "snapshot/sandbox/state.h"

enum { STACK_SIZE = 16384, FD_PROGRAM = PXI_SANDBOX_FD_IMAGE + 1 };

struct pxi_reaper {
    int fds[3], status;
    pid_t parent;
    long n_fds_max;
    _Alignas(16) char stack[STACK_SIZE], child_stack[STACK_SIZE];
};

static int execute (void *unused)
{
    const char *const arguments[] = {"px_sandbox", NULL};
    return (int)-CALL (SYS_execveat, FD_PROGRAM, "", &arguments[0], &arguments[1], AT_EMPTY_PATH);
}

static void keep_own_descriptors (const pxi_reaper *self)
{
    for (int i = 0; i < 3; i++) {
        CALL (SYS_close, i);
        CALL (SYS_dup2, self->fds[i], PXI_SANDBOX_FD_SOCKET + i);
    }
    if (CALL (SYS_close_range, FD_PROGRAM + 1, ~0U) == 0)
        return;
    for (long fd = FD_PROGRAM + 1; fd < self->n_fds_max; fd++)
        CALL (SYS_close, fd);
}

static int supervise (void *argument)
{
    static const uint64_t awaited = UINT64_C (1) << (PXI_REAPER_SIGNAL - 1), default_action[4];
    pxi_reaper *self = argument;
    CALL (SYS_prctl, PR_SET_PDEATHSIG, SIGKILL);
    if (CALL (SYS_getppid, 0) != self->parent)
        return 0;
    CALL (SYS_prctl, PR_SET_NAME, "px_reaper");
    CALL (SYS_rt_sigaction, SIGCHLD, &default_action[0], 0, sizeof awaited);
    keep_own_descriptors (self);
    const pid_t child =
        clone (execute, self->child_stack + STACK_SIZE, CLONE_VM | CLONE_VFORK | SIGCHLD, NULL);
    if (child < 0) {
        self->status = W_EXITCODE (EAGAIN, 0);
        return 0;
    }
    for (int fd = PXI_SANDBOX_FD_SOCKET; fd <= FD_PROGRAM; fd++)
        CALL (SYS_close, fd);
    while (CALL (SYS_rt_sigtimedwait, &awaited, 0, 0, sizeof awaited) == -EINTR)
        continue;
    CALL (SYS_kill, child, SIGKILL);
    CALL (SYS_wait4, child, &self->status);
    return 0;
}

pxi_reaper *pxi_reaper_start (const int fds[3], pid_t *pid)
{
    sigset_t all, before;
    pxi_reaper *self = malloc (sizeof *self);
    if (!self)
        return NULL;
    memcpy (self->fds, fds, sizeof self->fds);
    self->status = W_EXITCODE (0, SIGKILL);
    self->parent = getpid ();
    self->n_fds_max = sysconf (_SC_OPEN_MAX);
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    *pid = clone (supervise, self->stack + STACK_SIZE, CLONE_VM, self);
    const int error = errno;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    if (*pid > 0)
        return self;
    free (self);
    errno = error;
    return NULL;
}

int pxi_reaper_free (pxi_reaper *reaper)
{
    const int status = reaper->status;
    free (reaper);
    return status;
}

#endif
