/* Meson defines PXI_HAS_... for the functions of the C library that it finds. */
#include "base/compat.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    DESCRIPTORS_MAX = 1 << 20
}; /* the kernel's default; some containers allow a thousand times as many */

int pxi_pidfd_open (pid_t pid)
{
    return (int)syscall (SYS_pidfd_open, pid, 0);
}

int pxi_pidfd_signal (int fd, int signal)
{
    return (int)syscall (SYS_pidfd_send_signal, fd, signal, NULL, 0);
}

int pxi_epoll_pwait2 (int epoll, struct epoll_event *events, int n_max,
                      const struct timespec *timeout)
{
#ifdef PXI_HAS_EPOLL_PWAIT2 /* which also converts a time of 32 bits */
    return epoll_pwait2 (epoll, events, n_max, timeout, NULL);
#else
    const int64_t time[] = {timeout->tv_sec, timeout->tv_nsec};
    return (int)syscall (SYS_epoll_pwait2, epoll, events, n_max, time, NULL, 0);
#endif
}

pid_t pxi_gettid (void)
{
    return (pid_t)syscall (SYS_gettid);
}

/* ---- closing descriptors ---------------------------------------------------------------------- */

typedef int descriptor_fn (void *context, int fd);

static int visit_possible (int first, descriptor_fn *visit, void *context)
{
    struct rlimit limit;
    const bool is_limited =
        getrlimit (RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < DESCRIPTORS_MAX;
    int result = 0;
    for (int fd = first; !result && fd < (is_limited ? (int)limit.rlim_cur : DESCRIPTORS_MAX); fd++)
        result = fcntl (fd, F_GETFD) < 0 ? 0 : visit (context, fd);
    return result;
}

/* Visit the open descriptors from `first` on, until a visit returns an error. Allocates nothing. */
static int visit_open (int first, descriptor_fn *visit, void *context)
{
    union {
        struct dirent64 aligned;
        char bytes[1024];
    } all;
    int result = 0;
    const int directory = open ("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0)
        return visit_possible (first, visit, context);
    for (long size;
         !result && (size = syscall (SYS_getdents64, directory, &all, sizeof all)) > 0;) {
        for (long at = 0; at < size && !result;) {
            const struct dirent64 *entry = (const void *)(all.bytes + at);
            int fd = 0;
            for (const char *digit = entry->d_name; *digit >= '0'; digit++)
                fd = 10 * fd + *digit - '0';
            if (entry->d_name[0] != '.' && fd >= first && fd != directory)
                result = visit (context, fd);
            at += entry->d_reclen;
        }
    }
    close (directory);
    return result;
}

static int close_now (void *unused, int fd)
{
    close (fd);
    return 0;
}

void pxi_close_from (int first)
{
    if (syscall (SYS_close_range, first, ~0U, 0) != 0)
        visit_open (first, close_now, NULL);
}

#ifdef PXI_HAS_SPAWN_CLOSEFROM
int pxi_spawn_close_from (posix_spawn_file_actions_t *files, int first)
{
    return posix_spawn_file_actions_addclosefrom_np (files, first);
}
#else
/* EBADF: the descriptor is above a limit that was lowered later. */
static int close_later (void *files, int fd)
{
    const int result = fcntl (fd, F_GETFD) == 0 ? posix_spawn_file_actions_addclose (files, fd) : 0;
    return result == EBADF ? 0 : result;
}

int pxi_spawn_close_from (posix_spawn_file_actions_t *files, int first)
{
    return visit_open (first, close_later, files);
}
#endif

/* ---- starting a program in a directory --------------------------------------------------------- */

int pxi_spawn_in (const char *directory, pid_t *pid, const char *program,
                  posix_spawn_file_actions_t *files, const posix_spawnattr_t *attributes,
                  const char *const *arguments, char *const *environment)
{
    if (!directory)
        return posix_spawn (pid, program, files, attributes, (char *const *)arguments, environment);
#ifdef PXI_HAS_SPAWN_CHDIR
    const int result = posix_spawn_file_actions_addchdir_np (files, directory);
    return result ? result
                  : pxi_spawn_in (NULL, pid, program, files, attributes, arguments, environment);
#else
    enum { WORDS_MAX = 256, SHELL_WORDS = 5 };
    const char *words[WORDS_MAX] = {"sh", "-c", "cd -- \"$0\" && exec \"$@\"", directory, program};
    for (size_t i = 1; arguments[i]; i++) {
        if (SHELL_WORDS + i == WORDS_MAX)
            return E2BIG;
        words[SHELL_WORDS + i - 1] = arguments[i];
    }
    return pxi_spawn_in (NULL, pid, "/bin/sh", files, attributes, words, environment);
#endif
}

/* ---- names ------------------------------------------------------------------------------------ */

/* glibc allocates nothing for the C locale. */
const char *pxi_error_english (int error)
{
    return strerror_l (error, newlocale (LC_ALL_MASK, "C", NULL));
}

const char *pxi_signal_name (int signal)
{
#define NAME(name) [SIG##name] = #name
    static const char *const names[] = {
        NAME (HUP),  NAME (INT),    NAME (QUIT), NAME (ILL),    NAME (TRAP), NAME (ABRT),
        NAME (BUS),  NAME (FPE),    NAME (KILL), NAME (USR1),   NAME (SEGV), NAME (USR2),
        NAME (PIPE), NAME (ALRM),   NAME (TERM), NAME (STKFLT), NAME (CHLD), NAME (CONT),
        NAME (STOP), NAME (TSTP),   NAME (TTIN), NAME (TTOU),   NAME (URG),  NAME (XCPU),
        NAME (XFSZ), NAME (VTALRM), NAME (PROF), NAME (WINCH),  NAME (POLL), NAME (PWR),
        NAME (SYS)};
    return signal > 0 && signal < (int)(sizeof names / sizeof *names) ? names[signal] : NULL;
}
