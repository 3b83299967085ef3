/* The programs that a command starts, and whether this host can start them. */
#ifndef PXI_COMMANDS_HOST_PROGRAMS_H
#define PXI_COMMANDS_HOST_PROGRAMS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "commands/protocol/protocol.h"
#include "commands/template/shell.h"

/* Where programs are looked for. */
typedef struct program_search {
    char *const *environment; /* has PATH, and what the loader of libraries reads */
    const char *folder;       /* in which commands start; "" = the current one */
} program_search;

/* Find a program as shells do. False: errno says why there is none. */
bool program_find (const program_search *in, const char *name, char path[PATH_MAX]);
/* Return true if the program and its interpreter can be executed here. `with_libraries` also asks their loader, which
 * takes milliseconds. Else `lack` is what is missing, to follow "lacks". */
bool program_can_start (const program_search *in, const char *name, bool with_libraries,
                        char lack[LIMITS_WHY_SIZE]);

/* Add the paths of the libraries that a program would load here, each with a NUL byte. */
void program_list_libraries (const char *path, text *to);
/* Write the real path of a program; "" = there is none. Return true if it is part of the system, of which each host has
 * its own. */
bool program_is_of_host (const program_search *in, const char *name, char real[PATH_MAX]);

enum { PROGRAM_LINE_SIZE = 256 };
/* Write the interpreter that a script names, directly or through `env`. False: it is no script. */
bool program_interpreter (const char *path, char name[PROGRAM_LINE_SIZE]);

enum { PROGRAM_VERSION_SIZE = 17 };
#define PROGRAM_ABSENT "-" /* in place of the version of a program that cannot start */
/* Write a digest of a program; "" = there is none. */
void program_version (const program_search *in, const char *name,
                      char version[PROGRAM_VERSION_SIZE]);

/* Return true if the word of a shell command is the name of a program. Call it for each word in turn; `follows` is
 * false at first. */
bool program_is_word (const char *command, const text *word, const split_word *where,
                      bool *follows);
/* Return the script of a command that is `sh -c SCRIPT ...`, or the same with another shell; NULL = it is none. */
const char *program_script (const char *const *words);
/* Return true if a shell command has what bash knows, and /bin/sh may not. `environment` has exported functions. */
bool program_needs_bash (const char *command, char *const *environment);

#endif
