/* The files of a job of release 0.3.0. Each command ran in a private directory with the files of two archives, as it
 * does in copy mode with two snapshots. The manifests in the memo have the states that --attach validates. */
#include <limits.h>
#include <stdlib.h>

#include "base/print.h"
#include "commands/migration/state.h"
#include "commands/host/paths.h"

enum {
    BLOCKS_BEFORE_SHARED = 5, /* in the memo: its head, options, words, directory and names */
    BLOCKS_BEFORE_OWN = 3,    /* of each command: its head, inputs and standard input */
    ALL_RIGHTS = FILE_READS | FILE_WRITES | FILE_TAKES_NEW | FILE_MAY_READ | FILE_MAY_WRITE |
                 FILE_MAY_EXECUTE | FILE_IS_OWNED,
};

#define NOTES_OF_ABSOLUTE_PATHS "!~<"

static bool read_manifest (const char **at, const char *end, int n_before, version1_manifest *to)
{
    uint64_t size;
    for (int i = 0; i < n_before; i++) {
        if (!block_next (at, end, &size))
            return false;
    }
    return (to->items = block_next (at, end, &to->items_size)) &&
           (to->paths = block_next (at, end, &to->paths_size));
}

bool archive_read_shared (const char **at, const char *end, version1_manifest *read)
{
    return read_manifest (at, end, BLOCKS_BEFORE_SHARED, read);
}

bool archive_read_own (const char **at, const char *end, version1_manifest *read)
{
    return read_manifest (at, end, BLOCKS_BEFORE_OWN, read);
}

/* Fill a table with the items of the files that were sent, by their paths. */
static bool list_items (const version1_manifest *from, table *to)
{
    const char *path = from->paths, *end = path + from->paths_size;
    for (uint64_t at = 0; at < from->items_size; at += sizeof (stored_item)) {
        stored_item read;
        if (from->items_size - at < sizeof read || !memchr (path, 0, (size_t)(end - path)))
            return false;
        memcpy (&read, from->items + at, sizeof read);
        stored_item *listed = table_get (to, path, sizeof *listed);
        if (!listed)
            return false;
        if (read.use == USE_READS)
            *listed = read;
        path += strlen (path) + 1;
    }
    return true;
}

/* Write the absolute form of a path in an archive. Only its beginning can have `..`. */
static bool resolve (const char *home, const char *path, char to[PATH_MAX])
{
    char directory[PATH_MAX];
    pxi_format (directory, sizeof directory, "%s", home);
    for (; !strncmp (path, "..", 2) && (!path[2] || path[2] == '/'); path += path[2] ? 3 : 2)
        path_parent (directory, directory);
    if (!strcmp (path, "."))
        path = "";
    return pxi_format (to, PATH_MAX, "%s%s%s", directory, *path && directory[1] ? "/" : "", path) <
               PATH_MAX &&
           record_path_is_valid (to);
}

/* Add a directory after those above it, unless the snapshot has it already. */
static void add_directory (text *to, table *added, const char *path, uint32_t mode)
{
    char parent[PATH_MAX];
    if (!path[1] || table_find (added, path))
        return;
    path_parent (path, parent);
    add_directory (to, added, parent, 0755);
    to->failed |= !table_get (added, path, 1);
    record_add (to, &(record){RECORD_FILE, ALL_RIGHTS,
                              .state = {.mode = S_IFDIR | mode, .n_links = 1}, .path = path});
}

static void add_file (text *to, const char *path, const stored_head *head, const stored_item *item,
                      const char *bytes)
{
    const bool is_link = head->kind == KIND_LINK;
    record made = {RECORD_FILE, ALL_RIGHTS,
                   .state = {is_link ? S_IFLNK | 0777 : S_IFREG | head->mode, 1, item->device,
                             item->inode, head->size, item->mtime_ns, item->ctime_ns},
                   .path = path};
    if (item->is_recent)
        made.flags |= FILE_IS_RACY;
    if (!is_link) {
        record_add (to, &made);
        made = (record){RECORD_CONTENT, .state = made.state, .path = path};
    }
    made.bytes = bytes;
    made.size = head->size;
    record_add (to, &made);
}

/* Convert the entry at *at, and go to the next one. */
static bool convert_entry (const char *home, const table *items, const char **at, const char *end,
                           table *directories, text *to)
{
    stored_head head;
    char path[PATH_MAX], parent[PATH_MAX];
    const char *name = version1_next_entry (at, end, &head);
    if (!name || head.kind == KIND_REMOVED || !resolve (home, name, path))
        return false;
    if (head.kind == KIND_DIRECTORY) {
        add_directory (to, directories, path, head.mode);
        return true;
    }
    const stored_item *item = table_find (items, name);
    if (!item)
        return false;
    path_parent (path, parent);
    add_directory (to, directories, parent, 0755);
    add_file (to, path, &head, item, name + head.path_size);
    return true;
}

bool archive_convert (const char *home, const version1_manifest *manifest, const char *archive,
                      size_t size, text *to)
{
    table items = {0}, directories = {0};
    if (!*home) /* with --shared */
        return !size;
    bool is_whole = record_path_is_valid (home) && list_items (manifest, &items);
    if (is_whole)
        add_directory (to, &directories, home, 0755);
    for (const char *at = archive; is_whole && at < archive + size;)
        is_whole = convert_entry (home, &items, &at, archive + size, &directories, to);
    table_clear (&items);
    table_clear (&directories);
    return is_whole;
}

/* Add the notes that still have a meaning, and return true if one of the others names an absolute path. */
static bool convert_notes (const char *notes, size_t size, text *to)
{
    bool has_absolute = false;
    for (const char *note = notes; note < notes + size; note += strlen (note) + 1) {
        if (*note == NOTE_VARIABLE)
            text_push (to, note);
        has_absolute |= *note && strchr (NOTES_OF_ABSOLUTE_PATHS, *note);
    }
    text_add (to, "\0\0\0\0\0\0\0", -to->size % 8);
    return has_absolute;
}

bool archive_convert_piece (const char *home, const version1_manifest *manifest, const char *piece,
                            size_t size, text *to, bool *is_local)
{
    command_head head;
    command_request asked;
    text notes = {0}, files = {0};
    memcpy (&head, piece, sizeof head);
    const size_t front = sizeof head + head.notes_size + sizeof asked;
    memcpy (&asked, piece + front - sizeof asked, sizeof asked);
    if (asked.files_size > size - front ||
        (head.notes_size && piece[sizeof head + head.notes_size - 1]))
        return false;
    const size_t inputs_size = size - front - asked.files_size;
    const bool is_whole =
        archive_convert (home, manifest, piece + front + inputs_size, asked.files_size, &files);
    *is_local = convert_notes (piece + sizeof head, head.notes_size, &notes);
    head.notes_size = (uint32_t)notes.size;
    asked.files_size = files.size;
    text_add (to, (const char *)&head, sizeof head);
    text_add (to, notes.size ? notes.bytes : "", notes.size);
    text_add (to, (const char *)&asked, sizeof asked);
    text_add (to, piece + front, inputs_size);
    text_add (to, files.size ? files.bytes : "", files.size);
    to->failed |= notes.failed || files.failed;
    free (notes.bytes);
    free (files.bytes);
    return is_whole;
}
