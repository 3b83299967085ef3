/* The inside of a commit.
 *
 *     model.c     checks the log against the policy, and reduces it to steps
 *     order.c     sorts the steps into phases
 *     stage.c     writes new content to the file system of its destination
 *     times.c     chooses the times of written files
 *     sync.c      gets staged content onto the disk before it replaces any
 *     early.c     stages queued commits ahead, so that they share a sync
 *     area.c      creates staged files where no command sees them
 *     reads.c     validates the read set
 *     publish.c   runs the phases, and rolls back
 *     steps.c     applies one step; patch.c, one that changes a file in place
 *     redo.c      the redo record
 *     recover.c   finishes the commits of dead processes
 *
 * After staging, a commit has three phases:
 *
 * 1. *Holds* take the names that the command used as locks. Then the read set is validated.
 * 2. *Early* steps create missing names. They may fail for lack of space, or lose a race, but they can be undone.
 * 3. *Late* steps replace, overwrite, append and remove. They cannot be undone, but they can be repeated.
 *
 * The commit point lies between 2 and 3, where the redo record is marked as committed. Recovery undoes the early steps
 * of an unmarked record, and redoes the late steps of a marked one. A single atomic step needs no record.
 *
 * Functions that return false or -1 leave the cause in errno. */
#ifndef PXI_COMMANDS_FILES_COMMIT_STATE_H
#define PXI_COMMANDS_FILES_COMMIT_STATE_H

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/files/commit.h"
#include "commands/files/commit/redo.h"
#include "commands/files/rules.h"

#define KEPT_SUFFIX ".peerexec-new" /* of new content that cannot take its own name */

/* A file or a missing name in the model. Its key is its path before the commit, or a number if the log creates it. */
typedef struct node {
    file_state state;           /* before the commit; of a new node, only the type */
    uint32_t flags, saw;        /* FILE_, and SAW_ */
    bool is_new, is_seen;       /* the log creates it; the read set has its whole state */
    const struct node *disk;    /* the nearest directory that exists before the commit */
    struct node *parent;        /* the directory of its first name */
    uint32_t n_names;           /* so far in the log */
    uint32_t sets, mode, group; /* SET_ flags, and the final values */
    int64_t mtime_ns;           /* as in the log */
    bool has_own_time;          /* the command has chosen that time */
    bool was_rewritten;         /* it has a WRITE_REWRITES */
    const char *target;         /* of a new symbolic link */
    text writes;                /* a record_reader at each of its RECORD_WRITE */
    bool is_moved;              /* the log renames, links or removes it */
    bool is_appended;           /* the log only appends to it */
    bool is_rewritten;          /* a new file takes its place, with all of its changes */
    bool is_held;               /* a hold has this missing name */
    bool is_late;               /* a directory that a late step has created, moved or changed */
    size_t order;               /* of the step that creates a new directory */
    struct step *first;         /* the step that has staged it */
} node;

/* A name in a directory of the model. */
typedef struct slot {
    node *file, *original, *parent;
    size_t placed;          /* 1 + the index of the step that puts a new `file` here; 0 = none */
    bool is_early, is_late; /* a step of that phase changes it */
    uint32_t taken;         /* SAW_TAKEN flags */
} slot;

typedef struct step {
    redo_step is;
    const char *path;
    const char *bytes; /* the old path of a link or rename, or the content of a STEP_IS_INLINE */
    char *owned;       /* `bytes`, if they are allocated */
    int fd;            /* of staged content without a name; -1 = none */
    bool is_done, is_synced;

    /* Not in recovery. */
    bool is_adopted; /* its staged file is the one that the worker has written */
    bool was_leased; /* no process had its file open when it was staged */
    size_t order;
    node *file, *replaced;
    slot *to, *from;
} step;

typedef struct output_times {
    bool has_any;              /* the log has a SET_WRITTEN */
    int64_t first_ns, last_ns; /* the range of those times */
    table clocks;              /* of int64_t, by device: the time of the commit */
    int64_t limit_ns;          /* the latest time that an output may get, once a clock is read */
} output_times;

