#include "commands/cc/make.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/names.h"
#include "base/number.h"
#include "base/print.h"
#include "base/secrets.h"
#include "commands/template/shell.h"

enum {
    NAME_SIZE = 48,
    MAKEFILES_MAX = 16 /* that are searched, since each recipe pays for that */
};

static const char *path_of_parent (const char *name, char path[NAME_SIZE])
{
    pxi_format (path, NAME_SIZE, "/proc/%d/%s", (int)getppid (), name);
    return path;
}

bool make_is_parent (void)
{
    char path[NAME_SIZE], name[NAME_SIZE] = "";
    int fd = open (path_of_parent ("comm", path), O_RDONLY | O_CLOEXEC);
    pxi_file_read (fd, name, sizeof name - 1);
    pxi_descriptor_close (fd);
    return fnmatch ("?(g|gnu|re)make?([-0-9]*([0-9.]))\n", name, FNM_EXTMATCH) == 0;
}

bool make_shares_output (void)
{
    char path[NAME_SIZE];
    struct stat own, parents;
    return fstat (STDOUT_FILENO, &own) != 0 ||
           stat (path_of_parent ("fd/1", path), &parents) != 0 ||
           (own.st_dev == parents.st_dev && own.st_ino == parents.st_ino);
}

bool make_calls_function (void)
{
    struct stat output;
    return fstat (STDOUT_FILENO, &output) == 0 && S_ISFIFO (output.st_mode) &&
           !make_shares_output ();
}

/* ---- the process ------------------------------------------------------------------------------ */

static bool read_of_parent (const char *name, text *to)
{
    char path[NAME_SIZE], bytes[4096];
    ssize_t size;
    int fd = open (path_of_parent (name, path), O_RDONLY | O_CLOEXEC);
    while ((size = pxi_file_read (fd, bytes, sizeof bytes)) > 0)
        text_add (to, bytes, (size_t)size);
    pxi_descriptor_close (fd);
    text_add (to, "", 0);
    return size == 0 && !to->failed;
}

/* Return the value if the word assigns to SHELL; NULL = it does not. */
static const char *shell_assigned (const char *word)
{
    if (strncmp (word, "SHELL", strlen ("SHELL")))
        return NULL;
    word += strlen ("SHELL");
    word += strspn (word, " \t:+?");
    return *word == '=' ? word + 1 + strspn (word + 1, " \t") : NULL;
}

/* Return the size of the next word of MAKEFLAGS with its blank. Blanks separate the words, except after a backslash. */
static size_t flag_size (const char *at)
{
    size_t size = 0;
    while (at[size] && at[size] != ' ')
        size += at[size] == '\\' && at[size + 1] ? 2 : 1;
    return size + (at[size] == ' ');
}

/* Take SHELL out of the flags that an outer make has passed on. The jobserver goes too: it is not inherited. */
static void take_flags (make_process *to, const char *variable)
{
    text kept = {0};
    const char *at = strchr (variable, '=') + 1;
    text_add (&kept, variable, (size_t)(at - variable));
    for (size_t size; (size = flag_size (at)); at += size) {
        const char *value = shell_assigned (at);
        if (!value && strncmp (at, "--jobserver-", strlen ("--jobserver-")))
            text_add (&kept, at, size);
        if (value)
            to->shell.size = 0;
        for (; value && value < at + size && *value != ' '; value++)
            text_add (&to->shell, value += *value == '\\' && value[1], 1);
    }
    to->environment.failed |= kept.failed;
    if (!kept.failed)
        variables_put (&to->environment, kept.bytes);
    free (kept.bytes);
}

static void take_environment (make_process *to, const text *all)
{
    EACH_PATH (at, *all) {
        if (strchr (at, '=') && (variable_is (at, "MAKEFLAGS") || variable_is (at, "GNUMAKEFLAGS")))
            take_flags (to, at);
        else
            variables_put (&to->environment, at);
    }
}

