/* The command line of gcc or clang. It decides what is exported to a remote compiler, and which compiler passes are
 * compared. The virtual root observes what the compiler really uses, so an unknown option needs no entry here. */
#ifndef PXI_COMMANDS_CC_COMPILER_H
#define PXI_COMMANDS_CC_COMPILER_H

#include <limits.h>
#include <stdbool.h>

#include "commands/support/text.h"

/* Texts have strings, each with a NUL byte. */
typedef struct compilation {
    char source[PATH_MAX]; /* the first one, for messages */
    char language[32];     /* as for -x; that of a source if it is a header */
    text inputs;    /* paths that it may read: sources, headers, their directories, plugins */
    text named;     /* the compiler, and paths that it may also write */
    text target;    /* options that change the compiler's own programs, directories or options */
    bool is_native; /* -march=native or the like is among them */
    const char *obstacle; /* why it must run locally; NULL = it need not */
} compilation;

/* Return true if a program has the name of gcc or clang. */
bool compiler_is_named (const char *program);
/* Return true if the command makes objects from files. All others run at once: linkers, questions to the compiler, and
 * readers of standard input or of other descriptors. */
bool compiler_compiles (const char *const *words);
/* Read a command that starts in `directory`, with its response files. */
void compiler_read (compilation *read, const char *const *words, const char *directory);
void compiler_free (compilation *of);
/* Return true if the command has a source in a known language. */
bool compiler_has_source (const char *const *words, const char *directory);
/* Return true for -march=native and the like. */
bool compiler_is_native (const char *word);

#endif
