/* The functions of the C and C++ libraries that hooks.c watches. */
#ifndef PXI_EXEC_PURITY_HOOKED_H
#define PXI_EXEC_PURITY_HOOKED_H

#include <stdbool.h>

typedef enum pxi_hook_kind {
    /* These take a path. */
    PXI_HOOK_OPENS,        /* and flags */
    PXI_HOOK_OPENS_STREAM, /* and a mode */
    PXI_HOOK_PROBES,
    PXI_HOOK_READS,
    PXI_HOOK_WALKS,
    PXI_HOOK_WRITES,
    PXI_HOOK_FILLS, /* a template of a name */
    /* These do not. */
    PXI_HOOK_MATCHES,
    PXI_HOOK_CALLS_KERNEL,
    PXI_HOOK_CONNECTS,
    PXI_HOOK_READS_ENVIRONMENT,
    PXI_HOOK_CHOOSES_LOCALE,
    PXI_HOOK_STARTS_THREAD, /* `path` is the index of its function */
    PXI_HOOK_STARTS,
    PXI_HOOK_CHANGES,
    PXI_HOOK_TELLS_DIRECTORY,
    PXI_HOOK_USES_ZONE,
    PXI_HOOK_USES_CXX_LOCALE,
    PXI_HOOK_SEEDS,
    PXI_HOOK_DRAWS,
} pxi_hook_kind;

typedef struct pxi_hook {
    const char *name;
    pxi_hook_kind kind;
    int failure;        /* its result if it is refused */
    int path;           /* index of that argument */
    bool has_directory; /* an open directory comes before each path */
    int other_path;     /* index of a second one, which is written; 0 = none */
} pxi_hook;

