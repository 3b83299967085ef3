#include "commands/protocol/absolute.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/prng.h"
#include "commands/protocol/programs.h"
#include "commands/protocol/variables.h"

typedef struct visitor {
    char *const *environment;
    absolute_fn *visit;
    void *context;
} visitor;

size_t absolute_folder (const char *path, char folder[PATH_MAX],
                        char identity[ABSOLUTE_IDENTITY_SIZE + 1])
{
    struct stat status = {0};
    snprintf (folder, PATH_MAX, "%s", path);
    for (char *slash; stat (folder, &status) != 0 || !S_ISDIR (status.st_mode); *slash = '\0') {
        if (!(slash = strrchr (folder, '/')))
            break;
    }
    size_t size = strlen (folder);
    while (size && folder[size - 1] == '/')
        folder[--size] = '\0';
    snprintf (identity, ABSOLUTE_IDENTITY_SIZE + 1, "%016llx",
              (unsigned long long)pxi_mix64 (pxi_mix64 (status.st_dev) ^ status.st_ino));
    return size;
}

/* Return the size of NAME= or --name= at the beginning of a word; 0 = there is none. */
static size_t name_size (const char *word)
{
    size_t size = strspn (word, SHELL_NAME "-");
    return size && word[size] == '=' ? size + 1 : 0;
}

/* Return true if the script may give the variable another value. */
static bool is_assigned (const char *script, const char *name, size_t size)
{
    const char *end = script + strlen (script);
    for (const char *at = script; (at = memmem (at, (size_t)(end - at), name, size)); at += size) {
        bool is_part =
            (at > script && strchr (SHELL_NAME "${", at[-1])) || strspn (at, SHELL_NAME) > size;
        if (!is_part)
            return true;
    }
    return false;
}

/* Write the path that a word of a script is. `written` is how it stands there. False: it is no absolute path. */
static bool expand (const visitor *by, const char *script, const char *written, const char *word,
                    char path[PATH_MAX])
{
    const char *value = "", *name = word + 1;
    if (*written == '~' && (!*name || *name == '/')) {
        value = variables_get (by->environment, "HOME", strlen ("HOME"));
        word = name;
    } else if (written[*written == '"'] == '$') {
        bool has_braces = *name == '{';
        size_t size = strspn (name += has_braces, SHELL_NAME);
        bool is_known =
            size && (!has_braces || name[size] == '}') && !is_assigned (script, name, size);
        value = is_known ? variables_get (by->environment, name, size) : NULL;
        if (!value || variable_is_of_host (value - 1 - size) || strchr (value, ':'))
            return false;
        word = name + size + has_braces;
    }
    return value && snprintf (path, PATH_MAX, "%s%s", value, word) < PATH_MAX && *path == '/';
}

static void visit_script (const visitor *by, const char *script, text *to)
{
    text word = {0};
    split_word where;
    char path[PATH_MAX];
    size_t done = 0;
    bool follows = false;
    const char *document = strstr (script, "<<"); /* what stands there is text */
    for (size_t at = 0; split_next (script, &at, &word, &where);) {
        size_t begin = where.begin + name_size (script + where.begin);
        bool is_program = program_is_word (script, &word, &where, &follows) && !follows;
        if (is_program || (document && script + begin > document + strcspn (document, "\n")) ||
            !expand (by, script, script + begin, word.bytes + begin - where.begin, path))
            continue;
        const char *root = by->visit (
            by->context, &(absolute_word){path, split_redirections (script, &where) ? script : NULL,
                                          word.bytes});
        if (!root)
            continue;
        text_add (to, script + done, begin - done);
        shell_add (to, SHELL_BARE, root);
        text_put (to, script[begin] == '~' ? "\"$HOME\"" : "");
        done = begin + (script[begin] == '~');
    }
    text_push (to, script + done);
    free (word.bytes);
}

void absolute_visit (char *const *words, char *const *environment, absolute_fn *visit,
                     void *context, text *to)
{
    const visitor by = {environment, visit, context};
    const char *script = program_script ((const char *const *)words);
    for (size_t i = 0; words[i]; i++) {
        const char *word = words[i], *path = word + name_size (word);
        if (word == script) {
            visit_script (&by, script, to);
            continue;
        }
        /* behind a script stands its name, $0 */
        bool is_name = !i || (script && words[i - 1] == script);
        const char *root =
            !is_name && *path == '/' ? visit (context, &(absolute_word){.path = path}) : NULL;
        text_add (to, word, (size_t)(path - word));
        text_put (to, root ? root : "");
        text_push (to, path);
    }
}
