/* Staging: write all new content to the file system of its destination, and reserve the space that changes in place
 * will need. None of the user's files changes here, so a full disk does no harm. */
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#include "base/disk.h"
#include "base/flush.h"
#include "commands/files/attributes.h"
#include "commands/files/commit/state.h"
#include "commands/policy/permissions.h"

#ifndef MADV_PAGEOUT /* before glibc 2.31; kernels before 5.4 refuse it */
#define MADV_PAGEOUT 21
#endif
#ifndef STATX_ATTR_MOUNT_ROOT /* since Linux 5.8 */
#define STATX_ATTR_MOUNT_ROOT 0x2000
#endif

enum {
    RESIDENT_MAX = 4 << 20, /* bytes of the log that stay in memory after they are staged */
    INLINE_MAX = 128 << 10, /* bytes of changes in place that the redo record holds itself */
    OPEN_SHARE = 8, /* staged files without a name may use this fraction of the descriptors */
    XATTRS_MAX = 4096,
};

/* ---- the writes of a file --------------------------------------------------------------------- */

/* A walk over the RECORD_WRITE and RECORD_DATA of a file. */
typedef struct walk {
    const node *file;
    size_t n_begun;
    record_reader rest;
    record write;
} walk;

static bool next_write (walk *on)
{
    if (on->n_begun == on->file->writes.size / sizeof on->rest)
        return false;
    memcpy (&on->rest, on->file->writes.bytes + on->n_begun++ * sizeof on->rest, sizeof on->rest);
    return record_next (&on->rest, &on->write);
}

static bool next_piece (walk *on, record *piece)
{
    while (record_next (&on->rest, piece) && piece->kind != RECORD_WRITE) {
        if (piece->kind == RECORD_DATA && (piece->flags & DATA_IS_ELSEWHERE))
            piece->size = piece->state.size;
        if (piece->kind == RECORD_DATA && piece->size)
            return true;
    }
    return false;
}

/* Find the range of an existing file that changes. Return the lowest size that the file has had. */
static uint64_t measure (step *of)
{
    uint64_t size = of->file->state.size, kept = size, from = size, to = 0, n_written = 0;
    bool only_appends = true;
    record piece;
    walk on = {.file = of->file};
    while (next_write (&on)) {
        bool truncates = on.write.flags & WRITE_TRUNCATES, appends = on.write.flags & WRITE_APPENDS;
        size = truncates ? on.write.offset : size;
        for (; next_piece (&on, &piece); n_written += piece.size) {
            uint64_t offset = appends ? size : piece.offset;
            only_appends &= appends;
            from = pxi_min (from, offset);
            to = pxi_max (to, offset + piece.size);
            size = pxi_max (size, offset + piece.size);
        }
        if (truncates) {
            size = on.write.state.size;
            kept = pxi_min (kept, pxi_min (on.write.offset, size));
            of->is.flags |= STEP_RESIZES | (kept ? 0 : STEP_IS_WHOLE);
        }
    }
    bool resizes = of->is.flags & STEP_RESIZES;
    of->is.offset = pxi_min (from, kept);
    of->is.size = pxi_above (resizes ? size : to, of->is.offset);
    of->is.kind = resizes || !only_appends ? STEP_PATCH : n_written ? STEP_APPEND : STEP_NONE;
    return kept;
}

/* A large log is a mapped file. Its pages are given up as they are staged, so its size costs no memory. */
static void release (transaction *in, const char *bytes, size_t size)
{
    uintptr_t page = (uintptr_t)getpagesize (), end = (uintptr_t)bytes + size;
    uintptr_t inside = ((uintptr_t)bytes + page - 1) / page * page;
    if (in->plan->is_consumed && inside + page <= end)
        madvise ((void *)inside, (end - inside) / page * page, MADV_REMOVE);
    if (end < in->resident + RESIDENT_MAX)
        return;
    uintptr_t begin = in->resident / page * page;
    madvise ((void *)begin, end - begin, in->plan->is_consumed ? MADV_DONTNEED : MADV_PAGEOUT);
    in->resident = end;
}

