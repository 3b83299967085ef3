/* Validation: the files that a command read must be as it saw them. */
#include "commands/files/commit/state.h"

static commit_answer take_locks (transaction *in, const record *saw)
{
    const fact now = facts_state (&in->facts, saw->path);
    bool is_file = S_ISREG (now.state.mode) || S_ISDIR (now.state.mode);
    if (!is_file || !(now.flags & FILE_READS))
        return transaction_refuse (in, is_file ? ABORT_NOT_EXPORTED : ABORT_CHANGED, saw->path);
    int fd = cursor_open (&in->facts.at, saw->path, O_RDONLY, 0);
    if (!descriptors_add (&in->locks, fd))
        return transaction_refuse (in, ABORT_LOCK, saw->path);
    if (((saw->flags & SAW_LOCKED) &&
         fcntl (fd, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK})) ||
        ((saw->flags & SAW_FLOCKED) && pxi_file_lock (fd, LOCK_SH | LOCK_NB) != PXI_LOCK_DONE))
        return transaction_refuse (
            in, errno == EAGAIN || errno == EACCES ? ABORT_CHANGED : ABORT_LOCK, saw->path);
    return COMMIT_DONE;
}

/* A hidden path conflicts whatever state the log claims, so the answer reveals nothing. */
static commit_answer check_saw (transaction *in, const record *saw)
{
    commit_answer answer =
        saw->flags & (SAW_LOCKED | SAW_FLOCKED) ? take_locks (in, saw) : COMMIT_DONE;
    const node *known = saw->state.mode ? NULL : table_find (&in->nodes, saw->path);
    if (answer || (known && known->is_held))
        return answer;
    const fact now = facts_state (&in->facts, saw->path);
    bool only_appends = (saw->flags & (SAW_EMPTINESS | SAW_CONTENT)) == SAW_EMPTINESS;
    bool holds = only_appends ? (!now.state.mode || S_ISREG (now.state.mode)) &&
                                    !now.state.size == !(saw->state.mode && saw->state.size)
                              : file_state_holds (&saw->state, &now.state) &&
                                    facts_content_holds (&in->facts, saw);
    if ((!holds || (now.flags & FILE_IS_HIDDEN)) && !(now.flags & FILE_IS_CACHE))
        return transaction_refuse (in, ABORT_CHANGED, saw->path);
    return COMMIT_DONE;
}

static commit_answer check_listing (transaction *in, const record *saw)
{
    text listing = {0};
    uint32_t verdict = rules_judge (in->plan->command, saw->path, S_IFDIR);
    if ((!in->plan->is_ordered && !(saw->flags & SAW_STRICT)) || (verdict & IS_CACHE))
        return COMMIT_DONE;
    if (!(verdict & ALLOWS_READ))
        return transaction_refuse (in, ABORT_NOT_EXPORTED, saw->path);
    bool holds = facts_list (&in->facts, saw->path, SIZE_MAX, &listing) >= 0 &&
                 listing_sum (listing.bytes, listing.size) == saw->offset;
    free (listing.bytes);
    return holds ? COMMIT_DONE : transaction_refuse (in, ABORT_CHANGED, saw->path);
}

commit_answer reads_validate (transaction *in, record_kind kind)
{
    commit_answer answer = COMMIT_DONE;
    record read;
    if (kind == RECORD_SAW_LISTING) /* the first pass: directories may have moved during staging */
        cursor_close (&in->facts.at);
    for (record_reader from = records_of (in->plan->log, in->plan->size);
         !answer && record_next (&from, &read);) {
        if (read.kind == kind)
            answer = (kind == RECORD_SAW ? check_saw : check_listing) (in, &read);
    }
    return answer;
}

static commit_answer confirm (transaction *in, const slot *name)
{
    const node *file = name && !name->is_early ? name->original : NULL;
    stamp now;
    if (!file || !file->is_seen || (file->flags & FILE_IS_CACHE))
        return COMMIT_DONE;
    const stamp then = stamp_of (&file->state);
    return stamp_read (in, table_key (file), &now) && stamp_matches (&then, &now)
               ? COMMIT_DONE
               : transaction_refuse (in, ABORT_CHANGED, table_key (file));
}

commit_answer reads_confirm (transaction *in)
{
    EACH_STEP (at, in) {
        if (at->is.kind && !(at->is.flags & STEP_IS_EARLY) &&
            (confirm (in, at->to) || confirm (in, at->from)))
            return COMMIT_CONFLICT;
    }
    return COMMIT_DONE;
}
