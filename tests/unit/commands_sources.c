/* Inputs of commands: combinations, links, lines that people and programs write, and lists that are still growing. */
#include <criterion/criterion.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "commands/client/queue.h"
#include "commands/input/sources.h"
#include "leak.h"

#if !__GLIBC_PREREQ(2, 33)
#define mallinfo2 mallinfo
#endif

#define MARK "\xEF\xBB\xBF"

enum { WORDS_MAX = 16, TEXT_MAX = 4096, PATH_SIZE = 40 };

/* Make a file without a name and write the path that opens it. */
static void make_file (const char *bytes, size_t size, char path[PATH_SIZE])
{
    int fd = memfd_create ("list", 0);
    cr_assert (fd >= 0 && write (fd, bytes, size) == (ssize_t)size);
    snprintf (path, PATH_SIZE, "/proc/self/fd/%d", fd);
}

static void add_text (char told[TEXT_MAX], const char *added)
{
    cr_assert_lt (strlen (told) + strlen (added), TEXT_MAX);
    strcat (told, added);
}

/* Write the inputs of each command as "a,1;" or the error behind a '!'. */
static void tell (const sources_plan *plan, char told[TEXT_MAX])
{
    char why[PX_WHY_SIZE] = "";
    inputs next;
    sources_answer answer = SOURCES_FAILED;
    sources *all = sources_new (plan, why);
    told[0] = '\0';
    while (all && (answer = sources_next (all, &next, why)) == SOURCES_MORE) {
        for (size_t i = 0; i < next.n; i++) {
            add_text (told, i ? "," : "");
            add_text (told, next.items[i]);
        }
        add_text (told, ";");
        inputs_free (&next);
    }
    if (answer == SOURCES_FAILED) {
        add_text (told, "!");
        add_text (told, why);
    }
    sources_free (&all);
}

