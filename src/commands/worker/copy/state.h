/* The state of copy mode.
 *
 *     calls.c         the seccomp filter, and what each system call uses
 *     copy.c          the private directory, and its log
 *     fetch.c         facts about the submitter's files, and copies on demand
 *     host.c          paths outside the private directory
 *     interpreters.c  the files that the kernel opens to run a program
 *     links.c         hard links
 *     listings.c      directory listings, for worker/model/listing_set.c
 *     observer.c      the start of a command, and its paused calls
 *     request.c       the paths in a paused call
 *     rights.c        the permissions of the submitting user
 *     status.c        the fields of stat () that a copy cannot have
 *     tracer.c        signals that interrupt paused calls, with restarts.c
 *
 * Commands that are not observed need only copy.c, links.c and rights_allow_result (). */
#ifndef PXI_COMMANDS_WORKER_COPY_STATE_H
#define PXI_COMMANDS_WORKER_COPY_STATE_H

#include <string.h>

#include "cli/scratch.h"
#include "commands/host/paths.h"
#include "commands/policy/permissions.h"
#include "commands/protocol/protocol.h"
#include "commands/support/table.h"
#include "commands/worker/copy/copy.h"
#include "commands/worker/model/listing_set.h"

enum { FULL_SIZE = 2 * PATH_MAX, LINKS_MAX = 40 };

/* The effects of a system call on a path. */
typedef enum use {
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
} use;

typedef struct item {
    file_state sent; /* on the submitter; mode 0 = it was not unpacked */
    file_state put;  /* of the copy, before the command */
    file_state now;  /* after the command */
    const char *content;
    permissions had, gets; /* on the submitter, before and after the commit */
    bool lacks_defaults;   /* this host could not give a directory its default ACL */
    /* A private mapping of the first page, with one byte changed. Truncation discards such a page, so it tells
     * appending from rewriting. */
    volatile char *witness;
    uint64_t spooled_ns; /* when a task last named it; 0 = it is no spooled file */
    uint64_t names;      /* of a directory: listing_sum () of what was unpacked into it */
    bool is_settled;     /* no older snapshot has a say */
    bool is_missed;      /* it was missing, and another command may create it */
    bool is_named, is_racy, was_read, is_wanted;

    /* Only for observed commands: */
    uint32_t flags;               /* FILE_ */
    uint32_t uses;                /* in this transaction, or by a descriptor that is still open */
    uint32_t original_uses;       /* those before the command removed or replaced the copy */
    const struct item *linked_to; /* the commit makes this name a hard link to that one */
    uint64_t
        checked_ns; /* when it was compared with the submitter's; 0 = not in this transaction */
    uint64_t sum;   /* of the content before a USE_WRITE */
    text sums;      /* of the blocks of a racy file */
    uint32_t n_subdirectories; /* that this host has put into a directory */
    uint32_t tested_locks;     /* a bit for each kind of lock that the submitter was asked about */
    bool has_rights;           /* `flags` has the permissions of the file that was put */
    bool keeps_content;        /* it still has `sum` */
    bool is_sparse;            /* a regular file whose content has not been fetched */
    bool is_gone;              /* the command has removed or replaced the copy */
    bool is_guess;             /* it is taken for missing, since the submitter cannot be asked */
    bool is_stub;              /* it only completes a listing */
    bool is_hosts;             /* a symbolic link to the host's own file */
    bool is_listed;            /* a directory that has all its names */
    bool is_dropped;           /* its changes stay on this host */
    bool is_regrouped;         /* the commit has to set its group */

    struct {                               /* for listings.c, in this transaction */
        const struct item *changed_before; /* in the list that in->last_changed begins */
        bool is_changed;                   /* it is in that list */
        bool is_own;                       /* it was created before its directory was listed */
        bool has_own_module, follows_write;
        uint64_t missed_ns; /* when a call last found it missing */
        uint64_t filled_ns; /* when the last name at or below it began to change; 0 = never */
    } listing;
} item;

/* The facts of the submitter about a path. */
typedef struct fact {
    record file;    /* path NULL = nothing yet */
    record content; /* RECORD_CONTENT or RECORD_OFFERED in a snapshot; path NULL = none */
    text bytes;     /* of `file` */
    text listing;   /* bytes NULL = not known */
    table names;    /* of the listing */
    bool is_named;
} fact;

typedef struct tracer_memory tracer_memory;

