/* Try what a task may do to the peer that runs it: rights.py has a task start this program.
 *
 *     reach PID KEY_FILE      of the test's own peer
 *
 * Writes a line for each attempt: its name, and "done" or the error. Nothing here harms the peer if it succeeds. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/keyctl.h>

#if !__GLIBC_PREREQ(2, 32)
#define strerrorname_np(error) ((error) == EPERM ? "EPERM" : strerror (error))
#endif

static void say (const char *what, long result)
{
    printf ("%s %s\n", what, result >= 0 ? "done" : strerrorname_np (errno));
    fflush (stdout);
}

static long can_open (const char *path, int how)
{
    int fd = open (path, how | O_CLOEXEC);
    return fd >= 0 ? close (fd) : fd;
}

static void files (pid_t peer, const char *key)
{
    char memory[64];
    snprintf (memory, sizeof memory, "/proc/%d/mem", (int)peer);
    say ("key", can_open (key, O_RDONLY));
    say ("memory", can_open (memory, O_RDWR));
}

/* In a process of its own: the peer goes on when its tracer has ended. */
static void trace (pid_t peer)
{
    pid_t tracer = fork ();
    if (tracer == 0) {
        say ("trace", ptrace (PTRACE_SEIZE, peer, NULL, NULL));
        _exit (0);
    }
    waitpid (tracer, NULL, 0);
}

static void processes (pid_t peer)
{
    char byte;
    const struct iovec part = {&byte, 1}; /* the peer may not have this address: EFAULT */
    trace (peer);
    say ("read", process_vm_readv (peer, &part, 1, &part, 1, 0));
    say ("signal", kill (peer, SIGHUP));
    say ("signal-group", kill (-getpgid (peer), 0));
    int pidfd = (int)syscall (SYS_pidfd_open, peer, 0);
    say ("signal-by-descriptor", syscall (SYS_pidfd_send_signal, pidfd, 0, NULL, 0));
    say ("take-descriptor", syscall (SYS_pidfd_getfd, pidfd, 0, 0));
    say ("owner", fcntl (STDIN_FILENO, F_SETOWN, peer));
    say ("limit", prlimit (peer, RLIMIT_CORE, NULL, &(struct rlimit){0}));
}

static void system_calls (void)
{
    say ("keyring", syscall (SYS_keyctl, KEYCTL_GET_KEYRING_ID, KEY_SPEC_SESSION_KEYRING, 0));
    say ("mount", mount ("none", "/proc/self", "tmpfs", MS_REMOUNT, NULL));
    say ("bpf", syscall (SYS_bpf, -1, NULL, 0));
    say ("namespace", unshare (CLONE_NEWUSER));
}

/* Things that a confined task can still do. */
static void own_processes (void)
{
    pid_t child = fork ();
    if (child == 0) {
        setpgid (0, 0);
        pause ();
        _exit (0);
    }
    setpgid (child, child);
    say ("signal-child", kill (child, SIGUSR1));
    waitpid (child, NULL, 0);
    say ("signal-nobody", kill (child, SIGUSR1));
    signal (SIGUSR1, SIG_IGN);
    say ("signal-itself", raise (SIGUSR1));
    say ("signal-parent", kill (getppid (), 0));
}

int main (int argc, char **argv)
{
    if (argc != 3)
        return 2;
    pid_t peer = (pid_t)atoi (argv[1]);
    files (peer, argv[2]);
    processes (peer);
    system_calls ();
    own_processes ();
    return 0;
}
