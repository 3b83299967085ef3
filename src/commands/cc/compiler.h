/* The command line of gcc or clang. A compilation may leave this host only if all its options are known to read nothing
 * but the source and its headers, and to write nothing but the object and the list of dependencies. */
#ifndef PXI_COMMANDS_CC_COMPILER_H
#define PXI_COMMANDS_CC_COMPILER_H

#include <limits.h>
#include <stdbool.h>

#include "commands/protocol/shell.h"

/* Texts have strings, each with a NUL byte. */
typedef struct compilation {
    const char *source, *language;
    char object[PATH_MAX], dependencies[PATH_MAX]; /* "" = none are written */
    text folders;                                  /* of -I and the like */
    text included;        /* by -include and -imacros, or perhaps by a macro of -D */
    text target;          /* options that change the compiler's own folders or options */
    const char *obstacle; /* the word, or the reason, for which it stays here; NULL = none */
} compilation;

/* Return true if a program has the name of gcc or clang. */
bool compiler_is_named (const char *program);
/* Return true if the command makes objects. All others run at once: linkers, and questions to the compiler. */
bool compiler_compiles (const char *const *words);
/* The compilation has pointers to the words. */
void compiler_read (compilation *read, const char *const *words);
void compiler_free (compilation *of);
/* Return true for -march=native and the like. */
bool compiler_is_native (const char *word);

#endif
