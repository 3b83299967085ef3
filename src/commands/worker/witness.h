/* Witnesses of truncation. A file that a command has written anew can begin with its old bytes, so its bytes do not
 * show whether the command has only added to it. */
#ifndef PXI_COMMANDS_WORKER_WITNESS_H
#define PXI_COMMANDS_WORKER_WITNESS_H

#include <stdbool.h>

typedef struct witness witness;

/* Begin to watch a file that is not empty. NULL: the file cannot be watched. */
witness *witness_new (const char *path);
/* Return true if the file was not emptied since witness_new (). NULL: false. */
bool witness_is_intact (const witness *of);
void witness_free (witness **of_p);

#endif
