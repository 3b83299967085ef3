#include "commands/protocol/archive.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "commands/protocol/paths.h"
#include "commands/protocol/shell.h"

/* The path with a NUL byte follows, then the bytes. */
typedef struct archive_head {
    uint64_t size, path_size;
    int64_t mtime_ns;
    uint32_t kind, mode;
    uint32_t is_shared, changes;
} archive_head;
enum { RECREATED = 1, REWRITTEN = 2 }; /* bits of `changes` */

void archive_add_head (text *to, const archive_entry *added)
{
    const archive_head head = {.size = added->size,
                               .path_size = strlen (added->path) + 1,
                               .mtime_ns = added->mtime_ns,
                               .kind = added->kind,
                               .mode = added->mode,
                               .is_shared = added->is_shared,
                               .changes = (added->is_recreated ? RECREATED : 0u) |
                                          (added->is_rewritten ? REWRITTEN : 0u)};
    text_add (to, (const char *)&head, sizeof head);
    text_add (to, added->path, head.path_size);
}

void archive_add (text *to, const archive_entry *added)
{
    archive_add_head (to, added);
    text_add (to, added->bytes ? added->bytes : "", added->size);
}

bool archive_add_file (text *to, int fd, archive_entry *entry, uint64_t size_max)
{
    char *bytes = malloc (size_max ? size_max : 1);
    ssize_t n = bytes ? pxi_file_read (fd, bytes, size_max) : -1;
    entry->size = n > 0 ? (uint64_t)n : 0;
    entry->bytes = bytes;
    if (n >= 0)
        archive_add (to, entry);
    errno = to->failed ? ENOMEM : errno;
    free (bytes);
    return n >= 0 && !to->failed;
}

void archive_add_large (text *to, const archive_entry *entry, const px_file *file)
{
    archive_entry large = *entry;
    large.kind = ARCHIVE_LARGE;
    large.bytes = file;
    large.size = sizeof *file;
    archive_add (to, &large);
}

bool archive_add_link (text *to, const char *name, const archive_entry *entry)
{
    char target[PATH_MAX];
    archive_entry link = *entry;
    ssize_t size = readlink (name, target, sizeof target);
    link.kind = ARCHIVE_LINK;
    link.bytes = target;
    link.size = (uint64_t)size;
    if (size > 0)
        archive_add (to, &link);
    errno = to->failed ? ENOMEM : errno;
    return size > 0 && !to->failed;
}

bool archive_set_time (int fd, int64_t mtime_ns)
{
    const int64_t second = 1000000000, seconds = mtime_ns / second - (mtime_ns % second < 0);
    const struct timespec at = {.tv_sec = seconds, .tv_nsec = mtime_ns - seconds * second};
    return futimens (fd, (const struct timespec[]){at, at}) == 0;
}

bool archive_put (int folder, const char *path, const archive_entry *entry)
{
    char target[PATH_MAX];
    if (entry->kind == ARCHIVE_FOLDER)
        return mkdirat (folder, path, 0755) == 0;
    if (entry->kind == ARCHIVE_LINK) {
        snprintf (target, sizeof target, "%.*s", (int)entry->size, (const char *)entry->bytes);
        return symlinkat (target, folder, path) == 0;
    }
    int fd = openat (folder, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, entry->mode);
    bool is_put = fd >= 0 && pxi_file_write (fd, entry->bytes, entry->size) &&
                  archive_set_time (fd, entry->mtime_ns);
    return pxi_file_close (fd, is_put);
}

bool archive_next (const char **at, const char *end, archive_entry *read)
{
    archive_head head;
    size_t left = (size_t)(end - *at);
    if (left < sizeof head)
        return false;
    memcpy (&head, *at, sizeof head);
    left -= sizeof head;
    if (!head.path_size || head.path_size > left || head.size > left - head.path_size ||
        head.kind > ARCHIVE_REMOVED)
        return false;
    const char *path = *at + sizeof head;
    if (memchr (path, 0, head.path_size) != path + head.path_size - 1 || !path_is_short (path))
        return false;
    *read = (archive_entry){.kind = (archive_kind)head.kind,
                            .is_shared = head.is_shared != 0,
                            .is_recreated = head.changes & RECREATED,
                            .is_rewritten = head.changes & REWRITTEN,
                            .mode = head.mode & 0777,
                            .mtime_ns = head.mtime_ns,
                            .path = path,
                            .bytes = path + head.path_size,
                            .size = head.size};
    *at = path + head.path_size + head.size;
    return true;
}
