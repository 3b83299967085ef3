/* The namespaces of a virtual root. A child gets user, mount and IPC namespaces of its own, in which it has the
 * submitter's user and group. It mounts the file system, hands its descriptor to the parent, binds the host's system
 * directories into it, and makes it its root. This needs no privilege, and nothing of it is seen outside. */
#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/protocol/driven.h"
#include "commands/protocol/outage.h"
#include "commands/protocol/paths.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/root/state.h"

enum { SOCKET = STDERR_FILENO + 1 /* in the child */, SERVED_MAX = 256 };

/* The host's own paths: its system, what its packages generate, and what name resolution needs. */
static const char *const HOST_PATHS[] = {"/usr",
                                         "/bin",
                                         "/sbin",
                                         "/lib",
                                         "/lib32",
                                         "/lib64",
                                         "/libx32",
                                         "/etc",
                                         "/dev",
                                         "/proc",
                                         "/sys",
                                         "/var/cache/fontconfig",
                                         "/var/lib/ca-certificates",
                                         "/var/lib/ghostscript",
                                         "/var/lib/sss",
                                         "/var/lib/texmf",
                                         "/run/NetworkManager",
                                         "/run/avahi-daemon",
                                         "/run/netconfig",
                                         "/run/nscd",
                                         "/run/resolvconf",
                                         "/run/systemd/resolve",
                                         "/run/systemd/userdb",
                                         NULL};

static host_part part_among (const char *const *all, const char *path)
{
    host_part found = HOST_NONE;
    for (size_t size = strlen (path); all && *all && found != HOST_ITSELF; all++) {
        size_t own = strlen (*all);
        const char *longer = own > size ? *all + size : path + own;
        if (!strncmp (*all, path, own > size ? size : own) && (!*longer || *longer == '/'))
            found = own > size ? HOST_ABOVE : own < size ? HOST_BELOW : HOST_ITSELF;
    }
    return found;
}

host_part mount_host_part (const vroot *in, const char *path)
{
    host_part own = part_among (HOST_PATHS, path),
              more = part_among (in->plan.place->software, path);
    return own > more ? own : more;
}

bool vroot_is_hosts_software (const command_place *place, const char *path)
{
    return part_among (place->software, path) >= HOST_BELOW;
}

bool vroot_is_hosts (const command_place *place, const char *path)
{
    return part_among (HOST_PATHS, path) >= HOST_BELOW || vroot_is_hosts_software (place, path);
}

void vroot_add_requests (const command_place *place, text *to)
{
    static const char *const above[] = {"/var", "/var/cache",   "/var/lib", "/var/run",
                                        "/run", "/run/systemd", NULL};
    for (const char *const *path = above; *path; path++)
        record_add (to, &(record){RECORD_WANT_FILE, .path = *path});
}

/* ---- in the child ----------------------------------------------------------------------------- */

typedef enum step {
    STEP_NAMESPACE,
    STEP_DEVICE,
    STEP_MOUNT,
    STEP_BIND,
    STEP_FILTER, /* the last one before the program, always reported */
    STEP_PROGRAM
} step;

/* A step has failed, or has a descriptor for the parent. */
typedef struct report {
    step step;
    int error;
} report;

