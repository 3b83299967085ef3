/* Units that people write, files that are cut into blocks, and hosts that are over a limit. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "commands/input/blocks.h"
#include "commands/worker/limits.h"
#include "cli/units.h"
#include "leak.h"

enum { TEXT_MAX = 200 };

/* Write the blocks of a text with a bar behind each. */
static void cut (const char *text, size_t size, uint64_t lines, char cuts[TEXT_MAX])
{
    int fd = memfd_create ("text", 0);
    cr_assert (write (fd, text, strlen (text)) == (ssize_t)strlen (text) &&
               lseek (fd, 0, SEEK_SET) == 0);
    blocks *of = blocks_new (fd, size, lines);
    const char *why;
    char *block;
    cuts[0] = '\0';
    while ((block = blocks_next (of, &size, &why))) {
        cr_assert_lt (strlen (cuts) + size + 2, TEXT_MAX);
        strncat (cuts, block, size);
        strcat (cuts, "|");
        free (block);
    }
    cr_expect_null (why);
    blocks_free (&of);
    close (fd);
}

Test (commands_blocks, files_are_cut_at_line_ends)
{
    static const struct {
        const char *text;
        size_t size;
        uint64_t lines;
        const char *wanted;
    } cases[] = {
        {"", 4, 0, ""},
        {"a\nb\nc\nd\n", 4, 0, "a\nb\n|c\nd\n|"},
        {"a\nb\nc\nd", 5, 0, "a\nb\n|c\nd|"},
        {"a\nbbbbbbbbb\nc\n", 3, 0, "a\n|bbbbbbbbb\n|c\n|"},
        {"aaaaaaaaaaaa", 1, 0, "aaaaaaaaaaaa|"},
        {"\n\n\n", 1, 0, "\n|\n|\n|"},
        {"a\nb\nc\nd\ne", 1, 2, "a\nb\n|c\nd\n|e|"},
        {"a\nbbbbbbbbb\nc\n", 3, 1, "a\n|bbbbbbbbb\n|c\n|"},
        {"a\nb\n", 100, 5, "a\nb\n|"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char cuts[TEXT_MAX];
        cut (cases[i].text, cases[i].size, cases[i].lines, cuts);
        cr_expect_str_eq (cuts, cases[i].wanted, "case %zu: %s", i, cuts);
    }
    TEST_NO_LEAKS ();
}

Test (commands_blocks, times_and_sizes_have_units)
{
    static const struct {
        const char *text;
        uint64_t time_ms, size; /* 0 = refused */
    } cases[] = {{"2.5", 2500, 2},
                 {"90s", 90000, 0},
                 {"2m", 120000, 2000000},
                 {"1h", 3600000, 0},
                 {"1K", 0, 1024},
                 {"1k", 0, 1000},
                 {"1.5G", 0, 1610612736},
                 {"2T", 0, 2199023255552},
                 {"2GB", 0, 2147483648},
                 {"3KiB", 0, 3072},
                 {"", 0, 0},
                 {"-1", 0, 0},
                 {"x", 0, 0},
                 {"1x", 0, 0},
                 {"1e30", 0, 0},
                 {"nan", 0, 0},
                 {"3 m", 0, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint64_t time_ns = 0, size = 0;
        cr_expect_eq (units_read_time (cases[i].text, &time_ns), cases[i].time_ms > 0, "%s",
                      cases[i].text);
        cr_expect_eq (time_ns, cases[i].time_ms * 1000000, "%s", cases[i].text);
        cr_expect_eq (units_read_size (cases[i].text, &size), cases[i].size > 0, "%s",
                      cases[i].text);
        cr_expect_eq (size, cases[i].size, "%s", cases[i].text);
    }
}

Test (commands_blocks, hosts_over_a_limit_start_nothing)
{
    static const struct {
        const char *load;
        uint64_t memory;
        limits_host host;
        const char *why; /* NULL = a command may start */
    } cases[] = {
        {"4", 0, {3, 2, 0}, NULL},
        {"4", 0, {4, 2, 0}, "the --load limit is reached: 4 threads are running on 2 CPUs"},
        {"100%", 0, {1, 2, 0}, NULL},
        {"100%", 0, {2, 2, 0}, "the --load limit is reached: 2 threads are running on 2 CPUs"},
        {"0", 0, {0, 2, 0}, NULL},
        {"0", 0, {1, 2, 0}, "the --load limit is reached: 1 threads are running on 2 CPUs"},
        {NULL, 1, {9, 2, 1}, NULL},
        {NULL,
         UINT64_C (2) << 30,
         {9, 2, UINT64_C (3) << 29},
         "free memory is below --memfree: only 1536M is free"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        command_limits limits = {.memory = cases[i].memory};
        char why[LIMITS_WHY_SIZE] = "";
        cr_assert (!cases[i].load ||
                   units_read_load (cases[i].load, &limits.load, &limits.load_percent));
        cr_expect_eq (limits_allow (&limits, &cases[i].host, why), !cases[i].why, "case %zu", i);
        cr_expect_str_eq (why, cases[i].why ? cases[i].why : "", "case %zu: %s", i, why);
    }
    static const char *const wrong[] = {"", "x", "4x", "-1", "4%%", "1e9"};
    uint64_t load;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_expect_not (units_read_load (wrong[i], &load, &load), "%s", wrong[i]);
}
