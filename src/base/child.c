/* posix_spawn, which in glibc is vfork-like, so a peer of any size starts one at once and no lock of another thread is
 * copied into the child. Descriptors: all of ours are close-on-exec; whatever else the host program left open is closed
 * by number. The process group keeps Ctrl-C in a terminal from the child, which its peer ends. */
#include "base/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/compat.h"
#include "base/descriptor.h"

extern char **environ;

enum { FD_SAFE = 10 };
#define LOOK_NS 10000000 /* between two looks at a child that has no pidfd */

int pxi_child_fd (int fd)
{
    if (fd < 0 || fd >= FD_SAFE)
        return fd;
    int moved = fcntl (fd, F_DUPFD_CLOEXEC, FD_SAFE);
    close (fd);
    return moved;
}

static int set_files (posix_spawn_file_actions_t *files, const pxi_child_plan *plan)
{
    int result = plan->input
                     ? posix_spawn_file_actions_adddup2 (files, *plan->input, 0)
                     : posix_spawn_file_actions_addopen (files, 0, "/dev/null", O_RDONLY, 0);
    for (int i = 0; i < 2 && plan->outputs && !result; i++)
        result = posix_spawn_file_actions_adddup2 (files, plan->outputs[i], STDOUT_FILENO + i);
    for (uint32_t i = 0; i < plan->n_fds && !result; i++)
        result =
            posix_spawn_file_actions_adddup2 (files, plan->fds[i], PXI_CHILD_FD_FIRST + (int)i);
    if (!result)
        result = pxi_spawn_close_from (files, PXI_CHILD_FD_FIRST + (int)plan->n_fds);
    return result;
}

/* Else a stop of the whole unit would end a helper that has just been started, and is not ready for it. */
static void set_blocked (sigset_t *blocked, bool is_helper)
{
    sigemptyset (blocked);
    if (!is_helper)
        return;
    sigaddset (blocked, SIGTERM);
    sigaddset (blocked, SIGINT);
    sigaddset (blocked, SIGHUP);
}

static int spawn (pid_t *pid, const pxi_child_plan *plan)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t blocked, all;
    set_blocked (&blocked, plan->is_helper);
    sigfillset (&all);
    posix_spawn_file_actions_init (&files);
    posix_spawnattr_init (&attributes);
    int result = set_files (&files, plan);
    posix_spawnattr_setflags (&attributes, (plan->shares_group ? 0 : POSIX_SPAWN_SETPGROUP) |
                                               POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setsigmask (&attributes, &blocked);
    posix_spawnattr_setsigdefault (&attributes, &all);
    if (!result)
        result = pxi_spawn_in (plan->folder, pid, plan->program, &files, &attributes,
                               plan->arguments, plan->environment ? plan->environment : environ);
    posix_spawn_file_actions_destroy (&files);
    posix_spawnattr_destroy (&attributes);
    return result;
}

/* False: there is no such child. Somebody else has waited for it. */
static bool look (const pxi_child *child, int how, siginfo_t *info)
{
    int result;
    do {
        *info = (siginfo_t){0};
        result = child->by_pid ? waitid (P_PID, (id_t)child->pid, info, WEXITED | how)
                               : waitid (PXI_P_PIDFD, (id_t)child->fd, info, WEXITED | how);
    } while (result != 0 && errno == EINTR);
    return result == 0;
}

static bool is_ours (const pxi_child *child)
{
    siginfo_t info;
    return look (child, WNOHANG | WNOWAIT, &info);
}

