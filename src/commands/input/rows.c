/* Treats a combination as the row of a table: splits it into columns, and checks their number. */
#include "commands/input/state.h"

#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/input/columns.h"

bool rows_split (const sources *all, inputs *rows, char *why)
{
    inputs made = {0};
    bool is_whole = true;
    for (size_t i = 0; i < rows->n && is_whole; i++)
        is_whole = columns_add (all->plan.columns, all->sources[i % all->n_sources].csv,
                                rows->items[i], &made, why);
    inputs_free (rows);
    *rows = made;
    return is_whole;
}

bool rows_is_skipped (const sources *all, char *const *items, size_t n)
{
    while (n && !items[n - 1][strspn (items[n - 1], " \t\r\n")])
        n--;
    return all->plan.skips_blank && !n;
}

void sources_need_columns (sources *all, size_t n)
{
    size_t take = all->plan.take ? all->plan.take : 1;
    if (sources_is_table (all))
        all->n_columns = pxi_max (all->n_columns, (n + take - 1) / take);
}

bool rows_check (const sources *all, char *why)
{
    inputs row = {0};
    if (all->n_columns <= all->n_sources)
        return true;
    bool is_split = product_add_current (all, &row, why) && rows_split (all, &row, why);
    size_t n = row.n;
    bool is_enough = is_split && (n >= all->n_columns || rows_is_skipped (all, row.items, n));
    inputs_free (&row);
    if (is_enough || !is_split)
        return is_enough;
    pxi_printer to = {why, PX_WHY_SIZE, 0};
    for (const group *in = all->groups; in < all->groups + all->n_groups; in++) {
        for (const source *from = in->sources; from < in->sources + in->n_sources; from++) {
            uint64_t line =
                in->ended ? in->at + 1 + from->n_skipped_lines + all->plan.header : from->line;
            pxi_print (&to, "%s%s, %s %llu", from == all->sources ? "" : " with ",
                       from->name ? from->name : ":::", from->name ? "line" : "input",
                       (unsigned long long)line);
        }
    }
    pxi_print (
        &to,
        ": the row has %zu column%s, but the command uses column %zu. Check the row and --colsep",
        n, n == 1 ? "" : "s", all->n_columns);
    return false;
}
