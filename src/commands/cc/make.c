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
#include "base/number.h"
#include "base/print.h"
#include "base/secrets.h"

enum {
    MAKEFILES_MAX = 16 /* that are searched, since each recipe pays for that */,
    NAME_SIZE = 48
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
    return !strcmp (name + (*name == 'g'), "make\n");
}

bool make_shares_output (void)
{
    char path[NAME_SIZE];
    struct stat own, parents;
    return fstat (STDOUT_FILENO, &own) != 0 ||
           stat (path_of_parent ("fd/1", path), &parents) != 0 ||
           (own.st_dev == parents.st_dev && own.st_ino == parents.st_ino);
}

/* ---- the shell of a makefile ------------------------------------------------------------------ */

/* Add the values of -f, or else the default name. */
static void list_makefiles (text *to)
{
    static const char *const names[] = {"GNUmakefile", "makefile", "Makefile"};
    char path[NAME_SIZE], *word = NULL;
    size_t room = 0;
    bool is_next = false;
    FILE *words = fopen (path_of_parent ("cmdline", path), "re");
    while (words && getdelim (&word, &room, '\0', words) > 0) {
        if (is_next)
            text_push (to, word);
        else if (fnmatch ("-@(f?|-?(make)file=)*", word, FNM_EXTMATCH) == 0)
            text_push (to, word[1] == 'f' ? word + 2 : strchr (word, '=') + 1);
        is_next = fnmatch ("-@(*([a-z])f|-?(make)file)", word, FNM_EXTMATCH) == 0;
    }
    if (words)
        fclose (words);
    free (word);
    for (size_t i = 0; i < sizeof names / sizeof *names && !to->size; i++) {
        if (access (names[i], F_OK) == 0)
            text_push (to, names[i]);
    }
}

/* Return what follows a keyword and its blanks; NULL = the line does not begin with it. */
static char *after (char *line, const char *keyword)
{
    size_t size = strlen (keyword);
    return strncmp (line, keyword, size) ? NULL : line + size + strspn (line + size, " \t");
}

/* Only the usual shells count: any other program may be a wrapper of peer-sh. */
static void take_shell (char *line, text *to)
{
    char *rest = after (line, "export ");
    rest = after (rest ? rest : line, "SHELL");
    if (!rest || *(rest += strspn (rest, ":")) != '=')
        return;
    rest[strcspn (rest, "#\r\n")] = '\0';
    rest += 1 + strspn (rest + 1, " \t");
    if (strchr (rest, '$'))
        text_put (to, strstr (rest, "bash") || strstr (rest, "BASH") ? "bash" : "");
    else if (fnmatch ("?(*([! ])/)?(env+( ))?(ba|da|k|z)sh?([ \t]*)", rest, FNM_EXTMATCH) == 0)
        text_put (to, rest);
}

/* Dependency files are many, and set no shell. */
static void take_includes (char *line, text *to)
{
    char *rest = after (line + (*line == '-' || *line == 's'), "include ");
    for (char *name; (name = strsep (&rest, " \t\r\n"));) {
        if (*name && !strchr (name, '$') && fnmatch ("*.d", name, 0) != 0)
            text_push (to, name);
    }
}

/* A makefile may be a pipe, which only make may read. */
void make_find_shell (text *to)
{
    text files = {0};
    struct stat status;
    char *line = NULL;
    size_t room = 0;
    list_makefiles (&files);
    for (size_t at = 0, n = 0; at < files.size && n < MAKEFILES_MAX && !to->size;
         at += strlen (files.bytes + at) + 1, n++) {
        const char *name = files.bytes + at;
        FILE *file =
            stat (name, &status) == 0 && S_ISREG (status.st_mode) ? fopen (name, "re") : NULL;
        while (file && !to->size && getline (&line, &room, file) > 0) {
            take_shell (line + strspn (line, " "), to);
            take_includes (line + strspn (line, " "), &files);
        }
        if (file)
            fclose (file);
    }
    free (line);
    free (files.bytes);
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

/* Blanks separate the words, except after a backslash. */
void make_add_flags (text *to)
{
    text word = {0};
    const char *at = getenv ("MAKEFLAGS");
    text_put (to, at ? "MAKEFLAGS=" : "");
    while (at && *at && !word.failed) {
        size_t size = 0;
        while (at[size] && at[size] != ' ')
            size += at[size] == '\\' && at[size + 1] ? 2 : 1;
        size += at[size] == ' ';
        const size_t name = pxi_min (strcspn (at, ":+?= "), size);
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
