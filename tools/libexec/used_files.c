/* The functions below precede those of the C library, also for the C++ and Fortran runtimes. Each one records its path
 * and passes its arguments on unchanged. They neither lock nor allocate, because signal handlers, children of fork ()
 * and memory allocators call them.
 *
 * This file includes no header that declares them. All their parameters are integers or pointers, so one signature
 * serves them all. */
#include "libexec/used_files.h"

#include <dlfcn.h>
#include <errno.h>
#include <linux/fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>

enum { FILES_MAX = 256, PATH_SIZE = 1024, DIGEST_SIZE = 64 };
enum { BY_FLAGS = -1, BY_MODE = -2 }; /* in place of a px_file_use: the next argument tells */

typedef long any_fn (long, long, long, long, long, long, long);

typedef struct used {
    atomic_bool is_ready;
    px_used_file file;
    char path[PATH_SIZE];
} used;

static struct {
    atomic_bool has_begun, runs_tasks;
    char temporary[PATH_SIZE], shipped[PATH_SIZE]; /* directories; "" = none */
    char program[PATH_SIZE];
    const void *library; /* base address of libpeerexec */
    atomic_uint n;
    used files[FILES_MAX];
} all;

static any_fn *next_function (_Atomic (any_fn *) *known, const char *name)
{
    if (!atomic_load_explicit (known, memory_order_relaxed))
        atomic_store (known, (any_fn *)(uintptr_t)dlsym (RTLD_NEXT, name));
    return atomic_load_explicit (known, memory_order_relaxed);
}

static long system_call (long number, long a, long b, long c, long d, long e, long f)
{
    static _Atomic (any_fn *) known;
    return next_function (&known, "syscall") (number, a, b, c, d, e, f);
}

/* ---- which files count ------------------------------------------------------------------------ */

static bool is_below (const char *path, const char *directory)
{
    const size_t size = strlen (directory);
    return size && strncmp (path, directory, size) == 0 && (!path[size] || path[size] == '/');
}

/* Return whether px_task_fetch () has stored the file. */
static bool is_fetched (const char *path)
{
    static const char stock[] = "/files/";
    const size_t size = strlen (path), tail = sizeof stock - 1 + DIGEST_SIZE;
    return size >= tail && strncmp (path + size - tail, stock, sizeof stock - 1) == 0 &&
           strspn (path + size - DIGEST_SIZE, "0123456789abcdef") == DIGEST_SIZE;
}

static bool belongs_to_job (const char *path)
{
    return is_below (path, all.temporary) || is_below (path, all.shipped) || is_fetched (path) ||
           strcmp (path, all.program) == 0;
}

static bool belongs_to_system (const char *path)
{
    static const char *const directories[] = {
        "/usr", "/lib", "/lib32", "/lib64", "/etc",  "/proc",    "/sys",     "/dev",       "/run",
        "/bin", "/opt", "/sbin",  "/nix",   "/snap", "/var/lib", "/var/run", "/var/cache", "/gnu"};
    bool found = false;
    for (size_t i = 0; !found && i < sizeof directories / sizeof *directories; i++)
        found = is_below (path, directories[i]);
    return found && !is_below (path, "/dev/shm");
}

/* Write the target of a link of /proc. Return its length; 0 = it is not known. */
static size_t read_link (const char *link, char path[PATH_SIZE])
{
    const long size =
        system_call (SYS_readlinkat, AT_FDCWD, (long)link, (long)path, PATH_SIZE - 1, 0, 0);
    path[size > 0 ? size : 0] = '\0';
    return size > 0 ? (size_t)size : 0;
}

/* Do that for an open directory, or for the current one. */
static size_t find_directory (int fd, char path[PATH_SIZE])
{
    char link[32] = "/proc/self/cwd";
    if (fd >= 0) {
        char *at = stpcpy (link, "/proc/self/fd/");
        int unit = 1;
        while (fd / unit >= 10)
            unit *= 10;
        for (; unit; unit /= 10)
            *at++ = (char)('0' + fd / unit % 10);
    }
    return read_link (link, path);
}

/* ---- recording -------------------------------------------------------------------------------- */

