#include "commands/input/columns.h"

#include <errno.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "commands/support/text.h"
#include "commands/template/template.h"

#define BLANKS " \t\r\n"

struct columns {
    regex_t separator;
};

/* Return the expression with tabs for \t, which regcomp () does not know. The caller frees it. */
static char *read_tabs (const char *from)
{
    char *read = malloc (strlen (from) + 1), *to = read;
    for (; read && *from; from++) {
        bool is_escaped = *from == '\\' && from[1];
        from += is_escaped;
        if (is_escaped && *from != 't')
            *to++ = '\\';
        *to++ = is_escaped && *from == 't' ? '\t' : *from;
    }
    if (read)
        *to = '\0';
    return read;
}

static bool compile (columns *made, const char *separator, char *why)
{
    char *read = read_tabs (separator);
    int error = read ? regcomp (&made->separator, read, REG_EXTENDED) : REG_ESPACE;
    free (read);
    if (error) {
        regerror (error, &made->separator, why, PX_WHY_SIZE);
        return false;
    }
    if (regexec (&made->separator, "", 0, NULL, 0) != 0)
        return true;
    regfree (&made->separator);
    snprintf (why, PX_WHY_SIZE,
              "the separator matches the empty string; write \\| for a literal |");
    return false;
}

columns *columns_new (const char *separator, char why[PX_WHY_SIZE])
{
    columns *made = calloc (1, sizeof *made);
    if (!made)
        snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
    else if (compile (made, separator, why))
        return made;
    free (made);
    return NULL;
}

void columns_free (columns **of)
{
    if (*of)
        regfree (&(*of)->separator);
    free (*of);
    *of = NULL;
}

static bool add_whole (inputs *to, const char *column, size_t size, char *why)
{
    char *copy = strndup (column, size);
    char **items =
        copy && to->n < COLUMNS_MAX ? reallocarray (to->items, to->n + 1, sizeof *items) : NULL;
    if (items) {
        to->items = items;
        items[to->n++] = copy;
        return true;
    }
    snprintf (why, PX_WHY_SIZE,
              to->n < COLUMNS_MAX ? "out of memory"
                                  : "a row has more than %d columns: check --colsep",
              COLUMNS_MAX);
    free (copy);
    return false;
}

static bool add (inputs *to, const char *column, size_t size, char *why)
{
    while (size && strchr (BLANKS, column[size - 1]))
        size--;
    size_t n_blanks = strspn (column, BLANKS), n = n_blanks < size ? n_blanks : size;
    return add_whole (to, column + n, size - n, why);
}

/* As in RFC 4180: a column that begins with a quote may have any bytes, and two quotes in it are one. */
static bool add_csv (char separator, const char *row, inputs *to, char *why)
{
    text column = {0};
    bool is_whole = true;
    do {
        bool is_quoted = *row == '"';
        column.size = 0;
        for (row += is_quoted; *row && (is_quoted || *row != separator); row++) {
            if (is_quoted && *row == '"' && *++row != '"') {
                is_quoted = false;
                row--;
            } else {
                text_add (&column, row, 1);
            }
        }
        is_whole = column.failed
                       ? !pxi_fail (PX_ENOMEM, why, "out of memory")
                       : add_whole (to, column.size ? column.bytes : "", column.size, why);
    } while (is_whole && *row++);
    free (column.bytes);
    return is_whole;
}

bool columns_add (const columns *by, char csv, const char *row, inputs *to, char why[PX_WHY_SIZE])
{
    regmatch_t found;
    if (csv)
        return add_csv (csv, row, to, why);
    while (by && regexec (&by->separator, row, 1, &found, 0) == 0 && found.rm_eo > found.rm_so) {
        if (!add (to, row, (size_t)found.rm_so, why))
            return false;
        row += found.rm_eo;
    }
    return add (to, row, strlen (row), why);
}

/* Return the form behind a name, "" to "/.", if `place` is "NAME/.}". NULL: it is not this name. */
static const char *form_of (const char *place, const char *name)
{
    static const char *const forms[] = {"", ".", "/", "//", "/."};
    size_t size = strlen (name);
    for (size_t i = 0; size && !strncmp (place, name, size) && i < sizeof forms / sizeof *forms;
         i++) {
        size_t n = strlen (forms[i]);
        if (!strncmp (place + size, forms[i], n) && place[size + n] == '}')
            return forms[i];
    }
    return NULL;
}

/* Add the number for the place that begins behind a brace. Return how long the place is; 0 = it has no name. */
static size_t add_number (text *to, const char *place, const inputs *names)
{
    for (size_t i = 0; i < names->n; i++) {
        const char *form = form_of (place, names->items[i]);
        char number[32];
        if (!form)
            continue;
        text_add (to, number, (size_t)snprintf (number, sizeof number, "{%zu%s}", i + 1, form));
        return strlen (names->items[i]) + strlen (form) + 1;
    }
    return 0;
}

char *header_replace (const char *from, const inputs *names)
{
    text made = {0};
    text_add (&made, "", 0);
    while (*from) {
        size_t size = *from == '{' ? add_number (&made, from + 1, names) : 0;
        if (!size)
            text_add (&made, from, 1);
        from += 1 + size;
    }
    return text_end (&made);
}

char *mark_replace (const char *from, const char *mark)
{
    text made = {0};
    text_add (&made, "", 0);
    while (*from) {
        bool is_mark = !strncmp (from, mark, strlen (mark)), is_braces = !strncmp (from, "{}", 2);
        if (is_mark || is_braces)
            text_put (&made, is_mark ? "{}" : TEMPLATE_BRACES);
        else
            text_add (&made, from, 1);
        from += is_mark ? strlen (mark) : is_braces ? 2 : 1;
    }
    return text_end (&made);
}
