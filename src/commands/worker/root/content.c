/* The bytes of regular files. A file keeps a prefix on the submitter for as long as the command does not write into it,
 * so an append fetches nothing. */
#include <errno.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

enum { OPEN_FOR_EXEC = 040 /* the kernel's __FMODE_EXEC */ };
enum { FILES_PER_DIRECTORY = 512 /* some file systems search a directory from its start */ };
enum {
    EXTENTS_MAX = 1 << 16 /* of a file in a log; more are joined with the bytes between them */
};

/* Most commands write few files, and need no subdirectory. */
static void name_scratch (const vroot *in, const node *of, char path[PATH_MAX])
{
    unsigned long long number = of->number;
    if (number < FILES_PER_DIRECTORY)
        pxi_format (path, PATH_MAX, "%s/file-%llx", in->scratch, number);
    else
        pxi_format (path, PATH_MAX, "%s/%llx/%llx", in->scratch, number / FILES_PER_DIRECTORY,
                    number);
}

static int open_scratch (vroot *in, const node *of)
{
    char path[PATH_MAX];
    if (!root_make_scratch (in)) {
        root_fail (in);
        return -1;
    }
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
static int keep_scratch (vroot *in, const node *file)
{
    if (in->written != file) {
        close_written (in);
        in->written_fd = open_scratch (in, file);
        in->written = in->written_fd < 0 ? NULL : file;
    }
    return in->written_fd;
}

/* Empty the write buffer. A full disk aborts the command, so it does not matter that its write () has returned. */
static bool flush (vroot *in)
{
    write_buffer *of = &in->unwritten;
    if (!of->file)
        return true;
    int fd = keep_scratch (in, of->file);
    of->file = NULL;
    return fd >= 0 &&
           (pxi_file_write_at (fd, of->bytes, of->size, (off_t)of->begin) || !root_fail (in));
}

int content_scratch (vroot *in, node *of)
{
    return in->unwritten.file != of || flush (in) ? open_scratch (in, of) : -1;
}

/* Return a descriptor with all that was written to a file, which the root owns. -1: the command was aborted. */
static int open_written (vroot *in, node *file)
{
    if (file->staged.path)
        return staging_open (in, file);
    return in->unwritten.file != file || flush (in) ? keep_scratch (in, file) : -1;
}

/* False: errno says why. */
static bool store (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset)
{
    if (!file->staged.path && (buffer_add (in, file, bytes, size, offset) ||
                               (flush (in) && buffer_add (in, file, bytes, size, offset))))
        return true;
    int fd = open_written (in, file);
    return fd >= 0 && pxi_file_write_at (fd, bytes, size, (off_t)offset);
}

void content_close (vroot *in, node *file)
{
    if (file->has_change && !file->closed_ns)
        file->closed_ns = pxi_clock_ns ();
    direct_close (file);
    staging_close (in, file);
}

void content_drop (vroot *in, node *of)
{
    char path[PATH_MAX];
    if (in->written == of)
        close_written (in);
    if (in->unwritten.file == of)
        buffer_release (&in->unwritten);
    if (of->state.n_links)
        streams_forget (of);
    else
        streams_drop (in, of);
    direct_close (of);
    staging_drop (of);
    name_scratch (in, of, path);
    if (of->has_scratch)
        unlink (path);
    of->has_scratch = false;
}

void content_prune (const vroot *in)
{
    char path[PATH_MAX];
    if (!in->has_scratch)
        return;
    for (node at = {.number = pxi_max (in->n_pruned, FILES_PER_DIRECTORY)}; at.number < in->n_nodes;
         at.number += FILES_PER_DIRECTORY) {
        name_scratch (in, &at, path);
        rmdir (dirname (path));
    }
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
    if (!(file->flags & FILE_IS_CHANGEABLE))
        return root_abort_at (in, ABORT_NOT_WRITABLE, file, NULL);
    if (file->state.mode & (S_ISUID | S_ISGID))
        return root_abort_at (in, ABORT_UNSUPPORTED, file, NULL);
    file->state.mtime_ns = file->state.ctime_ns = root_now_ns (in);
    file->sets = SET_WRITTEN;
    refresh_pin_node (in, file);
    refresh_note_write (in, file->fact, file->flags);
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
    /* A disposable file may be replaced or locked unread. The submitter refuses its blocks. */
    if (!(file->flags & (FILE_READS | FILE_IS_DISPOSABLE)))
        return root_abort_at (in, ABORT_NOT_EXPORTED, file, NULL);
    const bool may_be_blind = (file->flags & FILE_WRITES) && looked && looked->n_lookups,
               is_for_lock = (may_be_blind || file->is_published) && !(flags & OPEN_FOR_EXEC) &&
                             appends_is_for_lock (in, flags);
    if (may_be_blind && (is_for_lock || (writes && (flags & (O_TRUNC | O_APPEND)))))
        looked->n_lookups--;
    if (flags & O_APPEND)
        appends_note_open (in, file);
    file->is_lock_target |= is_for_lock;
    refresh_open (in, file);
    if (is_for_lock)
        return 0;
    if ((flags & O_ACCMODE) != O_WRONLY && !(flags & (O_TRUNC | O_APPEND)))
        live_note_read (in, file);
    if ((flags & O_TRUNC) && looked)
        detach (file, looked);
    file->is_read |= (flags & (O_ACCMODE | O_APPEND)) != (O_WRONLY | O_APPEND);
    file->is_input |= !writes && !file->has_change && !file->is_new;
    file->is_read_back |= (flags & O_ACCMODE) != O_WRONLY && !(flags & O_TRUNC) &&
                          (file->has_change || file->is_new) && file->state.size;
    if (!writes && !(flags & OPEN_FOR_EXEC) && !is_library (file->leaf))
        groups_open (in, file);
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
    const char *buffered = buffer_find (&in->unwritten, file, offset + n_kept, *size - n_kept);
    if (buffered) {
        memcpy (to + n_kept, buffered, *size - n_kept);
        return 0;
    }
    int fd = open_written (in, file);
    file->has_scratch = true;
    ssize_t n =
        fd < 0 ? -1 : pxi_file_read_at (fd, to + n_kept, *size - n_kept, (off_t)(offset + n_kept));
    if (n >= 0)
        memset (to + n_kept + n, 0, *size - n_kept - (size_t)n);
    return n < 0 ? staging_fail (in, file) : 0;
}

/* Fetch the part of the prefix from `offset` on into the scratch file. */
static int copy_up (vroot *in, node *file, uint64_t offset)
{
    char *bytes = malloc (BLOCK_BYTES);
    const int fd = open_written (in, file);
    int error = bytes && fd >= 0 ? 0 : root_fail (in);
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

void content_keep_if_unnamed (vroot *in, node *file)
{
    char path[PATH_MAX];
    if (!file->n_open || !file->is_read || !file->kept || !S_ISREG (file->state.mode) ||
        tree_path (in, file, NULL, path))
        return;
    file->has_scratch = true;
    copy_up (in, file, 0);
}

static int by_begin (const void *one, const void *other)
{
    uint64_t left = ((const extent *)one)->begin, right = ((const extent *)other)->begin;
    return (left > right) - (left < right);
}

size_t content_merge_extents (node *file)
{
    extent *all = (void *)file->extents.bytes;
    size_t n = file->extents.size / sizeof *all;
    if (n < 2)
        return n;
    qsort (all, n, sizeof *all, by_begin);
    do {
        size_t last = 0;
        for (size_t i = 1; i < n; i++) {
            if (all[i].begin <= all[last].end + file->gap)
                all[last].end = pxi_max (all[last].end, all[i].end);
            else
                all[++last] = all[i];
        }
        n = last + 1;
        file->gap = n > EXTENTS_MAX ? 8 * (file->gap + 1) : file->gap;
    } while (n > EXTENTS_MAX);
    file->extents.size = n * sizeof *all;
    return n;
}

void content_add_extent (node *file, uint64_t begin, uint64_t end)
{
    text *all = &file->extents;
    extent *last = all->size ? (extent *)(void *)(all->bytes + all->size) - 1 : NULL;
    if (last && begin >= last->begin && begin <= last->end + file->gap)
        last->end = pxi_max (last->end, end);
    else
        text_add (all, (const char *)&(extent){begin, end}, sizeof *last);
    if (all->size > 2 * EXTENTS_MAX * sizeof *last)
        content_merge_extents (file);
}

/* The kernel writes whole pages of a mapping. Other processes may store into the same pages on the submitter, even
 * during the commit, so only the bytes that differ count as written. Such a store may not show in the file's state. */
static int add_stores (vroot *in, node *file, const char *pages, size_t size, uint64_t offset)
{
    char *old = malloc (size + 1);
    int error = old ? content_read (in, file, old, &size, offset) : root_fail (in);
    for (size_t at = 0; old && !error && at < size; at++) {
        size_t begin = at;
        while (at < size && old[at] != pages[at])
            at++;
        if (at > begin)
            content_add_extent (file, offset + begin, offset + at);
    }
    free (old);
    file->flags |= FILE_IS_RACY;
    return error;
}

int content_write (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset,
                   write_kind kind)
{
    int error = touch (in, file);
    if (!error)
        staging_begin (in, file, offset + size);
    if (error || in->is_aborted)
        return EIO;
    appends_note_write (in, file, bytes, size);
    file->has_scratch = true;
    file->only_appends &= kind == WRITING_AT_END && offset == file->state.size;
    if (!file->only_appends && file->cut)
        tree_observe (file, 0);
    if (offset < file->kept)
        error = copy_up (in, file, offset - offset % BLOCK_BYTES);
    if (!error && kind == WRITING_PAGES && offset < file->cut)
        error = add_stores (in, file, bytes, size, offset);
    else
        content_add_extent (file, offset, offset + size);
    errno = ENOMEM;
    if (!error && (file->extents.failed || !store (in, file, bytes, size, offset)))
        error = staging_fail (in, file);
    if (!file->staged.path)
        streams_note_write (in, file, size);
    file->dirty = pxi_min (file->dirty, offset);
    file->state.size = pxi_max (file->state.size, offset + size);
    return error;
}

/* Blocks of zeros are left alone, so the holes that `cp` punches into a sparse copy stay holes. */
int content_zero (vroot *in, node *file, uint64_t offset, uint64_t end)
{
    char *bytes = calloc (1, BLOCK_BYTES);
    if (!bytes)
        return root_fail (in);
    int error = 0;
    end = pxi_min (end, file->state.size);
    for (size_t n; !error && offset < end; offset += n) {
        n = pxi_min (end - offset, BLOCK_BYTES);
        error = content_read (in, file, bytes, &n, offset);
        if (!error && (*bytes || memcmp (bytes, bytes + 1, n - 1)))
            error = content_write (in, file, memset (bytes, 0, n), n, offset, WRITING_BYTES);
    }
    free (bytes);
    return error;
}

int content_resize (vroot *in, node *file, uint64_t size)
{
    int error = touch (in, file);
    int fd = error || !file->has_scratch ? -1 : open_written (in, file);
    if (fd >= 0 && size < file->state.size && ftruncate (fd, (off_t)size) != 0)
        staging_fail (in, file);
    if (!file->n_open)
        staging_close (in, file);
    if (size && file->cut)
        tree_observe (file, 0);
    if (size < file->stream.end)
        streams_drop (in, file);
    file->only_appends = false;
    file->was_rewritten |= !size;
    file->cut = pxi_min (file->cut, pxi_min (size, file->state.size));
    file->kept = pxi_min (file->kept, size);
    file->state.size = size;
    return in->is_aborted ? EIO : 0;
}

/* A block that still begins on the submitter was only appended to or cut, and gets no checksum. */
void content_renew_sums (vroot *in, node *file)
{
    if (!(file->flags & FILE_IS_RACY) || !file->is_read)
        return;
    char *block = malloc (BLOCK_BYTES);
    if (file->cut != NOWHERE || file->state.size > file->base.size)
        content_add_extent (file, pxi_min (file->cut, file->base.size), file->state.size);
    size_t n = content_merge_extents (file);
    const extent *all = (const void *)file->extents.bytes;
    for (uint64_t i = 0, at = 0; i < n; i++) {
        for (at = pxi_max (at, all[i].begin - all[i].begin % BLOCK_BYTES); at < all[i].end;
             at += BLOCK_BYTES) {
            size_t size = BLOCK_BYTES;
            bool is_known = block && at >= file->kept && !content_read (in, file, block, &size, at);
            blocks_set_sum (in, file, at, is_known ? pxi_checksum (block, size) : 0);
        }
    }
    free (block);
}
