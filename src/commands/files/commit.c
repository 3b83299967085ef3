#include "commands/files/commit/state.h"

/* ---- for all files of a commit ---------------------------------------------------------------- */

commit_answer transaction_refuse (transaction *in, abort_cause cause, const char *path)
{
    in->fault->cause = cause;
    in->fault->error = 0;
    strcpy (in->fault->path, path);
    return cause == ABORT_CHANGED ? COMMIT_CONFLICT : COMMIT_ABORT;
}

commit_answer transaction_fail (transaction *in, const char *path)
{
    transaction_refuse (in, ABORT_CHANGED, path);
    in->fault->error = errno ? errno : EIO;
    return COMMIT_FAILED;
}

bool transaction_add (transaction *in, const step *added)
{
    step unstaged = *added;
    unstaged.fd = -1;
    text_add (&in->steps, (const char *)&unstaged, sizeof unstaged);
    errno = ENOMEM;
    return !in->steps.failed;
}

void transaction_free (transaction *in)
{
    EACH_STEP (at, in) {
        pxi_descriptor_close (at->fd);
        free (at->owned);
    }
    TABLE_EACH (node, at, &in->nodes)
        free (at->writes.bytes);
    facts_close (&in->facts);
    table_clear (&in->nodes);
    table_clear (&in->slots);
    table_clear (&in->seen);
    table_clear (&in->modified);
    descriptors_close (&in->locks);
    redo_close (&in->redo);
    free (in->steps.bytes);
    free (in->areas.bytes);
}

bool descriptors_add (text *to, int fd)
{
    if (fd < 0)
        return false;
    text_add (to, (const char *)&fd, sizeof fd);
    if (to->failed)
        close (fd);
    errno = ENOMEM;
    return !to->failed;
}

void descriptors_close (text *all)
{
    const int *fds = (const void *)all->bytes;
    for (size_t i = 0; i < all->size / sizeof *fds; i++)
        pxi_descriptor_close (fds[i]);
    free (all->bytes);
    *all = (text){0};
}

/* ---- committing ------------------------------------------------------------------------------- */

static bool add_receipt (transaction *in, const commit_receipt *receipt)
{
    stamp now;
    stamp_read (in, receipt->path, &now);
    const redo_step append = {STEP_APPEND,
                              STEP_IS_INLINE | STEP_IS_OPTIONAL,
                              .mode = S_IRUSR | S_IWUSR,
                              .n_bytes = (uint32_t)receipt->size,
                              .offset = now.size,
                              .size = receipt->size};
    return transaction_add (in, &(step){append, .path = receipt->path, .bytes = receipt->bytes});
}

static commit_answer stage (transaction *in)
{
    order_steps (in);
    if (in->plan->receipt.path && n_steps_of (in) && !add_receipt (in, &in->plan->receipt))
        return transaction_fail (in, "/");
    return stage_all (in);
}

/* A conflict takes precedence over other faults, since it may be their cause. */
static commit_answer commit (const commit_plan *plan, commit_fault *fault, bool publishes)
{
    transaction in = {fault,
                      {.command = plan->command},
                      .directory = exports_directory (plan->command),
                      .plan = plan};
    transaction_refuse (&in, ABORT_CHANGED, "");
    fault->extent = COMMIT_UNCHANGED;
    commit_answer answer = model_check_form (&in);
    if (answer)
        return answer;
    answer = model_build (&in);
    if (!answer && publishes)
        answer = stage (&in);
    if (!answer && publishes && n_steps_of (&in)) {
        answer = publish_all (&in);
    } else {
        publish_end (&in, true);
        commit_answer stale = reads_validate (&in, RECORD_SAW_LISTING);
        stale = stale ? stale : reads_validate (&in, RECORD_SAW);
        answer = stale ? stale : answer;
    }
    transaction_free (&in);
    return answer;
}

commit_answer commit_validate (const commit_plan *plan, commit_fault *fault)
{
    return commit (plan, fault, false);
}

