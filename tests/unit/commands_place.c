/* The surroundings of commands: their directory, variables and programs. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands/files/origin.h"
#include "commands/host/programs.h"
#include "commands/support/text.h"
#include "emulated.h"
#include "leak.h"

static const char *const VARIABLES[] = {"A=new", "B", "C=a=b\nc", NULL};

static text tell (const command_place *told)
{
    text bytes = {0};
    place_add (&bytes, told);
    cr_assert (bytes.bytes && !bytes.failed);
    return bytes;
}

Test (commands_place, a_place_is_read_as_it_was_told)
{
    static const char *const returns[] = {"{.}.gz", NULL}, *const programs[] = {"sort", "wc", NULL};
    const command_place told = {.folder = "/a b",
                                .mark = "/a b/mark",
                                .from = {.device = 1, .inode = 2},
                                .path = "/opt/bin",
                                .zone = "Europe/Berlin",
                                .zone_rule = "CET-1CEST",
                                .shell = "",
                                .versions = programs,
                                .locales = returns,
                                .environment = VARIABLES,
                                .home = "/home",
                                .returns = returns,
                                .programs = programs,
                                .files = "files",
                                .files_size = 5};
    text bytes = tell (&told);
    command_place read;
    for (size_t size = 0; size < bytes.size; size++)
        cr_expect_not (place_read (bytes.bytes, size, &read), "%zu of %zu bytes", size, bytes.size);
    cr_assert (place_read (bytes.bytes, bytes.size, &read));
    cr_expect_str_eq (read.folder, told.folder);
    cr_expect_str_eq (read.mark, told.mark);
    cr_expect (read.from.device == 1 && read.from.inode == 2);
    cr_expect (!strcmp (read.path, told.path) && !strcmp (read.zone_rule, told.zone_rule));
    for (size_t i = 0; i < 3; i++)
        cr_expect_str_eq (read.environment[i], VARIABLES[i]);
    cr_expect_null (read.environment[3]);
    cr_expect (!strcmp (read.home, "/home") && !strcmp (read.returns[0], "{.}.gz") &&
               !read.returns[1]);
    cr_expect (!strcmp (read.programs[1], "wc") && !read.programs[2]);
    cr_expect (read.files_size == 5 && !memcmp (read.files, "files", 5));
    place_free (&read);
    free (bytes.bytes);
    TEST_NO_LEAKS ();
}

Test (commands_place, another_directory_of_the_same_path_is_known)
{
    struct stat root;
    char why[PX_WHY_SIZE];
    cr_assert_eq (stat ("/", &root), 0);
    const struct {
        command_place place;
        const char *why; /* NULL = it is here */
    } rows[] = {
        {{.folder = "", .mark = "", .home = ""}, NULL},
        {{.folder = "/",
          .mark = "",
          .home = "",
          .from = {.device = root.st_dev, .inode = root.st_ino}},
         NULL},
        {{.folder = "/",
          .mark = "",
          .home = "",
          .from = {.device = root.st_dev, .inode = root.st_ino + 1}},
         "a different directory"},
        {{.folder = "/", .mark = "/proc/self/exe"}, NULL},
        {{.folder = "/", .mark = "/proc/self/none"}, "a different directory"},
        {{.folder = "/proc/self/none", .mark = "", .home = ""}, "/proc/self/none: No such file"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_eq (place_is_here (&rows[i].place, why), rows[i].why == NULL, "row %zu", i);
        cr_expect (!rows[i].why || strstr (why, rows[i].why), "%s", why);
    }
}

static void expect_list (const char *const *list, const char *wanted)
{
    char found[400] = "";
    for (; list && *list; list++)
        strcat (strcat (found, *list), "|");
    cr_expect_str_eq (found, wanted);
}

