/* If there are more rows than lines, each section first gets the rows that it needs least, and then the sections in
 * their order get what is left. Notes are wrapped only as long as lines remain after that. */
#include "peer-top/rows.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "wire/text.h"

enum { WIDTH_MIN = 4 /* of a shortened column */, INDENT = 2 };

/* Text from elsewhere stays text: newlines and tabs, too. */
static char *clean (const char *from)
{
    size_t size = strlen (from);
    char *to = malloc (size + 1);
    if (!to)
        return NULL;
    for (char *end = to;;) {
        const size_t n = strcspn (from, "\v\f");
        end += pxi_text_clean (end, n, from, n);
        if (!(*end++ = from[n]))
            break;
        from += n + 1;
    }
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

/* ---- widths ---------------------------------------------------------------------------------- */

/* Valid UTF-8 text. */
struct span {
    const char *at;
    size_t size;
};

/* Remove the first character, and return its width. wcwidth () would need a locale. Beyond the alphabets and
 * punctuation, everything counts as wide: that may misalign a rare symbol, but never makes a line too long. */
static uint32_t take_character (struct span *from)
{
    const unsigned char first = (unsigned char)*from->at;
    const size_t size = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    int code = first & 0x7f >> size;
    for (size_t i = 1; i < size; i++)
        code = code << 6 | (from->at[i] & 0x3f);
    *from = (struct span){from->at + size, from->size - size};
    if (code >= 0x300 && code < 0x370) /* combining accents */
        return 0;
    return code < 0x1100 || (code >= 0x1200 && code < 0x2300) ? 1 : 2;
}

static uint32_t width_of (struct span text)
{
    uint32_t width = 0;
    while (text.size)
        width += take_character (&text);
    return width;
}

/* Return the longest beginning that has at most this width. */
static struct span head_of (struct span text, uint32_t width)
{
    struct span head = {text.at, 0};
    for (uint32_t used = 0; text.size && (used += take_character (&text)) <= width;)
        head.size = (size_t)(text.at - head.at);
    return head;
}

struct row {
    struct span cells[CELLS_MAX], note;
    uint32_t n;
};

static struct row split (const char *at)
{
    struct row row = {.n = 0};
    do {
        row.cells[row.n] = (struct span){at, strcspn (at, "\v\f")};
        at += row.cells[row.n++].size;
    } while (row.n < CELLS_MAX && *at == '\v' && *++at);
    at += *at == '\f';
    row.note = (struct span){at, strcspn (at, "\v\f")};
    return row;
}

struct layout {
    struct row title;
    uint32_t widths[CELLS_MAX]; /* 0 = the column is left out */
    bool is_right[CELLS_MAX];
    uint32_t gap;
};

/* Narrow the gaps, and then the widest text column, until the table fits. */
static void shrink (struct layout *layout, uint32_t n_columns)
{
    for (;; layout->gap = 1) {
        uint32_t sum = 0, least = WIDTH_MIN, *widest = &least;
        for (uint32_t i = 0; i < CELLS_MAX; i++) {
            sum += layout->widths[i] ? layout->widths[i] + layout->gap : 0;
            if (!layout->is_right[i] && layout->widths[i] > *widest)
                widest = &layout->widths[i];
        }
        if (sum <= n_columns + layout->gap || (layout->gap == 1 && widest == &least))
            return;
        *widest -= layout->gap == 1;
    }
}

static struct layout lay_out (const struct section *section, uint32_t n_columns)
{
    struct layout layout = {.title = split (section->title ? section->title : ""), .gap = 2};
    const bool reserves = section->title && strchr (section->title, '\f');
    uint32_t reserved = 0;
    for (uint32_t k = 0; k < section->n; k++) {
        const struct row row = split (section->rows[k]);
        if (reserves && width_of (row.note) + layout.gap > reserved)
            reserved = width_of (row.note) + layout.gap;
        for (uint32_t i = 0; i < row.n; i++) {
            const uint32_t width = width_of (row.cells[i]);
            layout.widths[i] = width > layout.widths[i] ? width : layout.widths[i];
        }
    }
    for (uint32_t i = 0; i < layout.title.n; i++) {
        struct span *name = &layout.title.cells[i];
        if ((layout.is_right[i] = *name->at == '>'))
            take_character (name);
        if (layout.widths[i] && name->size > layout.widths[i])
            layout.widths[i] = (uint32_t)name->size;
    }
    shrink (&layout, n_columns - (reserved < n_columns / 3 ? reserved : n_columns / 3));
    return layout;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Lines on their way to the terminal. */
struct writer {
    uint32_t first, n_lines, n_columns; /* the visible part */
    uint32_t n_spare;                   /* lines that notes may still take */
    const char *end;
    uint32_t line, column; /* of the cursor; lines count from 1 */
};

static bool is_visible (const struct writer *to)
{
    return to->line > to->first && to->line - to->first <= to->n_lines;
}

static void begin_line (struct writer *to)
{
    const bool follows = is_visible (to);
    to->line++;
    to->column = 0;
    if (follows && is_visible (to))
        printf ("%s\n", to->end);
}

/* Write as much of the text as fits, beginning at a column that is not left of the cursor. */
static void put (struct writer *to, uint32_t column, struct span text)
{
    if (column >= to->n_columns || !text.size)
        return;
    text = head_of (text, to->n_columns - column);
    if (is_visible (to))
        printf ("%*s%.*s", (int)(column - to->column), "", (int)text.size, text.at);
    to->column = column + width_of (text);
}

/* Names often differ only at their ends, so a '~' replaces the middle. */
static void put_shortened (struct writer *to, uint32_t column, struct span text, uint32_t width)
{
    put (to, column, head_of (text, width / 2));
    put (to, to->column, (struct span){"~", 1});
    for (uint32_t left = width_of (text); left > (width - 1) / 2;)
        left -= take_character (&text);
    put (to, to->column, text);
}

static void put_note (struct writer *to, uint32_t column, struct span note)
{
    const uint32_t width = to->n_columns > INDENT + 2 ? to->n_columns - INDENT : 2;
    if (to->column && (!to->n_spare || column + width_of (note) <= to->n_columns)) {
        put (to, column, note);
        return;
    }
    for (bool is_new = to->column; note.size && to->n_spare >= is_new; is_new = true) {
        struct span part = head_of (note, width);
        const char *blank = part.size < note.size ? memrchr (part.at + 1, ' ', part.size) : NULL;
        part.size = blank ? (size_t)(blank - part.at) : part.size;
        to->n_spare -= is_new;
        if (is_new)
            begin_line (to);
        put (to, INDENT, part);
        part.size += blank != NULL;
        note = (struct span){note.at + part.size, note.size - part.size};
    }
}

static void write_row (struct writer *to, const struct layout *layout, struct row row)
{
    uint32_t column = 0;
    begin_line (to);
    for (uint32_t i = 0; i < row.n; i++) {
        const uint32_t room = layout->widths[i], width = width_of (row.cells[i]);
        if (!room)
            continue;
        if (width > room)
            put_shortened (to, column, row.cells[i], room);
        else
            put (to, column + (layout->is_right[i] ? room - width : 0), row.cells[i]);
        column += room + layout->gap;
    }
    put_note (to, column, row.note);
}

static void write_section (struct writer *to, const struct text *text, uint32_t i, uint32_t n_rows)
{
    const struct section *from = &text->sections[i];
    const struct layout layout = lay_out (from, to->n_columns);
    if (!from->n)
        return;
    if (from->title && i > 0)
        begin_line (to);
    if (from->title)
        write_row (to, &layout, layout.title);
    for (uint32_t k = 0; k < n_rows; k++)
        write_row (to, &layout, split (from->rows[k]));
    if (n_rows < from->n) {
        char more[32];
        snprintf (more, sizeof more, "... %u more", from->n - n_rows);
        begin_line (to);
        put (to, 0, (struct span){more, strlen (more)});
    }
}

uint32_t text_lines (const struct text *text, uint32_t n_columns)
{
    struct writer to = {.n_columns = n_columns, .n_spare = UINT32_MAX, .end = ""};
    for (uint32_t i = 0; i < text->n; i++)
        write_section (&to, text, i, text->sections[i].n);
    return to.line;
}

/* Decide how many rows of each section are shown, and return the lines that remain. The line that says how many rows
 * are missing needs room, too. */
static uint32_t divide (const struct text *text, uint32_t n_lines, uint32_t *n_rows)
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
    return left;
}

void text_fit (const struct text *text, uint32_t n_lines, uint32_t n_columns, uint32_t first,
               const char *end)
{
    struct writer to = {.n_lines = n_lines, .n_columns = n_columns, .first = first, .end = end};
    uint32_t n_rows[SECTIONS_MAX];
    to.n_spare = divide (text, first ? UINT32_MAX / 2 : n_lines, n_rows);
    for (uint32_t i = 0; i < text->n; i++)
        write_section (&to, text, i, n_rows[i]);
    fputs (end, stdout);
}
