/* A large new file whose destination is on a shared file system is written there, into a directory that the submitter
 * provides (files/staging.h). The log only names the file, and the commit renames it into place.
 *
 * From then on the file is the user's. So a node that is still needed after its log gets a copy in its scratch file. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

enum { STAGED_MIN = 64 << 10 /* bytes; a smaller file costs less in the log */ };

int staging_fail (vroot *in, const node *file)
{
    const int error = errno;
    if (!backing_of (file)->staged.path)
        return model_fail (&in->model);
    /* The submitter removes the directory when another attempt has finished. */
    if (!in->model.is_aborted && error != ENOENT && error != ESTALE)
        in->model.error = error;
    return model_abort_at (&in->model, ABORT_CHANGED, file, NULL);
}

/* ---- the directory ---------------------------------------------------------------------------- */

static bool is_shared (const vroot *in, const node *directory)
{
    return directory && directory->origin && !directory->is_of_host &&
           mounts_has_directory (in->plan.mounts, directory->origin, &directory->base);
}

/* Return the staging directory for a file at this path; NULL = there is none. */
static const char *find_directory (vroot *in, const node *file, const char *path)
{
    char key[32];
    record_reader reply;
    record told;
    const node *top = file->parent;
    while (top && (!top->origin || !top->base.inode))
        top = top->parent;
    if (!is_shared (in, top))
        return NULL;
    pxi_format (key, sizeof key, "%" PRIx64, top->base.device);
    char *directory = table_find (&in->staging, key);
    if (directory || !(directory = table_get (&in->staging, key, PATH_MAX)))
        return directory && *directory ? directory : NULL;
    while (top->parent && top->parent->base.device == top->base.device &&
           is_shared (in, top->parent))
        top = top->parent;
    text request = {0};
    record_add (&request, &(record){RECORD_WANT_STAGING, .state = top->base, .path = path,
                                    .bytes = top->origin, .size = strlen (top->origin) + 1});
    if (model_ask (&in->model, &request, &reply) && record_next (&reply, &told) &&
        told.kind == RECORD_STAGING)
        strcpy (directory, told.path);
    free (request.bytes);
    return *directory ? directory : NULL;
}

/* ---- staged files ----------------------------------------------------------------------------- */

/* Holes stay holes. */
static bool copy_content (int from, int to)
{
    off_t at = 0, end;
    while ((at = lseek (from, at, SEEK_DATA)) >= 0 && (end = lseek (from, at, SEEK_HOLE)) > at) {
        if (lseek (to, at, SEEK_SET) < 0 || !pxi_file_copy (from, at, end - at, to))
            return false;
        at = end;
    }
    return errno == ENXIO;
}

static void forget (node *file)
{
    if (backing_of (file)->staged.fd)
        pxi_descriptor_close (backing_of (file)->staged.fd);
    if (backing_of (file)->staged.path && !backing_of (file)->staged.is_handed_over)
        unlink (backing_of (file)->staged.path);
    free (backing_of (file)->staged.path);
    backing_of (file)->staged = (staged_file){.is_tried = true};
}

void staging_drop (node *file)
{
    forget (file);
    backing_of (file)->staged.is_tried = false;
}

void staging_begin (vroot *in, node *file, uint64_t end)
{
    char path[PATH_MAX];
    if (!in->plan.mounts || end < STAGED_MIN || backing_of (file)->staged.is_tried || file->kept ||
        (!file->is_new && file->cut) || backing_of (file)->stream.id ||
        (file->flags & FILE_IS_UNVALIDATED))
        return;
    backing_of (file)->staged.is_tried = true;
    const char *directory =
        tree_path (&in->model, file, NULL, path) ? find_directory (in, file, path) : NULL;
    if (!directory)
        return;
    pxi_format (path, sizeof path, "%s/%" PRIx64, directory, pxi_system_seed ());
    int fd = open (path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        return;
    backing_of (file)->staged = (staged_file){.path = strdup (path), .fd = fd, .is_tried = true};
    int scratch = storage_open (in, file);
    if (scratch < 0 || !backing_of (file)->staged.path || !copy_content (scratch, fd) ||
        ftruncate (scratch, 0) != 0) {
        unlink (path);
        forget (file);
    }
    pxi_descriptor_close (scratch);
}

/* NFS flushes a file whenever one of its descriptors is closed, so there is only one. */
int staging_open (vroot *in, node *file)
{
    if (!backing_of (file)->staged.fd) {
        int fd = open (backing_of (file)->staged.path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
        if (fd < 0)
            return staging_fail (in, file), -1;
        backing_of (file)->staged.fd = fd;
    }
    return backing_of (file)->staged.fd;
}

/* NFS may report a full disk only now. */
void staging_close (vroot *in, node *file)
{
    if (backing_of (file)->staged.fd && close (backing_of (file)->staged.fd) != 0)
        staging_fail (in, file);
    backing_of (file)->staged.fd = 0;
}

void staging_copy_back (vroot *in, node *file)
{
    if (!backing_of (file)->staged.path)
        return;
    int from = staging_open (in, file), scratch = from < 0 ? -1 : storage_open (in, file);
    if (scratch >= 0 && !copy_content (from, scratch))
        model_fail (&in->model);
    pxi_descriptor_close (scratch);
}

void staging_hand_over (vroot *in, node *file, text *log)
{
    int fd = staging_open (in, file);
    if (fd >= 0 &&
        (ftruncate (fd, (off_t)file->state.size) != 0 || (in->model.has_synced && fsync (fd) != 0)))
        staging_fail (in, file);
    staging_close (in, file);
    backing_of (file)->staged.is_handed_over = !in->model.is_aborted;
    record_add (log, &(record){RECORD_DATA, DATA_IS_STAGED, .state.size = file->state.size,
                               .path = backing_of (file)->staged.path});
}
