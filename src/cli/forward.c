/* An option and its value are separate words, so a value may begin with a dash. */
#include "cli/forward.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

enum { WORD_SIZE = 64 }; /* of an option's name, or of a number */

void command_line_add (command_line *to, const char *word)
{
    const char **words = to->failed ? NULL : reallocarray (to->words, to->n + 2, sizeof *words);
    to->words = words ? words : to->words;
    to->failed = !words || !(words[to->n] = strdup (word));
    if (!to->failed)
        words[++to->n] = NULL;
}

static void add_name (command_line *to, const char *name)
{
    char word[WORD_SIZE];
    const int size = snprintf (word, sizeof word, "--%s", name);
    PXI_ASSERT (size < WORD_SIZE);
    command_line_add (to, word);
}

void command_line_add_option (command_line *to, const char *name, const char *value)
{
    if (!value)
        return;
    add_name (to, name);
    command_line_add (to, value);
}

static void forward (command_line *to, const option_entry *entry, const void *value)
{
    char number[WORD_SIZE];
    switch (entry->kind) {
    case OPTION_FLAG:
        if (*(const bool *)value)
            add_name (to, entry->name);
        break;
    case OPTION_NUMBER:
        snprintf (number, sizeof number, "%" PRIu64, *(const uint64_t *)value);
        if (*(const uint64_t *)value || entry->low == 0)
            command_line_add_option (to, entry->name, number);
        break;
    case OPTION_TEXT:
    case OPTION_CHOICE:
        command_line_add_option (to, entry->name, *(const char *const *)value);
        break;
    case OPTION_LIST:
        for (const char *const *item = ((const list_option *)value)->items; *item; item++)
            command_line_add_option (to, entry->name, *item);
        break;
    case OPTION_REAL:
    case OPTION_MEMORY:
        PXI_ASSERT (!"no tool forwards this kind of option");
    }
}

void command_line_forward (command_line *to, const option_entry *entries, size_t n_entries,
                           const void *settings)
{
    for (size_t i = 0; i < n_entries; i++)
        forward (to, &entries[i], (const char *)settings + entries[i].offset);
}

void command_line_fini (command_line *line)
{
    for (size_t i = 0; i < line->n; i++)
        free ((void *)line->words[i]);
    free (line->words);
    *line = (command_line){0};
}
