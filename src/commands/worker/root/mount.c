/* The namespaces of a virtual root. A child gets user, mount and IPC namespaces of its own, in which it has the
 * submitter's user and group. It mounts the file system, hands its descriptor to the parent, binds the host's system
 * directories into it, and makes it its root. This needs no privilege, and nothing of it is seen outside.
 * Later commands of the job join the user and mount namespaces, as far as reuse.c allows. */
#include <errno.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <linux/nsfs.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/protocol/driven.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/root/state.h"

#ifndef SYS_fspick
#define SYS_fspick 433
#endif

enum { SOCKET = STDERR_FILENO + 1 /* in the child */ };

/* ---- in the child ----------------------------------------------------------------------------- */

typedef enum step {
    STEP_NAMESPACE,
    STEP_DEVICE,
    STEP_MOUNT,
    STEP_BIND,
    STEP_UNOBSERVED, /* no failure: see binds_make () */
    STEP_KEEP,       /* its `error` is a reuse_fd */
    STEP_FILTER,     /* the last one before the program, always reported */
    STEP_PROGRAM
} step;

/* A step has failed, or has a descriptor for the parent. */
typedef struct report {
    step step;
    int error;
    pid_t pid;
} report;

static bool send_report (step at, int error, int fd)
{
    pxi_attachment room;
    struct iovec part = {&(report){at, error, getpid ()}, sizeof (report)};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0)
        pxi_attach (&header, &room, fd);
    bool is_sent = sendmsg (SOCKET, &header, MSG_NOSIGNAL) > 0;
    pxi_descriptor_close (fd);
    return is_sent;
}

static void demand (step at, bool is_done)
{
    if (is_done)
        return;
    send_report (at, errno ? errno : EIO, -1);
    _exit (EXIT_NOT_STARTED);
}

static _Noreturn void leave (int error)
{
    send_report (STEP_PROGRAM, error, -1);
    _exit (EXIT_NOT_STARTED);
}

static bool write_own (const char *path, const char *line)
{
    int fd = open (path, O_WRONLY | O_CLOEXEC);
    bool is_written = fd >= 0 && pxi_file_write (fd, line, strlen (line));
    pxi_descriptor_close (fd);
    return is_written;
}

static bool separate (const place_process *from)
{
    char user[48], group[48];
    pxi_format (user, sizeof user, "%u %u 1", (unsigned)from->host.user, geteuid ());
    pxi_format (group, sizeof group, "%u %u 1", (unsigned)from->group, getegid ());
    prctl (PR_SET_DUMPABLE, 1);
    return unshare (CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWIPC) == 0 &&
           write_own ("/proc/self/setgroups", "deny") && write_own ("/proc/self/uid_map", user) &&
           write_own ("/proc/self/gid_map", group) &&
           mount (NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) == 0;
}

/* Return the device of a new FUSE mount in new namespaces. It covers the root directory, so it needs no mount point.
 * Until chroot (), only the path "/.." leads into it, and all others into the host's files. */
static int mount_fuse (const place_process *from)
{
    char options[128];
    demand (STEP_NAMESPACE, separate (from));
    int device = open ("/dev/fuse", O_RDWR | O_CLOEXEC);
    demand (STEP_DEVICE, device >= 0);
    pxi_format (options, sizeof options, "fd=%d,rootmode=40000,user_id=%u,group_id=%u", device,
                (unsigned)from->host.user, (unsigned)from->group);
    demand (STEP_MOUNT, mount ("peerexec", "/", "fuse", MS_NOSUID | MS_NODEV, options) == 0);
    return device;
}

/* Take the privileged steps of enter (). */
static _Noreturn void probe (const place_process *from, int socket)
{
    if (dup2 (socket, SOCKET) < 0)
        _exit (EXIT_NOT_STARTED);
    pxi_close_from (SOCKET + 1);
    mount_fuse (from);
    demand (STEP_MOUNT,
            mount ("/etc", "/etc", NULL, MS_BIND | MS_REC, NULL) == 0 && chroot ("/") == 0);
    leave (0);
}

