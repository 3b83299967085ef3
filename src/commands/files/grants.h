/* Grants let hosts fetch the blocks of a file from each other.
 *
 * A command asks for a block as usual, and the submitter applies that command's export policy. Instead of the bytes it
 * replies with a RECORD_GRANT, which is the same for all commands of this process. The host then presents that record
 * in a shared question (px_task_ask_shared ()), whose answer may come from any host that has presented it before. A
 * grant carries a MAC, so it opens only the block for which it was made. Any thread. */
#ifndef PXI_COMMANDS_FILES_GRANTS_H
#define PXI_COMMANDS_FILES_GRANTS_H

#include "commands/files/facts.h"

enum { GRANTED_BYTES_MIN = 64 << 10 };

/* Append a grant for a block of `size` bytes. False: the block must be sent, or refused, in the usual way. */
bool grants_add (facts *of, const record *want, uint64_t size);
/* Return the block of the grant in `bytes`, which the caller frees. NULL: it is no grant, or the file has changed. */
void *grants_read (const void *bytes, size_t size, size_t *block_size);

#endif
