/* The commit of a remote command: check its log against the export policy, validate its read set, and replay its
 * changes. The log comes from a worker, which is not trusted. */
#ifndef PXI_COMMANDS_FILES_COMMIT_H
#define PXI_COMMANDS_FILES_COMMIT_H

#include <limits.h>

#include "commands/files/exports.h"

typedef enum commit_answer {
    COMMIT_DONE,
    COMMIT_CONFLICT, /* nothing was changed, and the command may run again on any host */
    COMMIT_ABORT,    /* nothing was changed, and the command can only run locally */
    COMMIT_FAILED, /* the replay stopped at an error, such as a full disk; the command is not repeated */
} commit_answer;

typedef struct commit_fault {
    abort_cause cause; /* of an abort; ABORT_CHANGED for a conflict */
    int error;         /* errno of a failure */
    char path[PATH_MAX];
} commit_fault;

typedef struct commit_plan {
    const exports *command;
    const void *log;
    size_t size;
    bool is_ordered; /* listings are validated too */
} commit_plan;

/* Check and validate a log, but change nothing. Any thread. */
commit_answer commit_validate (const commit_plan *plan, commit_fault *fault);
/* The same, and then replay the log. One thread at a time. */
commit_answer commit_run (const commit_plan *plan, commit_fault *fault);
/* Add a phrase for the user that says what the command did, as in "it uses ~/.gitconfig, which is not exported". With
 * `with_cure`, add the option that lets remote hosts run it, if there is one. */
void commit_explain (const exports *command, const commit_fault *fault, bool with_cure, text *to);

#endif
