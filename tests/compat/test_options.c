/* Abbreviations of released options, in a table to which newer options were added. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stddef.h>

#include "cli/options.h"

typedef struct settings {
    const char *log_level, *log_file, *log_format, *log_folder;
    uint64_t slots, load_max;
    bool slow, verbose;
} settings;

#define AT(member) offsetof (settings, member)
/* Release 0.1.0 of peerd has slots, log-level and load-max, and 0.2.0 log-file. */
static const option_entry entries[] = {
    {"log-file", OPTION_TEXT, AT (log_file), "FILE", "", 0, 0},
    {"slow", OPTION_FLAG, AT (slow), NULL, "", 0, 0},
    {"verbose", OPTION_FLAG, AT (verbose), NULL, "", 0, 0},
    {"slots", OPTION_NUMBER, AT (slots), "N", "", 1, 1024},
    {"load-max", OPTION_NUMBER, AT (load_max), "N", "", 1, 1024},
    {"log-level", OPTION_TEXT, AT (log_level), "LEVEL", "", 0, 0},
    {"log-format", OPTION_TEXT, AT (log_format), "FORMAT", "", 0, 0},
    {"log-folder", OPTION_TEXT, AT (log_folder), "FOLDER", "", 0, 0},
};

static options_end parse (const char *program, const char *word, const char *value, settings *to)
{
    const option_table table = {
        .program = program, .entries = entries, .n_entries = sizeof entries / sizeof *entries};
    char *arguments[] = {(char *)program, (char *)word, (char *)value, NULL};
    int first;
    *to = (settings){0};
    return options_parse (&table, value ? 3 : 2, arguments, false, to, &first);
}

Test (options, keep_what_a_release_understood)
{
    static const char *const of_slots[] = {"--sl", "--slo", "--slot", "--slots"};
    static const char *const of_level[] = {"--log", "--log-", "--log-l", "--log-level"};
    settings got;
    for (size_t i = 0; i < 4; i++) {
        cr_expect (eq (int, parse ("peerd", of_slots[i], "2", &got), OPTIONS_RUN));
        cr_expect (got.slots == 2, "%s", of_slots[i]);
        cr_expect (eq (int, parse ("peerd", of_level[i], "info", &got), OPTIONS_RUN));
        cr_expect (got.log_level && !got.log_file && !got.log_format, "%s", of_level[i]);
    }
    cr_expect (eq (int, parse ("peerd", "--log-f", "x", &got), OPTIONS_RUN));
    cr_expect (got.log_file && !got.log_level && !got.log_format && !got.log_folder);
    cr_expect (
        eq (int, parse ("peerd", "--v", NULL, &got), OPTIONS_SHOWN)); /* --version, not --verbose */
}

Test (options, find_new_ones_by_what_no_older_one_begins_with)
{
    settings got;
    cr_expect (eq (int, parse ("peerd", "--log-for", "x", &got), OPTIONS_RUN));
    cr_expect (got.log_format != NULL);
    cr_expect (eq (int, parse ("peerd", "--slow", NULL, &got), OPTIONS_RUN));
    cr_expect (got.slow);
    cr_expect (eq (int, parse ("peerd", "--verb", NULL, &got), OPTIONS_RUN));
    cr_expect (got.verbose);
}

Test (options, refuse_what_fits_several_of_one_age)
{
    settings got;
    cr_expect (
        eq (int, parse ("peerd", "--lo", "x", &got), OPTIONS_WRONG)); /* load-max, log-level */
    cr_expect (eq (int, parse ("peerd", "--log-fo", "x", &got), OPTIONS_WRONG)); /* two new ones */
    cr_expect (eq (int, parse ("a-new-tool", "--log", "x", &got), OPTIONS_WRONG));
    cr_expect (eq (int, parse ("a-new-tool", "--sl", "x", &got), OPTIONS_WRONG));
}
