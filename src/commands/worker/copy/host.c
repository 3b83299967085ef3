/* Paths outside the private directory. They lead to this host's files, and the observer cannot change that. A use is
 * harmless in the system directories, for temporary files and caches, and where both hosts have the same file or none.
 *
 * Any other use aborts the command. If it cannot run locally instead, it may use files that this host has, with a
 * warning. It is still aborted if it would miss a file of the submitter, or if the submitter would miss its output. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/misses.h"

enum { WARNINGS_MAX = 16 /* of one transaction */ };

/* A name that the command has created or written on this host. */
typedef struct own_name {
    bool is_new, is_temporary;
    bool is_output; /* if it stays, the user expects it on the submitter */
} own_name;

static const char *hosts_home (void)
{
    const char *home = getenv ("HOME");
    return home ? home : "";
}

bool host_is_system (const copy_tree *in, const char *path)
{
    const command_place *place = in->plan.place;
    return vroot_is_hosts (place, path) && !is_within (path, "/dev/shm") &&
           (!is_within (path, place->home) || vroot_is_hosts_software (place, path));
}

bool host_has_keys_at (const char *path)
{
    return strstr (path, "/.ssh") || strstr (path, "/.gnupg");
}

/* A file that is missing in the start directory is missing, whatever an old copy of the project on this host has. */
bool host_find_substitute (const copy_tree *in, const char *path, bool is_missing,
                           char found[PATH_MAX])
{
    const char *home = in->plan.home, *start = in->plan.place->home;
    const bool is_in_home = is_within (path, home) && *hosts_home ();
    const char *rest = is_in_home ? path + strlen (home) : path;
    if (host_is_system (in, path))
        strcpy (found, path);
    else if (in->plan.may_retry ||
             (is_missing && is_within (path, start) &&
              !(is_in_home && !strncmp (rest, "/.", 2) && !strcmp (start, home))) ||
             pxi_format (found, PATH_MAX, "%s%s", is_in_home ? hosts_home () : "", rest) >=
                 PATH_MAX)
        return false;
    return copy_state_of (found).mode;
}

void host_warn (copy_tree *in, char kind, const char *path)
{
    char key[PATH_MAX + 1];
    pxi_format (key, sizeof key, "%c%s", kind, path);
    if (in->warnings.n >= WARNINGS_MAX && !table_find (&in->warnings, key))
        pxi_format (key, sizeof key, "%c", COMMAND_WARNS_OF_MORE);
    table_get (&in->warnings, key, 1);
    in->files.is_used = true;
}

void copy_note_warnings (const copy_tree *of, text *note)
{
    if (!of || copy_is_aborted (of) || !of->warnings.n)
        return;
    if (!note->size)
        text_push (note, "");
    TABLE_EACH (const char, at, &of->warnings) {
        if (note->size + strlen (table_key (at)) + 3 > COMMAND_NOTE_SIZE) {
            text_push (note, (char[]){COMMAND_WARNS_OF_MORE, 0});
            return;
        }
        text_push (note, table_key (at));
    }
}

/* ---- the same path on the submitter ----------------------------------------------------------- */

typedef enum presence { IS_MISSING, IS_UNKNOWN, IS_PRESENT } presence;

/* Follow a path on the submitter. It becomes canonical, and `*file` its fact if it is present. */
static presence look_up (copy_tree *in, char path[PATH_MAX], const fact **file)
{
    char target[FULL_SIZE], next[PATH_MAX];
    int n_links = 0;
    for (char *end = path; *end && path[1];) {
        char *name = end;
        end = strchrnul (end + 1, '/');
        pxi_format (next, sizeof next, "%.*s", (int)(end - path), path);
        if (!(*file = fetch_fact (in, next)))
            return IS_UNKNOWN;
        const mode_t mode = (*file)->state.mode;
        if ((*file)->flags & FILE_IS_HIDDEN || (!*end && mode && !S_ISLNK (mode)))
            return IS_PRESENT;
        if (S_ISDIR (mode) && (*file)->flags & FILE_MAY_EXECUTE)
            continue;
        if (!S_ISLNK (mode) || n_links++ == LINKS_MAX) {
            *(mode ? path + 1 : end) = '\0'; /* "/" needs no validation */
            return IS_MISSING;
        }
        const char *link = (*file)->bytes;
        pxi_format (target, sizeof target, "%.*s/%s%s", *link == '/' ? 0 : (int)(name - path), path,
                    link, end);
        if (!path_shorten ("/", target, next) ||
            pxi_format (path, PATH_MAX, "/%s", next) >= PATH_MAX)
            return IS_PRESENT;
        end = path;
    }
    return IS_UNKNOWN;
}

static presence look_at (copy_tree *in, const char *path, const fact **file)
{
    char canonical[PATH_MAX];
    return look_up (in, strcpy (canonical, path), file);
}

