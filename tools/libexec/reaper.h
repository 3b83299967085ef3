/* px_exec is two processes, so that a job leaves nothing behind. The inner one runs tasks. The outer one, the reaper,
 * adopts every process that tasks start and that loses its parent (PR_SET_CHILD_SUBREAPER), and ends them all when
 * the inner process or the peer has ended. */
#ifndef TOOLS_LIBEXEC_REAPER_H
#define TOOLS_LIBEXEC_REAPER_H

#include <stdbool.h>

#include "agent/process/verdict.h"
#include "common/rights.h"
#include "libexec/begin.h"
#include "cli/scratch.h"

typedef struct reaper_plan {
    const pxi_limits *limits; /* of all processes of the job together */
    pxi_verdict *verdict; /* the reason is noted here if the reaper ends the job for one of them */
    const user *user;     /* of the inner process */
    bool is_confined;     /* the inner process: common/rights.h */
    beginning *program;   /* that the inner process executes; NULL = it loads a module */
} reaper_plan;

/* Make a folder for temporary files and divide this process. It returns in the inner process; the outer one ends as
 * the inner one does, after everything else. False: there is no second process, or it could not change users, and
 * errno says why. */
bool reaper_divide (const reaper_plan *plan, scratch *folder);

/* Return what of a process of tasks the reaper could not count, for people; NULL = nothing that a limit needs. */
const char *usage_lack (const pxi_limits *limits, pid_t process);

#endif
