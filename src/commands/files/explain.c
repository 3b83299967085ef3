/* Messages about commits that did not happen: the cause, and advice. */
#include <fnmatch.h>
#include <fts.h>

#include "commands/files/commit/state.h"
#include "commands/template/shell.h"

enum {
    ADVISED_MAX = 4 /* paths */,
    VARIABLE_MAX = 300 /* bytes of a message with both cures, besides its fixed text */,
    SEARCHED_MAX = 2000 /* files that are searched for secrets */
};

static void spell_path (const exports *job, const char *path, bool may_be_relative, text *to)
{
    const char *base = may_be_relative && job->directory[1] && path_is_within (path, job->directory)
                           ? job->directory
                       : job->home[1] && path_is_within (path, job->home) ? job->home
                                                                          : NULL;
    const char *rest = base ? path + strlen (base) + (path[strlen (base)] == '/') : path;
    if (base == job->home)
        text_put (to, *rest ? "~/" : "~");
    if (*rest || base != job->home)
        shell_show (to, *rest ? rest : ".");
}

static void show_path (const exports *job, const char *path, text *to)
{
    spell_path (job, path, true, to);
}

/* ---- advice ----------------------------------------------------------------------------------- */

static mode_t mode_at (const char *path)
{
    struct stat status;
    return lstat (path, &status) == 0 ? status.st_mode : 0;
}

/* Return true for a directory whose entries have nothing to do with each other. */
static bool is_container (const exports *of, const char *path)
{
    static const char *const usual[] = {"Desktop",  "Documents", "Downloads", "data",
                                        "projects", "scratch",   "src",       NULL};
    char parent[PATH_MAX];
    const char *name = strrchr (path, '/') + 1;
    path_parent (path, parent);
    for (const char *const *at = usual; *at; at++) {
        if (!strcmp (name, *at) && (rules_at (of, parent) & RULE_HOME))
            return true;
    }
    return !parent[1] || rules_is_too_wide (of, path) || (rules_at (of, path) & RULE_BASE) ||
           path_is_within (of->job->directory, path) ||
           !strcmp (name, strrchr (of->job->home, '/') + 1) ||
           (rules_at (of, parent) & RULE_BASE && !strcmp (name, "lib")) ||
           (path_is_within (parent, "/home") && !strchr (parent + 1, '/'));
}

static bool has_entry (const char *directory, const char *name)
{
    char path[2 * PATH_MAX];
    pxi_format (path, sizeof path, "%s/%s", directory, name);
    return mode_at (path);
}

static bool is_environment (const char *directory)
{
    return has_entry (directory, "conda-meta") || has_entry (directory, "pyvenv.cfg");
}

/* Write the directory of the application or data set that a path belongs to: its first ancestor that is no container.
 * An environment or a repository below that is complete by itself, unless it lies in a hidden directory. */
static void find_application (const exports *of, const char *path, char found[PATH_MAX])
{
    char at[PATH_MAX];
    strcpy (found, path);
    if (exports_is_system (path) || (rules_at (of, path) & RULE_FROZEN))
        return;
    path_parent (path, at);
    if (!S_ISDIR (mode_at (path)) && !rules_is_too_wide (of, at) &&
        !(rules_at (of, at) & RULE_BASE))
        strcpy (found, at);
    for (; !is_container (of, at); path_parent (at, at)) {
        strcpy (found, at);
        if ((rules_at (of, at) & RULE_FROZEN) ||
            (!strstr (at, "/.") && (is_environment (at) || has_entry (at, ".git"))))
            return;
    }
}

/* An application may have ~/.NAME and ~/.NAMErc, and a directory NAME in each of ~/.config, ~/.cache and the like. */
static void add_related (const exports *of, const char *application, table *to)
{
    char path[PATH_MAX], name[NAME_MAX + 1];
    way end;
    const char *last = strrchr (application, '/') + 1;
    path_parent (application, path);
    if (!(rules_at (of, path) & (*last == '.' ? RULE_HOME : RULE_BASE)))
        return;
    pxi_format (name, sizeof name, "%s", last + (*last == '.'));
    name[strcspn (name, ".")] = '\0';
    if (strlen (name) > 2 && !strcmp (name + strlen (name) - 2, "rc") &&
        !S_ISDIR (mode_at (application)))
        name[strlen (name) - 2] = '\0';
    TABLE_EACH (const uint32_t, rules, &of->job->rules) {
        for (int i = 0; *name && i < (*rules & RULE_HOME ? 2 : *rules & RULE_BASE ? 1 : 0); i++) {
            pxi_format (path, sizeof path, "%s/%s%s%s", table_key (rules),
                        *rules & RULE_HOME ? "." : "", name, i ? "rc" : "");
            if (to->n < ADVISED_MAX && way_resolve (&end, of, path) && end.state.mode &&
                !is_container (of, end.path) && !(rules_at (of, end.path) & RULE_SECRET) &&
                !(rules_judge (of, end.path, end.state.mode) &
                  (ALLOWS_READ | IS_NEVER | IS_SECRET)))
                table_get (to, end.path, 1);
        }
    }
}