Test (commands_place, programs_of_a_command_are_found)
{
    skip_if_emulated (); /* the programs in /usr are those of another architecture */
    static const struct {
        const char *words[4], *programs; /* "?" marks a word that is no program on this host */
    } rows[] = {
        {{"sort", "wc"}, "sort|"},
        {{"sort {} | wc -l; no-such-program"}, "sort|wc|no-such-program?|"},
        {{"if A=1 cmp {} && ./sh; then sh -c 'sort'; fi"}, "if?|cmp|./sh?|then?|sh|fi?|"},
        {{"cat <<E\nwc\nE"}, "cat|"},
        {{"sh", "-c", "sort; wc"}, "sh|sort|wc|"},
        {{"grep", "-c", "sort"}, "grep|"},
        {{NULL}, ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        origin made = {0};
        origin_plan plan = {.words = rows[i].words, .n_words = text_count (rows[i].words)};
        cr_assert (origin_open (&made, &plan));
        char found[400] = "";
        for (size_t k = 0; made.place.programs[k]; k++) {
            const bool is_absent = !strcmp (made.place.versions[k], PROGRAM_ABSENT);
            strcat (strcat (found, made.place.programs[k]), is_absent ? "?|" : "|");
        }
        cr_expect_str_eq (found, rows[i].programs);
        origin_close (&made);
    }
}

Test (commands_place, a_host_can_lack_a_program_or_its_interpreter)
{
    skip_if_emulated (); /* the programs in /usr are those of another architecture */
    static const char *const rows[][2] = {{"#!/bin/sh\n", NULL},
                                          {"#!/no/such/python3 -u\n", "/no/such/python3"},
                                          {"#!/usr/bin/env no-such-perl\n", "no-such-perl"}};
    char *const environment[] = {(char[]){"PATH=/usr/bin:/bin"}, NULL};
    const program_search in = {.environment = environment, .folder = ""};
    char lack[LIMITS_WHY_SIZE];
    cr_expect (program_can_start (&in, "sort", true, lack));
    cr_expect_not (program_can_start (&in, "no-such-program", false, lack));
    cr_expect_str_eq (lack, "no-such-program");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char path[] = "/tmp/test-commands-XXXXXX";
        int fd = mkstemp (path);
        cr_assert (dprintf (fd, "%s", rows[i][0]) > 0 && !fchmod (fd, 0700) && !close (fd));
        cr_expect_eq (program_can_start (&in, path, false, lack), !rows[i][1], "row %zu", i);
        cr_expect (!rows[i][1] || strstr (lack, rows[i][1]), "%s", lack);
        unlink (path);
    }
}

Test (commands_place, the_syntax_of_bash_is_known)
{
    static const char *const bash[] = {"[[ -e {} ]]", "diff <(sort a) b", "echo {1..3}",
                                       "source x; y", "a=(1 2)",          "set -o pipefail",
                                       "twice {}"};
    static const char *const sh[] = {"[ -e {} ]", "echo '<(a)' \"{1..3}\"", "echo source",
                                     "a=$(b)",    "awk '{print $1,$2}'",    "echo ${a:-b} {1}"};
    char *const environment[] = {(char[]){"BASH_FUNC_twice%%=() { :; }"}, NULL};
    for (size_t i = 0; i < sizeof bash / sizeof *bash; i++)
        cr_expect (program_needs_bash (bash[i], environment), "%s", bash[i]);
    for (size_t i = 0; i < sizeof sh / sizeof *sh; i++)
        cr_expect_not (program_needs_bash (sh[i], environment), "%s", sh[i]);
}

Test (commands_place, only_the_variables_that_a_command_names_are_taken)
{
    static const char *const all[][2] = {
        {"A", "1"}, {"AB", "2"},     {"C", "3"},       {"N", "4"},
        {"F", "5"}, {"SECRET", "6"}, {"TMPDIR", "/t"}, {"BASH_FUNC_f%%", "() { f $F; }"}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        setenv (all[i][0], all[i][1], 1);
    variables taken = {0};
    variables_put (&taken, "A=old");
    variables_put_named (&taken, "echo $A ${C}x $((N + 1)) $TMPDIR SECRET $UNSET; f");
    expect_list ((const char *const *)taken.all, "A=1|C=3|N=4|BASH_FUNC_f%%=() { f $F; }|F=5|");
    variables_free (&taken);
    TEST_NO_LEAKS ();
}
