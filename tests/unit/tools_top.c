/* The text of peer-top. */
#include <criterion/criterion.h>
#include <criterion/redirect.h>
#include <stdio.h>

#include "peer-top/rows.h"

static struct text text;

static void add_section (const char *title, uint32_t n_least, int n)
{
    text_section (&text, n_least, "%s", title);
    for (int i = 0; i < n; i++)
        text_row (&text, "%s %d", title, i);
}

Test (top, leaves_out_rows_that_do_not_fit_and_says_how_many)
{
    add_section ("a", 2, 9);
    add_section ("none", 2, 0);
    add_section ("b", 1, 3);
    add_section ("c", 0, 4);
    cr_expect_eq (text_lines (&text), 10 + 5 + 6);
    cr_redirect_stdout ();
    text_fit (&text, 12, 10, 0, "$");
    fflush (stdout);
    cr_expect_stdout_eq_str (
        "a$\na 0$\na 1$\na 2$\n... 6 more$\n$\nb$\nb 0$\n... 2 more$\n$\nc$\n... 4 more$");
    text_free (&text);
}

Test (top, shows_what_a_terminal_would_obey)
{
    text_section (&text, 0, "t");
    text_row (&text, "%s", "red \033[31m\nnext\tword \xff  ");
    cr_expect_str_eq (text.sections[0].rows[0], "red ?[31m next word ?");
    text_free (&text);
}
