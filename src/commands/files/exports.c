#include "commands/files/exports.h"

#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/files/clocks.h"
#include "commands/files/rules.h"
#include "commands/files/temporaries.h"
#include "commands/host/system.h"

enum { LINKS_MAX = 40 /* as in Linux */ };

/* ---- paths ------------------------------------------------------------------------------------ */

bool path_is_within (const char *path, const char *directory)
{
    size_t size = directory[1] ? strlen (directory) : 0;
    return !strncmp (path, directory, size) && (!path[size] || path[size] == '/');
}

static bool is_of_kernel (const char *path)
{
    return path_is_within (path, "/proc") || path_is_within (path, "/sys") ||
           (path_is_within (path, "/dev") && !path_is_within (path, "/dev/shm"));
}

bool exports_is_system (const char *path)
{
    return system_has (system_software, path) || path_is_within (path, "/etc") ||
           is_of_kernel (path);
}

void way_begin (way *made, const exports *of, const char *spelled)
{
    strcpy (made->path, *spelled == '/' ? "/" : of->job->directory);
    pxi_format (made->rest, sizeof made->rest, "%s", spelled);
    made->state = (file_state){.mode = S_IFDIR};
    made->n_links = 0;
    made->follows_new_links = false;
    made->is_lost = !*spelled || strlen (spelled) >= PATH_MAX;
}

static bool follow_link (way *on, const exports *of)
{
    char target[PATH_MAX];
    ssize_t size = readlink (on->path, target, sizeof target);
    if (size <= 0 || (size_t)size + strlen (on->rest) >= sizeof on->rest ||
        on->n_links++ == LINKS_MAX ||
        (!on->follows_new_links && rules_is_new (of, on->path, &on->state)))
        return false;
    memmove (on->rest + size, on->rest, strlen (on->rest) + 1);
    memcpy (on->rest, target, (size_t)size);
    path_parent (*target == '/' ? "/" : on->path, on->path);
    on->state = (file_state){.mode = S_IFDIR};
    return true;
}

bool way_next (way *on, const exports *of)
{
    on->is_lost = on->is_lost || (S_ISLNK (on->state.mode) && !follow_link (on, of));
    const char *name = on->rest + strspn (on->rest, "/");
    size_t size = strcspn (name, "/"), done = on->path[1] ? strlen (on->path) : 0;
    on->is_lost = on->is_lost || size > NAME_MAX || done + size + 2 > PATH_MAX;
    if (on->is_lost || !size)
        return false;
    if (size == 2 && !strncmp (name, "..", 2))
        path_parent (on->path, on->path);
    else if (size != 1 || *name != '.')
        pxi_format (on->path + done, PATH_MAX - done, "/%.*s", (int)size, name);
    memmove (on->rest, name + size, strlen (name + size) + 1);
    /* The links of /proc and /dev, such as /dev/stdout, lead elsewhere for each process. */
    const file_state missing = {0};
    on->state = is_of_kernel (on->path) ? missing : lookups_state (of->job, on->path);
    return true;
}

bool way_resolve (way *made, const exports *of, const char *spelled)
{
    for (way_begin (made, of, spelled); way_next (made, of);)
        continue;
    return !made->is_lost;
}

/* ---- rules ------------------------------------------------------------------------------------ */

void rules_add (exports *to, const char *path, uint32_t rules)
{
    char at[PATH_MAX];
    uint32_t above = rules & (RULE_NEVER | RULE_FROZEN | RULE_PINNED) ? RULE_PINNED : 0;
    strcpy (at, path);
    for (rules |= above;; path_parent (at, at), rules = above) {
        uint32_t *item = table_get (&to->rules, at, sizeof *item);
        to->failed |= !item;
        if (item)
            *item |= rules;
        if (!at[1])
            return;
    }
}

/* A table that lacks a path has nothing below it either, so it is struck from `in`. */
static uint32_t find_rules (const table *in[2], const char *path)
{
    uint32_t rules = 0;
    for (int i = 0; i < 2; i++) {
        const uint32_t *item = in[i] ? table_find (in[i], path) : NULL;
        if (item)
            rules |= *item;
        else
            in[i] = NULL;
    }
    return rules;
}