typedef struct transaction {
    commit_fault *fault;
    facts facts;          /* its cursor serves the steps, too */
    text steps;           /* an array */
    text areas;           /* directories with staged files, each with a NUL byte */
    text locks, reserves; /* arrays of descriptors */
    redo redo;
    const char *directory;   /* of the job */
    char unsynced[PATH_MAX]; /* a directory with changes that are not durable yet; "" = none */
    bool has_destroyed;      /* a late step has changed something */
    bool has_leftovers;      /* its areas and its record could not be removed yet */
    bool keeps_all;          /* an output is lost, so removals are skipped */

    /* Only in recovery. */
    void (*warn) (const char *message); /* NULL = this is no recovery */
    bool has_rebooted; /* the record is from another boot, so it may lag behind the files */

    /* Not in recovery. */
    const commit_plan *plan;
    table nodes, slots;
    table seen;     /* of uint32_t, by path: SAW_ flags */
    table modified; /* inodes whose size or time a step changes */
    node removed;
    output_times times;
    size_t n_files;     /* whose content the log writes */
    bool destroys;      /* a step replaces or removes a file that is no cache */
    bool is_refused;    /* the log is malformed or aborted, so its read set is not validated */
    uintptr_t resident; /* where the bytes of the log begin that are staged but still in memory */
    size_t n_open, n_inline; /* descriptors of staged files; bytes of inline content */
} transaction;

static inline step *steps_of (const transaction *in)
{
    return (void *)in->steps.bytes;
}

static inline size_t n_steps_of (const transaction *in)
{
    return in->steps.size / sizeof (step);
}

#define EACH_STEP(at, in)                                                                          \
    for (step *at = steps_of (in); at && at < steps_of (in) + n_steps_of (in); at++)

/* ---- ../commit.c ------------------------------------------------------------------------------ */

/* Check a log, and reduce it to steps. transaction_free () follows in any case. */
commit_answer transaction_begin (transaction *made, const commit_plan *plan, commit_fault *fault);
commit_answer transaction_stage (transaction *in);
/* Set the fault to a conflict or an abort, and return that answer. */
commit_answer transaction_refuse (transaction *in, abort_cause cause, const char *path);
/* Set the fault to errno, and return COMMIT_FAILED. */
commit_answer transaction_fail (transaction *in, const char *path);
/* Add a step that has no staged content yet. */
bool transaction_add (transaction *in, const step *added);
void transaction_free (transaction *in);
/* Add a descriptor to an array, or else close it. `fd` may be -1, which fails. */
bool descriptors_add (text *to, int fd);
void descriptors_close (text *all);

/* ---- model.c, order.c ------------------------------------------------------------------------- */

commit_answer model_check_form (transaction *in);
commit_answer model_build (transaction *in);
void order_steps (transaction *in);

/* ---- stage.c, area.c -------------------------------------------------------------------------- */

commit_answer stage_all (transaction *in);
/* Check once more that no process has opened a file that is to be replaced, and else rewrite that file in place. This
 * ends the staging. */
commit_answer stage_confirm (transaction *in);

/* Create the staged file of a step on the file system of `directory`, and return a descriptor for reading and writing.
 * The file inherits group and ACL from that directory. It has no name if `is_unnamed` is set on return. */
int area_create (transaction *in, const step *of, const char *directory, bool *is_unnamed);
/* Give the staged file of a step a name, so that it outlives the process. */
bool area_park (transaction *in, step *of);
/* Rename a file over the empty staged file of a step, whose descriptor is `fd`. */
bool area_adopt (transaction *in, step *of, int fd, bool *is_unnamed, const char *path);
/* Write the name of a step's staged file. False with ENOENT: it has none. */
bool area_find (const transaction *in, const step *of, char path[PATH_MAX]);
/* Add a hard link to the staged file of a step. */
bool area_link (const transaction *in, const step *of, int parent, const char *name);
/* Let a step share the staged file of another. */
bool area_share (transaction *in, step *first, const step *second);
/* Open the staged content of a step for reading. */
int area_open (const transaction *in, const step *of);
/* Open the file of a descriptor again. */
int area_reopen (int fd, int flags);
bool area_sync_all (const transaction *in);
bool area_remove_all (transaction *in);

/* ---- times.c ---------------------------------------------------------------------------------- */

