/* The second pass of a commit: make the changes of a log that the first pass has checked. Private to commit.c. */
#ifndef PXI_COMMANDS_FILES_REPLAY_H
#define PXI_COMMANDS_FILES_REPLAY_H

#include "commands/files/commit.h"

/* The first pass's decision on a change. */
enum {
    STEP_SKIPS = 1,
    STEP_MAY_FAIL = 2, /* it changes a cache */
    STEP_ONLY_NEW = 4, /* the policy allows the name only as a new one */
};

/* `steps` has a byte of STEP_ flags for each change other than RECORD_DATA. If a local process has just
 * taken the name of the first change, that is still a conflict. */
commit_answer replay_log (const commit_plan *plan, const char *steps, commit_fault *fault);

#endif