static bool is_recorded (const char *path, px_file_use use)
{
    px_used_file file;
    for (uint32_t i = 0; used_files_get (i, &file); i++) {
        if (file.use >= use && strcmp (file.path, path) == 0)
            return true;
    }
    return false;
}

static void record (const char *path, px_file_use use, const void *caller)
{
    Dl_info by;
    if (is_recorded (path, use) || (dladdr (caller, &by) && by.dli_fbase == all.library))
        return;
    const unsigned at = atomic_fetch_add (&all.n, 1);
    if (at >= FILES_MAX)
        return;
    used *one = &all.files[at];
    memcpy (one->path, path, strlen (path) + 1);
    one->file = (px_used_file){one->path, use, !atomic_load (&all.runs_tasks)};
    atomic_store (&one->is_ready, true);
}

/* A path that is relative to the current directory stays so, because the submitter has another one. */
static void record_relative (int directory, const char *path, px_file_use use, const void *caller)
{
    char whole[PATH_SIZE];
    if (directory == AT_FDCWD && is_recorded (path, use))
        return;
    const size_t size = find_directory (directory, whole), rest = strlen (path) + 1;
    if (!size || size + 1 + rest > PATH_SIZE)
        return;
    whole[size] = '/';
    memcpy (whole + size + 1, path, rest);
    if (!belongs_to_job (whole) && (directory == AT_FDCWD || !belongs_to_system (whole)))
        record (directory == AT_FDCWD ? path : whole, use, caller);
}

static px_file_use use_of (int use, long argument)
{
    const char *mode = (const char *)argument;
    if (use == BY_FLAGS)
        return argument & (O_ACCMODE | O_CREAT | O_TRUNC) ? PX_FILE_WRITTEN : PX_FILE_READ;
    if (use == BY_MODE)
        return mode && (*mode != 'r' || strchr (mode, '+')) ? PX_FILE_WRITTEN : PX_FILE_READ;
    return (px_file_use)use;
}

/* `arguments` begins with the path. */
static void note (long directory, const long *arguments, int use, const void *caller)
{
    const int error = errno;
    const char *path = (const char *)arguments[0];
    if (!atomic_load (&all.has_begun) || atomic_load (&all.n) >= FILES_MAX || !path || !*path ||
        strnlen (path, PATH_SIZE) == PATH_SIZE)
        return;
    if (*path != '/')
        record_relative ((int)directory, path, use_of (use, arguments[1]), caller);
    else if (!belongs_to_system (path) && !belongs_to_job (path))
        record (path, use_of (use, arguments[1]), caller);
    errno = error;
}

static void copy_directory (char to[PATH_SIZE], const char *path, size_t size)
{
    if (size < PATH_SIZE)
        memcpy (to, path, size);
}

void used_files_begin (const char *temporary, bool has_files)
{
    Dl_info library;
    read_link ("/proc/self/exe", all.program);
    const char *slash = strrchr (all.program, '/');
    if (temporary)
        copy_directory (all.temporary, temporary, strlen (temporary));
    if (has_files && slash)
        copy_directory (all.shipped, all.program, (size_t)(slash - all.program));
    if (dladdr (dlsym (RTLD_DEFAULT, "px_executor_current"), &library))
        all.library = library.dli_fbase;
    atomic_store (&all.has_begun, true);
}

void used_files_tasks_begin (void)
{
    atomic_store (&all.runs_tasks, true);
}

int used_files_get (uint32_t index, px_used_file *file)
{
    if (index >= FILES_MAX || !atomic_load (&all.files[index].is_ready))
        return 0;
    *file = all.files[index].file;
    return 1;
}

/* ---- the functions of the C library ----------------------------------------------------------- */