uint32_t rules_at (const exports *of, const char *path)
{
    return find_rules ((const table *[]){&of->rules, &of->job->rules}, path);
}

static bool has_named_stem (const exports *of, char *path, char *name, uint32_t rule)
{
    for (char *end = name + 1;; end++) {
        end += strcspn (end, ".-_~");
        char separator = *end;
        *end = '\0';
        bool is_named = rules_at (of, path) & rule;
        *end = separator;
        if (is_named || !separator)
            return is_named;
    }
}

/* The rules of a path's ancestors, applied from the root down, so that the most specific one wins. */
typedef struct standing {
    bool reads, writes, is_private, is_frozen, is_in_git, is_cache, is_software;
    /* The rules of the export lists. */
    bool is_listed, is_listed_writable, is_saved, is_settings, is_secret, is_disposable, is_named;
    bool is_withheld, shows_names;
} standing;

static void apply_lists (standing *to, const exports *of, const char *name, bool is_directory,
                         uint32_t own)
{
    if (own & (RULE_SOFTWARE | RULE_TEMPORARY))
        to->is_disposable = false;
    if (own & RULE_FROZEN)
        to->is_listed_writable = false;
    to->is_listed |= own & RULE_LISTED;
    to->is_listed_writable |= own & RULE_LISTED_WRITE;
    if (own & RULE_LISTED)
        to->is_saved = own & RULE_SAVED;
    to->is_settings |= own & RULE_SETTINGS;
    to->is_disposable |= own & RULE_DISPOSABLE;
    to->is_named |= own & (RULE_NAMED | RULE_CREATES);
    to->is_withheld = (to->is_withheld || (own & RULE_PRIVATE)) && !(own & RULE_WITH);
    to->shows_names |= own & RULE_LISTS_ALL;
    if ((own & (RULE_EXACT | RULE_PRIVATE)) == RULE_EXACT)
        to->is_secret = false;
    else if (own & (RULE_SECRET | RULE_PRIVATE))
        to->is_secret = true;
    else if ((to->is_listed || to->is_disposable) && (!is_directory || *name == '.'))
        to->is_secret |= listed_matches (of, PATTERNS_SECRET, name);
}

static void apply (standing *to, const char *name, bool is_directory, uint32_t above, uint32_t own)
{
    bool is_private = (own & RULE_PRIVATE) ||
                      (*name == '.' && ((above & RULE_HOME) || !strcasecmp (name, ".env")));
    if (is_private) {
        to->is_private = true;
        to->reads = to->writes = to->is_listed = to->is_listed_writable = to->is_named = false;
    }
    if ((own & (RULE_SOFTWARE | RULE_PRIVATE)) == RULE_SOFTWARE && (is_directory || !is_private)) {
        to->is_frozen |= to->is_private || (own & RULE_FROZEN);
        to->writes &= !to->is_frozen;
        to->is_private = false;
        to->reads = true;
    }
    if ((own & RULE_TEMPORARY) && !is_private)
        to->is_private = false;
    if ((own & RULE_NAMED) && !to->is_private) {
        to->reads = true;
        to->writes = !to->is_frozen;
    }
    if ((own & RULE_ARGUMENT) && !to->is_private)
        to->reads = true;
    if ((own & RULE_WITH) || ((own & RULE_PROJECT) && !is_private)) {
        to->is_private = to->is_frozen = false;
        to->reads = to->writes = true;
    }
    to->is_software = (to->is_software || (own & RULE_SOFTWARE)) && !(own & RULE_CACHE);
    to->is_in_git |= *name == '.' && !strcasecmp (name, ".git");
    to->is_cache |= (own & RULE_CACHE) || !strcmp (name, "__pycache__");
}

bool rules_is_new (const exports *of, const char *path, const file_state *state)
{
    return of->job->start_ns != INT64_MAX && clocks_has_changed (path, state, of->job->start_ns);
}

bool rules_is_redo (const char *name)
{
    return !strncasecmp (name + (*name == '.'), RULES_REDO, strlen (RULES_REDO));
}

