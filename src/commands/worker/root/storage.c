/* The bytes of a root's regular files. A file has its first `kept` bytes on the submitter, and the rest in a scratch
 * file on this host, or in a staged file. The latest writes may still be in the write buffer. */
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/host/locks.h"
#include "commands/worker/root/state.h"

enum { FILES_PER_DIRECTORY = 512 /* some file systems search a directory from its start */ };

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
        model_fail (&in->model);
        return -1;
    }
    name_scratch (in, of, path);
    int fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0 && errno == ENOENT && mkdir (dirname (strdupa (path)), S_IRWXU) == 0)
        fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        model_fail (&in->model);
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
    return fd >= 0 && (pxi_file_write_at (fd, of->bytes, of->size, (off_t)of->begin) ||
                       !model_fail (&in->model));
}

int storage_open (vroot *in, node *of)
{
    return in->unwritten.file != of || flush (in) ? open_scratch (in, of) : -1;
}

/* Return a descriptor with all that was written to a file, which the root owns. -1: the command was aborted. */
static int open_written (vroot *in, node *file)
{
    if (backing_of (file)->staged.path)
        return staging_open (in, file);
    return in->unwritten.file != file || flush (in) ? keep_scratch (in, file) : -1;
}

/* False: errno says why. */
static bool store (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset)
{
    if (!backing_of (file)->staged.path &&
        (buffer_add (in, file, bytes, size, offset) ||
         (flush (in) && buffer_add (in, file, bytes, size, offset))))
        return true;
    int fd = open_written (in, file);
    return fd >= 0 && pxi_file_write_at (fd, bytes, size, (off_t)offset);
}

void storage_close (vroot *in, node *file)
{
    direct_close (file);
    staging_close (in, file);
}

static void drop (vroot *in, node *of)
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

void storage_prune (const vroot *in)
{
    char path[PATH_MAX];
    if (!in->has_scratch)
        return;
    for (node at = {.number = pxi_max (in->model.n_pruned, FILES_PER_DIRECTORY)};
         at.number < in->model.n_nodes; at.number += FILES_PER_DIRECTORY) {
        name_scratch (in, &at, path);
        rmdir (dirname (path));
    }
}

/* ---- the feeder ------------------------------------------------------------------------------- */

int storage_read (file_model *model, node *file, char *to, size_t size, uint64_t offset)
{
    vroot *in = root_of_model (model);
    const size_t n_kept = pxi_min (size, pxi_above (file->kept, offset));
    const int error = n_kept ? blocks_read (in, file, to, n_kept, offset) : 0;
    if (error || n_kept == size)
        return error;
    const char *buffered = buffer_find (&in->unwritten, file, offset + n_kept, size - n_kept);
    if (buffered) {
        memcpy (to + n_kept, buffered, size - n_kept);
        return 0;
    }
    const int fd = open_written (in, file);
    file->has_scratch = true;
    const ssize_t n =
        fd < 0 ? -1 : pxi_file_read_at (fd, to + n_kept, size - n_kept, (off_t)(offset + n_kept));
    if (n >= 0)
        memset (to + n_kept + n, 0, size - n_kept - (size_t)n);
    return n < 0 ? staging_fail (in, file) : 0;
}

int storage_write (file_model *model, node *file, const char *bytes, size_t size, uint64_t offset)
{
    vroot *in = root_of_model (model);
    staging_begin (in, file, offset + size);
    if (model->is_aborted)
        return EIO;
    if (!store (in, file, bytes, size, offset))
        return staging_fail (in, file);
    if (!backing_of (file)->staged.path)
        streams_note_write (in, file, size);
    return 0;
}

void storage_truncate (file_model *model, node *file, uint64_t size)
{
    vroot *in = root_of_model (model);
    const int fd = file->has_scratch ? open_written (in, file) : -1;
    if (fd >= 0 && size < file->state.size && ftruncate (fd, (off_t)size) != 0)
        staging_fail (in, file);
    if (!file->n_open)
        staging_close (in, file);
    if (size < backing_of (file)->stream.end)
        streams_drop (in, file);
}

int storage_copy_up (file_model *model, node *file, uint64_t offset)
{
    vroot *in = root_of_model (model);
    char *bytes = malloc (BLOCK_BYTES);
    const int fd = open_written (in, file);
    int error = bytes && fd >= 0 ? 0 : model_fail (model);
    for (uint64_t at = offset, n; !error && at < file->kept; at += n) {
        n = pxi_min (file->kept - at, BLOCK_BYTES - at % BLOCK_BYTES);
        error = blocks_read (in, file, bytes, n, at);
        if (!error && !pxi_file_write_at (fd, bytes, n, (off_t)at))
            error = model_fail (model);
    }
    free (bytes);
    return error;
}

/* The scratch files of freed nodes are removed with their directory. */
void storage_release (file_model *model, node *of, node_event event)
{
    switch (event) {
    case NODE_IS_COMMITTED:
        streams_forget (of);
        break;
    case NODE_IS_UNUSED:
        drop (root_of_model (model), of);
        break;
    case NODE_IS_FREED:
        direct_close (of);
        staging_drop (of);
    }
}

/* Each owner locks a descriptor of its own on the scratch file, so this host's kernel decides. */
int storage_lock (file_model *model, node *file, int *handle, lock_request *asked)
{
    if (!asked) {
        *handle = pxi_descriptor_close (*handle);
        return 0;
    }
    if (*handle < 0)
        *handle = storage_open (root_of_model (model), file);
    return *handle < 0 ? EIO : lock_request_apply (*handle, asked);
}
