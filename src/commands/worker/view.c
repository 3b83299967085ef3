#include "commands/worker/view.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/unpack.h"

/* ---- in the child ----------------------------------------------------------------------------- */

enum { OURS_MAX = 1024 };
static dev_t ours[OURS_MAX]; /* file systems in which entries can be made */
static size_t n_ours;

static bool is_ours (const struct stat *status)
{
    size_t i = 0;
    while (i < n_ours && ours[i] != status->st_dev)
        i++;
    return i < n_ours;
}

/* Mount an empty file system, and go there. A path to the root leads below what is mounted on it. */
static bool mount_empty (const char *folder)
{
    struct stat status;
    errno = ENOSPC;
    if (n_ours == OURS_MAX || mount ("peerexec", folder, "tmpfs", MS_NOSUID, "mode=755") != 0 ||
        chdir (strcmp (folder, "/") ? folder : "/..") != 0 || stat (".", &status) != 0)
        return false;
    ours[n_ours++] = status.st_dev;
    return true;
}

/* Have `path` lead to what `source` does. Nothing is at the path yet. */
static bool bind_new (const char *path, const char *source, const struct stat *status)
{
    char target[PATH_MAX] = "";
    if (S_ISLNK (status->st_mode))
        return readlink (source, target, sizeof target - 1) > 0 && symlink (target, path) == 0;
    return (S_ISDIR (status->st_mode) ? mkdir (path, 0755) : mknod (path, S_IFREG | 0644, 0)) ==
               0 &&
           mount (source, path, NULL, MS_BIND | MS_REC, NULL) == 0;
}

/* Entries that this user cannot list or reach are left out. */
static bool shadow (const char *folder)
{
    char source[NAME_MAX + 32];
    struct stat status;
    DIR *before = opendir (folder);
    bool is_made = mount_empty (folder);
    for (const struct dirent *next; (next = pxi_folder_next (&before));) {
        pxi_format (source, sizeof source, "/proc/self/fd/%d/%s", dirfd (before), next->d_name);
        if (is_made && lstat (source, &status) == 0)
            bind_new (next->d_name, source, &status);
    }
    return is_made && (strcmp (folder, "/") || chroot (".") == 0);
}

static bool make_folder (const char *path);

/* Have nothing be at the path, in a folder that takes new entries. */
static bool make_room (const char *path)
{
    char above[PATH_MAX];
    struct stat status;
    size_t size = (size_t)(strrchr (path, '/') - path);
    pxi_format (above, sizeof above, "%.*s", size ? (int)size : 1, path);
    bool is_ready = stat (above, &status) == 0 && S_ISDIR (status.st_mode) && is_ours (&status);
    if (!is_ready && !(make_folder (above) && stat (above, &status) == 0 &&
                       (is_ours (&status) || shadow (above))))
        return false;
    if (lstat (path, &status) != 0)
        return true;
    umount2 (path, MNT_DETACH | UMOUNT_NOFOLLOW);
    return remove (path) == 0;
}

static bool make_folder (const char *path)
{
    struct stat status;
    return (stat (path, &status) == 0 && S_ISDIR (status.st_mode)) ||
           (make_room (path) && mkdir (path, 0755) == 0);
}

/* A user namespace has to keep the other flags of a mount. */
static bool protect (const char *path)
{
    struct statvfs disk;
    return statvfs (path, &disk) == 0 &&
           mount (NULL, path, NULL,
                  MS_BIND | MS_REMOUNT | MS_RDONLY |
                      (disk.f_flag & (ST_NOSUID | ST_NODEV | ST_NOEXEC)),
                  NULL) == 0;
}

bool view_mount (const char *path, const char *source)
{
    struct stat from, there;
    if (lstat (source, &from) != 0)
        return false;
    bool is_link = S_ISLNK (from.st_mode);
    if (!is_link && lstat (path, &there) == 0 &&
        (there.st_mode & S_IFMT) == (from.st_mode & S_IFMT))
        return mount (source, path, NULL, MS_BIND, NULL) == 0 && protect (path);
    return make_room (path) && bind_new (path, source, &from) && (is_link || protect (path));
}

