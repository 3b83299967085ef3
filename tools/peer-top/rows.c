/* If there are more rows than lines, each section first gets the rows that it needs least, and then the sections in
 * their order get what is left. */
#include "peer-top/rows.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "wire/text.h"

/* Text from elsewhere stays text: newlines and tabs, too. */
static char *clean (const char *from)
{
    size_t size = strlen (from);
    char *to = malloc (size + 1);
    if (!to)
        return NULL;
    pxi_text_clean (to, size, from, size);
    for (char *at = to; *at; at++) {
        if (*at == '\n' || *at == '\t')
            *at = ' ';
    }
    for (size = strlen (to); size && to[size - 1] == ' ';)
        to[--size] = 0;
    return to;
}

void text_section (struct text *text, uint32_t n_least, const char *format, ...)
{
    char title[ROW_SIZE_MAX];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (title, sizeof title, format, arguments);
    va_end (arguments);
    if (text->n < SECTIONS_MAX)
        text->sections[text->n++] =
            (struct section){.title = *title ? clean (title) : NULL, .n_least = n_least};
}

void text_row (struct text *text, const char *format, ...)
{
    char row[ROW_SIZE_MAX];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (row, sizeof row, format, arguments);
    va_end (arguments);
    struct section *to = &text->sections[text->n - 1];
    if (to->n == to->n_max) {
        uint32_t n_max = to->n_max ? 2 * to->n_max : 16;
        char **larger = realloc (to->rows, n_max * sizeof *larger);
        if (!larger)
            return;
        to->rows = larger;
        to->n_max = n_max;
    }
    to->rows[to->n] = clean (row);
    to->n += to->rows[to->n] != NULL;
}

void text_free (struct text *text)
{
    for (uint32_t i = 0; i < text->n; i++) {
        for (uint32_t k = 0; k < text->sections[i].n; k++)
            free (text->sections[i].rows[k]);
        free (text->sections[i].rows);
        free (text->sections[i].title);
    }
    *text = (struct text){.n = 0};
}

/* A section without rows is not shown. An empty line is before each title but the first. */
static uint32_t lines_around (const struct text *text, uint32_t i)
{
    return text->sections[i].title && text->sections[i].n ? 1 + (i > 0) : 0;
}

uint32_t text_lines (const struct text *text)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < text->n; i++)
        n += lines_around (text, i) + text->sections[i].n;
    return n;
}

/* Lines on their way to the terminal. */
struct writer {
    uint32_t n_left, n_columns, n_skipped; /* lines */
    const char *end;
    bool has_begun;
};

static void write_line (struct writer *to, const char *line)
{
    size_t at = 0, size = strlen (line);
    if (to->n_skipped) {
        to->n_skipped--;
        return;
    }
    if (!to->n_left)
        return;
    to->n_left--;
    for (uint32_t column = 0; at < size && column < to->n_columns; column++) {
        at++;
        while (at < size && ((unsigned char)line[at] & 0xc0) == 0x80) /* the rest of a character */
            at++;
    }
    printf ("%s%.*s%s", to->has_begun ? "\n" : "", (int)at, line, to->end);
    to->has_begun = true;
}

static void write_section (struct writer *to, const struct text *text, uint32_t i, uint32_t n_rows)
{
    const struct section *from = &text->sections[i];
    if (!from->n)
        return;
    if (from->title && i > 0)
        write_line (to, "");
    if (from->title)
        write_line (to, from->title);
    for (uint32_t k = 0; k < n_rows; k++)
        write_line (to, from->rows[k]);
    if (n_rows < from->n) {
        char more[32];
        snprintf (more, sizeof more, "... %u more", from->n - n_rows);
        write_line (to, more);
    }
}

void text_print (const struct text *text)
{
    struct writer to = {.n_left = UINT32_MAX, .n_columns = UINT32_MAX, .end = ""};
    for (uint32_t i = 0; i < text->n; i++)
        write_section (&to, text, i, text->sections[i].n);
    printf ("\n");
}

/* Return how many rows of each section are shown. The line that says how many are not needs room, too. */
static void divide (const struct text *text, uint32_t n_lines, uint32_t *n_rows)
{
    uint32_t left = n_lines;
    for (uint32_t i = 0; i < text->n; i++) {
        const struct section *at = &text->sections[i];
        n_rows[i] = at->n < at->n_least ? at->n : at->n_least;
        uint32_t needed = lines_around (text, i) + n_rows[i] + (n_rows[i] < at->n);
        left -= needed < left ? needed : left;
    }
    for (uint32_t i = 0; i < text->n; i++) {
        uint32_t rest = text->sections[i].n - n_rows[i];
        if (rest && rest <= left + 1) {
            n_rows[i] += rest;
            left -= rest - 1;
        } else if (rest) {
            n_rows[i] += left;
            left = 0;
        }
    }
}

void text_fit (const struct text *text, uint32_t n_lines, uint32_t n_columns, uint32_t first,
               const char *end)
{
    struct writer to = {.n_left = n_lines, .n_columns = n_columns, .n_skipped = first, .end = end};
    uint32_t n_rows[SECTIONS_MAX];
    divide (text, first ? UINT32_MAX / 2 : n_lines, n_rows);
    for (uint32_t i = 0; i < text->n; i++)
        write_section (&to, text, i, n_rows[i]);
}
