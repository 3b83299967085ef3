/* Large outputs are sent to the submitter while the command still writes them, so that little is left when it ends.
 *
 * A stream is a copy of one range of a scratch file, which grows at its end. Bytes that were sent leave the extents of
 * their file. If the command overwrites them, they are extents again, which the log puts on top of the stream. The
 * scratch file keeps everything, so giving up a stream only restores its extent. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/worker/root/state.h"

enum {
    FIRST_BYTES = 4 << 20, /* smaller outputs are not worth the round trips */
    NEXT_BYTES = 1 << 20,
    EXTENTS_SEARCHED = 1024, /* a file with more is written at random */
};

static uint64_t threshold (const node *file)
{
    return backing_of (file)->stream.id ? NEXT_BYTES : FIRST_BYTES;
}

void streams_note_write (vroot *in, node *file, size_t size)
{
    stream *of = &backing_of (file)->stream;
    of->n_written += size;
    if (of->n_written >= threshold (file) && !of->in_due.next && !of->is_refused && in->plan.ask &&
        !(file->flags & FILE_IS_UNVALIDATED))
        pxi_list_add_last (&in->due_streams, &of->in_due);
}

static void postpone (node *file)
{
    if (backing_of (file)->stream.in_due.next)
        pxi_list_remove (&backing_of (file)->stream.in_due);
    backing_of (file)->stream.in_due = (pxi_list){0};
    backing_of (file)->stream.n_written = 0;
}

void streams_forget (node *file)
{
    postpone (file);
    backing_of (file)->stream = (stream){0};
}

void streams_drop (vroot *in, node *file)
{
    const stream *of = &backing_of (file)->stream;
    if (of->id) {
        record_add (&in->dropped_streams,
                    &(record){RECORD_REMOVE, .state.inode = of->id, .path = "/"});
        content_add_extent (file, of->begin, of->end);
    }
    streams_forget (file);
    errno = ENOMEM;
    if (file->extents.failed)
        model_fail (&in->model);
}

/* Return the extent in which a stream begins or continues; NULL = none. Only bytes that the submitter's file lacks
 * begin a stream. */
static extent *find_tail (node *file)
{
    if (file->extents.size / sizeof (extent) > EXTENTS_SEARCHED)
        return NULL;
    const stream *of = &backing_of (file)->stream;
    size_t n = content_merge_extents (file);
    for (extent *at = (void *)file->extents.bytes; n--; at++) {
        uint64_t end = pxi_min (at->end, file->state.size);
        if (of->id ? at->begin <= of->end && of->end < end
                   : at->begin >= pxi_min (file->cut, file->base.size) &&
                         at->begin + FIRST_BYTES <= end)
            return at;
    }
    return NULL;
}

/* A hole reads as zeros. */
static void add_bytes (vroot *in, node *file, size_t size, text *to)
{
    const char *buffered = buffer_find (&in->unwritten, file, backing_of (file)->stream.end, size);
    if (buffered || !size) {
        text_add (to, buffered ? buffered : "", size);
        return;
    }
    char *bytes = text_grow (to, size);
    int fd = bytes ? storage_open (in, file) : -1;
    ssize_t n =
        fd < 0 ? -1 : pxi_file_read_at (fd, bytes, size, (off_t)backing_of (file)->stream.end);
    pxi_descriptor_close (fd);
    if (n < 0)
        model_fail (&in->model);
    else
        memset (bytes + n, 0, size - (size_t)n);
}

static void add_chunk (vroot *in, node *file, extent *tail, const char *path, size_t size_max,
                       text *to)
{
    stream *of = &backing_of (file)->stream;
    const extent rewritten = {tail->begin, of->end};
    const uint64_t left = pxi_min (tail->end, file->state.size) - of->end,
                   size = pxi_min (left, size_max);
    record_add_head (to, &(record){RECORD_DATA, .offset = of->end - of->begin,
                                   .state.inode = of->id, .path = path, .size = size});
    add_bytes (in, file, size, to);
    tail->begin = of->end += size;
    if (rewritten.begin < rewritten.end)
        content_add_extent (file, rewritten.begin, rewritten.end);
    if (left - size < (in->is_draining ? 1 : size_max))
        postpone (file);
}

void vroot_drain_streams (vroot *of, bool drains)
{
    of->is_draining = drains;
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes) {
        if (drains && backing_of (at)->stream.id && !backing_of (at)->stream.in_due.next)
            pxi_list_add_last (&of->due_streams, &backing_of (at)->stream.in_due);
    }
}

bool vroot_has_chunk (const vroot *of)
{
    return !of->model.is_aborted && (of->dropped_streams.size || pxi_list_first (&of->due_streams));
}

vroot_chunk vroot_add_chunk (vroot *of, char *const *returns, size_t size_max, text *to)
{
    char path[PATH_MAX];
    if (of->dropped_streams.size) {
        text_add (to, of->dropped_streams.bytes, of->dropped_streams.size);
        of->dropped_streams.size = 0;
        return VROOT_CHUNK;
    }
    node *file = &PXI_LIST_ENTRY (pxi_list_first (&of->due_streams), backing, stream.in_due)->node;
    extent *tail = find_tail (file);
    if (!tail || !tree_path (&of->model, file, NULL, path) ||
        (returns && !log_matches (returns, path))) {
        postpone (file);
        return VROOT_NO_CHUNK;
    }
    bool is_first = !backing_of (file)->stream.id;
    if (is_first) {
        backing_of (file)->stream.id = pxi_system_seed ();
        backing_of (file)->stream.begin = backing_of (file)->stream.end = tail->begin;
    }
    add_chunk (of, file, tail, path, is_first ? 0 : size_max, to);
    return of->model.is_aborted ? VROOT_NO_CHUNK : is_first ? VROOT_FIRST_CHUNK : VROOT_CHUNK;
}

void vroot_refuse_stream (vroot *of, uint64_t id)
{
    PXI_LIST_EACH_OF (node, at, in_model, &of->model.nodes) {
        if (backing_of (at)->stream.id && (!id || backing_of (at)->stream.id == id)) {
            streams_drop (of, at);
            backing_of (at)->stream.is_refused = true;
        }
    }
}
