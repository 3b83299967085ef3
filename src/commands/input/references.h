/* --header: the {NAME}s in a command. The same braces occur in awk, jq and Python code, so a name that is not in the
 * header is a mistake only if it stands where code does not. */
#ifndef PXI_COMMANDS_INPUT_REFERENCES_H
#define PXI_COMMANDS_INPUT_REFERENCES_H

#include "commands/input/sources.h"

typedef enum reference_use {
    REFERENCE_CODE,     /* in text that may be a program */
    REFERENCE_ARGUMENT, /* in a plain argument, such as a file name */
    REFERENCE_OUTPUT,   /* in the target of a redirection, --results or --workdir */
} reference_use;

typedef struct reference {
    char *name;
    reference_use use; /* the highest of its occurrences */
} reference;

typedef struct references {
    const char *mark; /* -I, set by the caller; NULL = none */
    bool is_plus;     /* --plus, set by the caller */
    reference *items;
    size_t n;
    bool has_positions; /* there is also a replacement string such as {} or {1} */
    bool failed;        /* out of memory */
} references;

void references_add_command (references *to, const char *const *words, size_t n_words);
/* Add the names in the value of an option, which may be NULL. */
void references_add_text (references *to, const char *value, reference_use use);
/* Return how many of the names are cells of `row`, ignoring blanks around a cell. */
size_t references_count (const references *all, const inputs *row);
/* Return the name outside code with the highest use that is missing from `header`; NULL = none. */
const reference *references_missing (const references *all, const inputs *header);
/* Return false if a name must be meant as a column, but is not in `header`. Otherwise `why` is a warning or "". */
bool references_check (const references *all, const inputs *header, char why[PX_WHY_SIZE]);
/* Return a warning if a table is read without --header, but there is a name outside code. The caller frees it.
 * NULL = none. */
char *references_warn_without_header (const references *all);
void references_fini (references *all);

#endif
