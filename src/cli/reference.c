#include "cli/reference.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

static void print_line (json_t *line)
{
    json_dumpf (line, stdout, JSON_COMPACT);
    putchar ('\n');
    json_decref (line);
}

static json_t *letters_of (const option_letter *letters, const char *name)
{
    json_t *found = json_array ();
    for (; letters && letters->letter; letters++) {
        if (!strcmp (letters->name, name))
            json_array_append_new (found, json_stringn (&letters->letter, 1));
    }
    return found;
}

static json_t *option_of (const option_table *table, const option_entry *entry)
{
    static const char *const kinds[] = {
        [OPTION_FLAG] = "flag",     [OPTION_NUMBER] = "number", [OPTION_REAL] = "real",
        [OPTION_MEMORY] = "memory", [OPTION_TEXT] = "text",     [OPTION_LIST] = "list",
        [OPTION_CHOICE] = "text",
    };
    return json_pack ("{s:s, s:o, s:s, s:s?, s:s, s:f, s:f}", "name", entry->name, "letters",
                      letters_of (table->letters, entry->name), "kind", kinds[entry->kind],
                      "argument", entry->argument, "text", entry->text, "low", entry->low, "high",
                      entry->high);
}

void reference_print (const option_table *table)
{
    json_t *options = json_array (), *groups = json_array ();
    for (size_t i = 0; i < table->n_entries; i++)
        json_array_append_new (options, option_of (table, &table->entries[i]));
    for (const option_group *group = table->groups; group && group->heading; group++)
        json_array_append_new (
            groups, json_pack ("{s:s, s:s}", "heading", group->heading, "names", group->names));
    print_line (json_pack ("{s:s, s:s, s:s, s:o, s:s?, s:s?, s:o}", "program", table->program,
                           "usage", table->usage, "purpose", table->purpose, "options", options,
                           "epilogue", table->epilogue, "examples", table->examples, "groups",
                           groups));
}

void reference_print_command (const char *name, const char *text, const char *takes)
{
    print_line (json_pack ("{s:s, s:s, s:s?}", "command", name, "text", text, "takes", takes));
}
