/* Changes to a file in place: appends, and patches of a file whose inode must stay. Both can be repeated after a
 * crash. */
#include <sys/mman.h>

#include "base/flush.h"
#include "commands/files/commit/state.h"

enum {
    APPEND_MAX =
        4 << 20, /* bytes in one write (), which the appends of other processes do not split */
    CHUNK_SIZE = 1 << 16,
    PAGE_BYTES = 4096,
};

/* Return the offset of the next data, or `end`. If the file system cannot tell, everything is data. */
static uint64_t find_data (int fd, uint64_t offset, uint64_t end)
{
    off_t data = lseek (fd, (off_t)offset, SEEK_DATA);
    return data >= 0 ? pxi_min ((uint64_t)data, end) : errno == ENXIO ? end : offset;
}

bool patch_copy (int from, uint64_t offset, uint64_t size, int to, uint64_t to_offset)
{
    uint64_t end = offset + size;
    for (uint64_t at = offset; at < end && (at = find_data (from, at, end)) < end;) {
        off_t hole = lseek (from, (off_t)at, SEEK_HOLE);
        uint64_t n = (hole > (off_t)at ? pxi_min ((uint64_t)hole, end) : end) - at;
        if (lseek (to, (off_t)(to_offset + at - offset), SEEK_SET) < 0 ||
            !pxi_file_copy (from, (off_t)at, (off_t)n, to))
            return false;
        at += n;
    }
    return true;
}

/* A command may go on writing to a file that it has made read-only. */
static int open_forced (cursor *at, const char *path, int flags, mode_t mode)
{
    struct stat status;
    const char *name;
    int fd = cursor_open (at, path, flags, mode);
    if (fd >= 0 || errno != EACCES)
        return fd;
    int parent = cursor_parent (at, path, &name);
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
        !step_set_mode (parent, name, status.st_mode | S_IWUSR, 0))
        return errno = EACCES, -1;
    fd = cursor_open (at, path, flags, mode);
    int error = errno;
    step_set_mode (parent, name, status.st_mode, 0);
    return errno = error, fd;
}

/* A file that the command did not read may have been removed since, and a local run would create it again. */
static int open_target (transaction *in, const step *of, const char *path, int flags,
                        struct stat *status)
{
    int fd = open_forced (&in->facts.at, path, flags, 0);
    if (fd < 0 && errno == ENOENT && ((flags & O_APPEND) || (of->is.flags & STEP_IS_WHOLE)))
        fd = open_forced (&in->facts.at, path, flags | O_CREAT, of->is.mode & 0777);
    return fd >= 0 && fstat (fd, status) == 0 && (errno = EEXIST, S_ISREG (status->st_mode))
               ? fd
               : pxi_descriptor_close (fd);
}

static bool flush (const transaction *in, int fd)
{
    return in->redo.head.flags & REDO_IS_DURABLE ? fsync (fd) == 0 : pxi_file_flush (fd);
}

static bool read_whole (int fd, void *to, size_t size, uint64_t offset)
{
    errno = EIO;
    return pxi_file_read_at (fd, to, size, (off_t)offset) == (ssize_t)size;
}

/* ---- appends ---------------------------------------------------------------------------------- */

/* Count the staged bytes that an interrupted append has written. The file had `start` bytes before, and has `size` now.
 * If other lines follow a part of them, all are appended again, so that the command's lines are whole. */
