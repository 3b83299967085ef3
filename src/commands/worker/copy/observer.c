/* The observer of a command. A seccomp filter pauses each system call that takes a path, and the thread of the task
 * examines the call (calls.c) before it resumes or answers it.
 *
 * This protects against mistakes, not against a hostile command, which could change a path after it was read. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "commands/policy/outage.h"
#include "commands/worker/copy/request.h"

enum { SYNC_WAKE_UP = 1 };
enum { RESTART_CALL = 513 /* the kernel's own errno for a call that it is to repeat */ };
#define SET_LISTENER_FLAGS _IOW ('!', 4, uint64_t)

/* ---- in the child ---------------------------------------------------------------------------- */

static bool report (int socket, int error, int fd)
{
    pxi_attachment room;
    struct iovec part = {&error, sizeof error};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0)
        pxi_attach (&header, &room, fd);
    return sendmsg (socket, &header, MSG_NOSIGNAL) > 0;
}

bool copy_enter (int socket)
{
    tracer_allow ();
    const int listener = calls_install_filter ();
    const bool is_sent = listener >= 0 && report (socket, 0, listener);
    pxi_descriptor_close (listener);
    return is_sent;
}

void copy_exit (int socket, int error)
{
    report (socket, error, -1);
    _exit (EXIT_NOT_STARTED);
}

/* ---- the end of a command -------------------------------------------------------------------- */

bool copy_has_processes (copy_tree *of)
{
    return of && !copy_is_aborted (of) && root_has_processes (&of->pid, of->listener);
}

/* ---- paused calls ----------------------------------------------------------------------------- */

struct pollfd copy_pollfd (const copy_tree *of)
{
    return (struct pollfd){.fd = of ? of->listener : -1, .events = POLLIN};
}

/* False: the call was interrupted, which Linux before 5.19 allows at any time, or its process was killed. */
static bool send_answer (const copy_tree *in, pxi_seccomp_answer *answer)
{
    int result;
    while ((result = ioctl (in->listener, PXI_SECCOMP_SEND, answer)) != 0 && errno == EINTR)
        continue;
    return result == 0;
}

void copy_serve (copy_tree *of, const struct pollfd *polled)
{
    request made;
    if (!polled->revents)
        return;
    if (!(polled->revents & POLLIN)) { /* its last process has ended */
        of->listener = pxi_descriptor_close (of->listener);
        of->pid = 0;
        return;
    }
    made.in = of;
    made.needs_directory = made.only_reads = made.is_redirected = made.may_wait = false;
    made.access = made.error = 0;
    made.result = -1;
    made.asked = (pxi_seccomp_question){0};
    if (ioctl (of->listener, PXI_SECCOMP_RECEIVE, &made.asked) != 0)
        return; /* the caller was interrupted */
    calls_examine (&made);
    const bool waits = made.may_wait && !copy_is_aborted (of) &&
                       tracer_lets_wait (&of->tracer, (pid_t)made.asked.pid);
    if (made.may_wait && !waits)
        made.error = RESTART_CALL;
    pxi_seccomp_answer answer = {.id = made.asked.id, .error = -made.error};
    if (!made.error && made.result < 0)
        answer.flags = PXI_SECCOMP_CONTINUE;
    else if (!made.error)
        answer.value = made.result;
    if (copy_is_aborted (of)) /* it may have left the process group */
        kill ((pid_t)made.asked.pid, SIGKILL);
    else if (!send_answer (of, &answer) && waits && !root_has_linux ("5.19"))
        copy_abort (of, ABORT_UNOBSERVABLE, "/"); /* the tracer may have left it interrupted */
}

/* ---- the start ------------------------------------------------------------------------------- */

/* Return the descriptor of a child's report, or -1. `*error` stays if the child has closed the socket. */
static int receive (int socket, int *error)
{
    pxi_attachment room;
    struct iovec part = {error, sizeof *error};
    struct msghdr header = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &room, .msg_controllen = sizeof room};
    ssize_t size;
    while ((size = recvmsg (socket, &header, MSG_CMSG_CLOEXEC)) < 0 && errno == EINTR)
        continue;
    return size > 0 ? pxi_attached (&header) : -1;
}

