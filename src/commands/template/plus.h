/* The replacement strings of GNU parallel's --plus that edit an input, such as {..} and {%.gz}. A form is the text
 * between the braces, without a position.
 *
 * GNU parallel reads patterns as regular expressions of Perl. Those of a fixed length are supported: ordinary
 * characters, a dot for any byte, and punctuation after a backslash. */
#ifndef PXI_COMMANDS_TEMPLATE_PLUS_H
#define PXI_COMMANDS_TEMPLATE_PLUS_H

#include "commands/support/text.h"

typedef enum plus_kind { PLUS_NONE, PLUS_SUPPORTED, PLUS_UNSUPPORTED } plus_kind;

plus_kind plus_kind_of (const char *form, size_t size);
/* Append the input as a supported form edits it. */
void plus_add (text *to, const char *form, size_t size, const char *input);
/* Return true for a form without a pattern or a number, such as +/ or ##, whether it is supported or not. */
bool plus_is_fixed (const char *form, size_t size);

#endif
