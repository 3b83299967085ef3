/* One step for each file that comes back with a command: decide what becomes of it, and write it beside its place.
 *
 * The file takes its place if nothing is there, or if the file that the command got is still there as it was. If that
 * one has changed meanwhile, and the new one begins with what the command got, then the command has only added to it,
 * and so does peer-run. All else is a conflict: here, the command would have done something else. */
#ifndef PXI_COMMANDS_FILES_STAGING_H
#define PXI_COMMANDS_FILES_STAGING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "commands/protocol/archive.h"
#include "commands/files/writeback.h"

typedef enum merge_action {
    MERGE_KEEP, /* what is here */
    MERGE_NEW,
    MERGE_REPLACE,
    MERGE_APPEND, /* all of it to what is here: it stands behind >> */
    /* what it has behind the bytes that the command got, if it begins with them */
    MERGE_APPEND_REST,
    MERGE_REMOVE,
    MERGE_CONFLICT,
    MERGE_FAILED, /* errno says why */
} merge_action;
typedef enum step_state { STEP_WAITS, STEP_WRITTEN, STEP_PUT } step_state;

typedef struct step {
    archive_entry entry;
    merge_action does;
    struct stat here; /* what it takes the place of */
    unsigned number;  /* in the name beside its place */
    step_state state;
    bool is_lost; /* what it took the place of is not there to come back */
    off_t known;  /* bytes that are here already, of a file that is added to another */
    off_t size;   /* of those that were added */
} step;

typedef struct staging {
    const writeback *by;
    step *all;
    size_t n;
    text made;       /* folders */
    int64_t now_ns;  /* Unix time, */
    int64_t last_ns; /* at which the last change of the command counts as made */
} staging;

/* Decide what is to be done with a file. `here` becomes what is there now, for all but MERGE_NEW and MERGE_FAILED. */
merge_action staging_judge (staging *in, step *of);
/* Open the place of a file. `beside` becomes its name until it has its place, and that of what it has replaced until
 * all others have theirs. */
bool staging_open (staging *in, const step *of, target *at, char beside[NAME_MAX + 1]);
/* Write what the place is to have, beside it. Return what is to be done then. */
merge_action staging_write (staging *in, step *of);

#endif