static bool send_report (step at, int error, int fd)
{
    pxi_attachment room;
    struct iovec part = {&(report){at, error}, sizeof (report)};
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

void vroot_exit (int error)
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

/* A write into the host's system would stay on the host. A user namespace has to keep the other flags of a mount. */
static bool bind_host (const char *path)
{
    struct stat status;
    struct statvfs disk;
    if (lstat (path, &status) != 0 || S_ISLNK (status.st_mode))
        return true;
    if (mount (path, path + 1, NULL, MS_BIND | MS_REC, NULL) != 0)
        return false;
    if (!path_is_of_kernel (path) && statvfs (path, &disk) == 0)
        mount (NULL, path + 1, NULL,
               MS_BIND | MS_REMOUNT | MS_RDONLY |
                   (disk.f_flag & (ST_NOSUID | ST_NODEV | ST_NOEXEC)),
               NULL);
    return true;
}

/* Open the submitter's version of a path in a directory of the host, or of its nearest ancestor that the host has.
 * `path` becomes that one. -1: the submitter has none, and the host's is hidden if it is a directory. */
static int open_served (char *path)
{
    struct stat hosts, own;
    bool is_there = lstat (path + 1, &own) == 0;
    while (is_there && strrchr (path, '/') > path &&
           (lstat (path, &hosts) != 0 || (hosts.st_mode & S_IFMT) != (own.st_mode & S_IFMT) ||
            S_ISLNK (own.st_mode))) {
        *strrchr (path, '/') = '\0';
        own.st_mode = S_IFDIR;
    }
    return is_there ? open (path + 1, O_PATH | O_CLOEXEC) : -1;
}

static bool bind_served (const char *path, int fd)
{
    char source[32];
    pxi_format (source, sizeof source, "/proc/self/fd/%d", fd);
    return fd >= 0 ? mount (source, path + 1, NULL, MS_BIND, NULL) == 0 && close (fd) == 0
                   : mount ("none", path + 1, "tmpfs", MS_RDONLY, "mode=755") == 0 ||
                         errno == ENOENT || errno == ENOTDIR;
}

/* Put the submitter's entry in front of the host's, unless the host has the same. False: a resource is exhausted. */
static bool bind_entry (const char *path, const char *line, const char *scratch)
{
    char copy[PATH_MAX], first[1024] = "";
    errno = 0;
    int from = *line ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    if (from >= 0 && read (from, first, sizeof first - 1) > 0 &&
        !strncmp (first, line, strlen (line)))
        from = pxi_descriptor_close (from);
    pxi_format (copy, sizeof copy, "%s%s", scratch, strrchr (path, '/'));
    int fd = from >= 0 ? open (copy, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644) : -1;
    bool is_bound = fd >= 0 && pxi_file_write (fd, line, strlen (line)) &&
                    pxi_file_copy (from, 0, PXI_FILE_REST, fd) &&
                    mount (copy, path + 1, NULL, MS_BIND, NULL) == 0;
    pxi_descriptor_close (from);
    pxi_descriptor_close (fd);
    return is_bound || !outage_is_shortage (errno);
}

/* The current directory is the file system's root. The submitter's paths are opened before the host's hide them. */
static bool bind_all (vroot *in)
{
    char memory[] = "/dev/shm", *served[SERVED_MAX + 1] = {memory};
    int fds[SERVED_MAX + 1];
    size_t n = 1;
    const command_place *place = in->plan.place;
    for (size_t at = 0; at < in->served.size; at += strlen (served[n++]) + 1)
        served[n] = in->served.bytes + at;
    for (size_t i = 0; i < n; i++)
        fds[i] = open_served (served[i]);
    bool is_bound = true;
    for (const char *const *path = HOST_PATHS; is_bound && *path; path++)
        is_bound = bind_host (*path);
    for (const char *const *path = place->software; is_bound && path && *path; path++)
        is_bound = bind_host (*path);
    is_bound = is_bound && bind_entry ("/etc/passwd", place->user, in->scratch) &&
               bind_entry ("/etc/group", place->group, in->scratch);
    for (size_t i = 0; is_bound && i < n; i++)
        is_bound = bind_served (served[i], fds[i]);
    return is_bound;
}

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define IF(value, n_then, n_else) BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, value, n_then, n_else)
#define END(answer) BPF_STMT (BPF_RET | BPF_K, answer)
#define OWNERS(call, first)                                                                        \
    IF (SYS_##call, 0, 8), LOAD (args[first]), IF (UINT32_MAX, 1, 0), IF (user, 0, 4),             \
        LOAD (args[(first) + 1]), IF (UINT32_MAX, 1, 0), IF (group, 0, 1),                         \
        END (SECCOMP_RET_ALLOW), END (PXI_SECCOMP_ASK)
#define XATTRS(call)                                                                               \
    IF (SYS_##call, 2, 0), IF (SYS_l##call, 1, 0), IF (SYS_f##call, 0, 1), END (for_xattrs)

/* The kernel refuses chown () to an id that the namespace lacks before the file system hears of it. A filter reports
 * such calls. Without one, the command gets EINVAL, and a failure runs again on the submitter. The filter also
 * reports sync (), which never reaches a FUSE server, and the calls of acls.c, if the kernel can resume them. */
static void watch_owners (uint32_t user, uint32_t group)
{
    uint32_t for_xattrs = root_has_linux ("5.5") ? PXI_SECCOMP_ASK : SECCOMP_RET_ALLOW;
    struct sock_filter code[] = {LOAD (nr),
                                 IF (SYS_sync, 1, 0),
                                 IF (SYS_syncfs, 0, 1),
                                 END (PXI_SECCOMP_ASK),
                                 XATTRS (getxattr),
                                 XATTRS (setxattr),
                                 XATTRS (removexattr),
                                 OWNERS (fchownat, 2),
                                 OWNERS (fchown, 1),
#ifdef SYS_chown
                                 OWNERS (chown, 1),
                                 OWNERS (lchown, 1),
#endif
                                 END (SECCOMP_RET_ALLOW)};
    const struct sock_fprog program = {sizeof code / sizeof *code, code};
    int fd = (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                           PXI_SECCOMP_NEW_LISTENER | PXI_SECCOMP_SPEC_ALLOW, &program);
    demand (STEP_BIND, send_report (STEP_FILTER, 0, fd));
}

/* Return the device of a new FUSE mount in new namespaces. */
static int mount_fuse (const place_process *from, const char *point)
{
    char options[128];
    demand (STEP_NAMESPACE, separate (from));
    int device = open ("/dev/fuse", O_RDWR | O_CLOEXEC);
    demand (STEP_DEVICE, device >= 0);
    pxi_format (options, sizeof options, "fd=%d,rootmode=40000,user_id=%u,group_id=%u", device,
                (unsigned)from->host.user, (unsigned)from->group);
    demand (STEP_MOUNT, mount ("peerexec", point, "fuse", MS_NOSUID | MS_NODEV, options) == 0);
    return device;
}

/* Take the privileged steps of enter (). The mount point is any directory, so that no disk space is needed. */
static _Noreturn void probe (const place_process *from, int socket)
{
    if (dup2 (socket, SOCKET) < 0)
        _exit (EXIT_NOT_STARTED);
    pxi_close_from (SOCKET + 1);
    mount_fuse (from, "/dev");
    demand (STEP_MOUNT,
            mount ("/etc", "/etc", NULL, MS_BIND | MS_REC, NULL) == 0 && chroot ("/") == 0);
    vroot_exit (0);
}

/* Descriptors of other commands are closed first: their readers wait for the last close. */
static void enter (vroot *in, const int streams[3], int store, int socket)
{
    char point[PATH_MAX];
    const place_process *from = &in->plan.place->from;
    int input = streams[0] < 0 ? open ("/dev/null", O_RDONLY) : streams[0];
    int moved = fcntl (socket, F_DUPFD_CLOEXEC, DRIVEN_STORE_FD + 1),
        last = store ? DRIVEN_STORE_FD : SOCKET;
    if (setpgid (0, 0) != 0 || dup2 (input, STDIN_FILENO) < 0 ||
        dup2 (streams[1], STDOUT_FILENO) < 0 || dup2 (streams[2], STDERR_FILENO) < 0 ||
        !driven_pass_store (store) || dup3 (moved, SOCKET, O_CLOEXEC) < 0)
        _exit (EXIT_NOT_STARTED);
    pxi_close_from (last + 1);
    pxi_format (point, sizeof point, "%s/root", in->scratch);
    demand (STEP_BIND, mkdir (point, S_IRWXU) == 0 || errno == EEXIST);
    int device = mount_fuse (from, point);
    demand (STEP_BIND, send_report (STEP_MOUNT, 0, device) && chdir (point) == 0 && bind_all (in) &&
                           mount (".", "/", NULL, MS_MOVE, NULL) == 0 && chroot (".") == 0);
    int top = open ("/", O_PATH | O_CLOEXEC);
    demand (STEP_BIND, top >= 0 && send_report (STEP_BIND, 0, top));
    watch_owners ((uint32_t)from->host.user, (uint32_t)from->group);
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
static void explain (const report *last, int signal, char why[PX_WHY_SIZE])
{
    const char *cure = last->step == STEP_DEVICE
                           ? "allow /dev/fuse (Docker: --device /dev/fuse)"
                           : "allow user namespaces (Docker: --security-opt seccomp=unconfined and "
                             "apparmor=unconfined; Ubuntu: AppArmor "
                             "profile; no peerd --confine)";
    if (is_refusal (last) || signal == SIGSYS)
        pxi_format (why, PX_WHY_SIZE, COMMAND_LACKS_ROOT "%s", cure);
    else
        pxi_format (why, PX_WHY_SIZE, "it cannot create a virtual root: %s",
                    last->error ? strerror (last->error) : "the process died");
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

bool vroot_is_lacking (const char *why)
{
    return !strncmp (why, COMMAND_LACKS_ROOT, strlen (COMMAND_LACKS_ROOT));
}

vroot_support vroot_probe (const command_place *place, char why[PX_WHY_SIZE])
{
    int socket;
    pid_t pid = fork_connected (&socket);
    if (pid == 0)
        probe (&place->from, socket);
    report last = {STEP_BIND, pid < 0 ? errno : 0};
    int signal = reap (pid);
    recv (socket, &last, sizeof last, MSG_DONTWAIT);
    pxi_descriptor_close (socket);
    if (last.step == STEP_PROGRAM)
        return VROOT_SUPPORTED;
    explain (&last, signal, why);
    return vroot_is_lacking (why) ? VROOT_UNSUPPORTED : VROOT_UNKNOWN;
}

/* Serve the child until it has executed its program. Return its last report. */
static report hear_child (vroot *in, int socket)
{
    for (report last = {STEP_BIND, 0};;) {
        report told;
        pxi_attachment room;
        struct iovec part = {&told, sizeof told};
        struct msghdr header = {
            .msg_iov = &part, .msg_iovlen = 1, .msg_control = &room, .msg_controllen = sizeof room};
        vroot_await (in, socket);
        if (recvmsg (socket, &header, MSG_CMSG_CLOEXEC) != sizeof told)
            return last;
        last = told;
        if (told.step == STEP_BIND && !told.error)
            in->mount = pxi_attached (&header);
        in->serves_acls |=
            told.step == STEP_FILTER && header.msg_controllen && root_has_linux ("5.5");
        if (told.step == STEP_FILTER)
            in->listener = pxi_attached (&header);
        errno = EMFILE; /* if the kernel has dropped the descriptor */
        if ((header.msg_flags & MSG_CTRUNC) ||
            (told.step == STEP_MOUNT && !told.error &&
             ((in->fuse = pxi_attached (&header)) < 0 || !fuse_begin (in))))
            root_fail (in);
    }
}

/* The child is adopted before it is served: a failed adoption waits for its death, which open files would block. */
pid_t vroot_fork (vroot *of, const int streams[3], int store, pxi_child *child, int *error)
{
    int socket;
    size_t n_served = 0;
    root_forget_processes (of);
    for (size_t i = 0; i < of->served.size; i++)
        n_served += !of->served.bytes[i];
    if (n_served > SERVED_MAX) {
        vroot_abort (of, ABORT_UNSUPPORTED, of->served.bytes);
        of->served.size = 0;
    }
    pid_t pid = fork_connected (&socket);
    if (pid == 0) {
        enter (of, streams, store, socket);
        return 0;
    }
    report last = {STEP_BIND, pid < 0 ? errno : pxi_child_adopt (child, pid)};
    if (!last.error) {
        setpgid (pid, pid);
        of->pid = pid;
        if (of->is_aborted)
            kill (pid, SIGKILL);
        last = hear_child (of, socket);
    }
    pxi_descriptor_close (socket);
    *error = last.step == STEP_PROGRAM ? last.error : 0;
    if (of->pid && (last.step >= STEP_FILTER || (of->is_aborted && !*of->fault)))
        return pid;
    fuse_end (of);
    int signal = reap (of->pid);
    if (of->pid)
        pxi_child_close (child);
    of->pid = 0;
    if (!*of->fault)
        explain (&last, signal, of->fault);
    return -1;
}
