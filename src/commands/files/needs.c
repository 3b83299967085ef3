#include "commands/files/needs.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/names.h"
#include "base/print.h"
#include "commands/protocol/paths.h"
#include "commands/protocol/programs.h"

enum { DEPTH_MAX = 24 /* of links, interpreters and scripts */, SCRIPT_MAX = 1 << 16 };

typedef struct finder {
    needs *to;
    char here[PATH_MAX];
    text seen; /* files that were read */
    int depth;
} finder;

/* Add a string to several, unless it is among them. Return true if it is new. */
static bool add_new (text *to, const char *string)
{
    for (size_t at = 0; at < to->size; at += strlen (to->bytes + at) + 1) {
        if (!strcmp (to->bytes + at, string))
            return false;
    }
    text_push (to, string);
    return !to->failed;
}

/* ---- paths ------------------------------------------------------------------------------------ */

/* Write the absolute path of a name in a folder, without dots. False: it is too long. */
static bool join (const char *folder, const char *name, char path[PATH_MAX])
{
    char whole[2 * PATH_MAX], shortest[PATH_MAX];
    pxi_format (whole, sizeof whole, "%s/%s", *name == '/' ? "" : folder, name);
    if (!path_shorten ("/", whole, shortest) || strlen (shortest) > PATH_MAX - 2)
        return false;
    pxi_format (path, PATH_MAX, "/%s", shortest);
    return true;
}

static bool has (const char *folder, const char *name)
{
    char path[PATH_MAX];
    pxi_format (path, sizeof path, "%s/%s", folder, name);
    return access (path, F_OK) == 0;
}

/* Return true for the folder into which a Python was installed. Virtual environments need it. */
static bool has_python (const char *folder)
{
    char pattern[PATH_MAX];
    glob_t found;
    pxi_format (pattern, sizeof pattern, "%s/lib/python3*/os.py", folder);
    if (glob (pattern, GLOB_NOSORT, NULL, &found) != 0)
        return false;
    globfree (&found);
    return true;
}

static bool is_tree (const char *folder)
{
    return has (folder, "pyvenv.cfg") || has (folder, "conda-meta") || has_python (folder) ||
           fnmatch ("/opt/*", folder, FNM_PATHNAME) == 0;
}

/* Write the innermost tree that the path lies in. One that has the current directory is the user's work, whose files
 * change. */
static bool find_tree (const finder *by, const char *path, char tree[PATH_MAX])
{
    char from_here[PATH_MAX];
    strcpy (tree, path);
    for (char *slash; !path_is_of_host (path) && (slash = strrchr (tree, '/')) > tree;) {
        *slash = '\0';
        if (!path_shorten (by->here, tree, from_here) || path_is_above (from_here))
            return false;
        if (is_tree (tree))
            return true;
    }
    return false;
}

/* Write the first beginning of the path that is a symbolic link, and the path behind that link. */
static bool find_link (const char *path, char link[PATH_MAX], char behind[PATH_MAX])
{
    for (size_t size = 0; path[size];) {
        char folder[PATH_MAX], target[2 * PATH_MAX];
        pxi_format (folder, sizeof folder, "%.*s", (int)size, path);
        size += 1 + strcspn (path + size + 1, "/");
        pxi_format (link, PATH_MAX, "%.*s", (int)size, path);
        ssize_t n = readlink (link, target, PATH_MAX);
        if (n > 0) {
            strcpy (target + n, path + size);
            return join (folder, target, behind);
        }
    }
    return false;
}

/* ---- files ------------------------------------------------------------------------------------ */

typedef enum role {
    ROLE_NAMED,  /* by a word of the command: it may get another path */
    ROLE_FOUND,  /* by PATH, by #! or by a script */
    ROLE_LIBRARY /* it goes without the tree that it lies in, which may be huge */
} role;

static bool take_file (finder *by, const char *path, role as);
static void take_script (finder *by, const char *script, text *replaced);

/* Programs in a folder `shims` stand for those of a version manager, whose choice no file tells. */
static void take_name (finder *by, const char *name)
{
    char found[PATH_MAX], path[PATH_MAX];
    if (program_find (&(program_search){environ, "", 0}, name, found) &&
        join (by->here, found, path) && !strstr (path, "/shims/"))
        take_file (by, path, ROLE_FOUND);
}

