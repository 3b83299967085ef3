#include "commands/input/references.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/print.h"
#include "commands/template/shell.h"
#include "commands/template/template.h"

enum { SHELLS_MAX = 4 }; /* levels of sh -c that are followed */

static void add_name (references *to, const char *name, size_t size, reference_use use)
{
    for (size_t i = 0; i < to->n; i++) {
        reference *known = &to->items[i];
        if (!strncmp (known->name, name, size) && !known->name[size]) {
            known->use = use > known->use ? use : known->use;
            return;
        }
    }
    reference *items = reallocarray (to->items, to->n + 1, sizeof *items);
    to->items = items ? items : to->items;
    if (items && (items[to->n].name = strndup (name, size)))
        items[to->n++].use = use;
    else
        to->failed = true;
}

/* Return true for a name that cannot be a statement or a brace expansion, such as {n++}, {a,b} or {1..3}. */
static bool is_plain (const char *name, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (isascii (name[i]) && !strchr (SHELL_NAME "-", name[i]))
            return false;
    }
    return !strchr ("-0123456789", *name);
}

void references_add_text (references *to, const char *value, reference_use use)
{
    to->has_positions |= value && to->mark && strstr (value, to->mark);
    for (const char *at = value; at && (at = strchr (at, '{')); at++) {
        const size_t inner = strcspn (at + 1, "{}");
        size_t size = inner;
        /* ${x} belongs to the shell, %{x} to curl, @{x} to git, and {{x}} to templates. */
        if (at[1 + inner] != '}' || (at > value && strchr ("$%@{", at[-1])) ||
            (to->mark && !strncmp (at, to->mark, strlen (to->mark))) ||
            (to->is_plus && !strncmp (at, "{slot}", 6)))
            continue;
        while (size && strchr ("/.", at[size]))
            size--;
        const bool is_code =
            use == REFERENCE_OUTPUT
                ? memchr (at, ',', inner) || memmem (at, inner, "..", 2)
                : !is_plain (at + 1, size) || !template_is_in_name (value, at, inner + 2, false);
        if (template_is_input (at, to->is_plus))
            to->has_positions = true;
        else if (size > strspn (at + 1, "0#%"))
            add_name (to, at + 1, size, is_code ? REFERENCE_CODE : use);
    }
}

static bool is_program (const char *word, const char *const *names)
{
    const char *slash = strrchr (word, '/');
    while (*names && strcmp (slash ? slash + 1 : word, *names))
        names++;
    return *names;
}

/* The context that the previous words of a command give to the next one. */
typedef struct word_context {
    unsigned depth;
    bool has_shell, is_script;
    bool has_filter; /* a program for which {print} or {id} is a complete script */
} word_context;

static void add_script (references *to, const char *script, unsigned depth);

static void add_word (references *to, const char *word, word_context *after)
{
    static const char *const shells[] = {"sh", "bash", "dash", "ksh", "zsh", NULL};
    static const char *const filters[] = {"awk", "gawk", "mawk", "nawk", "sed",
                                          "jq",  "yq",   "perl", NULL};
    const char last = *word ? word[strlen (word) - 1] : '\0';
    if (after->is_script && after->depth < SHELLS_MAX)
        add_script (to, word, after->depth + 1);
    else
        references_add_text (
            to, word, after->has_filter && last == '}' ? REFERENCE_CODE : REFERENCE_ARGUMENT);
    after->is_script = after->has_shell && *word == '-' && last == 'c';
    after->has_shell = is_program (word, shells) || (after->has_shell && *word == '-');
    after->has_filter |= is_program (word, filters);
}

static void add_script (references *to, const char *script, unsigned depth)
{
    text word = {0};
    split_word where;
    word_context after = {.depth = depth};
    const char *document = strstr (script, "<<"); /* a here-document may be in any language */
    const size_t end = document ? (size_t)(strchrnul (document, '\n') - script) : strlen (script);
    references_add_text (to, script, REFERENCE_CODE); /* a name may contain blanks */
    for (size_t at = 0; split_next (script, &at, &word, &where) && where.begin < end;) {
        if (word.size && split_redirections (script, &where))
            references_add_text (to, word.bytes, REFERENCE_OUTPUT);
        else if (word.size)
            add_word (to, word.bytes, &after);
    }
    to->failed |= word.failed;
    free (word.bytes);
}