/* Return the flags that the export lists add for a path that nothing else makes writable. */
static uint32_t judge_listed (const standing *now, const exports *of, const char *name, mode_t mode,
                              uint32_t own)
{
    enum { ALLOWS_CHANGES = ALLOWS_WRITE | ALLOWS_CREATE | ALLOWS_NEW_NAMES };
    bool is_named = now->is_disposable && now->is_named && !now->is_in_git;
    uint32_t verdict = now->is_disposable && !is_named ? IS_DISPOSABLE | IS_BARRED : 0;
    if (now->is_secret)
        return verdict | IS_SECRET;
    if (!now->is_listed)
        return verdict | (is_named ? ALLOWS_CREATE | ALLOWS_NEW_NAMES : 0);
    if (is_named || (now->is_listed_writable && !now->is_in_git))
        verdict = ALLOWS_CHANGES;
    if (now->reads)
        return verdict;
    verdict |= ALLOWS_READ | IS_LISTED;
    if (!S_ISREG (mode) || (own & RULE_EXACT))
        return verdict;
    if (now->is_settings)
        return verdict | IS_SETTINGS;
    bool is_examined =
        listed_matches (of, PATTERNS_EXAMINED, name) ||
        (now->is_saved && now->is_private && listed_matches (of, PATTERNS_EXAMINED_SAVED, name));
    return verdict | (is_examined ? IS_EXAMINED : 0);
}

static uint32_t judge_exported (const exports *of, const char *path, mode_t mode)
{
    const table *in[2] = {&of->job->rules, of == of->job ? NULL : &of->rules};
    char at[PATH_MAX], *name = strcpy (at, path) + 1;
    uint32_t above = 0, own = find_rules (in, "/");
    standing now = {0};
    if (is_of_kernel (path)) /* /dev is on the way to /dev/shm */
        return strcmp (path, "/dev") ? IS_NEVER | IS_BARRED : IS_BARRED;
    apply (&now, "", true, 0, own);
    apply_lists (&now, of, "", true, own);
    for (char *end; *name; name = end + 1) {
        bool is_last = !*(end = strchrnul (name, '/'));
        *end = '\0';
        above = own;
        own = find_rules (in, at);
        if ((own & RULE_NEVER) || rules_is_redo (name) ||
            (*name == '.' && (!strcasecmp (name, ".ssh") || !strcasecmp (name, ".gnupg"))))
            return IS_NEVER | IS_BARRED;
        if ((above & RULE_TEMPORARY) && temporaries_have (of->job->temporaries, at))
            own |= RULE_NAMED;
        if (is_last && (above & RULE_TAKES_NEW) && !now.writes && !S_ISDIR (mode) &&
            has_named_stem (of, at, name, RULE_STEM))
            own |= RULE_NAMED;
        if (is_last && (above & RULE_HAS_STEMS) && !S_ISDIR (mode) &&
            has_named_stem (of, at, name, RULE_READ_STEM))
            own |= RULE_ARGUMENT;
        if (is_last && (above & RULE_HAS_STEMS) && !S_ISDIR (mode) &&
            has_named_stem (of, at, name, RULE_WRITE_STEM))
            own |= RULE_LISTED | RULE_LISTED_WRITE | RULE_SAVED;
        apply (&now, name, !is_last || S_ISDIR (mode), above, own);
        apply_lists (&now, of, name, !is_last || S_ISDIR (mode), own);
        if (is_last)
            break;
        *end = '/';
    }
    if (now.is_withheld)
        return IS_PRIVATE | IS_SECRET | IS_BARRED;
    bool lists = ((own & RULE_LISTS) || now.shows_names) && S_ISDIR (mode) &&
                 (!now.is_private || (own & RULE_LISTS_PRIVATE));
    uint32_t verdict = (now.reads || lists ? ALLOWS_READ : 0) | (now.is_cache ? IS_CACHE : 0);
    /* The lines that cannot be read may be the ones that keep something private. */
    if (of->job->saved_fault && !exports_is_system (path) && !S_ISDIR (mode))
        return IS_BARRED;
    verdict |= now.writes ? 0 : judge_listed (&now, of, name, mode, own);
    if ((own & RULE_BASE) &&
        !(verdict & IS_DISPOSABLE)) /* it is pinned, so only mkdir () creates it */
        verdict |= ALLOWS_CREATE;
    if (verdict & ALLOWS_CREATE)
        return verdict;
    if ((verdict & (ALLOWS_READ | IS_DISPOSABLE)) == ALLOWS_READ && !now.writes &&
        (now.is_software || (now.is_listed && !now.is_saved)))
        verdict |= IS_SOFTWARE;
    if (now.is_private || now.is_frozen || now.is_in_git || (verdict & IS_DISPOSABLE))
        return verdict | IS_BARRED | (now.is_in_git ? IS_IN_GIT : 0);
    if (now.writes)
        return verdict | ALLOWS_WRITE | ALLOWS_CREATE | ALLOWS_NEW_NAMES;
    if ((above & RULE_TEMPORARY) || ((above & RULE_TAKES_NEW) && *name != '.') ||
        (own & RULE_CREATES))
        verdict |= ALLOWS_CREATE;
    return verdict | (own & (RULE_TEMPORARY | RULE_TAKES_NEW) ? ALLOWS_NEW_NAMES : 0);
}

