/* The text of peer-top, in sections: a title, and a row for each thing.
 *
 * A section is a table. In its title and rows, \v separates cells, and \f begins a note after the last cell. A column
 * whose title begins with '>' is aligned right, and is never shortened. A column without any values is left out. A note
 * that does not fit beside its row goes onto indented lines below. If the title ends with \f, the columns leave up to a
 * third of the width for the notes. */
#ifndef TOOLS_PEER_TOP_ROWS_H
#define TOOLS_PEER_TOP_ROWS_H

#include <stdint.h>

enum { SECTIONS_MAX = 20, CELLS_MAX = 12, ROW_SIZE_MAX = 2048 };

struct section {
    char *title; /* NULL = its rows need none */
    char **rows;
    uint32_t n, n_max;
    uint32_t n_least; /* rows that are shown even if there is little room */
};

/* Zeroed at first. */
struct text {
    struct section sections[SECTIONS_MAX];
    uint32_t n;
};

/* Begin a section with this title, or with none if it is empty. The rows that follow belong to it. */
void text_section (struct text *text, uint32_t n_least, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));
/* Add a row. Names come from other peers, so whatever a terminal would obey is shown as '?'. */
void text_row (struct text *text, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
void text_free (struct text *text);

/* Write what fits so many lines and columns, without a newline at the end. Where rows are left out, a line says how
 * many. `first`: rows at the beginning that are not shown; then nothing is left out between. Each line ends
 * with `end`. */
void text_fit (const struct text *text, uint32_t n_lines, uint32_t n_columns, uint32_t first,
               const char *end);
/* Return how many lines all of it has at this width. */
uint32_t text_lines (const struct text *text, uint32_t n_columns);

#endif
