/* The log of a root as a file: the records of the file model, with the bytes of each written file. */
#include <errno.h>
#include <stdlib.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/worker/log_writer.h"
#include "commands/worker/root/state.h"

enum { FLUSH_BYTES = 1 << 18 };

static void add (log_writer *by, const record *added)
{
    record_add (&by->sink.records, added);
    if (by->sink.records.size >= FLUSH_BYTES)
        log_writer_flush (by);
}

/* Holes are left out. */
static void add_extent (log_writer *by, int fd, const extent *written)
{
    char few[4096];
    off_t at = (off_t)written->begin, end;
    record data = {RECORD_DATA,    0,
                   written->begin, .path = "/",
                   .bytes = few,   .size = written->end - written->begin};
    if (data.size <= sizeof few &&
        pxi_file_read_at (fd, few, data.size, at) == (ssize_t)data.size) {
        add (by, &data);
        return;
    }
    while (!by->has_failed && (at = lseek (fd, at, SEEK_DATA)) >= 0 &&
           (uint64_t)at < written->end && (end = lseek (fd, at, SEEK_HOLE)) > at) {
        data.offset = (uint64_t)at;
        data.size = pxi_min ((uint64_t)end, written->end) - data.offset;
        record_add_head (&by->sink.records, &data);
        log_writer_flush (by);
        by->has_failed = by->has_failed || !pxi_file_copy (fd, at, (off_t)data.size, by->fd);
        at = end;
    }
}

/* Add an extent if the write buffer has it. */
static bool add_buffered (log_writer *by, const node *file, const extent *written)
{
    const uint64_t size = written->end - written->begin;
    const char *bytes =
        buffer_find (&root_of_model (by->model)->unwritten, file, written->begin, size);
    if (!bytes)
        return false;
    record_add_head (&by->sink.records,
                     &(record){RECORD_DATA, .offset = written->begin, .path = "/", .size = size});
    if (by->sink.records.size + size < FLUSH_BYTES) {
        text_add (&by->sink.records, bytes, size);
    } else {
        log_writer_flush (by);
        by->has_failed = by->has_failed || !pxi_file_write (by->fd, bytes, size);
    }
    return true;
}

static void add_content (log_sink *to, node *file)
{
    log_writer *by = (log_writer *)to;
    if (backing_of (file)->staged.path) {
        staging_hand_over (root_of_model (by->model), file, &by->sink.records);
        return;
    }
    size_t n = content_merge_extents (file);
    const extent *all = (const void *)file->extents.bytes;
    int fd = -1;
    if (backing_of (file)->stream.end > backing_of (file)->stream.begin)
        add (by,
             &(record){RECORD_DATA,
                       DATA_IS_STREAMED,
                       backing_of (file)->stream.begin,
                       {.inode = backing_of (file)->stream.id,
                        .size = backing_of (file)->stream.end - backing_of (file)->stream.begin},
                       .path = "/"});
    for (size_t i = 0; file->has_scratch && i < n && !by->model->is_aborted; i++) {
        if (all[i].begin == all[i].end || add_buffered (by, file, &all[i]))
            continue;
        fd = fd < 0 ? storage_open (root_of_model (by->model), file) : fd;
        if (fd >= 0)
            add_extent (by, fd, &all[i]);
    }
    by->has_failed |= by->model->is_aborted;
    pxi_descriptor_close (fd);
}

/* The commit takes the staged files that a log names, and the submitter removes all others. So keep the content of
 * those that the command may use afterwards: the selected ones, or else those that outlast the transaction. */
static void copy_staged_back (vroot *of, bool only_selected)
{
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes) {
        if (only_selected ? at->is_selected : at->n_open || (at->flags & FILE_IS_DISPOSABLE))
            staging_copy_back (of, at);
    }
}

bool vroot_write_live_log (vroot *of, int fd)
{
    log_writer by = {.sink.add_content = add_content, .model = &of->model, .fd = fd};
    copy_staged_back (of, true);
    log_add_live (&of->model, &by.sink);
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes) {
        if (at->is_selected)
            staging_drop (at);
    }
    log_writer_flush (&by);
    free (by.sink.records.bytes);
    return !by.has_failed && !of->model.is_aborted;
}

bool vroot_write_log (vroot *of, char *const *returns, int fd)
{
    log_writer by = {.sink.add_content = add_content, .model = &of->model, .fd = fd};
    writeback_run (of);
    /* The kernel reports a close () after it has returned. Unnoticed, the file would be in the next read set. */
    if (of->plan.is_persistent)
        fuse_serve_pending (of);
    log_conclude (&of->model);
    if (!of->model.is_aborted && of->plan.is_persistent)
        copy_staged_back (of, false);
    const bool is_written = log_writer_write (&by, returns);
    const int error = errno;
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes)
        staging_drop (at);
    errno = error;
    return is_written;
}