static bool reaches (const exports *of, const char *path)
{
    return of->narrow && !of->job->saved_fault && !exports_is_system (path) &&
           (!*of->reach ||
            (path_is_within (path, of->reach) && !path_is_within (path, of->job->home)));
}

uint32_t rules_judge (const exports *of, const char *path, mode_t mode)
{
    uint32_t verdict = judge_exported (of, path, mode);
    if (!(verdict & (IS_NEVER | IS_SECRET)))
        verdict = lending_judge (of, path, verdict);
    if (!reaches (of, path) || (verdict & (IS_NEVER | IS_PRIVATE)))
        return verdict;
    if (!(verdict & (IS_BARRED | IS_LISTED)))
        verdict |= ALLOWS_WRITE | ALLOWS_CREATE | ALLOWS_NEW_NAMES;
    return (verdict & ~(uint32_t)IS_SOFTWARE) | ALLOWS_READ | IS_REACHED;
}

bool rules_is_secret (const exports *of, const file_state *state)
{
    const file_state *all = (const void *)of->job->secrets.bytes;
    for (size_t i = 0; i < of->job->secrets.size / sizeof *all; i++) {
        if (all[i].inode == state->inode && all[i].device == state->device)
            return true;
    }
    return false;
}

bool rules_is_too_wide (const exports *of, const char *path)
{
    struct stat status;
    return path_is_within (of->job->home, path) || is_of_kernel (path) ||
           (lstat (path, &status) == 0 && S_ISDIR (status.st_mode) && (status.st_mode & S_ISVTX));
}

bool rules_is_below_served (const exports *of, const char *path)
{
    char at[PATH_MAX];
    for (path_parent (path, at); exports_is_system (at); path_parent (at, at)) {
        if (rules_at (of, at) & RULE_SERVED)
            return true;
    }
    return false;
}

const char *rules_variable (const exports *of, const char *name)
{
    char *const *all = of->job->environment.all;
    return all ? variables_get (all, name, strlen (name)) : NULL;
}

/* ---- the rules of a job ----------------------------------------------------------------------- */

/* Return the canonical path, which the caller frees, after adding its rules. NULL: there is none. */
static char *add_place (exports *job, const char *spelled, uint32_t rules)
{
    way to;
    if (!spelled || !way_resolve (&to, job, spelled))
        return NULL;
    rules_add (job, to.path, rules);
    char *path = strdup (to.path);
    job->failed |= !path;
    return path;
}

/* The entries of a directory may be links to keys elsewhere, or have further hard links. */
static void add_secret (exports *job, const char *directory, const char *name, bool with_entries)
{
    char path[2 * PATH_MAX];
    way to;
    pxi_format (path, sizeof path, "%s%s", directory ? directory : "", name);
    for (way_begin (&to, job, path); directory && way_next (&to, job);) {
        if (S_ISLNK (to.state.mode))
            rules_add (job, to.path, to.rest[0] ? RULE_PINNED : RULE_NEVER);
    }
    if (!directory || to.is_lost)
        return;
    rules_add (job, to.path, RULE_NEVER);
    if (S_ISREG (to.state.mode))
        text_add (&job->secrets, (const char *)&to.state, sizeof to.state);
    DIR *all = with_entries && S_ISDIR (to.state.mode) ? opendir (to.path) : NULL;
    pxi_format (path, sizeof path, "%s/", to.path);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (entry->d_type != DT_DIR && entry->d_name[0] != '.')
            add_secret (job, path, entry->d_name, false);
    }
}

