/* Commands that are made of words and inputs: what a program gets, and what a shell makes of it. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/input/words.h"
#include "commands/template/template.h"
#include "leak.h"

enum { WORDS_MAX = 12, TEXT_MAX = 4096 };

static size_t count (const char *const *words)
{
    size_t n = 0;
    while (words[n])
        n++;
    return n;
}

/* Write the words as "[a][b c]", or the error behind a '!'. */
static void tell (const char *const *words, const char *const *given, char told[TEXT_MAX])
{
    char why[PX_WHY_SIZE];
    size_t n = count (given), size = 0;
    template *of = template_new (words, count (words), n, why);
    if (!of) {
        snprintf (told, TEXT_MAX, "!%s", why);
        return;
    }
    const template_values values = {
        .inputs = (char *const *)given, .n_inputs = n, .number = 7, .slot = 3};
    char **filled = template_fill (of, &values);
    cr_assert_not_null (filled);
    told[0] = '\0';
    for (size_t i = 0; filled[i]; i++)
        size += (size_t)snprintf (told + size, TEXT_MAX - size, "[%s]", filled[i]);
    free (filled);
    template_free (&of);
}

Test (commands_template, words_are_filled)
{
    static const struct {
        const char *words[WORDS_MAX], *inputs[WORDS_MAX], *wanted;
    } cases[] = {
        {{"gzip", "-9"}, {"a b"}, "[gzip][-9][a b]"},
        {{"gzip"}, {"a"}, "[gzip][a]"},
        {{"cp", "{}", "{.}.old"}, {"x y'z.c"}, "[cp][x y'z.c][x y'z.old]"},
        {{"echo", "{}{}x{#}y{}"}, {"a"}, "[echo][aax7ya]"},
        {{"echo", "{#}", "{%}"}, {"a"}, "[echo][7][3]"},
        {{"echo", "a  b", "c\"d", ">", "$HOME", ""}, {"x"}, "[echo][a  b][c\"d][>][$HOME][][x]"},
        {{"echo", "{1}-{2}"}, {"a", "b"}, "[echo][a-b]"},
        {{"echo", "{-1}", "{-2.}"}, {"a.b", "c"}, "[echo][c][a]"},
        {{"echo"}, {"a", "b"}, "[echo][a][b]"},
        {{"echo", "{.}", "end"}, {"a.x", "b.x"}, "[echo][a][b][end]"},
        {{"echo", "x{}y"}, {"a", "b"}, "[echo][xa by]"},
        {{"echo", "{}"}, {""}, "[echo][]"},
        {{"echo", "hi"}, {NULL}, "[echo][hi]"},
        {{"echo", "{0}", "{x}", "{+}", "{", "{}}", "{{}", "{1", "{-}", "{1#}", "{99999999}"},
         {"a"},
         "[echo][{0}][{x}][{+}][{][a}][{a][{1][{-}][{1#}][{99999999}]"},
        {{"{}", "-v"}, {"my program"}, "[my program][-v]"},
        {{"echo", "{3}"}, {"a", "b"}, "!{3} is out of range: each command gets only 2 inputs"},
        {{"echo", "{-2}"}, {"a"}, "!{-2} is out of range: each command gets only 1 input"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char told[TEXT_MAX];
        tell (cases[i].words, cases[i].inputs, told);
        cr_expect_str_eq (told, cases[i].wanted, "case %zu: %s", i, told);
    }
    TEST_NO_LEAKS ();
}

/* As GNU parallel has them. */
Test (commands_template, inputs_have_parts)
{
    static const char *const cases[][2] = {
        {"/a/b.c/d.tar.gz", "[/a/b.c/d.tar][d.tar.gz][/a/b.c][d.tar]"},
        {"d", "[d][d][.][d]"},
        {"a.b/", "[a.b/][][.][]"},
        {".hidden", "[][.hidden][.][]"},
        {"a/.hidden", "[a/][.hidden][a][]"},
        {"/", "[/][][/][]"},
        {"/a", "[/a][a][/][a]"},
        {"a//b", "[a//b][b][a][b]"},
        {"a.b/c", "[a.b/c][c][a.b][c]"},
        {"", "[][][.][]"},
        {"a.", "[a][a.][.][a]"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char told[TEXT_MAX];
        tell ((const char *[]){"{.}", "{/}", "{//}", "{/.}", NULL},
              (const char *[]){cases[i][0], NULL}, told);
        cr_expect_str_eq (told, cases[i][1], "%s: %s", cases[i][0], told);
    }
}

Test (commands_template, the_last_command_can_have_fewer_inputs)
{
    const char *words[] = {"echo", "{2}", "x{2}", "{1}"};
    char why[PX_WHY_SIZE];
    template *of = template_new (words, 4, 2, why);
    char **filled =
        template_fill (of, &(template_values){.inputs = (char *[]){(char[]){"a"}}, .n_inputs = 1});
    cr_expect_str_eq (filled[1], "x");
    cr_expect_str_eq (filled[2], "a");
    cr_expect_null (filled[3]);
    free (filled);
    template_free (&of);
}

/* Run the words and read what they print. */
static void run (char *const *words, char printed[TEXT_MAX])
{
    char *line = template_print (words);
    FILE *from = popen (line, "r");
    cr_assert_not_null (from);
    printed[fread (printed, 1, TEXT_MAX - 1, from)] = '\0';
    cr_expect_eq (pclose (from), 0, "%s", line);
    free (line);
}

Test (commands_template, a_shell_takes_inputs_as_they_are)
{
    static const char *const given[] = {
        "a",         "two  words", "it's",      "'",         "\"", "\\",        "a\\",
        "$HOME",     "$(echo no)", "`echo no`", "new\nline", "*",  "~",         "#x",
        "; echo no", "-n x",       "",          "\xff\xfe",  "!x", "a'\"b\"'c",
    };
    static const char *const strings[] = {
        "printf '<%s>' {}",
        "printf '<%s>'",
        "printf '<%s>' \"{}\"",
        "printf '<{}>%.0s' '' | cat",
        "printf '<%s>' \"$(printf %s \"{}\")\"",
        "printf '<%s>' \"$(printf '%s' {})\" # it's a comment",
        "true \\' && printf '<%s>' {}",
        "printf '<%s>' {}>&1",
        "x={}; printf '<%s>' \"$x\"",
        "{ printf '<%s>' ''{}; }",
        "(printf '<%s>' \"\"{}\"\")",
    };
    for (size_t i = 0; i < sizeof strings / sizeof *strings; i++) {
        char why[PX_WHY_SIZE] = "";
        template *of = template_new (&strings[i], 1, 1, why);
        cr_assert_not_null (of, "%s: %s", strings[i], why);
        for (size_t k = 0; k < sizeof given / sizeof *given; k++) {
            char printed[TEXT_MAX], wanted[TEXT_MAX];
            if (strstr (strings[i], "'<{}>") && strpbrk (given[k], "\\"))
                continue; /* printf reads backslashes itself */
            char **words = template_fill (
                of, &(template_values){.inputs = (char *[]){(char *)given[k]}, .n_inputs = 1});
            run (words, printed);
            snprintf (wanted, sizeof wanted, "<%s>", given[k]);
            cr_expect_str_eq (printed, wanted, "%s with %s: %s", strings[i], given[k], words[2]);
            free (words);
        }
        template_free (&of);
    }
}

Test (commands_template, places_that_no_quoting_makes_safe_are_refused)
{
    static const char *const cases[][2] = {
        {"echo `ls {}`", "`...`"},
        {"echo \"`ls {}`\"", "`...`"},
        {"echo ${x:-{}}", "${...}"},
        {"echo ${1}", "follows a $"},
        {"echo \\{}", "backslash"},
        {"echo x # {}", "comment"},
        {"cat <<E\n{}\nE", "<<"},
        {"echo $'\\'' {}", "$'...'"},
        {"echo \"$(case x in x) echo {};; esac)\"", "case"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[PX_WHY_SIZE] = "";
        cr_expect_null (template_new (&cases[i][0], 1, 1, why), "%s", cases[i][0]);
        cr_expect_not_null (strstr (why, cases[i][1]), "%s: %s", cases[i][0], why);
    }
}

Test (commands_template, replacement_strings_that_only_gnu_parallel_has_are_refused)
{
    static const struct {
        const char *words[WORDS_MAX], *refused;
    } cases[] = {
        {{"mv", "{}", "{= s:IMG:trip: =}"}, "{= s:IMG:trip: =}: "},
        {{"mv", "{}", "new/{=1s/a{2}//=}.jpg"}, "{=1s/a{2}//=}: "},
        {{"mv", "{}", "{=", "s/a/b/;", "=}"}, "{= s/a/b/; =}: "},
        {{"mv {} \"{=uc=}\""}, "{=uc=}: "},
        {{"sh", "-c", "echo {==}"}, "{==}: "},
        {{"mv", "{}", "{0}.old"}, "{0}: "},
        {{"mv", "{}", "{1 .}"}, "{1 .}: "},
        {{"mv", "{}", "{1#}"}, "{1#}: "},
        {{"mv", "{}", "{+/}/new/{/}"}, "{+/}: "},
        {{"mv", "{}", "{2/..}"}, "{2/..}: "},
        {{"gunzip < {} > {..}"}, "{..}: "},
        {{"echo", "{#}/{##}"}, "{##}: "},
        {{"echo", "{}", "{.}{/}{//}{/.}{#}{%}{1}{-1/.}{01}"}, NULL},
        {{"awk", "{print $1} /x/ {n += 1} END {print n}"}, NULL},
        {{"sed", "-n", "/a/{=;p};/b/{p;=};/c/{=}"}, NULL},
        {{"python3", "-c", "print('{0} {:2} {...}'.format(1, 2), f'{x=}', {0})"}, NULL},
        {{"python3 -c 'print(\"{0}\".format(1))' {}"}, NULL},
        {{"echo ${0} ${##} ${x%.c} {1..3} {a,b} {}{,.old}; { true; }"}, NULL},
        {{"grep", "-E", "^a{0}b{1,2}$"}, NULL},
        {{"date", "+{%F}"}, NULL},
        {{"echo", "{=", "{", "{1"}, NULL},
        {{NULL}, NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[PX_WHY_SIZE] = "";
        const char *refused = cases[i].refused;
        bool is_supported =
            template_is_supported (cases[i].words, count (cases[i].words), false, why);
        cr_expect (refused ? !is_supported && !strncmp (why, refused, strlen (refused))
                           : is_supported,
                   "case %zu: %s", i, why);
    }
    TEST_NO_LEAKS ();
}

/* The expected words are those of GNU parallel. */
Test (commands_template, strings_of_plus_edit_an_input)
{
    static const char *const cases[][3] = {
        {"{+/},{+.},{+..},{+...}", "d/a.tar.gz", "d,gz,tar.gz,"},
        {"{..},{/..},{...},{/...}", "d.e/a.tar.gz", "d.e/a,a,d.e/a.tar.gz,a.tar.gz"},
        {"{+/},{+.},{..}", "a", ",,a"},
        {"{#a},{##a.},{%.c},{%%\\.c},{#b}", "ab-c", "b-c,-c,ab,ab-c,ab-c"},
        {"{/a/X},{//a/},{/#a/X},{/%a/X/}", "aba", "Xba,b,Xba,abX/"},
        {"{^a},{^^a},{,B},{,,B}", "aBa", "ABa,ABA,aBa,aba"},
        {"{:1},{:1:2},{:4},{:-x}", "abcd", "bcd,bc,,abcd"},
        {"{:-x}", "0", "x"},
        {"{1%.c},{-1..},{0%},{slot},{a},{1,2}", "a.b.c", "a.b,a,03,3,{a},a.b.c"},
        {"{%.*}", "", NULL},
        {"{/a/$1}", "", NULL},
        {"{1uniq}", "", NULL},
        {"{host}", "", NULL}};
    const words_plan plan = {.names = &(inputs){0}, .is_plus = true, .n_slots = 10};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[PX_WHY_SIZE], told[TEXT_MAX], wanted[TEXT_MAX];
        char *word = words_translate (&plan, cases[i][0], why);
        const char *const words[] = {"echo", word, NULL};
        cr_expect_eq (template_is_supported (words, 2, true, why), cases[i][2] != NULL, "case %zu",
                      i);
        tell (words, (const char *const[]){cases[i][1], NULL}, told);
        free (word);
        if (!cases[i][2])
            continue;
        snprintf (wanted, sizeof wanted, "[echo][%s]", cases[i][2]);
        cr_expect_str_eq (told, wanted, "case %zu: %s", i, told);
    }
    TEST_NO_LEAKS ();
}

Test (commands_template, words_for_a_shell_get_a_warning_and_program_texts_do_not)
{
    static const struct {
        bool warns;
        const char *words[WORDS_MAX];
    } cases[] = {{true, {"echo", "{}", ">", "x"}},
                 {true, {"zcat", "{}", ">{.}"}},
                 {true, {"sleep", "{};", "date"}},
                 {true, {"cat", "{} | wc"}},
                 {true, {"make", "2>&1"}},
                 {true, {"echo", "$HOME"}},
                 {true, {"A=1", "env"}},
                 {true, {"perl", "-e", "'print 1'"}},
                 {true, {"ls", "{}/*"}},
                 {true, {"{} | wc"}},
                 {false, {"echo {} > x"}},
                 {false, {"sh", "-c", "cat {} | wc"}},
                 {false, {"printf", "<%s>"}},
                 {false, {"awk", "NR > 1 {print $NF}"}},
                 {false, {"jq", ".a | .b"}},
                 {false, {"sed", "s/a/b/;"}},
                 {false, {"find", "{}", "-name", "*.c", "-exec", "true", ";"}},
                 {false, {NULL}}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char *warning = words_warn_of_shell (cases[i].words, count (cases[i].words));
        cr_expect_eq (warning != NULL, cases[i].warns, "case %zu", i);
        free (warning);
    }
    TEST_NO_LEAKS ();
}

Test (commands_template, a_shell_is_started_only_for_strings_that_need_one)
{
    static const struct {
        const char *words[WORDS_MAX], *inputs[WORDS_MAX], *wanted;
    } cases[] = {
        {{"./my-tool_1.2"}, {"a"}, "[./my-tool_1.2][a]"},
        {{"gzip -9 {}"}, {"a"}, "[/bin/sh][-c][gzip -9 'a']"},
        {{"exit"}, {"3"}, "[exit][3]"},
        {{"echo $((2 * {}))"}, {"21"}, "[/bin/sh][-c][echo $((2 * 21))]"},
        {{"echo {#} {%}"}, {"a"}, "[/bin/sh][-c][echo 7 3]"},
        {{"echo \"{}\""}, {"a", "b"}, "[/bin/sh][-c][echo \"\"'a'\" \"'b'\"\"]"},
        {{NULL}, {"true"}, "[true]"},
        {{NULL}, {"echo hi | cat"}, "[/bin/sh][-c][echo hi | cat]"},
        {{NULL}, {"echo", "b"}, "[/bin/sh][-c][echo b]"},
        {{NULL}, {""}, "[/bin/sh][-c][]"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char told[TEXT_MAX];
        tell (cases[i].words, cases[i].inputs, told);
        cr_expect_str_eq (told, cases[i].wanted, "case %zu: %s", i, told);
    }
}

Test (commands_template, a_program_that_stays_has_no_inputs_among_its_words)
{
    static const char *const words[] = {"./model", "--gpu={%}", NULL};
    static const char *const wrong[] = {"{}", "x{/.}", "{2}", "{#}"};
    char why[PX_WHY_SIZE] = "";
    template *of = template_new_server (words, 2, why);
    cr_assert_not_null (of, "%s", why);
    char **filled = template_fill (of, &(template_values){.slot = 3});
    cr_expect_str_eq (filled[1], "--gpu=3");
    cr_expect_null (filled[2]);
    free (filled);
    template_free (&of);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_expect_null (template_new_server (&wrong[i], 1, why), "%s", wrong[i]);
    cr_expect_null (template_new_server (NULL, 0, why));
}
