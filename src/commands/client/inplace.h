/* Commands that run in the directory of peer-run, one at a time, as without a cluster.
 *
 * A command that writes to a file which is here and did not travel, or which has changed meanwhile, would have done
 * something else here. So it runs once more, with the real files, and so do all that have not started by then. */
#ifndef PXI_COMMANDS_CLIENT_INPLACE_H
#define PXI_COMMANDS_CLIENT_INPLACE_H

#include "commands/client/fleet.h"
#include "commands/files/origin.h"
#include "commands/files/writeback.h"

typedef struct inplace_plan {
    const fleet_plan *fleet; /* of the other commands */
    origin_plan origin;
    bool is_refused; /* the user does not want a command to run here, or twice */
} inplace_plan;

typedef struct inplace {
    inplace_plan plan;
    bool is_tried; /* whether this host can run the commands */
    fleet *fleet;  /* NULL = there was no conflict, or the commands can't run here */
    origin origin;
    writeback_fault first; /* conflict */
    text named;            /* the same file as an option can name it, with a place for the input */
    uint64_t n;            /* commands that have run here */
} inplace;

/* Return true if it is certain that commands can run here. */
bool inplace_is_sure (const inplace *of);
/* Have all further commands run here, if they can. `wakes` is the fleet of those that run elsewhere, and `with` has the
 * inputs of the command that is in conflict. */
bool inplace_open (inplace *of, fleet *wakes, const writeback_fault *fault, const inputs *with);
void inplace_close (inplace *of);
/* Write why a file was a conflict. */
void inplace_explain (const writeback_fault *fault, text *to);
/* Tell at the end, in one line, why commands have run here, and what the user can do. */
void inplace_tell (const inplace *of);

#endif
