#include "commands/cc/includes.h"

#include <string.h>

static const char *skip_blanks (const char *at)
{
    for (const char *end;; at = end + 2) {
        at += strspn (at, " \t");
        end = !strncmp (at, "\\\n", 2) ? at : !strncmp (at, "/*", 2) ? strstr (at + 2, "*/") : NULL;
        if (!end)
            return at;
    }
}

/* Return the size of the name between " or <>, if one begins here. */
static size_t name_size (const char *at)
{
    size_t size = *at == '"' || *at == '<' ? strcspn (at + 1, *at == '"' ? "\"\n" : ">\n") : 0;
    return size && at[1 + size] && at[1 + size] != '\n' ? size : 0;
}

static void add_name (text *to, const char *at)
{
    size_t size = name_size (at);
    if (size) {
        text_add (to, at, size + 1);
        text_push (to, "");
    }
}

/* A macro may stand for a header. A string counts only if it looks like one, since its file leaves this host. */
static void take_defined (text *to, const char *at)
{
    at = skip_blanks (at + strspn (at, SHELL_NAME));
    size_t size = name_size (at);
    const char *dot = size ? memrchr (at, '.', size) : NULL;
    if (*at == '<' ||
        (dot && (dot[1] == 'h' || !strncmp (dot, ".inc", 4) || !strncmp (dot, ".def", 4))))
        add_name (to, at);
}

/* A comment may stand in front of a directive, so any # counts. */
static void take_directives (text *to, const char *source, const char *end)
{
    for (const char *at = source; (at = memchr (at, '#', (size_t)(end - at)));) {
        const char *word = skip_blanks (++at),
                   *rest = skip_blanks (word + strspn (word, SHELL_NAME));
        if (!strncmp (word, "include", strlen ("include")) ||
            !strncmp (word, "import", strlen ("import")) ||
            !strncmp (word, "embed", strlen ("embed")))
            add_name (to, rest);
        else if (!strncmp (word, "define", strlen ("define")))
            take_defined (to, rest);
    }
}

/* __has_include (), and the macros that libraries wrap it in */
static void take_questions (text *to, const char *source, const char *end, const char *word)
{
    for (const char *at = source; (at = memmem (at, (size_t)(end - at), word, strlen (word)));) {
        at = skip_blanks (at + strspn (at, SHELL_NAME));
        if (*at == '(')
            add_name (to, skip_blanks (at + 1));
    }
}

bool includes_find (const char *source, size_t size, text *names)
{
    take_directives (names, source, source + size);
    take_questions (names, source, source + size, "has_include");
    take_questions (names, source, source + size, "HAS_INCLUDE");
    return !memmem (source, size, ".incbin", strlen (".incbin")) &&
           !memmem (source, size, ".include \\\"", strlen (".include \\\""));
}
