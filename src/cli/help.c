#include "cli/help.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

enum {
    COLUMNS = 80,
    LINES = 23, /* of -h: with the next prompt, they fill a screen */
    INDENT = 26,
    SHORT_EXAMPLES = 3,
};

/* Where the next text is printed. */
typedef struct cursor {
    size_t column;
    unsigned n_lines;
    FILE *to; /* NULL = lines are only counted */
} cursor;

static void put (cursor *at, const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        at->n_lines += text[i] == '\n';
        at->column = text[i] == '\n' ? 0 : at->column + 1;
    }
    if (at->to)
        fwrite (text, 1, size, at->to);
}

static void put_text (cursor *at, const char *text)
{
    put (at, text, strlen (text));
}

static void pad (cursor *at, size_t column)
{
    while (at->column < column)
        put_text (at, " ");
}

/* Print the words of a text in full lines, which continue at `indent`. */
static void fill (cursor *at, const char *text, size_t size, size_t indent)
{
    for (const char *word = text, *end = text + size; word < end;) {
        size_t length = strcspn (word, " \n");
        length += strncmp (word + length, " ()", 3) ? 0 : 1 + strcspn (word + length + 1, " \n");
        length = word + length > end ? (size_t)(end - word) : length;
        if (word != text)
            put_text (at, at->column + 1 + length > COLUMNS ? "\n" : " ");
        pad (at, indent);
        put (at, word, length);
        word += length + strspn (word + length, " \n");
    }
    put_text (at, "\n");
}

/* Return the size of a text's first paragraph, which ends with a line that ends with a full stop. */
static size_t paragraph_size (const char *text)
{
    const char *end = strstr (text, ".\n");
    return end ? (size_t)(end + 2 - text) : strlen (text);
}

/* Print paragraphs in full lines. A text with a table keeps its own line breaks. */
static void put_prose (cursor *at, const char *text)
{
    if (strstr (text, "\n  ")) {
        put_text (at, text);
        return;
    }
    for (; *text; text += paragraph_size (text))
        fill (at, text, paragraph_size (text), 0);
}

static void put_examples (cursor *at, const char *examples, unsigned n_max)
{
    if (!examples)
        return;
    put_text (at, "Examples:\n");
    for (const char *line = examples; *line && (*line != '#' || n_max--);) {
        const size_t length = strcspn (line, "\n");
        pad (at, 2);
        put (at, line, length);
        put_text (at, "\n");
        line += length + (line[length] != '\0');
    }
    put_text (at, "\n");
}

static void put_usage (cursor *at, const char *label, const option_table *table)
{
    put_text (at, label);
    put_text (at, table->program);
    put_text (at, " ");
    fill (at, table->usage, strlen (table->usage), at->column);
}

static void put_option (cursor *at, const option_table *table, const option_entry *entry,
                        size_t text_size)
{
    pad (at, 2);
    for (const option_letter *letter = table->letters; letter && letter->letter; letter++) {
        if (!strcmp (letter->name, entry->name))
            put_text (at, (const char[]){'-', letter->letter, ',', ' ', '\0'});
    }
    put_text (at, "--");
    put_text (at, entry->name);
    put_text (at, entry->argument ? " " : "");
    put_text (at, entry->argument ? entry->argument : "");
    put_text (at, at->column + 2 > INDENT ? "\n" : "");
    fill (at, entry->text, text_size, INDENT);
}

/* Return the option that the first word of *names names, and advance *names. NULL = the table has no such option. */
static const option_entry *next_option (const option_table *table, const char **names)
{
    char name[64];
    const size_t length = strcspn (*names, " ");
    snprintf (name, sizeof name, "%.*s", (int)length, *names);
    *names += length + ((*names)[length] != '\0');
    return options_find (table, name);
}

static bool is_in_group (const option_table *table, const option_entry *entry)
{
    for (const option_group *group = table->groups; group && group->heading; group++) {
        for (const char *names = group->names; *names;) {
            if (next_option (table, &names) == entry)
                return true;
        }
    }
    return false;
}

static void put_options (cursor *at, const option_table *table)
{
    static const option_entry always[] = {
        {FLAG ("version", 0, "print the version")},
        {FLAG ("help", 0, "print this help; -h prints a summary")}};
    for (const option_group *group = table->groups; group && group->heading; group++) {
        printf ("\n%s:\n", group->heading);
        for (const char *names = group->names; *names;) {
            const option_entry *entry = next_option (table, &names);
            if (entry)
                put_option (at, table, entry, strlen (entry->text));
        }
    }
    puts (table->groups ? "\nOther options:" : "\nOptions:");
    for (const option_entry *entry = table->entries; entry < table->entries + table->n_entries;
         entry++) {
        if (!is_in_group (table, entry))
            put_option (at, table, entry, strlen (entry->text));
    }
    for (size_t i = 0; i < sizeof always / sizeof *always; i++)
        put_option (at, table, &always[i], strlen (always[i].text));
}

void help_print_head (const option_table *table)
{
    cursor at = {.to = stdout};
    put_examples (&at, table->examples, UINT_MAX);
    put_usage (&at, "Usage: ", table);
    put_prose (&at, table->purpose);
}

static void print_form (const option_table *table)
{
    cursor at = {.to = stdout};
    help_print_head (table);
    put_options (&at, table);
    if (table->epilogue) {
        put_text (&at, "\n");
        put_prose (&at, table->epilogue);
    }
}

void help_print (const option_table *table)
{
    /* All is written at the exit, whose check then knows why a write has failed. */
    static char buffer[1 << 16];
    setvbuf (stdout, buffer, _IOFBF, sizeof buffer);
    if (table->first_form) {
        print_form (table->first_form);
        printf ("\nThe second form of %s has options of its own.\n\n", table->program);
    }
    print_form (table);
}

/* Return the size of a description without its details. */
static size_t summary_size (const char *text)
{
    static const char *const ends[] = {"; ", ". ", " (default", " (repeatable", ", such as"};
    size_t size = strlen (text);
    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        const char *end = strstr (text, ends[i]);
        size = end && (size_t)(end - text) < size ? (size_t)(end - text) : size;
    }
    return size;
}

static void put_main_options (cursor *at, const option_table *table)
{
    put_text (at, table->main_options ? "Main options:\n" : "");
    for (const char *names = table->main_options; names && *names;) {
        const option_entry *entry = next_option (table, &names);
        cursor after = {.n_lines = at->n_lines};
        if (!entry)
            continue;
        put_option (&after, table, entry, summary_size (entry->text));
        if (after.n_lines + 2 <= LINES)
            put_option (at, table, entry, summary_size (entry->text));
    }
}

void help_tell_main_options (const option_table *table)
{
    put_main_options (&(cursor){.to = stderr}, table);
}

void help_print_commands (const option_table *table, const char *commands)
{
    const option_table *form = table->first_form ? table->first_form : table;
    cursor at = {.to = stdout};
    put_examples (&at, form->examples, SHORT_EXAMPLES);
    put_usage (&at, "Usage: ", form);
    if (form != table)
        put_usage (&at, "   or: ", table);
    fill (&at, form->purpose, paragraph_size (form->purpose), 0);
    if (commands) {
        put_text (&at, "\nCommands:\n");
        fill (&at, commands, strlen (commands), 2);
    }
    put_text (&at, form->main_options ? "\n" : "");
    put_main_options (&at, form);
    printf ("\nFor the complete help, run '%s --help'.\n", table->program);
}

void help_print_short (const option_table *table)
{
    help_print_commands (table, NULL);
}
