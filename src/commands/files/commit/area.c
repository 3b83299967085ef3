/* Staged files. Each is created without a name in the directory where the command created it, so it gets the group, the
 * ACL and the quota of a local file. Most are published from there. A file that needs a name first is *parked* in an
 * area: a private directory on the same file system, as far from the user's files as possible. The redo record lists
 * each area before it exists. */
#include <pthread.h>
#include <stdio.h>

#include "commands/files/commit/state.h"
#include "base/disk.h"

enum { FD_PATH_SIZE = 32 };

static const char *name_descriptor (int fd, char path[FD_PATH_SIZE])
{
    pxi_format (path, FD_PATH_SIZE, "/proc/self/fd/%d", fd);
    return path;
}

static void name_staged (const transaction *in, const char *area, const step *of,
                         char path[PATH_MAX])
{
    pxi_format (path, PATH_MAX, "%s/%td", area, of - steps_of (in));
}

/* Write the name of an area or of a temporary file, and list it. False with EEXIST: it is already listed. */
static bool announce (transaction *in, const char *directory, const char *suffix,
                      char path[PATH_MAX])
{
    if (pxi_format (path, PATH_MAX, "%s/." RULES_REDO "-%s%s", directory[1] ? directory : "",
                    in->redo.id, suffix) >= PATH_MAX - FD_PATH_SIZE)
        return errno = ENAMETOOLONG, false;
    EACH_PATH (area, in->areas) {
        if (!strcmp (area, path))
            return errno = EEXIST, false;
    }
    text_push (&in->areas, path);
    in->redo.entries.failed |= in->areas.failed;
    redo_add (&in->redo, &(redo_step){.kind = ENTRY_AREA}, path, NULL);
    return redo_save (&in->redo);
}

/* `temporary` NULL = the file has no name. */
static bool move_into (transaction *in, const char *area, const step *of, const char *temporary)
{
    char path[PATH_MAX];
    name_staged (in, area, of, path);
    return temporary ? rename (temporary, path) == 0 : area_link (in, of, AT_FDCWD, path);
}

static bool try_new_area (transaction *in, const char *directory, dev_t device, const step *of,
                          const char *temporary)
{
    char area[PATH_MAX];
    struct stat status;
    return stat (directory, &status) == 0 && (errno = EXDEV, status.st_dev == device) &&
           access (directory, W_OK) == 0 && announce (in, directory, "", area) &&
           mkdir (area, S_IRWXU) == 0 && move_into (in, area, of, temporary);
}

/* Only a trial shows whether a file can move into a directory: mounts, subvolumes and project quotas all forbid it. The
 * highest writable directory of a mount cannot be renamed, so the commit never moves its own area. */
static bool park (transaction *in, const step *of, int fd, const char *temporary,
                  const char *directory)
{
    char at[PATH_MAX], records[PATH_MAX];
    struct stat status;
    EACH_PATH (area, in->areas) {
        if (move_into (in, area, of, temporary))
            return true;
        if (pxi_disk_error_is_full (errno))
            return false;
    }
    if (fstat (fd, &status) != 0 || !redo_begin (&in->redo, in->directory) ||
        !redo_save (&in->redo))
        return false;
    path_parent (in->redo.path, at);
    if (realpath (at, records) && try_new_area (in, records, status.st_dev, of, temporary))
        return true;
    int error = errno;
    for (size_t size = 1;; size += 1 + strcspn (directory + size + 1, "/")) {
        pxi_format (at, sizeof at, "%.*s", (int)size, directory);
        if (try_new_area (in, at, status.st_dev, of, temporary))
            return true;
        error = errno == EEXIST ? error : errno;
        if (!directory[size])
            return errno = error, false;
    }
}

bool area_park (transaction *in, step *of)
{
    if (of->fd < 0)
        return true;
    if (!park (in, of, of->fd, NULL, table_key (of->file->parent->disk)))
        return false;
    of->fd = pxi_descriptor_close (of->fd);
    in->n_open--;
    return true;
}

static bool has_proc;

static void find_proc (void)
{
    has_proc = access ("/proc/self/fd", X_OK) == 0;
}

