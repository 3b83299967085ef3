/* Reads the start of each source: the dialect of a table, and the names of --header. */
#include "commands/input/state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/input/dialect.h"
#include "commands/input/references.h"

/* Go back to the first byte, and read `n` rows. Return the last one; NULL = none. */
static const char *reread (sources *all, source *from, size_t n, char csv)
{
    char why[PX_WHY_SIZE]; /* an error recurs when the row is read as an input */
    const char *line = NULL;
    from->n_reread = 0;
    from->line = from->n_extra_lines = 0;
    from->csv = csv;
    while (n--) {
        if (reader_next_line (all, from, &line, why) != SOURCES_MORE)
            return NULL;
    }
    return line;
}

static const char *peek (void *context, size_t row, char csv)
{
    sources *all = context;
    return reread (all, all->peeking, row + 1, csv);
}

bool header_detect_dialects (sources *all, char *why)
{
    if (!all->plan.references || all->blocks || all->plan.packets ||
        !(all->plan.csv || all->plan.header))
        return true;
    for (source *from = all->sources; from < all->sources + all->n_sources; from++) {
        char note[PX_WHY_SIZE];
        dialect found = {.plan = &all->plan, .peek = peek, .context = all};
        if (!from->file)
            continue;
        all->peeking = from;
        const bool is_usable = dialect_detect (&found, note);
        all->peeking = NULL;
        if (!is_usable || from->peeked.failed)
            return inputs_fail (why, "%s: %s", from->name,
                                from->peeked.failed ? strerror (ENOMEM) : note);
        reread (all, from, found.n_skipped, found.csv);
        from->n_skipped_lines = from->line + from->n_extra_lines;
        if (*note) {
            pxi_format (why, PX_WHY_SIZE, "%s: %s", from->name, note);
            all->plan.warn (strdup (why));
        }
    }
    return true;
}

/* Names that were typed after ::: need no check, because the user sees them. */
static bool check_names (const sources *all, char *why)
{
    bool is_typed = !sources_is_table (all);
    for (size_t i = 0; i < all->n_sources; i++)
        is_typed &= !all->sources[i].file;
    if (is_typed || !all->plan.references)
        return true;
    const bool is_usable = references_check (all->plan.references, &all->names, why);
    if (is_usable && *why)
        all->plan.warn (strdup (why));
    return is_usable;
}

bool header_read_names (sources *all, char *why)
{
    all->names.items = calloc (all->n_sources, sizeof *all->names.items);
    if (!all->names.items)
        return inputs_fail (why, "%s", strerror (errno));
    for (size_t i = 0; i < all->n_sources; i++) {
        sources_answer answer = reader_next (all, &all->sources[i], &all->names.items[i], why);
        if (answer == SOURCES_END)
            return inputs_fail (
                why, "input source %zu is empty, so it has no header for --header to use", i + 1);
        if (answer == SOURCES_FAILED)
            return false;
        all->names.n++;
    }
    return (!sources_is_table (all) || rows_split (all, &all->names, why)) &&
           check_names (all, why);
}
