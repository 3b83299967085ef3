/* Writes the command line of another tool from a table of options: the inverse of options_parse (). */
#ifndef PXI_CLI_FORWARD_H
#define PXI_CLI_FORWARD_H

#include "cli/options.h"

/* Start with zeros. */
typedef struct command_line {
    const char **words; /* copies; NULL last */
    size_t n;
    bool failed; /* out of memory: words are missing */
} command_line;

void command_line_add (command_line *to, const char *word);
/* Add "--name" and the value, unless the value is NULL. */
void command_line_add_option (command_line *to, const char *name, const char *value);
/* Add each option that `settings` has a value for. A number of 0 means "not given", unless the entry allows 0. */
void command_line_forward (command_line *to, const option_entry *entries, size_t n_entries,
                           const void *settings);
void command_line_fini (command_line *line);

#endif
