/* The system calls of each kind of step. No step follows a symbolic link, and none replaces a name that it expects to
 * be missing unless a local run would. */
#include <stdio.h>

#include "base/flush.h"
#include "commands/files/commit/state.h"

#define SECOND_NS INT64_C (1000000000)

enum { KEPT_MAX = 1000 /* versions beside one file */ };

/* ---- stamps and attributes -------------------------------------------------------------------- */

stamp stamp_of (const file_state *state)
{
    if (!state->mode || S_ISDIR (state->mode))
        return (stamp){.inode = state->mode ? STAMP_ANY : 0};
    return (stamp){pxi_max (state->inode, 1), state->size, state->mtime_ns};
}

bool stamp_matches (const stamp *expected, const stamp *now)
{
    return expected->inode == now->inode &&
           (expected->size == STAMP_ANY ||
            (expected->size == now->size && expected->mtime_ns == now->mtime_ns));
}

bool step_read_state (transaction *in, const char *path, file_state *now)
{
    const char *name;
    struct stat status;
    int parent = cursor_parent (&in->facts.at, path, &name);
    bool is_there = parent >= 0 && fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0;
    *now = is_there ? file_state_of (&status) : (file_state){0};
    return is_there || errno == ENOENT || errno == ENOTDIR || errno == ELOOP;
}

bool stamp_read (transaction *in, const char *path, stamp *now)
{
    file_state state;
    bool is_read = step_read_state (in, path, &state);
    *now = stamp_of (&state);
    return is_read;
}

void times_of (int64_t mtime_ns, struct timespec times[2])
{
    int64_t rest = mtime_ns % SECOND_NS;
    times[0] = (struct timespec){.tv_nsec = UTIME_OMIT};
    times[1] =
        (struct timespec){mtime_ns / SECOND_NS - (rest < 0), rest + (rest < 0 ? SECOND_NS : 0)};
}

bool step_set_mode (int parent, const char *name, mode_t mode, mode_t kept)
{
    struct stat status;
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    if (S_ISLNK (status.st_mode))
        return errno = ELOOP, false;
    mode = (mode & (S_ISDIR (status.st_mode) ? 07777 : 01777)) | (status.st_mode & kept);
    /* Before glibc 2.32, or without /proc, fchmodat () refuses the flag. */
    return (status.st_mode & 07777) == mode ||
           fchmodat (parent, name, mode, AT_SYMLINK_NOFOLLOW) == 0 ||
           (errno == ENOTSUP && fchmodat (parent, name, mode, 0) == 0);
}

/* Only the owner may choose a time, but whoever may write can set the present one. */
static bool set_attributes (int parent, const char *name, const redo_step *is)
{
    struct timespec times[2];
    times_of (is->mtime_ns, times);
    return (!(is->sets & SET_GROUP) ||
            fchownat (parent, name, (uid_t)-1, is->group, AT_SYMLINK_NOFOLLOW) == 0) &&
           (!(is->sets & SET_MODE) || step_set_mode (parent, name, is->mode, 0)) &&
           (!(is->sets & (SET_MTIME | SET_WRITTEN)) ||
            utimensat (parent, name, times, AT_SYMLINK_NOFOLLOW) == 0 ||
            (!(is->sets & SET_MTIME) && errno == EPERM &&
             utimensat (parent, name, NULL, AT_SYMLINK_NOFOLLOW) == 0));
}

/* ---- names ------------------------------------------------------------------------------------ */

/* On NFS both kinds of lock are the same, so the second one is refused. */
bool step_lock (transaction *in, int fd)
{
    if (!descriptors_add (&in->locks, fd))
        return false;
    in->n_open++;
    if (pxi_file_lock (fd, LOCK_EX | LOCK_NB) == PXI_LOCK_BUSY)
        return errno = EEXIST, false;
    fcntl (fd, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK});
    return true;
}

