/* The rules of export lists: the default one, the saved one, and --read. */
#include <fnmatch.h>
#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "base/print.h"
#include "base/text.h"
#include "commands/files/lists.h"
#include "commands/files/rules.h"
#include "commands/template/shell.h"

enum { SETTINGS_DEPTH_MAX = 4, SETTINGS_MAX = 1024 /* files that are searched for links */ };

typedef struct lister {
    exports *job;
    text aliases; /* the operands of the alias lines whose variable is set */
    size_t n_settings;
} lister;

static void add_spelled (lister *by, const char *spelled, uint32_t rules, int depth);

/* Git reads further files that its settings name. */
static void add_included (lister *by, const char *file, int depth)
{
    static const char *const keys[] = {"path", "excludesfile", "attributesfile", NULL};
    char why[PX_WHY_SIZE], directory[PATH_MAX], path[2 * PATH_MAX];
    pxi_text content;
    if (pxi_text_read (file, CREDENTIALS_BYTES_MAX, &content, why) != PX_OK)
        return;
    path_parent (file, directory);
    for (char *rest = content.bytes, *line; (line = strsep (&rest, "\n"));) {
        line += strspn (line, " \t");
        size_t size = strcspn (line, " \t=");
        char *value = line + size + strspn (line + size, " \t=\"");
        value[strcspn (value, "\"#;")] = '\0';
        for (size_t n = strlen (value); n && strchr (" \t", value[n - 1]);)
            value[--n] = '\0';
        for (const char *const *key = keys; *key && *value; key++) {
            if (size != strlen (*key) || strncasecmp (line, *key, size))
                continue;
            pxi_format (path, sizeof path, "%s/%s",
                        *value == '~'   ? by->job->home
                        : *value == '/' ? ""
                                        : directory,
                        value + (*value == '~'));
            add_spelled (by, path, RULE_LISTED | RULE_SETTINGS, depth + 1);
        }
    }
    pxi_text_free (&content);
}

/* Managers of dotfiles, such as GNU Stow, replace single files by links into a repository. */
static void add_linked (lister *by, const char *directory, int depth)
{
    char path[2 * PATH_MAX];
    DIR *all = depth < SETTINGS_DEPTH_MAX ? opendir (directory) : NULL;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (!strcmp (entry->d_name, ".") || !strcmp (entry->d_name, "..") ||
            (entry->d_type == DT_REG && strcmp (entry->d_name, "config")) ||
            by->n_settings++ >= SETTINGS_MAX)
            continue;
        pxi_format (path, sizeof path, "%s/%s", directory, entry->d_name);
        add_spelled (by, path, RULE_LISTED | RULE_SETTINGS, depth + 1);
    }
}

static bool is_top_level (const exports *of, const char *path)
{
    char parent[PATH_MAX];
    path_parent (path, parent);
    return rules_at (of, parent) & (RULE_HOME | RULE_BASE);
}

void listed_add_companions (exports *to, const char *path, mode_t mode)
{
    char parent[PATH_MAX];
    if ((mode && !S_ISREG (mode)) || exports_is_system (path) ||
        listed_matches (to, PATTERNS_SECRET, strrchr (path, '/') + 1))
        return;
    path_parent (path, parent);
    rules_add (to, parent, RULE_HAS_STEMS);
    rules_add (to, path, RULE_WRITE_STEM);
}

/* A missing path needs a rule only if commands may create it, or if it must stay private once it exists. */
static void add_spelled (lister *by, const char *spelled, uint32_t rules, int depth)
{
    exports *job = by->job;
    way end;
    if (!way_resolve (&end, job, spelled))
        return;
    mode_t mode = end.state.mode;
    if (rules & RULE_LISTS) {
        if (S_ISDIR (mode))
            rules_add (job, end.path, RULE_LISTS | (rules & RULE_SAVED ? RULE_LISTS_PRIVATE : 0));
        return;
    }
    bool is_exact = rules & RULE_EXACT, protects = rules & (RULE_SECRET | RULE_PRIVATE);
    bool is_base = (rules_at (job, end.path) & RULE_BASE) && (rules & RULE_LISTED);
    if ((!mode && !(rules & (RULE_DISPOSABLE | RULE_SAVED | RULE_SECRET | RULE_BASE))) ||
        (!is_exact && (exports_is_system (end.path) || is_base ||
                       (S_ISDIR (mode) && rules_is_too_wide (job, end.path)))))
        return;
    /* With XDG_CACHE_HOME=/scratch/me and a project in there, results beside the project must not be discarded. */
    if (!is_exact && path_is_within (job->directory, end.path) &&
        !strcasestr (strrchr (end.path, '/'), "cache"))
        rules &= ~(uint32_t)RULE_DISPOSABLE;
    /* A link or an include in settings cannot export a directory such as ~/Documents. */
    if (depth && S_ISDIR (mode) && is_top_level (job, end.path))
        return;
    if (end.n_links)
        text_push (&job->links, spelled);
    rules |= protects && mode ? RULE_PINNED : 0;
    rules_add (job, end.path, rules | (is_exact && !protects && mode ? RULE_SERVED : 0));
    if (is_exact && (rules & RULE_LISTED_WRITE))
        listed_add_companions (job, end.path, mode);
    if ((rules & RULE_SETTINGS) && S_ISDIR (mode))
        add_linked (by, end.path, depth);
    else if ((rules & RULE_SETTINGS) && S_ISREG (mode) && depth < SETTINGS_DEPTH_MAX &&
             (strstr (spelled, "gitconfig") || fnmatch ("*/git/*", spelled, 0) == 0))
        add_included (by, spelled, depth);
}

