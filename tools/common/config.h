/* Configuration files against the same table as the command line, strictly: an unknown key, a
 * duplicate or a bad value is an error with file and line. */
#ifndef TOOLS_COMMON_CONFIG_H
#define TOOLS_COMMON_CONFIG_H

#include "cli/options.h"

enum { CONFIG_WHY_SIZE = 1200 };

/* Strings that settings point to. Zeroed at first. */
typedef struct config_texts {
    struct config_text *last;
} config_texts;

/* Set what the file says. Strings stay valid until `texts` are freed. False: `why` says what is wrong. True with a text
 * in `why`: the file is empty, and sets nothing. */
bool config_read (const option_table *table, const char *path, void *settings, config_texts *texts,
                  char why[CONFIG_WHY_SIZE]);

/* Add the addresses of a file, one per line; '#' begins a comment. Otherwise as above. */
bool hosts_read (const char *path, list_option *list, config_texts *texts,
                 char why[CONFIG_WHY_SIZE]);

void config_texts_free (config_texts *texts);

#endif
