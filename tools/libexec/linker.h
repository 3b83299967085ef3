/* Explains why the dynamic linker cannot start a program. */
#ifndef TOOLS_LIBEXEC_LINKER_H
#define TOOLS_LIBEXEC_LINKER_H

#include <stdbool.h>
#include <stddef.h>

/* Write what this host lacks, to follow "the program ": "lacks libgsl.so.27", "needs GLIBC_2.38, this host has 2.36".
 * False: the words are not the linker's. */
bool linker_explain (const char *words, char *text, size_t size);

#endif
