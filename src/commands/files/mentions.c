/* The paths and programs that the words of a command name. This is a guess, and only decides what is exported: a path
 * that it misses makes the command run locally. */
#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/files/rules.h"
#include "commands/host/paths.h"
#include "commands/host/programs.h"
#include "commands/template/shell.h"

enum { SHELLS_MAX = 3 /* inside each other */, MATCHES_MAX = 4096 /* of one glob */ };

/* ---- paths ------------------------------------------------------------------------------------ */

/* Programs put index files, journals and temporary copies beside the files that they are given. */
static void add_siblings (exports *to, const char *path, mode_t mode, bool is_writable)
{
    char at[PATH_MAX];
    path_parent (path, at);
    if (S_ISDIR (mode) || !at[1] || exports_is_system (at) ||
        (rules_judge (to, path, mode) & (ALLOWS_READ | IS_BARRED)) != ALLOWS_READ)
        return;
    rules_add (to, at, is_writable ? RULE_TAKES_NEW : RULE_HAS_STEMS);
    char *name = strrchr (strcpy (at, path), '/') + 1;
    name[1 + strcspn (name + 1, ".")] = '\0';
    rules_add (to, at, is_writable ? RULE_STEM : RULE_READ_STEM);
}

/* Return false for a file of the host. */
static bool add_end (exports *to, const way *end, uint32_t by)
{
    mode_t mode = end->state.mode;
    uint32_t rules = by == NAMED_BY_WITH ? RULE_WITH : RULE_NAMED;
    if (exports_is_system (end->path) && (by == NAMED_BY_WORD || !mode))
        return false;
    if (by != NAMED_BY_WITH && S_ISDIR (mode) && rules_is_too_wide (to, end->path))
        return true;
    if (by != NAMED_BY_WORD && mode)
        rules |= RULE_SERVED;
    rules_add (to, end->path, rules | (by == NAMED_BY_INPUT ? RULE_INPUT : 0));
    add_siblings (to, end->path, mode, true);
    if (by == NAMED_BY_WITH && strrchr (end->path, '/')[1] == '.')
        listed_add_companions (to, end->path, mode);
    return true;
}

/* A word that names a program does not make it writable. */
static bool add_as_program (exports *to, const char *spelled, way *end)
{
    if (!strchr (spelled, '/') || !way_resolve (end, to, spelled) || !S_ISREG (end->state.mode) ||
        !(end->state.mode & 0111))
        return false;
    prefixes_add_program (to, spelled);
    return rules_judge (to, end->path, end->state.mode) & ALLOWS_READ;
}

static void add_path (exports *to, const char *spelled, uint32_t by)
{
    way on;
    const uint32_t *known = table_find (&to->named, spelled);
    bool is_named = false;
    if (known && (*known & by))
        return;
    if (by == NAMED_BY_WORD && add_as_program (to, spelled, &on)) {
        is_named = !exports_is_system (on.path);
    } else {
        for (way_begin (&on, to, spelled); way_next (&on, to);) {
            bool is_last = !on.rest[strspn (on.rest, "/")];
            if (is_last && S_ISLNK (on.state.mode))
                is_named |= add_end (to, &on, by);
            else if (!is_last && !on.state.mode && !exports_is_system (on.path))
                rules_add (to, on.path, RULE_CREATES);
        }
        is_named |= !on.is_lost && add_end (to, &on, by);
    }
    uint32_t *item = is_named ? table_get (&to->named, spelled, sizeof *item) : NULL;
    to->failed |= is_named && !item;
    if (item)
        *item |= by;
}

static void add_listing (exports *to, const char *path, size_t size)
{
    char directory[PATH_MAX];
    way end;
    const char *slash = memrchr (path, '/', size);
    pxi_format (directory, sizeof directory, "%.*s.", slash ? (int)(slash - path) + 1 : 0, path);
    if (way_resolve (&end, to, directory) && !exports_is_system (end.path) &&
        !rules_is_too_wide (to, end.path))
        rules_add (to, end.path, RULE_LISTS);
}

/* Return true if the pattern matches anything. */
static bool add_matches (exports *to, const char *pattern, uint32_t by)
{
    text whole = {0};
    glob_t found;
    const char *start = *pattern == '/' ? "" : to->job->directory;
    for (const char *at = start; *at; at++) {
        text_add (&whole, "\\", strchr ("*?[\\", *at) != NULL);
        text_add (&whole, at, 1);
    }
    text_add (&whole, "/", *start != '\0');
    text_put (&whole, pattern);
    add_listing (to, pattern, strcspn (pattern, "*?["));
    bool has_any = !whole.failed && glob (whole.bytes, 0, NULL, &found) == 0;
    for (size_t i = 0; has_any && i < found.gl_pathc && i < MATCHES_MAX; i++) {
        const char *path = found.gl_pathv[i] + strlen (start);
        path += *start ? strspn (path, "/") : 0;
        add_listing (to, path, strlen (path));
        add_path (to, path, by);
    }
    if (has_any)
        globfree (&found);
    free (whole.bytes);
    return has_any;
}

