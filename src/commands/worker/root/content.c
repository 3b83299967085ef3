/* The bytes of regular files. A file keeps a prefix on the submitter for as long as the command does not write into it,
 * so an append fetches nothing. */
#include <errno.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

enum { OPEN_FOR_EXEC = 040 /* the kernel's __FMODE_EXEC */ };
enum { FILES_PER_DIRECTORY = 512 /* some file systems search a directory from its start */ };

static void name_scratch (const vroot *in, const node *of, char path[PATH_MAX])
{
    pxi_format (path, PATH_MAX, "%s/%llx/%llx", in->scratch,
                (unsigned long long)of->number / FILES_PER_DIRECTORY,
                (unsigned long long)of->number);
}

int content_scratch (vroot *in, node *of)
{
    char path[PATH_MAX];
    name_scratch (in, of, path);
    int fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0 && errno == ENOENT && mkdir (dirname (strdupa (path)), S_IRWXU) == 0)
        fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        root_fail (in);
    return fd;
}

static void close_written (vroot *in)
{
    if (in->written)
        pxi_descriptor_close (in->written_fd);
    in->written = NULL;
}

/* Programs write a file in many small pieces, so its descriptor is kept. -1: the command was aborted. */
static int open_written (vroot *in, node *file)
{
    if (in->written != file) {
        close_written (in);
        in->written_fd = content_scratch (in, file);
        in->written = in->written_fd < 0 ? NULL : file;
    }
    return in->written_fd;
}

void content_drop (vroot *in, node *of)
{
    char path[PATH_MAX];
    if (in->written == of)
        close_written (in);
    name_scratch (in, of, path);
    if (of->has_scratch)
        unlink (path);
    of->has_scratch = false;
}

/* The step of the log comes at the open (), when the file is sure to be writable. It gets the final content. It never
 * creates a file that is gone by then: the command might not have, or with another mode. */
static int begin_change (vroot *in, node *file)
{
    bool had_change = file->has_change;
    file->has_change = true;
    return had_change ? 0 : tree_change (in, file, RECORD_WRITE, 0);
}

static int touch (vroot *in, node *file)
{
    if (!(file->flags & (FILE_WRITES | FILE_IS_CACHE)))
        return root_abort_at (in, ABORT_NOT_WRITABLE, file, NULL);
    if (file->state.mode & (S_ISUID | S_ISGID))
        return root_abort_at (in, ABORT_UNSUPPORTED, file, NULL);
    file->state.mtime_ns = file->state.ctime_ns = root_now_ns (in);
    file->sets = SET_WRITTEN;
    return begin_change (in, file);
}

/* The name no longer shows anything of the submitter's file, so further lookups do not count. */
static void detach (node *file, fact *replaced)
{
    name *entry = file->parent ? table_find (&file->parent->names, file->leaf) : NULL;
    if (entry && entry->fact == replaced && file->state.n_links == 1)
        entry->fact = NULL;
}

static bool is_library (const char *leaf)
{
    return leaf && (!fnmatch ("*.so", leaf, 0) || !fnmatch ("*.so.[0-9]*", leaf, 0));
}

int content_open (vroot *in, node *file, int flags)
{
    bool writes = (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC);
    uint32_t rights = (flags & OPEN_FOR_EXEC             ? FILE_MAY_EXECUTE
                       : (flags & O_ACCMODE) != O_WRONLY ? FILE_MAY_READ
                                                         : 0) |
                      (writes ? FILE_MAY_WRITE : 0);
    fact *looked = file->tentative;
    file->tentative = NULL;
    if (file->is_retired)
        return ESTALE; /* the kernel looks the name up again */
    if (rights & ~file->flags)
        return EACCES;
    if (!(file->flags & FILE_READS))
        return root_abort_at (in, ABORT_NOT_EXPORTED, file, NULL);
    if (writes && (flags & (O_TRUNC | O_APPEND)) && (file->flags & FILE_WRITES) && looked &&
        looked->n_lookups)
        looked->n_lookups--;
    if ((flags & O_TRUNC) && looked)
        detach (file, looked);
    file->is_read |= (flags & (O_ACCMODE | O_APPEND)) != (O_WRONLY | O_APPEND);
    file->is_code |= (flags & OPEN_FOR_EXEC) || is_library (file->leaf);
    return flags & O_TRUNC ? content_resize (in, file, 0) : writes ? begin_change (in, file) : 0;
}

int content_read (vroot *in, node *file, char *to, size_t *size, uint64_t offset)
{
    *size = pxi_min (*size, pxi_above (file->state.size, offset));
    size_t n_kept = pxi_min (*size, pxi_above (file->kept, offset));
    if (file->cut)
        tree_observe (file, n_kept ? SAW_CONTENT : 0);
    int error = n_kept ? blocks_read (in, file, to, n_kept, offset) : 0;
    if (error || n_kept == *size)
        return error;
    int fd = content_scratch (in, file);
    file->has_scratch = true;
    ssize_t n =
        fd < 0 ? -1 : pxi_file_read_at (fd, to + n_kept, *size - n_kept, (off_t)(offset + n_kept));
    pxi_descriptor_close (fd);
    if (n >= 0)
        memset (to + n_kept + n, 0, *size - n_kept - (size_t)n);
    return n < 0 ? root_fail (in) : 0;
}

/* Fetch the part of the prefix from `offset` on into the scratch file. */
static int copy_up (vroot *in, node *file, int fd, uint64_t offset)
{
    char *bytes = malloc (BLOCK_BYTES);
    int error = bytes ? 0 : root_fail (in);
    for (uint64_t at = offset, n; !error && at < file->kept; at += n) {
        n = pxi_min (file->kept - at, BLOCK_BYTES - at % BLOCK_BYTES);
        error = blocks_read (in, file, bytes, n, at);
        if (!error && !pxi_file_write_at (fd, bytes, n, (off_t)at))
            error = root_fail (in);
    }
    free (bytes);
    file->kept = offset;
    return error;
}

int content_write (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset,
                   bool appends)
{
    int error = touch (in, file), fd = error ? -1 : open_written (in, file);
    if (fd < 0)
        return EIO;
    file->has_scratch = true;
    file->only_appends &= appends && offset == file->state.size;
    if (!file->only_appends && file->cut)
        tree_observe (file, 0);
    if (offset < file->kept)
        error = copy_up (in, file, fd, offset);
    if (!error && !pxi_file_write_at (fd, bytes, size, (off_t)offset))
        error = root_fail (in);
    file->dirty = pxi_min (file->dirty, offset);
    file->state.size = pxi_max (file->state.size, offset + size);
    return error;
}

int content_resize (vroot *in, node *file, uint64_t size)
{
    int error = touch (in, file);
    int fd = error || !file->has_scratch ? -1 : content_scratch (in, file);
    if (fd >= 0 && size < file->state.size && ftruncate (fd, (off_t)size) != 0)
        root_fail (in);
    pxi_descriptor_close (fd);
    if (size && file->cut)
        tree_observe (file, 0);
    file->only_appends = false;
    file->cut = pxi_min (file->cut, pxi_min (size, file->state.size));
    file->kept = pxi_min (file->kept, size);
    file->state.size = size;
    return in->is_aborted ? EIO : 0;
}