/* Descriptors of other commands are closed first: their readers wait for the last close. */
static void take_streams (const vroot_program *program, int socket)
{
    const int *streams = program->streams;
    int input = streams[0] < 0 ? open ("/dev/null", O_RDONLY) : streams[0];
    int moved = fcntl (socket, F_DUPFD_CLOEXEC, DRIVEN_STORE_FD + 1),
        last = program->store ? DRIVEN_STORE_FD : SOCKET;
    if (setpgid (0, 0) != 0 || dup2 (input, STDIN_FILENO) < 0 ||
        dup2 (streams[1], STDOUT_FILENO) < 0 || dup2 (streams[2], STDERR_FILENO) < 0 ||
        !driven_pass_store (program->store) || dup3 (moved, SOCKET, O_CLOEXEC) < 0)
        _exit (EXIT_NOT_STARTED);
    pxi_close_from (last + 1);
}

static _Noreturn void execute (const place_process *from, const vroot_program *program)
{
    demand (STEP_BIND, send_report (STEP_FILTER, 0, filter_install (from)));
    leave (program->execute (program->context));
}

static void send_kept (int which, int fd)
{
    if (fd >= 0)
        send_report (STEP_KEEP, which, fd);
}

/* The start directory itself is left to each command, since its lookup shows whether it has changed. */
static void send_all_kept (const char *start)
{
    enum { PICK_CLOEXEC = 1 };
    char above[PATH_MAX];
    const char *last = strrchr (start, '/');
    pxi_format (above, sizeof above, "%.*s", last ? (int)(last - start) : 0, start);
    const char *const held[REUSE_FDS - REUSE_FIRST_HELD] = {above, "/bin", "/lib", "/lib64"};
    send_kept (REUSE_NAMESPACE, open ("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC));
    send_kept (REUSE_MOUNTS, open ("/proc/self/mounts", O_RDONLY | O_CLOEXEC));
    send_kept (REUSE_SETTINGS, (int)syscall (SYS_fspick, AT_FDCWD, "/", PICK_CLOEXEC));
    for (int i = REUSE_FIRST_HELD; i < REUSE_FDS; i++)
        send_kept (i, open (held[i - REUSE_FIRST_HELD], O_PATH | O_NOFOLLOW | O_CLOEXEC));
}

static _Noreturn void enter (vroot *in, const vroot_program *program, int socket)
{
    const command_place *place = in->plan.place;
    take_streams (program, socket);
    int device = mount_fuse (&place->from);
    bool is_observed = true;
    demand (STEP_BIND, send_report (STEP_MOUNT, 0, device) && chdir ("/..") == 0 &&
                           binds_make (in, &is_observed) && chroot (".") == 0);
    if (!is_observed)
        send_report (STEP_UNOBSERVED, 0, -1);
    int top = open ("/", O_PATH | O_CLOEXEC);
    demand (STEP_BIND, top >= 0 && send_report (STEP_BIND, 0, top));
    if (in->reuse)
        send_all_kept (place->home);
    execute (&place->from, program);
}

typedef struct joining {
    const place_process *from;
    const vroot_program *program;
    int mount_ns, socket;
    pid_t pid;
    sem_t done;
} joining;

/* A mount namespace gives the process its root. The IPC namespace is new for each command. Standard input is opened
 * first, as it is for a new mount. */
__attribute__ ((noinline)) static _Noreturn void join (const joining *plan)
{
    vroot_program program = *plan->program;
    const int *given = program.streams;
    const int streams[] = {given[0] < 0 ? open ("/dev/null", O_RDONLY) : given[0], given[1],
                           given[2]};
    if (streams[0] < 0 || setns (ioctl (plan->mount_ns, NS_GET_USERNS), CLONE_NEWUSER) != 0 ||
        setns (plan->mount_ns, CLONE_NEWNS) != 0 || unshare (CLONE_NEWIPC) != 0)
        _exit (EXIT_NOT_STARTED);
    program.streams = streams;
    take_streams (&program, plan->socket);
    execute (plan->from, &program);
}

/* This runs in the thread of the mount. The end of the socket tells the task's thread that the child has executed. */
static void vfork_joining (void *context)
{
    joining *plan = context;
    const pid_t pid = vfork ();
    if (pid == 0)
        join (plan);
    const int socket = plan->socket;
    plan->pid = pid;
    sem_post (&plan->done);
    close (socket);
}

/* ---- in the parent ---------------------------------------------------------------------------- */

/* Return true if an administrator has set the limit of a kind of namespace to 0. */
static bool are_namespaces_off (void)
{
    static const char *const kinds[] = {"user", "mnt", "ipc", NULL};
    char path[64], digit = '1';
    for (const char *const *kind = kinds; *kind && digit != '0'; kind++) {
        pxi_format (path, sizeof path, "/proc/sys/user/max_%s_namespaces", *kind);
        int fd = open (path, O_RDONLY | O_CLOEXEC);
        pxi_file_read (fd, &digit, 1);
        pxi_descriptor_close (fd);
    }
    return digit == '0';
}

/* Return true if the kernel or its policy has refused namespaces or FUSE. Any other failure may be transient. */
static bool is_refusal (const report *failed)
{
    int error = failed->error;
    if (failed->step == STEP_NAMESPACE && error == ENOSPC)
        return are_namespaces_off ();
    return failed->step <= STEP_MOUNT && (error == EPERM || error == EACCES || error == ENOSYS ||
                                          error == EINVAL || error == ENOENT || error == ENODEV ||
                                          error == ENXIO || error == EROFS || error == EOPNOTSUPP);
}

/* Explain the last report of a child and the signal that ended it. A seccomp filter may refuse a call with SIGSYS. */
static px_reason explain (const report *last, int signal)
{
    const char *cure =
        last->step == STEP_DEVICE
            ? "allow /dev/fuse (Docker: --device /dev/fuse)"
            : "allow user namespaces (Docker: --security-opt seccomp=unconfined and "
              "apparmor=unconfined; Ubuntu: add an AppArmor profile; peerd: omit --confine)";
    if (is_refusal (last) || signal == SIGSYS)
        return pxi_reason_of (PXI_WHY_LACKS_ROOT, cure);
    return pxi_reason_of (PXI_WHY_CANNOT_MOUNT,
                          last->error ? strerror (last->error) : "the process that mounts it died");
}

/* Wait for a child. Return the signal that ended it; 0 = none. */
static int reap (pid_t pid)
{
    int status = 0;
    while (pid > 0 && waitpid (pid, &status, 0) < 0 && errno == EINTR)
        continue;
    return WIFSIGNALED (status) ? WTERMSIG (status) : 0;
}

/* Fork as fork () does, with all signals blocked in the child. Each process gets its end of a socket pair. */
static pid_t fork_connected (int *socket)
{
    sigset_t all, before;
    int ends[2];
    *socket = -1;
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pid_t pid = fork ();
    if (pid)
        pthread_sigmask (SIG_SETMASK, &before, NULL);
    *socket = ends[!pid];
    pxi_descriptor_close (ends[!!pid]);
    return pid;
}

static bool join_namespace (pid_t of, const char *kind)
{
    char path[64];
    pxi_format (path, sizeof path, "/proc/%d/ns/%s", (int)of, kind);
    return setns (open (path, O_RDONLY | O_CLOEXEC), 0) == 0;
}

/* A remount drops the unused dentries of a file system. Only a process with one thread can join its user namespace.
 * The child must hold no /dev/fuse, or it could wait forever for its own answer. */
static _Noreturn void remount (const vroot *in, int socket)
{
    if (dup2 (in->mount, STDIN_FILENO) < 0 || dup2 (socket, STDOUT_FILENO) < 0)
        _exit (EXIT_FAILURE);
    pxi_close_from (STDOUT_FILENO + 1);
    _exit (!join_namespace (in->pid, "user") || !join_namespace (in->pid, "mnt") ||
           fchdir (STDIN_FILENO) != 0 ||
           mount (NULL, ".", NULL, MS_REMOUNT | MS_NOSUID | MS_NODEV, NULL) != 0 ||
           write (STDOUT_FILENO, "", 1) != 1);
}

bool mount_prune (vroot *in)
{
    int socket = -1;
    pid_t pid = in->session && in->pid ? fork_connected (&socket) : -1;
    if (pid == 0)
        remount (in, socket);
    if (pid > 0)
        vroot_await (in, socket);
    reap (pid);
    bool is_done = pid > 0 && recv (socket, &(char){0}, 1, MSG_DONTWAIT) == 1;
    pxi_descriptor_close (socket);
    return is_done;
}

vroot_support vroot_probe (const command_place *place, px_reason *why)
{
    int socket;
    pid_t pid = fork_connected (&socket);
    if (pid == 0)
        probe (&place->from, socket);
    report last = {.step = STEP_BIND, .error = pid < 0 ? errno : 0};
    int signal = reap (pid);
    recv (socket, &last, sizeof last, MSG_DONTWAIT);
    pxi_descriptor_close (socket);
    if (last.step == STEP_PROGRAM)
        return VROOT_SUPPORTED;
    *why = explain (&last, signal);
    return why->code == PXI_WHY_LACKS_ROOT ? VROOT_UNSUPPORTED : VROOT_UNKNOWN;
}

/* Return false when the child has executed its program, or has ended. */
static bool hear_report (vroot *in, int socket, report *last)
{
    report told;
    pxi_attachment room;
    struct iovec part = {&told, sizeof told};
    struct msghdr header = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &room, .msg_controllen = sizeof room};
    vroot_await (in, socket);
    if (recvmsg (socket, &header, MSG_CMSG_CLOEXEC) != sizeof told)
        return false;
    if (told.step == STEP_UNOBSERVED) {
        overlay_tell_unobserved (in);
        return true;
    }
    if (told.step == STEP_KEEP) {
        reuse_keep (in, (reuse_fd)told.error, pxi_attached (&header));
        return true;
    }
    *last = told;
    if (told.step == STEP_BIND && !told.error)
        in->mount = pxi_attached (&header);
    if (told.step == STEP_FILTER) {
        in->model.serves_acls |= header.msg_controllen && root_has_linux ("5.5");
        in->listener = pxi_attached (&header);
        reuse_end_recording (in);
    }
    errno = EMFILE; /* if the kernel has dropped the descriptor */
    if ((header.msg_flags & MSG_CTRUNC) ||
        (told.step == STEP_MOUNT && !told.error &&
         ((in->fuse = pxi_attached (&header)) < 0 || !fuse_begin (in))))
        model_fail (&in->model);
    return true;
}

/* The child is adopted before it is served: a failed adoption waits for its death, which open files would block. Return
 * 0 or an errno. */
static int adopt (vroot *in, pxi_child *child, pid_t pid)
{
    const int error = pxi_child_adopt (child, pid);
    if (error)
        return error;
    setpgid (pid, pid);
    in->pid = pid;
    if (in->model.is_aborted)
        kill (pid, SIGKILL);
    return 0;
}

/* Start the child in a new mount, and serve it until it has executed its program. Return its last report. */
static report start_new (vroot *in, const vroot_program *program, pxi_child *child)
{
    int socket;
    const pid_t pid = fork_connected (&socket);
    if (pid == 0)
        enter (in, program, socket);
    report last = {.step = STEP_BIND, .error = pid < 0 ? errno : adopt (in, child, pid)};
    while (in->pid && hear_report (in, socket, &last))
        continue;
    pxi_descriptor_close (socket);
    return last;
}

/* The same in a reused mount. The last report is before STEP_FILTER if the child could not enter it. */
static report start_again (vroot *in, const vroot_program *program, int mount_ns, pxi_child *child)
{
    int ends[2];
    report last = {.step = STEP_NAMESPACE};
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return last;
    joining plan = {&in->plan.place->from, program, mount_ns, ends[1], .pid = -1};
    sem_init (&plan.done, 0, 0);
    reuse_call (in, vfork_joining, &plan);
    const bool has_joined = hear_report (in, ends[0], &last) && last.step == STEP_FILTER;
    const int error = has_joined ? adopt (in, child, last.pid) : 0;
    while (hear_report (in, ends[0], &last))
        continue;
    while (sem_wait (&plan.done) != 0)
        continue;
    sem_destroy (&plan.done);
    pxi_descriptor_close (ends[0]);
    if (!has_joined)
        reap (plan.pid);
    errno = error;
    if (error)
        model_fail (&in->model);
    return last;
}

pid_t vroot_start (vroot *of, const vroot_program *program, pxi_child *child, int *error)
{
    binds_limit (of);
    const uint64_t key = binds_key (of);
    const int mount_ns = reuse_resume (of, key);
    report last = {.step = STEP_NAMESPACE};
    if (mount_ns >= 0)
        last = start_again (of, program, mount_ns, child);
    if (last.step < STEP_FILTER) {
        root_forget_processes (of);
        reuse_begin (of, key);
        last = start_new (of, program, child);
    }
    *error = last.step == STEP_PROGRAM ? last.error : 0;
    if (of->pid && (last.step >= STEP_FILTER || (of->model.is_aborted && !of->fault.code)))
        return of->pid;
    fuse_end (of);
    int signal = reap (of->pid);
    if (of->pid)
        pxi_child_close (child);
    of->pid = 0;
    if (!of->fault.code)
        of->fault = explain (&last, signal);
    return -1;
}