static void add_home (exports *job)
{
    char room[4096];
    struct passwd entry, *found = NULL;
    const char *home = rules_variable (job, "HOME");
    if (!home || *home != '/') {
        getpwuid_r (job->user, &entry, room, sizeof room, &found);
        home = found ? found->pw_dir : NULL;
    }
    if (!(job->home = add_place (job, home, RULE_HOME)))
        job->home = add_place (job, "/", RULE_HOME);
    add_secret (job, job->home, "/.ssh", true);
    add_secret (job, job->home, "/.gnupg", true);
    add_secret (job, job->home, "/.config/peerexec", true);
    add_secret (job, rules_variable (job, "XDG_CONFIG_HOME"), "/peerexec", true);
    add_secret (job, "/etc", "/peerexec", true);
}

static mode_t mode_of (const char *directory, const char *name)
{
    char path[2 * PATH_MAX];
    struct stat status;
    pxi_format (path, sizeof path, "%s/%s", directory, name);
    return stat (path, &status) == 0 ? status.st_mode : 0;
}

/* A submodule, whose .git is a file, belongs to the repository around it. */
void rules_find_project (const exports *of, const char *directory, char project[PATH_MAX])
{
    char at[PATH_MAX];
    *project = '\0';
    for (strcpy (at, directory); !rules_is_too_wide (of, at); path_parent (at, at)) {
        mode_t mode = mode_of (at, ".git") | mode_of (at, ".hg") | mode_of (at, ".jj");
        if (mode || !*project)
            strcpy (project, at);
        if (S_ISDIR (mode))
            break;
    }
}

static void add_project (exports *job)
{
    char project[PATH_MAX];
    rules_find_project (job, job->directory, project);
    if (*project)
        job->project = add_place (job, project, RULE_PROJECT | RULE_PINNED | RULE_SERVED);
    else
        rules_add (job, job->directory, RULE_LISTS | RULE_TAKES_NEW);
}

