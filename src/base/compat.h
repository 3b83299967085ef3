/* Calls and constants that are newer than glibc 2.28 and Linux 4.18, the oldest system that peerexec supports.
 *
 * System calls are made by number, so a program that was built on an old system uses them on a new one. They fail with
 * ENOSYS on an old kernel, and with any error in a container that refuses them. */
#ifndef PXI_BASE_COMPAT_H
#define PXI_BASE_COMPAT_H

#include <spawn.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/wait.h>

/* All architectures share the numbers from 424 on. */
#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif
#ifndef SYS_clone3
#define SYS_clone3 435
#endif
#ifndef SYS_close_range
#define SYS_close_range 436
#endif
#ifndef SYS_pidfd_getfd
#define SYS_pidfd_getfd 438
#endif
#ifndef SYS_faccessat2
#define SYS_faccessat2 439
#endif
#ifndef SYS_process_madvise
#define SYS_process_madvise 440
#endif
#ifndef SYS_epoll_pwait2
#define SYS_epoll_pwait2 441
#endif
#ifndef MAP_FIXED_NOREPLACE
#define MAP_FIXED_NOREPLACE 0x100000
#endif
#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif
#define PXI_P_PIDFD ((idtype_t)3)

/* seccomp's notifications to user space (Linux 5.0) */
typedef struct pxi_seccomp_question {
    uint64_t id;
    uint32_t pid, flags;
    int32_t call;
    uint32_t architecture;
    uint64_t instruction, arguments[6];
} pxi_seccomp_question;

typedef struct pxi_seccomp_answer {
    uint64_t id;
    int64_t value;
    int32_t error;
    uint32_t flags;
} pxi_seccomp_answer;

#define PXI_SECCOMP_ASK 0x7fc00000U
#define PXI_SECCOMP_RECEIVE _IOWR ('!', 0, pxi_seccomp_question)
#define PXI_SECCOMP_SEND _IOWR ('!', 1, pxi_seccomp_answer)
enum {
    PXI_SECCOMP_SPEC_ALLOW = 1 << 2,
    PXI_SECCOMP_NEW_LISTENER = 1 << 3,
    PXI_SECCOMP_WAIT_KILLABLE = 1 << 5,
    PXI_SECCOMP_CONTINUE = 1,
};

/* The caller has a fallback for each of these three. */
int pxi_pidfd_open (pid_t pid);
int pxi_pidfd_signal (int fd, int signal);
int pxi_epoll_pwait2 (int epoll, struct epoll_event *events, int n_max,
                      const struct timespec *timeout);

pid_t pxi_gettid (void);
/* Close all descriptors from `first` on. Safe between vfork () and exec (). */
void pxi_close_from (int first);
/* Have the child of posix_spawn () do the same. Return 0 or an errno. */
int pxi_spawn_close_from (posix_spawn_file_actions_t *files, int first);
/* As posix_spawn (), in `directory` unless that is NULL. */
int pxi_spawn_in (const char *directory, pid_t *pid, const char *program,
                  posix_spawn_file_actions_t *files, const posix_spawnattr_t *attributes,
                  const char *const *arguments, char *const *environment);
/* The exit handlers of the C++ ABI. Unlike those of atexit (), they take an argument and can be removed. */
int __cxa_atexit (void (*handler) (void *), void *argument, void *owner);
void __cxa_finalize (void *owner);

/* As strerror (), whatever the locale is. */
const char *pxi_error_english (int error);
/* Return the name of a signal without "SIG"; NULL = it has none. */
const char *pxi_signal_name (int signal);

#endif
