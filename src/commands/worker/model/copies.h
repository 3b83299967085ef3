/* The input of a file model from copy mode, in which a command works on real copies of the submitter's files.
 *
 * The feeder reports the state in which it has put each copy, how the command's system calls use it if they are
 * observed, and the state in which the final scan finds it. Paths are the submitter's, and a `status` is that of the
 * copy. */
#ifndef PXI_COMMANDS_WORKER_MODEL_COPIES_H
#define PXI_COMMANDS_WORKER_MODEL_COPIES_H

#include "commands/worker/model/model.h"

/* The effects of a system call on a path. */
enum {
    USE_LOOK = 1 << 0, /* at its metadata */
    USE_READ = 1 << 1,
    USE_LIST = 1 << 2,
    USE_APPEND = 1 << 3,
    USE_WRITE = 1 << 4, /* in a way that may keep some of the content */
    USE_OVERWRITE = 1 << 5,
    USE_CREATE = 1 << 6, /* if it is missing */
    USE_REMOVE = 1 << 7,
    USE_MOVE = 1 << 8, /* to another name */
    USE_SET = 1 << 9,  /* its mode, times or owner */
    USE_XATTRS = 1 << 10,

    USES_OF_WRITERS = USE_APPEND | USE_WRITE | USE_OVERWRITE,
    USES_THAT_CHANGE = USES_OF_WRITERS | USE_CREATE | USE_REMOVE | USE_MOVE | USE_SET,
};

/* The net effect of a command on a name. REPLACED also stands for a name that is new or gone. */
typedef enum outcome { UNCHANGED, ATTRIBUTES, APPENDED, OVERWRITTEN, CHANGED, REPLACED } outcome;

/* The final scan's findings about a name, besides its state. */
typedef struct findings {
    bool was_read;      /* by its access time */
    bool keeps_content; /* an observed file still has its `sum` */
    outcome content;    /* of an unobserved file that is still the same inode */
    bool has_xattrs;    /* in the user namespace */
    bool has_own_owner; /* the command has given it an owner, a group or an access ACL */
    int defaults_size;  /* of a directory's default ACL; at most 0 = it has none */
    mode_t defaults_mode;
    first_line first_line; /* that was appended to an empty file */
    char *target;          /* of a new symbolic link; the model frees it */
} findings;

/* A name in the private directory. */
typedef struct item {
    file_state sent;       /* on the submitter; mode 0 = it was not unpacked */
    file_state put;        /* of the copy, before the command */
    file_state now;        /* after the command */
    uint32_t flags;        /* FILE_ */
    permissions had, gets; /* on the submitter, before and after the commit */
    bool lacks_defaults;   /* this host could not give a directory its default ACL */
    bool is_settled;       /* no older snapshot has a say */
    bool is_missed;        /* it was missing, and another command may create it */
    bool is_racy;
    text sums; /* of the blocks of a racy file */

    /* Only for observed commands: */
    uint32_t uses;          /* in this transaction, or by a descriptor that is still open */
    uint32_t original_uses; /* those before the command removed or replaced the copy */
    uint64_t
        checked_ns; /* when it was compared with the submitter's; 0 = not in this transaction */
    uint64_t sum;   /* of the content before a USE_WRITE */
    uint32_t n_subdirectories; /* that this host has put into a directory */
    uint32_t tested_locks;     /* a bit for each kind of lock that the submitter was asked about */
    bool has_rights;           /* `flags` has the permissions of the file that was put */
    bool is_sparse;            /* a regular file whose content has not been fetched */
    bool is_gone;              /* the command has removed or replaced the copy */
    bool is_guess;             /* it is taken for missing, since the submitter cannot be asked */
    bool is_stub;              /* it only completes a listing */
    bool is_hosts;             /* a symbolic link to the host's own file */
    bool is_listed;            /* a directory that has all its names */
    bool is_dropped;           /* its changes stay on this host */

    struct {                               /* for the rules on listings, in this transaction */
        const struct item *changed_before; /* in the list that `last_changed` begins */
        bool is_changed;                   /* it is in that list */
        bool is_own;                       /* it was created before its directory was listed */
        bool has_own_module, follows_write;
        uint64_t missed_ns; /* when a call last found it missing */
        uint64_t filled_ns; /* when the last name at or below it began to change; 0 = never */
    } listing;

    /* At the end of a transaction: */
    findings found;
    bool is_wanted;    /* the log has its changes */
    bool is_regrouped; /* the commit has to set its group */
    outcome outcome;
    struct item *linked_to; /* the commit makes this name a hard link to that one */
    node *node;             /* with its final state; NULL = none was needed */
} item;

typedef struct copy_model {
    file_model model;
    table items;           /* by path, parents first */
    bool has_permissions;  /* some file has an ACL, or another owner or group */
    bool has_atime;        /* reading a file shows in its access time */
    bool is_privileged;    /* the copies belong to root */
    gid_t group;           /* of the copies */
    int64_t start_ns;      /* by the clock of their file system */
    uint64_t concluded_ns; /* when the last log was written, or else the start */

    bool is_observed;         /* the rest is only for such commands */
    bool may_retry;           /* an aborted command runs on the submitter */
    bool is_used;             /* the log of this transaction may have records, */
    bool is_changed;          /* and changes */
    const item *last_changed; /* of this transaction; NULL = none */
    table chowned;            /* by file_state_key () */
} copy_model;

