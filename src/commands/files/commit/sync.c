/* Syncing staged content. A file system may write a rename to the disk long before the data of the renamed file, and a
 * power failure then leaves an empty file in place of the old one. Any output of a command may hold the data of a file
 * that it replaces or removes. So a commit that does either syncs all of its content first.
 *
 * Writeback starts as soon as a file is staged, and is awaited as late as possible. The first sync then commits the
 * file system's journal for all files that are staged by then, also those of other commands, and the other syncs find
 * little to do. */
#include <sys/vfs.h>

#include <linux/magic.h>

#include "base/disk.h"
#include "base/flush.h"
#include "commands/files/commit/state.h"

enum {
    FEW_FILES = 32 /* more are synced with their whole file system, which may hold much else */
};

static bool has_content (const step *of)
{
    return of->is.kind && of->is.size && !(of->is.flags & STEP_IS_INLINE) &&
           (of->is.kind == STEP_PLACE ? S_ISREG (of->is.mode)
                                      : of->is.kind == STEP_APPEND || of->is.kind == STEP_PATCH);
}

/* A damaged cache does no harm. */
static bool must_sync (const transaction *in, const step *of)
{
    return (in->redo.head.flags & REDO_IS_DURABLE) ||
           (in->destroys && !(of->is.flags & STEP_IS_OPTIONAL));
}

void sync_note (transaction *in, const step *of)
{
    const step_kind kind = of->is.kind;
    in->n_files += kind == STEP_PLACE || kind == STEP_PATCH;
    in->destroys |= (kind == STEP_PLACE || kind == STEP_RENAME || kind == STEP_REMOVE) &&
                    of->is.before.inode && of->is.before.inode != STAMP_ANY &&
                    !(of->is.flags & STEP_IS_OPTIONAL);
}

/* On the Btrfs of Linux 5.10, a power failure empties a file that was synced before it had a name. */
static bool has_safe_name (transaction *in, step *of, int fd)
{
    struct statfs disk;
    return of->fd < 0 || (fstatfs (fd, &disk) == 0 && (uint32_t)disk.f_type != BTRFS_SUPER_MAGIC) ||
           area_park (in, of);
}

/* Attributes reach the journal before the name does, so they need no wait. On ext4, each published file would cause
 * one: it changes its neighbours in the list of unnamed files. Some file systems cannot sync. */
static bool sync_content (transaction *in, step *of, int fd)
{
    return has_safe_name (in, of, fd) &&
           ((in->redo.head.flags & REDO_IS_DURABLE ? fsync : fdatasync) (fd) == 0 ||
            errno == EINVAL);
}

bool sync_begin (transaction *in, step *of, int fd)
{
    if (!has_content (of))
        return true;
    /* Such a file cannot be opened again. */
    if (of->is.kind == STEP_PLACE && !(of->file->mode & S_IRUSR))
        return of->is_synced = sync_content (in, of, fd);
    if (must_sync (in, of) ? in->n_files <= FEW_FILES : of->file->was_rewritten)
        sync_file_range (fd, 0, 0, SYNC_FILE_RANGE_WRITE);
    return true;
}

static bool sync_staged (transaction *in, step *of, bool only_waits)
{
    enum {
        AWAIT = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER
    };
    if (of->is_synced || !has_content (of))
        return true;
    int fd = area_open (in, of);
    if (fd < 0)
        return errno == EACCES;
    /* An error is reported only once. */
    bool is_done = only_waits ? sync_file_range (fd, 0, 0, AWAIT) == 0 ||
                                    (errno != EIO && !pxi_disk_error_is_full (errno))
                              : sync_content (in, of, fd);
    of->is_synced = is_done && !only_waits;
    return pxi_file_close (fd, is_done);
}

bool sync_step (transaction *in, step *of)
{
    return (of->is.flags & STEP_IS_OPTIONAL) || sync_staged (in, of, false);
}

/* Sync the file system of each staged file, once for a run of files. Waiting for the file then reports its errors,
 * which syncfs () does only since Linux 5.8. A network file system may not pass syncfs () on. */
static commit_answer sync_file_systems (transaction *in)
{
    uint64_t device = 0;
    bool is_synced = false;
    EACH_STEP (at, in) {
        if (!must_sync (in, at) || !has_content (at) || at->is_synced)
            continue;
        const node *directory = at->file->parent->disk;
        if (directory->state.device != device) {
            device = directory->state.device;
            int fd = pxi_disk_is_networked (table_key (directory)) ? -1 : area_open (in, at);
            is_synced = fd >= 0 && syncfs (fd) == 0;
            pxi_descriptor_close (fd);
        }
        if (!sync_staged (in, at, true))
            return transaction_fail (in, at->path);
        at->is_synced = is_synced;
    }
    return COMMIT_DONE;
}

commit_answer sync_all (transaction *in)
{
    if (in->n_files > FEW_FILES && sync_file_systems (in))
        return COMMIT_FAILED;
    for (int pass = in->n_files > 1 ? 0 : 1; pass < 2; pass++) {
        EACH_STEP (at, in) {
            if (must_sync (in, at) && !sync_staged (in, at, pass == 0))
                return transaction_fail (in, at->path);
        }
    }
    return COMMIT_DONE;
}
