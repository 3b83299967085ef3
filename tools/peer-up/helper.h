/* Short-lived programs whose output peer-up needs: px_pack and the commands of Slurm. The loop goes on meanwhile. */
#ifndef TOOLS_PEER_UP_HELPER_H
#define TOOLS_PEER_UP_HELPER_H

#include "base/child.h"

/* All zeros: it does not run. */
typedef struct helper {
    pxi_child child;
    int outputs[2];
    /* once it has ended: */
    bool has_succeeded;
    char output[1 << 16];
    char error[512]; /* the last line of its standard error */
} helper;

/* Run a shell script. `arguments` become $1 and so on, and end with NULL. */
void helper_start (helper *made, const char *script, const char *const *arguments);
void helper_wait (const helper *of);
/* Return true if it does not run any more. */
bool helper_has_ended (helper *of);
/* Wait for its end, or kill it after two minutes. Return has_succeeded. */
bool helper_finish (helper *of);
/* Start a script and finish it. */
bool helper_run (helper *made, const char *script, const char *const *arguments);

#endif