static bool exists (const exports *job, const char *spelled)
{
    way end;
    return way_resolve (&end, job, spelled) && end.state.mode;
}

/* Only `rest` can have wildcards, and they count only if no file has that very name. */
static void add_matches (lister *by, const char *base, size_t size, const char *rest,
                         uint32_t rules)
{
    char path[PATH_MAX];
    text pattern = {0};
    glob_t found;
    if (pxi_format (path, sizeof path, "%.*s%s", (int)size, base, rest) >= PATH_MAX)
        return;
    if (!strpbrk (rest, "*?[") || *path != '/' || exists (by->job, path)) {
        add_spelled (by, path, rules, 0);
        return;
    }
    path[size + strcspn (rest, "*?[")] = '\0';
    strrchr (path, '/')[1] = '\0';
    if (!exists (by->job, path))
        return;
    for (size_t i = 0; i < size; i++) {
        text_add (&pattern, "\\", strchr ("*?[\\", base[i]) != NULL);
        text_add (&pattern, base + i, 1);
    }
    text_put (&pattern, rest);
    by->job->failed |= pattern.failed;
    if (!pattern.failed && glob (pattern.bytes, GLOB_NOSORT, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            add_spelled (by, found.gl_pathv[i], rules & ~(uint32_t)RULE_EXACT, 0);
        globfree (&found);
    }
    free (pattern.bytes);
}

/* Return the value of the $NAME or ${NAME} that begins an operand, or NULL. Set `rest` to what follows the name. */
static const char *value_of (const exports *job, const char *operand, const char **rest)
{
    bool is_braced = operand[1] == '{';
    const char *name = operand + 1 + is_braced;
    size_t size = strspn (name, SHELL_NAME);
    *rest = name + size + is_braced;
    return job->environment.all ? variables_get (job->environment.all, name, size) : NULL;
}

/* A variable may hold several paths. */
static void add_values (lister *by, const char *value, const char *rest, uint32_t rules)
{
    for (const char *at = value; at && *at; at += *at == ':') {
        size_t size = strcspn (at, ":");
        if (size)
            add_matches (by, at, size, rest, *rest ? rules : rules & ~(uint32_t)RULE_EXACT);
        at += size;
    }
}

static void add_operand (lister *by, const char *operand, uint32_t rules)
{
    const char *rest = operand + (*operand == '~'), *home = by->job->home;
    if (*operand == '$') {
        const char *value = value_of (by->job, operand, &rest);
        add_values (by, value, rest, rules);
        return;
    }
    add_matches (by, home, *operand == '~' ? strlen (home) : 0, rest, rules);
    EACH_PATH (alias, by->aliases) {
        const char *value = value_of (by->job, alias, &rest);
        if (path_is_within (operand, ++rest))
            add_values (by, value, operand + strlen (rest), rules);
    }
}

static void add_default (lister *by, const list_line *line)
{
    static const uint32_t rules[LIST_KINDS] = {[LIST_READ] = RULE_LISTED,
                                               [LIST_CACHE] = RULE_LISTED | RULE_DISPOSABLE,
                                               [LIST_SETTINGS] = RULE_LISTED | RULE_SETTINGS,
                                               [LIST_SCRATCH] = RULE_DISPOSABLE,
                                               [LIST_NAMES] = RULE_LISTS,
                                               [LIST_SECRET] = RULE_SECRET};
    const char *rest;
    if (line->kind == LIST_ALIAS) {
        if (value_of (by->job, line->operand, &rest))
            text_push (&by->aliases, line->operand);
    } else if (strchr ("/~$", *line->operand)) {
        add_operand (by, line->operand, rules[line->kind]);
    } else {
        text_push (&by->job->patterns[line->kind - LIST_SECRET], line->operand);
    }
}

/* In these directories, each application has a directory of its own. */
static void add_bases (exports *job)
{
    static const char *const bases[] = {
        "~/.config",        "~/.local/share", "~/.local/state",  "~/.cache",        "~/.local",
        "$XDG_CONFIG_HOME", "$XDG_DATA_HOME", "$XDG_STATE_HOME", "$XDG_CACHE_HOME", NULL};
    for (const char *const *base = bases; *base; base++)
        add_operand (&(lister){.job = job}, *base, RULE_BASE | RULE_PINNED);
}

static file_state state_of_saved (const exports *job)
{
    struct stat status;
    return job->saved_path && stat (job->saved_path, &status) == 0 ? file_state_of (&status)
                                                                   : (file_state){0};
}

void listed_add_all (exports *job, const char *const *reads)
{
    static const uint32_t saved_rules[LIST_KINDS] = {[LIST_READ] = RULE_LISTED,
                                                     [LIST_WRITE] = RULE_LISTED | RULE_LISTED_WRITE,
                                                     [LIST_CACHE] = RULE_LISTED | RULE_DISPOSABLE,
                                                     [LIST_NAMES] = RULE_LISTS,
                                                     [LIST_PRIVATE] = RULE_PRIVATE};
    char path[PATH_MAX], why[PX_WHY_SIZE];
    lister by = {.job = job};
    text defaults = {0}, saved = {0};
    job->lookups = calloc (1, sizeof *job->lookups);
    add_bases (job);
    lists_find_saved (job->home, rules_variable (job, "XDG_CONFIG_HOME"), path);
    job->failed |= !(job->saved_path = strdup (path));
    job->saved_state = state_of_saved (job);
    if (!lists_read_saved (path, &saved, why))
        job->failed |= !(job->saved_fault = strdup (why));
    lists_read_default (&defaults);
    for (list_line line = {0}; lists_next (&defaults, &line);)
        add_default (&by, &line);
    by.aliases.size = 0;
    for (list_line line = {0}; lists_next (&saved, &line);)
        add_operand (&by, line.operand, saved_rules[line.kind] | RULE_SAVED | RULE_EXACT);
    for (; reads && *reads; reads++) {
        uint32_t *named = table_get (&job->named, *reads, sizeof *named);
        job->failed |= !named;
        if (named)
            *named = NAMED_BY_WITH;
        add_spelled (&by, *reads, RULE_LISTED | RULE_SAVED | RULE_EXACT, 0);
    }
    job->failed |= defaults.failed || saved.failed || by.aliases.failed || job->links.failed;
    for (int i = 0; i < PATTERN_LISTS; i++)
        job->failed |= job->patterns[i].failed;
    if (job->lookups)
        table_clear (job->lookups);
    free (job->lookups);
    job->lookups = NULL;
    free (defaults.bytes);
    free (saved.bytes);
    free (by.aliases.bytes);
}

/* pytest lists and removes the directories of its earlier runs. This is no line of the default list, because a test
 * that submits commands itself expects their results in its directory. */
void listed_add_pytest (exports *command, const char *word)
{
    const exports *job = command->job;
    const char *name = strrchr (word, '/') ? strrchr (word, '/') + 1 : word;
    if (!job->temporary ||
        (strcmp (name, "pytest") && strcmp (name, "pytest-3") && strcmp (name, "py.test")))
        return;
    char path[PATH_MAX], room[4096];
    struct passwd entry, *found = NULL;
    const char *user = rules_variable (job, "LOGNAME");
    user = user ? user : rules_variable (job, "USER");
    if (!user && !getpwuid_r (job->user, &entry, room, sizeof room, &found) && found)
        user = found->pw_name;
    if (user && !strchr (user, '/') && job->temporary[1] &&
        pxi_format (path, sizeof path, "%s/pytest-of-%s", job->temporary, user) < PATH_MAX &&
        !path_is_within (job->directory, path) && !path_is_within (job->home, path))
        rules_add (command, path, RULE_DISPOSABLE | RULE_LISTS_ALL);
}

bool listed_matches (const exports *of, pattern_list which, const char *name)
{
    EACH_PATH (pattern, of->job->patterns[which]) {
        if (fnmatch (pattern, name, FNM_CASEFOLD) == 0)
            return true;
    }
    return false;
}

bool exports_are_current (const exports *job)
{
    const file_state now = state_of_saved (job);
    return file_state_holds (&job->saved_state, &now);
}