const fact *host_expect_missing (copy_tree *in, const char *path)
{
    char canonical[PATH_MAX];
    const fact *file = NULL;
    const presence found = look_up (in, strcpy (canonical, path), &file);
    if (found == IS_PRESENT)
        return file;
    if (!canonical[1] || !record_path_is_valid (canonical) || strstr (canonical, "/__pycache__"))
        return NULL;
    bool *is_guess = table_get (&in->absent, canonical, sizeof *is_guess);
    if (is_guess)
        *is_guess = found == IS_UNKNOWN;
    else
        model_fail (&in->files.model);
    in->files.is_used = true;
    return NULL;
}

/* Network file systems keep inode numbers and times. */
static bool is_same_file (const fact *file, const struct stat *status)
{
    const file_state here = file_state_of (status);
    return file->state.mode == here.mode && file->state.inode == here.inode &&
           (S_ISDIR (here.mode)
                ? file->state.device == here.device || file->state.ctime_ns == here.ctime_ns
                : file->state.ctime_ns == here.ctime_ns);
}

/* ---- kinds of paths --------------------------------------------------------------------------- */

/* Write the entry of a temporary directory that contains the path. False: there is none. */
static bool find_temporary (const copy_tree *in, const char *path, char entry[PATH_MAX])
{
    char own[PATH_MAX];
    path_parent (in->root.path, own);
    const char *const all[] = {own, "/tmp", "/var/tmp", "/dev/shm"};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        const size_t size = strlen (all[i]);
        if (is_within (path, all[i])) {
            pxi_format (entry, PATH_MAX, "%.*s",
                        (int)(path[size] ? strchrnul (path + size + 1, '/') - path : 0), path);
            return true;
        }
    }
    return false;
}

bool host_is_own (const copy_tree *in, const char *path)
{
    char at[PATH_MAX];
    strcpy (at, path);
    for (char *end = at + strlen (at); in->own.n && end; end = strrchr (at, '/')) {
        *end = '\0';
        if (table_find (&in->own, at))
            return true;
    }
    return false;
}

/* Return true for the host's caches, and for the files that its peer provides. */
static bool is_provided (const copy_tree *in, const char *path)
{
    char directory[PATH_MAX], link[32];
    const char *cache = getenv ("XDG_CACHE_HOME");
    pxi_format (directory, sizeof directory, "%s/.cache", hosts_home ());
    if (is_within (path, cache ? cache : directory) && !is_within (in->plan.place->home, directory))
        return true;
    pxi_format (link, sizeof link, "/proc/self/fd/%d", in->plan.store);
    const ssize_t size = in->plan.store ? readlink (link, directory, sizeof directory - 1) : 0;
    directory[size > 0 ? size : 0] = '\0';
    return is_within (path, directory);
}

/* ---- uses ------------------------------------------------------------------------------------- */

static void note_own (copy_tree *in, const char *path, own_name how)
{
    own_name *made = table_get (&in->own, path, sizeof *made);
    if (!made) {
        model_fail (&in->files.model);
        return;
    }
    how.is_new |= made->is_new;
    *made = how;
    in->files.is_used |= how.is_output;
}

/* Names in a temporary directory that are created exclusively, as by mktemp, are no outputs. */
static void create (copy_tree *in, const char *path, uint32_t uses)
{
    char entry[PATH_MAX], parent[PATH_MAX];
    const fact *file = NULL;
    path_parent (path, parent);
    const bool is_temporary = find_temporary (in, path, entry) &&
                              (!strcmp (entry, path) || look_at (in, entry, &file) != IS_PRESENT);
    if (!copy_state_of (parent).mode) {
        if (host_expect_missing (in, parent))
            copy_abort (in, ABORT_HOST_PATH, path);
    } else if ((!is_temporary && in->plan.may_retry) ||
               (!(uses & USE_OVERWRITE) && look_at (in, path, &file) == IS_PRESENT)) {
        copy_abort (in, ABORT_HOST_PATH, path);
    } else {
        note_own (in, path, (own_name){true, is_temporary, !is_temporary || !(uses & USE_LOOK)});
    }
}

/* Return true if a use may leave data that the user expects. */
static bool is_output (const struct stat *status, uint32_t uses)
{
    return uses & (USE_APPEND | USE_OVERWRITE) && (!status || S_ISREG (status->st_mode));
}

/* Return true if the command has created this path in the private directory. */
static bool has_new_copy (const copy_tree *in, const char *path)
{
    char full[FULL_SIZE];
    const item *copy = table_find (&in->files.items, path);
    return copy && copy->uses & USE_CREATE && !copy->is_dropped &&
           copy_state_of (copy_full_path (in, path, full)).mode;
}