/* The observer's side of a tracer. */
typedef struct tracer {
    tracer_memory *shared; /* NULL = there is no tracer */
    pid_t pid;
    int socket;
    bool has_released; /* some threads of the command may be untraced */
} tracer;

struct copy_tree {
    scratch root;
    size_t root_size;
    table items; /* by the submitter's path, parents first */
    table acls;
    bool has_permissions;   /* some file has an ACL, or another owner or group */
    text mappings;          /* of fetched files, and witnesses */
    char aborted[PATH_MAX]; /* the path at which the command was aborted; "" = it was not */
    abort_cause cause;

    bool is_persistent;
    uid_t user; /* of new files */
    gid_t group;
    int64_t start_ns;      /* by the clock of the file system */
    uint64_t collected_ns; /* when the last log was written, or else the start */
    bool is_long;          /* the log that is being written covers more than WRITEBACK_NS */
    bool has_atime;        /* reading a file shows in its access time */

    bool is_observed; /* the rest is only for such commands */
    copy_plan plan;
    tracer tracer;
    int listener;       /* -1 = none */
    pid_t pid;          /* of the process group; 0 = none */
    int error;          /* with which this host has failed; 0 = none */
    table facts;        /* of this transaction */
    table absent;       /* of bool: further paths that the submitter must lack; true = a guess */
    table own;          /* of host.c: what the command has created on this host */
    table chowned;      /* by file_state_key () */
    table warnings;     /* by COMMAND_WARNS_ and path */
    uint64_t n_fetched; /* bytes since the last eviction */
    bool is_used;       /* the log of this transaction may have records, */
    bool is_changed;    /* and changes */
    const item *last_changed; /* of this transaction; NULL = none */
    listing_set shown;
    bool has_locked;  /* in this transaction */
    bool is_outdated; /* a guess has turned out wrong */
    bool has_spooled; /* the program has used the directory of --spool, so it has started up */
};

static inline bool is_within (const char *path, const char *directory)
{
    size_t size = strlen (directory);
    return size > 1 && !strncmp (path, directory, size) && (!path[size] || path[size] == '/');
}

/* Return true if a file in the private directory is still the copy of the submitter's. */
static inline bool item_is_original (const item *of, const struct stat *status)
{
    return of->put.mode && of->sent.mode && !of->is_gone && !of->is_hosts && !of->is_stub &&
           of->put.inode == status->st_ino;
}

/* ---- copy.c ----------------------------------------------------------------------------------- */

char *copy_full_path (const copy_tree *in, const char *path, char full[FULL_SIZE]);
/* NULL: the path is in /, or its directory is not known. */
item *copy_parent_of (const copy_tree *in, const char *path);
/* Return the state of a name on this host, without following a link. Zeros = it is missing. */
file_state copy_state_of (const char *full);
struct timespec copy_time_of (int64_t ns);
bool copy_set_time (const char *full, int64_t mtime_ns);
/* Call these before and after this host adds or removes a name. Its directory then keeps its modification time. */
int64_t copy_begin_naming (const copy_tree *in, const char *path);
void copy_end_naming (const copy_tree *in, const char *path, int64_t mtime_ns, int n_directories);
/* Unpack a RECORD_FILE. A regular file without content is left out, and that of an observed command is sparse. */
bool copy_put (copy_tree *in, const record *file, const record *content, int source);
/* Return the checksum of a file's content; 0 = it cannot be read. */
uint64_t copy_sum (const char *full);
void copy_unmap_all (copy_tree *in);

/* ---- fetch.c: paths are the submitter's ------------------------------------------------------- */

/* Take a record of a snapshot, whose bytes stay until the transaction ends. False: out of memory. */
bool fetch_learn (copy_tree *in, const record *told);
/* Return the RECORD_FILE of a path; NULL = it is not known. */
const record *fetch_fact (copy_tree *in, const char *path);
/* Give a name in the private directory the state that it has on the submitter, unless the command has changed it.
 * NULL: the command is aborted. */
item *fetch_name (copy_tree *in, const char *path, uint32_t uses);
/* Fetch what a system call needs besides, and note the use. */
void fetch_use (copy_tree *in, item *of, uint32_t uses);
/* Abort if a process on the submitter holds a lock that is in the way of this one. */
void fetch_test_lock (copy_tree *in, item *of, lock_request wanted, bool waits);
void fetch_forget (copy_tree *in);

/* Return true if a process can still write to a copy. */
bool fetch_has_writer (const char *full);

