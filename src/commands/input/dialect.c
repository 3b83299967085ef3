/* The evidence is the command, not statistics: the header is the row, and the separator the byte, that yield most of
 * the command's {NAME}s. The options win a tie, so a table that already fits its command is never read differently.
 * Rows are skipped only if they are too narrow to be data. What remains ambiguous is an error or a warning. */
#include "commands/input/dialect.h"

#include <ctype.h>
#include <string.h>

#include "base/error.h"
#include "base/print.h"
#include "commands/input/columns.h"
#include "commands/input/references.h"

#define SEPARATORS ",;\t|"

/* One row, split in one way. */
typedef struct candidate {
    size_t row;
    char csv; /* 0 = as --colsep alone splits it */
    size_t n_cells, n_filled, n_named;
    bool misses_name; /* one that is used outside code */
} candidate;

static candidate split (const dialect *of, size_t row, char csv)
{
    char why[PX_WHY_SIZE];
    candidate made = {.row = row, .csv = csv};
    inputs cells = {0};
    const char *line = of->peek (of->context, row, csv);
    if (line && columns_add (of->plan->columns, csv, line, &cells, why)) {
        made.n_cells = cells.n;
        for (size_t i = 0; i < cells.n; i++)
            made.n_filled += cells.items[i][strspn (cells.items[i], " \t")] != '\0';
        made.n_named = references_count (of->plan->references, &cells);
    }
    made.misses_name = references_missing (of->plan->references, &cells);
    inputs_free (&cells);
    return made;
}

static const char *as_option (char separator)
{
    return separator == ',' ? "," : separator == ';' ? "';'" : separator == '|' ? "'|'" : "'\\t'";
}

/* Return the separator that Excel's line "sep=;" declares; 0 = this is another line. */
static char declared_separator (const char *line)
{
    line += *line == '"';
    return !strncmp (line, "sep=", 4) && line[4] && strchr (SEPARATORS ": ", line[4]) &&
                   !line[5 + strspn (line + 5, SEPARATORS "\"")]
               ? line[4]
               : 0;
}

/* Return the semicolon or tab outside quotes in a row whose commas may all be decimal commas; 0 = none. */
static char apparent_separator (const char *line)
{
    char found = 0;
    bool is_quoted = false;
    for (const char *at = line; at && *at; at++) {
        is_quoted ^= *at == '"';
        if (is_quoted)
            continue;
        if (*at == ',' &&
            !(at > line && isdigit ((unsigned char)at[-1]) && isdigit ((unsigned char)at[1])))
            return 0;
        if (*at == '\t' || (*at == ';' && !found))
            found = *at;
    }
    return found;
}

/* Replace `best` if some separator finds more names in this row. */
static void improve (const dialect *of, size_t row, candidate *best)
{
    for (size_t i = 0; i <= strlen (SEPARATORS) && best->n_named < of->plan->references->n; i++) {
        const candidate tried = split (of, row, i ? SEPARATORS[i - 1] : of->csv);
        if (tried.n_named > best->n_named)
            *best = tried;
    }
}

/* Read beyond the first row only if it does not fit the command, because the table may come from a slow pipe. */
static candidate find_header (const dialect *of)
{
    const references *names = of->plan->references;
    candidate best = split (of, of->n_skipped, of->csv);
    improve (of, best.row, &best);
    for (size_t row = best.row + 1; row < DIALECT_ROWS_MAX && (of->csv || of->plan->columns);
         row++) {
        const bool may_be_title = best.n_filled < 2;
        if (best.n_named ? !(best.misses_name && may_be_title)
                         : !best.misses_name && !may_be_title && names->has_positions)
            break;
        improve (of, row, &best);
    }
    return best;
}

static bool has_only_titles_above (const dialect *of, const candidate *header)
{
    size_t row = of->n_skipped;
    while (row < header->row && split (of, row, header->csv).n_filled < header->n_filled)
        row++;
    return row == header->row;
}

/* Without names there is only the shape of the first rows to go by. */
static bool check_unnamed (dialect *of, bool may_choose, char *why)
{
    const char other =
        may_choose ? apparent_separator (of->peek (of->context, of->n_skipped, of->csv)) : 0;
    if (!of->plan->header)
        return !other || !pxi_fail (PX_EINVAL, why,
                                    "the columns seem to be separated by %s. If so, add --colsep "
                                    "%s; if they are separated by commas, add --colsep ,",
                                    other == ';' ? "semicolons" : "tabs", as_option (other));
    of->csv = other ? other : of->csv;
    if (split (of, of->n_skipped, of->csv).n_filled > 1)
        return true;
    candidate next = split (of, of->n_skipped + 1, of->csv);
    while (next.n_cells && !next.n_filled && next.row < DIALECT_ROWS_MAX)
        next = split (of, next.row + 1, of->csv);
    if (next.n_filled > 1 ||
        (may_choose && apparent_separator (of->peek (of->context, next.row, of->csv))))
        pxi_format (
            why, PX_WHY_SIZE,
            "row %zu looks like a title, but is used as the header, so row %zu is treated as data. "
            "To have the title skipped, refer to columns by name in the command, as in {NAME}",
            of->n_skipped + 1, next.row + 1);
    return true;
}

bool dialect_detect (dialect *of, char why[PX_WHY_SIZE])
{
    const sources_plan *plan = of->plan;
    const char *line = of->peek (of->context, 0, plan->csv);
    const char declared = line && (plan->csv || plan->columns) ? declared_separator (line) : 0;
    const bool may_choose = plan->detects_separator && !declared;
    *why = '\0';
    of->csv = declared && plan->detects_separator ? declared : plan->csv;
    of->n_skipped = declared != 0;
    candidate first = split (of, of->n_skipped, of->csv);
    while (plan->csv && first.n_cells && !first.n_filled && first.row < DIALECT_ROWS_MAX &&
           plan->header)
        first = split (of, ++of->n_skipped, of->csv);
    const candidate header = find_header (of);
    const bool is_reachable = has_only_titles_above (of, &header);
    /* One name in code may equal a value by chance. */
    if (!header.n_named || (!is_reachable && header.n_named == 1 && !first.misses_name))
        return check_unnamed (of, may_choose, why);
    if (header.csv != of->csv && !may_choose) {
        pxi_format (why, PX_WHY_SIZE,
                    "row %zu contains the column names that the command uses, but the current "
                    "options do not split that row into columns. Use --csv --colsep %s",
                    header.row + 1, as_option (header.csv));
        return !plan->csv && !plan->columns &&
               !first.misses_name; /* code may split the row itself */
    }
    if (!is_reachable)
        return !pxi_fail (PX_EINVAL, why,
                          "row %zu looks like the header, because it has the column names that the "
                          "command uses, but the rows above it may be data. Remove those rows, or "
                          "make the header the first row",
                          header.row + 1);
    if (header.row > of->n_skipped)
        pxi_format (why, PX_WHY_SIZE, "the header is in row %zu; skipping the title above it",
                    header.row + 1);
    of->csv = header.csv;
    of->n_skipped = header.row;
    return true;
}
