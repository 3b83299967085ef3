/* Folders in a command's own directory that stand in for absolute ones: see commands/protocol/absolute.h. */
#ifndef PXI_COMMANDS_WORKER_STANDIN_H
#define PXI_COMMANDS_WORKER_STANDIN_H

#include "commands/worker/directory.h"
#include "commands/worker/work.h"

typedef struct standins {
    work *of;
    directory *own;
    bool is_used;     /* a word leads into the directory */
    text linked;      /* paths of the host that links lead to, each with a NUL byte */
    int64_t start_ns; /* by the clock of files */
} standins;

/* Return true if the command has absolute folders, for which its directory has to stand for /. */
bool standins_are_wanted (const work *of);
/* Return the words with the root in front of paths that need it, NULL last. They are in `bytes`; the caller frees that
 * and the array. NULL: out of memory. */
char **standins_replace (standins *in, char *const *words, text *bytes);
/* Take the root out of the command's outputs, bring what --return names into the directory, and blame this host if
 * the command has written through a link. */
void standins_end (standins *of, const int outputs[2]);

#endif
