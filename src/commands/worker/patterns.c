/* A shell lists a directory only to expand a pattern. If the text of `sh -c` can neither compute a pattern nor run
 * other code in the shell, then all patterns stand in that text. Each component of a path counts for every directory,
 * so `cd` and symbolic links do not matter. A Python worker names its pattern itself (peerexecutor/patterns.py). */
#include "commands/worker/patterns.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/host/programs.h"
#include "commands/template/shell.h"

#define VALUE "\1"   /* stands for an expansion that the shell takes literally, */
#define PATTERN "\2" /* and for one that it may take for a pattern */
#define KEYWORDS "@(!|do|elif|else|if|then|time|until|while|{)"
#define SET_BY_SHELL "@([0-9]*|_|DIRSTACK|OPTARG|*PWD|REPLY)"
#define RUNS_CODE                                                                                  \
    "@(.|alias|builtin|case|command|compgen|coproc|declare|enable|eval|fc|function|let|local|"     \
    "mapfile|readarray|readonly|shopt|source|typeset)"

#define PYTHON "*/@(python|pypy)*([!/])"
enum { PROC_BYTES_MAX = 1 << 17 };

static bool matches (const char *pattern, const char *string)
{
    return fnmatch (pattern, string, FNM_EXTMATCH) == 0;
}

/* Shells and locales differ on `?`, `[a-z]` and `{a,b}`, so these become `*`. */
static void add_widened (const char *at, text *to)
{
    for (size_t size; *at; at += size) {
        size = strchr ("[{", *at) ? strlen (at) : *at == '\\' && at[1] ? 2 : 1;
        while (*at != '\\' && size > 1 && !strchr ("]}", at[size - 1]))
            size--;
        text_add (to, strchr ("?[{", *at) ? "*" : at, *at == '\\' ? size : 1);
    }
}

/* Add the components of a path. A value may contain slashes, so only the text beside it that has a wildcard is surely
 * part of a listed name: "$name".tmp* becomes *.tmp*. */
static bool add_components (char *path, text *to)
{
    if (matches ("*{*/*", path) || matches ("*[[{]*" VALUE "*", path))
        return false;
    for (char *rest; (rest = strsep (&path, "/"));) {
        for (const char *first = rest, *part; (part = strsep (&rest, VALUE));) {
            if ((part != first || rest) && !strpbrk (part, "*?["))
                continue;
            text_put (to, part != first ? "*" : "");
            add_widened (part, to);
            text_put (to, rest ? "*/" : "/");
        }
    }
    return true;
}

/* Return true if neither the environment nor the script can put a wildcard into the variable that follows a $. */
static bool has_no_wildcard (const char *expansion, const char *script, const text *environment)
{
    char name[64], assignment[128];
    text word = {0};
    split_word where;
    const char *begin = expansion + (*expansion == '{');
    const size_t size = strspn (begin, SHELL_NAME);
    pxi_format (name, sizeof name, "%.*s", (int)size, begin);
    pxi_format (assignment, sizeof assignment, "%s?([[+=]*[]*?[$`~\\\\]*)", name);
    bool is_safe = environment->size && size && size < sizeof name &&
                   !matches (SET_BY_SHELL, name) &&
                   (begin == expansion || strspn (begin + size, "}%#"));
    EACH_PATH (variable, *environment)
        is_safe &= !matches (assignment, variable);
    bool takes_names = false;
    for (size_t at = 0, end = 0; is_safe && split_next (script, &at, &word, &where); end = at) {
        takes_names &= end + strcspn (script + end, "\n;&|") >= where.begin;
        is_safe = !matches (assignment, word.bytes) && strcmp (word.bytes, "trap") &&
                  !(takes_names && *word.bytes == '$');
        takes_names |= matches ("@(export|getopts|printf|read)", word.bytes);
    }
    free (word.bytes);
    return is_safe && !word.failed;
}

/* Copy a script with its lines joined and its expansions marked. `environment` NULL = other code sets variables,
 * too. False: split_next () would misread it. */