/* Return true if the program has libraries that are not the system's. */
static bool take_libraries (finder *by, const char *program)
{
    text libraries = {0};
    char path[PATH_MAX];
    bool has_any = false;
    program_list_libraries (program, &libraries);
    for (const char *next; (next = text_pop (&libraries));)
        has_any |= join (by->here, next, path) && take_file (by, path, ROLE_LIBRARY);
    free (libraries.bytes);
    by->to->has_libraries |= has_any;
    return has_any;
}

/* Take what a script starts: its interpreter, and if that is a shell, the programs that it names. */
static void take_interpreters (finder *by, const char *path)
{
    char *script = calloc (SCRIPT_MAX + 1, 1), *rest;
    int fd = script ? open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    bool is_script =
        fd >= 0 && pxi_file_read (fd, script, SCRIPT_MAX) > 2 && !strncmp (script, "#!", 2);
    pxi_descriptor_close (fd);
    if (is_script) {
        char *body = script, *line = strsep (&body, "\n"),
             *name = strtok_r (line + 2, " \t", &rest);
        bool is_env = name && fnmatch ("*/env", name, 0) == 0;
        while (is_env && (name = strtok_r (NULL, " \t", &rest)) &&
               (*name == '-' || strchr (name, '=')))
            continue;
        if (name)
            take_name (by, name);
        if (name && body && fnmatch ("*sh", name, 0) == 0)
            take_script (by, body, NULL);
    }
    free (script);
}

static bool is_in_unit (const needs *of, const char *path)
{
    for (size_t at = 0; at < of->units.size; at += strlen (of->units.bytes + at) + 1) {
        size_t size = strlen (of->units.bytes + at);
        if (!strncmp (path, of->units.bytes + at, size) && (path[size] == '/' || !path[size]))
            return true;
    }
    return false;
}

static void take_tree (finder *by, const char *tree)
{
    char python[PATH_MAX];
    if (add_new (&by->to->units, tree) && has (tree, "pyvenv.cfg") &&
        join (tree, "bin/python", python))
        take_file (by, python, ROLE_FOUND);
}

static bool take_any (finder *by, const char *path, role as)
{
    char link[PATH_MAX], behind[PATH_MAX], tree[PATH_MAX];
    bool is_link = find_link (path, link, behind);
    const char *own = is_link ? link : path;
    if (as != ROLE_LIBRARY && find_tree (by, own, tree))
        take_tree (by, tree);
    bool stays = is_in_unit (by->to, own) || (as != ROLE_NAMED && !path_is_of_host (own));
    if (is_link) {
        stays |= take_file (by, behind, stays && as == ROLE_NAMED ? ROLE_FOUND : as);
    } else if (as != ROLE_LIBRARY && !path_is_of_host (path) && add_new (&by->seen, path)) {
        take_interpreters (by, path);
        stays |= take_libraries (by, path);
    }
    if (stays && !is_in_unit (by->to, own))
        text_push (&by->to->units, own);
    return stays;
}

/* Return true if commands find the file at this absolute path on all hosts, because it is in a unit. */
static bool take_file (finder *by, const char *path, role as)
{
    struct stat status;
    if (by->depth == DEPTH_MAX || stat (path, &status) != 0 || !S_ISREG (status.st_mode))
        return false;
    by->depth++;
    bool stays = take_any (by, path, as);
    by->depth--;
    return stays;
}

/* ---- words ------------------------------------------------------------------------------------ */

typedef enum expected { EXPECT_NOTHING, EXPECT_PROGRAM, EXPECT_SCRIPT } expected;

static expected expect_behind (const char *program)
{
    static const char *const starters[] = {"command", "env",     "exec",   "ionice",
                                           "nice",    "nohup",   "stdbuf", "taskset",
                                           "time",    "timeout", "xargs",  NULL};
    static const char *const readers[] = {".",    "Rscript", "bash", "java", "julia",  "node",
                                          "perl", "php",     "ruby", "sh",   "source", NULL};
    const char *name = strrchr (program, '/') ? strrchr (program, '/') + 1 : program;
    return pxi_names_find (starters, name) >= 0 ? EXPECT_PROGRAM
           : pxi_names_find (readers, name) >= 0 || !strncmp (name, "python", strlen ("python"))
               ? EXPECT_SCRIPT
               : EXPECT_NOTHING;
}