#define CALLER __builtin_return_address (0)
/* Define a function under the symbol `name`. Its argument number `path` is a path, which is relative to `directory`. */
#define WATCH(name, directory, path, use)                                                          \
    __attribute__ ((visibility ("default"))) any_fn watched_##name __asm__(#name);                 \
    long watched_##name (long a, long b, long c, long d, long e, long f, long g)                   \
    {                                                                                              \
        static _Atomic (any_fn *) known;                                                           \
        const long arguments[] = {a, b, c, d, e};                                                  \
        note (directory, arguments + (path), use, CALLER);                                         \
        return next_function (&known, #name) (a, b, c, d, e, f, g);                                \
    }
#define PLAIN(name, use) WATCH (name, AT_FDCWD, 0, use)
#define AT(name, use) WATCH (name, a, 1, use)
#define PLAIN_AND_64(name, use) PLAIN (name, use) PLAIN (name##64, use)
#define AT_AND_64(name, use) AT (name, use) AT (name##64, use)

PLAIN_AND_64 (open, BY_FLAGS)
PLAIN (__open_2, BY_FLAGS)
PLAIN (__open64_2, BY_FLAGS)
AT_AND_64 (openat, BY_FLAGS)
AT (__openat_2, BY_FLAGS)
AT (__openat64_2, BY_FLAGS)
PLAIN_AND_64 (fopen, BY_MODE)
PLAIN_AND_64 (freopen, BY_MODE)
PLAIN (opendir, PX_FILE_READ)
PLAIN_AND_64 (scandir, PX_FILE_READ)
PLAIN_AND_64 (nftw, PX_FILE_READ)
PLAIN_AND_64 (ftw, PX_FILE_READ)
PLAIN_AND_64 (stat, PX_FILE_PROBED)
PLAIN_AND_64 (lstat, PX_FILE_PROBED)
AT_AND_64 (fstatat, PX_FILE_PROBED)
AT (statx, PX_FILE_PROBED)
PLAIN (access, PX_FILE_PROBED)
PLAIN (eaccess, PX_FILE_PROBED)
PLAIN (euidaccess, PX_FILE_PROBED)
AT (faccessat, PX_FILE_PROBED)
PLAIN (readlink, PX_FILE_PROBED)
AT (readlinkat, PX_FILE_PROBED)
PLAIN (chdir, PX_FILE_PROBED)
PLAIN_AND_64 (creat, PX_FILE_WRITTEN)
PLAIN_AND_64 (truncate, PX_FILE_WRITTEN)
PLAIN (mkdir, PX_FILE_WRITTEN)
AT (mkdirat, PX_FILE_WRITTEN)
PLAIN (remove, PX_FILE_WRITTEN)
PLAIN (unlink, PX_FILE_WRITTEN)
AT (unlinkat, PX_FILE_WRITTEN)
WATCH (rename, AT_FDCWD, 1, PX_FILE_WRITTEN)
WATCH (renameat, c, 3, PX_FILE_WRITTEN)
WATCH (renameat2, c, 3, PX_FILE_WRITTEN)
/* Programs that were built with glibc before 2.33 call these in place of stat (). */
WATCH (__xstat, AT_FDCWD, 1, PX_FILE_PROBED)
WATCH (__xstat64, AT_FDCWD, 1, PX_FILE_PROBED)
WATCH (__lxstat, AT_FDCWD, 1, PX_FILE_PROBED)
WATCH (__lxstat64, AT_FDCWD, 1, PX_FILE_PROBED)
WATCH (__fxstatat, b, 2, PX_FILE_PROBED)
WATCH (__fxstatat64, b, 2, PX_FILE_PROBED)

__attribute__ ((visibility ("default"))) any_fn watched_syscall __asm__("syscall");
long watched_syscall (long a, long b, long c, long d, long e, long f, long g)
{
    const long arguments[] = {b, c, d};
    if (a == SYS_openat)
        note (b, arguments + 1, BY_FLAGS, CALLER);
    else if (a == SYS_statx || a == SYS_faccessat)
        note (b, arguments + 1, PX_FILE_PROBED, CALLER);
#ifdef SYS_open
    else if (a == SYS_open)
        note (AT_FDCWD, arguments, BY_FLAGS, CALLER);
    else if (a == SYS_stat || a == SYS_lstat || a == SYS_access)
        note (AT_FDCWD, arguments, PX_FILE_PROBED, CALLER);
#endif
    return system_call (a, b, c, d, e, f, g);
}
