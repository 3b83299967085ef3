/* Validation: the files that a command read must be as it saw them. */
#include "base/disk.h"
#include "commands/files/changes.h"
#include "commands/files/commit/state.h"

/* A lock file that the command has created may be missing. The commit then creates and locks it. */
static commit_answer take_locks (transaction *in, const record *saw)
{
    const commit_plan *plan = in->plan;
    const fact now = facts_state (&in->facts, saw->path);
    bool is_file = S_ISREG (now.state.mode) || S_ISDIR (now.state.mode);
    bool is_exclusive = saw->flags & SAW_EXCLUSIVE;
    if (!now.state.mode && !saw->state.mode && (saw->flags & SAW_IDENTITY))
        return COMMIT_DONE;
    if (!is_file || !(now.flags & FILE_READS))
        return transaction_refuse (in, is_file ? ABORT_NOT_EXPORTED : ABORT_CHANGED, saw->path);
    if (plan->holds_locks && plan->holds_locks (plan->context, &now.state))
        return COMMIT_DONE;
    /* NFS turns flock () on a regular file into a lock of fcntl (). */
    const bool is_ranged = (saw->flags & SAW_LOCKED) ||
                           (S_ISREG (now.state.mode) && pxi_disk_is_networked (saw->path));
    int fd = is_exclusive && is_ranged ? cursor_open (&in->facts.at, saw->path, O_RDWR, 0) : -1;
    fd = fd < 0 ? cursor_open (&in->facts.at, saw->path, O_RDONLY, 0) : fd;
    if (!descriptors_add (&in->locks, fd))
        return transaction_refuse (in, ABORT_LOCK, saw->path);
    if (((saw->flags & SAW_LOCKED) &&
         fcntl (fd, F_OFD_SETLK, &(struct flock){.l_type = is_exclusive ? F_WRLCK : F_RDLCK})) ||
        ((saw->flags & SAW_FLOCKED) &&
         pxi_file_lock (fd, (is_exclusive ? LOCK_EX : LOCK_SH) | LOCK_NB) != PXI_LOCK_DONE)) {
        const bool is_busy = errno == EAGAIN || errno == EACCES;
        commit_answer answer =
            transaction_refuse (in, is_busy ? ABORT_CHANGED : ABORT_LOCK, saw->path);
        in->fault->is_busy = is_busy;
        return answer;
    }
    return COMMIT_DONE;
}

/* Commands that link one input, or append to one log, do not conflict. But a serial loop would see what earlier ones
 * have added. */
static bool is_out_of_order (const transaction *in, const record *saw, const file_state *now)
{
    if (!in->plan->is_ordered || (saw->flags & SAW_IDENTITY))
        return false;
    if (saw->flags & SAW_EMPTINESS)
        return (saw->flags & SAW_SIZE) && saw->state.size != now->size;
    return S_ISREG (saw->state.mode) && saw->state.inode == now->inode &&
           saw->state.n_links != now->n_links;
}

static commit_answer check_saw (transaction *in, const record *saw)
{
    file_state now;
    const node *known = saw->state.mode ? NULL : table_find (&in->nodes, saw->path);
    if ((known && known->is_held) || ((saw->flags & SAW_IS_SETTLED) && !in->plan->is_ordered))
        return COMMIT_DONE;
    commit_answer answer =
        saw->flags & (SAW_LOCKED | SAW_FLOCKED) ? take_locks (in, saw) : COMMIT_DONE;
    if (!answer &&
        (changes_since (&in->facts, saw, &now) == CHANGES_REAL || is_out_of_order (in, saw, &now)))
        return transaction_refuse (
            in, saw->flags & SAW_IS_PUBLISHED ? ABORT_SHARED_LIVE : ABORT_CHANGED, saw->path);
    return answer;
}

/* A directory that the log creates if it is missing is empty if it is missing. */
static commit_answer check_listing (transaction *in, const record *saw)
{
    text listing = {0};
    uint64_t sum;
    uint32_t verdict = rules_judge (in->plan->command, saw->path, S_IFDIR);
    if ((!in->plan->is_ordered && !(saw->flags & SAW_STRICT)) || (verdict & IS_CACHE))
        return COMMIT_DONE;
    if (!(verdict & ALLOWS_READ))
        return transaction_refuse (in, ABORT_NOT_EXPORTED, saw->path);
    bool holds = facts_list (&in->facts, saw->path, SIZE_MAX, &listing) >= 0
                     ? listing_sum_for (saw, &listing, &sum) && sum == saw->offset
                     : !saw->offset && !facts_state (&in->facts, saw->path).state.mode;
    free (listing.bytes);
    return holds ? COMMIT_DONE : transaction_refuse (in, ABORT_CHANGED, saw->path);
}

commit_answer reads_validate (transaction *in, record_kind kind)
{
    commit_answer answer = COMMIT_DONE;
    record read;
    if (kind == RECORD_SAW_LISTING) /* the first pass: directories may have moved during staging */
        cursor_close (&in->facts.at);
    table directories = {0};
    in->facts.directories = &directories;
    for (record_reader from = records_of (in->plan->log, in->plan->size);
         !answer && record_next (&from, &read);) {
        if (read.kind == kind)
            answer = (kind == RECORD_SAW ? check_saw : check_listing) (in, &read);
    }
    in->facts.directories = NULL;
    table_clear (&directories);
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
