/* The user's software outside the system's directories, which remote commands may read. */
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/files/rules.h"
#include "commands/host/programs.h"
#include "commands/host/system.h"

enum { HEAD_SIZE = 256 /* for #!, as in Linux */, SETTINGS_MAX = 4 << 20, DEPTH_MAX = 6 };

static const char *join (const char *directory, const char *name, char path[PATH_MAX])
{
    if (pxi_format (path, PATH_MAX, "%s/%s", *name == '/' ? "" : directory, name) >= PATH_MAX)
        *path = '\0';
    return path;
}

/* Return the beginning of a file with a NUL byte after it, which the caller frees. NULL: there is none to trust. */
static char *read_file (const exports *by, const char *path, size_t *size)
{
    struct stat status;
    char *bytes = NULL;
    int fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const file_state state =
        fd >= 0 && fstat (fd, &status) == 0 ? file_state_of (&status) : (file_state){0};
    if (S_ISREG (state.mode) && !rules_is_new (by, path, &state)) {
        *size = state.size < *size ? (size_t)state.size : *size;
        if ((bytes = calloc (1, *size + 1)))
            pxi_file_read (fd, bytes, *size);
    }
    pxi_descriptor_close (fd);
    return bytes;
}

static bool find (const exports *by, const char *spelled, way *end)
{
    return way_resolve (end, by, spelled) && end->state.mode && !exports_is_system (end->path) &&
           !rules_is_too_wide (by, end->path);
}

/* Return false if the path is missing, the host's own, or too wide. */
static bool add_software (exports *to, const char *spelled)
{
    way end;
    if (!find (to, spelled, &end))
        return false;
    if (!strncmp (end.path, "/opt/", strlen ("/opt/"))) {
        char *slash = strchrnul (end.path + strlen ("/opt/"), '/'), was = *slash;
        *slash = '\0';
        if (rules_is_too_wide (to, end.path))
            *slash = was;
    }
    rules_add (to, end.path, RULE_SOFTWARE);
    return true;
}

/* ---- prefixes --------------------------------------------------------------------------------- */

/* A .pth file has a directory on each line. The finder of an editable installation has them in quotes. */
static void add_python_paths (exports *to, const char *file)
{
    char directory[PATH_MAX], path[PATH_MAX];
    bool is_finder = fnmatch ("*.py", file, 0) == 0;
    char *content = read_file (to, file, &(size_t){SETTINGS_MAX});
    path_parent (file, directory);
    for (char *rest = content, *part; (part = strsep (&rest, is_finder ? "'\"" : "\r\n"));) {
        if (is_finder ? *part != '/' : !*part || *part == '#' || !strncmp (part, "import ", 7))
            continue;
        if (!add_software (to, join (directory, part, path)) &&
            pxi_format (path, sizeof path, "%s.py", part) < PATH_MAX && is_finder)
            add_software (to, path);
    }
    free (content);
}

static void add_site_packages (exports *to, const char *prefix)
{
    char path[PATH_MAX];
    glob_t found;
    if (glob (join (prefix, "lib/python3*/site-packages", path), GLOB_NOSORT, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        DIR *all = opendir (found.gl_pathv[i]);
        for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
            if (fnmatch ("*.pth", entry->d_name, 0) == 0 ||
                fnmatch ("__editable__*.py", entry->d_name, 0) == 0)
                add_python_paths (to, join (found.gl_pathv[i], entry->d_name, path));
        }
    }
    globfree (&found);
}

static void add_program_directory (exports *to, const char *spelled, int depth);