/* Fork with all signals blocked in the child. The parent returns when the child has called copy_enter (), and is
 * traced. The child cannot execute its program before that, since execve () is paused. */
static pid_t fork_observed (tracer *tracing, int *socket, int *listener, int *error)
{
    sigset_t all, before;
    int ends[2];
    *socket = *listener = -1;
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        *error = errno;
        return -1;
    }
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pthread_rwlock_rdlock (&copy_starts);
    const pid_t pid = fork ();
    *error = pid < 0 ? errno : EIO;
    *socket = ends[pid == 0];
    close (ends[pid != 0]);
    if (pid == 0)
        return 0;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    *listener = pid > 0 ? receive (*socket, error) : -1;
    if (*listener >= 0 && (*error = tracer_start (tracing, pid))) {
        kill (pid, SIGKILL);
        *listener = pxi_descriptor_close (*listener);
    }
    pthread_rwlock_unlock (&copy_starts);
    if (*listener >= 0) /* from Linux 6.6 on, both sides then stay on one CPU */
        ioctl (*listener, SET_LISTENER_FLAGS, SYNC_WAKE_UP);
    else if (!*error)
        *error = EMFILE;
    return pid;
}

pid_t copy_fork (copy_tree *in, int *socket, int *error)
{
    pxi_descriptor_close (in->listener);
    if (tracer_has_failed (&in->tracer)) /* for an earlier process of a persistent worker */
        copy_abort (in, ABORT_UNOBSERVABLE, "/");
    tracer_end (&in->tracer);
    const pid_t pid = fork_observed (&in->tracer, socket, &in->listener, error);
    if (pid == 0)
        return 0;
    in->pid = pid > 0 ? pid : 0;
    in->has_spooled = false;
    for (bool is_over = in->listener < 0; !is_over;) {
        struct pollfd all[] = {copy_pollfd (in), {.fd = *socket, .events = POLLIN}};
        poll (all, 2, -1);
        copy_serve (in, all);
        if ((is_over = all[1].revents != 0))
            receive (*socket, error);
    }
    if (*error)
        in->pid = 0;
    pxi_descriptor_close (*socket);
    return pid;
}

/* Return 0 if a child can be traced, and its call examined and resumed, or else an errno. */
static int probe (void)
{
    static const char path[] = "/";
    copy_tree tree;
    copy_init (&tree);
    request made = {.in = &tree};
    int socket, listener, error;
    const pid_t pid = fork_observed (&tree.tracer, &socket, &listener, &error);
    if (pid == 0)
        copy_exit (socket, copy_enter (socket) && chdir (path) == 0 ? 0 : errno);
    struct pollfd all[] = {{.fd = listener, .events = POLLIN}, {.fd = socket, .events = POLLIN}};
    while (listener >= 0 && poll (all, 2, -1) < 0 && errno == EINTR)
        continue;
    if (listener >= 0) {
        const bool works =
            all[0].revents & POLLIN && ioctl (listener, PXI_SECCOMP_RECEIVE, &made.asked) == 0 &&
            made.asked.architecture == ARCHITECTURE &&
            request_read_string (&made, made.asked.arguments[0], PATH_MAX) &&
            request_begin_at (&made, AT_FDCWD) &&
            ioctl (listener, PXI_SECCOMP_SEND,
                   &(pxi_seccomp_answer){.id = made.asked.id, .flags = PXI_SECCOMP_CONTINUE}) == 0;
        error = works ? 0 : ENOSYS;
    }
    if (pid > 0)
        kill (pid, SIGKILL);
    tracer_end (&tree.tracer);
    while (pid > 0 && waitpid (pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    pxi_descriptor_close (listener);
    pxi_descriptor_close (socket);
    return error;
}

/* After a transient fault, the start of the command fails in the same way, and pauses the host. */
bool copy_can_observe (void)
{
    static atomic_int answer; /* 0 = not known yet */
    if (!answer) {
        const int error = probe ();
        answer = !error ? 1 : error != EIO && outage_is_shortage (error) ? 0 : -1;
    }
    return answer >= 0;
}
