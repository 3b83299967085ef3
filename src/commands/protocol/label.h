/* The note by which monitors recognize a command that sends no heartbeats (wire/description.h). */
#ifndef PXI_COMMANDS_PROTOCOL_LABEL_H
#define PXI_COMMANDS_PROTOCOL_LABEL_H

#include "commands/support/text.h"

/* Add the label of a command as the first note of its piece. The bytes of `input` may be several strings. */
void label_add (text *notes, uint64_t number, const char *input, size_t size);

#endif