/* In `$(MAKE) SHELL=$(SHELL)`, the outer make passes on what should have been the shell of that recipe. */
static void take_arguments (make_process *to, const text *all, const char *outer_shell)
{
    const bool is_inherited = to->shell.size;
    bool follows_eval = false;
    EACH_PATH (at, *all) {
        const char *value = follows_eval ? NULL : shell_assigned (at);
        follows_eval = fnmatch ("-@(*([a-zA-Z])E|-ev?(a|al))", at, FNM_EXTMATCH) == 0;
        if (fnmatch ("-@(*([bBdeikLmnpqrRsStvw])f|-f|-mak)*", at, FNM_EXTMATCH) == 0) {
            const char *end = strchrnul (at, at[1] == '-' ? '=' : 'f');
            const char *name = *end && end[1] ? end + 1 : at + strlen (at) + 1;
            to->reads_input |= !strcmp (name, "-");
            text_push (&to->makefiles, name);
        }
        if (value && is_inherited && outer_shell && !strcmp (value, to->shell.bytes)) {
            text_put (&to->arguments, "SHELL=");
            text_push (&to->arguments, outer_shell);
        } else if (value) {
            to->shell.size = 0;
            text_put (&to->shell, value);
        } else {
            text_push (&to->arguments, at);
        }
    }
}

/* Process ids are reused, so the start time counts. A make that has remade a makefile executes itself again, and only
 * MAKE_RESTARTS in its environment shows that. */
static void name_process (make_process *to, const text *status, const text *environment)
{
    enum { START_TIME_FIELD = 20 /* after the name */ };
    char numbers[96];
    struct stat space = {0};
    pxi_digest digest;
    const char *field = strrchr (status->bytes, ')');
    for (int i = 0; field && i < START_TIME_FIELD; i++)
        field = strchr (field + 1, ' ');
    stat ("/proc/self/ns/pid", &space);
    pxi_format (numbers, sizeof numbers, "%u %d %llu %llu", (unsigned)geteuid (), (int)to->pid,
                (unsigned long long)space.st_ino, field ? strtoull (field, NULL, 10) : 0);
    pxi_digest_parts ((const pxi_digest_part[]){{numbers, strlen (numbers)},
                                                {environment->bytes, environment->size}},
                      2, &digest);
    pxi_digest_hex (&digest, to->name);
}

bool make_process_read (make_process *to, const char *outer_shell)
{
    text status = {0}, environment = {0}, arguments = {0};
    *to = (make_process){.pid = getppid ()};
    const bool is_read = read_of_parent ("cmdline", &arguments) &&
                         read_of_parent ("stat", &status) &&
                         read_of_parent ("environ", &environment);
    take_environment (to, &environment);
    take_arguments (to, &arguments, outer_shell);
    if (is_read)
        name_process (to, &status, &environment);
    free (status.bytes);
    free (environment.bytes);
    free (arguments.bytes);
    return is_read && !to->environment.failed && !to->arguments.failed && !to->shell.failed;
}

void make_process_free (make_process *of)
{
    variables_free (&of->environment);
    free (of->arguments.bytes);
    free (of->makefiles.bytes);
    free (of->shell.bytes);
}

/* ---- the text of the makefiles ---------------------------------------------------------------- */

/* Only the usual shells count: any other program may be a wrapper of peer-sh. */
static void take_shell (char *line, text *to)
{
    line[strcspn (line, "#\r\n")] = '\0';
    const char *value = shell_assigned (line + (strncmp (line, "export ", 7) ? 0 : 7));
    if (!value || line[strcspn (line, "+?=")] != '=')
        return;
    if (strchr (value, '$'))
        text_put (to, strstr (value, "bash") || strstr (value, "BASH") ? "bash" : "");
    else if (fnmatch ("?(*([! ])/)?(env+( ))?(ba|da|k|z)sh?([ \t]*)", value, FNM_EXTMATCH) == 0)
        text_put (to, value);
}

/* Dependency files are many, and set no shell. False: the line may include a file that was not added. */
static bool take_includes (char *line, text *to)
{
    if (fnmatch ("?([-s])include[ \t]*", line, FNM_EXTMATCH) != 0)
        return true;
    const bool is_literal = !strpbrk (line, "$\\");
    strsep (&line, " \t");
    for (char *name; (name = strsep (&line, " \t"));) {
        if (*name && !strchr (name, '$') && fnmatch ("*.d", name, 0) != 0)
            text_push (to, name);
    }
    return is_literal;
}

static bool may_set_shell (const char *bytes, size_t size)
{
    return memmem (bytes, size, "SHELL", strlen ("SHELL")) ||
           memmem (bytes, size, "eval", strlen ("eval"));
}