/* Linux before 5.3 has no pidfds, and older containers refuse them. */
static int make_timer (void)
{
    const struct itimerspec often = {{0, LOOK_NS}, {0, LOOK_NS}};
    int fd = timerfd_create (CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (fd >= 0)
        timerfd_settime (fd, 0, &often, NULL);
    return fd;
}

/* A child that ended at once and was reaped by the host program has no pidfd any more, or its pid already leads to
 * another process. A descriptor that is readable from the beginning, and no pidfd, stands for its death. */
static void watch (pxi_child *child)
{
    child->fd = pxi_pidfd_open (child->pid);
    if (child->fd >= 0 && is_ours (child))
        return;
    /* else waitid () does not take pidfds */
    bool gone = errno == (child->fd >= 0 ? ECHILD : ESRCH);
    pxi_descriptor_close (child->fd);
    child->by_pid = !gone;
    child->fd = gone ? eventfd (1, EFD_CLOEXEC) : make_timer ();
}

int pxi_child_start (pxi_child *child, const pxi_child_plan *plan)
{
    pid_t pid;
    int result = spawn (&pid, plan);
    return result ? result : pxi_child_adopt (child, pid);
}

int pxi_child_adopt (pxi_child *child, pid_t pid)
{
    pxi_child started = {.pid = pid};
    watch (&started);
    if (started.fd < 0) { /* no descriptor is left */
        int result = errno;
        started.by_pid = true;
        pxi_child_end (&started);
        return result;
    }
    *child = started;
    return 0;
}

/* False: the system refuses. A sandbox may refuse signals by pidfd, and allow those by pid. */
static bool deliver (const pxi_child *child, int signal)
{
    if (!child->by_pid && (pxi_pidfd_signal (child->fd, signal) == 0 || errno == ESRCH))
        return true;
    return !is_ours (child) || kill (child->pid, signal) == 0 || errno == ESRCH;
}

void pxi_child_signal (const pxi_child *child, int signal)
{
    if (child->pid)
        deliver (child, signal);
}

bool pxi_child_has_died (const pxi_child *child)
{
    siginfo_t info;
    uint64_t ticks;
    if (child->by_pid && child->fd >= 0 && read (child->fd, &ticks, sizeof ticks) < 0 &&
        errno != EAGAIN)
        return true;
    return !look (child, WNOHANG | WNOWAIT, &info) || info.si_pid != 0;
}

static uint64_t nanoseconds (struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_usec * 1000;
}

bool pxi_child_reap (const pxi_child *child, pxi_child_death *death)
{
    siginfo_t info = {0};
    struct rusage usage = {0};
    if (!pxi_child_has_died (child))
        return false;
    /* The C library's waitid () lacks the last parameter of the system call. */
    bool known =
        syscall (SYS_waitid, child->by_pid ? P_PID : PXI_P_PIDFD,
                 child->by_pid ? child->pid : child->fd, &info, WEXITED | WNOHANG, &usage) == 0 &&
        info.si_pid;
    death->cpu_ns = nanoseconds (usage.ru_utime) + nanoseconds (usage.ru_stime);
    death->peak_bytes = (uint64_t)usage.ru_maxrss << 10;
    bool exited = known && info.si_code == CLD_EXITED;
    death->code = exited ? info.si_status : -1;
    death->signal = known && !exited ? info.si_status : 0;
    if (known)
        snprintf (death->text, sizeof death->text, exited ? "exit code %d" : "signal %d",
                  info.si_status);
    else
        snprintf (death->text, sizeof death->text, "an unknown cause");
    return true;
}

void pxi_child_close (pxi_child *child)
{
    pxi_descriptor_close (child->fd);
    *child = PXI_CHILD_NONE;
}

void pxi_child_end (pxi_child *child)
{
    siginfo_t info;
    if (!child->pid)
        return;
    bool will_end = deliver (child, SIGKILL);
    look (child, will_end ? 0 : WNOHANG, &info);
    pxi_child_close (child);
}

/* ---- files that are kept open ----------------------------------------------------------------- */

/* The path is used as long as it leads to the same file: what lies beside it is found ($ORIGIN), and people read it.
 *
 * A file whose bytes are written over in place is the same one, and changed. Whoever needs to know has a digest. */
pxi_kept pxi_kept_open (const char *path)
{
    return (pxi_kept){path, pxi_child_fd (open (path, O_PATH | O_CLOEXEC))};
}

void pxi_kept_close (pxi_kept *kept)
{
    pxi_descriptor_close (kept->fd);
    *kept = PXI_KEPT_NONE;
}

bool pxi_kept_is_replaced (const pxi_kept *kept)
{
    struct stat ours, found;
    if (!kept->path || kept->fd < 0 || fstat (kept->fd, &ours) != 0)
        return false;
    return stat (kept->path, &found) != 0 || ours.st_dev != found.st_dev ||
           ours.st_ino != found.st_ino;
}

/* Through the child's own descriptor: ours cannot be opened by others if this process is closed to them. */
const char *pxi_kept_lend (const pxi_kept *kept, int *fds, uint32_t *n_fds,
                           char name[PXI_KEPT_NAME_SIZE])
{
    if (!pxi_kept_is_replaced (kept))
        return kept->path;
    snprintf (name, PXI_KEPT_NAME_SIZE, "/proc/self/fd/%u", PXI_CHILD_FD_FIRST + *n_fds);
    fds[(*n_fds)++] = kept->fd;
    return name;
}
