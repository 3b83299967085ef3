#include "commands/files/accesses.h"

#include <errno.h>
#include <string.h>

#include "commands/files/rules.h"
#include "commands/protocol/driver.h"
#include "commands/protocol/paths.h"

static void add (text *to, driver_access_kind kind, const char *path, const file_state *state)
{
    const driver_access added = {.kind = kind,
                                 .mode = state->mode,
                                 .inode = state->inode,
                                 .size = state->size,
                                 .mtime_ns = state->mtime_ns,
                                 .ctime_ns = state->ctime_ns};
    text_add (to, (const char *)&added, sizeof added);
    text_push (to, path);
}

static bool is_new_temporary (const exports *command, const char *path)
{
    char parent[PATH_MAX];
    struct stat status;
    path_parent (path, parent);
    return (rules_at (command, parent) & RULE_TEMPORARY) && lstat (path, &status) != 0 &&
           errno == ENOENT;
}

static bool may_create (record_kind kind)
{
    return kind == RECORD_WRITE || kind == RECORD_MKDIR || kind == RECORD_LINK ||
           kind == RECORD_RENAME;
}

/* The kernel may have served a file from its page cache. Then only the checksums of its blocks show the read. */
static bool was_read (const record *saw)
{
    return S_ISREG (saw->state.mode) && ((saw->flags & SAW_CONTENT) || saw->size);
}

void accesses_summarize (const exports *command, const void *log, size_t size, text *to)
{
    const file_state none = {0};
    record at;
    for (record_reader from = records_of (log, size); record_next (&from, &at);) {
        if (may_create (at.kind) && is_new_temporary (command, at.path))
            add (to, DRIVER_CREATED_TEMPORARY, at.path, &none);
        else if (at.kind == RECORD_MKDIR)
            add (to, DRIVER_CREATED, at.path, &none);
        else if (at.kind == RECORD_SAW_LISTING)
            add (to, DRIVER_LISTED, at.path, &none);
        else if (at.kind == RECORD_SAW && !(at.flags & (SAW_EMPTINESS | SAW_IDENTITY | SAW_TAKEN)))
            add (to, was_read (&at) ? DRIVER_READ : DRIVER_LOOKED_UP, at.path, &at.state);
    }
}

bool accesses_have_temporary (const text *summary)
{
    driver_access one;
    for (size_t at = 0; at < summary->size; at += strlen (summary->bytes + at) + 1) {
        memcpy (&one, summary->bytes + at, sizeof one);
        if (one.kind == DRIVER_CREATED_TEMPORARY)
            return true;
        at += sizeof one;
    }
    return false;
}
