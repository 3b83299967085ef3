/* Explains why the dynamic linker cannot start a program. */
#ifndef TOOLS_LIBEXEC_LINKER_H
#define TOOLS_LIBEXEC_LINKER_H

#include <stdbool.h>
#include <stddef.h>

/* Write why the program cannot start, to follow "the program ", such as "needs GLIBC_2.38, but the host has 2.36".
 * False: the words are not the linker's. */
bool linker_explain (const char *words, char *text, size_t size);

#endif
