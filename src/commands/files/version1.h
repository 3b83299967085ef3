/* Version 1 of the results of detached commands, which releases before 0.4 have stored
 * (docs/reference/compatibility.md). A command had a manifest of the files that it got, and returned an archive of
 * those that it changed. */
#ifndef PXI_COMMANDS_FILES_VERSION1_H
#define PXI_COMMANDS_FILES_VERSION1_H

#include <string.h>

#include "base/digest.h"
#include "commands/protocol/records.h"

/* The stored layouts, which never change. */
enum {
    USE_READS,
    USE_APPENDS,
    USE_REPLACES
}; /* the last two: it stood behind >> or >, and was not sent */
typedef struct stored_item {
    const char *unused;
    uint8_t is_directory, is_named, is_whole, is_link, is_recent;
    uint32_t use;
    uint64_t device, inode, size;
    int64_t mtime_ns, ctime_ns;
    uint64_t taken_size; /* of the content that the command got */
    pxi_digest digest;   /* of that content */
    uint64_t offered[6];
} stored_item;

enum { KIND_FILE, KIND_LARGE, KIND_DIRECTORY, KIND_LINK, KIND_REMOVED };
enum { RECREATED = 1, REWRITTEN = 2 };
/* The path with a NUL byte follows, then the bytes. */
typedef struct stored_head {
    uint64_t size, path_size;
    int64_t mtime_ns;
    uint32_t kind, mode, is_shared, changes;
} stored_head;

/* Return the path of the archive's entry at *at, and go to the next one. NULL: it is malformed. Detached commands never
 * had files of KIND_LARGE. */
static inline const char *version1_next_entry (const char **at, const char *end, stored_head *head)
{
    size_t left = (size_t)(end - *at);
    if (left < sizeof *head)
        return NULL;
    memcpy (head, *at, sizeof *head);
    const char *path = *at + sizeof *head;
    left -= sizeof *head;
    if (!head->path_size || head->path_size > left || head->size > left - head->path_size ||
        path[head->path_size - 1] || head->kind > KIND_REMOVED || head->kind == KIND_LARGE)
        return NULL;
    *at = path + head->path_size + head->size;
    return path;
}

/* Two blocks of the memo. */
typedef struct version1_manifest {
    const char *items, *paths;
    uint64_t items_size, paths_size;
} version1_manifest;

typedef struct version1_command {
    const char *directory;         /* paths are relative to it */
    version1_manifest own, shared; /* of this command, and of all */
    const char *archive;
    size_t archive_size;
    uint64_t start_ns; /* Unix time at its host */
} version1_command;

/* Convert the archive into a log. Version 1 compared contents, so this reads the present files, and the log should be
 * committed at once. Add the paths that the command got to `named`, each with a NUL byte: it was allowed to write them.
 * False: the result is damaged, or memory ran out. */
bool version1_convert (const version1_command *from, text *log, text *named);

#endif
