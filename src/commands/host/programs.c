#include "commands/host/programs.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/names.h"
#include "base/print.h"
#include "base/wait.h"
#include "commands/host/paths.h"
#include "commands/protocol/records.h"
#include "commands/host/variables.h"
#include "commands/template/shell.h"
#include "core/limits.h"
#include "module/elf_file.h"

enum { INTERPRETERS_MAX = 4 /* as in Linux */, LINE_SIZE = 256, LIST_SIZE = 32768 };
enum { VERSIONS_MAX = 16 };
enum { LIST_MS = 5000 /* for a loader to list libraries */ };

/* ---- finding ---------------------------------------------------------------------------------- */

/* Write the path of `name` in a folder of `size` bytes. False: it is too long. */
static bool join (const program_search *in, const char *folder, size_t size, const char *name,
                  char path[PATH_MAX])
{
    const char *start = *(size ? folder : name) == '/' ? "" : in->folder;
    return snprintf (path, PATH_MAX, "%s%s%.*s%s%s", start, *start ? "/" : "", (int)size, folder,
                     size ? "/" : "", name) < PATH_MAX;
}

/* Return 0 or an errno. */
static int try_program (const char *path)
{
    struct stat status;
    return stat (path, &status) != 0 || !S_ISREG (status.st_mode) ? ENOENT
           : access (path, X_OK)                                  ? errno
                                                                  : 0;
}

bool program_find (const program_search *in, const char *name, char path[PATH_MAX])
{
    int error = ENOENT;
    const char *folders = variables_get (in->environment, "PATH", strlen ("PATH"));
    errno = ENAMETOOLONG;
    if (strchr (name, '/'))
        return join (in, "", 0, name, path);
    for (folders = folders ? folders : "/usr/bin:/bin"; *name && folders;) {
        size_t size = strcspn (folders, ":");
        int found = join (in, folders, size, name, path) ? try_program (path) : ENOENT;
        if (!found)
            return true;
        error = found == ENOENT ? error : found;
        folders = folders[size] ? folders + size + 1 : NULL;
    }
    errno = error;
    return false;
}

typedef struct known_version {
    uint64_t state[4], key; /* device, inode, size, time */
} known_version;

/* A compiler has some 30 MiB, and each call asks for it. Return 0 if the file cannot be read. */
static uint64_t digest_once (const char *path)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
    static known_version known[VERSIONS_MAX];
    static size_t n_ever;
    struct stat status;
    pxi_digest digest;
    if (stat (path, &status) != 0)
        return 0;
    known_version now = {{status.st_dev, status.st_ino, (uint64_t)status.st_size,
                          (uint64_t)file_state_of (&status).ctime_ns},
                         0};
    pthread_mutex_lock (&lock);
    for (size_t i = 0; i < VERSIONS_MAX && !now.key; i++)
        now.key = memcmp (known[i].state, now.state, sizeof now.state) ? 0 : known[i].key;
    if (!now.key && pxi_digest_file (path, &digest) == PX_OK) {
        now.key = pxi_digest_key (&digest);
        known[n_ever++ % VERSIONS_MAX] = now;
    }
    pthread_mutex_unlock (&lock);
    return now.key;
}

void program_version (const program_search *in, const char *name,
                      char version[PROGRAM_VERSION_SIZE])
{
    char path[PATH_MAX];
    *version = '\0';
    if (!program_find (in, name, path))
        return;
    uint64_t key = digest_once (path);
    if (key)
        snprintf (version, PROGRAM_VERSION_SIZE, "%016llx", (unsigned long long)key);
}

/* ---- starting --------------------------------------------------------------------------------- */

/* Have the loader list the libraries of a program, which it does not start. */
static void list_libraries (const program_search *in, const char *loader, const char *path,
                            char list[LIST_SIZE])
{
    pxi_child child;
    int fd = pxi_child_fd (pxi_descriptor_memory ("libraries"));
    const char *const arguments[] = {loader, "--list", path, NULL};
    const pxi_child_plan plan = {.program = loader,
                                 .arguments = arguments,
                                 .environment = in->environment,
                                 .outputs = (const int[]){fd, fd}};
    ssize_t size = 0;
    if (fd >= 0 && pxi_child_start (&child, &plan) == 0) {
        pxi_child_await (&child, pxi_clock_ns () + LIST_MS * PXI_MS);
        pxi_child_end (&child);
        size = pxi_file_read_at (fd, list, LIST_SIZE - 1, 0);
    }
    list[size > 0 ? size : 0] = '\0';
    pxi_descriptor_close (fd);
}