Test (commands_sources, sources_are_combined_and_linked)
{
    static const struct {
        const char *words[WORDS_MAX];
        uint32_t take;
        const char *wanted;
    } cases[] = {
        {{"echo", ":::", "a", "b"}, 1, "a;b;"},
        {{"echo", ":::", "a", "b", ":::", "1", "2"}, 1, "a,1;a,2;b,1;b,2;"},
        {{":::", "a", "b", ":::", "1", "2", ":::", "x", "y"},
         1,
         "a,1,x;a,1,y;a,2,x;a,2,y;b,1,x;b,1,y;b,2,x;b,2,y;"},
        {{":::", "a", "b", ":::+", "1", "2", "3"}, 1, "a,1;b,2;"},
        {{":::", "a", "b", ":::+", "1", "2", ":::", "x", "y"}, 1, "a,1,x;a,1,y;b,2,x;b,2,y;"},
        {{":::", "a", "b", ":::", "x", "y", ":::+", "1", "2"}, 1, "a,x,1;a,y,2;b,x,1;b,y,2;"},
        {{":::+", "a", "b"}, 1, "a;b;"},
        {{":::", "a", "b", "c"}, 2, "a,b;c;"},
        {{":::", "a", "b", ":::", "1", "2"}, 2, "a,1,a,2;b,1,b,2;"},
        {{":::", "a", "b"}, 0, ";;"},
        {{":::"}, 1, ""},
        {{":::", "a", ":::"}, 1, ""},
        {{":::", "", "two words", "new\nline", "\xff\xfe"}, 1, ";two words;new\nline;\xff\xfe;"},
        {{"::::"}, 1, "!::::: expected a file name after it"},
        {{"::::", "-", "-"}, 1, "!standard input can be only one of the sources"},
        {{"::::", "/nowhere/at all"}, 1, "!/nowhere/at all: No such file or directory"},
        {{"::::", "/"}, 1, "!/: Is a directory"},
        {{":::", "a"}, 65537, "!a command can take at most 65536 inputs"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char told[TEXT_MAX];
        tell (&(sources_plan){.words = cases[i].words, .take = cases[i].take}, told);
        cr_expect_str_eq (told, cases[i].wanted, "case %zu: %s", i, told);
    }
    TEST_NO_LEAKS ();
}

Test (commands_sources, lines_are_read_as_they_were_meant)
{
#define BYTES(told) told, sizeof told - 1
    static const struct {
        const char *bytes;
        size_t size;
        bool raw;
        const char *wanted;
    } cases[] = {
        {BYTES (""), false, ""},
        {BYTES ("a\nb\n"), false, "a;b;"},
        {BYTES ("a\nb"), false, "a;b;"},
        {BYTES ("\na\n\n"), false, ";a;;"},
        {BYTES (MARK "a\n" MARK "\n"), false, "a;" MARK ";"},
        {BYTES ("a\r\nb\r\n\r\n"), false, "a;b;;"},
        {BYTES (MARK "a b\r\nc"), false, "a b;c;"},
        {BYTES ("a\nIcon\r\n"), false, "a;Icon\r;"},
        {BYTES ("\xfe\xfa'\"\\\n"), false, "\xfe\xfa'\"\\;"},
        {BYTES ("\xff\xfe\xe9\0\r\0\n\0\x3d\xd8\0\xde"), false, "é;\U0001F600;"},
        {BYTES ("\xfe\xff\0\xe9\0\n\xd8\x3d\xde\0\0\n"), false, "é;\U0001F600;"},
        {BYTES ("\xff\xfe\0\xdez\0\n\0\x3d\xd8"), false, "\uFFFDz;\uFFFD;"},
        {BYTES ("\xff\xfez\0\n\0\n"), false, "z;"},
        {BYTES ("\xff\xfe"), false, ""},
        {BYTES ("\xff"), false, "\xff;"},
        {BYTES ("\xff\xfe\n"), true, "\xff\xfe\n;"},
        {BYTES (MARK "one\r\0two\nlines\0"), true, MARK "one\r;two\nlines;"},
        {BYTES ("a\nb\0c\n"), false, "a;!NAME, line 2: the line has a NUL byte."},
        {BYTES ("\xff\xfe\x61\0\n\0"), false, "a;"},
        {BYTES ("\xfe\xff\0\xe4\0\r\0\n\x20\xac\0\r\0\n\xd8\x3d\xde\0"), false,
         "\xc3\xa4;\xe2\x82\xac;\xf0\x9f\x98\x80;"},
        {BYTES ("\xff\xfe\xac\x20\n\0"), false, "\xe2\x82\xac;"},
        {BYTES ("a\0\n\0"), false, "!NAME, line 1: the line has a NUL byte."},
        {BYTES ("\xff"), false, "\xff;"},
        {BYTES ("a\rb"), false, "!NAME, line 1: the file has CR line endings without LF"},
        {BYTES ("a\rb\n"), false, "a\rb;"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char told[TEXT_MAX], path[PATH_SIZE], wanted[TEXT_MAX];
        const char *words[] = {"cat", "::::", path, NULL};
        make_file (cases[i].bytes, cases[i].size, path);
        tell (&(sources_plan){.words = words, .raw = cases[i].raw, .take = 1}, told);
        const char *name = strstr (cases[i].wanted, "NAME");
        size_t before = name ? (size_t)(name - cases[i].wanted) : 0;
        snprintf (wanted, sizeof wanted, "%.*s%s%s", (int)before, cases[i].wanted, name ? path : "",
                  name ? name + 4 : cases[i].wanted);
        cr_expect (name ? !strncmp (told, wanted, strlen (wanted)) : !strcmp (told, wanted),
                   "case %zu: %s", i, told);
    }
}

Test (commands_sources, the_longest_argument_is_the_limit)
{
    static char line[SOURCES_INPUT_MAX + 2];
    for (size_t size = SOURCES_INPUT_MAX; size < sizeof line; size++) {
        char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
        const char *words[] = {"::::", path, NULL};
        inputs next;
        memset (line, 'x', size);
        make_file (line, size, path);
        sources *all = sources_new (&(sources_plan){.words = words, .take = 1}, why);
        cr_assert_not_null (all);
        sources_answer wanted = size == SOURCES_INPUT_MAX ? SOURCES_MORE : SOURCES_FAILED;
        cr_expect_eq (sources_next (all, &next, why), wanted, "%zu bytes: %s", size, why);
        inputs_free (&next);
        sources_free (&all);
    }
}

Test (commands_sources, files_of_options_come_first)
{
    char path[PATH_SIZE], told[TEXT_MAX];
    const char *words[] = {"echo", ":::", "1", "2", NULL};
    make_file ("a\nb\n", 4, path);
    tell (&(sources_plan){.words = words, .files = (const char *[]){path}, .n_files = 1, .take = 1},
          told);
    cr_expect_str_eq (told, "a,1;a,2;b,1;b,2;");
    cr_expect_eq (sources_n_command (words), 1);
}

Test (commands_sources, the_first_input_is_there_before_the_list_is_complete)
{
    char why[PX_WHY_SIZE] = "";
    const char *words[] = {"echo", NULL};
    int ends[2];
    inputs next;
    cr_assert_eq (pipe (ends), 0);
    cr_assert_eq (dup2 (ends[0], STDIN_FILENO), STDIN_FILENO);
    sources *all = sources_new (&(sources_plan){.words = words, .take = 1}, why);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq (write (ends[1], "a\n", 2), 2);
        cr_assert_eq (sources_next (all, &next, why), SOURCES_MORE);
        cr_expect_str_eq (next.items[0], "a");
        inputs_free (&next);
    }
    close (ends[1]);
    cr_expect_eq (sources_next (all, &next, why), SOURCES_END);
    sources_free (&all);
}

Test (commands_sources, memory_does_not_grow_with_the_first_source)
{
    enum { N = 200000, EARLY = 100, ROOM = 4096 };
    char *bytes = malloc (8 * N), path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    const char *words[] = {"::::", path, ":::", "x", "y", NULL};
    size_t early = 0, n = 0;
    inputs next;
    for (int i = 0; i < N; i++)
        snprintf (bytes + 7 * i, 8, "%06d\n", i);
    make_file (bytes, (size_t)7 * N, path);
    sources *all = sources_new (&(sources_plan){.words = words, .take = 1}, why);
    while (sources_next (all, &next, why) == SOURCES_MORE) {
        inputs_free (&next);
        if (++n == EARLY)
            early = (size_t)mallinfo2 ().uordblks;
        cr_assert (n < 2 * N || (size_t)mallinfo2 ().uordblks <= early + ROOM);
    }
    cr_expect_eq (n, 2 * N);
    sources_free (&all);
    free (bytes);
}

static void ignore (void *context)
{
}

/* Write the numbers from `from` to `to` as lines. */
static void write_numbers (int fd, int from, int to)
{
    for (; from <= to; from++)
        dprintf (fd, "%d\n", from);
}

/* Some are taken before the others come, so the ring has wrapped around when it grows. */
Test (commands_sources, inputs_that_are_read_ahead_keep_their_order)
{
    enum { FIRST = 50, N = 1000 };
    char why[PX_WHY_SIZE] = "";
    const char *words[] = {"echo", NULL};
    int ends[2];
    bool is_whole = false;
    queue_item next;
    cr_assert_eq (pipe (ends), 0);
    cr_assert_eq (dup2 (ends[0], STDIN_FILENO), STDIN_FILENO);
    sources *from = sources_new (&(sources_plan){.words = words, .take = 1}, why);
    queue *all = queue_new (&(queue_plan){.sources = from});
    cr_assert (queue_read_ahead (all, true, ignore, NULL));
    write_numbers (ends[1], 1, FIRST);
    for (int i = 1; i <= N; i++) {
        queue_answer answer;
        while ((answer = queue_next (all, &next, why)) == QUEUE_LATER)
            usleep (100);
        cr_assert_eq (answer, QUEUE_ITEM, "%d: %s", i, why);
        cr_assert_eq (atoi (next.inputs.items[0]), i);
        inputs_free (&next.inputs);
        if (i != FIRST)
            continue;
        write_numbers (ends[1], FIRST + 1, N);
        close (ends[1]);
        while (!is_whole && queue_count (all, &is_whole))
            usleep (100);
    }
    cr_expect_eq (queue_next (all, &next, why), QUEUE_END);
    queue_free (&all);
    sources_free (&from);
}

Test (commands_sources, linked_sources_begin_again_until_the_longest_has_ended)
{
    char told[TEXT_MAX];
    const char *const words[] = {":::", "a", "b", "c", ":::", "1", "2", ":::", "x", NULL};
    tell (&(sources_plan){.words = words, .take = 1, .link = true}, told);
    cr_expect_str_eq (told, "a,1,x;b,2,x;c,1,x;");
    TEST_NO_LEAKS ();
}

Test (commands_sources, shuffling_keeps_each_combination)
{
    static const char *const words[] = {
        ":::", "a", "b", "c", "d", "e", ":::", "1", "2", "3", "4", "5", NULL};
    char ordered[TEXT_MAX], shuffled[TEXT_MAX];
    tell (&(sources_plan){.words = words, .take = 1}, ordered);
    tell (&(sources_plan){.words = words, .take = 1, .shuffles = true}, shuffled);
    cr_expect_str_neq (shuffled, ordered); /* one of 25! orders */
    cr_expect_eq (strlen (shuffled), strlen (ordered));
    for (const char *at = ordered; *at; at += 4)
        cr_expect_not_null (memmem (shuffled, strlen (shuffled), at, 4));
    TEST_NO_LEAKS ();
}

Test (commands_sources, a_line_that_ends_with_a_blank_continues_with_max_lines)
{
    char path[PATH_SIZE], told[TEXT_MAX];
    make_file ("a \nb\nc\nd\n", 9, path);
    tell (&(sources_plan){.words = (const char *const[]){"::::", path, NULL},
                          .take = 2,
                          .record_lines = 2},
          told);
    cr_expect_str_eq (told, "a b,c;d;");
}

Test (commands_sources, lists_and_files_are_counted_without_consuming_them)
{
    char why[PX_WHY_SIZE], path[PATH_SIZE];
    make_file ("a\n\nc", 4, path);
    const char *const words[] = {"::::", path,   ":::", "1", "2", "3",
                                 "4",    ":::+", "x",   "y", "z", NULL};
    for (uint32_t take = 1; take <= 2; take++) {
        sources *all = sources_new (&(sources_plan){.words = words, .take = take}, why);
        uint64_t n = 0, wanted = take == 1 ? 9 : 5;
        for (inputs next; sources_next (all, &next, why) == SOURCES_MORE; inputs_free (&next)) {
            if (++n < wanted)
                cr_expect_eq (sources_total (all), wanted);
        }
        cr_expect_eq (n, wanted);
        sources_free (&all);
    }
}