bool view_cover (const char *path)
{
    struct stat status;
    return stat (path, &status) != 0 || !S_ISDIR (status.st_mode) || mount_empty (path);
}

bool view_put (const char *path, const archive_entry *entry)
{
    char target[PATH_MAX];
    if (entry->kind == ARCHIVE_FOLDER)
        return make_folder (path);
    if (entry->kind == ARCHIVE_LINK &&
        readlink (path, target, sizeof target) == (ssize_t)entry->size &&
        !memcmp (target, entry->bytes, entry->size))
        return true;
    return make_room (path) && archive_put (AT_FDCWD, path, entry);
}

static bool write_own (const char *name, const char *line)
{
    char path[32];
    pxi_format (path, sizeof path, "/proc/self/%s", name);
    int fd = open (path, O_WRONLY | O_CLOEXEC);
    bool is_written = fd >= 0 && pxi_file_write (fd, line, strlen (line));
    pxi_descriptor_close (fd);
    return is_written;
}

/* The user and the group keep their numbers. */
static bool separate (bool *has_users)
{
    char user[32], group[32];
    pxi_format (user, sizeof user, "%u %u 1", geteuid (), geteuid ());
    pxi_format (group, sizeof group, "%u %u 1", getegid (), getegid ());
    *has_users = unshare (CLONE_NEWNS) != 0;
    if (*has_users &&
        !(unshare (CLONE_NEWUSER | CLONE_NEWNS) == 0 && write_own ("setgroups", "deny") &&
          write_own ("uid_map", user) && write_own ("gid_map", group)))
        return false;
    return mount (NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) == 0;
}

typedef struct report {
    int error;
    bool has_users;
} report;

/* The child stays until its parent has opened the namespaces. */
static _Noreturn void make_view (int to, bool (*fill) (const void *), const void *context)
{
    report made = {0};
    prctl (PR_SET_DUMPABLE, 1);
    umask (0);
    if (!separate (&made.has_users) || !fill (context))
        made.error = errno ? errno : EINVAL;
    if (pxi_file_write (to, &made, sizeof made))
        pxi_file_read (to, &made, 1);
    _exit (0);
}

/* ---- in the process of tasks ------------------------------------------------------------------ */

/* The number is none that a command's own descriptors get. */
static bool open_of (pid_t child, const char *name, int *fd)
{
    char path[48];
    pxi_format (path, sizeof path, "/proc/%d/%s", (int)child, name);
    *fd = pxi_child_fd (open (path, O_RDONLY | O_CLOEXEC));
    return *fd > 0;
}

int view_open (view *made, bool (*fill) (const void *context), const void *context)
{
    int ends[2];
    report told = {.error = ECHILD};
    *made = (view){0};
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    pthread_rwlock_rdlock (&unpack_starts);
    pid_t child = fork ();
    if (child == 0) {
        close (ends[0]);
        make_view (ends[1], fill, context);
    }
    told.error = child < 0 ? errno : told.error;
    close (ends[1]);
    pxi_file_read (ends[0], &told, sizeof told);
    if (!told.error &&
        !((!told.has_users || open_of (child, "ns/user", &made->users)) &&
          open_of (child, "ns/mnt", &made->mounts) && open_of (child, "root", &made->root)))
        told.error = errno;
    shutdown (ends[0], SHUT_RDWR);
    close (ends[0]);
    while (child > 0 && waitpid (child, NULL, 0) < 0 && errno == EINTR)
        continue;
    pthread_rwlock_unlock (&unpack_starts);
    if (told.error)
        view_close (made);
    return told.error;
}

void view_close (view *of)
{
    const int fds[] = {of->root, of->mounts, of->users};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        pxi_descriptor_close (fds[i] ? fds[i] : -1);
    *of = (view){0};
}

bool view_enter (const view *of)
{
    return !of->mounts ||
           ((!of->users || setns (of->users, CLONE_NEWUSER) == 0) &&
            setns (of->mounts, CLONE_NEWNS) == 0 && fchdir (of->root) == 0 && chroot (".") == 0);
}
