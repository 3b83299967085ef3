/* A preloaded library that makes a FUSE mount look like a file server to the program that uses it:
 *
 * - The server's clock is $SERVER_AHEAD_S seconds ahead. The library sets the program's own clock back by as much.
 * - flock () is a lock of fcntl (), as on NFS.
 * - Files have the attributes of NFSv4 and Lustre. One whose name ends in ".shared" has a further user in its ACL.
 *
 * tests/machines has the same with a real NFS server. */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

enum { FUSE_TYPE = 0x65735546 };

static const char NAMES[] = "system.nfs4_acl\0lustre.lov";

static long ahead_s;

/* Remote commands do not get the library. */
__attribute__ ((constructor)) static void read_settings (void)
{
    const char *ahead = getenv ("SERVER_AHEAD_S");
    ahead_s = ahead ? strtol (ahead, NULL, 10) : 0;
    unsetenv ("LD_PRELOAD");
}

int clock_gettime (clockid_t clock, struct timespec *now)
{
    const long result = syscall (SYS_clock_gettime, clock, now);
    if (!result && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        now->tv_sec -= ahead_s;
    return (int)result;
}

int flock (int fd, int operation)
{
    struct statfs disk;
    struct stat status;
    if (fstatfs (fd, &disk) != 0 || disk.f_type != FUSE_TYPE || fstat (fd, &status) != 0 ||
        !S_ISREG (status.st_mode))
        return (int)syscall (SYS_flock, fd, operation);
    const int type = operation & LOCK_UN ? F_UNLCK : operation & LOCK_EX ? F_WRLCK : F_RDLCK;
    return fcntl (fd, operation & LOCK_NB ? F_OFD_SETLK : F_OFD_SETLKW,
                  &(struct flock){.l_type = (short)type});
}

/* bindfs ignores a request that sets only one of the two times. */
int utimensat (int directory, const char *path, const struct timespec times[2], int flags)
{
    return (int)syscall (SYS_utimensat, directory, path,
                         times ? (struct timespec[]){times[1], times[1]} : NULL, flags);
}

int futimens (int fd, const struct timespec times[2])
{
    return (int)syscall (SYS_utimensat, fd, NULL,
                         times ? (struct timespec[]){times[1], times[1]} : NULL, 0);
}

static bool is_served (const char *path)
{
    struct statfs disk;
    return statfs (path, &disk) == 0 && disk.f_type == FUSE_TYPE;
}

static ssize_t answer (const char *bytes, size_t n, void *to, size_t size)
{
    if (size && size < n)
        return errno = ERANGE, -1;
    memcpy (to, bytes, size ? n : 0);
    return (ssize_t)n;
}

ssize_t llistxattr (const char *path, char *list, size_t size)
{
    return is_served (path) ? answer (NAMES, sizeof NAMES, list, size)
                            : syscall (SYS_llistxattr, path, list, size);
}

ssize_t lgetxattr (const char *path, const char *name, void *value, size_t size)
{
#define ALLOWS "\0\0\0\0\0\0\0\0\0\x12\0\x81"
    static const char plain[] =
        "\0\0\0\2" ALLOWS "\0\0\0\6OWNER@\0\0" ALLOWS "\0\0\0\tEVERYONE@\0\0";
    static const char shared[] = "\0\0\0\2" ALLOWS "\0\0\0\6OWNER@\0\0" ALLOWS "\0\0\0\3bob";
    const char *suffix = strrchr (path, '.');
    if (!is_served (path) || strcmp (name, NAMES) != 0)
        return syscall (SYS_lgetxattr, path, name, value, size);
    return suffix && !strcmp (suffix, ".shared") ? answer (shared, sizeof shared, value, size)
                                                 : answer (plain, sizeof plain, value, size);
}