/* Return true if a list would keep this file private. */
static bool looks_secret (facts *by, const char *path, const struct stat *status)
{
    const exports *of = by->command;
    const char *name = strrchr (path, '/') + 1;
    if ((rules_at (of, path) & (RULE_SECRET | RULE_PRIVATE)) && status->st_mode)
        return true;
    if ((S_ISREG (status->st_mode) || *name == '.') && listed_matches (of, PATTERNS_SECRET, name))
        return true;
    bool is_examined = listed_matches (of, PATTERNS_EXAMINED, name) ||
                       listed_matches (of, PATTERNS_EXAMINED_SAVED, name);
    return S_ISREG (status->st_mode) &&
           facts_has_credentials (by, path, is_examined ? IS_EXAMINED : 0,
                                  (uint64_t)status->st_size);
}

/* The search goes one level further at a time, since credentials are usually near the top. */
static bool has_secrets (facts *by, const char *directory)
{
    char path[PATH_MAX];
    size_t n = 0;
    bool has_any = false;
    for (short depth = 1; depth <= 3 && !has_any; depth++) {
        FTS *all =
            fts_open ((char *[]){strcpy (path, directory), NULL}, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
        for (FTSENT *found; all && !has_any && n++ < SEARCHED_MAX && (found = fts_read (all));) {
            if (found->fts_level < depth || found->fts_info == FTS_DP ||
                found->fts_info == FTS_NS || found->fts_pathlen >= PATH_MAX)
                continue;
            fts_set (all, found, FTS_SKIP);
            has_any = looks_secret (by, found->fts_path, found->fts_statp);
        }
        if (all)
            fts_close (all);
    }
    return has_any;
}

static void show_paths (const exports *job, const table *paths, const char *before, text *to)
{
    TABLE_EACH (const char, item, paths) {
        text_put (to, before);
        spell_path (job, table_key (item), false, to); /* make and Python change directories */
    }
}

/* Return true if the end of a name is that of a lock, a journal or a temporary copy, as in .tmp123 or .Xa81bQ. */
static bool is_transient (const char *suffix)
{
    static const char *const patterns[] = {"?@(tmp|temp|lock)?([!a-z]*)",
                                           ".tmp*",
                                           ".@(new|part|swp)",
                                           "-@(journal|wal|shm)",
                                           "~",
                                           ".+([0-9])?(.tmp)",
                                           NULL};
    for (const char *const *pattern = patterns; *pattern; pattern++) {
        if (fnmatch (*pattern, suffix, FNM_EXTMATCH) == 0)
            return true;
    }
    size_t size = strlen (suffix + 1);
    return *suffix == '.' && size >= 6 && strspn (suffix + 1, SHELL_NAME) == size &&
           strspn (suffix + 1, "abcdefghijklmnopqrstuvwxyz") < size;
}

/* Cut a missing path down to the file whose companion it is. Return false if it has none, and its name seems to be
 * another one in each run. */
static bool find_principal (char path[PATH_MAX])
{
    char *name = strrchr (path, '/') + 1;
    if (fnmatch ("?(.)@(tmp|temp)*[0-9A-Z]*", name, FNM_EXTMATCH) == 0)
        return false;
    for (char *end = name; *end && (end = strpbrk (end + 1, ".-_~"));) {
        bool is_version = strchr ("0123456789", end[-1]) && strchr ("0123456789", end[1]);
        if (!is_version && is_transient (end))
            *end = '\0';
    }
    return true;
}

/* The abort does not tell whether the program also writes, so advice for a directory allows that. --with would export
 * the credentials in a directory, too. */
static void advise (facts *by, const char *path, bool is_secret, abort_cause cause, text *to)
{
    const exports *of = by->command;
    char application[PATH_MAX];
    table paths = {0};
    bool offers_option = of->job->has_options, is_cache = true;
    size_t size = to->size;
    if (is_secret)
        strcpy (application, path);
    else
        find_application (of, path, application);
    if (!is_secret && !strcmp (application, path) && !mode_at (path)) {
        struct stat status;
        if (!find_principal (application) ||
            (S_ISDIR (mode_at (application)) ||
             (rules_judge (of, application, 0) & (IS_NEVER | IS_PRIVATE)))) {
            text_put (
                to, "; a command that creates temporary files in that directory must run locally");
            return;
        }
        is_secret = lstat (application, &status) == 0 && looks_secret (by, application, &status);
    }
    to->failed |= !table_get (&paths, application, 1);
    if (!is_secret)
        add_related (of, application, &paths);
    TABLE_EACH (const char, item, &paths) {
        size +=
            2 * (strlen (table_key (item)) -
                 (path_is_within (table_key (item), of->job->home) ? strlen (of->job->home) : 0)) +
            12;
        offers_option &=
            is_secret || (mode_at (table_key (item)) && !has_secrets (by, table_key (item)));
        is_cache &= cause != ABORT_NOT_WRITABLE &&
                    (rules_judge (of, table_key (item), S_IFDIR) & IS_DISPOSABLE);
    }
    const char *name = strrchr (application, '/') + 1;
    bool only_reads = cause != ABORT_NOT_WRITABLE && paths.n == 1 &&
                      (S_ISREG (mode_at (application))
                           ? is_secret || listed_matches (of, PATTERNS_EXAMINED_SAVED, name)
                           : is_environment (application));
    text_put (to, is_secret ? "; if you trust the remote hosts with it,"
                            : "; to allow that on remote hosts,");
    if (offers_option && size <= VARIABLE_MAX) {
        text_put (to, " add");
        show_paths (of->job, &paths, is_secret && only_reads ? " --read " : " --with ", to);
        text_put (to, ", or");
    }
    text_put (to, " run once: peer-run --save-export ");
    text_put (to, only_reads ? "read" : is_cache ? "cache" : "write");
    show_paths (of->job, &paths, " ", to);
    table_clear (&paths);
}

static void advise_private (const exports *of, const char *path, text *to)
{
    char line[PATH_MAX];
    for (strcpy (line, path); line[1] && !(rules_at (of, line) & RULE_PRIVATE);)
        path_parent (line, line);
    text_put (to, "; to allow that on remote hosts,");
    if (of->job->has_options) {
        text_put (to, " add --with ");
        spell_path (of->job, line, false, to);
        text_put (to, ", or");
    }
    text_put (to, " remove the 'private' line for ");
    spell_path (of->job, line, false, to);
    text_put (to, " from ");
    spell_path (of->job, of->job->saved_path, false, to);
}

/* A temporary file that is created near its destination is on the same mount, and inherits the same group. The
 * directory is a new one, because Go ignores a module in TMPDIR itself. */
static void advise_temporary (const exports *of, const char *path, abort_cause cause, text *to)
{
    char parent[PATH_MAX], advised[PATH_MAX];
    path_parent (path, parent);
    while (parent[1] && !mode_at (parent))
        path_parent (parent, parent);
    if (cause == ABORT_OWNER && !(mode_at (parent) & S_ISGID))
        return;
    pxi_format (advised, sizeof advised, "%s/tmp", parent[1] ? parent : "");
    text_put (to, "; if it comes from a temporary directory, create ");
    spell_path (of->job, advised, false, to);
    text_put (to, " and set TMPDIR to it");
}

/* Return the code for why the policy has refused a path, and add what the user can do about it. */
static uint32_t explain_refusal (const exports *command, const char *path, abort_cause cause,
                                 text *to)
{
    facts by = {.command = command};
    struct stat status;
    if (lstat (path, &status) != 0)
        status = (struct stat){0};
    const file_state state = file_state_of (&status);
    uint32_t verdict = rules_judge (command, path, state.mode);
    bool is_never = (verdict & IS_NEVER) || rules_is_secret (command, &state);
    bool is_secret =
        cause != ABORT_NOT_WRITABLE &&
        ((verdict & IS_SECRET) || looks_secret (&by, path, &status) ||
         (S_ISREG (state.mode) && facts_has_credentials (&by, path, verdict, state.size)));
    bool is_private = (verdict & IS_PRIVATE) && !is_never;
    bool has_cure = cause != ABORT_NOT_WRITABLE || !(verdict & ALLOWS_WRITE);
    if (command->job->saved_fault) {
        text_put (to, "; no file is exported until you correct ");
        show_path (command->job, command->job->saved_path, to);
        text_put (to, ": ");
        text_put (to, command->job->saved_fault);
    } else if (is_private) {
        advise_private (command, path, to);
    } else if (cause == ABORT_NOT_WRITABLE && (verdict & IS_IN_GIT)) {
        text_put (to, "; only local commands may write to .git, so that no remote host can plant "
                      "hooks or settings there");
    } else if (cause == ABORT_NOT_IN_SNAPSHOT && (verdict & ALLOWS_READ)) {
        char application[PATH_MAX];
        path_parent (path, application);
        if (S_ISDIR (state.mode) || is_container (command, application) || (verdict & IS_LISTED))
            strcpy (application, path);
        text_put (to, "; to send it with the next job, add --read ");
        show_path (command->job, application, to);
    } else if (cause != ABORT_NOT_WRITABLE && !is_never && S_ISDIR (state.mode) &&
               (rules_is_too_wide (command, path) || (rules_at (command, path) & RULE_BASE))) {
        text_put (
            to,
            "; to let remote hosts list that directory, run once: peer-run --save-export list ");
        spell_path (command->job, path, false, to);
    } else if (has_cure && !is_never && !(rules_at (command, path) & RULE_WITH)) {
        advise (&by, path, is_secret, cause, to);
    }
    facts_close (&by);
    if (is_private)
        return cause == ABORT_NOT_WRITABLE ? REASON_PRIVATE_CHANGED : REASON_PRIVATE;
    return cause != ABORT_NOT_EXPORTED ? cause
           : is_never                  ? REASON_NEVER_EXPORTED
           : is_secret                 ? REASON_SECRET
                                       : cause;
}

/* ---- reasons ---------------------------------------------------------------------------------- */

void commit_explain (const exports *command, const commit_fault *fault, reason *made)
{
    char path[PATH_MAX];
    text shown = {0}, advice = {0};
    const abort_cause cause = fault->cause < ABORT_CAUSES ? fault->cause : ABORT_UNSUPPORTED;
    uint32_t code = cause;
    const char *detail = command->job->has_options /* which Python calls have not */
                             ? ", or pass the path to the program as an argument"
                             : "";
    strcpy (path, record_path_is_valid (fault->path) ? fault->path : "/");
    if (path[1] || !fault->error)
        show_path (command->job, path, &shown);
    if (fault->error) {
        code = REASON_UNAPPLIED + fault->extent;
        detail = strerror (fault->error);
    } else if (cause == ABORT_UNSUPPORTED && !path[1]) { /* the worker could not name the file */
        code = REASON_UNNAMED_OPERATION;
    } else if (cause == ABORT_SPECIAL && !strcmp (path, "/dev/stdin")) {
        code = REASON_INPUT;
    } else if (cause == ABORT_NOT_EXPORTED || cause == ABORT_NOT_WRITABLE ||
               cause == ABORT_NOT_IN_SNAPSHOT) {
        code = explain_refusal (command, path, cause, &advice);
    } else if (cause == ABORT_OTHER_MOUNT || cause == ABORT_OWNER) {
        advise_temporary (command, path, cause, &advice);
    } else if (cause == ABORT_CHANGED && path[1] && S_ISDIR (file_state_at (path).mode)) {
        text_put (&advice, "; if it lists that directory to find its own files, name them without "
                           "wildcards, or keep them in a directory of their own");
    }
    pxi_format (made->shown, sizeof made->shown, "%s", shown.size ? shown.bytes : "");
    reason_word (made, code, detail);
    if (advice.size)
        pxi_format (made->advice, sizeof made->advice, "%s", advice.bytes);
    while (strlen (path) >= sizeof made->path)
        *strrchr (path, '/') = '\0';
    pxi_format (made->path, sizeof made->path, "%s", path);
    free (shown.bytes);
    free (advice.bytes);
}