static bool mark_expansions (const char *script, const text *environment, text *to)
{
    shell_state state = {0};
    const char *rest = script; /* after the last expansion */
    for (const char *at = script; *at && !to->failed; shell_read (&state, at++, 1)) {
        const char in = state.n_open ? state.open[state.n_open - 1] : '\0';
        const bool is_active = !state.escaped && in != '\'';
        if (is_active && (in == '{'   ? !strchr (SHELL_NAME "}#%*./:-", *at)
                          : in == '"' ? *at == '`' || (*at == '$' && strspn (at + 1, "(\\"))
                                      : *at == '`' || *at == '#' || !strncmp (at, "=(", 2)))
            return false;
        if (state.escaped && *at == '\n') {
            to->bytes[--to->size] = '\0';
        } else if (is_active && *at == '$' && at >= rest) {
            const char *name = at + 1, *sum = strncmp (name, "((", 2) ? "" : name + 2;
            sum += strspn (sum, SHELL_NAME " +-/%");
            const bool is_sum = !strncmp (sum, "))", 2);
            rest = is_sum ? sum + 2
                   : *name == '{'
                       ? name + strcspn (name, "}") + (strchr (name, '}') != NULL)
                       : name + (strspn (name, "?$@*#!-") ? 1 : strspn (name, SHELL_NAME));
            const bool is_value = in == '"' || is_sum || strspn (name, "?$") ||
                                  (environment && has_no_wildcard (name, script, environment));
            text_put (to, is_value && strncmp (rest, "\\\n", 2) ? VALUE : PATTERN);
        } else if (at >= rest) {
            text_add (to, at, 1);
        }
    }
    return !state.broken && !state.n_open && to->bytes && !to->failed;
}

/* Return true if the shell may run other code for a word that names a command. */
static bool runs_code (const char *name, const text *environment)
{
    char function[64];
    pxi_format (function, sizeof function, "BASH_FUNC_%s", name);
    return matches (RUNS_CODE, name) || strpbrk (name, VALUE) || (strchr (name, '{') && name[1]) ||
           memmem (environment->bytes, environment->size, function, strlen (function));
}

/* Add the patterns of a script, and of the actions of its traps. False: there may be others. */
static bool add_script (const char *script, bool is_action, const text *environment, text *to)
{
    text marked = {0}, word = {0}, pattern = {0};
    split_word where;
    bool is_known = mark_expansions (script, is_action ? NULL : environment, &marked);
    bool follows = false, is_trap = false;
    bool has_name = false; /* the word is surely an argument */
    for (size_t at = 0, end = 0; is_known && split_next (marked.bytes, &at, &word, &where);
         end = at) {
        const char *gap = marked.bytes + end, *raw = marked.bytes + where.begin,
                   *value = word.bytes;
        const bool is_keyword = matches (KEYWORDS, value);
        has_name &= gap + strcspn (gap, "\n;&|()") >= raw && !is_keyword;
        is_trap &= gap + strcspn (gap, "\n;") >= raw;
        if (program_is_word (marked.bytes, &word, &where, &follows) && *raw != '=' &&
            raw[strspn (raw, SHELL_NAME)] == '=')
            continue; /* an assignment expands no pattern */
        if (split_pattern (marked.bytes, &where, &pattern) && value[strspn (value, "[")])
            is_known = has_name && !is_trap && add_components (pattern.bytes, to);
        else if (is_trap)
            is_known = !strstr (value, VALUE) && add_script (value, true, environment, to);
        is_known &= !pattern.failed && !strstr (value, PATTERN) &&
                    (has_name || !runs_code (value, environment));
        is_trap |= !has_name && !strcmp (value, "trap");
        has_name |= gap + strcspn (gap, "<>") >= raw && (raw == gap || raw[-1] != ')') &&
                    !is_keyword && !strspn (value, "-0123456789") && !strchr (value, '=');
    }
    free (marked.bytes);
    free (word.bytes);
    free (pattern.bytes);
    return is_known && !word.failed;
}