static void add_prefix (exports *to, const char *spelled, int depth)
{
    static const char *const parts[] = {"bin",     "sbin",    "lib",  "lib64",
                                        "libexec", "include", "share"};
    char path[PATH_MAX];
    way end;
    if (!way_resolve (&end, to, spelled) || !end.state.mode || exports_is_system (end.path) ||
        !end.path[1] || (rules_at (to, end.path) & RULE_EXAMINED) || depth == DEPTH_MAX)
        return;
    rules_add (to, end.path, RULE_EXAMINED);
    char *settings = read_file (to, join (end.path, "pyvenv.cfg", path), &(size_t){SETTINGS_MAX});
    struct stat status;
    const file_state meta = lstat (join (end.path, "conda-meta", path), &status) == 0
                                ? file_state_of (&status)
                                : (file_state){0};
    bool is_conda = meta.mode && (to == to->job || !rules_is_new (to, path, &meta));
    /* ~/.local/share holds the data of applications, with their passwords. */
    size_t n_parts = sizeof parts / sizeof *parts - (fnmatch ("*/.local", spelled, 0) == 0 ||
                                                     fnmatch ("*/.local", end.path, 0) == 0);
    if ((settings || is_conda) && !rules_is_too_wide (to, end.path))
        rules_add (to, end.path, RULE_SOFTWARE | RULE_FROZEN);
    for (size_t i = 0; i < n_parts; i++)
        add_software (to, join (end.path, parts[i], path));
    add_site_packages (to, end.path);
    for (char *rest = settings, *line; (line = strsep (&rest, "\r\n"));) {
        if (fnmatch ("home*=*/*", line, 0) == 0)
            add_program_directory (to, strchr (line, '/'), depth + 1);
    }
    free (settings);
}

/* Return true for X/bin, and for the `shims` of a version manager. */
static bool add_prefix_around (exports *to, const char *directory, int depth)
{
    char parent[PATH_MAX];
    const char *name = strrchr (directory, '/') + 1;
    path_parent (directory, parent);
    if (!strcmp (name, "shims"))
        return add_software (to, parent);
    if (strcmp (name, "bin") && strcmp (name, "sbin") && strcmp (name, "condabin"))
        return false;
    add_prefix (to, parent, depth);
    return true;
}

static void add_program_directory (exports *to, const char *spelled, int depth)
{
    way end;
    if (find (to, spelled, &end) && add_software (to, end.path))
        add_prefix_around (to, end.path, depth);
}

/* ---- programs --------------------------------------------------------------------------------- */

static void add_library (exports *to, const char *path)
{
    char directory[PATH_MAX];
    way on;
    for (way_begin (&on, to, path); way_next (&on, to);) {
        path_parent (on.path, directory);
        if (!*on.rest && !add_software (to, directory))
            add_software (to, on.path);
    }
}

static void add_program (exports *to, const char *word, int depth);

/* On some file systems all files are executable, so the first bytes decide. */
static void add_needs (exports *to, const char *program, int depth)
{
    char *head = read_file (to, program, &(size_t){HEAD_SIZE}), *rest;
    text libraries = {0};
    if (head && !strncmp (head, "#!", 2) && add_software (to, program)) {
        head[strcspn (head, "\n")] = '\0';
        for (char *word = strtok_r (head + 2, " \t", &rest); word;
             word = strtok_r (NULL, " \t", &rest))
            add_program (to, word, depth + 1);
    } else if (head && !strncmp (head, "\177ELF", 4) && add_software (to, program) &&
               to == to->job) {
        /* This starts the loader, which is too slow to do for each command. */
        program_list_libraries (program, &libraries);
    }
    for (const char *library; (library = text_pop (&libraries));)
        add_library (to, library);
    free (libraries.bytes);
    free (head);
}

static void add_program (exports *to, const char *word, int depth)
{
    char *const none[] = {NULL};
    char *const *environment = to->job->environment.all;
    const program_search search = {environment ? environment : none, to->job->directory};
    char path[PATH_MAX];
    way on;
    if (depth == DEPTH_MAX || table_find (&to->job->programs, word) ||
        table_find (&to->programs, word) || !table_get (&to->programs, word, 1) ||
        !program_find (&search, word, path) || !way_resolve (&on, to, path) ||
        !S_ISREG (on.state.mode) || !(on.state.mode & 0111))
        return;
    for (way_begin (&on, to, path); way_next (&on, to);) {
        path_parent (on.path, path);
        if (!*on.rest && !exports_is_system (path))
            add_prefix_around (to, path, depth);
    }
    if (!exports_is_system (on.path))
        add_needs (to, on.path, depth);
}