commit_answer commit_run (const commit_plan *plan, commit_fault *fault)
{
    return commit (plan, fault, true);
}

/* ---- messages --------------------------------------------------------------------------------- */

static void show_path (const exports *job, const char *path, text *to)
{
    const char *base = job->directory[1] && path_is_within (path, job->directory) ? job->directory
                       : job->home[1] && path_is_within (path, job->home)         ? job->home
                                                                                  : NULL;
    const char *rest = base ? path + strlen (base) + (path[strlen (base)] == '/') : path;
    if (base == job->home)
        text_put (to, *rest ? "~/" : "~");
    if (*rest || base != job->home)
        shell_show (to, *rest ? rest : ".");
}

void commit_explain (const exports *command, const commit_fault *fault, bool with_cure, text *to)
{
    static const char *const phrases[ABORT_CAUSES][2] = {
        [ABORT_NOT_EXPORTED] = {"it uses ", ", which is not exported"},
        [ABORT_NOT_WRITABLE] = {"it changes ", ", which remote commands may not change"},
        [ABORT_SPECIAL] = {"it uses ", ", which is a socket, FIFO or device"},
        [ABORT_LOCK] = {"it locks ", ""},
        [ABORT_OWNER] = {"it changes the owner, group or ACL of ", ""},
        [ABORT_UNSUPPORTED] = {"it uses an operation on ", " that only works locally"},
        [ABORT_BACKGROUND] = {"it leaves a process running in the background", NULL},
        [ABORT_NOT_IN_SNAPSHOT] = {"it uses ", ", which was not sent with the job"},
        [ABORT_CHANGED] = {"it uses ", ", which changed while it ran"},
    };
    static const char *const extents[] = {
        [COMMIT_UNCHANGED] = "; no file was changed",
        [COMMIT_PENDING] = "; they are saved, and the next run of peer-run finishes them",
        [COMMIT_PARTIAL] = "; its other changes were made, and content that could not be written "
                           "is in *" KEPT_SUFFIX,
    };
    char path[PATH_MAX], parent[PATH_MAX];
    abort_cause cause = fault->cause < ABORT_CAUSES ? fault->cause : ABORT_UNSUPPORTED;
    strcpy (path, record_path_is_valid (fault->path) ? fault->path : "/");
    if (fault->error) {
        text_put (to, path[1] ? "its changes to " : "its changes");
        if (path[1])
            show_path (command->job, path, to);
        text_put (to, " could not be applied: ");
        text_put (to, strerror (fault->error));
        text_put (to, extents[fault->extent]);
        return;
    }
    text_put (to, phrases[cause][0]);
    if (!phrases[cause][1])
        return;
    uint32_t verdict = rules_judge (command, path, 0);
    bool is_never = cause == ABORT_NOT_EXPORTED && (verdict & IS_NEVER);
    show_path (command->job, path, to);
    text_put (to, is_never ? ", which is never exported" : phrases[cause][1]);
    bool has_cure = cause == ABORT_NOT_WRITABLE
                        ? !(verdict & (ALLOWS_WRITE | IS_IN_GIT))
                        : cause == ABORT_NOT_EXPORTED || cause == ABORT_NOT_IN_SNAPSHOT;
    if (!with_cure || command->job->is_compiler || !has_cure || (verdict & IS_NEVER) ||
        (rules_at (command, path) & RULE_WITH))
        return;
    /* The next command probably uses another file of the same directory. */
    path_parent (path, parent);
    struct stat status;
    bool is_directory = lstat (path, &status) == 0 && S_ISDIR (status.st_mode);
    bool widens = !is_directory && !(verdict & (IS_BARRED | ALLOWS_READ)) &&
                  !exports_is_system (parent) && !rules_is_too_wide (command, parent);
    text_put (to, "; to allow that on remote hosts, add --with ");
    show_path (command->job, widens ? parent : path, to);
}
