/* Words of a command that are absolute paths. On other hosts they would lead elsewhere, and what the command wrote
 * there would stay there. So peer-run notes their folders, and a host puts the root of the command's own directory in
 * front of such words. That directory then stands for /, and its files come back as any others. */
#ifndef PXI_COMMANDS_PROTOCOL_ABSOLUTE_H
#define PXI_COMMANDS_PROTOCOL_ABSOLUTE_H

#include <limits.h>
#include <stdbool.h>

#include "commands/protocol/shell.h"

/* Such a word, or its part behind =. */
typedef struct absolute_word {
    const char *path;   /* with the value of a variable or of ~ at its beginning */
    const char *script; /* in which it stands behind > or >>; NULL = it does not */
    const char *word;   /* of that script, as split_next () has it */
} absolute_word;

/* Return what is to stand in front of the path; NULL = nothing. */
typedef const char *absolute_fn (void *context, const absolute_word *found);

enum { ABSOLUTE_IDENTITY_SIZE = 16 };
/* Write the longest beginning of a path that is a folder here, and digits that tell it from other folders of this
 * kernel. Return the size of the folder's path; 0 = it is the root. */
size_t absolute_folder (const char *path, char folder[PATH_MAX],
                        char identity[ABSOLUTE_IDENTITY_SIZE + 1]);

/* Look at all words, also those of a script behind `sh -c`. Add the words that result to `to`, each with a NUL byte. */
void absolute_visit (char *const *words, char *const *environment, absolute_fn *visit,
                     void *context, text *to);

#endif