/* A shell reads the script that activates an environment. Python lists the directory of its script, and imports the
 * modules in it. */
static void add_script_directory (exports *job, const char *word)
{
    char directory[PATH_MAX];
    way end;
    if (!find (job, word, &end) || !S_ISREG (end.state.mode))
        return;
    path_parent (end.path, directory);
    if (fnmatch ("*/bin/activate", end.path, 0) == 0)
        add_prefix_around (job, directory, 0);
    char *head = read_file (job, end.path, &(size_t){HEAD_SIZE});
    if (head)
        head[strcspn (head, "\n")] = '\0';
    bool is_python =
        fnmatch ("*.py", word, 0) == 0 || (head && fnmatch ("#!*python*", head, 0) == 0);
    free (head);
    if (is_python && !(rules_judge (job, end.path, end.state.mode) & IS_BARRED) &&
        !add_software (job, directory))
        rules_add (job, directory, RULE_LISTS);
}

void prefixes_add_program (exports *to, const char *word)
{
    add_program (to, word, 0);
    if (to == to->job)
        add_script_directory (to, word);
}

/* ---- the environment -------------------------------------------------------------------------- */

static void add_cached_libraries (exports *job)
{
    char last[PATH_MAX] = "", path[PATH_MAX];
    struct stat status;
    text libraries = {0};
    if (stat (SYSTEM_LOADER_CACHE, &status) != 0)
        return;
    const file_state state = file_state_of (&status);
    if (!rules_is_new (job, SYSTEM_LOADER_CACHE, &state))
        system_list_libraries (&libraries);
    EACH_PATH (library, libraries) {
        path_parent (library, path);
        if (!exports_is_system (library) && strcmp (path, last))
            add_software (job, strcpy (last, path));
    }
    free (libraries.bytes);
}

/* A further work tree of git keeps its history in the first one. */
static void add_git_directory (exports *job)
{
    char path[PATH_MAX];
    char *link = read_file (job, join (job->project, ".git", path), &(size_t){PATH_MAX});
    char *end = link && !strncmp (link, "gitdir: ", 8) ? strstr (link, "/.git/") : NULL;
    if (end) {
        end[strlen ("/.git")] = '\0';
        add_software (job, join (job->project, link + 8, path));
    }
    free (link);
}

void prefixes_add_environment (exports *job)
{
    static const char *const prefixes[] = {"VIRTUAL_ENV", "CONDA_PREFIX", "PYTHONHOME",
                                           "PYTHONUSERBASE"};
    static const char *const lists[] = {
        "PATH",      "PYTHONPATH",     "LD_LIBRARY_PATH",    "LD_PRELOAD",  "LIBRARY_PATH",
        "CPATH",     "C_INCLUDE_PATH", "CPLUS_INCLUDE_PATH", "PERL5LIB",    "RUBYLIB",
        "GEM_HOME",  "GEM_PATH",       "NODE_PATH",          "CLASSPATH",   "JAVA_HOME",
        "GOROOT",    "R_LIBS",         "R_LIBS_USER",        "R_LIBS_SITE", "PKG_CONFIG_PATH",
        "TEXINPUTS", "JULIA_LOAD_PATH"};
    char path[PATH_MAX];
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        const char *value = rules_variable (job, prefixes[i]);
        add_prefix (job, value ? value : "", 0);
    }
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        for (const char *at = rules_variable (job, lists[i]); at && *at; at += *at == ':') {
            size_t size = strcspn (at, ":");
            pxi_format (path, sizeof path, "%.*s", (int)size, at);
            at += size;
            if (i)
                add_software (job, path);
            else
                add_program_directory (job, path, 0);
        }
    }
    if (add_software (job, join (job->home, ".local/lib", path)))
        add_site_packages (job, join (job->home, ".local", path));
    add_cached_libraries (job);
    if (job->project)
        add_git_directory (job);
}
