/* Recovery: finish the commits whose redo records have no owner. Any time may have passed, so each step first checks
 * that its file is still the version that the commit meant. Recovery never destroys another version. */
#include "commands/files/commit/state.h"
#include "commands/template/shell.h"

/* Print a message, in which each % stands for the next of two paths. `error` 0 = none follows. */
static void note (const transaction *in, const char *message, const char *first, const char *second,
                  int error)
{
    text line = {0};
    for (const char *mark; (mark = strchr (message, '%')); message = mark + 1, first = second) {
        text_add (&line, message, (size_t)(mark - message));
        shell_show (&line, first);
    }
    text_put (&line, message);
    text_put (&line, error ? ": " : "");
    text_put (&line, error ? strerror (error) : "");
    in->warn (line.failed ? message : line.bytes);
    free (line.bytes);
}

/* ---- steps ------------------------------------------------------------------------------------ */

void recover_note_skipped (transaction *in, const step *of, int error, const char *kept)
{
    static const char *const messages[2][2] = {
        {"cannot apply a command's change to %",
         "cannot write a command's output to %, so that output is saved as %"},
        {"% was modified after an earlier run had stopped, so that run's pending change to it is "
         "skipped",
         "% was modified after an earlier run had stopped, so it is not overwritten; the version "
         "from that run's command is saved as %"}};
    note (in, messages[error == EEXIST][*kept != '\0'], of->path, kept,
          error == EEXIST ? 0 : error);
    for (step *at = steps_of (in) + (of - steps_of (in)); at < steps_of (in) + n_steps_of (in);
         at++) {
        if (at->is.kind == STEP_SET && !strcmp (at->path, of->path))
            at->is.kind = STEP_NONE;
    }
}

/* Removing an input is safe only while the outputs exist. */
static void lose_output (transaction *in, const char *path)
{
    bool removes = false;
    for (size_t i = in->redo.head.n_done; !in->keeps_all && i < n_steps_of (in); i++)
        removes |= steps_of (in)[i].is.kind == STEP_REMOVE;
    if (removes)
        note (in,
              "an earlier run's output file % is missing or has changed, so the files that its "
              "command would have deleted are kept",
              path, NULL, 0);
    in->keeps_all = true;
}

/* Return 1 if a step has all of its staged content, 0 if not, and -1 on an error. */
static int has_content (const transaction *in, const step *of)
{
    char path[PATH_MAX];
    struct stat status;
    step_kind kind = of->is.kind;
    if ((kind != STEP_PLACE && kind != STEP_APPEND && kind != STEP_PATCH) ||
        (of->is.flags & STEP_IS_INLINE))
        return 1;
    if (!area_find (in, of, path) || lstat (path, &status) != 0)
        return errno == ENOENT ? 0 : -1;
    return (uint64_t)status.st_size == of->is.size + of->is.old_size;
}

/* If the user has moved an output directory away, its remaining files stay together. */
static bool restore_directory (transaction *in, const char *path)
{
    char directory[PATH_MAX];
    const char *name;
    if (cursor_parent (&in->facts.at, path, &name) >= 0 || errno != ENOENT)
        return true;
    path_parent (path, directory);
    note (in,
          "the directory % no longer exists; creating it again for the remaining output files of "
          "an earlier run",
          directory, NULL, 0);
    return pxi_folder_make (directory, S_IRWXU, S_IRWXU);
}

bool recover_step (transaction *in, step *of, bool is_uncertain)
{
    const redo_step *is = &of->is;
    bool has_two = is->kind == STEP_LINK || is->kind == STEP_RENAME;
    file_state state;
    stamp source = {0};
    int is_staged = has_content (in, of);
    if (is_staged < 0 || !step_read_state (in, of->path, &state) ||
        (has_two && !stamp_read (in, of->bytes, &source)))
        return false;
    const stamp now = stamp_of (&state);
    bool has_arrived = now.inode && now.inode == is->after.inode;
    if (!is_staged || (is->kind == STEP_PLACE && has_arrived)) {
        if (!has_arrived && !is_uncertain)
            note (in,
                  "the content that an earlier run was about to write to % is lost; rerun the "
                  "command that produces this file",
                  of->path, NULL, 0);
        if (!has_arrived || (!stamp_matches (&is->after, &now) && !(is->flags & STEP_APPENDS)))
            lose_output (in, of->path);
        return true;
    }
    if ((is->kind == STEP_REMOVE && !now.inode) ||
        (has_two && has_arrived && (is->kind == STEP_LINK || source.inode != now.inode)))
        return true;
    int fits = is->kind == STEP_MKDIR || is->kind == STEP_APPEND || (is->flags & STEP_APPENDS) ||
               (is->kind == STEP_SET ? is->before.inode == now.inode
                                     : stamp_matches (&is->before, &now)) ||
               (!now.inode && is->kind != STEP_PATCH);
    if (!fits && is_uncertain && is->kind == STEP_PATCH &&
        (fits = patch_is_torn (in, of, &now)) < 0)
        return false;
    /* A new file would not have the permissions that the user has given the old one. */
    if (is->kind == STEP_PLACE && now.inode && is->ctime_ns && is->ctime_ns != state.ctime_ns)
        fits = false;
    if (is->kind == STEP_PLACE && !restore_directory (in, of->path))
        return false;
    errno = EEXIST;
    return fits && (!has_two || source.inode == is->after.inode) && step_apply (in, of);
}

