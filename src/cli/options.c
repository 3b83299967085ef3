#include "cli/options.h"

#include <errno.h>
#include <getopt.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/version.h>

#include "base/boolean.h"
#include "cli/help.h"
#include "cli/hints.h"
#include "cli/output.h"
#include "cli/reference.h"

enum { ENTRIES_MAX = 128, LETTERS_MAX = 24, FIRST_VALUE = 256, HELP = 200, VERSION };

static void *place (const option_entry *entry, void *settings)
{
    return (char *)settings + entry->offset;
}

static bool set_number (const option_entry *entry, void *settings, const char *value, char *why,
                        size_t size)
{
    char *end;
    errno = 0;
    unsigned long long number = strtoull (value, &end, 10);
    if (errno || *value < '0' || *value > '9' || *end || (double)number < entry->low ||
        (double)number > entry->high) {
        snprintf (why, size, "'%s' is not a whole number from %.0f to %.0f", value, entry->low,
                  entry->high);
        return false;
    }
    *(uint64_t *)place (entry, settings) = number;
    return true;
}

static bool set_real (const option_entry *entry, void *settings, const char *value, char *why,
                      size_t size)
{
    char *end;
    errno = 0;
    double number = strtod (value, &end);
    if (errno || end == value || *end || !isfinite (number) || number < entry->low ||
        number > entry->high) {
        snprintf (why, size, "'%s' is not a number from %g to %g", value, entry->low, entry->high);
        return false;
    }
    *(double *)place (entry, settings) = number;
    return true;
}

/* Return the factor of a unit such as "M", "MB" or "MiB", which all mean powers of 1,024 here; 0 = it is no unit. */
static double unit_of (const char *text)
{
    static const char units[] = "KMGT";
    const char *unit = *text ? strchr (units, *text & ~0x20) : units + 1;
    if (!unit || !*unit)
        return 0;
    if (*text && strcmp (text + 1, "") && strcmp (text + 1, "B") && strcmp (text + 1, "iB"))
        return 0;
    return (double)(1ull << (10 * (unit - units + 1)));
}

static bool set_memory (const option_entry *entry, void *settings, const char *value, char *why,
                        size_t size)
{
    char *end;
    double number = strtod (value, &end), unit = unit_of (end), bytes = number * unit;
    if (*value < '0' || *value > '9' || !unit || !(bytes >= entry->low && bytes <= entry->high)) {
        snprintf (why, size, "'%s' is not a size from %.0fM to %.0fG, such as 500M or 4G", value,
                  entry->low / (1 << 20), entry->high / (1 << 30));
        return false;
    }
    *(uint64_t *)place (entry, settings) = (uint64_t)bytes;
    return true;
}

static bool add_to_list (const option_entry *entry, void *settings, const char *value, char *why,
                         size_t size)
{
    list_option *list = place (entry, settings);
    const uint32_t n_max = strcmp (entry->argument, "ADDRESS") ? LIST_MAX : ADDRESS_LIST_MAX;
    if (list->n == n_max) {
        snprintf (why, size, "this option is given more than %u times", n_max);
        return false;
    }
    list->items[list->n++] = value;
    list->items[list->n] = NULL;
    return true;
}

static bool set_flag (const option_entry *entry, void *settings, const char *value, char *why,
                      size_t size)
{
    bool on = true;
    if (value && !pxi_boolean_read (value, &on)) {
        snprintf (why, size, "'%s' is not true or false", value);
        return false;
    }
    *(bool *)place (entry, settings) = on;
    return true;
}

static bool set_text (const option_entry *entry, void *settings, const char *value, char *why,
                      size_t size)
{
    *(const char **)place (entry, settings) = value;
    return true;
}

static bool set_choice (const option_entry *entry, void *settings, const char *value, char *why,
                        size_t size)
{
    for (const char *word = entry->argument; *word;) {
        const size_t length = strcspn (word, "|");
        if (length == strlen (value) && !strncmp (word, value, length))
            return set_text (entry, settings, value, why, size);
        word += length + (word[length] != '\0');
    }
    snprintf (why, size, "expected %s", entry->argument);
    return false;
}