/* NFS has no O_TMPFILE. There, the file has a hidden name in `directory` between two calls, while it is still empty. */
int area_create (transaction *in, const step *of, const char *directory, bool *is_unnamed)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    char temporary[PATH_MAX];
    pthread_once (&once, find_proc);
    errno = EOPNOTSUPP;
    int fd = has_proc
                 ? cursor_open (&in->facts.at, directory, O_TMPFILE | O_RDWR, S_IRUSR | S_IWUSR)
                 : -1;
    *is_unnamed = fd >= 0;
    if (fd >= 0 || (errno != EOPNOTSUPP && errno != EINVAL && errno != EISDIR))
        return fd;
    if (!redo_begin (&in->redo, in->directory) ||
        (!announce (in, directory, ".tmp", temporary) && errno != EEXIST))
        return -1;
    fd = cursor_open (&in->facts.at, temporary, O_RDWR | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR);
    if (fd < 0 || park (in, of, fd, temporary, directory))
        return fd;
    int error = errno;
    close (fd);
    unlink (temporary);
    return errno = error, -1;
}

bool area_find (const transaction *in, const step *of, char path[PATH_MAX])
{
    struct stat status;
    EACH_PATH (area, in->areas) {
        name_staged (in, area, of, path);
        if (lstat (path, &status) == 0)
            return true;
        if (errno != ENOENT && errno != ENOTDIR)
            return false;
    }
    return errno = ENOENT, false;
}

/* The empty file is parked first, since only that shows that it can move between the area and its directory. */
bool area_adopt (transaction *in, step *of, int fd, bool *is_unnamed, const char *path)
{
    char staged[PATH_MAX];
    of->fd = fd;
    const bool has_name =
        !*is_unnamed || park (in, of, fd, NULL, table_key (of->file->parent->disk));
    of->fd = -1;
    *is_unnamed = !has_name;
    return has_name && area_find (in, of, staged) && rename (path, staged) == 0;
}

bool area_link (const transaction *in, const step *of, int parent, const char *name)
{
    char path[PATH_MAX];
    if (of->fd >= 0)
        return linkat (AT_FDCWD, name_descriptor (of->fd, path), parent, name, AT_SYMLINK_FOLLOW) ==
               0;
    return area_find (in, of, path) && linkat (AT_FDCWD, path, parent, name, 0) == 0;
}

bool area_share (transaction *in, step *first, const step *second)
{
    char area[PATH_MAX], path[PATH_MAX];
    if (!area_park (in, first) || !area_find (in, first, area))
        return false;
    path_parent (area, area);
    name_staged (in, area, second, path);
    return area_link (in, first, AT_FDCWD, path);
}

int area_reopen (int fd, int flags)
{
    char path[FD_PATH_SIZE];
    return open (name_descriptor (fd, path), flags | O_CLOEXEC);
}

int area_open (const transaction *in, const step *of)
{
    char path[PATH_MAX];
    if (of->fd >= 0)
        return area_reopen (of->fd, O_RDONLY);
    if (!(of->is.flags & STEP_IS_INLINE))
        return area_find (in, of, path) ? open (path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC) : -1;
    int fd = pxi_descriptor_memory ("staged");
    return fd >= 0 && pxi_file_write (fd, of->bytes, of->is.n_bytes) ? fd
                                                                     : pxi_descriptor_close (fd);
}

bool area_sync_all (const transaction *in)
{
    char parent[PATH_MAX];
    EACH_PATH (area, in->areas) {
        path_parent (area, parent);
        if (!redo_sync_directory (area) || !redo_sync_directory (parent))
            return false;
    }
    return true;
}

static bool remove_area (const char *path)
{
    if (rmdir (path) == 0 || errno == ENOENT)
        return true;
    if (errno == ENOTDIR)
        return unlink (path) == 0 || errno == ENOTDIR;
    int fd = open (path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *all = fd < 0 ? NULL : fdopendir (fd);
    if (!all)
        return pxi_descriptor_close (fd), errno == ENOENT;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (*entry->d_name != '.')
            unlinkat (fd, entry->d_name, 0);
    }
    return rmdir (path) == 0;
}

bool area_remove_all (transaction *in)
{
    EACH_PATH (area, in->areas) {
        if (rules_is_redo (strrchr (area, '/') + 1) && !remove_area (area))
            return false;
    }
    return true;
}