/* Write the path that the file of a step has after the steps before `end`. */
static void follow_renames (const step *of, const step *end, char path[PATH_MAX])
{
    char old[PATH_MAX];
    for (strcpy (path, of->path); ++of < end;) {
        if (of->is.kind == STEP_RENAME && path_is_within (path, of->bytes))
            pxi_format (path, PATH_MAX, "%s%s", of->path, strcpy (old, path) + strlen (of->bytes));
    }
}

/* Check that the new files of the steps before `first` are still there. That step may be a rename that is done. */
static bool check_outputs (transaction *in, size_t first)
{
    char path[PATH_MAX];
    const step *all = steps_of (in);
    for (const step *at = all; at < all + first; at++) {
        stamp now = {0};
        if (at->is.kind != STEP_PLACE || (at->is.flags & (STEP_APPENDS | STEP_IS_OPTIONAL)))
            continue;
        const step *ends[] = {at, all + first, all + first + 1};
        for (size_t i = 0; i < sizeof ends / sizeof *ends && !stamp_matches (&at->is.after, &now);
             i++) {
            follow_renames (at, ends[i], path);
            if (!stamp_read (in, path, &now))
                return false;
        }
        if (!stamp_matches (&at->is.after, &now))
            lose_output (in, path);
    }
    return true;
}

/* ---- records ---------------------------------------------------------------------------------- */

/* An early step from `first` on may have become a late one. */
static bool roll_forward (transaction *in)
{
    const redo_head *head = &in->redo.head;
    size_t first =
        in->has_rebooted && (head->flags & REDO_IS_DURABLE) ? head->n_synced : head->n_done;
    if (first >= n_steps_of (in))
        return true;
    for (step *at = steps_of (in) + first; at < steps_of (in) + n_steps_of (in); at++)
        at->is.flags &= at->is.kind == STEP_PLACE ? ~(uint32_t)STEP_IS_EARLY : UINT32_MAX;
    in->has_destroyed = true;
    if (!check_outputs (in, first))
        return false;
    if (publish_late (in, first) && in->fault->extent == COMMIT_PENDING)
        return errno = in->fault->error, false;
    note (in,
          "an earlier run did not finish applying a command's file changes in %; the remaining "
          "changes have now been applied",
          in->directory, NULL, 0);
    return true;
}

/* Set *lost to an input of the command that has changed or is gone; NULL = none has. */
static bool check_inputs (transaction *in, const char **lost)
{
    redo_step entry;
    const char *bytes;
    stamp now;
    for (size_t at = 0; redo_next (&in->redo, &at, &entry, lost, &bytes);) {
        if (entry.kind != ENTRY_INPUT)
            continue;
        if (!stamp_read (in, *lost, &now))
            return false;
        if (!stamp_matches (&entry.before, &now))
            return true;
    }
    *lost = NULL;
    return true;
}

/* After a power failure, an unsynced record may be that of a commit which went on, and has removed its inputs. */
static bool roll_back (transaction *in)
{
    const char *lost;
    if (!n_steps_of (in))
        return true;
    if (!check_inputs (in, &lost))
        return false;
    if (lost) {
        note (in,
              "an earlier run did not finish applying a command's file changes in %; the partial "
              "changes are not undone, because the command's input % has changed since then",
              in->directory, lost, 0);
        return true;
    }
    if (in->has_rebooted && !(in->redo.head.flags & REDO_IS_DURABLE)) {
        note (in,
              "files that an earlier command wrote in % may be incomplete, because this host was "
              "restarted while they were being saved; check the files that were modified just "
              "before the restart",
              in->directory, NULL, 0);
        return true;
    }
    if (!publish_undo (in))
        return false;
    note (in,
          "an earlier run did not finish applying a command's file changes in %; the partial "
          "changes have now been undone",
          in->directory, NULL, 0);
    return true;
}