/* Programs that were built with glibc before 2.33 call __xstat () in place of stat (). */
#define PXI_HOOKED(X)                                                                              \
    X (open, PXI_HOOK_OPENS, -1, 0, false, 0)                                                      \
    X (open64, PXI_HOOK_OPENS, -1, 0, false, 0)                                                    \
    X (__open_2, PXI_HOOK_OPENS, -1, 0, false, 0)                                                  \
    X (__open64_2, PXI_HOOK_OPENS, -1, 0, false, 0)                                                \
    X (openat, PXI_HOOK_OPENS, -1, 1, true, 0)                                                     \
    X (openat64, PXI_HOOK_OPENS, -1, 1, true, 0)                                                   \
    X (__openat_2, PXI_HOOK_OPENS, -1, 1, true, 0)                                                 \
    X (__openat64_2, PXI_HOOK_OPENS, -1, 1, true, 0)                                               \
    X (fopen, PXI_HOOK_OPENS_STREAM, 0, 0, false, 0)                                               \
    X (fopen64, PXI_HOOK_OPENS_STREAM, 0, 0, false, 0)                                             \
    X (freopen, PXI_HOOK_OPENS_STREAM, 0, 0, false, 0)                                             \
    X (freopen64, PXI_HOOK_OPENS_STREAM, 0, 0, false, 0)                                           \
    X (opendir, PXI_HOOK_READS, 0, 0, false, 0)                                                    \
    X (dlopen, PXI_HOOK_READS, 0, 0, false, 0)                                                     \
    X (scandir, PXI_HOOK_READS, -1, 0, false, 0)                                                   \
    X (scandir64, PXI_HOOK_READS, -1, 0, false, 0)                                                 \
    X (ftw, PXI_HOOK_WALKS, -1, 0, false, 0)                                                       \
    X (ftw64, PXI_HOOK_WALKS, -1, 0, false, 0)                                                     \
    X (nftw, PXI_HOOK_WALKS, -1, 0, false, 0)                                                      \
    X (nftw64, PXI_HOOK_WALKS, -1, 0, false, 0)                                                    \
    X (stat, PXI_HOOK_PROBES, -1, 0, false, 0)                                                     \
    X (stat64, PXI_HOOK_PROBES, -1, 0, false, 0)                                                   \
    X (lstat, PXI_HOOK_PROBES, -1, 0, false, 0)                                                    \
    X (lstat64, PXI_HOOK_PROBES, -1, 0, false, 0)                                                  \
    X (access, PXI_HOOK_PROBES, -1, 0, false, 0)                                                   \
    X (eaccess, PXI_HOOK_PROBES, -1, 0, false, 0)                                                  \
    X (euidaccess, PXI_HOOK_PROBES, -1, 0, false, 0)                                               \
    X (readlink, PXI_HOOK_PROBES, -1, 0, false, 0)                                                 \
    X (realpath, PXI_HOOK_PROBES, 0, 0, false, 0)                                                  \
    X (__realpath_chk, PXI_HOOK_PROBES, 0, 0, false, 0)                                            \
    X (canonicalize_file_name, PXI_HOOK_PROBES, 0, 0, false, 0)                                    \
    X (fstatat, PXI_HOOK_PROBES, -1, 1, true, 0)                                                   \
    X (fstatat64, PXI_HOOK_PROBES, -1, 1, true, 0)                                                 \
    X (statx, PXI_HOOK_PROBES, -1, 1, true, 0)                                                     \
    X (faccessat, PXI_HOOK_PROBES, -1, 1, true, 0)                                                 \
    X (readlinkat, PXI_HOOK_PROBES, -1, 1, true, 0)                                                \
    X (__xstat, PXI_HOOK_PROBES, -1, 1, false, 0)                                                  \
    X (__xstat64, PXI_HOOK_PROBES, -1, 1, false, 0)                                                \
    X (__lxstat, PXI_HOOK_PROBES, -1, 1, false, 0)                                                 \
    X (__lxstat64, PXI_HOOK_PROBES, -1, 1, false, 0)                                               \
    X (__fxstatat, PXI_HOOK_PROBES, -1, 2, true, 0)                                                \
    X (__fxstatat64, PXI_HOOK_PROBES, -1, 2, true, 0)                                              \
    X (creat, PXI_HOOK_WRITES, -1, 0, false, 0)                                                    \
    X (creat64, PXI_HOOK_WRITES, -1, 0, false, 0)                                                  \
    X (truncate, PXI_HOOK_WRITES, -1, 0, false, 0)                                                 \
    X (truncate64, PXI_HOOK_WRITES, -1, 0, false, 0)                                               \
    X (mkdir, PXI_HOOK_WRITES, -1, 0, false, 0)                                                    \
    X (rmdir, PXI_HOOK_WRITES, -1, 0, false, 0)                                                    \
    X (remove, PXI_HOOK_WRITES, -1, 0, false, 0)                                                   \
    X (unlink, PXI_HOOK_WRITES, -1, 0, false, 0)                                                   \
    X (mkfifo, PXI_HOOK_WRITES, -1, 0, false, 0)                                                   \
    X (chmod, PXI_HOOK_WRITES, -1, 0, false, 0)                                                    \
    X (utime, PXI_HOOK_WRITES, -1, 0, false, 0)                                                    \
    X (utimes, PXI_HOOK_WRITES, -1, 0, false, 0)                                                   \
    X (mkdirat, PXI_HOOK_WRITES, -1, 1, true, 0)                                                   \
    X (unlinkat, PXI_HOOK_WRITES, -1, 1, true, 0)                                                  \
    X (fchmodat, PXI_HOOK_WRITES, -1, 1, true, 0)                                                  \
    X (utimensat, PXI_HOOK_WRITES, -1, 1, true, 0)                                                 \
    X (symlink, PXI_HOOK_WRITES, -1, 1, false, 0)                                                  \
    X (symlinkat, PXI_HOOK_WRITES, -1, 2, true, 0)                                                 \
    X (rename, PXI_HOOK_WRITES, -1, 0, false, 1)                                                   \
    X (link, PXI_HOOK_WRITES, -1, 0, false, 1)                                                     \
    X (renameat, PXI_HOOK_WRITES, -1, 1, true, 3)                                                  \
    X (renameat2, PXI_HOOK_WRITES, -1, 1, true, 3)                                                 \
    X (linkat, PXI_HOOK_WRITES, -1, 1, true, 3)                                                    \
    X (mkstemp, PXI_HOOK_FILLS, -1, 0, false, 0)                                                   \
    X (mkstemp64, PXI_HOOK_FILLS, -1, 0, false, 0)                                                 \
    X (mkostemp, PXI_HOOK_FILLS, -1, 0, false, 0)                                                  \
    X (mkostemp64, PXI_HOOK_FILLS, -1, 0, false, 0)                                                \
    X (mkstemps, PXI_HOOK_FILLS, -1, 0, false, 0)                                                  \
    X (mkstemps64, PXI_HOOK_FILLS, -1, 0, false, 0)                                                \
    X (mkdtemp, PXI_HOOK_FILLS, 0, 0, false, 0)                                                    \
    X (glob, PXI_HOOK_MATCHES, 2, 0, false, 0)                                                     \
    X (glob64, PXI_HOOK_MATCHES, 2, 0, false, 0)                                                   \
    X (syscall, PXI_HOOK_CALLS_KERNEL, -1, 0, false, 0)                                            \
    X (connect, PXI_HOOK_CONNECTS, -1, 0, false, 0)                                                \
    X (getenv, PXI_HOOK_READS_ENVIRONMENT, 0, 0, false, 0)                                         \
    X (secure_getenv, PXI_HOOK_READS_ENVIRONMENT, 0, 0, false, 0)                                  \
    X (setlocale, PXI_HOOK_CHOOSES_LOCALE, 0, 0, false, 0)                                         \
    X (newlocale, PXI_HOOK_CHOOSES_LOCALE, 0, 0, false, 0)                                         \
    X (__newlocale, PXI_HOOK_CHOOSES_LOCALE, 0, 0, false, 0)                                       \
    X (pthread_create, PXI_HOOK_STARTS_THREAD, EAGAIN, 2, false, 0)                                \
    X (thrd_create, PXI_HOOK_STARTS_THREAD, thrd_nomem, 1, false, 0)                               \
    X (system, PXI_HOOK_STARTS, -1, 0, false, 0)                                                   \
    X (fork, PXI_HOOK_STARTS, -1, 0, false, 0)                                                     \
    X (vfork, PXI_HOOK_STARTS, -1, 0, false, 0)                                                    \
    X (_Fork, PXI_HOOK_STARTS, -1, 0, false, 0)                                                    \
    X (popen, PXI_HOOK_STARTS, 0, 0, false, 0)                                                     \
    X (posix_spawn, PXI_HOOK_STARTS, EACCES, 0, false, 0)                                          \
    X (posix_spawnp, PXI_HOOK_STARTS, EACCES, 0, false, 0)                                         \
    X (chdir, PXI_HOOK_CHANGES, -1, 0, false, 0)                                                   \
    X (fchdir, PXI_HOOK_CHANGES, -1, 0, false, 0)                                                  \
    X (setenv, PXI_HOOK_CHANGES, -1, 0, false, 0)                                                  \
    X (putenv, PXI_HOOK_CHANGES, -1, 0, false, 0)                                                  \
    X (unsetenv, PXI_HOOK_CHANGES, -1, 0, false, 0)                                                \
    X (getcwd, PXI_HOOK_TELLS_DIRECTORY, 0, 0, false, 0)                                           \
    X (__getcwd_chk, PXI_HOOK_TELLS_DIRECTORY, 0, 0, false, 0)                                     \
    X (get_current_dir_name, PXI_HOOK_TELLS_DIRECTORY, 0, 0, false, 0)                             \
    X (tzset, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                                  \
    X (localtime, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                              \
    X (localtime_r, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                            \
    X (mktime, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                                 \
    X (timelocal, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                              \
    X (ctime, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                                  \
    X (ctime_r, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                                \
    X (strftime, PXI_HOOK_USES_ZONE, 0, 0, false, 0)                                               \
    X (_ZNSt6localeC1Ev, PXI_HOOK_USES_CXX_LOCALE, 0, 0, false, 0)                                 \
    X (srand, PXI_HOOK_SEEDS, 0, 0, false, 0)                                                      \
    X (srandom, PXI_HOOK_SEEDS, 0, 0, false, 0)                                                    \
    X (srand48, PXI_HOOK_SEEDS, 0, 0, false, 0)                                                    \
    X (rand, PXI_HOOK_DRAWS, 0, 0, false, 0)                                                       \
    X (random, PXI_HOOK_DRAWS, 0, 0, false, 0)                                                     \
    X (drand48, PXI_HOOK_DRAWS, 0, 0, false, 0)                                                    \
    X (lrand48, PXI_HOOK_DRAWS, 0, 0, false, 0)                                                    \
    X (mrand48, PXI_HOOK_DRAWS, 0, 0, false, 0)

#endif