/* The sticky bit lets recovery tell a hold from the lock of a program. */
static bool hold (transaction *in, step *of, int parent, const char *name)
{
    if (S_ISDIR (of->is.mode))
        return mkdirat (parent, name, S_ISVTX | 0777) == 0;
    int fd = openat (parent, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_ISVTX | 0666);
    if (fd >= 0 && (of->is.flags & STEP_LOCKS))
        return step_lock (in, fd);
    pxi_descriptor_close (fd);
    return fd >= 0;
}

/* The mode overrides this process's umask. File systems without permissions refuse it. */
static bool make_directory (transaction *in, step *of, int parent, const char *name)
{
    stamp now;
    if (mkdirat (parent, name, of->is.mode & 01777) != 0) {
        if (errno != EEXIST || !stamp_read (in, of->path, &now))
            return false;
        errno = EEXIST;
        if (now.inode != STAMP_ANY || !in->warn)
            return now.inode == STAMP_ANY && (~of->is.flags & (STEP_IS_EXCLUSIVE | STEP_IS_EARLY));
    }
    of->is_done = true;
    return step_set_mode (parent, name, of->is.mode & 01777, S_ISGID) || errno == EPERM ||
           errno == EOPNOTSUPP;
}

/* Rename, but fail with EEXIST if the new name exists. NFS takes no flags. */
static bool rename_new (int old, const char *old_name, int parent, const char *name)
{
    struct stat status;
    if (renameat2 (old, old_name, parent, name, RENAME_NOREPLACE) == 0)
        return true;
    if (errno != EINVAL && errno != ENOSYS)
        return false;
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0)
        return errno = EEXIST, false;
    return errno == ENOENT && renameat (old, old_name, parent, name) == 0;
}

/* Move a staged file to a missing name. Where a rename cannot be exclusive, a link is. */
static bool place_new (const transaction *in, step *of, int parent, const char *name)
{
    char staged[PATH_MAX];
    if (of->fd >= 0)
        return of->is_done = area_link (in, of, parent, name);
    if (!area_find (in, of, staged))
        return false;
    of->is_done = renameat2 (AT_FDCWD, staged, parent, name, RENAME_NOREPLACE) == 0;
    if (of->is_done || (errno != EINVAL && errno != ENOSYS))
        return of->is_done;
    if ((of->is_done = area_link (in, of, parent, name)))
        return unlink (staged) == 0;
    return of->is_done = errno != EEXIST && rename_new (AT_FDCWD, staged, parent, name);
}

/* A local command may have created the name since the log was checked. The outcome is then as if it had run first. */
static bool place (transaction *in, step *of, int parent, const char *name)
{
    char staged[PATH_MAX];
    if (!of->is.before.inode) {
        if (place_new (in, of, parent, name))
            return true;
        if (errno != EEXIST || (of->is.flags & (STEP_IS_EARLY | STEP_IS_EXCLUSIVE)))
            return false;
        if ((of->is.flags & STEP_APPENDS) || ((of->is.flags & STEP_IS_TESTED) && !of->is.size))
            return patch_append (in, of);
    }
    return sync_step (in, of) && area_park (in, of) && area_find (in, of, staged) &&
           renameat (AT_FDCWD, staged, parent, name) == 0;
}