void mentions_add_paths (exports *to, const char *const *paths, uint32_t by)
{
    for (; paths && *paths; paths++) {
        add_path (to, *paths, by);
        if (by != NAMED_BY_INPUT && strpbrk (*paths, "*?["))
            add_matches (to, *paths, by);
    }
}

/* ---- arguments of calls ----------------------------------------------------------------------- */

/* Return true below a directory of the user in /tmp or the like. A home directory there is not temporary. */
static bool is_temporary (const exports *of, const char *path)
{
    char at[PATH_MAX], top[PATH_MAX];
    struct stat status;
    for (strcpy (top, path); top[1] && !(rules_at (of, top) & RULE_HOME); strcpy (top, at)) {
        path_parent (top, at);
        if (rules_at (of, at) & RULE_TEMPORARY)
            return lstat (top, &status) != 0 || status.st_uid == of->job->user;
    }
    return false;
}

void mentions_add_arguments (exports *to, const char *const *paths)
{
    way end;
    for (; paths && *paths; paths++) {
        if (!way_resolve (&end, to, *paths) || exports_is_system (end.path) ||
            (S_ISDIR (end.state.mode) && rules_is_too_wide (to, end.path)))
            continue;
        /* A result that the call writes into ~/.cache must not stay on the worker. */
        if (is_temporary (to, end.path) ||
            (rules_judge (to, end.path, end.state.mode) & IS_DISPOSABLE)) {
            add_path (to, *paths, NAMED_BY_ARGUMENT);
            continue;
        }
        rules_add (to, end.path, RULE_ARGUMENT);
        add_siblings (to, end.path, end.state.mode, false);
        uint32_t *item = end.state.mode ? table_get (&to->named, *paths, sizeof *item) : NULL;
        to->failed |= end.state.mode && !item;
        if (item)
            *item |= NAMED_BY_ARGUMENT;
    }
}

/* ---- inputs of compilers ---------------------------------------------------------------------- */

/* Return true if each host has its own version of this step of a way. Links such as /lib are the same everywhere. */
static bool is_of_host (const way *on)
{
    return exports_is_system (on->path) && !path_is_of_kernel (on->path) &&
           strchr (on->path + 1, '/');
}

static void add_served (exports *to, const char *spelled)
{
    char project[PATH_MAX];
    way on;
    for (way_begin (&on, to, spelled); way_next (&on, to);) {
        if (S_ISLNK (on.state.mode) && is_of_host (&on))
            rules_add (to, on.path, RULE_SOFTWARE | RULE_SERVED);
    }
    if (on.is_lost || rules_is_too_wide (to, on.path))
        return;
    rules_add (to, on.path, RULE_SOFTWARE | RULE_SERVED);
    if (!S_ISDIR (on.state.mode) || exports_is_system (on.path) ||
        (to->job->project && path_is_within (on.path, to->job->project)))
        return;
    rules_find_project (to, on.path, project);
    if (*project)
        rules_add (to, project, RULE_SOFTWARE);
}

void mentions_add_served (exports *to, const char *const *paths)
{
    for (; paths && *paths; paths++)
        add_served (to, *paths);
}

/* The link was seen in a directory of the submitter, so what lies below that is no file of the host either. A file in
 * /etc is only exported if the user names it. */
static bool list_unserved (const exports *command, const char *link, text *to)
{
    char directory[PATH_MAX];
    bool has_any = false;
    size_t before = to->size;
    way on;
    path_parent (link, directory);
    way_begin (&on, command, link);
    for (on.follows_new_links = true; way_next (&on, command);) {
        bool is_link = S_ISLNK (on.state.mode);
        if ((*on.rest && !is_link) || !is_of_host (&on) ||
            (exports_is_system (directory) && path_is_within (on.path, directory)) ||
            (rules_at (command, on.path) & RULE_SERVED) || rules_is_below_served (command, on.path))
            continue;
        has_any = true;
        if (!is_link && path_is_within (on.path, "/etc"))
            to->size = before;
        else
            text_push (to, on.path);
    }
    bool is_program = S_ISREG (on.state.mode) && (on.state.mode & 0111);
    if (on.is_lost || is_program || !exports_is_system (on.path))
        to->size = before;
    return has_any && !is_program;
}

bool exports_list_unserved (const exports *command, const void *log, size_t size, text *to)
{
    bool has_any = false;
    record seen;
    for (record_reader from = records_of (log, size); record_next (&from, &seen);) {
        if (seen.kind == RECORD_SAW && S_ISLNK (seen.state.mode))
            has_any |= list_unserved (command, seen.path, to);
    }
    return has_any;
}