static bool count_appended (transaction *in, const step *of, int staged, uint64_t start,
                            uint64_t size, uint64_t *n)
{
    int fd = cursor_open (&in->facts.at, of->path, O_RDONLY, 0);
    char *file = fd < 0 ? MAP_FAILED : mmap (NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    pxi_descriptor_close (fd);
    if (file == MAP_FAILED)
        return false;
    char *data = mmap (NULL, of->is.size, PROT_READ, MAP_PRIVATE, staged, 0);
    if (data != MAP_FAILED) {
        uint64_t added = size - start;
        if (added < of->is.size)
            *n = memcmp (file + start, data, added) ? 0 : added;
        else
            *n = memmem (file + start, added, data, of->is.size) ? of->is.size : 0;
        munmap (data, of->is.size);
    }
    munmap (file, size);
    return data != MAP_FAILED;
}

static bool append_from (int staged, uint64_t at, uint64_t size, int fd, uint64_t *n_written)
{
    char *bytes = malloc (pxi_min (size, APPEND_MAX));
    while (bytes && at < size) {
        size_t n = pxi_min (size - at, APPEND_MAX);
        ssize_t written = read_whole (staged, bytes, n, at) ? write (fd, bytes, n) : -1;
        if (written <= 0)
            break;
        at += (uint64_t)written;
        *n_written += (uint64_t)written;
    }
    free (bytes);
    return at == size;
}

/* Remove the bytes of a failed append, unless another process has appended too. errno stays. */
static bool take_back (int fd, uint64_t start, uint64_t n_written)
{
    struct stat status;
    int error = errno;
    bool is_back =
        !n_written || (fstat (fd, &status) == 0 && (uint64_t)status.st_size == start + n_written &&
                       ftruncate (fd, (off_t)start) == 0);
    return errno = error, is_back;
}

bool patch_append (transaction *in, const step *of)
{
    redo_head *head = &in->redo.head;
    struct stat status;
    uint64_t n_present = 0, n_written = 0;
    if (!of->is.size)
        return true;
    int staged = area_open (in, of);
    int fd = staged < 0 ? -1 : open_target (in, of, of->path, O_WRONLY | O_APPEND, &status);
    if (fd < 0)
        return pxi_descriptor_close (staged), false;
    uint64_t size = (uint64_t)status.st_size;
    uint64_t start = in->has_rebooted   ? of->is.offset
                     : head->append_end ? head->append_end - 1
                                        : size;
    bool is_done = start >= size || count_appended (in, of, staged, start, size, &n_present);
    if (is_done && !n_present) {
        head->append_end = size + 1;
        is_done = redo_mark (&in->redo, false);
    }
    is_done =
        is_done && append_from (staged, n_present, of->is.size, fd, &n_written) && flush (in, fd);
    if (!is_done && !take_back (fd, size, n_written))
        in->has_destroyed = true;
    pxi_descriptor_close (staged);
    pxi_descriptor_close (fd);
    return is_done;
}

/* ---- patches ---------------------------------------------------------------------------------- */

/* A part of a patch: the new bytes, the old ones, and those that the file has now. Missing bytes are zeros. */
typedef struct chunk {
    uint64_t at; /* from the start of the patch */
    size_t size;
    char new[CHUNK_SIZE], old[CHUNK_SIZE], now[CHUNK_SIZE];
} chunk;

/* Return true if the present content of the file matters. It may be unreadable otherwise. */
static bool compares (const redo_step *is)
{
    return is->old_size || !(is->flags & STEP_IS_WHOLE);
}

/* Read the next chunk in which the patch may change something. Its size is 0 at the end. */
static bool read_chunk (const redo_step *is, int staged, int fd, chunk *to)
{
    uint64_t at = to->at + to->size;
    if (at < is->size) {
        uint64_t old = is->flags & STEP_IS_WHOLE
                           ? find_data (fd, at, is->size)
                           : find_data (staged, is->size + at, 2 * is->size) - is->size;
        at = pxi_min (find_data (staged, at, is->size), old);
    }
    to->at = at;
    to->size = pxi_min (is->size - at, CHUNK_SIZE);
    size_t n_old = pxi_min (to->size, pxi_above (is->old_size, at));
    memset (to->old, 0, to->size);
    memset (to->now, 0, to->size);
    return read_whole (staged, to->new, to->size, at) &&
           read_whole (staged, to->old, n_old, is->size + at) &&
           (!compares (is) ||
            pxi_file_read_at (fd, to->now, to->size, (off_t)(is->offset + at)) >= 0);
}

/* Write the pages of a chunk that differ. A byte that the command did not change keeps its present value, since a local
 * command may be filling another part of the file. */
static bool write_chunk (const redo_step *is, int fd, chunk *from)
{
    if (!compares (is))
        return pxi_file_write_at (fd, from->new, from->size, (off_t)(is->offset + from->at));
    if (!(is->flags & STEP_IS_WHOLE) && memcmp (from->old, from->now, from->size)) {
        for (size_t i = 0; i < from->size; i++)
            from->new[i] = from->new[i] == from->old[i] ? from->now[i] : from->new[i];
    }
    for (size_t first = 0, last; first < from->size; first = last + 1) {
        if (from->new[last = first] == from->now[first])
            continue;
        for (size_t i = first; i < from->size && i < last + PAGE_BYTES; i++)
            last = from->new[i] != from->now[i] ? i : last;
        if (!pxi_file_write_at (fd, from->new + first, last + 1 - first,
                                (off_t)(is->offset + from->at + first)))
            return false;
    }
    return true;
}

/* The file shrinks first and grows last, so an interrupted patch leaves only bytes that patch_is_torn () can check. */
bool patch_apply (transaction *in, const step *of, const char *path)
{
    const redo_step *is = &of->is;
    const off_t end = (off_t)(is->offset + is->size);
    struct stat status;
    chunk *part = calloc (1, sizeof *part);
    int staged = part ? area_open (in, of) : -1;
    int fd =
        staged < 0 ? -1 : open_target (in, of, path, compares (is) ? O_RDWR : O_WRONLY, &status);
    bool is_done = fd >= 0 && (!(is->flags & STEP_RESIZES) || status.st_size < end ||
                               ftruncate (fd, end) == 0);
    in->has_destroyed |= is_done;
    while (is_done && (is_done = read_chunk (is, staged, fd, part)) && part->size)
        is_done = write_chunk (is, fd, part);
    is_done = is_done && fstat (fd, &status) == 0 &&
              (status.st_size >= end || ftruncate (fd, end) == 0) && flush (in, fd);
    pxi_descriptor_close (staged);
    pxi_descriptor_close (fd);
    free (part);
    return is_done;
}

int patch_is_torn (transaction *in, const step *of, const stamp *now)
{
    const redo_step *is = &of->is;
    uint64_t end = is->offset + is->size;
    if (now->inode != is->before.inode || now->size < is->offset + is->old_size ||
        ((is->flags & STEP_RESIZES) && now->size > end))
        return 0;
    chunk *part = calloc (1, sizeof *part);
    int staged = part ? area_open (in, of) : -1;
    int fd = staged < 0 ? -1 : cursor_open (&in->facts.at, of->path, O_RDONLY, 0),
        is_torn = fd < 0 ? -1 : 1;
    while (is_torn > 0 && part->at + part->size < is->size) {
        if (!read_chunk (is, staged, fd, part) ||
            (!compares (is) &&
             pxi_file_read_at (fd, part->now, part->size, (off_t)(is->offset + part->at)) < 0))
            is_torn = -1;
        for (size_t i = 0; is_torn > 0 && i < part->size; i++)
            is_torn = part->now[i] == part->old[i] || part->now[i] == part->new[i] ||
                      (!(is->flags & STEP_IS_WHOLE) && part->old[i] == part->new[i]);
    }
    pxi_descriptor_close (staged);
    pxi_descriptor_close (fd);
    free (part);
    return is_torn;
}