void references_add_command (references *to, const char *const *words, size_t n_words)
{
    word_context after = {.is_script = n_words == 1};
    for (size_t i = 0; i < n_words; i++)
        add_word (to, words[i], &after);
}

/* Return the length of the blank at `at`. Spreadsheets also have no-break spaces. */
static size_t blank_size (const char *at)
{
    return isspace ((unsigned char)*at) ? 1 : !strncmp (at, "\xC2\xA0", 2) ? 2 : 0;
}

static const char *skip_blanks (const char *at)
{
    while (blank_size (at))
        at += blank_size (at);
    return at;
}

/* Return `name` itself if it is a cell, or else a cell that equals it apart from blanks; NULL = none. */
static const char *find_cell (const inputs *row, const char *name, bool ignores_case)
{
    const char *found = NULL;
    const size_t size = strlen (name);
    for (size_t i = 0; i < row->n; i++) {
        const char *cell = skip_blanks (row->items[i]);
        /* A name may itself end like a modifier, as "No." does. */
        if (!strncmp (row->items[i], name, size) &&
            !row->items[i][size + strspn (row->items[i] + size, "/.")])
            return name;
        if (!(ignores_case ? strncasecmp : strncmp) (cell, name, size) &&
            !*skip_blanks (cell + size))
            found = row->items[i];
    }
    return found;
}

size_t references_count (const references *all, const inputs *row)
{
    size_t n = 0;
    for (size_t i = 0; i < all->n; i++)
        n += find_cell (row, all->items[i].name, false) != NULL;
    return n;
}

const reference *references_missing (const references *all, const inputs *header)
{
    const reference *found = NULL;
    for (size_t i = 0; i < all->n; i++) {
        const reference *one = &all->items[i];
        if (one->use > (found ? found->use : REFERENCE_CODE) &&
            !find_cell (header, one->name, false))
            found = one;
    }
    return found;
}

bool references_check (const references *all, const inputs *header, char why[PX_WHY_SIZE])
{
    const bool uses_table = all->has_positions || references_count (all, header);
    *why = '\0';
    for (size_t i = 0; i < all->n; i++) {
        const reference *one = &all->items[i];
        const char *cell = find_cell (header, one->name, one->use != REFERENCE_CODE || !uses_table);
        if (!cell || cell == one->name)
            continue;
        pxi_format (why, PX_WHY_SIZE,
                    "{%s} is not a column, but {%s} is. Case and blanks matter: correct the "
                    "command or the header",
                    one->name, cell);
        if (one->use != REFERENCE_CODE || find_cell (header, one->name, false))
            return false;
    }
    const reference *missing = references_missing (all, header);
    if (!missing)
        return true;
    const bool is_text = uses_table && missing->use != REFERENCE_OUTPUT;
    pxi_printer to = {why, PX_WHY_SIZE, 0};
    pxi_print (&to, "{%s} is not a column%s. The header has", missing->name,
               is_text ? ", so it is passed as literal text"
                       : ": check the name, and the table's first line and separator");
    for (size_t i = 0; i < header->n; i++)
        pxi_print (&to, " {%s}", header->items[i]);
    return is_text;
}

char *references_warn_without_header (const references *all)
{
    char *warning;
    const reference *missing = references_missing (all, &(inputs){0});
    return missing && asprintf (&warning,
                                "{%s} is passed as literal text, because the columns have no "
                                "names. If the first line names them, add --header : or else write "
                                "{1}, {2} and so on",
                                missing->name) >= 0
               ? warning
               : NULL;
}

void references_fini (references *all)
{
    while (all->n)
        free (all->items[--all->n].name);
    free (all->items);
    all->items = NULL;
}