/* Return true if a file in the private directory is still the copy of the submitter's. */
static inline bool item_is_original (const item *of, const struct stat *status)
{
    return of->put.mode && of->sent.mode && !of->is_gone && !of->is_hosts && !of->is_stub &&
           of->put.inode == status->st_ino;
}

/* Return true if all that an observed command has done to a file is to open it for appending. */
static inline bool item_only_appends (const item *of)
{
    return (of->uses & USES_OF_WRITERS) == USE_APPEND && !of->is_gone &&
           !(of->uses & (USE_MOVE | USE_REMOVE));
}

/* Return true if the final scan has found a name in another state than the one in which it was put. */
static inline bool item_is_changed (const item *of)
{
    return of->is_gone || !file_state_holds (&of->put, &of->now);
}

/* ---- copies.c --------------------------------------------------------------------------------- */

void copies_init (copy_model *made, const model_feeder *feeder);
void copies_fini (copy_model *of);
/* Add a RECORD_FILE or RECORD_LISTING to the model's facts, unless the path has one. */
void copies_learn (copy_model *in, const record *told);
/* NULL: the path is in /, or its directory is not known. */
item *copies_parent_of (const copy_model *in, const char *path);
/* Note the state in which a system call finds a name. */
void copies_note_state (copy_model *in, item *of, const file_state *now);
/* Abort a use that a log cannot have. Otherwise the feeder fetches what the use needs, and then notes it. */
void copies_check_use (copy_model *in, const item *of, uint32_t uses);
void copies_note_use (copy_model *in, item *of, uint32_t uses);
/* Return true if the command has finished the change of a name that it has begun. */
typedef bool copies_is_finished_fn (const copy_model *in, const item *changed);
/* Note that a process lists a directory. */
void copies_note_listing (copy_model *in, item *directory, pid_t caller, bool is_python,
                          copies_is_finished_fn *is_finished);
/* Note a request for a lock on an open file. Abort if a process on the submitter is in its way. */
void copies_note_lock (copy_model *in, item *of, const struct stat *status, lock_request wanted,
                       bool waits);
/* After a commit, take the facts about the files that it wrote. Then rebase each item, and clear the catalog.
 * `is_open`: a process can still write to the file. */
void copies_take_commit (copy_model *in, record_reader written);
void copies_rebase (copy_model *in, item *of, bool is_open);

/* ---- rights.c: `access` has R_OK, W_OK and X_OK ----------------------------------------------- */

bool rights_allow (const copy_model *in, const item *of, const struct stat *status, int access);
/* Return the errno of a local access, or 0. Abort if only this host would refuse it. */
int rights_check (copy_model *in, const item *of, const struct stat *status, int access);
/* The same for the uses that change a name or its attributes. `status` is NULL if the name is missing. `above` is that
 * of its directory if the use adds or removes the name, and otherwise NULL. */
int rights_check_change (copy_model *in, const item *of, const struct stat *status,
                         const struct stat *above, uint32_t uses);
/* Abort if a file cannot move along with its directory. */
void rights_check_move (copy_model *in, const item *of, const struct stat *status);
/* Return EXDEV if a local rename or link between two names would fail so, or else 0. Abort one that loses a file. */
int rights_check_new_name (copy_model *in, const item *from, const item *to, bool may_move);
/* Return the device on which a file's directory is, or will be, on the submitter; 0 = it is not known. */
uint64_t rights_device (const copy_model *in, const item *of);
/* After a command that was not observed, return true if a local run could have changed a name as that command has. */
bool rights_allow_result (const copy_model *in, const item *of);

/* ---- links.c ---------------------------------------------------------------------------------- */

/* After the command, set `linked_to` of each item, or abort. */
void links_examine (copy_model *in);

/* ---- owners.c --------------------------------------------------------------------------------- */

/* Note a chown () that sets the group of a file. Abort if the commit could not repeat it. */
void owners_note_chown (copy_model *in, const item *of, const struct stat *status, uint32_t group);
/* Set `gets` after the command, and return true if those are the permissions of a local run. Parents come first. */
bool owners_conclude (const copy_model *in, item *of);

/* ---- outcomes.c ------------------------------------------------------------------------------- */

/* Return true if the private directory may have changed, so that it has to be scanned. */
bool outcomes_need_scan (const copy_model *in);
/* Note a name that the scan has found, after its directory. `returns` is as for log_add_all (), except that all changes
 * of the matching names count. NULL: the command was aborted. */
item *outcomes_note_found (copy_model *in, const char *path, const file_state *now,
                           char *const *returns);
/* After the scan, set `is_wanted` of each item. The feeder then completes the findings of those items. */
void outcomes_select (copy_model *in, char *const *returns);
/* Add a name without a copy to the read set, as missing. */
void outcomes_expect_missing (copy_model *in, const char *path);
/* Turn the items into the model's read set and changes, or abort. This takes the place of log_conclude (). */
void outcomes_conclude (copy_model *in);

#endif