/* A shell reads ~ and $HOME. */
static bool read_path (const finder *by, const char *word, bool of_shell, char path[PATH_MAX])
{
    static const char *const homes[] = {"~/", "$HOME/", "${HOME}/", NULL};
    const char *home = getenv ("HOME");
    for (const char *const *name = homes; of_shell && home && *name; name++) {
        if (!strncmp (word, *name, strlen (*name)))
            return join (home, word + strlen (*name), path);
    }
    return join (by->here, word, path);
}

/* Return the path that is to stand in place of a word; NULL = the word stays. A word of a script in a file always
 * does. */
static const char *take_word (finder *by, const char *word, bool of_shell, expected *next)
{
    char path[PATH_MAX];
    expected kind = *next;
    bool is_option = strchr ("-0123456789", *word) || strchr (word, '=');
    if (!kind || (is_option && access (word, F_OK) != 0))
        return NULL;
    *next = kind == EXPECT_PROGRAM ? expect_behind (word) : EXPECT_NOTHING;
    if (kind == EXPECT_PROGRAM && !strchr (word, '/')) {
        take_name (by, word);
        return NULL;
    }
    bool is_found = by->depth && strchr ("/~$", *word);
    if (!read_path (by, word, of_shell, path) ||
        !take_file (by, path, is_found ? ROLE_FOUND : ROLE_NAMED) || by->depth ||
        strchr (path, '{'))
        return NULL;
    text_push (&by->to->named, word);
    text_push (&by->to->named, path);
    return needs_path (by->to, word);
}

/* `replaced` gets the script with absolute paths, unless it is NULL. */
static void take_script (finder *by, const char *script, text *replaced)
{
    text word = {0};
    split_word where;
    size_t done = 0;
    bool follows = false;
    expected next = EXPECT_NOTHING;
    for (size_t at = 0; split_next (script, &at, &word, &where);) {
        next = program_is_word (script, &word, &where, &follows) ? EXPECT_PROGRAM : next;
        const char *path =
            split_redirections (script, &where) ? NULL : take_word (by, word.bytes, true, &next);
        if (!path || !replaced || !strcmp (path, word.bytes))
            continue;
        text_add (replaced, script + done, where.begin - done);
        shell_print (replaced, path);
        done = where.end;
    }
    if (replaced)
        text_put (replaced, script + done);
    free (word.bytes);
}

bool needs_find (needs *found, const char *const *words, size_t n_words)
{
    finder by = {.to = found};
    expected next = EXPECT_PROGRAM;
    const char *script = n_words == 1 && shell_is_needed (words[0], strlen (words[0])) ? words[0]
                         : n_words > 2 ? program_script (words)
                                       : NULL;
    *found = (needs){.words = calloc (n_words + 1, sizeof *found->words)};
    bool is_whole = found->words && getcwd (by.here, sizeof by.here);
    for (size_t i = 0; is_whole && i < n_words; i++) {
        text replaced = {0};
        const char *path = words[i] == script ? NULL : take_word (&by, words[i], false, &next);
        if (words[i] == script) {
            take_script (&by, script, &replaced);
            next = EXPECT_NOTHING;
        } else if (path && n_words == 1) { /* with a blank, it would be a command for a shell */
            shell_print (&replaced, path);
        } else {
            text_put (&replaced, path ? path : words[i]);
        }
        is_whole = (found->words[i] = text_end (&replaced)) != NULL;
    }
    free (by.seen.bytes);
    return is_whole && !found->units.failed && !found->named.failed;
}

void needs_free (needs *of)
{
    free (of->units.bytes);
    free (of->named.bytes);
    text_free_all (of->words);
    *of = (needs){.words = NULL};
}

const char *needs_path (const needs *of, const char *word)
{
    for (size_t at = 0; !of->named.failed && at < of->named.size;) {
        const char *named = of->named.bytes + at, *path = named + strlen (named) + 1;
        if (!strcmp (word, named) || !strcmp (word, path))
            return path;
        at += strlen (named) + strlen (path) + 2;
    }
    return NULL;
}