bool options_set (const option_entry *entry, void *settings, const char *value, char *why,
                  size_t size)
{
    static bool (*const setters[]) (const option_entry *, void *, const char *, char *, size_t) = {
        [OPTION_FLAG] = set_flag,     [OPTION_NUMBER] = set_number, [OPTION_REAL] = set_real,
        [OPTION_MEMORY] = set_memory, [OPTION_TEXT] = set_text,     [OPTION_LIST] = add_to_list,
        [OPTION_CHOICE] = set_choice};
    return setters[entry->kind](entry, settings, value, why, size);
}

const option_entry *options_find (const option_table *table, const char *name)
{
    for (size_t i = 0; i < table->n_entries; i++) {
        if (!strcmp (table->entries[i].name, name))
            return &table->entries[i];
    }
    return NULL;
}

static void fill_long_options (const option_table *table, struct option *options)
{
    size_t n = 0;
    for (; n < table->n_entries; n++)
        options[n] =
            (struct option){table->entries[n].name,
                            table->entries[n].kind == OPTION_FLAG ? no_argument : required_argument,
                            NULL, FIRST_VALUE + (int)n};
    options[n++] = (struct option){"help", optional_argument, NULL, HELP};
    options[n++] = (struct option){"version", no_argument, NULL, VERSION};
    options[n] = (struct option){0};
}

static options_end wrong (const option_table *table, const char *what, const char *why)
{
    output_tell ("%s: %s: %s\n", table->program, what, why);
    output_tell ("%s: see '%s --help'\n", table->program, table->program);
    return OPTIONS_WRONG;
}

/* Write the short forms as getopt wants them. A ':' in front tells a missing value from an unknown option. */
static void fill_letters (const option_table *table, bool stop_at_first, char *to)
{
    to += sprintf (to, stop_at_first ? "+:h" : ":h");
    for (const option_letter *letter = table->letters; letter && letter->letter; letter++) {
        bool takes_value = options_find (table, letter->name)->kind != OPTION_FLAG;
        to += sprintf (to, takes_value ? "%c:" : "%c", letter->letter);
    }
}

/* NULL: there is no such option. */
static const option_entry *entry_of (const option_table *table, int found)
{
    if (found >= FIRST_VALUE)
        return &table->entries[found - FIRST_VALUE];
    for (const option_letter *letter = table->letters; letter && letter->letter; letter++) {
        if (letter->letter == found)
            return options_find (table, letter->name);
    }
    return NULL;
}

/* Report the option that getopt has just rejected. `word` is the last argument that it has read completely. */
static options_end reject (const option_table *table, const char *word)
{
    char why[32 + HINT_SIZE], hint[HINT_SIZE];
    const char letter[] = {'-', (char)optopt, '\0'};
    if (optopt >= HELP)
        return wrong (table, word, "this option takes no value");
    const char *what = optopt ? letter : word;
    snprintf (why, sizeof why, "no such option%s", hint_for_option (table, what, "--", hint));
    wrong (table, what, why);
    if (!*hint)
        help_tell_main_options (table);
    return OPTIONS_WRONG;
}

options_end options_parse (const option_table *table, int argc, char **argv, bool stop_at_first,
                           void *settings, int *first)
{
    struct option known[ENTRIES_MAX + 3];
    char why[160], letters[2 * LETTERS_MAX + 4];
    int found;
    fill_long_options (table, known);
    fill_letters (table, stop_at_first, letters);
    output_check_at_end (table->lost ? table->lost : 1);
    opterr = 0;
    optind = 1;
    while ((found = getopt_long (argc, argv, letters, known, NULL)) != -1) {
        if (found == HELP && optarg && strcmp (optarg, "json") != 0)
            return wrong (table, "--help", "expected --help or --help=json");
        if (found == HELP) {
            optarg ? reference_print (table) : help_print (table);
            return OPTIONS_SHOWN;
        }
        if (found == 'h') {
            help_print_short (table);
            return OPTIONS_SHOWN;
        }
        if (found == VERSION) {
            printf ("%s %s\n", table->program, PX_VERSION_TEXT);
            return OPTIONS_SHOWN;
        }
        const option_entry *entry = entry_of (table, found);
        if (!entry)
            return found == ':' ? wrong (table, argv[optind - 1], "a value must follow")
                                : reject (table, argv[optind - 1]);
        if (!options_set (entry, settings, optarg, why, sizeof why)) {
            char what[64];
            snprintf (what, sizeof what, "--%s", entry->name);
            return wrong (table, what, why);
        }
    }
    *first = optind;
    return OPTIONS_RUN;
}
