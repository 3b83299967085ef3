/* Snapshots: the files of commands that cannot ask for them, in copy mode and with --detach. A job has a common
 * snapshot, and each command its own one with what the common one lacks. One thread at a time. */
#ifndef PXI_COMMANDS_FILES_SNAPSHOT_H
#define PXI_COMMANDS_FILES_SNAPSHOT_H

#include <peerexec/peer.h>

#include "commands/files/exports.h"
#include "commands/files/recall.h"

typedef struct snapshot snapshot;

typedef struct snapshot_plan {
    const exports *command;   /* for the common snapshot: of what all commands name */
    const char *const *words; /* as in exports_names */
    px_peer *peer;            /* that offers large files; NULL = the job is detached */
    /* NULL = make the common snapshot. It must outlive the others. With --detach, they add listings to it. */
    snapshot *common;
    recall *earlier;   /* what a detached job takes besides; may be NULL */
    const text *extra; /* further paths, each with a NUL byte; may be NULL */
    bool takes_lists;  /* only for snapshot_add_lists () */
    bool
        is_observed; /* a host observes its commands, and needs to know which directories are complete */
    bool repeats; /* later commands probably need the same files, so hosts should cache them */
} snapshot_plan;

/* NULL: `why` says which file cannot be sent. */
snapshot *snapshot_new (const snapshot_plan *plan, char why[PX_WHY_SIZE]);
/* Add the small files of the export lists to the common snapshot of a detached job, unless that would exceed `size_max`
 * bytes. Call this after the snapshots of all commands were made. */
void snapshot_add_lists (snapshot *common, size_t size_max);
/* Withdraw its offers, before their peer is closed. */
void snapshot_free (snapshot **of);
/* Return the records. The caller may empty the text once it has sent them. */
text *snapshot_records (snapshot *of);
/* Return a path that the command names, or one below that, which the policy has left out. NULL = there is none. */
const char *snapshot_withheld (const snapshot *of);
/* Return true if the common snapshot of a detached job has the whole project. */
bool snapshot_has_project (const snapshot *of);

/* Commands that ran on snapshots did not see each other. Where their words show that this makes no difference, as for
 * `>> FILE` and `mkdir -p`, write a log that does not conflict to `relaxed`. False: use the log as it is. */
bool snapshot_relax (const exports *command, const char *const *words, const void *log, size_t size,
                     text *relaxed);
/* Write a log whose paths in the directory `old` are in `now` instead. The old one no longer has to exist. */
void snapshot_move_log (const char *old, const char *now, record_reader log, text *to);

#endif
