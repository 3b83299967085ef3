#include "commands/files/version1.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/support/table.h"

/* A file that was written anew does not begin with so many old bytes by chance. */
enum { PREFIX_SURE = 64 };

typedef struct entry {
    stored_head head;
    const char *bytes;
    const stored_item *got; /* NULL = the command had no such file */
    char path[PATH_MAX];
    file_state now;
} entry;

/* Write the canonical path. The last name is followed only if it is a link that the command got as a file. */
static bool resolve (const char *directory, const char *path, bool follows, char to[PATH_MAX])
{
    char full[2 * PATH_MAX], real[PATH_MAX];
    pxi_format (full, sizeof full, "%s/%s", directory, path);
    char *rest = follows ? full + strlen (full) : strrchr (full, '/');
    for (;; rest = memrchr (full, '/', (size_t)(rest - full))) {
        char kept = *rest;
        *rest = '\0';
        bool is_there = realpath (*full ? full : "/", real) != NULL;
        *rest = kept;
        if (is_there || rest == full)
            return is_there &&
                   pxi_format (to, PATH_MAX, "%s%s", real[1] || !*rest ? real : "", rest) &&
                   record_path_is_valid (to);
    }
}

static bool read_manifest (const version1_command *of, const version1_manifest *from, table *to,
                           text *named)
{
    const char *path = from->paths, *end = path + from->paths_size;
    char real[PATH_MAX];
    for (uint64_t at = 0; at < from->items_size; at += sizeof (stored_item)) {
        stored_item read;
        if (from->items_size - at < sizeof read || !memchr (path, 0, (size_t)(end - path)))
            return false;
        memcpy (&read, from->items + at, sizeof read);
        bool is_new = !table_find (to, path);
        stored_item *known = table_get (to, path, sizeof *known);
        if (!known)
            return false;
        if (is_new || known->use)
            *known = read;
        if (!strncmp (path, "../", 3) && resolve (of->directory, path, false, real))
            text_push (named, real);
        path += strlen (path) + 1;
    }
    return true;
}

static bool is_as_sent (const entry *of)
{
    pxi_digest digest;
    const stored_item *got = of->got;
    if (got->is_directory)
        return S_ISDIR (of->now.mode);
    if (!got->is_recent && got->device == of->now.device && got->inode == of->now.inode &&
        got->ctime_ns == of->now.ctime_ns && got->mtime_ns == of->now.mtime_ns)
        return true;
    return S_ISREG (of->now.mode) && !got->is_link && of->now.size == got->taken_size &&
           pxi_digest_file (of->path, &digest) == PX_OK &&
           !memcmp (&digest, &got->digest, sizeof digest);
}

/* Return true if the command has only added lines to the file that it got. */
static bool is_addition (const entry *of)
{
    pxi_digest digest;
    uint64_t size = of->got->taken_size;
    if (of->head.kind != KIND_FILE || of->head.changes || !size || size > of->head.size)
        return false;
    pxi_digest_bytes (of->bytes, size, &digest);
    return !memcmp (&digest, &of->got->digest, sizeof digest) &&
           (size >= PREFIX_SURE || size == of->head.size || of->bytes[size - 1] == '\n' ||
            of->bytes[size] == '\n');
}

/* Add a file whose first `known` bytes are there already. */
static void add_file (const version1_command *in, const entry *of, bool appends, uint64_t known,
                      text *to)
{
    const file_state state = {S_IFREG | (of->head.mode & 0777), .size = of->head.size,
                              .mtime_ns = of->head.mtime_ns};
    uint32_t set = (uint64_t)state.mtime_ns >= in->start_ns ? SET_WRITTEN : SET_MTIME;
    if (of->now.mode && !appends && !of->got->use && state.mode != of->now.mode)
        set |= SET_MODE;
    record_add (to,
                &(record){RECORD_WRITE, WRITE_CREATES | (appends ? WRITE_APPENDS : WRITE_TRUNCATES),
                          .path = of->path, .state = state});
    record_add (to, &(record){RECORD_DATA, .path = "/", .bytes = of->bytes + known,
                              .size = of->head.size - known});
    record_add (to, &(record){RECORD_SET, set, .path = of->path, .state = state});
}