static bool link_or_rename (transaction *in, step *of)
{
    const char *old_name, *name = NULL;
    int old = cursor_parent (&in->facts.at, of->bytes, &old_name);
    old = old < 0 ? -1 : fcntl (old, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    int parent = old < 0 ? -1 : cursor_parent (&in->facts.at, of->path, &name);
    of->is_done =
        parent >= 0 &&
        (of->is.kind == STEP_LINK           ? linkat (old, old_name, parent, name, 0) == 0
         : of->is.flags & STEP_IS_EXCLUSIVE ? rename_new (old, old_name, parent, name)
                                            : renameat (old, old_name, parent, name) == 0);
    pxi_descriptor_close (old);
    return of->is_done;
}

static bool remove_name (transaction *in, const char *path, mode_t mode)
{
    const char *name;
    int parent = cursor_parent (&in->facts.at, path, &name);
    return (parent >= 0 && unlinkat (parent, name, S_ISDIR (mode) ? AT_REMOVEDIR : 0) == 0) ||
           errno == ENOENT;
}

/* The cursor always ends at the parent of the changed name, so no directory that it holds has moved. */
bool step_apply (transaction *in, step *applied)
{
    const char *name;
    int parent = cursor_parent (&in->facts.at, applied->path, &name);
    if (parent < 0)
        return false;
    switch (applied->is.kind) {
    case STEP_HOLD:
        return applied->is_done = hold (in, applied, parent, name);
    case STEP_MKDIR:
        return make_directory (in, applied, parent, name);
    case STEP_PLACE:
        return place (in, applied, parent, name);
    case STEP_LINK:
    case STEP_RENAME:
        return link_or_rename (in, applied);
    case STEP_REMOVE:
        return remove_name (in, applied->path, applied->is.mode);
    case STEP_APPEND:
        return patch_append (in, applied);
    case STEP_PATCH:
        return patch_apply (in, applied, applied->path);
    default: /* up to three calls, of which the first may succeed alone */
        in->has_destroyed |= __builtin_popcount (applied->is.sets) > 1;
        return set_attributes (parent, name, &applied->is);
    }
}

/* A name stays if another process has changed its file, or has put a file into its directory. */
bool step_undo (transaction *in, const step *undone)
{
    file_state state;
    if (!step_read_state (in, undone->path, &state))
        return false;
    const stamp now = stamp_of (&state);
    bool is_own = undone->is.kind == STEP_HOLD
                      ? !now.size && ((state.mode & S_ISVTX) || !in->warn)
                      : stamp_matches (&undone->is.after, &now) &&
                            (undone->is.kind != STEP_LINK || state.n_links > 1);
    return !state.mode || !is_own || remove_name (in, undone->path, state.mode) ||
           errno == ENOTEMPTY;
}

/* ---- keeping both versions -------------------------------------------------------------------- */

/* The new version of a patched file is the present file with the patch applied. */
static bool copy_version (transaction *in, const step *of, const char *path)
{
    bool is_patch = of->is.kind == STEP_PATCH,
         is_whole = is_patch && (of->is.flags & STEP_IS_WHOLE);
    int fd = cursor_open (&in->facts.at, path, O_WRONLY | O_CREAT | O_EXCL,
                          (of->is.mode & 0777) | S_IWUSR);
    if (fd < 0)
        return false;
    int from = is_whole   ? -1
               : is_patch ? cursor_open (&in->facts.at, of->path, O_RDONLY, 0)
                          : area_open (in, of);
    bool is_copied = is_whole || (from >= 0 ? pxi_file_copy (from, 0, PXI_FILE_REST, fd)
                                            : is_patch && errno == ENOENT);
    pxi_descriptor_close (from);
    if (pxi_file_close (fd, is_copied) && (!is_patch || patch_apply (in, of, path)))
        return true;
    int error = errno;
    remove_name (in, path, S_IFREG);
    return errno = error, false;
}

static bool keep_in (transaction *in, step *of, const char *directory, char kept[PATH_MAX])
{
    const char *name;
    errno = EEXIST;
    for (int i = 0; i < KEPT_MAX && errno == EEXIST; i++) {
        if (pxi_format (kept, PATH_MAX, "%s/%.200s" KEPT_SUFFIX "%.0d",
                        directory[1] ? directory : "", strrchr (of->path, '/') + 1, -i) >= PATH_MAX)
            return errno = ENAMETOOLONG, false;
        int parent = cursor_parent (&in->facts.at, kept, &name);
        bool moves = of->is.kind == STEP_PLACE;
        if (parent >= 0 && ((moves && place_new (in, of, parent, name)) ||
                            ((!moves || errno == EXDEV) && copy_version (in, of, kept))))
            return true;
    }
    return false;
}

bool step_keep (transaction *in, step *of, char kept[PATH_MAX])
{
    char directory[PATH_MAX];
    path_parent (of->path, directory);
    *kept = '\0';
    return (of->is.kind != STEP_PLACE && of->is.kind != STEP_PATCH && of->is.kind != STEP_APPEND) ||
           keep_in (in, of, directory, kept) || keep_in (in, of, in->directory, kept);
}
