/* The permissions of the submitting user. In copy mode, all copies belong to this host's user, who may be root, and
 * their directories are always open to that user. So the kernel would allow calls that fail in a local run. Such a call
 * gets the local error, and the command is aborted where that error is not certain. */
#include <errno.h>
#include <unistd.h>

#include "commands/worker/model/copies.h"

uint32_t rights_of_mode (mode_t mode, bool is_root)
{
    const bool executes = is_root ? S_ISDIR (mode) || (mode & 0111) : mode & S_IXUSR;
    return FILE_IS_OWNED | (is_root || (mode & S_IRUSR) ? FILE_MAY_READ : 0) |
           (is_root || (mode & S_IWUSR) ? FILE_MAY_WRITE : 0) | (executes ? FILE_MAY_EXECUTE : 0);
}

uint64_t rights_device (const copy_model *in, const item *of)
{
    const item *directory = copies_parent_of (in, table_key (of));
    while (directory && (!directory->has_rights || directory->is_gone))
        directory = copies_parent_of (in, table_key (directory));
    return directory ? directory->sent.device : 0;
}

/* Return the FILE_MAY_ flags and FILE_IS_OWNED. */
static uint32_t rights_of (const copy_model *in, const item *of, const struct stat *status)
{
    const mode_t mode = status->st_mode;
    if (of->has_rights && item_is_original (of, status) && mode == of->put.mode)
        return of->flags;
    return rights_of_mode (mode, !in->model.plan.place->from.host.user);
}

bool rights_allow (const copy_model *in, const item *of, const struct stat *status, int access)
{
    const uint32_t needed = (access & R_OK ? FILE_MAY_READ : 0) |
                            (access & W_OK ? FILE_MAY_WRITE : 0) |
                            (access & X_OK ? FILE_MAY_EXECUTE : 0);
    return S_ISLNK (status->st_mode) || !(needed & ~rights_of (in, of, status));
}

int rights_check (copy_model *in, const item *of, const struct stat *status, int access)
{
    if (!rights_allow (in, of, status, access))
        return EACCES;
    if ((mode_t)access << 6 & ~status->st_mode && !in->is_privileged)
        model_abort (&in->model, ABORT_UNSUPPORTED,
                     table_key (of)); /* only this host would refuse it */
    return 0;
}

/* Return the errno with which a name cannot be added to its directory, or removed from it. `status` is NULL if the name
 * is missing. */
static int check_directory (copy_model *in, const item *of, const struct stat *status,
                            const struct stat *above)
{
    const item *parent = copies_parent_of (in, table_key (of));
    if (!parent)
        return 0;
    const int error = rights_check (in, parent, above, W_OK);
    const bool is_protected =
        status && above->st_mode & S_ISVTX &&
        !((rights_of (in, parent, above) | rights_of (in, of, status)) & FILE_IS_OWNED);
    return error ? error : is_protected ? EPERM : 0;
}

/* The log has a moved file as a new one, with the copy's mode and the user as its owner. A mount point has another
 * device than its directory. */
static bool is_reproduced (const copy_model *in, const item *of, const struct stat *status,
                           uint32_t uses)
{
    const item *parent = copies_parent_of (in, table_key (of));
    if (!item_is_original (of, status) || of->is_dropped)
        return true;
    if (uses & (USE_SET | USE_MOVE) &&
        (!(rights_of (in, of, status) & FILE_IS_OWNED) || of->put.mode != of->sent.mode))
        return false;
    return !(uses & (USE_REMOVE | USE_MOVE)) || !S_ISDIR (status->st_mode) || !parent ||
           !of->has_rights || rights_device (in, of) == of->sent.device;
}

void rights_check_move (copy_model *in, const item *of, const struct stat *status)
{
    if (!is_reproduced (in, of, status, USE_MOVE))
        model_abort (&in->model, ABORT_UNSUPPORTED, table_key (of));
}

int rights_check_change (copy_model *in, const item *of, const struct stat *status,
                         const struct stat *above, uint32_t uses)
{
    const int error = above ? check_directory (in, of, status, above) : 0;
    if (!error && status && !is_reproduced (in, of, status, uses))
        model_abort (&in->model, ABORT_UNSUPPORTED, table_key (of));
    return error;
}

/* A file that is moved into a cache would be lost. */
int rights_check_new_name (copy_model *in, const item *from, const item *to, bool may_move)
{
    if (from->is_dropped)
        return 0;
    if (to->is_dropped && may_move && from->put.mode)
        model_abort (&in->model, ABORT_UNSUPPORTED, table_key (from));
    const uint64_t device = rights_device (in, from),
                   other = to->is_dropped ? 0 : rights_device (in, to);
    return device && other && device != other ? EXDEV : 0;
}

static bool may_write (const item *of)
{
    return of->flags & FILE_MAY_WRITE ||
           (of->flags & FILE_IS_OWNED && of->now.mode != of->put.mode);
}

static bool was_moved (const copy_model *in, const item *of)
{
    TABLE_EACH (const item, at, &in->items) {
        if (at->now.mode && at->now.inode == of->put.inode && at->now.mtime_ns == of->put.mtime_ns)
            return true;
    }
    return false;
}

/* The owner of a read-only file may have allowed writes for a while. */
bool rights_allow_result (const copy_model *in, const item *of)
{
    const item *parent = copies_parent_of (in, table_key (of));
    const bool is_renamed = !of->put.mode != !of->now.mode || of->put.inode != of->now.inode;
    if (!is_renamed)
        return of->flags & FILE_IS_OWNED || file_state_holds (&of->put, &of->now) ||
               (may_write (of) && of->now.mode == of->put.mode);
    if (of->put.mode && !(of->flags & FILE_IS_OWNED) && was_moved (in, of))
        return false;
    return !parent || !parent->put.mode ||
           (may_write (parent) &&
            (!S_ISDIR (of->put.mode) || of->sent.device == parent->sent.device));
}
