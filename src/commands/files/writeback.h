/* Files that come back with a command take their places here: all of them, or none. See staging.h for the rules. */
#ifndef PXI_COMMANDS_FILES_WRITEBACK_H
#define PXI_COMMANDS_FILES_WRITEBACK_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/peer.h>

#include "commands/files/target.h"

typedef enum writeback_answer {
    WRITEBACK_DONE,
    WRITEBACK_CONFLICT, /* the command has to run here */
    WRITEBACK_FAILED,
} writeback_answer;

typedef enum writeback_cause {
    WRITEBACK_UNTAKEN, /* a file is here that the command did not get */
    WRITEBACK_CHANGED, /* it has changed here and there */
    WRITEBACK_NAMES,  /* it has more names here, and the command has changed it under another one */
    WRITEBACK_LINKED, /* it would come into a folder behind a link that the user has not named */
    WRITEBACK_REFUSED, /* this user can't write there */
} writeback_cause;

/* Why files did not take their places. */
typedef struct writeback_fault {
    char path[PATH_MAX]; /* of the first one, in a conflict */
    writeback_cause cause;
    char why[PX_WHY_SIZE]; /* if it failed */
} writeback_fault;

typedef struct writeback {
    target_scope scope;
    uint64_t start_ns; /* of the command, by the clock of its host: older files keep their time */
    /* Put a file that came by itself at `path`. False: `why`, which has PX_WHY_SIZE bytes, says what is wrong. */
    bool (*take_file) (const void *from, const px_file *file, const char *path, char *why);
    const void *from;
    /* Called for each file that has its place now. NULL = nobody wants to know. */
    void (*note) (void *context, const char *path, const struct stat *now);
    /* Return true if a command may still get this file from here. NULL = none does. */
    bool (*is_offered) (const void *context, const struct stat *here);
    void *context;
    /* a folder for the files if there is a conflict; NULL = they are lost then */
    const char *rejects;
} writeback;

writeback_answer writeback_run (const writeback *by, const char *files, size_t size,
                                writeback_fault *fault);

#endif
