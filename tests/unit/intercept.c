#include "intercept.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"

#define EXEMPT(name)                                                                               \
    BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1),                                        \
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static _Noreturn void run_child (int (*function) (void), int socket)
{
    struct sock_filter code[] = {
        BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, nr)),
        EXEMPT (sendmsg),
        EXEMPT (exit_group),
        EXEMPT (brk),
        EXEMPT (mmap),
        EXEMPT (munmap),
        EXEMPT (mremap),
        EXEMPT (mprotect),
        EXEMPT (madvise),
        EXEMPT (futex),
        EXEMPT (rt_sigprocmask),
        EXEMPT (sigaltstack),
        EXEMPT (getpid),
        EXEMPT (gettid),
        EXEMPT (geteuid),
        EXEMPT (prlimit64),
        EXEMPT (getrandom),
        EXEMPT (clock_gettime),
        BPF_STMT (BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)};
    pxi_attachment room;
    struct msghdr message = {.msg_iov = &(struct iovec){code, 1}, .msg_iovlen = 1};
    /* The parent may access this process only if it has a single user id. */
    if (setresuid (geteuid (), geteuid (), geteuid ()) != 0 || prctl (PR_SET_DUMPABLE, 1) != 0 ||
        prctl (PR_SET_PDEATHSIG, SIGKILL) != 0 || prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        abort ();
    int listener =
        (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
                      &(struct sock_fprog){sizeof code / sizeof *code, code});
    pxi_attach (&message, &room, listener);
    _exit (listener >= 0 && sendmsg (socket, &message, 0) == 1 ? function ()
                                                               : INTERCEPT_UNAVAILABLE);
}

/* A write () is taken for an append. A signal does not interrupt the write of a single page. */
static void write_half (pid_t child, const struct seccomp_data *call)
{
    char path[64];
    size_t size = call->args[2] / 2;
    if ((call->nr != SYS_write && call->nr != SYS_pwrite64) || call->args[2] <= 4096)
        return;
    struct iovec own = {malloc (size), size}, other = {(void *)(uintptr_t)call->args[1], size};
    pxi_format (path, sizeof path, "/proc/%d/fd/%d", child, (int)call->args[0]);
    int fd = open (path, O_WRONLY | (call->nr == SYS_write ? O_APPEND : 0));
    cr_assert (process_vm_readv (child, &own, 1, &other, 1, 0) == (ssize_t)size);
    cr_assert (fd >= 0 && pxi_file_write_at (fd, own.iov_base, size,
                                             call->nr == SYS_write ? 0 : (off_t)call->args[3]));
    close (fd);
    free (own.iov_base);
}

static void supervise (pid_t child, int listener, int socket,
                       int (*decide) (const intercepted *call))
{
    struct pollfd events[] = {{listener, POLLIN, 0}, {socket, POLLIN, 0}};
    for (int i = 0; poll (events, 2, -1) > 0 && (events[0].revents & POLLIN); i++) {
        struct seccomp_notif call = {0};
        if (ioctl (listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0)
            cr_assert_fail ("no call was received: errno %d", errno);
        int fate = decide (&(intercepted){i, call.data.nr, call.data.args});
        if (fate == FATE_KILL) {
            write_half (child, &call.data);
            kill (child, SIGKILL);
            return;
        }
        struct seccomp_notif_resp reply = {.id = call.id,
                                           .error = fate > 0 ? -fate : 0,
                                           .flags = fate ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        if (ioctl (listener, SECCOMP_IOCTL_NOTIF_SEND, &reply) != 0)
            cr_assert_fail ("the reply was refused: errno %d", errno);
    }
}

int intercept (int (*function) (void), int (*decide) (const intercepted *call))
{
    int sockets[2], status;
    pxi_attachment room;
    struct msghdr message = {.msg_iov = &(struct iovec){&status, 1},
                             .msg_iovlen = 1,
                             .msg_control = &room,
                             .msg_controllen = sizeof room};
    cr_assert (socketpair (AF_UNIX, SOCK_STREAM, 0, sockets) == 0);
    pid_t child = fork ();
    if (!child)
        run_child (function, sockets[1]);
    cr_assert (child > 0);
    close (sockets[1]);
    int listener = recvmsg (sockets[0], &message, 0) == 1 ? pxi_attached (&message) : -1;
    if (listener >= 0)
        supervise (child, listener, sockets[0], decide);
    cr_assert (waitpid (child, &status, 0) == child);
    pxi_descriptor_close (listener);
    close (sockets[0]);
    cr_assert (WIFEXITED (status) || WTERMSIG (status) == SIGKILL, "the child has crashed");
    return WIFEXITED (status) ? WEXITSTATUS (status) : INTERCEPT_KILLED;
}