/* Return false for a conflict. Removals are collected apart, since they are replayed in reverse. */
static bool convert (const version1_command *in, const entry *of, text *to, text *removed)
{
    const stored_item *got = of->got;
    uint32_t kind = of->head.kind, mode = of->now.mode;
    char target[PATH_MAX];
    if (kind == KIND_REMOVED) {
        if (mode && got && !got->use)
            text_push (removed, of->path);
        return !mode || !got || got->use || is_as_sent (of);
    }
    if (kind == KIND_DIRECTORY) {
        const file_state state = {.mode = S_IFDIR | (of->head.mode & 0777) | (mode ? 0 : 0700)};
        if (!mode || (got && !of->head.changes && state.mode != mode))
            record_add (to, &(record){mode ? RECORD_SET : RECORD_MKDIR, mode ? SET_MODE : 0,
                                      .path = of->path, .state = state});
        return !mode || S_ISDIR (mode);
    }
    if (mode && (!got || got->is_directory))
        return false;
    if (kind == KIND_FILE && S_ISREG (mode) && (got->use || is_addition (of))) {
        add_file (in, of, got->use != USE_REPLACES, got->use ? 0 : got->taken_size, to);
        return true;
    }
    if (mode && !is_as_sent (of))
        return false;
    if (mode && (kind == KIND_LINK || !S_ISREG (mode) || of->head.changes & RECREATED))
        record_add (to, &(record){RECORD_REMOVE, .path = of->path});
    pxi_format (target, sizeof target, "%.*s", (int)(of->head.size % PATH_MAX), of->bytes);
    if (kind == KIND_LINK)
        record_add (to, &(record){RECORD_SYMLINK, .path = of->path, .bytes = target,
                                  .size = strlen (target) + 1});
    else
        add_file (in, of, false, 0, to);
    return true;
}

static bool read_entry (const version1_command *in, const table *got, const char **at, entry *to)
{
    struct stat status;
    const stored_head *head = &to->head;
    const char *path = version1_next_entry (at, in->archive + in->archive_size, &to->head);
    if (!path)
        return false;
    to->bytes = path + head->path_size;
    to->got = table_find (got, path);
    bool follows =
        to->got && !to->got->is_link && head->kind != KIND_REMOVED && !(head->changes & RECREATED);
    if (!resolve (in->directory, path, follows, to->path))
        return false;
    to->now = lstat (to->path, &status) == 0 ? file_state_of (&status) : (file_state){0};
    return true;
}

bool version1_convert (const version1_command *from, text *log, text *named)
{
    table got = {0};
    text changes = {0}, removed = {0};
    struct stat status;
    entry read;
    bool is_whole = read_manifest (from, &from->own, &got, named) &&
                    read_manifest (from, &from->shared, &got, named);
    for (const char *at = from->archive; is_whole && at < from->archive + from->archive_size &&
                                         (is_whole = read_entry (from, &got, &at, &read));) {
        if (convert (from, &read, &changes, &removed))
            record_add (log, &(record){RECORD_SAW, .path = read.path, .state = read.now});
        else if (!strstr (read.path, "/__pycache__/"))
            record_add (log, &(record){RECORD_ABORT, ABORT_CHANGED, .path = read.path});
    }
    text_add (log, changes.size ? changes.bytes : "", changes.size);
    for (const char *path; (path = text_pop (&removed));) {
        bool is_directory = lstat (path, &status) == 0 && S_ISDIR (status.st_mode);
        record_add (log,
                    &(record){RECORD_REMOVE, is_directory ? REMOVE_DIRECTORY : 0, .path = path});
    }
    is_whole = is_whole && !changes.failed && !removed.failed && !log->failed && !named->failed;
    free (changes.bytes);
    free (removed.bytes);
    table_clear (&got);
    return is_whole;
}
