/* px_try.so is loaded into executors while a program is tried (src/api/try.c). It takes the place of functions of the C
 * library by which a task gets what is not in its input, and notes which of them tasks call.
 *
 * Besides, it makes two hosts differ where two processes of one host may not: time () is some seconds ahead, and random
 * numbers that nobody seeds begin with others. */
#undef _FILE_OFFSET_BITS /* it would make one function of open () and open64 () */
#include <dlfcn.h>
#include <elf.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/executor.h>

enum { NOTES_MAX = 1000, PATH_SIZE = 4096, AHEAD_MAX_S = 50 };

static time_t ahead_s; /* another one in each process */

/* Declare real_NAME: the function of the C library, or of another one that comes after this. */
#define REAL(name)                                                                                 \
    static __typeof__ (&name) real_##name;                                                         \
    if (!real_##name)                                                                              \
    real_##name = (__typeof__ (&name))(uintptr_t)dlsym (RTLD_NEXT, #name)
#define CALLER __builtin_return_address (0)

/* ---- notes ------------------------------------------------------------------------------------- */

/* Return whether a task has called, and not the library on its behalf. The library passes on the calls of tasks that
 * open files, so `caller` is NULL for those. */
static bool is_task (const void *caller)
{
    static __typeof__ (&px_executor_current) current;
    uint64_t run;
    uint32_t task;
    Dl_info library, by;
    if (!current)
        current = (__typeof__ (current))(uintptr_t)dlsym (RTLD_DEFAULT, "px_executor_current");
    return current && current (&run, &task) && dladdr ((void *)(uintptr_t)current, &library) &&
           (!caller || (dladdr (caller, &by) && by.dli_fbase != library.dli_fbase));
}

static void note (const char *scope, const char *text, const char *after)
{
    static _Atomic unsigned n;
    char line[PATH_SIZE + 16];
    const char *to = getenv ("PX_TRY");
    int size = snprintf (line, sizeof line, "%s\t%s%s\n", scope, text, after);
    REAL (open);
    int fd = to && atomic_fetch_add (&n, 1) < NOTES_MAX
                 ? real_open (to, O_WRONLY | O_APPEND | O_CLOEXEC)
                 : -1;
    ssize_t written = fd >= 0 ? write (fd, line, (size_t)size) : 0;
    (void)written; /* the report lacks it */
    if (fd >= 0)
        close (fd);
}

/* Note the function that this is in, once. */
#define NOTE(scope)                                                                                \
    do {                                                                                           \
        static _Atomic bool is_noted;                                                              \
        if (!is_noted && is_task (CALLER) && !atomic_exchange (&is_noted, true))                   \
            note (scope, __func__, " ()");                                                         \
    } while (0)

/* Return whether other hosts have such a file, or the job has made or brought it. */
static bool is_elsewhere (const char *path)
{
    static const char *const folders[] = {"/usr/", "/lib",  "/etc/",   "/proc/", "/sys/",
                                          "/dev/", "/run/", "/memfd:", "/bin/",  "/opt/"};
    const char *own = getenv ("TMPDIR"), *brought = strstr (path, "/programs/");
    bool found = (own && *own && strncmp (path, own, strlen (own)) == 0) ||
                 (brought && strstr (brought, ".files/")) || strstr (path, "/peerexec/files/");
    for (size_t i = 0; !found && i < sizeof folders / sizeof *folders; i++)
        found = strncmp (path, folders[i], strlen (folders[i])) == 0;
    return found;
}

/* The library reads the symbols of the program and its libraries, in the thread of a task. */
static bool is_program (int fd)
{
    char magic[SELFMAG];
    return pread (fd, magic, SELFMAG, 0) == SELFMAG && memcmp (magic, ELFMAG, SELFMAG) == 0;
}

/* A task has opened a file to read it. */
static void note_file (int fd)
{
    char link[32], path[PATH_SIZE];
    struct stat status;
    snprintf (link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink (link, path, sizeof path - 1);
    path[size > 0 ? size : 0] = '\0';
    if (strcmp (path, "/dev/urandom") == 0 || strcmp (path, "/dev/random") == 0)
        note ("chance", path, "");
    else if (size > 0 && fstat (fd, &status) == 0 && S_ISREG (status.st_mode) &&
             !is_elsewhere (path) && !is_program (fd))
        note ("file", path, "");
}

/* Number this process among all of the trial: the first bytes of the notes count them. */
__attribute__ ((constructor)) static void begin (void)
{
    REAL (open);
    const char *notes = getenv ("PX_TRY");
    int fd = notes ? real_open (notes, O_RDWR | O_CLOEXEC) : -1;
    _Atomic unsigned char *n = mmap (NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ahead_s = 1 + (n == MAP_FAILED ? 0 : atomic_fetch_add (n, 1) % AHEAD_MAX_S);
    srandom ((unsigned)ahead_s);
    if (n != MAP_FAILED)
        munmap ((void *)n, 1);
    if (fd >= 0)
        close (fd);
}

/* ---- the functions of the C library ------------------------------------------------------------ */

#pragma GCC visibility push(default)

time_t time (time_t *at)
{
    REAL (time);
    time_t now = real_time (NULL) + (is_task (CALLER) ? ahead_s : 0);
    NOTE ("clock");
    if (at)
        *at = now;
    return now;
}

int clock_gettime (clockid_t clock, struct timespec *now)
{
    REAL (clock_gettime);
    NOTE ("clock");
    return real_clock_gettime (clock, now);
}

#if __GLIBC_PREREQ(2, 31)
typedef void time_zone;
#else
typedef struct timezone time_zone;
#endif

int gettimeofday (struct timeval *restrict now, time_zone *restrict zone)
{
    REAL (gettimeofday);
    NOTE ("clock");
    return real_gettimeofday (now, zone);
}

#define DRAWS(type, name)                                                                          \
    type name (void)                                                                               \
    {                                                                                              \
        REAL (name);                                                                               \
        NOTE ("chance");                                                                           \
        return real_##name ();                                                                     \
    }
DRAWS (int, rand)
DRAWS (long, random)
DRAWS (double, drand48)
DRAWS (long, lrand48)
DRAWS (long, mrand48)

ssize_t getrandom (void *bytes, size_t size, unsigned flags)
{
    REAL (getrandom);
    NOTE ("chance");
    return real_getrandom (bytes, size, flags);
}

int getentropy (void *bytes, size_t size)
{
    REAL (getentropy);
    NOTE ("chance");
    return real_getentropy (bytes, size);
}

/* std::random_device, which may ask the processor. */
unsigned _ZNSt13random_device9_M_getvalEv (void *device);
unsigned _ZNSt13random_device9_M_getvalEv (void *device)
{
    REAL (_ZNSt13random_device9_M_getvalEv);
    if (is_task (CALLER))
        note ("chance", "std::random_device", "");
    return real__ZNSt13random_device9_M_getvalEv (device);
}

#define OPENS(name)                                                                                \
    int name (const char *path, int flags, ...)                                                    \
    {                                                                                              \
        REAL (name);                                                                               \
        va_list more;                                                                              \
        bool has_mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE;                       \
        va_start (more, flags);                                                                    \
        int fd = real_##name (path, flags, has_mode ? va_arg (more, int) : 0);                     \
        va_end (more);                                                                             \
        if (fd >= 0 && (flags & O_ACCMODE) == O_RDONLY && is_task (NULL))                          \
            note_file (fd);                                                                        \
        return fd;                                                                                 \
    }
OPENS (open)
OPENS (open64)

#define OPENS_STREAM(name)                                                                         \
    FILE *name (const char *restrict path, const char *restrict mode)                              \
    {                                                                                              \
        REAL (name);                                                                               \
        FILE *stream = real_##name (path, mode);                                                   \
        if (stream && *mode == 'r' && is_task (NULL))                                              \
            note_file (fileno (stream));                                                           \
        return stream;                                                                             \
    }
OPENS_STREAM (fopen)
OPENS_STREAM (fopen64)

#pragma GCC visibility pop