/* Return true if `b` has the extended attributes of `a`, after it has got them if `copies` is set. */
static bool has_xattrs_of (int a, int b, bool copies)
{
    char names[XATTRS_MAX], values[2][XATTRS_MAX];
    ssize_t size = flistxattr (a, names, sizeof names);
    if (size < 0)
        return errno == EOPNOTSUPP;
    for (const char *name = names; name < names + size; name += strlen (name) + 1) {
        if (attributes_is_layout (name))
            continue;
        ssize_t n = fgetxattr (a, name, values[0], XATTRS_MAX);
        if (n >= 0 && copies)
            fsetxattr (b, name, values[0], (size_t)n, 0);
        if (n < 0 || fgetxattr (b, name, values[1], XATTRS_MAX) != n ||
            memcmp (values[0], values[1], (size_t)n))
            return false;
    }
    return true;
}

static bool have_same_xattrs (int a, int b)
{
    return has_xattrs_of (a, b, false) && has_xattrs_of (b, a, false);
}

/* Return true if the file of a stream can take the place of an empty staged file: it has inherited the same. */
static bool can_adopt (const received_stream *stream, const step *of, int fd)
{
    struct stat received, staged;
    return stream->directory &&
           path_is_within (table_key (of->file->parent->disk), stream->directory) &&
           fstat (stream->fd, &received) == 0 && fstat (fd, &staged) == 0 && !staged.st_nlink &&
           !staged.st_size && staged.st_dev == received.st_dev &&
           staged.st_gid == received.st_gid && fchmod (stream->fd, staged.st_mode & 07777) == 0 &&
           have_same_xattrs (stream->fd, fd);
}

static bool write_stream (transaction *in, const step *of, int fd, const record *piece,
                          uint64_t offset)
{
    received_stream *stream = streams_find (in->plan->streams, piece);
    if (!stream)
        return errno = EBADMSG, false;
    bool is_written = !offset && can_adopt (stream, of, fd)
                          ? dup3 (stream->fd, fd, O_CLOEXEC) >= 0
                          : patch_copy (stream->fd, 0, piece->size, fd, offset);
    int error = errno;
    streams_end (stream);
    errno = error;
    return is_written;
}

/* Find the piece of a file that a worker has staged as a whole. */
static bool find_staged (const step *of, record *piece)
{
    walk on = {.file = of->file};
    return of->file->writes.size == sizeof on.rest && next_write (&on) && next_piece (&on, piece) &&
           (piece->flags & DATA_IS_STAGED) && !next_piece (&on, &(record){0});
}

/* Let the worker's file take the place of an empty staged file, with the group and the ACL that this one has inherited.
 * If that fails, its bytes are copied. */
static void adopt_staged (transaction *in, step *of, int fd, bool *is_unnamed)
{
    struct stat empty, status;
    record piece;
    int staged = find_staged (of, &piece) ? streams_open_staged (in->plan->streams, &piece) : -1;
    if (staged < 0)
        return;
    fremovexattr (staged, ACL_ACCESS);
    of->is_adopted =
        fstat (fd, &empty) == 0 && fstat (staged, &status) == 0 && status.st_uid == empty.st_uid &&
        (status.st_gid == empty.st_gid || fchown (staged, (uid_t)-1, empty.st_gid) == 0) &&
        has_xattrs_of (fd, staged, true) && has_xattrs_of (staged, fd, false) &&
        area_adopt (in, of, fd, is_unnamed, piece.path) && dup3 (staged, fd, O_CLOEXEC) >= 0;
    if (!of->is_adopted)
        fchmod (staged, S_IRUSR | S_IWUSR);
    pxi_descriptor_close (staged);
}

static bool copy_staged (const transaction *in, int fd, const record *piece, uint64_t offset)
{
    int staged = streams_open_staged (in->plan->streams, piece);
    const bool is_copied = staged >= 0 && patch_copy (staged, 0, piece->size, fd, offset) &&
                           ftruncate (fd, (off_t)(offset + piece->size)) == 0;
    pxi_descriptor_close (staged);
    return is_copied;
}

