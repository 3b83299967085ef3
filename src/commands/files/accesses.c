#include "commands/files/accesses.h"

#include "commands/protocol/driver.h"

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

/* The kernel may have served a file from its page cache. Then only the checksums of its blocks show the read. */
static bool was_read (const record *saw)
{
    return S_ISREG (saw->state.mode) && ((saw->flags & SAW_CONTENT) || saw->size);
}

void accesses_summarize (const void *log, size_t size, text *to)
{
    const file_state none = {0};
    record at;
    for (record_reader from = records_of (log, size); record_next (&from, &at);) {
        if (at.kind == RECORD_MKDIR)
            add (to, DRIVER_CREATED, at.path, &none);
        else if (at.kind == RECORD_WRITE && (at.flags & WRITE_APPENDS))
            add (to, DRIVER_APPENDED, at.path, &none);
        else if (at.kind == RECORD_SAW_LISTING)
            add (to, DRIVER_LISTED, at.path, &none);
        else if (at.kind == RECORD_SAW && !(at.flags & (SAW_EMPTINESS | SAW_IDENTITY | SAW_TAKEN)))
            add (to, was_read (&at) ? DRIVER_READ : DRIVER_LOOKED_UP, at.path, &at.state);
    }
}
