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
    cr_expect_eq (text_lines (&text, 10), 10 + 5 + 6);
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

static void expect_shown (uint32_t n_lines, uint32_t n_columns, const char *expected)
{
    cr_redirect_stdout ();
    text_fit (&text, n_lines, n_columns, 0, "");
    fflush (stdout);
    cr_expect_stdout_eq_str (expected);
    text_free (&text);
}

Test (top, shortens_names_by_their_width_and_keeps_numbers)
{
    text_section (&text, 1, "JOB\vEMPTY\v>DONE");
    text_row (&text, "計算計算計算-1\v\v1234567890");
    text_row (&text, "a-long-name-2\v\v5");
    expect_shown (9, 20, "JOB             DONE\n計算~算-1 1234567890\na-lo~me-2          5");
}

Test (top, wraps_notes_only_while_no_row_has_to_go)
{
    text_section (&text, 1, "JOB");
    text_row (&text, "a\ffits");
    text_row (&text, "b\fone two three four");
    text_row (&text, "c\fone two three four");
    expect_shown (6, 12, "JOB\na    fits\nb\n  one two\n  three four\nc    one two");
}

Test (top, leaves_room_for_the_reason_of_a_failure)
{
    text_section (&text, 1, "JOB\f");
    text_row (&text, "a-name-that-fills-nearly-the-whole-line\fexit code 3");
    expect_shown (2, 40, "JOB\na-name-that-f~he-whole-line exit code 3");
}
