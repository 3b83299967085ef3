#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/cc/recipe.h"
#include "commands/cc/relay.h"

Test (recipe, only_make_and_quick_commands_need_no_slot)
{
    static const char *const without[] = {"mkdir -p a && echo b >&2",
                                          "cd a && /usr/bin/gmake all",
                                          "env A=1 make",
                                          "for d in a b; do \\\n  (cd $d; make); done",
                                          "true; \\\nmake",
                                          "if [ -e a ]; then rm a; fi"};
    static const char *const with[] = {
        "cp a b",           "echo make; sleep 1",  "echo \"$(sort a)\"",
        "echo `sort a`",    "while :; do :; done", "./makefile-lint",
        "echo a | \\\nsort"};
    for (size_t i = 0; i < sizeof without / sizeof *without; i++)
        cr_expect (recipe_needs_no_slot (without[i]), "%s", without[i]);
    for (size_t i = 0; i < sizeof with / sizeof *with; i++)
        cr_expect (!recipe_needs_no_slot (with[i]), "%s", with[i]);
}

Test (recipe, an_inherited_descriptor_is_noticed)
{
    cr_expect (recipe_names_descriptor ("sort a >&3") &&
               recipe_names_descriptor ("read a < /dev/tty"));
    cr_expect (!recipe_names_descriptor ("sort a 2>&1") &&
               !recipe_names_descriptor ("{ sort a >&3; } 3>&1"));
}

Test (recipe, a_compiler_is_alone_only_if_the_shell_adds_nothing)
{
    static const struct {
        const char *script, *words;
        bool is_alone;
    } cases[] = {{"gcc  -DA='b c' -c a.c", "gcc,-DA=b c,-c,a.c,", true},
                 {"gcc -c a.c > log", "gcc,-c,a.c,", false},
                 {"gcc -c $A", "gcc,-c,$A,", false},
                 {"A=1 gcc -c a.c", "gcc,-c,a.c,", false},
                 {"cd a;\\\nccache /usr/bin/g++ -c a.cc && mv a b", "/usr/bin/g++,-c,a.cc,", false},
                 {"./cc -c a.c", "", false}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        text words = {0};
        cr_expect_eq (recipe_find_compiler (cases[i].script, &words), cases[i].is_alone, "%s",
                      cases[i].script);
        for (size_t at = 0; at < words.size; at++)
            words.bytes[at] = (char)(words.bytes[at] ? words.bytes[at] : ',');
        cr_expect_str_eq (words.size ? words.bytes : "", cases[i].words);
        free (words.bytes);
    }
}

Test (relay, a_rerun_is_printed_from_its_first_new_line)
{
    static const char *const cases[][3] = {{"a\nb", "c\nd\n", "d\n"},
                                           {"a\nb", "x\n", "bx\n"},
                                           {"x\n", "a\nbc\n", "x\na\nbc\n"},
                                           {"a\n", "", ""}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char printed[32] = "";
        int ends[2];
        cr_assert (pipe (ends) == 0);
        relay by = {.to = ends[1], .from = -1};
        cr_expect (relay_show (&by, "a\nbc\n", 5));
        for (int part = 0; part < 2; part++)
            cr_expect (relay_print (&by, cases[i][part], strlen (cases[i][part])));
        relay_close (&by);
        cr_expect (read (ends[0], printed, sizeof printed - 1) >= 5);
        cr_expect_str_eq (printed + 5, cases[i][2]);
        close (ends[0]);
        close (ends[1]);
    }
}
