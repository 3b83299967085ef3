/* The software of the user that a command needs: the programs that it starts, their interpreters, and their libraries,
 * as far as they are not the system's. A virtual environment, one of conda, and /opt/NAME count as a whole.
 *
 * A program that a word names by its path, and that needs nothing beside it, is a file as any other (packing.h). */
#ifndef PXI_COMMANDS_FILES_NEEDS_H
#define PXI_COMMANDS_FILES_NEEDS_H

#include <stdbool.h>
#include <stddef.h>

#include "commands/protocol/shell.h"

typedef struct needs {
    text units; /* their absolute paths, each with a NUL byte */
    text
        named; /* pairs of such strings: a word that names a program in a unit, and its absolute path */
    char **words; /* of the command, with these paths; NULL last */
    bool has_libraries;
} needs;

/* False: out of memory. needs_free () follows in any case. */
bool needs_find (needs *found, const char *const *words, size_t n_words);
void needs_free (needs *of);
/* Return the absolute path of a word that names a program in a unit; NULL = it names none. */
const char *needs_path (const needs *of, const char *word);

#endif
