/* Files on a shared file system are read from this host's own mount, with no transfer and no copy in the cache. This is
 * the only way to read a file that is not exported. */
#include <stdatomic.h>
#include <string.h>
#include <sys/resource.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

enum {
    OPEN_SHARE = 4, /* open files of all commands may keep this fraction of the descriptors */
    TOO_NEW_MS = 5,
};

static atomic_size_t n_kept;

bool direct_is_likely (const vroot *in, const file_state *state)
{
    return in->plan.mounts && mounts_has_device (in->plan.mounts, state->device);
}

void direct_close (node *file)
{
    n_kept -= backing_of (file)->direct != 0;
    if (backing_of (file)->direct)
        pxi_descriptor_close (backing_of (file)->direct);
    backing_of (file)->direct = 0;
}

static file_state state_of (int fd)
{
    struct stat status;
    return fd >= 0 && fstat (fd, &status) == 0 ? file_state_of (&status) : (file_state){0};
}

/* A hard link changes only the ctime. */
static int try_open (vroot *in, node *file)
{
    int fd = open (file->origin, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    const file_state own = state_of (fd);
    if (own.inode == file->base.inode && own.mtime_ns == file->base.mtime_ns &&
        own.ctime_ns > file->base.ctime_ns && file->fact && file->fact->file == file)
        refresh_check (&in->model, file->fact);
    return mounts_has_file (in->plan.mounts, file->origin, &own, &file->base)
               ? fd
               : pxi_descriptor_close (fd);
}

/* NFS may remember that a name was missing, until its directory is opened. */
static int open_own (vroot *in, node *file)
{
    char directory[PATH_MAX];
    int fd = try_open (in, file);
    if (fd < 0 && direct_is_likely (in, &file->base)) {
        pxi_format (directory, sizeof directory, "%.*s/",
                    (int)(strrchr (file->origin, '/') - file->origin), file->origin);
        pxi_descriptor_close (open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
        fd = try_open (in, file);
    }
    while (fd >= 0 && file_state_is_too_new (&file->base, model_stamp_ns (&in->model)))
        poll (NULL, 0, TOO_NEW_MS);
    return fd;
}

static bool may_keep (const node *file)
{
    struct rlimit limit;
    return file->n_open && getrlimit (RLIMIT_NOFILE, &limit) == 0 &&
           n_kept < limit.rlim_cur / OPEN_SHARE;
}

/* The descriptor is kept while the file is open, so the command reads on if the file is replaced. */
bool direct_read (vroot *in, node *file, char *to, size_t size, uint64_t offset)
{
    if (!in->plan.mounts || backing_of (file)->is_unshared)
        return false;
    int fd = backing_of (file)->direct ? backing_of (file)->direct : open_own (in, file);
    const bool is_whole = fd > 0 && pxi_file_read_at (fd, to, size, (off_t)offset) == (ssize_t)size;
    const file_state after = state_of (fd);
    const bool holds = is_whole && after.inode == file->base.inode &&
                       after.size == file->base.size && after.mtime_ns == file->base.mtime_ns;
    backing_of (file)->is_unshared = fd < 0 && !direct_is_likely (in, &file->base);
    if (backing_of (file)->direct && !holds) {
        direct_close (file);
    } else if (!backing_of (file)->direct && holds && may_keep (file)) {
        backing_of (file)->direct = fd;
        n_kept++;
    } else if (!backing_of (file)->direct) {
        pxi_descriptor_close (fd);
    }
    return holds;
}