static bool write_piece (transaction *in, const step *of, int fd, const record *piece,
                         uint64_t offset)
{
    if (piece->flags & DATA_IS_STAGED)
        return copy_staged (in, fd, piece, offset);
    if (piece->flags & DATA_IS_STREAMED)
        return write_stream (in, of, fd, piece, offset);
    for (size_t at = 0, n; at < piece->size; at += n) {
        const char *bytes = (const char *)piece->bytes + at;
        n = pxi_min (piece->size - at, RESIDENT_MAX - (uintptr_t)bytes % RESIDENT_MAX);
        if (!pxi_file_write_at (fd, bytes, n, (off_t)(offset + at)))
            return false;
        release (in, bytes, n);
    }
    return true;
}

/* Apply the writes of a file to a staged file, which starts at the step's offset. */
static bool write_all (transaction *in, const step *of, int fd)
{
    uint64_t from = of->is.offset, size = of->file->state.size, filled = 0;
    record piece;
    for (walk on = {.file = of->file}; next_write (&on);) {
        bool truncates = on.write.flags & WRITE_TRUNCATES;
        size = truncates ? on.write.offset : size;
        if (size - from < filled && ftruncate (fd, (off_t)(filled = size - from)) != 0)
            return false;
        while (next_piece (&on, &piece)) {
            uint64_t offset = on.write.flags & WRITE_APPENDS ? size : piece.offset;
            if (!write_piece (in, of, fd, &piece, offset - from))
                return false;
            size = pxi_max (size, offset + piece.size);
            filled = pxi_max (filled, offset + piece.size - from);
        }
        size = truncates ? on.write.state.size : size;
        if (truncates && size - from != filled &&
            ftruncate (fd, (off_t)(filled = size - from)) != 0)
            return false;
    }
    return true;
}

/* ---- staged files ----------------------------------------------------------------------------- */

/* The log may make a directory writable first, and a writable file may be in a directory that is not. Data for a change
 * in place can be on any file system. */
static int create_near (transaction *in, const step *of, bool *is_unnamed)
{
    char records[PATH_MAX], real[PATH_MAX];
    const node *at = of->file->parent->disk;
    for (uint64_t device = at->state.device; at && at->state.device == device; at = at->parent) {
        int fd = area_create (in, of, table_key (at), is_unnamed);
        if (fd >= 0 || (errno != EACCES && errno != EPERM && errno != EROFS))
            return fd;
    }
    if (of->is.kind == STEP_PLACE || !redo_begin (&in->redo, in->directory) ||
        !redo_save (&in->redo))
        return -1;
    path_parent (in->redo.path, records);
    return realpath (records, real) ? area_create (in, of, real, is_unnamed) : -1;
}

static bool has_descriptors (const transaction *in)
{
    struct rlimit limit;
    return in->n_open < 2 ||
           (getrlimit (RLIMIT_NOFILE, &limit) == 0 && in->n_open < limit.rlim_cur / OPEN_SHARE);
}

/* Close a staged file. A program cannot be started while it is open for writing, so only its path stays open. */
static bool finish (transaction *in, step *of, int fd, bool is_unnamed, bool is_written)
{
    if (is_written && is_unnamed) {
        is_written = (of->fd = area_reopen (fd, O_PATH)) >= 0;
        in->n_open += is_written;
    }
    is_written = is_written && sync_begin (in, of, fd);
    return pxi_file_close (fd, is_written) && (has_descriptors (in) || area_park (in, of));
}

static void set_stamp (step *of, const struct stat *staged)
{
    const file_state state = file_state_of (staged);
    of->is.after = stamp_of (&state);
    of->is.size = state.size;
}

/* File systems without permissions, such as FAT, refuse to change them. */
static bool is_set (int result)
{
    return result == 0 || errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS;
}

