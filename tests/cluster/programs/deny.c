/* deny ERROR CALL... -- PROGRAM ARGUMENT...: run it where these system calls fail: ERROR is "eperm", as in older
 * container runtimes, or "enosys", as on an older kernel. The call "asking" stands for a container that asks about
 * calls itself, so that no filter within it can. */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static const struct {
    const char *name;
    unsigned number;
} calls[] = {
    {"close_range", SYS_close_range},
    {"epoll_pwait2", SYS_epoll_pwait2},
    {"getrandom", SYS_getrandom},
    {"membarrier", SYS_membarrier},
    {"memfd_create", SYS_memfd_create},
    {"pidfd_open", SYS_pidfd_open},
    {"faccessat2", SYS_faccessat2},
    {"seccomp", SYS_seccomp},
    {"inotify_init1", SYS_inotify_init1},
    {"flock", SYS_flock},
    {"process_vm_readv", SYS_process_vm_readv},
    {"process_vm_writev", SYS_process_vm_writev},
    {"ptrace", SYS_ptrace},
    {"unshare", SYS_unshare},
};

static int number_of (const char *name)
{
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        if (strcmp (calls[i].name, name) == 0)
            return (int)calls[i].number;
    }
    return -1;
}

static int deny (int call, unsigned error)
{
    struct sock_filter lines[] = {
        BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, nr)),
        BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, (unsigned)call, 0, 1),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof lines / sizeof *lines, lines};
    return prctl (PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter);
}

/* The descriptor for the questions stays open in the program. */
static int ask (void)
{
    struct sock_filter line = BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    struct sock_fprog filter = {1, &line};
    int fd = (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
                           &filter);
    return fd < 0 ? -1 : fcntl (fd, F_SETFD, 0);
}

int main (int argc, char **argv)
{
    int at = 2;
    if (argc < 4 || prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        return 125;
    unsigned error = strcmp (argv[1], "eperm") == 0 ? EPERM : ENOSYS;
    for (; at < argc && strcmp (argv[at], "--") != 0; at++) {
        int call = number_of (argv[at]);
        bool is_asking = strcmp (argv[at], "asking") == 0;
        if (is_asking ? ask () != 0 : call < 0 || deny (call, error) != 0) {
            fprintf (stderr, "deny: %s cannot be denied here\n", argv[at]);
            return 125;
        }
    }
    if (at + 1 >= argc)
        return 125;
    execv (argv[at + 1], argv + at + 1);
    perror (argv[at + 1]);
    return 125;
}
