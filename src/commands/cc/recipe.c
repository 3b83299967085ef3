#include "commands/cc/recipe.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "base/print.h"
#include "commands/cc/compiler.h"
#include "commands/policy/describe.h"
#include "commands/host/programs.h"
#include "commands/template/shell.h"

static const char *base_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

/* The number is that of a redirection, as in 2>&1. */
static bool is_no_program (const char *word)
{
    return *word == '-' || strchr (word, '=') || !word[strspn (word, "0123456789\n")];
}

void recipe_list_programs (const char *script, text *to)
{
    text word = {0};
    split_word where;
    bool follows = false, is_launched = false;
    for (size_t at = 0; split_next (script, &at, &word, &where) && !word.failed;) {
        if (!program_is_word (script, &word, &where, &follows) && !is_launched)
            continue;
        const char *name = word.bytes + strspn (word.bytes, "\n"); /* of a continued line */
        follows |= !*name;
        if (is_no_program (name))
            continue;
        text_push (to, name);
        is_launched = describe_is_launcher (base_name (name));
    }
    to->failed |= word.failed;
    free (word.bytes);
}

bool recipe_needs_no_slot (const char *script)
{
    static const char *const quick[] = {":",    "[",      "cd",    "chmod", "echo", "else",
                                        "exit", "export", "false", "fi",    "if",   "ln",
                                        "mv",   "printf", "rm",    "rmdir", "set",  "test",
                                        "then", "mkdir",  "touch", "true",  NULL};
    text programs = {0};
    recipe_list_programs (script, &programs);
    bool is_quick = !programs.failed && !strchr (script, '`') && !strstr (script, "$("),
         has_make = false;
    for (const char *program; (program = text_pop (&programs));) {
        is_quick = is_quick && pxi_names_find (quick, program) >= 0;
        has_make = has_make || fnmatch ("?(g)make", base_name (program), FNM_EXTMATCH) == 0;
    }
    free (programs.bytes);
    return is_quick || has_make;
}

/* A descriptor that the command opens itself, as in 3>&1, is no inherited one. */
bool recipe_names_descriptor (const char *script)
{
    for (const char *at = script; (at = strpbrk (at, "<>")); at++) {
        if (at[1] == '&' && at[2] >= '3' && at[2] <= '9' &&
            !strstr (script, (char[]){at[2], '>', '\0'}) &&
            !strstr (script, (char[]){at[2], '<', '\0'}))
            return true;
    }
    return strstr (script, "/dev/tty") || strstr (script, "/dev/fd/");
}

/* A compiler at a relative path may be what the project is building, so nobody may ask it about itself. */
bool recipe_find_compiler (const char *script, text *to)
{
    text word = {0};
    split_word where;
    bool is_first = true;
    for (size_t at = 0, end = 0; split_next (script, &at, &word, &where) && !word.failed;
         end = where.end) {
        if (to->size && strspn (script + end, " \t") < where.begin - end)
            break;
        const char *name = word.bytes + strspn (word.bytes, "\n");
        if (to->size || (compiler_is_named (name) && (*name == '/' || !strchr (name, '/'))))
            text_push (to, name);
        is_first = is_first && to->size;
    }
    to->failed |= word.failed;
    free (word.bytes);
    return is_first && to->size && !strpbrk (script, "$`*?[~{#;&|<>()\n");
}

/* Snakemake begins every command with the same options. */
void recipe_describe (const char *script, char *to, size_t size)
{
    enum { SHOWN_MAX = 40 };
    if (!strncmp (script, "set -", strlen ("set -")) && strpbrk (script, ";\n"))
        script = strpbrk (script, ";\n") + 1;
    script += strspn (script, " \t\n");
    const size_t line = strcspn (script, "\n"), shown = line < SHOWN_MAX ? line : SHOWN_MAX;
    pxi_format (to, size, "'%.*s%s'", (int)shown, script, script[shown] ? "..." : "");
}