bool host_lacks_file (copy_tree *in, const char *path)
{
    const fact *file = NULL;
    return !host_is_system (in, path) && !is_provided (in, path) && !host_is_own (in, path) &&
           (has_new_copy (in, path) ||
            (look_at (in, path, &file) == IS_PRESENT && S_ISREG (file->state.mode) &&
             (file->flags & (FILE_READS | FILE_IS_HIDDEN)) == FILE_READS));
}

static void use_missing (copy_tree *in, const char *path, uint32_t uses)
{
    /* Python probes the directories of its .pth files, and its worker then replaces them in sys.path. */
    const bool is_probe = in->plan.is_driven && !in->has_spooled && uses == USE_LOOK;
    if (uses & USE_CREATE)
        create (in, path, uses);
    else if (is_probe || (!has_new_copy (in, path) && !host_expect_missing (in, path)))
        return;
    else if (!in->plan.may_retry && (is_within (path, "/run") || host_has_keys_at (path)))
        host_warn (in, COMMAND_WARNS_OF_PATH, path);
    else
        copy_abort (in, ABORT_HOST_PATH, path);
}

static void use_present (copy_tree *in, const char *path, const struct stat *status, uint32_t uses)
{
    char entry[PATH_MAX];
    const fact *file = NULL;
    const bool is_way =
        S_ISDIR (status->st_mode) && !(uses & (USE_LIST | USE_REMOVE | USE_MOVE | USE_SET));
    if (is_way && (!path[1] || is_within (in->root.path, path)))
        return;
    if (find_temporary (in, path, entry) && (!*entry || look_at (in, entry, &file) != IS_PRESENT)) {
        if (is_output (status, uses))
            note_own (in, path, (own_name){.is_temporary = true, .is_output = true});
        return;
    }
    const presence found = look_at (in, path, &file);
    if (is_way && found == IS_PRESENT && S_ISDIR (file->state.mode))
        return;
    const item *copy = table_find (&in->files.items, path);
    const bool changes = uses & USES_THAT_CHANGE && !is_way;
    const bool is_shared = found == IS_PRESENT && is_same_file (file, status);
    const bool is_split = is_shared && copy && copy->uses & USES_THAT_CHANGE;
    if (is_shared && !changes && !is_split)
        return;
    if (in->plan.may_retry || is_split ||
        (changes && found == IS_PRESENT && !is_shared && !(file->flags & FILE_IS_HIDDEN)))
        copy_abort (in, ABORT_HOST_PATH, path);
    else if (in->plan.is_detached && host_expect_missing (in, path)) /* --attach can run it */
        copy_abort (in, ABORT_HOST_PATH, path);
    else if (!is_way || !(uses & USE_READ))
        host_warn (in, COMMAND_WARNS_OF_PATH, path);
}

void host_miss_software (copy_tree *in, const char *path)
{
    abort_cause cause;
    const copy_plan *plan = &in->plan;
    const misses all = {plan->system, &plan->place->from, plan->ask, plan->context, 0};
    if (plan->system && plan->ask && system_has (system_software, path) &&
        !misses_note (&all, path, &cause))
        copy_abort (in, cause, path);
}

void host_use (copy_tree *in, const char *path, const struct stat *status, uint32_t uses)
{
    if (host_is_system (in, path)) {
        const bool changes = uses & USES_THAT_CHANGE && !path_is_of_kernel (path) &&
                             !(status && S_ISDIR (status->st_mode)) &&
                             !strstr (path, "/__pycache__") && !is_within (path, "/var/cache");
        if (changes && in->plan.may_retry)
            copy_abort (in, ABORT_NOT_WRITABLE, path);
        else if (!status && !changes)
            host_miss_software (in, path);
    } else if (is_provided (in, path)) {
        return;
    } else if (host_is_own (in, path)) {
        char entry[PATH_MAX];
        if (is_output (status, uses) && !status && find_temporary (in, path, entry))
            note_own (in, path, (own_name){true, true, true});
    } else if (status) {
        use_present (in, path, status, uses);
    } else {
        use_missing (in, path, uses);
    }
}

void host_find_outputs (copy_tree *in)
{
    char parent[PATH_MAX];
    struct stat above;
    const fact *file = NULL;
    TABLE_EACH (own_name, at, &in->own) {
        const char *path = table_key (at);
        path_parent (path, parent);
        if (!at->is_output || !copy_state_of (path).mode || lstat (parent, &above) != 0)
            continue;
        at->is_output = false;
        const bool has_parent = look_at (in, parent, &file) == IS_PRESENT;
        if (has_parent && is_same_file (file, &above))
            continue;
        if (!in->plan.may_retry && (at->is_temporary || !has_parent)) {
            host_warn (in, COMMAND_WARNS_OF_OUTPUT, path);
            continue;
        }
        if (at->is_new)
            remove (path);
        copy_abort (in, ABORT_HOST_PATH, path);
    }
}
