#include "commands/files/changes.h"

static bool has_same_content (facts *of, const record *saw, const file_state *now)
{
    record touched = *saw;
    touched.state.ctime_ns = now->ctime_ns;
    if (!(saw->flags & SAW_IS_SUMMED) || !file_state_holds (&touched.state, now))
        return false;
    const fact whole = facts_look (of, saw->path);
    return whole.owner == saw->offset &&
           (whole.flags & (FILE_MAY_READ | FILE_HAS_ACL | FILE_HAS_XATTRS)) == FILE_MAY_READ &&
           facts_content_holds (of, &touched);
}

static bool is_unchanged (facts *of, const record *saw, const file_state *now)
{
    const file_state *then = &saw->state;
    if ((saw->flags & (SAW_EMPTINESS | SAW_CONTENT)) == SAW_EMPTINESS)
        return (!now->mode || S_ISREG (now->mode)) && !now->size == !(then->mode && then->size);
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