/* Read a file of a process, and return it. "" = it is too large, or cannot be read. */
static const char *read_file (pid_t pid, const char *name, text *to)
{
    char path[64];
    pxi_format (path, sizeof path, "/proc/%d/%s", (int)pid, name);
    const int fd = text_reserve (to, PROC_BYTES_MAX) ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    const ssize_t size = fd < 0 ? -1 : pxi_file_read (fd, to->bytes, PROC_BYTES_MAX);
    pxi_descriptor_close (fd);
    return size > 0 && size < PROC_BYTES_MAX && text_grow (to, (size_t)size) ? to->bytes : "";
}

static char *read_link (pid_t pid, const char *directory, const char *name, char target[PATH_MAX])
{
    char path[PATH_MAX];
    pxi_format (path, sizeof path, "/proc/%d/%s%s", (int)pid, directory, name);
    const ssize_t size = readlink (path, target, PATH_MAX - 1);
    target[size > 0 ? size : 0] = '\0';
    return target;
}

/* bash runs a script that lacks #! in a subshell of its own, which has that file as descriptor 255. */
static bool is_outside_script (pid_t pid)
{
    char target[PATH_MAX];
    text status = {0};
    if (!matches ("*/bash", read_link (pid, "", "exe", target)) ||
        *read_link (pid, "fd/", "255", target))
        return false;
    const char *line = strstr (read_file (pid, "status", &status), "\nPPid:");
    const pid_t parent = line ? (pid_t)strtol (line + strlen ("\nPPid:"), NULL, 10) : 0;
    free (status.bytes);
    return pid == getpgid (pid) || is_outside_script (parent);
}

/* Return true if bash takes code or options from its environment. In the first shell below sshd, it reads ~/.bashrc. */
static bool has_settings (const text *environment)
{
    bool has_any = !environment->size, is_remote = false, is_nested = false;
    EACH_PATH (variable, *environment) {
        has_any |= matches ("@(BASH_ENV|BASHOPTS|PS4|BASH_FUNC_command_not_found*)=*", variable);
        is_remote |= matches ("SSH?(2)_CLIENT=*", variable);
        is_nested |= matches ("SHLVL=[1-9]*", variable);
    }
    return has_any || (is_remote && !is_nested);
}

/* A subshell has the arguments of its shell until it executes a program. */
static bool add_shell (pid_t pid, bool is_bash, text *to)
{
    text words = {0}, environment = {0};
    const char *at = read_file (pid, "cmdline", &words), *end = at + words.size;
    bool has_script = false, is_known = *at && *at != '-';
    while (is_known && (at += strlen (at) + 1) < end && matches ("@(-+([ceoux])|pipefail)", at))
        has_script |= strchr (at, 'c') != NULL;
    read_file (pid, "environ", &environment);
    is_known = is_known && has_script && at < end && !strchr ("-+", *at) && !strstr (at, "BASH_") &&
               !environment.failed &&
               (!is_bash || (!has_settings (&environment) && is_outside_script (pid))) &&
               add_script (at, false, &environment, to);
    free (words.bytes);
    free (environment.bytes);
    return is_known;
}

/* The pattern is in the name of a file that the thread has open while it is inside glob (). */
static bool add_announced (pid_t thread, text *to)
{
    char path[64], head[64], target[PATH_MAX];
    bool is_known = true;
    const size_t size =
        (size_t)pxi_format (head, sizeof head, "/memfd:peerexec-glob %d ", (int)thread);
    pxi_format (path, sizeof path, "/proc/%d/fd", (int)thread);
    DIR *all = opendir (path);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (!strncmp (read_link (thread, "fd/", entry->d_name, target), head, size))
            is_known &= add_components (target + size, to);
    }
    return is_known;
}

bool patterns_is_python (pid_t thread)
{
    char program[PATH_MAX];
    return matches (PYTHON, read_link (thread, "", "exe", program));
}

const char *patterns_find (pid_t thread, text *room)
{
    char program[PATH_MAX];
    text_put (room, "/");
    const bool is_known = matches ("*/[bd]ash", read_link (thread, "", "exe", program))
                              ? add_shell (thread, matches ("*/bash", program), room)
                              : matches (PYTHON, program) && add_announced (thread, room);
    return is_known && room->size > 1 && !room->failed ? room->bytes : LISTING_ALL;
}
