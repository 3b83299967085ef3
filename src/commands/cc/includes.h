/* The names of all files that a source in C or C++ may include. Conditions are not evaluated, so these are more than
 * the compiler reads. A name that only the preprocessor could put together is not found. */
#ifndef PXI_COMMANDS_CC_INCLUDES_H
#define PXI_COMMANDS_CC_INCLUDES_H

#include <stdbool.h>

#include "commands/protocol/shell.h"

/* Add each name with its opening " or < in front, and a NUL byte behind it. `source` has one behind its `size` bytes.
 * False: the assembler would read further files. */
bool includes_find (const char *source, size_t size, text *names);

#endif
