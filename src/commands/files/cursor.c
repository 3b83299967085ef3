#include "commands/files/cursor.h"

#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/descriptor.h"

static bool leads_to (const cursor *at, const char *path, size_t size)
{
    size_t known = at->open[at->n - 1].size;
    return known <= size && path[known] == '/' && !memcmp (at->path, path, known);
}

static bool descend (cursor *at, int from, const char *name, size_t size)
{
    struct stat status;
    int fd = openat (from, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        if (errno == ENOTDIR && fstatat (from, name, &status, AT_SYMLINK_NOFOLLOW) == 0)
            errno = S_ISLNK (status.st_mode) ? ELOOP : ENOTDIR;
        return false;
    }
    if (at->n == CURSOR_OPEN_MAX)
        close (at->open[--at->n].fd);
    at->open[at->n++] = (struct cursor_level){.fd = fd, .size = size};
    return true;
}

/* Since Linux 5.6, one call opens a directory without following any link. After a failure, the steps tell why. */
static void leap (cursor *at, const char *path, size_t size)
{
    enum { OPENAT2 = 437, NO_SYMLINKS = 4 };
    const uint64_t how[] = {O_PATH | O_DIRECTORY | O_CLOEXEC, 0, NO_SYMLINKS};
    memcpy (at->path, path, size);
    at->path[size] = '\0';
    const int fd = (int)syscall (OPENAT2, AT_FDCWD, at->path, how, sizeof how);
    if (fd >= 0)
        at->open[at->n++] = (struct cursor_level){.fd = fd, .size = size};
}

int cursor_parent (cursor *at, const char *path, const char **name)
{
    size_t size = (size_t)(strrchr (path, '/') - path);
    *name = path[1] ? path + size + 1 : ".";
    while (at->n && !leads_to (at, path, size))
        close (at->open[--at->n].fd);
    if (!at->n && size)
        leap (at, path, size);
    if (!at->n && !descend (at, AT_FDCWD, "/", 0))
        return -1;
    for (size_t done; (done = at->open[at->n - 1].size) < size;) {
        size_t next = done + 1 + strcspn (path + done + 1, "/");
        memcpy (at->path + done, path + done, next - done);
        at->path[next] = '\0';
        if (!descend (at, at->open[at->n - 1].fd, at->path + done + 1, next))
            return -1;
    }
    return at->open[at->n - 1].fd;
}

int cursor_open (cursor *at, const char *path, int flags, mode_t mode)
{
    const char *name;
    int parent = cursor_parent (at, path, &name);
    flags |= O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    int fd = parent < 0 ? -1 : openat (parent, name, flags, mode);
    if (fd < 0 && errno == EWOULDBLOCK) /* wait for the end of a lease, such as that of stamps.c */
        fd = openat (parent, name, flags & ~O_NONBLOCK, mode);
    return fd;
}

bool cursor_forbids (cursor *at, bool is_foreign)
{
    struct cursor_level *last = &at->open[at->n - 1];
    struct statvfs disk;
    struct stat status;
    if (!last->is_examined) {
        last->is_examined = true;
        last->is_read_only = fstatvfs (last->fd, &disk) == 0 && (disk.f_flag & ST_RDONLY);
        last->is_foreign_sticky = fstat (last->fd, &status) == 0 && (status.st_mode & S_ISVTX) &&
                                  status.st_uid != geteuid ();
    }
    return last->is_read_only || (is_foreign && last->is_foreign_sticky);
}

void cursor_close (cursor *at)
{
    while (at->n)
        pxi_descriptor_close (at->open[--at->n].fd);
}
