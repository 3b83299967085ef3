/* Opening, reading and writing regular files. The model keeps their sizes and the ranges that were written, and the
 * feeder keeps their bytes. A file keeps a prefix on the submitter for as long as the command does not write into it,
 * so an append fetches nothing. */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/number.h"
#include "commands/worker/model/state.h"

/* Checksums show that a file whose ctime has changed still has the same content. Each later validation reads it. */
#define SUMMED_BYTES_MAX (UINT64_C (64) << 20)

enum { OPEN_FOR_EXEC = 040 /* the kernel's __FMODE_EXEC */ };
enum {
    EXTENTS_MAX = 1 << 16 /* of a file in a log; more are joined with the bytes between them */
};

/* The step of the log comes at the open (), when the file is sure to be writable. It gets the final content. It never
 * creates a file that is gone by then: the command might not have, or with another mode. */
static int begin_change (file_model *in, node *file)
{
    bool had_change = file->has_change;
    file->has_change = true;
    return had_change ? 0 : tree_change (in, file, RECORD_WRITE, 0);
}

static int touch (file_model *in, node *file)
{
    if (!(file->flags & FILE_IS_CHANGEABLE))
        return model_abort_at (in, ABORT_NOT_WRITABLE, file, NULL);
    if (file->state.mode & (S_ISUID | S_ISGID))
        return model_abort_at (in, ABORT_UNSUPPORTED, file, NULL);
    file->state.mtime_ns = file->state.ctime_ns = model_stamp_ns (in);
    file->sets = SET_WRITTEN;
    refresh_pin_node (in, file);
    refresh_note_write (in, file->fact, file->flags);
    return begin_change (in, file);
}

/* The name no longer shows anything of the submitter's file, so further lookups do not count. */
static void detach (node *file, fact *replaced)
{
    dentry *entry = file->parent ? table_find (&file->parent->names, file->leaf) : NULL;
    if (entry && entry->fact == replaced && file->state.n_links == 1)
        entry->fact = NULL;
}

static bool is_library (const char *leaf)
{
    return leaf && (!fnmatch ("*.so", leaf, 0) || !fnmatch ("*.so.[0-9]*", leaf, 0));
}

int content_open (file_model *in, node *file, int flags)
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
        return model_abort_at (in, ABORT_NOT_EXPORTED, file, NULL);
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
    const int error = flags & O_TRUNC ? content_resize (in, file, 0)
                      : writes        ? begin_change (in, file)
                                      : 0;
    if ((flags & (O_ACCMODE | O_APPEND)) == (O_RDWR | O_APPEND))
        tree_observe (file, 0);
    return error;
}

int content_create (file_model *in, node *parent, const char *leaf, mode_t mode, int flags,
                    node **made)
{
    if (mode & (S_ISUID | S_ISGID))
        return model_abort_at (in, ABORT_UNSUPPORTED, parent, leaf);
    const int error =
        tree_make (in, parent, leaf, mode, NULL,
                   appends_is_for_lock (in, flags) ? O_WRONLY | O_APPEND : flags, made);
    if (!error)
        appends_note_open (in, *made);
    return error;
}

bool content_note_opened (node *file, int flags)
{
    const bool is_mappable = (flags & O_ACCMODE) == O_RDWR;
    file->n_open++;
    file->n_mappable += is_mappable;
    return is_mappable;
}

void content_close (file_model *in, node *file, bool is_mappable)
{
    PXI_ASSERT (file->n_open > 0);
    PXI_ASSERT (file->n_mappable >= is_mappable);
    file->n_mappable -= is_mappable;
    if (--file->n_open)
        return;
    locks_release (in, file, LOCKS_ANY_OWNER);
    refresh_close (in, file);
    if (file->has_change && !file->closed_ns)
        file->closed_ns = in->feeder->now_ns ();
    in->live.has_closed |= file->is_selected;
    if (!file->state.n_links)
        in->feeder->release (in, file, NODE_IS_UNUSED);
}

bool content_may_be_dirty (const node *of)
{
    return of->n_mappable && of->state.n_links;
}

int content_read (file_model *in, node *file, char *to, size_t *size, uint64_t offset)
{
    *size = pxi_min (*size, pxi_above (file->state.size, offset));
    if (file->cut)
        tree_observe (file, *size && offset < file->kept ? SAW_CONTENT : 0);
    return in->feeder->read (in, file, to, *size, offset);
}

/* Fetch the part of the prefix from `offset` on. */
static int copy_up (file_model *in, node *file, uint64_t offset)
{
    PXI_ASSERT (offset < file->kept);
    const int error = in->feeder->copy_up (in, file, offset);
    file->kept = offset;
    return error;
}

void content_keep_if_unnamed (file_model *in, node *file)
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
static int add_stores (file_model *in, node *file, const char *pages, size_t size, uint64_t offset)
{
    char *old = malloc (size + 1);
    int error = old ? content_read (in, file, old, &size, offset) : model_fail (in);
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

int content_write (file_model *in, node *file, const char *bytes, size_t size, uint64_t offset,
                   write_kind kind)
{
    int error = touch (in, file);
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
    if (!error)
        error = file->extents.failed ? model_fail (in)
                                     : in->feeder->write (in, file, bytes, size, offset);
    file->dirty = pxi_min (file->dirty, offset);
    file->state.size = pxi_max (file->state.size, offset + size);
    return error;
}

/* Blocks of zeros are left alone, so the holes that `cp` punches into a sparse copy stay holes. */
int content_zero (file_model *in, node *file, uint64_t offset, uint64_t end)
{
    char *bytes = calloc (1, BLOCK_BYTES);
    if (!bytes)
        return model_fail (in);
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

int content_resize (file_model *in, node *file, uint64_t size)
{
    if (touch (in, file))
        return EIO;
    in->feeder->truncate (in, file, size);
    if (size && file->cut)
        tree_observe (file, 0);
    file->only_appends = false;
    file->was_rewritten |= !size;
    file->cut = pxi_min (file->cut, pxi_min (size, file->state.size));
    file->kept = pxi_min (file->kept, size);
    file->state.size = size;
    return in->is_aborted ? EIO : 0;
}

bool content_is_summed (const node *file)
{
    return (file->flags & FILE_IS_RACY) ||
           (file->fact && file->fact->file == file && file->base.size <= SUMMED_BYTES_MAX);
}

void content_set_sum (file_model *in, node *file, uint64_t offset, uint64_t sum)
{
    size_t at = offset / BLOCK_BYTES * sizeof sum;
    while (file->sums.size <= at && !file->sums.failed)
        text_add (&file->sums, (const char *)&(uint64_t){0}, sizeof sum);
    if (file->sums.failed)
        model_fail (in);
    else
        memcpy (file->sums.bytes + at, &sum, sizeof sum);
}

/* A block that still begins on the submitter was only appended to or cut, and gets no checksum. */
void content_renew_sums (file_model *in, node *file)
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
            content_set_sum (in, file, at, is_known ? pxi_checksum (block, size) : 0);
        }
    }
    free (block);
}
