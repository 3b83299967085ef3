#include "commands/files/changes.h"

#include <fcntl.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"

static bool has_same_content (facts *of, const record *saw, const file_state *now)
{
    record touched = *saw;
    touched.state.ctime_ns = now->ctime_ns;
    if (!(saw->flags & SAW_IS_SUMMED) || !file_state_holds (&touched.state, now))
        return false;
    const fact whole = facts_look (of, saw->path);
    if (S_ISLNK (now->mode))
        return file_state_holds (now, &whole.state) &&
               pxi_checksum (of->target, strlen (of->target)) / 2 == saw->offset;
    return whole.owner == saw->offset &&
           (whole.flags & (FILE_MAY_READ | FILE_HAS_ACL | FILE_HAS_XATTRS)) == FILE_MAY_READ &&
           facts_content_holds (of, &touched);
}

/* Return true if a file that is no longer empty does not begin with the first_line of a record. */
static bool has_other_beginning (facts *of, const record *saw)
{
    char bytes[FIRST_LINE_MAX];
    first_line own;
    if (saw->size != sizeof own)
        return false;
    memcpy (&own, saw->bytes, sizeof own);
    if (!own.size)
        return true;
    bool may_read = own.size <= sizeof bytes && (facts_look (of, saw->path).flags & FILE_READS);
    int fd = may_read ? cursor_open (&of->at, saw->path, O_RDONLY, 0) : -1;
    ssize_t size = fd < 0 ? -1 : pxi_file_read_at (fd, bytes, own.size, 0);
    pxi_descriptor_close (fd);
    return size > 0 && memchr (bytes, '\n', (size_t)size)
               ? pxi_checksum (bytes, (size_t)size) != own.sum
               : size == (ssize_t)own.size;
}

static bool is_unchanged (facts *of, const record *saw, const file_state *now)
{
    const file_state *then = &saw->state;
    if ((saw->flags & (SAW_EMPTINESS | SAW_CONTENT)) == SAW_EMPTINESS)
        return (!now->mode || S_ISREG (now->mode)) &&
               (!now->size == !(then->mode && then->size) || has_other_beginning (of, saw));
    if (saw->flags & SAW_IDENTITY)
        return !then->mode ||
               (now->mode && now->device == then->device && now->inode == then->inode);
    return file_state_holds (then, now) &&
           ((saw->flags & SAW_IS_STAMPED) || facts_content_holds (of, saw));
}

change_extent changes_since (facts *of, const record *saw, file_state *now)
{
    const fact found = facts_state (of, saw->path);
    *now = found.state;
    if (found.flags & FILE_IS_CACHE)
        return CHANGES_NONE;
    if (found.flags & FILE_IS_HIDDEN)
        return CHANGES_REAL;
    if (is_unchanged (of, saw, now))
        return CHANGES_NONE;
    return now->ctime_ns != saw->state.ctime_ns && has_same_content (of, saw, now) ? CHANGES_CTIME
                                                                                   : CHANGES_REAL;
}

void changes_report (facts *of, const record *saw)
{
    record told = {.kind = RECORD_CHANGED, .path = saw->path};
    change_extent extent = changes_since (of, saw, &told.state);
    told.flags = extent == CHANGES_CTIME ? CHANGED_ONLY_CTIME : 0;
    if (extent)
        record_add (of->to, &told);
}

/* The last name was the last to be examined, so it needs no second look. */
void changes_report_added (facts *of)
{
    TABLE_EACH (const fact, at, &of->added) {
        if ((at->flags & FILE_WRITES) && !S_ISDIR (at->state.mode) && table_next (&of->added, at))
            changes_report (
                of, &(record){.kind = RECORD_SAW, .state = at->state, .path = table_key (at)});
    }
}