/* At each start, clang looks through /opt for ROCm and for the gcc of Red Hat. */
static void add_toolchains (exports *job)
{
    glob_t found;
    if (!rules_is_too_wide (job, "/opt"))
        free (add_place (job, "/opt", RULE_LISTS));
    if (glob ("/opt/{rh,rocm*}", GLOB_BRACE, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            free (add_place (job, found.gl_pathv[i], RULE_SOFTWARE));
        globfree (&found);
    }
}

static void add_places (exports *job, const exports_plan *plan)
{
    const char *temporary = rules_variable (job, "TMPDIR");
    for (const char *const *path = plan->secrets; path && *path; path++)
        add_secret (job, "", *path, false);
    for (const char *const *path = system_software; *path; path++)
        rules_add (job, *path, RULE_SOFTWARE);
    for (const char *const *path = plan->served; path && *path; path++)
        free (add_place (job, *path, RULE_SOFTWARE | RULE_SERVED));
    free (add_place (job, plan->spool, RULE_SOFTWARE | RULE_FROZEN | RULE_CACHE));
    free (add_place (job, "/tmp", RULE_TEMPORARY));
    free (add_place (job, "/var/tmp", RULE_TEMPORARY));
    free (add_place (job, "/dev/shm", RULE_TEMPORARY));
    job->temporary = add_place (job, temporary && *temporary ? temporary : "/tmp", RULE_TEMPORARY);
}

static exports *finish (exports *made)
{
    if (made->failed || made->secrets.failed || made->environment.failed)
        exports_free (&made);
    return made;
}

exports *exports_new (const exports_plan *plan)
{
    exports *job = calloc (1, sizeof *job);
    if (!job)
        return NULL;
    job->job = job;
    job->user = geteuid ();
    job->group = getegid ();
    job->has_options = plan->has_options;
    job->may_lend = plan->may_lend;
    job->start_ns = INT64_MAX; /* no worker has had a say yet */
    for (char *const *variable = plan->environment; variable && *variable; variable++)
        variables_put (&job->environment, *variable);
    if ((job->directory = add_place (job, *plan->directory == '/' ? plan->directory : NULL, 0)))
        add_home (job);
    job->temporaries = temporaries_new ();
    job->failed |= !job->home || !job->temporaries;
    if (!job->failed) {
        add_project (job);
        add_places (job, plan);
        add_toolchains (job);
        prefixes_add_environment (job);
        mentions_add_words (job, plan->words);
        listed_add_all (job, plan->reads);
    }
    job->device = job->failed ? 0 : file_state_at (job->directory).device;
    if (job->device) /* the user may be unable to measure its clock in other directories */
        exports_now_ns (job);
    job->start_ns = (int64_t)pxi_clock_unix_ns ();
    return finish (job);
}

int64_t exports_now_ns (const exports *of)
{
    return clocks_now_ns (of->job->directory, of->job->device);
}

exports *exports_new_for_compiler (const exports_plan *plan)
{
    exports *job = exports_new (plan);
    if (job)
        job->is_compiler = true;
    return job;
}

exports *exports_for_command (const exports *job, const exports_names *names)
{
    exports *command = calloc (1, sizeof *command);
    if (!command)
        return NULL;
    command->job = job->job;
    if (command->job->is_compiler)
        mentions_add_served (command, names->inputs);
    else
        mentions_add_paths (command, names->inputs, NAMED_BY_INPUT);
    mentions_add_paths (command, names->with, NAMED_BY_WITH);
    mentions_add_paths (command, names->returns, NAMED_BY_RETURN);
    mentions_add_words (command, names->words);
    mentions_add_arguments (command, names->arguments);
    return finish (command);
}

exports *exports_widen (const exports *command, const char *reach)
{
    exports *made = malloc (sizeof *made);
    if (made) {
        *made = *command;
        made->narrow = command;
        made->reach = reach;
    }
    return made;
}

void exports_free (exports **of)
{
    exports *freed = *of;
    if (!freed)
        return;
    table_clear (&freed->rules);
    table_clear (&freed->named);
    table_clear (&freed->programs);
    table_clear (&freed->examined);
    variables_free (&freed->environment);
    free (freed->secrets.bytes);
    for (int i = 0; i < PATTERN_LISTS; i++)
        free (freed->patterns[i].bytes);
    free (freed->links.bytes);
    free (freed->saved_path);
    free (freed->saved_fault);
    free (freed->directory);
    free (freed->project);
    free (freed->home);
    free (freed->temporary);
    temporaries_free (freed->temporaries);
    free (freed);
    *of = NULL;
}

bool exports_is_temporary (const exports *of, const char *path)
{
    char at[PATH_MAX];
    if (!of || !record_path_is_valid (path))
        return false;
    for (path_parent (path, at); at[1]; path_parent (at, at)) {
        const uint32_t rules = rules_at (of, at);
        if (rules & (RULE_TEMPORARY | RULE_HOME))
            return rules & RULE_TEMPORARY;
    }
    return false;
}

void exports_list_software (const exports *job, text *to)
{
    TABLE_EACH (const uint32_t, rules, &job->rules) {
        char at[PATH_MAX];
        const char *path = table_key (rules);
        uint32_t around = *rules & ~(uint32_t)RULE_SOFTWARE;
        for (strcpy (at, path); at[1]; around |= rules_at (job, at))
            path_parent (at, at);
        if ((*rules & RULE_SOFTWARE) && !(around & (RULE_SOFTWARE | RULE_PROJECT | RULE_CACHE)) &&
            !exports_is_system (path) && S_ISDIR (mode_of (path, ".")))
            text_push (to, path);
    }
}

const table *exports_named (const exports *command)
{
    return &command->named;
}

const char *exports_directory (const exports *of)
{
    return of->job->directory;
}

const char *exports_project (const exports *of)
{
    return of->job->project;
}
