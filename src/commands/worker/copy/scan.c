/* The final scan of the private directory. It reports the state of each name to the model, with what only the file
 * itself can show, and then supplies the bytes of the changed files for the model's log. */
#include <errno.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/log_writer.h"

/* ---- states ----------------------------------------------------------------------------------- */

/* Return the parcel of a regular file that was unpacked for an unobserved command. */
static const parcel *parcel_of (const copy_tree *in, const item *of)
{
    const parcel *found = table_find (&in->parcels, table_key (of));
    PXI_ASSERT (found);
    return found;
}

/* Return true if a file begins with the content that was unpacked. */
static bool keeps_content (const copy_tree *in, const item *of, int fd)
{
    size_t size = of->put.size;
    char *bytes =
        of->now.size < size ? MAP_FAILED : mmap (NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    bool keeps = bytes != MAP_FAILED && !memcmp (bytes, parcel_of (in, of)->content.bytes, size);
    if (bytes != MAP_FAILED)
        munmap (bytes, size);
    return keeps;
}

/* Examine a regular file after an observed command. Stores through a mapping may leave its times unchanged. */
static void examine_written (copy_tree *in, item *of, const char *full)
{
    struct stat status;
    const bool holds = !of->is_gone && file_state_holds (&of->put, &of->now);
    if (of->is_dropped || (holds && !(of->uses & USE_WRITE)))
        return;
    of->found.keeps_content = of->uses & USE_WRITE && !(of->uses & USE_OVERWRITE) &&
                              of->put.size == of->now.size && of->sum == copy_sum (full);
    if (holds && of->found.keeps_content)
        return;
    if (holds)
        of->now.mtime_ns = of->now.ctime_ns = (int64_t)pxi_clock_unix_ns ();
    const bool is_read_only = !(of->now.mode & S_IWUSR);
    if (is_read_only)
        chmod (full, (of->now.mode & 0777) | 0600);
    const int fd = open (full, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    copy_restore_output (in, table_key (of), fd,
                         item_only_appends (of) || of->is_sparse ? of->put.size : 0);
    if (is_read_only)
        fchmod (fd, (of->now.mode & 0777) | 0400);
    if (fstat (fd, &status) == 0) {
        const file_state left = file_state_of (&status);
        of->now.size = left.size;
        /* To the next transaction, the ctime of these calls must not look like a change. */
        if (is_read_only && left.ctime_ns > of->now.ctime_ns)
            of->now.ctime_ns = left.ctime_ns;
    }
    pxi_descriptor_close (fd);
}

/* In a file system without a disk, stores through a mapping may leave the times unchanged. Set them then. */
static void find_stores (const copy_tree *in, item *of, const char *full)
{
    if (major (of->now.device) || !of->now.size || (in->files.has_atime && !of->found.was_read) ||
        !file_state_holds (&of->put, &of->now))
        return;
    int fd = open (full, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (!keeps_content (in, of, fd))
        of->now.mtime_ns = of->now.ctime_ns = (int64_t)pxi_clock_unix_ns ();
    pxi_descriptor_close (fd);
}

/* Report the state of every name. False: errno says why. */
static bool scan_states (copy_tree *in, char *const *returns)
{
    FTS *all = fts_open ((char *[]){in->root.path, NULL}, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    bool is_read = all != NULL;
    for (const FTSENT *found; is_read && (found = fts_read (all));) {
        const char *path = found->fts_path + in->root_size;
        const int kind = found->fts_info;
        errno = found->fts_errno ? found->fts_errno : ENOMEM;
        is_read = kind != FTS_DNR && kind != FTS_ERR && kind != FTS_NS;
        if (!*path || (kind != FTS_D && kind != FTS_F && kind != FTS_SL && kind != FTS_DEFAULT))
            continue;
        const file_state now = file_state_of (found->fts_statp);
        item *of = outcomes_note_found (&in->files, path, &now, returns);
        if (!(is_read = of != NULL))
            break;
        of->found.was_read = kind == FTS_F && found->fts_statp->st_atime;
        of->found.has_own_owner =
            found->fts_statp->st_uid != in->user ||
            (found->fts_statp->st_gid != in->files.group && found->fts_statp->st_gid != getegid ());
        const mode_t needed = kind == FTS_D ? 0700 : kind == FTS_F ? 0400 : 0;
        if (~now.mode & needed)
            chmod (found->fts_path, (now.mode & 0777) | needed);
        if (kind == FTS_F && in->files.is_observed)
            examine_written (in, of, found->fts_path);
        else if (kind == FTS_F)
            find_stores (in, of, found->fts_path);
    }
    if (all)
        fts_close (all);
    return is_read;
}

/* ---- findings --------------------------------------------------------------------------------- */

/* Return true if a file has extended attributes of the user, which a copy never gets. */
static bool has_user_attributes (const char *full)
{
    char keys[4096];
    const ssize_t size = llistxattr (full, keys, sizeof keys);
    for (ssize_t at = 0; at < size; at += (ssize_t)strlen (keys + at) + 1) {
        if (!strncmp (keys + at, "user.", strlen ("user.")))
            return true;
    }
    return size < 0 && errno == ERANGE;
}

static void find_acls (item *of, const char *full)
{
    acl defaults;
    of->found.has_own_owner |= lgetxattr (full, ACL_ACCESS, NULL, 0) > ACL_PLAIN_SIZE;
    if (!S_ISDIR (of->now.mode))
        return;
    of->found.defaults_size =
        (int)lgetxattr (full, ACL_DEFAULT, ACL_VALUE (&defaults), ACL_SIZE_MAX);
    defaults.size = (uint32_t)of->found.defaults_size;
    if (of->found.defaults_size == ACL_PLAIN_SIZE)
        of->found.defaults_mode = acl_mode (&defaults);
}

/* False: errno says why. */
static bool find_target (const copy_tree *in, item *of, const char *full)
{
    char target[PATH_MAX] = "";
    if (readlink (full, target, sizeof target - 1) <= 0)
        return false;
    const bool is_inside = is_within (target, in->root.path) && target[in->root_size];
    return (of->found.target = strdup (target + (is_inside ? in->root_size : 0)));
}

static first_line read_first_line (int fd)
{
    char bytes[FIRST_LINE_MAX];
    const ssize_t size = pxi_file_read_at (fd, bytes, sizeof bytes, 0);
    const char *end = size > 0 ? memchr (bytes, '\n', (size_t)size) : NULL;
    return appends_first_line (bytes, end ? (size_t)(end + 1 - bytes) : 0);
}

/* Find out how an unobserved command has changed a file in place. */
static outcome compare_content (const copy_tree *in, const item *of, int fd)
{
    const size_t size = of->put.size;
    if (!size || !of->now.size)
        return of->now.size ? CHANGED : size ? OVERWRITTEN : ATTRIBUTES;
    const parcel *sent = parcel_of (in, of);
    const char *old = sent->content.bytes;
    char first = 0;
    if (sent->witness && pread (fd, &first, 1, 0) == 1 && *sent->witness == first)
        return first == (char)(*old ^ 1) ? CHANGED /* the witness cannot tell */ : OVERWRITTEN;
    if (!keeps_content (in, of, fd))
        return CHANGED;
    return of->now.size == size                     ? ATTRIBUTES
           : sent->witness || old[size - 1] == '\n' ? APPENDED
                                                    : CHANGED;
}

/* False: errno says why. */
static bool examine_content (const copy_tree *in, item *of, const char *full)
{
    const bool is_needed =
        in->files.is_observed
            ? !of->put.size && of->now.size && !(of->uses & (USE_WRITE | USE_OVERWRITE))
            : S_ISREG (of->put.mode) && of->put.inode == of->now.inode;
    const int fd = is_needed ? open (full, O_RDONLY | O_NOFOLLOW | O_CLOEXEC) : -1;
    if (fd < 0)
        return !is_needed;
    if (in->files.is_observed)
        of->found.first_line = read_first_line (fd);
    else
        of->found.content = compare_content (in, of, fd);
    pxi_descriptor_close (fd);
    return true;
}

/* Complete the findings about a name whose changes the log has. False: errno says why. */
static bool examine (const copy_tree *in, item *of)
{
    char full[FULL_SIZE];
    const bool is_changed = item_is_changed (of);
    if (!is_changed && !S_ISDIR (of->now.mode))
        return true;
    find_acls (of, copy_full_path (in, table_key (of), full));
    of->found.has_xattrs = of->now.ctime_ns != of->put.ctime_ns && has_user_attributes (full);
    if (S_ISLNK (of->now.mode))
        return find_target (in, of, full);
    return !S_ISREG (of->now.mode) || examine_content (in, of, full);
}

/* The commit compares these checksums of what an unobserved command may have read. False: out of memory. */
static bool sum_blocks (const copy_tree *in, item *of)
{
    if (in->files.is_observed || !of->is_racy ||
        (in->files.has_atime && !of->found.was_read && !item_is_changed (of)))
        return true;
    const char *old = parcel_of (in, of)->content.bytes;
    for (uint64_t at = 0; at < of->put.size; at += BLOCK_BYTES) {
        const uint64_t sum = pxi_checksum (old + at, pxi_min (of->put.size - at, BLOCK_BYTES));
        text_add (&of->sums, (const char *)&sum, sizeof sum);
    }
    return !of->sums.failed;
}

/* False: errno says why. */
static bool scan (copy_tree *in, char *const *returns)
{
    const bool may_differ = outcomes_need_scan (&in->files);
    if (in->files.is_observed)
        host_find_outputs (in);
    if (may_differ && !scan_states (in, returns))
        return false;
    outcomes_select (&in->files, returns);
    TABLE_EACH (item, at, &in->files.items) {
        if (may_differ &&
            (!sum_blocks (in, at) || (at->is_wanted && at->now.mode && !examine (in, at))))
            return false;
    }
    return true;
}

/* ---- the log ---------------------------------------------------------------------------------- */

/* A changed copy has one extent. Its holes are written as zeros, since the commit may turn the write into an append. */
static void add_content (log_sink *to, node *file)
{
    char path[PATH_MAX], full[FULL_SIZE];
    log_writer *by = (log_writer *)to;
    const uint64_t size = file->state.size - file->kept;
    if (!size || by->has_failed)
        return;
    errno = ENAMETOOLONG;
    const int fd = tree_path (by->model, file, NULL, path)
                       ? open (copy_full_path (tree_of_model (by->model), path, full),
                               O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
                       : -1;
    by->has_failed = fd < 0;
    record_add_head (&to->records,
                     &(record){RECORD_DATA, .offset = file->kept, .path = "/", .size = size});
    log_writer_flush (by);
    by->has_failed = by->has_failed || !pxi_file_copy (fd, (off_t)file->kept, (off_t)size, by->fd);
    if (by->has_failed)
        model_fail (by->model);
    pxi_descriptor_close (fd);
}

bool copy_collect (copy_tree *from, char *const *returns, int log)
{
    file_model *model = &from->files.model;
    if (tracer_has_failed (&from->tracer))
        model_abort (model, ABORT_UNOBSERVABLE, "/");
    if (!model->is_aborted && !scan (from, returns))
        return false;
    /* A path that the command has created on this host may be on a file system that the submitter shares. */
    TABLE_EACH (const bool, at, &from->absent) {
        if (!host_is_own (from, table_key (at)))
            outcomes_expect_missing (&from->files, table_key (at));
    }
    if (!model->is_aborted)
        outcomes_conclude (&from->files);
    const bool is_written = log_writer_write (
        &(log_writer){.sink.add_content = add_content, .model = model, .fd = log}, NULL);
    errno = model->failure ? model->failure : errno;
    return is_written && !model->failure;
}
