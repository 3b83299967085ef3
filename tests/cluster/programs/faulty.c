/* Run a program, and inject a fault into one of its system calls on the files below a directory.
 *
 *     faulty DIRECTORY error|full|kill N LOG PROGRAM ARGUMENT...
 *
 *     error  call N fails with EIO
 *     full   of the calls that need disk space, number N and all later ones fail with ENOSPC
 *     kill   of the calls that change files, number N is not made: the program is killed instead
 *
 * Calls count from 0, in all threads of the program but not in its children. LOG receives a line for each counted call.
 * The exit status is the program's, or 77 without seccomp user notification (Linux 5.5). */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/descriptor.h"

enum { NONE = -1, EXIT_UNAVAILABLE = 77, EXIT_BROKEN = 99 };

typedef enum effect { IGNORED, READS, CHANGES, ALLOCATES } effect;

typedef struct file_call {
    const char *name;
    int number;
    int fd, path; /* positions of the arguments */
    effect effect;
} file_call;

#define CALL(name) #name, SYS_##name
static const file_call CALLS[] = {
    {CALL (openat), 0, 1, READS},
    {CALL (close), 0, NONE, ALLOCATES}, /* as on NFS */
    {CALL (read), 0, NONE, READS},
    {CALL (pread64), 0, NONE, READS},
    {CALL (getdents64), 0, NONE, READS},
    {CALL (fstat), 0, NONE, READS},
    {CALL (newfstatat), 0, 1, READS},
    {CALL (statx), 0, 1, READS},
    {CALL (readlinkat), 0, 1, READS},
    {CALL (flock), 0, NONE, READS},
    {CALL (write), 0, NONE, ALLOCATES},
    {CALL (pwrite64), 0, NONE, ALLOCATES},
    {CALL (copy_file_range), 2, NONE, ALLOCATES},
    {CALL (fallocate), 0, NONE, ALLOCATES},
    {CALL (fsync), 0, NONE, ALLOCATES},
    {CALL (fdatasync), 0, NONE, ALLOCATES},
    {CALL (mkdirat), 0, 1, ALLOCATES},
    {CALL (linkat), 2, 3, ALLOCATES},
    {CALL (symlinkat), 1, 2, ALLOCATES},
    {CALL (renameat), 2, 3, CHANGES},
    {CALL (renameat2), 2, 3, CHANGES},
    {CALL (unlinkat), 0, 1, CHANGES},
    {CALL (ftruncate), 0, NONE, CHANGES},
    {CALL (fchmod), 0, NONE, CHANGES},
    {CALL (fchmodat), 0, 1, CHANGES},
    {CALL (fchown), 0, NONE, CHANGES},
    {CALL (utimensat), 0, 1, CHANGES},
#ifdef SYS_mkdir
    {CALL (mkdir), NONE, 0, ALLOCATES},
    {CALL (rename), NONE, 1, CHANGES},
    {CALL (unlink), NONE, 0, CHANGES},
    {CALL (rmdir), NONE, 0, CHANGES},
    {CALL (readlink), NONE, 0, READS},
#endif
};
enum { N_CALLS = sizeof CALLS / sizeof *CALLS };

typedef struct plan {
    const char *directory;
    effect
        counted;   /* the least effect of a counted call, which also stands for the kind of fault */
    long n_before; /* calls until the fault */
    FILE *log;
    pid_t program;
} plan;

/* The program cannot close its memory and descriptors to this process: PR_SET_DUMPABLE has no effect. */
static _Noreturn void execute (char **words, int socket)
{
    struct sock_filter code[N_CALLS + 7] = {
        BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, nr)),
        [N_CALLS + 1] = BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, SYS_prctl, 0, 3),
        BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, args)),
        BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, PR_SET_DUMPABLE, 0, 1),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ERRNO),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)};
    for (int i = 0; i < N_CALLS; i++)
        code[i + 1] = (struct sock_filter)BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, CALLS[i].number,
                                                    N_CALLS + 4 - i, 0);
    pxi_attachment room;
    struct msghdr message = {.msg_iov = &(struct iovec){code, 1}, .msg_iovlen = 1};
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    int listener =
        (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
                      &(struct sock_fprog){sizeof code / sizeof *code, code});
    pxi_attach (&message, &room, listener);
    if (listener < 0 || sendmsg (socket, &message, 0) != 1)
        _exit (EXIT_UNAVAILABLE);
    execv (words[0], words);
    err (EXIT_BROKEN, "%s", words[0]);
}