/* Note the time of a SET_WRITTEN. */
void times_note (transaction *in, int64_t written_ns);
/* Examine the inputs, and return the latest time that an output may get. */
int64_t times_find_limit (transaction *in);
/* Return the time that a file gets for a SET_WRITTEN. `fresh` is the descriptor of a file that was just created on its
 * file system; -1 = there is none. */
int64_t times_choose (transaction *in, const node *file, int fresh, int64_t written_ns);
/* Choose the times of a staged file. False: it keeps those that it gets by itself. */
bool times_of_staged (transaction *in, const node *file, int fresh, struct timespec chosen[2]);

/* Add the steps that keep new directories below the limit. This moves the steps. */
bool times_limit_directories (transaction *in);

/* ---- sync.c ----------------------------------------------------------------------------------- */

/* Note what a step does to the file that has its name. */
void sync_note (transaction *in, const step *of);
/* Start the writeback of a staged file that is complete, if it needs any. */
bool sync_begin (transaction *in, step *of, int fd);
/* Sync the staged content of one step, or all that must be synced before the commit point. */
bool sync_step (transaction *in, step *of);
commit_answer sync_all (transaction *in);

/* ---- early.c ---------------------------------------------------------------------------------- */

/* Return the staged transaction, ready to be published for this plan. NULL: it is out of date. */
transaction *early_resume (commit_early *of, const commit_plan *plan, commit_fault *fault);
void early_free (commit_early **of);

/* ---- reads.c ---------------------------------------------------------------------------------- */

/* Validate the records of one kind, RECORD_SAW or RECORD_SAW_LISTING. The locks that the command took remain taken. */
commit_answer reads_validate (transaction *in, record_kind kind);
/* Validate once more the names that late steps are about to change. */
commit_answer reads_confirm (transaction *in);

/* ---- publish.c -------------------------------------------------------------------------------- */

commit_answer publish_all (transaction *in);
/* Apply the late steps from the index `first` on. */
commit_answer publish_late (transaction *in, size_t first);
/* Undo the early steps that are done. */
bool publish_undo (transaction *in);
/* Release the holds. With `is_finished`, also remove the staged files and the record. */
bool publish_end (transaction *in, bool is_finished);

/* ---- steps.c, patch.c ------------------------------------------------------------------------- */

stamp stamp_of (const file_state *state);
bool stamp_matches (const stamp *expected, const stamp *now);
/* Read the state or the stamp of a name, which may be missing. */
bool step_read_state (transaction *in, const char *path, file_state *now);
bool stamp_read (transaction *in, const char *path, stamp *now);
void times_of (int64_t mtime_ns, struct timespec times[2]);

/* Lock a file that the command has locked until the commit ends. This takes the descriptor. */
bool step_lock (transaction *in, int fd);
bool step_apply (transaction *in, step *applied);
bool step_undo (transaction *in, const step *undone);
/* Give the new content of a step a free name, near its own. `kept` is "" if the step has no content. */
bool step_keep (transaction *in, step *of, char kept[PATH_MAX]);
/* Set the permissions of a name, but keep the bits `kept`. */
bool step_set_mode (int parent, const char *name, mode_t mode, mode_t kept);

/* Copy the data in a range, and leave its holes out. */
bool patch_copy (int from, uint64_t offset, uint64_t size, int to, uint64_t to_offset);
bool patch_append (transaction *in, const step *of);
/* Apply a STEP_PATCH to the file at `path`. */
bool patch_apply (transaction *in, const step *of, const char *path);
/* Return 1 if the file of a STEP_PATCH has nothing but old and new bytes, 0 if it has others, and -1 on an error. */
int patch_is_torn (transaction *in, const step *of, const stamp *now);

/* ---- recover.c -------------------------------------------------------------------------------- */

/* Apply a late step in recovery, unless it is done. False with EEXIST: the user has changed its file. `is_uncertain`:
 * the dead process may have begun the step. */
bool recover_step (transaction *in, step *of, bool is_uncertain);
/* Report a step that failed with `error`. `kept` is as from step_keep (). */
void recover_note_skipped (transaction *in, const step *of, int error, const char *kept);

#endif
