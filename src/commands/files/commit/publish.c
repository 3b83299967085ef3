/* Publishing: the phases of a staged commit, as state.h describes them. The redo record counts each step, so recovery
 * is in doubt about one step only. A durable commit also syncs, so that the same holds after a power failure. */
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>

#include "commands/files/commit/state.h"

enum { ATOMIC_APPEND_MAX = 4096 /* bytes; a signal can end a longer write () halfway */ };

static atomic_int n_publishing;
static atomic_bool is_stopped;

void commit_stop (void)
{
    is_stopped = true;
    while (n_publishing)
        poll (NULL, 0, 1);
}

/* ---- progress --------------------------------------------------------------------------------- */

static bool is_durable (const transaction *in)
{
    return in->redo.head.flags & REDO_IS_DURABLE;
}

static bool sync_directory (transaction *in)
{
    bool is_synced = !*in->unsynced || redo_sync_directory (in->unsynced);
    *in->unsynced = '\0';
    return is_synced;
}

/* Note that a name has changed. Neighbouring changes share one sync of their directory. */
static bool note_name (transaction *in, const char *path)
{
    char directory[PATH_MAX];
    path_parent (path, directory);
    if (!is_durable (in) || !strcmp (directory, in->unsynced))
        return true;
    return sync_directory (in) && strcpy (in->unsynced, directory);
}

static bool note_step (transaction *in, const step *done)
{
    step_kind kind = done->is.kind;
    bool changes_name = kind >= STEP_MKDIR && kind <= STEP_REMOVE;
    return (kind != STEP_RENAME || note_name (in, done->bytes)) &&
           (!changes_name || note_name (in, done->path));
}

/* Record that `n` steps are done. A checkpoint of a durable commit first syncs them. */
static bool advance (transaction *in, size_t n, bool is_checkpoint)
{
    redo_head *head = &in->redo.head;
    bool syncs = is_checkpoint && is_durable (in);
    if (syncs && !sync_directory (in))
        return false;
    head->append_end = head->n_done == n ? head->append_end : 0;
    head->n_done = n;
    head->n_synced = syncs ? n : head->n_synced;
    return redo_mark (&in->redo, syncs);
}

/* ---- before the commit point ------------------------------------------------------------------ */

static bool is_atomic (const transaction *in)
{
    size_t n = 0;
    EACH_STEP (at, in) {
        step_kind kind = at->is.kind;
        bool appends = kind == STEP_APPEND || (at->is.flags & STEP_APPENDS);
        if (kind && (n++ || kind < STEP_PLACE || kind > STEP_APPEND ||
                     (appends && at->is.size > ATOMIC_APPEND_MAX)))
            return false;
    }
    return !*in->redo.path;
}

/* Recovery may remove the outputs of a command only while they can be computed again. */
static void add_inputs (transaction *in)
{
    record saw;
    for (record_reader from = records_of (in->plan->log, in->plan->size);
         record_next (&from, &saw);) {
        if (saw.kind == RECORD_SAW && (saw.flags & SAW_CONTENT) &&
            (rules_judge (in->plan->command, saw.path, 0) & (ALLOWS_WRITE | IS_CACHE)) ==
                ALLOWS_WRITE)
            redo_add (&in->redo, &(redo_step){ENTRY_INPUT, .before = stamp_of (&saw.state)},
                      saw.path, NULL);
    }
}

static commit_answer write_record (transaction *in)
{
    if (is_atomic (in))
        return COMMIT_DONE;
    if (!redo_begin (&in->redo, in->directory))
        return transaction_fail (in, "/");
    EACH_STEP (at, in)
        redo_add (&in->redo, &at->is, at->path, at->bytes);
    bool has_early = steps_of (in)->is.flags & STEP_IS_EARLY;
    if (has_early)
        add_inputs (in);
    return redo_save (&in->redo) && note_name (in, in->redo.path) &&
                   (!has_early || !is_durable (in) || advance (in, 0, true))
               ? COMMIT_DONE
               : transaction_fail (in, "/");
}

/* If a local command has just created a file that the command wrote without looking, that step becomes a late one. */
static commit_answer take_early (transaction *in, step *of)
{
    if (of->is.kind && !step_apply (in, of) && !(of->is.flags & STEP_IS_OPTIONAL)) {
        if (errno != EEXIST && errno != ENOENT)
            return transaction_fail (in, of->path);
        if (errno == ENOENT || of->is.kind != STEP_PLACE ||
            (of->is.flags & (STEP_IS_EXCLUSIVE | STEP_IS_TESTED)))
            return transaction_refuse (in, ABORT_CHANGED, of->path);
        of->is.flags &= ~(uint32_t)STEP_IS_EARLY;
    }
    of->to->original->is_held |= of->is.kind == STEP_HOLD;
    return note_step (in, of) && advance (in, (size_t)(of - steps_of (in)) + 1, false)
               ? COMMIT_DONE
               : transaction_fail (in, of->path);
}

/* Give the content of late steps a name, if a record refers to it. */
static commit_answer park_late (transaction *in)
{
    EACH_STEP (at, in) {
        if (*in->redo.path && at->is.kind && !(at->is.flags & STEP_IS_EARLY) && !area_park (in, at))
            return transaction_fail (in, at->path);
    }
    return COMMIT_DONE;
}

