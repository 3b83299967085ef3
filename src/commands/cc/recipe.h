/* The programs that a shell command starts, as far as its text shows them. This is a guess, and only decides where
 * the command runs. */
#ifndef PXI_COMMANDS_CC_RECIPE_H
#define PXI_COMMANDS_CC_RECIPE_H

#include "commands/support/text.h"

/* Add the words that are in the place of a program, or of an interpreter's script, each with a NUL byte. */
void recipe_list_programs (const char *script, text *to);
/* Return true if the command needs no slot: it starts make, whose recipes get slots of their own, or it takes less time
 * than sending it would, as mkdir does. */
bool recipe_needs_no_slot (const char *script);
/* Return true if it names a terminal or a descriptor that it inherits. */
bool recipe_names_descriptor (const char *script);
/* Add the words of its first call of gcc or clang, each with a NUL byte. Return true if the command is only that call,
 * and the shell would pass exactly these words. */
bool recipe_find_compiler (const char *script, text *to);
/* Write the beginning of the command in quotes, for messages. */
void recipe_describe (const char *script, char *to, size_t size);

#endif