/* ---- listings.c ------------------------------------------------------------------------------- */

void listings_note_change (copy_tree *in, item *changed);
/* Call this when a process lists a directory. */
void listings_note_use (copy_tree *in, item *directory, pid_t caller);
void listings_conclude (copy_tree *in, text *to);

/* ---- host.c: paths are this host's ------------------------------------------------------------ */

/* Return true for a path of the host's system, or of its software. */
bool host_is_system (const copy_tree *in, const char *path);
/* Write the host's own file that may stand in for one that the submitter lacks or withholds. False: there is none. */
bool host_find_substitute (const copy_tree *in, const char *path, bool is_missing,
                           char found[PATH_MAX]);
/* Return true for a path that no submitter ever exports, and that each host therefore has for itself. */
bool host_has_keys_at (const char *path);
/* Return true for what the command has created, and all below that. */
bool host_is_own (const copy_tree *in, const char *path);
/* Allow a use of a canonical path outside the private directory, or abort. `status` is NULL if it is missing. */
void host_use (copy_tree *in, const char *path, const struct stat *status, uint32_t uses);
/* Note that a path in the host's system directories is missing. */
void host_miss_software (copy_tree *in, const char *path);
/* Return true if a path that this host lacks is a regular file of the user, of which the command may get a copy. */
bool host_lacks_file (copy_tree *in, const char *path);
/* Look for outputs that the command has left outside the private directory. */
void host_find_outputs (copy_tree *in);
/* Have the commit check that the submitter lacks a path, or add nothing and return its RECORD_FILE. */
const record *host_expect_missing (copy_tree *in, const char *path);
void host_warn (copy_tree *in, char kind, const char *path);

/* ---- interpreters.c --------------------------------------------------------------------------- */

/* Write the path of a script's interpreter, or of a program's dynamic loader. False: it has none. */
bool interpreters_find (const char *program, char path[PATH_MAX]);

/* ---- links.c ---------------------------------------------------------------------------------- */

/* After the command, set `linked_to` of each item, or abort. */
void links_examine (copy_tree *in);

/* ---- observer.c ------------------------------------------------------------------------------- */

/* Kill the command after a fault of this host, which errno has. */
void observer_fail (copy_tree *in);

/* ---- rights.c: `status` is that of the copy, and `access` has R_OK, W_OK and X_OK ---------------- */

bool rights_allow (const copy_tree *in, const item *of, const struct stat *status, int access);
/* Return the errno of a local access, or 0. Abort if only this host would refuse it. */
int rights_check (copy_tree *in, const item *of, const struct stat *status, int access);
/* The same for the uses that change a name or its attributes. `status` is NULL if the name is missing. */
int rights_check_change (copy_tree *in, const item *of, const struct stat *status, uint32_t uses);
/* Abort if a file cannot move along with its directory. */
void rights_check_move (copy_tree *in, const item *of, const struct stat *status);
/* After a command that was not observed, return true if a local run could have changed a name as that command has. */
bool rights_allow_result (const copy_tree *in, const item *of);
/* Return the device on which a file's directory is, or will be, on the submitter; 0 = it is not known. */
uint64_t rights_device (const copy_tree *in, const item *of);

/* ---- status.c --------------------------------------------------------------------------------- */

/* Turn the status of a copy into that of its original. False: the file is the command's own. */
bool status_correct (const item *of, struct stat *status);
/* Carry the corrections over to the result of statx (). */
void status_extend (const struct stat *corrected, struct statx *extended);

/* ---- tracer.c --------------------------------------------------------------------------------- */

/* Let a tracer attach to the calling child. */
void tracer_allow (void);
/* Start tracing a child that has one thread. Return 0 or an errno. In either case, call tracer_end () later. */
int tracer_start (tracer *made, pid_t command);
/* End the tracer, which kills all processes that it still traces. */
void tracer_end (tracer *of);
/* Prepare a paused call that can itself wait until a signal interrupts it. False: the call must first be restarted. */
bool tracer_lets_wait (tracer *of, pid_t thread);
/* Stop tracing a thread, so that the command can trace it. False: that is not safe, or not possible. */
bool tracer_release (tracer *of, pid_t thread);
/* Return true if a thread may set the action for a signal. */
bool tracer_allows_handler (const tracer *of, pid_t thread, uint64_t signal);
/* Return true if a signal may have had an effect on a call that it would not have in a local run. */
bool tracer_has_failed (const tracer *of);

#endif
