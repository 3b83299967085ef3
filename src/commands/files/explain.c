/* Messages about commits that did not happen: the cause, and advice. */
#include "commands/files/commit/state.h"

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