static bool stage_file (transaction *in, step *of, int fd, bool is_unnamed)
{
    const node *file = of->file;
    struct timespec chosen[2];
    struct stat status;
    if (fd < 0)
        return false;
    const bool is_dated = times_of_staged (in, file, fd, chosen);
    adopt_staged (in, of, fd, &is_unnamed);
    bool is_written = (of->is_adopted || write_all (in, of, fd)) &&
                      (!(file->sets & SET_GROUP) || fchown (fd, (uid_t)-1, file->group) == 0) &&
                      is_set (fchmod (fd, file->mode & 01777)) &&
                      (!is_dated || is_set (futimens (fd, chosen))) && fstat (fd, &status) == 0;
    if (is_written)
        set_stamp (of, &status);
    if (is_written && (of->is.flags & STEP_LOCKS) && has_descriptors (in))
        is_written = step_lock (in, fcntl (fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
    return finish (in, of, fd, is_unnamed, is_written);
}

/* A symbolic link cannot be made without a name. It takes the place and the group of an empty staged file. */
static bool stage_symlink (transaction *in, step *of, int fd, bool is_unnamed)
{
    const node *file = of->file;
    char path[PATH_MAX];
    struct timespec chosen[2];
    struct stat status;
    if (!finish (in, of, fd, is_unnamed, fd >= 0) || !area_park (in, of) ||
        !area_find (in, of, path) || lstat (path, &status) != 0 || unlink (path) != 0 ||
        symlink (file->target, path) != 0 ||
        !is_set (lchown (path, (uid_t)-1, file->sets & SET_GROUP ? file->group : status.st_gid)) ||
        (times_of_staged (in, file, -1, chosen) &&
         !is_set (utimensat (AT_FDCWD, path, chosen, AT_SYMLINK_NOFOLLOW))) ||
        lstat (path, &status) != 0)
        return false;
    set_stamp (of, &status);
    return true;
}

static bool stage_new (transaction *in, step *of)
{
    node *file = of->file;
    bool is_unnamed = false;
    if (file->first) {
        of->is.after = file->first->is.after;
        of->is.size = file->first->is.size;
        return errno = EIO, file->first->is.kind == STEP_PLACE && area_share (in, file->first, of);
    }
    file->first = of;
    int fd = create_near (in, of, &is_unnamed);
    return (file->target ? stage_symlink : stage_file) (in, of, fd, is_unnamed);
}

/* ---- rewriting by rename ---------------------------------------------------------------------- */

/* Drop a staged file that turns out not to be needed under its step's name. */
static bool unname (const transaction *in, const step *of, bool is_unnamed)
{
    char path[PATH_MAX];
    return is_unnamed || (area_find (in, of, path) && unlink (path) == 0);
}

/* Return a staged file that nothing but its inode number tells from the file that the command rewrote. -1: there is
 * none, so the inode must stay. A network file system cannot tell whether the file is open, and there a worker's staged
 * file is worth the risk. */
static int create_substitute (transaction *in, step *of, bool *is_unnamed)
{
    const node *file = of->file;
    struct statx old;
    struct stat staged;
    if (!(of->is.flags & STEP_IS_WHOLE) || file->is_moved || file->parent->sets ||
        (file->saw & (SAW_LOCKED | SAW_FLOCKED)))
        return -1;
    int original = cursor_open (&in->facts.at, table_key (file), O_RDONLY, 0), fd = -1;
    if (original >= 0 && statx (original, "", AT_EMPTY_PATH, STATX_BASIC_STATS, &old) == 0 &&
        old.stx_nlink == 1 && !(old.stx_attributes & (STATX_ATTR_MOUNT_ROOT | STATX_ATTR_NODUMP)) &&
        ((of->was_leased = stamps_can_lease (original, F_WRLCK)) ||
         (find_staged (of, &(record){0}) && pxi_disk_is_networked (table_key (file)))))
        fd = area_create (in, of, table_key (file->parent), is_unnamed);
    if (fd >= 0 && (fstat (fd, &staged) != 0 || staged.st_dev != file->state.device ||
                    staged.st_uid != old.stx_uid || staged.st_gid != old.stx_gid ||
                    fchmod (fd, old.stx_mode & 01777) != 0 || !have_same_xattrs (original, fd))) {
        fd = pxi_descriptor_close (fd);
        unname (in, of, *is_unnamed);
    }
    pxi_descriptor_close (original);
    return fd;
}

/* ---- changes in place ------------------------------------------------------------------------- */

/* Occupy space on the file system of a step until the late steps begin. fallocate () on the user's file would change
 * its time even if the commit then failed. */
static bool reserve (transaction *in, const step *of, uint64_t size)
{
    const int *all = (const void *)in->reserves.bytes;
    struct stat status = {0};
    bool is_unnamed = false;
    int fd = -1;
    if (of->file->state.device != of->file->parent->state.device)
        return true; /* a file that is a mount of its own has no directory on its file system */
    for (size_t i = 0; fd < 0 && i < in->reserves.size / sizeof *all; i++) {
        if (fstat (all[i], &status) == 0 && status.st_dev == of->file->state.device)
            fd = all[i];
    }
    if (fd < 0) {
        status.st_size = 0;
        if (!descriptors_add (&in->reserves, fd = create_near (in, of, &is_unnamed)) ||
            !unname (in, of, is_unnamed))
            return false;
    }
    return !(errno = posix_fallocate (fd, status.st_size, (off_t)size)) && pxi_file_flush (fd);
}

/* Reserve the blocks that a file needs for the writes beyond its end and into its holes. */
static bool reserve_growth (transaction *in, const step *of, int original)
{
    struct statvfs disk;
    record piece;
    uint64_t size = of->file->state.size, end = size, growth = 0;
    uint64_t last = 0; /* the end of the previous write, in blocks */
    if (statvfs (table_key (of->file), &disk) != 0)
        return errno == ENOENT;
    uint64_t block = pxi_max (disk.f_frsize, 1), allocated = (size + block - 1) / block * block;
    for (walk on = {.file = of->file}; next_write (&on);) {
        while (next_piece (&on, &piece)) {
            uint64_t from = on.write.flags & WRITE_APPENDS ? end : piece.offset,
                     to = from + piece.size;
            off_t hole =
                from < size && original >= 0 ? lseek (original, (off_t)from, SEEK_HOLE) : -1;
            uint64_t first =
                hole >= 0 && (uint64_t)hole < size ? (uint64_t)hole : pxi_max (from, allocated);
            uint64_t begin = first / block + (first / block + 1 == last);
            last = (to + block - 1) / block;
            growth += pxi_above (last, begin) * block;
            end = pxi_max (end, to);
        }
    }
    return !growth || reserve (in, of, growth);
}

static bool finish_inline (transaction *in, step *of, int fd, bool is_written)
{
    size_t size = of->is.size + of->is.old_size;
    in->n_inline += size;
    is_written = is_written && (of->bytes = of->owned = calloc (1, size + 1)) &&
                 pxi_file_read_at (fd, of->owned, size, 0) >= 0;
    of->is.flags |= STEP_IS_INLINE;
    of->is.n_bytes = is_written ? (uint32_t)size : 0;
    pxi_descriptor_close (fd);
    return is_written;
}

/* Stage the old bytes that the command has overwritten, or has cut off at `kept`. They show which bytes it changed, and
 * let recovery tell a half-written file from an edited one. Untouched ranges are holes among both the old and the
 * new. */
static bool write_old (const step *of, int original, uint64_t kept, int fd)
{
    const redo_step *is = &of->is;
    uint64_t shift = is->size - is->offset;
    record piece;
    for (walk on = {.file = of->file}; next_write (&on);) {
        while (!(on.write.flags & WRITE_APPENDS) && next_piece (&on, &piece)) {
            uint64_t size = pxi_min (piece.size, pxi_above (kept, piece.offset));
            if (!patch_copy (original, piece.offset, size, fd, piece.offset + shift))
                return false;
        }
    }
    return patch_copy (original, kept, pxi_above (is->offset + is->old_size, kept), fd,
                       kept + shift);
}

static bool stage_in_place (transaction *in, step *of, uint64_t kept)
{
    redo_step *is = &of->is;
    bool is_unnamed = false;
    is->old_size = pxi_min (is->size, of->file->state.size - is->offset);
    int original =
        is->old_size ? cursor_open (&in->facts.at, table_key (of->file), O_RDONLY, 0) : -1;
    if (is->old_size && original < 0) {
        if (kept || errno != EACCES)
            return false;
        is->old_size = 0;
    }
    bool is_inline = is->size <= INLINE_MAX && in->n_inline + is->size + is->old_size <= INLINE_MAX;
    int fd = !reserve_growth (in, of, original) ? -1
             : is_inline                        ? pxi_descriptor_memory ("staged")
                                                : create_near (in, of, &is_unnamed);
    bool is_written = fd >= 0 && write_all (in, of, fd) && write_old (of, original, kept, fd) &&
                      (is_inline || ftruncate (fd, (off_t)(is->size + is->old_size)) == 0);
    pxi_descriptor_close (original);
    return is_inline ? finish_inline (in, of, fd, is_written)
                     : finish (in, of, fd, is_unnamed, is_written);
}

static bool stage_change (transaction *in, step *of)
{
    bool is_unnamed = false;
    uint64_t kept = measure (of);
    if (of->is.kind == STEP_NONE)
        return true;
    of->file->is_appended = of->is.kind == STEP_APPEND && !of->file->sets && !of->file->is_moved;
    int fd = create_substitute (in, of, &is_unnamed);
    if (fd >= 0) {
        of->is.kind = STEP_PLACE;
        of->is.before = stamp_of (&of->file->state);
        of->is.ctime_ns = of->file->state.ctime_ns;
        in->destroys |= !(of->is.flags & STEP_IS_OPTIONAL);
        return of->file->is_rewritten = stage_file (in, of, fd, is_unnamed);
    }
    if (of->is.offset < of->file->state.size && !(of->is.flags & STEP_IS_OPTIONAL))
        in->redo.head.flags |= REDO_IS_DURABLE;
    return stage_in_place (in, of, kept);
}

commit_answer stage_all (transaction *in)
{
    in->resident = (uintptr_t)in->plan->log;
    EACH_STEP (at, in)
        sync_note (in, at);
    EACH_STEP (at, in) {
        bool is_staged = at->is.kind == STEP_PLACE
                             ? stage_new (in, at)
                             : at->is.kind != STEP_PATCH || stage_change (in, at);
        if (!is_staged && !(at->is.flags & STEP_IS_OPTIONAL))
            return transaction_fail (in, at->path);
        at->is.kind = is_staged ? at->is.kind : STEP_NONE;
    }
    EACH_STEP (at, in) {
        if (at->is.kind == STEP_SET && (at->is.sets & (SET_MTIME | SET_WRITTEN)) == SET_WRITTEN)
            at->is.mtime_ns = times_choose (in, at->file, -1, at->is.mtime_ns);
    }
    return times_limit_directories (in) ? COMMIT_DONE : transaction_fail (in, "/");
}

static bool is_still_unused (transaction *in, const step *of)
{
    int original = cursor_open (&in->facts.at, table_key (of->file), O_RDONLY, 0);
    const bool is_unused = original < 0 || stamps_can_lease (original, F_WRLCK);
    pxi_descriptor_close (original);
    return is_unused;
}

/* The substitute has the whole new content, so it can serve as the patch. */
commit_answer stage_confirm (transaction *in)
{
    EACH_STEP (at, in) {
        if (at->is.kind != STEP_PLACE || !at->was_leased || !(at->file->mode & S_IRUSR) ||
            is_still_unused (in, at))
            continue;
        at->is.kind = STEP_PATCH;
        at->file->is_rewritten = false;
        in->redo.head.flags |= REDO_IS_DURABLE;
        const uint64_t growth = pxi_above (at->is.size, at->file->state.size);
        if (growth && !reserve (in, at, growth))
            return transaction_fail (in, at->path);
    }
    EACH_STEP (at, in) {
        if (at->is.kind == STEP_SET && at->file->is_rewritten)
            at->is.kind = STEP_NONE;
    }
    return COMMIT_DONE;
}