/* Write the path that a call refers to, and return the call's effect. */
static effect inspect (const plan *of, const struct seccomp_notif *call, const file_call *kind,
                       char path[2 * PATH_MAX])
{
    char link[64], base[PATH_MAX] = "", name[PATH_MAX] = "";
    struct stat status;
    int fd = kind->fd == NONE ? AT_FDCWD : (int)call->data.args[kind->fd];
    snprintf (link, sizeof link, fd == AT_FDCWD ? "/proc/%d/task/%u/cwd" : "/proc/%d/task/%u/fd/%d",
              of->program, call->pid, fd);
    if (readlink (link, base, sizeof base - 1) < 0)
        return IGNORED;
    if (kind->path != NONE) {
        struct iovec from = {(void *)(uintptr_t)call->data.args[kind->path], sizeof name - 1};
        process_vm_readv (of->program, &(struct iovec){name, sizeof name - 1}, 1, &from, 1, 0);
    }
    snprintf (path, 2 * PATH_MAX, "%s%s%s", *name == '/' ? "" : base,
              *name && *name != '/' ? "/" : "", name);
    /* meson pads run paths with a relative directory, in which the dynamic linker searches. */
    if (strncmp (path, of->directory, strlen (of->directory)) != 0 || strstr (path, "/XXXXXXX"))
        return IGNORED;
    if (kind->number == SYS_close)
        return lstat (link, &status) == 0 && status.st_mode & S_IWUSR ? ALLOCATES : IGNORED;
    if (kind->number == SYS_openat && call->data.args[2] & (O_CREAT | (O_TMPFILE & ~O_DIRECTORY)))
        return lstat (path, &status) == 0 && S_ISREG (status.st_mode) ? CHANGES : ALLOCATES;
    if (!strncmp (kind->name, "mkdir", strlen ("mkdir")) && lstat (path, &status) == 0)
        return IGNORED;
    return kind->effect;
}

/* Return the errno of a call; 0 = it is made. */
static int decide (plan *of, const struct seccomp_notif *call)
{
    char path[2 * PATH_MAX] = "";
    const file_call *kind = CALLS;
    while (kind->number != call->data.nr)
        kind++;
    /* Other tests would find the records of unfinished commits in the shared fallback directories. */
    if (inspect (of, call, kind, path) < of->counted)
        return strstr (path, "/tmp/peerexec-redo-") ? EACCES : 0;
    fprintf (of->log, "%s %s\n", kind->name, path + strlen (of->directory));
    long n_before = of->n_before--;
    if (of->counted == ALLOCATES)
        return n_before <= 0 ? ENOSPC : 0;
    if (!n_before && of->counted == CHANGES)
        kill (of->program, SIGKILL);
    return n_before ? 0 : EIO;
}

/* Both requests fail if the caller has died. Syncs are skipped, since they only take time. */
static void answer (plan *of, int listener)
{
    struct seccomp_notif call = {0};
    if (ioctl (listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0)
        return;
    struct seccomp_notif_resp reply = {.id = call.id, .error = -decide (of, &call)};
    if (!reply.error && call.data.nr != SYS_fsync && call.data.nr != SYS_fdatasync)
        reply.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl (listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
}

/* Return the program's exit status when all its descendants have exited, since they inherit the filter. */
static int supervise (plan *of, int listener)
{
    sigset_t exits;
    struct signalfd_siginfo received;
    sigemptyset (&exits);
    sigaddset (&exits, SIGCHLD);
    sigprocmask (SIG_BLOCK, &exits, NULL);
    struct pollfd events[] = {{listener, POLLIN, 0}, {signalfd (-1, &exits, 0), POLLIN, 0}};
    int code = EXIT_BROKEN, status;
    for (pid_t exited; (exited = waitpid (-1, &status, WNOHANG)) >= 0;) {
        if (exited == of->program)
            code = WIFEXITED (status) ? WEXITSTATUS (status) : 128 + WTERMSIG (status);
        if (exited || poll (events, 2, -1) < 1)
            continue;
        if (events[0].revents & POLLIN)
            answer (of, listener);
        else if (events[0].revents)
            events[0].fd = -1;
        if (events[1].revents && read (events[1].fd, &received, sizeof received) < 0)
            err (EXIT_BROKEN, "signalfd");
    }
    return code;
}

int main (int argc, char **argv)
{
    int sockets[2];
    pxi_attachment room;
    struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = &room,
                             .msg_controllen = sizeof room};
    if (argc < 6)
        errx (EXIT_BROKEN, "usage: faulty DIRECTORY error|full|kill N LOG PROGRAM ARGUMENT...");
    plan given = {argv[1], READS, strtol (argv[3], NULL, 10), fopen (argv[4], "we"), 0};
    if (strcmp (argv[2], "error") != 0)
        given.counted = strcmp (argv[2], "full") == 0 ? ALLOCATES : CHANGES;
    if (!given.log || prctl (PR_SET_CHILD_SUBREAPER, 1) != 0 ||
        socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0 ||
        (given.program = fork ()) < 0)
        err (EXIT_BROKEN, "cannot start");
    if (!given.program)
        execute (argv + 5, sockets[1]);
    close (sockets[1]);
    int code =
        supervise (&given, recvmsg (sockets[0], &message, 0) == 1 ? pxi_attached (&message) : -1);
    return fclose (given.log) == 0 ? code : EXIT_BROKEN;
}
