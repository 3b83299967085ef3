#include "commands/files/inbox.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/files/unnamed.h"
#include "commands/protocol/outputs.h"

static const char *temporary_directory (void)
{
    const char *set = getenv ("TMPDIR");
    return set && *set ? set : "/tmp";
}

/* ---- the file system of a chunk --------------------------------------------------------------- */

/* NFS may report a full disk only when the file is closed. */
static bool close_file (upload *of)
{
    bool is_written = of->fd < 0 || close (of->fd) == 0;
    of->fd = -1;
    return is_written;
}

/* A writable file may be on a file system where the user can create none. */
static bool choose_file (upload *of, const exports *command, const char *path)
{
    char directory[PATH_MAX];
    dev_t device = unnamed_find_directory (command, path, directory);
    if (of->fd >= 0 && device == of->device)
        return true;
    if (!close_file (of))
        return false;
    of->device = device;
    of->fd = unnamed_open (directory, device, &(bool){false});
    if (of->fd < 0)
        of->fd = unnamed_open_unlinked (temporary_directory ());
    return of->fd >= 0;
}

/* ---- uploads ---------------------------------------------------------------------------------- */

/* The commit can free the blocks of a shared mapping, but some FUSE file systems only have private ones. */
static bool map_file (char *at, size_t size, int fd, off_t offset)
{
    return mmap (at, size, PROT_READ | PROT_WRITE, MAP_FIXED | MAP_SHARED, fd, offset) == at ||
           mmap (at, size, PROT_READ, MAP_FIXED | MAP_PRIVATE, fd, offset) == at;
}

/* Give up the bytes because of errno. */
static void lose (upload *of)
{
    of->error = errno;
    of->received = of->size;
    if (of->bytes)
        munmap (of->bytes, of->size);
    of->bytes = NULL;
}

static upload *upload_new (uint64_t size, int protection)
{
    upload *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    *made = (upload){.size = size, .fd = -1};
    errno = EFBIG;
    void *bytes = size <= SIZE_MAX / 4
                      ? mmap (NULL, size, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
                      : MAP_FAILED;
    if (bytes == MAP_FAILED)
        lose (made);
    else
        made->bytes = bytes;
    return made;
}

/* A log is written with write (), since a store to a mapping reports a full disk by SIGBUS. The kernel merges the
 * mappings of consecutive chunks. */
static bool store_in_file (upload *in, const exports *command, const record *chunk)
{
    free (in->path);
    in->path = strdup (chunk->path);
    errno = ENOMEM;
    return command && choose_file (in, command, chunk->path) &&
           pxi_file_write_at (in->fd, chunk->bytes, chunk->size, (off_t)chunk->offset) &&
           map_file (in->bytes + chunk->offset, chunk->size, in->fd, (off_t)chunk->offset);
}

static bool store (upload *in, const exports *command, const record *chunk)
{
    uint64_t end = chunk->offset + chunk->size;
    errno = EBADMSG;
    if (end > in->size || chunk->offset % CHUNK_UNIT || (end < in->size && end % CHUNK_UNIT) ||
        (!in->has_unit && !(in->has_unit = calloc (in->size / CHUNK_UNIT + 1, sizeof (bool)))))
        return false;
    if (in->which != OUTPUT_LOG)
        memcpy (in->bytes + chunk->offset, chunk->bytes, chunk->size);
    else if (!store_in_file (in, command, chunk))
        return false;
    for (uint64_t at = chunk->offset; at < end; at += CHUNK_UNIT)
        in->has_unit[at / CHUNK_UNIT] = true;
    while (in->received < in->size && in->has_unit[in->received / CHUNK_UNIT])
        in->received = pxi_min (in->received + CHUNK_UNIT, in->size);
    return true;
}

void upload_move (upload *from, char *to)
{
    for (uint64_t at = 0; at < from->size; at += CHUNK_MAX) {
        size_t size = pxi_min (from->size - at, CHUNK_MAX);
        memcpy (to + at, from->bytes + at, size);
        madvise (from->bytes + at, size, MADV_DONTNEED);
    }
}

void upload_free (upload **of)
{
    if (!*of)
        return;
    lose (*of);
    pxi_descriptor_close ((*of)->fd);
    free ((*of)->has_unit);
    free ((*of)->path);
    free (*of);
    *of = NULL;
}

/* ---- the inbox -------------------------------------------------------------------------------- */

static upload **find (inbox *in, uint64_t attempt, uint64_t which)
{
    upload **at = &in->first;
    while (*at && ((*at)->attempt != attempt || (*at)->which != which))
        at = &(*at)->next;
    return at;
}

static void drop_first (inbox *of)
{
    upload *dropped = of->first;
    of->first = dropped->next;
    upload_free (&dropped);
}

uint64_t inbox_add (inbox *to, const exports *command, uint64_t attempt, const chunk_head *head,
                    const record *chunk)
{
    upload *in = *find (to, attempt, head->which);
    if (!in) {
        if (to->first && to->first->received < to->first->size)
            drop_first (to);
        in =
            upload_new (head->size, head->which == OUTPUT_LOG ? PROT_NONE : PROT_READ | PROT_WRITE);
        if (!in)
            return head->size;
        in->attempt = attempt;
        in->which = head->which;
        in->next = to->first;
        to->first = in;
    }
    if (in->received < in->size && !store (in, command, chunk))
        lose (in);
    if (in->received == in->size && !close_file (in) && !in->error)
        lose (in);
    return in->received;
}

upload *inbox_take (inbox *from, uint64_t which, const px_file *file)
{
    upload **at = find (from, file->peer, which), *taken = *at;
    if (!taken || taken->received < taken->size || taken->size != file->size) {
        errno = ESTALE;
        return NULL;
    }
    *at = taken->next;
    return taken;
}

void inbox_clear (inbox *of)
{
    while (of->first)
        drop_first (of);
}