static bool read_entries (transaction *in, redo_step *directory)
{
    step read = {0};
    const redo_head *head = &in->redo.head;
    for (size_t at = 0; redo_next (&in->redo, &at, &read.is, &read.path, &read.bytes);) {
        read.is_done =
            (read.is.flags & STEP_IS_EARLY) &&
            (n_steps_of (in) <= head->n_done || in->has_rebooted || read.is.kind == STEP_HOLD);
        if (read.is.kind == ENTRY_DIRECTORY) {
            *directory = read.is;
            in->directory = read.path;
        } else if (read.is.kind == ENTRY_AREA) {
            text_push (&in->areas, read.path);
        } else if (read.is.kind != ENTRY_INPUT) {
            transaction_add (in, &read);
        }
    }
    errno = ENOMEM;
    return !in->areas.failed && !in->steps.failed;
}

/* Leave a record that cannot be used, and say so once. */
static bool leave (transaction *in, const char *message)
{
    if (in->redo.head.flags & REDO_IS_REPORTED)
        return true;
    note (in, message, in->directory, in->redo.path, 0);
    in->redo.head.flags |= REDO_IS_REPORTED;
    redo_mark (&in->redo, false);
    return true;
}

/* In a shared home, a record may be about the local disk of another host. */
static bool recover (transaction *in)
{
    const redo_head *head = &in->redo.head;
    redo_head own;
    redo_step then = {0}, now;
    redo_identify (&own);
    if (*head->magic && memcmp (head->magic, own.magic, sizeof own.magic)) {
        note (in,
              "the recovery file % is damaged, or was written by a later release of peerexec; run "
              "that release, or delete the file",
              in->redo.path, NULL, 0);
        return true;
    }
    in->has_rebooted = memcmp (head->boot, own.boot, sizeof own.boot) != 0;
    if (!read_entries (in, &then) || !redo_describe (in->directory, &now))
        return false;
    bool is_same = then.before.inode == now.before.inode;
    if (then.kind && memcmp (head->host, own.host, sizeof own.host) &&
        (!is_same || then.offset != now.offset))
        return true;
    if (!(head->flags & REDO_IS_COMMITTED))
        return (!is_same || roll_back (in)) && publish_end (in, true);
    if (!redo_is_intact (&in->redo))
        return leave (in,
                      "an earlier run may not have finished applying a command's file changes in "
                      "%, and the recovery file % is damaged; check that command's output files");
    if (!is_same && head->n_done < n_steps_of (in))
        return leave (
            in, "an earlier run did not finish applying a command's file changes in %, and that "
                "directory is gone; restore the directory, or abandon the changes by deleting %");
    bool is_finished = roll_forward (in);
    int error = errno;
    return publish_end (in, is_finished) || (errno = is_finished ? errno : error, false);
}

static bool is_near (const char *directory)
{
    char own[PATH_MAX];
    return directory[1] && getcwd (own, sizeof own) &&
           (path_is_within (own, directory) || path_is_within (directory, own));
}

static bool recover_file (const char *path, void (*warn) (const char *message))
{
    commit_fault fault = {0};
    transaction in = {.fault = &fault, .warn = warn, .directory = "/"};
    bool is_loaded = redo_load (&in.redo, path), may_run = true;
    if (!is_loaded && errno != EWOULDBLOCK && errno != ENOENT) {
        note (&in,
              "cannot read the recovery file %, which lists unfinished file changes of an earlier "
              "run",
              path, NULL, errno);
    } else if (is_loaded && !recover (&in)) {
        note (&in, "cannot finish the file changes that an earlier run began to apply in %",
              in.directory, NULL, errno);
        note (&in,
              "fix the error above and try again; to abandon the unfinished changes instead, "
              "delete %",
              path, NULL, 0);
        may_run = !is_near (in.directory);
    }
    transaction_free (&in);
    return may_run;
}

bool commit_recover (void (*warn) (const char *message))
{
    char directory[PATH_MAX], path[PATH_MAX];
    bool may_run = true;
    for (int i = 0; i < REDO_DIRECTORIES; i++) {
        DIR *all = redo_directory (i, false, directory) ? opendir (directory) : NULL;
        for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
            const char *name = entry->d_name;
            if (strspn (name, "0123456789abcdef") != REDO_ID_SIZE - 1 || name[REDO_ID_SIZE - 1])
                continue;
            pxi_format (path, sizeof path, "%s/%s", directory, name);
            may_run &= recover_file (path, warn);
        }
    }
    return may_run;
}