static commit_answer prepare (transaction *in)
{
    step *at = steps_of (in), *end = at + n_steps_of (in);
    commit_answer answer = reads_validate (in, RECORD_SAW_LISTING); /* holds would be listed */
    answer = answer ? answer : write_record (in);
    for (; !answer && at < end && at->is.kind == STEP_HOLD; at++)
        answer = take_early (in, at);
    answer = answer ? answer : reads_validate (in, RECORD_SAW);
    for (; !answer && at < end && (at->is.flags & STEP_IS_EARLY); at++)
        answer = take_early (in, at);
    return answer ? answer : park_late (in);
}

bool publish_undo (transaction *in)
{
    for (size_t i = n_steps_of (in); i--;) {
        step *at = &steps_of (in)[i];
        if (at->is_done && (at->is.flags & STEP_IS_EARLY) && !step_undo (in, at))
            return false;
        at->is_done = false;
    }
    return true;
}

/* ---- after the commit point ------------------------------------------------------------------- */

/* Return true if an error says that a step does not fit the files any more, so that a retry would not help. */
static bool is_permanent (int error)
{
    return error == EEXIST || error == ENOENT || error == ENOTDIR || error == EISDIR ||
           error == ENOTEMPTY || error == ELOOP || error == EACCES || error == EPERM ||
           error == EBUSY || error == ETXTBSY || error == EXDEV || error == EINVAL ||
           error == EOPNOTSUPP || error == EMLINK || error == ENAMETOOLONG;
}

/* A step that has become impossible keeps its content under another name, and the commit goes on. */
static bool take_late (transaction *in, step *of, bool is_uncertain)
{
    char kept[PATH_MAX];
    if (of->is.kind == STEP_REMOVE && in->keeps_all)
        return true;
    if (in->warn ? recover_step (in, of, is_uncertain) : step_apply (in, of))
        return in->has_destroyed = true;
    if (of->is.flags & STEP_IS_OPTIONAL)
        return true;
    int error = errno;
    in->has_destroyed |= of->is_done;
    if (!in->has_destroyed || !is_permanent (error) || !step_keep (in, of, kept))
        return false;
    if (in->warn)
        recover_note_skipped (in, of, error, kept);
    in->keeps_all |= of->is.kind == STEP_LINK || of->is.kind == STEP_RENAME ||
                     (!in->warn && of->is.kind != STEP_REMOVE);
    errno = error;
    transaction_fail (in, of->path);
    in->fault->extent = COMMIT_PARTIAL;
    return true;
}

/* Between two checkpoints all steps are of one kind, and no directory moves. So recovery can repeat all of them. */
commit_answer publish_late (transaction *in, size_t first)
{
    step_kind last = STEP_NONE;
    const char *path = "/";
    bool is_going = true;
    for (size_t i = first; is_going && i < n_steps_of (in); i++) {
        step *at = &steps_of (in)[i];
        step_kind kind = at->is.kind;
        if (!kind || (at->is.flags & STEP_IS_EARLY))
            continue;
        path = at->path;
        is_going =
            (i == first ||
             advance (in, i, last && kind != STEP_SET && (kind != last || kind == STEP_RENAME))) &&
            take_late (in, at, i == first || in->has_rebooted) && note_step (in, at);
        last = kind;
    }
    if (is_going && (!last || advance (in, n_steps_of (in), true)))
        return in->fault->extent ? COMMIT_FAILED : COMMIT_DONE;
    in->fault->extent = in->redo.head.size ? COMMIT_PENDING : COMMIT_PARTIAL;
    return transaction_fail (in, path);
}

static commit_answer complete (transaction *in)
{
    size_t first = 0;
    while (first < n_steps_of (in) && (steps_of (in)[first].is.flags & STEP_IS_EARLY))
        first++;
    bool has_record = *in->redo.path;
    if (is_durable (in) && !area_sync_all (in))
        return transaction_fail (in, "/");
    in->redo.head.flags |= has_record ? REDO_IS_COMMITTED : 0;
    if (!advance (in, first, true))
        return transaction_fail (in, "/");
    commit_answer answer = has_record ? reads_confirm (in) : COMMIT_DONE;
    descriptors_close (&in->reserves);
    return answer ? answer : publish_late (in, first);
}

/* ---- all -------------------------------------------------------------------------------------- */

bool publish_end (transaction *in, bool is_finished)
{
    bool is_released = true;
    EACH_STEP (at, in) {
        if (at->is.kind == STEP_HOLD && at->is_done)
            is_released &= step_undo (in, at);
    }
    descriptors_close (&in->reserves);
    in->has_leftovers = is_released && is_finished && !area_remove_all (in);
    return is_released && is_finished && !in->has_leftovers &&
           (!*in->redo.path || unlink (in->redo.path) == 0);
}

/* A commit can be withdrawn until a late step has changed something. */
static commit_answer roll_back (transaction *in, commit_answer answer)
{
    bool was_committed = in->redo.head.flags & REDO_IS_COMMITTED;
    in->redo.head.flags &= ~(uint64_t)REDO_IS_COMMITTED;
    in->fault->extent = COMMIT_UNCHANGED;
    if ((!was_committed || advance (in, n_steps_of (in), true)) && publish_undo (in))
        return answer;
    in->fault->extent = COMMIT_PENDING;
    return transaction_fail (in, "/");
}

commit_answer publish_all (transaction *in)
{
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_BLOCK, &all, &before);
    n_publishing++;
    errno = EINTR;
    commit_answer answer = is_stopped ? transaction_fail (in, "/") : prepare (in);
    answer = answer ? answer : complete (in);
    if (answer && !in->has_destroyed)
        answer = roll_back (in, answer);
    publish_end (in, in->fault->extent != COMMIT_PENDING);
    n_publishing--;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return answer;
}