void program_list_libraries (const char *path, text *to)
{
    pxi_elf file;
    char loader[LINE_SIZE], list[LIST_SIZE];
    if (!pxi_elf_open (path, &file))
        return;
    bool is_dynamic = pxi_elf_is_for_us (&file) && pxi_elf_loader (&file, loader, LINE_SIZE);
    pxi_elf_close (&file);
    if (!is_dynamic)
        return;
    text_push (to, loader);
    list_libraries (&(program_search){environ, ""}, loader, path, list);
    for (char *rest = list, *line; (line = strsep (&rest, "\n"));) {
        char *arrow = strstr (line, " => "), *end = strstr (line, " (0x");
        if (end)
            *end = '\0';
        if (end && strchr (line, '/'))
            text_push (to, arrow ? arrow + strlen (" => ") : line + 1);
    }
}

/* The loader's messages are never translated. */
static bool has_libraries (const program_search *in, const char *loader, const char *path,
                           const char *name, char *lack)
{
    static const char *const endings[] = {": cannot open shared object", " => not found",
                                          "' not found", NULL};
    char list[LIST_SIZE];
    list_libraries (in, loader, path, list);
    for (const char *const *ending = endings; *ending; ending++) {
        const char *end = strstr (list, *ending), *begin = end;
        while (begin && begin > list && !strchr (" \t\n`", begin[-1]))
            begin--;
        if (!end)
            continue;
        pxi_format (lack, LIMITS_WHY_SIZE, "%.*s for %s", (int)(end - begin), begin, name);
        return false;
    }
    return true;
}

static bool can_start (const program_search *in, const char *name, bool with_libraries, int depth,
                       char *lack);

bool program_interpreter (const char *path, char name[PROGRAM_LINE_SIZE])
{
    char line[PROGRAM_LINE_SIZE] = "", *rest;
    int fd = open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool is_script = fd >= 0 && read (fd, line, sizeof line - 1) > 2 && !strncmp (line, "#!", 2);
    pxi_descriptor_close (fd);
    line[strcspn (line, "\n")] = '\0';
    const char *word = is_script ? strtok_r (line + 2, " \t", &rest) : NULL;
    bool is_env = word && fnmatch ("*/env", word, 0) == 0;
    while (is_env && (word = strtok_r (NULL, " \t", &rest)) && (*word == '-' || strchr (word, '=')))
        continue;
    return word && strcpy (name, word);
}

static bool has_loader (const program_search *in, const char *path, const char *name,
                        bool with_libraries, char *lack)
{
    pxi_elf file;
    char loader[LINE_SIZE];
    if (!pxi_elf_open (path, &file))
        return true; /* a script for the shell */
    bool is_for_us = pxi_elf_is_for_us (&file),
         is_dynamic = pxi_elf_loader (&file, loader, LINE_SIZE);
    pxi_elf_close (&file);
    if (!is_for_us || (is_dynamic && try_program (loader))) {
        pxi_format (lack, LIMITS_WHY_SIZE, "%s for %s", is_for_us ? loader : "the CPU architecture",
                    name);
        return false;
    }
    return !is_dynamic || !with_libraries || has_libraries (in, loader, path, name, lack);
}

/* `path` is NULL if the program was not found, as errno says. */
static bool can_start_at (const program_search *in, const char *path, const char *name,
                          bool with_libraries, int depth, char *lack)
{
    char interpreter[PROGRAM_LINE_SIZE];
    struct statvfs disk;
    if (!path || access (path, X_OK) != 0) {
        bool is_there = errno == EACCES;
        if (path && statvfs (path, &disk) == 0 && (disk.f_flag & ST_NOEXEC))
            pxi_format (lack, LIMITS_WHY_SIZE, "permission to execute %s: %s is mounted noexec",
                        name, *name == '/' ? "its directory" : "its TMPDIR");
        else
            pxi_format (lack, LIMITS_WHY_SIZE, "%s%s", is_there ? "permission to execute " : "",
                        name);
        return false;
    }
    return program_interpreter (path, interpreter)
               ? depth == INTERPRETERS_MAX ||
                     can_start (in, interpreter, with_libraries, depth + 1, lack)
               : has_loader (in, path, name, with_libraries, lack);
}

