/* The commit of a remote command: check its log against the export policy, stage its new content, validate its read
 * set, and publish its changes, all or nothing. The log comes from a worker, which is not trusted. commit/state.h
 * describes the method. */
#ifndef PXI_COMMANDS_FILES_COMMIT_H
#define PXI_COMMANDS_FILES_COMMIT_H

#include <limits.h>

#include "commands/files/streams.h"
#include "commands/policy/reasons.h"

typedef enum commit_answer {
    COMMIT_DONE,
    COMMIT_CONFLICT, /* nothing was changed, and the command may run again on any host */
    COMMIT_ABORT,    /* nothing was changed, and the command can only run locally */
    COMMIT_FAILED,   /* an error, such as a full disk; the command is not repeated */
} commit_answer;

/* The state of the files after COMMIT_FAILED. */
typedef enum commit_extent {
    COMMIT_UNCHANGED,
    COMMIT_PENDING, /* the redo record remains for commit_recover () */
    COMMIT_PARTIAL, /* a change was impossible; the others were made, but nothing more was removed */
} commit_extent;

typedef struct commit_fault {
    abort_cause cause; /* of an abort; ABORT_CHANGED for a conflict */
    int error;         /* errno of a failure */
    char path[PATH_MAX];
    commit_extent extent;
    bool is_busy; /* the conflict is only a lock that another process holds */
} commit_fault;

/* Bytes that a commit appends to a file in the same transaction, as a record that it has happened. The append is left
 * out if it fails, or if the log changes nothing. */
typedef struct commit_receipt {
    const char *path; /* canonical; NULL = none */
    const void *bytes;
    size_t size;
} commit_receipt;

typedef struct commit_early commit_early;

typedef struct commit_plan {
    const exports *command;
    const void *log;
    size_t size;
    bool is_ordered; /* listings are validated too */
    bool
        is_consumed; /* the log is a writable shared mapping, whose data is freed as it is staged */
    int64_t
        sent_ns; /* Unix time at which the command was sent to its host; 0 = it ran on a snapshot */
    commit_receipt receipt;
    text *written;    /* gets the facts of the changed files after a success; may be NULL */
    streams *streams; /* that the log may refer to, which the commit uses up; NULL = none */
    /* Return true if the caller holds the command's locks on a file. NULL = it holds none. */
    bool (*holds_locks) (const void *context, const file_state *file);
    const void *context;
    commit_early **early; /* which commit_run () uses up; NULL or a pointer to NULL = none */
} commit_plan;

/* Create the directory of redo records. Call this before a command can see any file: if the first commit created
 * ~/.local, it would conflict with every command that has found it missing, as Python does at startup. Any thread. */
void commit_prepare (void);
/* Check and validate a log, but change nothing. Any thread. */
commit_answer commit_validate (const commit_plan *plan, commit_fault *fault);
/* The same, and make its changes. One thread at a time. */
commit_answer commit_run (const commit_plan *plan, commit_fault *fault);
/* Stage a log that waits for its commit, if that saves time. The plan's policy must outlive the result, which may be
 * NULL. Any thread. */
commit_early *commit_stage_early (const commit_plan *plan);
void commit_drop_early (commit_early **of);
/* Wait until no commit is publishing, and make later ones fail. A signal handler may call this before the process
 * ends. */
void commit_stop (void);
/* Complete or roll back the commits of this user that were interrupted. `warn` gets the messages for the
 * user. Return false if a commit that concerns the current directory remains unfinished. */
bool commit_recover (void (*warn) (const char *message));
/* Make the reason for a fault, with the option that lets remote hosts run the command, if there is one. */
void commit_explain (const exports *command, const commit_fault *fault, reason *made);

#endif