/* A makefile may be a pipe, which only make may read. */
static FILE *open_makefile (const char *name)
{
    char input[NAME_SIZE];
    struct stat status;
    if (!strcmp (name, "-") || !strcmp (name, "/dev/stdin"))
        name = path_of_parent ("fd/0", input);
    return stat (name, &status) == 0 && S_ISREG (status.st_mode) ? fopen (name, "re") : NULL;
}

bool make_guess_shell (const make_process *of, text *to)
{
    static const char *const names[] = {"GNUmakefile", "makefile", "Makefile", NULL};
    text files = {0};
    char *line = NULL;
    size_t room = 0, at = 0;
    const char *flags = getenv ("MAKEFLAGS");
    bool is_unset = of->arguments.size &&
                    !may_set_shell (of->arguments.bytes, of->arguments.size) &&
                    !getenv ("MAKEFILES") && !(flags && strstr (flags, "--eval"));
    text_add (&files, of->makefiles.size ? of->makefiles.bytes : "", of->makefiles.size);
    for (const char *const *name = names; *name && !files.size; name++) {
        if (access (*name, F_OK) == 0)
            text_push (&files, *name);
    }
    for (int n = 0; at < files.size && n < MAKEFILES_MAX;
         at += strlen (files.bytes + at) + 1, n++) {
        FILE *file = open_makefile (files.bytes + at);
        is_unset &= file != NULL;
        while (file && !to->size && getline (&line, &room, file) > 0) {
            take_shell (line + strspn (line, " "), to);
            is_unset &= !may_set_shell (line, strlen (line));
            is_unset &= take_includes (line + strspn (line, " \t"), &files);
        }
        if (file)
            fclose (file);
    }
    free (line);
    free (files.bytes);
    return is_unset && at == files.size && !files.failed;
}

/* ---- the value of SHELL ----------------------------------------------------------------------- */

bool make_knows_shell (const char *shell)
{
    static const char *const names[] = {"sh", "bash", "ksh", "rksh", "zsh", "ash", "dash", NULL};
    const char *slash = strrchr (shell, '/');
    return pxi_names_find (names, slash ? slash + 1 : shell) >= 0;
}

size_t make_split_shell (const char *shell, text *to)
{
    size_t n = 0;
    for (const char *at = shell; *(at += strspn (at, " \t")); n++) {
        if (!n && at[strspn (at, SHELL_NAME)] == '=') {
            text_push (to, "env");
            n++;
        }
        for (bool is_quoted = false; *at && (is_quoted || !strchr (" \t", *at)); at++) {
            if (*at == '\'')
                is_quoted = !is_quoted;
            else
                text_add (to, at += *at == '\\' && !is_quoted && at[1], 1);
        }
        text_push (to, "");
    }
    return n;
}

/* ---- recipes and flags ------------------------------------------------------------------------ */

void make_strip_prefixes (char *recipe)
{
    char *to = recipe;
    for (const char *at = recipe; *at;) {
        const char next = *to++ = *at++;
        if (next == '\\' && *at)
            *to++ = *at++;
        else if (next == '\n')
            at += strspn (at, " \t@-+");
    }
    *to = '\0';
}

/* Releases before 4.2 call the option --jobserver-fds. Since 4.4, its value may name a FIFO instead. */
bool make_has_passed_jobserver (void)
{
    struct stat status;
    char *end;
    const char *flags = getenv ("MAKEFLAGS"),
               *option = flags ? strstr (flags, "--jobserver-") : NULL;
    for (; option; option = strstr (option + 1, "--jobserver-")) {
        const char *value = strchrnul (option, '=');
        long fd = strtol (value + (*value != '\0'), &end, 10);
        if (*end == ',' && fd > STDERR_FILENO && fstat ((int)fd, &status) == 0 &&
            S_ISFIFO (status.st_mode))
            return true;
    }
    return false;
}

void make_add_flags (text *to)
{
    text word = {0};
    const char *at = getenv ("MAKEFLAGS");
    text_put (to, at ? "MAKEFLAGS=" : "");
    while (at && *at && !word.failed) {
        const size_t size = flag_size (at), name = pxi_min (strcspn (at, ":+?= "), size);
        const char *value = memchr (at, '=', size);
        word.size = 0;
        text_add (&word, at, name);
        if (value)
            text_add (&word, value, size - (size_t)(value - at));
        if (!word.failed && !(value && pxi_variable_is_secret (word.bytes)))
            text_add (to, at, size);
        at += size;
    }
    to->failed |= word.failed;
    free (word.bytes);
}