/* ---- words ------------------------------------------------------------------------------------ */

/* Besides the word itself: --out=PATH, @PATH, -IPATH, and the existing paths in PATH:PATH or PATH,PATH. */
static void add_word (exports *to, const char *word)
{
    const char *value = strchr (word, '=');
    char list[PATH_MAX];
    way end;
    add_path (to, word, NAMED_BY_WORD);
    if (value)
        add_path (to, word = value + 1, NAMED_BY_WORD);
    else if (*word == '-' && word[1] && word[1] != '-' && strchr (word + 2, '/'))
        add_path (to, word += 2, NAMED_BY_WORD);
    if (*word == '@')
        add_path (to, word + 1, NAMED_BY_WORD);
    pxi_format (list, sizeof list, "%s", word);
    for (char *rest = strpbrk (list, ":,") ? list : NULL, *part; (part = strsep (&rest, ":,"));) {
        if (strchr (part, '/') && way_resolve (&end, to, part) && end.state.mode)
            add_path (to, part, NAMED_BY_WORD);
    }
}

/* Expand ~ and variables in a word whose quotes are gone; `raw` still has them. NULL: a value is unknown. */
static const char *expand (const exports *by, const char *word, const char *raw, size_t raw_size,
                           text *to)
{
    shell_state state = {0};
    bool has_variables = false, has_tilde = false;
    for (size_t i = 0; i < raw_size; shell_read (&state, raw + i++, 1)) {
        has_tilde |= raw[i] == '~' && !state.escaped && !state.n_open;
        has_variables |= raw[i] == '$' && !state.escaped && (!state.n_open || *state.open != '\'');
    }
    to->size = 0;
    text_put (to, "");
    for (const char *at = word; *at; at++) {
        bool is_braced = at[1] == '{';
        size_t size = has_variables && *at == '$' ? strspn (at + 1 + is_braced, SHELL_NAME) : 0;
        char *const *all = by->job->environment.all;
        const char *value = size && all ? variables_get (all, at + 1 + is_braced, size) : NULL;
        if (size && (!value || (is_braced && at[2 + size] != '}')))
            return NULL;
        if (has_tilde && *at == '~' && (at == word || at[-1] == '=') && (!at[1] || at[1] == '/'))
            value = by->job->home;
        text_add (to, value ? value : at, value ? strlen (value) : 1);
        at += size + (size && is_braced ? 2 : 0);
    }
    return to->failed ? NULL : to->bytes;
}

typedef struct reader {
    exports *to;
    int depth;
    bool follows_shell, is_script; /* the last words were `sh`, or `sh -c` */
} reader;

static void add_script (exports *to, const char *script, int depth);

/* Any word of a job may be a program, as after `timeout 5`. For each command, that search would be too slow. */
static void take_word (reader *by, const char *word, bool is_first)
{
    bool is_job = by->to == by->to->job, is_script = by->is_script;
    by->is_script = by->follows_shell && fnmatch ("-*c", word, 0) == 0;
    by->follows_shell = fnmatch ("*sh", word, 0) == 0 || (by->follows_shell && *word == '-');
    if (is_script && by->depth < SHELLS_MAX) {
        add_script (by->to, word, by->depth + 1);
        return;
    }
    if (is_first || (is_job && *word != '-'))
        prefixes_add_program (by->to, word);
    if (!is_job)
        listed_add_pytest (by->to, word);
    if (!is_job && (!is_first || strpbrk (word, "/=")))
        add_word (by->to, word);
}

static void add_script (exports *to, const char *script, int depth)
{
    reader by = {.to = to, .depth = depth};
    text word = {0}, pattern = {0}, room = {0};
    split_word where;
    bool follows = false;
    for (size_t at = 0; split_next (script, &at, &word, &where);) {
        const char *raw = script + where.begin, *expanded;
        size_t size = where.end - where.begin;
        bool is_first = program_is_word (script, &word, &where, &follows);
        if (to != to->job && split_pattern (script, &where, &pattern) &&
            (expanded = expand (to, pattern.bytes, raw, size, &room)) &&
            add_matches (to, expanded, NAMED_BY_WORD))
            continue;
        expanded = by.is_script ? word.bytes : expand (to, word.bytes, raw, size, &room);
        if (expanded)
            take_word (&by, expanded, is_first);
    }
    free (word.bytes);
    free (pattern.bytes);
    free (room.bytes);
}

void mentions_add_words (exports *to, const char *const *words)
{
    reader by = {.to = to};
    for (size_t i = 0; words && words[i]; i++) {
        take_word (&by, words[i], !i);
        if (to == to->job && shell_is_needed (words[i], strlen (words[i])))
            add_script (to, words[i], 1);
    }
}