static bool can_start (const program_search *in, const char *name, bool with_libraries, int depth,
                       char *lack)
{
    char path[PATH_MAX];
    return can_start_at (in, program_find (in, name, path) ? path : NULL, name, with_libraries,
                         depth, lack);
}

bool program_is_of_host (const program_search *in, const char *name, char real[PATH_MAX])
{
    char path[PATH_MAX];
    *real = '\0';
    return program_find (in, name, path) && realpath (path, real) && path_is_of_host (real);
}

bool program_can_start (const program_search *in, const char *name, bool with_libraries,
                        char lack[LIMITS_WHY_SIZE])
{
    return can_start (in, name, with_libraries, 0, lack);
}

/* ---- in shell commands ------------------------------------------------------------------------ */

bool program_is_word (const char *command, const text *word, const split_word *where, bool *follows)
{
    static const char *const before[] = {"!",    "do",    "elif",  "else", "if", "then",
                                         "time", "until", "while", "{",    NULL};
    size_t begin = where->begin;
    while (begin && (command[begin - 1] == ' ' || command[begin - 1] == '\t'))
        begin--;
    bool is_name = *follows || !begin || strchr ("\n;&|(", command[begin - 1]);
    *follows = is_name && (strchr (word->bytes, '=') || pxi_names_find (before, word->bytes) >= 0);
    return is_name;
}

const char *program_script (const char *const *words)
{
    bool is_shell = words[0] && fnmatch ("*sh", words[0], 0) == 0;
    return is_shell && words[1] && !strcmp (words[1], "-c") ? words[2] : NULL;
}

/* Return true for {1..3} and {a,b}. */
static bool is_braces (const char *at)
{
    size_t size = strcspn (at + 1, " \t\n{}");
    return at[1 + size] == '}' && (memchr (at + 1, ',', size) || memmem (at + 1, size, "..", 2));
}

/* Return true for ${list[1]}, ${text/a/b}, ${text:1:2}, ${text^^}, ${!name} and the like. */
static bool is_expansion (const char *at)
{
    const char *name = at + 2 + (at[2] == '#'), *end = name + strspn (name, SHELL_NAME);
    return *name == '!' || (end > name && *end && strchr ("[/^,@", *end)) ||
           (*end == ':' && end[1] && !strchr ("-=?+", end[1]));
}

static bool has_bash_syntax (const char *command)
{
    static const char *const operators[] = {"<(", ">(", "<<<", "&>", "|&", "=(", "$'", NULL};
    shell_state state = {0};
    for (const char *at = command; *at; shell_read (&state, at++, 1)) {
        char in = state.n_open ? state.open[state.n_open - 1] : '\0';
        if (state.escaped || in == '\'' || in == '#')
            continue;
        if ((!strncmp (at, "${", 2) && is_expansion (at)) || !strncmp (at, "$RANDOM", 7))
            return true;
        if (in == '"' || in == '{')
            continue;
        bool is_expanded = at > command && at[-1] == '$';
        if (!is_expanded && ((*at == '{' && is_braces (at)) || (!in && !strncmp (at, "((", 2))))
            return true;
        for (const char *const *known = operators; *known; known++) {
            if (!strncmp (at, *known, strlen (*known)))
                return true;
        }
    }
    return false;
}

bool program_needs_bash (const char *command, char *const *environment)
{
    static const char *const names[] = {"[[",   "declare",   "function", "let",   "mapfile",
                                        "popd", "pushd",     "select",   "shopt", "source",
                                        "time", "readarray", "typeset",  NULL};
    text word = {0};
    split_word where;
    bool follows = false, needs = has_bash_syntax (command);
    for (size_t at = 0; !needs && split_next (command, &at, &word, &where);) {
        bool is_name = program_is_word (command, &word, &where, &follows);
        needs = (is_name && pxi_names_find (names, word.bytes) >= 0) ||
                (where.is_plain && !strcmp (word.bytes, "pipefail")) ||
                variables_function (environment, word.bytes);
    }
    free (word.bytes);
    return needs;
}
